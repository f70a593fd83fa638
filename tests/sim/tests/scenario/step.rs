//! The leader lost at each moment of every kind of step there is.

use std::{collections::BTreeSet, fs};

use conclave_core::{
    model::{
        Actor, DeadAckerPolicy, Discard, Duties, Epoch, Event, GtidSet, MhaHook, MhaScript, Millis,
        Mode, Rejoin, ServerName, Setting, StepKind, Switchover, Task, routine::Item,
    },
    state::{Command, Planned, Reply, Standing},
};
use conclave_sim::{
    ambush::{Ambush, Blow, Moment},
    mutant::root,
    network::Node,
    run::Run,
    setup::Setup,
    world::World,
};

use super::{closed, cut_managers_from, witness};

/// How a run comes to a kind of step.
struct Story {
    /// The step's code.
    step: &'static str,
    /// The moments that it has.
    moments: &'static [Moment],
    /// Leads up to it, and lays the ambush before it is begun.
    lead: fn(Ambush) -> Run,
    /// The newest epoch in the end: nobody had to begin anew.
    epoch: u64,
}

/// One that acts on a server.
const SERVER: &[Moment] = &Moment::ALL;

/// One that only looks at a server, or finds its goal met as it waits.
const LOOK: &[Moment] = &[Moment::BeforeLock, Moment::BeforeCommit, Moment::BeforeClosingCommit];

/// One that acts on a host, which has no lock and whose command reads back by itself; or calls a script.
const HOST: &[Moment] = &[Moment::BeforeCommit, Moment::BeforeAct, Moment::BeforeClosingCommit];

/// A routine's task, which reads its result back by itself.
const TASK: &[Moment] =
    &[Moment::BeforeLock, Moment::BeforeCommit, Moment::BeforeAct, Moment::BeforeClosingCommit];
/// A step without a lock that changes no server.
const WAIT: &[Moment] = &[Moment::BeforeCommit, Moment::BeforeClosingCommit];

fn story(
    step: &'static str,
    moments: &'static [Moment],
    lead: fn(Ambush) -> Run,
    epoch: u64,
) -> Story {
    Story { step, moments, lead, epoch }
}

/// Every kind of step; [`every_kind_of_step_has_a_story`] misses one without.
fn stories() -> Vec<Story> {
    vec![
        story("stop_receiver", SERVER, failover, 1),
        story("fence", HOST, failover, 1),
        story("catch_up", SERVER, failover, 1),
        story("apply", SERVER, failover_with_a_stopped_applier, 1),
        story("relax_flushing", SERVER, failover_with_a_backlog, 1),
        story("flush_logs", SERVER, failover_with_a_backlog, 1),
        story("restore_flushing", SERVER, failover_with_a_backlog, 1),
        story("publish", SERVER, switchover_with_publishers, 1),
        story("drain", SERVER, switchover_with_publishers, 1),
        story("detach", SERVER, failover, 1),
        story("follow", SERVER, failover, 1),
        story("open_for_writes", SERVER, failover, 1),
        story("take_vip", HOST, failover, 1),
        story("resume_receiver", SERVER, undone_failover, 1),
        story("hook", HOST, failover_with_scripts, 1),
        story("make_ready", SERVER, failover_with_a_script_that_opens, 1),
        story("mail", HOST, failover_that_is_mailed, 1),
        story("take_duties", SERVER, failover_with_an_event, 1),
        story("read_log", HOST, failover_with_a_tail, 1),
        story("rescue", SERVER, failover_with_a_tail, 1),
        story("level", LOOK, switchover, 1),
        story("hold", WAIT, switchover_with_a_proxy, 1),
        story("close_for_writes", SERVER, switchover, 1),
        story("cut_clients", SERVER, switchover, 1),
        story("drop_vips", HOST, switchover, 1),
        story("reopen", SERVER, undone_switchover, 1),
        story("unfence", HOST, failover_undone_after_its_fence, 1),
        story("wake", SERVER, undone_switchover, 1),
        story("make_room", SERVER, ackers_that_are_crowded_out, 0),
        story("make_read_only", SERVER, former_that_is_opened_by_hand, 1),
        story("examine", LOOK, former_with_extra, 1),
        story("save_extra", HOST, former_with_extra, 1),
        story("renew_identity", HOST, former_that_is_rebuilt, 1),
        story("examine_crash", LOOK, replica_that_crashes_with_relaxed_flushing, 0),
        story("rebuild", SERVER, former_that_is_rebuilt, 1),
        story("delay_start", HOST, super::rewind::adoption, 0),
        story("note_succession", WAIT, super::rewind::crash, 1),
        story("prepare_rewind", HOST, super::rewind::crash, 1),
        story("cut_binlog", HOST, super::rewind::crash, 1),
        story("start_server", HOST, super::rewind::crash, 1),
        story("arm", SERVER, raised_number, 0),
        story("lock_out", SERVER, dead_acker, 0),
        story("let_in", SERVER, dead_acker_that_is_back, 0),
        story(
            "commit_empty",
            TASK,
            |it| in_a_routine(it, StepKind::Task { task: Task::CommitEmpty(GtidSet::empty()) }),
            0,
        ),
        story(
            "skip_unlogged",
            TASK,
            |it| in_a_routine(it, StepKind::Task { task: Task::SkipUnlogged(GtidSet::empty()) }),
            0,
        ),
        story("task", TASK, |it| in_a_routine(it, StepKind::Task { task: Task::InstallClone }), 0),
        // The model has no MEMORY tables, so this step finds its goal met.
        story("overtake", LOOK, |it| in_a_routine(it, StepKind::Overtake), 0),
        story("harden", SERVER, hardened, 0),
        story("relink", SERVER, relinked, 0),
        story("make_account", SERVER, with_an_account_more, 0),
        story("seal", HOST, failover_with_witnesses, 1),
        story("admit_witness", HOST, failover_with_witnesses, 1),
        story("rescue", SERVER, failover_with_witnesses, 1),
        story("copy_binlog", HOST, replaced_witness, 0),
        story("admit_witness", HOST, replaced_witness, 0),
        story("seal", HOST, replaced_witness, 0),
        story("forget_copy", HOST, replaced_witness, 0),
        story("lock_witness", SERVER, replaced_lost_witness, 0),
    ]
}

fn lay(run: &Run, ambush: Ambush) {
    run.world(|world| world.ambush = Some(ambush));
}

/// The preferred candidate lacks transactions.
fn failover(ambush: Ambush) -> Run {
    let mut run = Run::new(&Setup::quorum().prefer(1).traced());
    run.pass(2_000);
    run.world(|world| world.network.part(Node::Host(0), Node::Host(1)));
    run.pass(1_000);
    lay(&run, ambush);
    run.world(|world| world.kill_server(0));
    run.pass(1_500);
    run.world(|world| world.network.heal());
    run
}

/// What the candidate has received is not applied by itself.
fn failover_with_a_stopped_applier(ambush: Ambush) -> Run {
    let mut run = Run::new(&Setup::quorum().aged().prefer(1).traced());
    run.pass(2_000);
    run.world(|world| {
        world.servers[1].link.as_mut().expect("a replica").stop_applier();
        world.servers[1].changed();
    });
    run.pass(500);
    lay(&run, ambush);
    run.world(|world| world.kill_server(0));
    run
}

/// The candidate has enough to apply for its flushing to be relaxed.
fn failover_with_a_backlog(ambush: Ambush) -> Run {
    let mut setup = Setup::quorum().aged().prefer(1).traced();
    setup.write_every_us = 2_000;
    let mut run = Run::new(&setup);
    run.world(|world| world.servers[1].apply_us = 8_000);
    run.until(20_000, "a backlog", |world| {
        world.servers[1].link.as_ref().is_some_and(|link| link.queue.len() > 700)
    });
    lay(&run, ambush);
    run.world(|world| world.kill_server(0));
    run.until(10_000, "the freeze", |world| world.epoch() == 1);
    run.world(|world| world.servers[1].apply_us = 1_000);
    run
}

fn switchover_with_publishers(ambush: Ambush) -> Run {
    let mut run = Run::new(&Setup::quorum().published().traced());
    run.pass(3_000);
    lay(&run, ambush);
    switch(&mut run, Switchover::DEADLINE);
    run
}

/// The primary answers again when one replica was stopped and the other was not.
fn undone_failover(ambush: Ambush) -> Run {
    let mut run = Run::new(&Setup::quorum().aged().traced());
    run.pass(3_000);
    let others = [1, 2, 3].map(Node::Manager).into_iter().chain([1, 2].map(Node::Host));
    let others: Vec<Node> = others.collect();
    run.world(|world| {
        world.hosts[0].has_ssh = false;
        world.network.slow(Node::Host(2), 150_000);
        others.iter().for_each(|other| world.network.part(*other, Node::Host(0)));
    });
    run.until(10_000, "the freeze", |world| world.epoch() == 1);
    cut_managers_from(&run, 2);
    run.pass(500);
    lay(&run, ambush);
    run.world(|world| {
        for other in &others {
            world.network.mend(*other, Node::Host(0));
            world.network.mend(Node::Host(0), *other);
        }
    });
    run
}

fn failover_with_scripts(ambush: Ambush) -> Run {
    let mut run = Run::new(&Setup::quorum().hooked(false).traced());
    run.pass(3_000);
    lay(&run, ambush);
    run.world(|world| world.kill_server(0));
    run
}

/// It opens the new primary by itself, as many of MHA's do.
fn failover_with_a_script_that_opens(ambush: Ambush) -> Run {
    let script = MhaHook {
        script: MhaScript::MasterIpFailover,
        is_trusted: false,
        hides_passwords: false,
        needs_loader: false,
    };
    let mut setup = Setup::quorum().hooked(false).traced();
    let hook = &mut setup.definition.hooks[0];
    (hook.mha, hook.on) = (Some(script), Vec::new());
    let mut run = Run::new(&setup);
    run.world(|world| world.scripts_open = true);
    run.pass(3_000);
    lay(&run, ambush);
    run.world(|world| world.kill_server(0));
    run
}

fn failover_that_is_mailed(ambush: Ambush) -> Run {
    let mut run = Run::new(&Setup::quorum().mailed().traced());
    run.pass(3_000);
    lay(&run, ambush);
    run.world(|world| world.kill_server(0));
    run
}

fn failover_with_an_event(ambush: Ambush) -> Run {
    let mut run = Run::new(&Setup::quorum().traced());
    run.pass(3_000);
    let events = [Event { schema: "app".into(), name: "ticker".into() }].into();
    let duties = Duties { events, runs_scheduler: true, ..Duties::default() };
    let learn = Command::LearnDuties { cluster: "app1".into(), epoch: Epoch(0), duties };
    assert_eq!(run.operate(learn), Ok(Reply::Ok));
    lay(&run, ambush);
    run.world(|world| world.kill_server(0));
    run
}

/// The replicas have lost their source, and clients write on.
fn failover_with_a_tail(ambush: Ambush) -> Run {
    let mut run = Run::new(&Setup::new(Mode::Fenced, 3, 0).traced());
    run.pass(3_000);
    cut_replicas_off(&run);
    run.pass(700);
    lay(&run, ambush);
    run.world(|world| world.kill_server(0));
    run
}

/// The dead primary's disk does not tell what would be lost, and nothing may be.
fn failover_undone_after_its_fence(ambush: Ambush) -> Run {
    let mut run = Run::new(&Setup::new(Mode::Fenced, 3, 0).traced().policy(|policy| {
        (policy.max_loss_transactions, policy.retry_pause_ms) = (Some(0), Millis(60_000));
    }));
    run.world(|world| world.hosts[0].has_disk = false);
    run.pass(3_000);
    lay(&run, ambush);
    run.world(|world| world.kill_server(0));
    run
}

fn cut_replicas_off(run: &Run) {
    run.world(|world| {
        (1..3).for_each(|ix| world.network.part(Node::Host(0), Node::Host(ix)));
    });
}

fn switch(run: &mut Run, deadline_ms: Millis) {
    run.submit("ann", |request| {
        request.wanted = Some("db2".into());
        request.switchover =
            Some(Switchover { deadline_ms, leaves_old: false, cuts: false, long_s: None });
    });
}

fn switchover(ambush: Ambush) -> Run {
    let mut run = Run::new(&Setup::quorum().traced());
    run.pass(3_000);
    lay(&run, ambush);
    switch(&mut run, Switchover::DEADLINE);
    run
}

fn switchover_with_a_proxy(ambush: Ambush) -> Run {
    let mut run = Run::new(&Setup::quorum().traced());
    run.pass(2_500);
    run.world(World::report_proxy);
    run.pass(500);
    lay(&run, ambush);
    switch(&mut run, Switchover::DEADLINE);
    run
}

/// The candidate is near, and takes longer for the last writes than there is time.
fn undone_switchover(ambush: Ambush) -> Run {
    let mut setup = Setup::quorum().traced();
    (setup.writers, setup.write_every_us) = (1, 150_000);
    // So db3 is needed, and does not go behind it before writes end.
    setup.definition.servers[1].acker = false;
    let mut run = Run::new(&setup);
    run.pass(3_000);
    run.world(|world| world.servers[1].apply_us = 5_000_000);
    lay(&run, ambush);
    switch(&mut run, Millis(1_000));
    run
}

/// db1 was replaced, and has writes that nobody else has.
fn replaced() -> Run {
    let mut run = Run::new(&Setup::quorum().traced());
    run.pass(3_000);
    cut_replicas_off(&run);
    run.pass(500);
    run.world(|world| {
        world.kill_server(0);
        world.network.heal();
    });
    closed(&mut run, 10_000, 1);
    run
}

/// A person starts it and opens it, semi-sync as it was: nobody acknowledges to it.
fn former_that_is_opened_by_hand(ambush: Ambush) -> Run {
    let run = replaced();
    lay(&run, ambush);
    run.world(|world| {
        world.unmask(0);
        let server = &mut world.servers[0];
        server.set_semi_source(true, 1);
        (server.read_only, server.super_read_only) = (false, false);
    });
    run
}

fn former_with_extra(ambush: Ambush) -> Run {
    let run = replaced();
    lay(&run, ambush);
    run.world(|world| world.unmask(0));
    run
}

/// What db1 has extra, once it is examined and saved.
fn extra(world: &World) -> Option<GtidSet> {
    match world.state()?.members[&"db1".into()].standing.clone() {
        Standing::Quarantined { errant, findings: Some(_), saved: Some(_) } => Some(errant),
        Standing::Quarantined { .. } | Standing::Member | Standing::Former { .. } => None,
    }
}

fn former_that_is_rebuilt(ambush: Ambush) -> Run {
    let mut run = replaced();
    run.world(|world| world.unmask(0));
    run.until(20_000, "db1 to be saved", |world| extra(world).is_some());
    lay(&run, ambush);
    let extra = run.world(|world| extra(world)).expect("it is saved");
    let reply = run.operate(Command::Rejoin {
        cluster: "app1".into(),
        epoch: Epoch(1),
        server: "db1".into(),
        rejoin: Rejoin { actor: Actor::Group, discard: Discard::Proved, extra, is_started: false },
    });
    // The leader may be lost before it can say so.
    assert!(reply.is_ok() || run.world(|world| world.ambush.is_none()), "{reply:?}");
    run
}

fn replica_that_crashes_with_relaxed_flushing(ambush: Ambush) -> Run {
    let mut run = Run::new(&Setup::quorum().traced());
    run.world(|world| world.servers[2].flush_log = 2);
    run.pass(3_000);
    lay(&run, ambush);
    run.world(|world| {
        world.kill_server(2);
        world.start_server(2);
    });
    run
}

fn five() -> Setup {
    let mut setup = Setup::quorum_of_five().traced().policy(|policy| {
        (policy.dead_acker, policy.dead_acker_ms) = (DeadAckerPolicy::Drop, Millis(2_000));
    });
    setup.definition.acks = 1;
    setup
}

fn raised_number(ambush: Ambush) -> Run {
    let mut run = Run::new(&five());
    run.pass(3_000);
    lay(&run, ambush);
    let mut definition = Box::new(run.state().definition);
    definition.acks = 2;
    let define = Command::ApplyDefinition { definition, replaces: None, actor: Actor::Group };
    assert_eq!(run.operate(define), Ok(Reply::Version { version: 2 }));
    run
}

fn dead_acker(ambush: Ambush) -> Run {
    let mut run = Run::new(&five());
    run.pass(3_000);
    lay(&run, ambush);
    run.world(|world| world.kill_server(4));
    run
}

fn ackers_that_are_crowded_out(ambush: Ambush) -> Run {
    let mut run = Run::new(&Setup::quorum());
    run.pass(3_000);
    lay(&run, ambush);
    run.world(|world| {
        world.servers[0].is_crowded = true;
        for replica in [1, 2] {
            world.kill_server(replica);
            world.start_server(replica);
        }
    });
    run
}

fn dead_acker_that_is_back(ambush: Ambush) -> Run {
    let mut run = Run::new(&five());
    run.pass(3_000);
    run.world(|world| world.kill_server(4));
    run.until(20_000, "it to be locked out", |world| {
        world.state().is_some_and(|state| state.primary_term().is_some_and(|r| r.ackers.len() == 3))
    });
    lay(&run, ambush);
    run.world(|world| world.start_server(4));
    run
}

/// `conclave cluster harden --apply`.
fn plan(mut run: Run, ambush: Ambush, target: &str, goal: StepKind) -> Run {
    lay(&run, ambush);
    let planned = Planned { target: target.into(), goal };
    let reply =
        run.operate(Command::PlanRepair { cluster: "app1".into(), epoch: Epoch(0), planned });
    assert!(reply.is_ok() || run.world(|world| world.ambush.is_none()), "{reply:?}");
    run
}

fn in_a_routine(ambush: Ambush, goal: StepKind) -> Run {
    let mut run = Run::new(&Setup::quorum().traced());
    run.pass(3_000);
    lay(&run, ambush);
    super::routine::begin_with(&mut run, Item::Step("db2".into(), goal));
    run
}

fn hardened(ambush: Ambush) -> Run {
    let mut run = Run::new(&Setup::quorum().traced());
    run.world(|world| world.servers[1].boots_read_only = false);
    run.pass(3_000);
    let settings = BTreeSet::from([Setting::BootReadOnly]);
    plan(run, ambush, "db2", StepKind::Harden { settings, by: Actor::Group })
}

fn ackers() -> BTreeSet<ServerName> {
    ["db2".into(), "db3".into()].into()
}

/// Its receiver stops for a moment, and db3 acknowledges alone.
fn relinked(ambush: Ambush) -> Run {
    let mut run = Run::new(&Setup::quorum().traced());
    run.pass(3_000);
    let (heartbeat_ms, ackers) = (Millis(250), ackers());
    let goal = StepKind::Relink {
        account: None,
        renews_password: false,
        heartbeat_ms,
        acks: 1,
        ackers,
        by: Actor::Group,
    };
    plan(run, ambush, "db2", goal)
}

fn with_an_account_more(ambush: Ambush) -> Run {
    let mut run = Run::new(&Setup::quorum().traced());
    run.pass(3_000);
    let (account, ackers) = ("repl_new".into(), ackers());
    plan(run, ambush, "db1", StepKind::MakeAccount { account, acks: 1, ackers, by: Actor::Group })
}

/// Only the witnesses have the last acknowledged transactions.
fn failover_with_witnesses(ambush: Ambush) -> Run {
    let mut run = witness::with_a_replica_behind(&witness::two_servers());
    lay(&run, ambush);
    run.world(|world| world.power_off(0));
    run.until(10_000, "the freeze", |world| world.epoch() == 1);
    run
}

fn replaced_witness(ambush: Ambush) -> Run {
    let mut run = witness::started(&witness::two_servers());
    lay(&run, ambush);
    witness::replace_w3(&mut run);
    run
}

fn replaced_lost_witness(ambush: Ambush) -> Run {
    let mut run = witness::started(&witness::two_servers());
    lay(&run, ambush);
    run.world(|world| world.lose_witness(2));
    witness::replace_w3(&mut run);
    run
}

/// Whatever a story has broken is mended.
fn mend(run: &Run) {
    run.world(|world| {
        world.network.heal();
        for ix in 0..world.servers.len() {
            world.hosts[ix].has_ssh = true;
            world.servers[ix].apply_us = 300;
            world.servers[ix].changed();
            world.unmask(ix);
        }
    });
}

#[test]
fn leader_killed_at_any_moment_of_any_step_is_followed_by_one_that_finishes() {
    for Story { step, moments, lead, epoch } in stories() {
        for moment in Moment::ALL {
            let mut run = lead(Ambush { step: Some(step), moment, skip: 0, blow: Blow::Kill });
            let is_sprung = run.comes(15_000, |world| world.ambush.is_none());
            if is_sprung != moments.contains(&moment) {
                run.print();
                panic!("{step} {moment:?}: struck: {is_sprung}");
            }
            if is_sprung {
                run.pass(4_000);
                mend(&run);
                run.settle(90_000);
                assert_eq!(run.state().epoch.0, epoch, "{step} {moment:?}: under the same id");
            }
        }
    }
}

/// The codes that the model gives to its kinds of steps.
fn kinds() -> BTreeSet<String> {
    let model = fs::read_to_string(root().join("src/core/model/step.rs")).expect("the model");
    let (_, rows) = model.split_once("fn row(&self)").expect("the rows of the steps");
    let (rows, _) = rows.split_once("Row { code").expect("their end");
    rows.split('"').skip(1).step_by(2).map(str::to_owned).collect()
}

#[test]
fn every_kind_of_step_has_a_story() {
    let told: BTreeSet<String> = stories().iter().map(|story| story.step.to_owned()).collect();
    assert_eq!(told, kinds());
}
