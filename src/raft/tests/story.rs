//! The commands of a release's golden log. Each scene has a cluster of its own, so the last state shows its effects.
//!
//! The story speaks JSON, so it compiles in every release and sees each stored name.

use serde_json::{Value, json};

use crate::types::{Command, Reply, State};

/// The first format, and those of the releases.
const FORMATS: [u32; 7] = [1, 8, 13, 19, 20, 21, 22];

type Scene = fn(&mut Story);

/// Each scene, with the format that it needs.
const SCENES: [(&str, u32, Scene); 19] = [
    ("failover", 1, failover_and_rebuild),
    ("undo", 1, undone_failover),
    ("switchover", 1, unfinished_switchover),
    ("operator", 1, operator),
    ("removed", 1, removal),
    ("rebuilds", 1, rebuilds),
    ("rejoins", 1, rejoins),
    ("learnt", 9, learning),
    ("access", 11, access),
    ("abandon", 15, abandoned_promotion),
    ("accept", 15, acceptances),
    ("expiry", 16, expiry),
    ("witnesses", 18, witnesses),
    ("routine", 20, routine),
    ("by-hand", 21, changes_by_hand),
    ("verify", 21, verify),
    ("identity", 22, identity_and_flushing),
    ("interval", 23, interval_and_restore),
    ("alert", 23, drain_and_alert),
];

/// The log index of the first command. The members and the leader's blank entry come before it.
pub const FIRST: u64 = 2;
/// The term of every command.
pub const TERM: u64 = 1;

/// Plays every scene in each format, so that both sides of each format's rule are in the log.
pub fn commands() -> Vec<Command> {
    let mut story = Story::default();
    for format in FORMATS.into_iter().filter(|it| *it < State::FORMAT).chain([State::FORMAT]) {
        if format > story.state.format {
            story.put("upgrade", json!({"format": format}));
        }
        for (name, _, scene) in SCENES.into_iter().filter(|it| it.1 <= format) {
            story.cluster = format!("{name}-{format}");
            scene(&mut story);
        }
    }
    definitions_at_the_limits(&mut story);
    story.log
}

#[derive(Default)]
struct Story {
    state: State,
    log: Vec<Command>,
    cluster: String,
}

impl Story {
    fn has(&self, format: u32) -> bool {
        self.state.format >= format
    }

    /// The scene's cluster.
    fn now(&self) -> Value {
        json!(self.state.clusters.get(&self.cluster.as_str().into()))
    }

    /// Logs a command that the state may reject. It gets the scene's cluster and the present epoch.
    fn offer(&mut self, code: &str, mut fields: Value) -> Reply {
        fields["cluster"] = json!(self.cluster);
        fields
            .as_object_mut()
            .unwrap()
            .entry("epoch")
            .or_insert_with(|| self.now()["epoch"].take());
        let command: Command = serde_json::from_value(json!({code: fields}))
            .unwrap_or_else(|error| panic!("{code} in {}: {error}", self.cluster));
        assert!(
            command.since() <= self.state.format.max(22),
            "{code} is too new for {}",
            self.cluster
        );
        let index = FIRST + self.log.len() as u64;
        self.log.push(command.clone());
        self.state.apply(index, TERM, command)
    }

    fn put(&mut self, code: &str, fields: Value) {
        let reply = self.offer(code, fields);
        assert!(!matches!(reply, Reply::Rejected { .. }), "{code} in {}: {reply}", self.cluster);
    }

    fn definition(&self, mode: &str, policy: Value) -> Value {
        let server = |n: u8| {
            json!({
                "name": format!("db{n}"), "host": format!("10.0.0.{n}"), "port": 3306, "rack": format!("r{n}"),
                "promotion": "allow", "acker": true, "replication_account": format!("repl{n}"),
                "ssh": {"host": format!("10.0.0.{n}"), "port": 22, "user": "root"}, "data_dir": "/var/lib/mysql",
            })
        };
        json!({
            "name": self.cluster, "mode": mode, "acks": 1, "admin_account": "conclave",
            "servers": [server(1), server(2), server(3)], "writer": vip(), "readers": [], "policy": policy,
        })
    }

    fn define(&mut self, definition: Value) {
        self.put("apply_definition", json!({"definition": definition, "actor": ann()}));
    }

    /// A cluster with the primary db1.
    fn adopt(&mut self, mode: &str, policy: Value) {
        self.define(self.definition(mode, policy));
        let uuids = json!({"db1": uuid(1), "db2": uuid(2)});
        self.put("adopt", json!({"primary": "db1", "executed": gtids(1, "1-5"), "uuids": uuids}));
        self.put("identify", json!({"uuids": {"db3": uuid(3)}}));
    }

    fn open(&mut self, cause: Value, steps: Value) {
        let epoch = self.now()["epoch"].take();
        let ballot = json!({
            "manager": 1, "nonce": 7, "answer": "down", "evidence": {"kind": "not_probed"},
            "hearing": {"db2": {"kind": "disconnected"}}, "vouched": ["db2", "db3"], "is_restarted": false,
        });
        let tally = json!({
            "primary": "db1", "epoch": epoch, "nonce": 7, "voters": [1], "ballots": {"1": {"ballot": ballot, "age": 900}},
        });
        let opening = json!({
            "cause": cause, "actor": {"kind": "group"}, "tally": tally, "asserted_dead": false, "interval_waived": false,
            "detected_us": 60_000, "verdict_us": 1000, "at_ms": self.state.clock_ms, "wall_ms": WALL_MS,
        });
        self.put("open_attempt", json!({"expected": epoch, "opening": opening, "steps": steps}));
    }

    fn end(&mut self, step: &Value, outcome: Value) {
        let end =
            json!({"step": step, "begun_in": TERM, "outcome": outcome, "took_us": 800, "at_us": 5});
        self.put("end_step", end);
    }

    /// Runs the attempt's steps that have not begun.
    fn run_steps(&mut self) {
        let steps = self.now()["attempt"]["steps"].take();
        for step in steps.as_array().unwrap().iter().filter(|it| it["runs"] == json!([])) {
            self.put("begin_step", json!({"step": step["id"]}));
            self.end(&step["id"], done(server_evidence()));
        }
    }

    /// Plans and begins a repair task, and returns its step.
    fn begin(&mut self, target: &str, goal: Value) -> Value {
        self.put("plan_chore", json!({"planned": {"target": target, "goal": goal}}));
        let step = self.now()["chores"][target]["id"].take();
        self.put("begin_step", json!({"step": step}));
        step
    }

    fn repair(&mut self, target: &str, goal: Value, evidence: Value) {
        let step = self.begin(target, goal);
        self.end(&step, done(evidence));
    }

    /// Takes a failover to db2 past its point of no return.
    fn promote(&mut self, recruits: &[&str]) {
        let stop = |it: &&str| step(it, json!({"kind": "stop_receiver"}));
        let fence = step("db1", json!({"kind": "fence", "vips": [vip()]}));
        self.open(
            json!({"kind": "primary_down"}),
            recruits.iter().map(stop).chain([fence]).collect(),
        );
        self.run_steps();
        let (target, ackers) = (gtids(1, "1-9"), &recruits[1..]);
        let election = json!({
            "candidate": "db2", "target": target, "recruits": recruits, "ackers": ackers, "acks": 1, "ranking": [], "loss": "",
        });
        let steps = [step("db2", json!({"kind": "apply", "target": target}))];
        self.put("elect", json!({"election": election, "steps": steps, "at_us": 10}));
        self.run_steps();
        let steps = [
            step("db2", json!({"kind": "detach"})),
            step("db3", follow("db2")),
            step(
                "db2",
                json!({"kind": "open_for_writes", "acks": 1, "ackers": ackers, "recruits": recruits}),
            ),
            step("db2", json!({"kind": "take_vip", "vip": vip()})),
        ];
        self.put(
            "pass_point_of_no_return",
            json!({"executed": target, "steps": steps, "at_us": 20}),
        );
    }

    fn fail_over(&mut self) {
        self.adopt("quorum", json!({}));
        self.promote(&["db2", "db3"]);
        self.run_steps();
        self.put("enter_repoint", json!({"steps": [], "at_us": 30}));
        self.put(
            "close_attempt",
            json!({"outcome": {"kind": "promoted", "left_behind": []}, "at_us": 40}),
        );
    }

    fn verify(&mut self, change: Value) {
        self.put("verify", json!({"change": change, "wall_ms": WALL_MS + 9}));
    }

    fn turn(&mut self, turn: u32, step: Value) {
        self.verify(json!({"turn": {"id": WALL_MS, "turn": turn, "epoch": 0, "step": step}}));
    }
}

const WALL_MS: u64 = 1_700_000_000_000;

fn ann() -> Value {
    json!({"kind": "operator", "name": "ann"})
}

fn vip() -> Value {
    json!({"address": "10.0.0.100", "prefix": 24, "interface": "eth0"})
}

fn uuid(server: u8) -> String {
    format!("3e11fa47-71ca-11e1-9e33-c80aa942956{server}")
}

/// The identity that the managers give to the server after [`uuid`].
fn next_uuid(server: u8) -> String {
    format!("dc497400-f115-11e1-9e33-c80aa942956{server}")
}

fn gtids(server: u8, numbers: &str) -> String {
    format!("{}:{numbers}", uuid(server))
}

fn step(target: &str, goal: Value) -> Value {
    json!({"target": target, "goal": goal})
}

fn follow(source: &str) -> Value {
    let options = json!({
        "tls": true, "tls_verify": false, "tls_ca": "", "get_public_key": true, "connect_retry_s": 1, "retry_count": 86_400,
        "heartbeat_ms": 500, "channel": "",
    });
    json!({"kind": "follow", "source": source, "acker": true, "options": options})
}

fn done(evidence: Value) -> Value {
    json!({"kind": "done", "evidence": evidence})
}

fn server_evidence() -> Value {
    json!({"kind": "server", "executed": gtids(1, "1-9"), "received": gtids(1, "1-9"), "read_only": true})
}

fn guard() -> Value {
    json!({"run": "a", "lease": 15_000, "backing": {"watchdog": {"name": "/dev/watchdog"}}})
}

/// Quarantines a server, proves that no client saw its errant transactions, and rebuilds it.
fn discard_errant(story: &mut Story, server: &str, extra: &str, donor: &str) {
    story.put("quarantine", json!({"server": server, "errant": extra}));
    let suspicion =
        json!({"unreceived": extra, "known": "", "was_cut_waiting": true, "doubts": []});
    let findings = json!({"proved": extra, "doubts": [], "files": ["bin.000001"]});
    let examine = json!({"kind": "examine", "extra": extra, "suspicion": suspicion});
    story.repair(server, examine, json!({"kind": "examined", "findings": findings}));
    let saved =
        json!({"kind": "host", "text": format!("saved {} /var/lib/mysql.extra/1", "a".repeat(64))});
    story.repair(
        server,
        json!({"kind": "save_extra", "extra": extra, "files": ["bin.000001"]}),
        saved,
    );
    story.put("leave_out", json!({"server": server, "by": ann()}));
    story.put(
        "rejoin",
        json!({"server": server, "rejoin": {"actor": ann(), "discard": "proved", "extra": extra}}),
    );
    story.repair(
        server,
        json!({"kind": "rebuild", "donor": donor, "extra": extra}),
        server_evidence(),
    );
}

fn failover_and_rebuild(story: &mut Story) {
    story.fail_over();
    story.put("advance_time", json!({"from_ms": story.state.clock_ms, "by_ms": 60_000}));
    story.put("advance_time", json!({"from_ms": story.state.clock_ms, "by_ms": 7_200_000}));
    story.offer("advance_time", json!({"from_ms": 0, "by_ms": 5}));
    if story.has(15) {
        story.put("note_first_commit", json!({"state": "waits", "at_us": 50}));
    }
    discard_errant(story, "db1", &gtids(1, "10"), "db2");
}

fn undone_failover(story: &mut Story) {
    story.adopt("fenced", json!({}));
    story.put("guard", json!({"server": "db1", "guard": guard()}));
    story.open(
        json!({"kind": "primary_down"}),
        json!([step("db2", json!({"kind": "stop_receiver"}))]),
    );
    story.run_steps();
    story.put("lapse", json!({"server": "db1", "at_us": 9}));
    story.offer("leave_out", json!({"server": "db3", "by": ann()}));
    let steps = [step("db2", json!({"kind": "resume_receiver"}))];
    story.put("undo", json!({"why": "the primary is back", "steps": steps, "at_us": 20}));
    story.run_steps();
    let outcome = json!({"kind": "aborted", "why": "the primary is back", "unfinished": []});
    story.put("close_attempt", json!({"outcome": outcome, "at_us": 30}));
}

fn unfinished_switchover(story: &mut Story) {
    story.adopt("quorum", json!({}));
    let plan = json!({"deadline_ms": 5000, "leaves_old": false, "cuts": true});
    let steps = [
        step("db2", json!({"kind": "level", "source": "db1"})),
        step(
            "db1",
            json!({"kind": "close_for_writes", "candidate": "db2", "ackers": ["db2", "db3"], "acks": 1}),
        ),
    ];
    story.open(json!({"kind": "switchover", "plan": plan}), json!(steps));
    story.run_steps();
}

fn operator(story: &mut Story) {
    story.adopt("quorum", json!({}));
    story.put("pause", json!({"actor": ann(), "reason": "disks"}));
    story.put("resume", json!({}));
    story.put("take_over", json!({"epoch": 1_000_000_000}));
    story.repair(
        "db1",
        json!({"kind": "lock_out", "server": "db3", "account": "repl3"}),
        server_evidence(),
    );
    story.repair(
        "db1",
        json!({"kind": "arm", "acks": 1, "ackers": ["db2"], "by": ann()}),
        server_evidence(),
    );
    story.put("leave_out", json!({"server": "db3", "by": ann()}));
    let step = story.begin("db2", json!({"kind": "make_read_only"}));
    story.end(&step, json!({"kind": "unknown", "why": "no answer"}));
    if story.has(2) {
        story.put("drop_chore", json!({"step": step}));
    }
}

fn removal(story: &mut Story) {
    story.adopt("best_effort", json!({}));
    story.put("remove_cluster", json!({}));
    story.define(story.definition("fenced", json!({})));
    story.put("pause", json!({"actor": ann(), "reason": "new hosts"}));
    story.cluster += "-for-good";
    story.define(story.definition("fenced", json!({})));
    story.put("remove_cluster", json!({}));
}

fn rebuilds(story: &mut Story) {
    story.adopt(
        "quorum",
        if story.has(16) { json!({"rebuild_hook": "restore"}) } else { json!({}) },
    );
    let rebuild = json!({"kind": "rebuild", "donor": "db1", "extra": ""});
    story.repair("db2", rebuild.clone(), server_evidence());
    story.repair("db2", follow("db1"), server_evidence());
    story.begin("db3", rebuild);
}

fn rejoins(story: &mut Story) {
    story.adopt("fenced", json!({}));
    let rejoin =
        json!({"actor": {"kind": "group"}, "discard": "proved", "extra": "", "is_started": true});
    story.offer("rejoin", json!({"server": "db2", "rejoin": rejoin}));
    story.offer(
        "rejoin",
        json!({"server": "db3", "rejoin": {"actor": ann(), "discard": "all", "extra": ""}}),
    );

    // The errant transaction of db3 has that server's earlier identity.
    story.cluster += "-renewed";
    story.define(story.definition("fenced", json!({})));
    let uuids = json!({"db1": uuid(1), "db3": next_uuid(3)});
    story.put("adopt", json!({"primary": "db1", "executed": gtids(1, "1-5"), "uuids": uuids}));
    discard_errant(story, "db3", &gtids(3, "1"), "db1");
}

fn learning(story: &mut Story) {
    story.adopt("quorum", json!({}));
    story.put(
        "learn_files",
        json!({"server": "db1", "files": {"data_dir": "/data", "log_bin": "/logs/bin"}}),
    );
    let duties = json!({"events": [{"schema": "app", "name": "ticker"}], "runs_scheduler": true, "channels": ["feed"]});
    story.put("learn_duties", json!({"duties": duties}));
    if story.has(13) {
        story.repair("db3", json!({"kind": "durability", "level": "relaxed"}), server_evidence());
    }
    if story.has(14) {
        let traits = json!({"boot": "open", "skips_replica_start": true, "tables": {"MyISAM": "app.m"}, "privileged": ["app"]});
        story.put("learn_traits", json!({"server": "db2", "traits": traits}));
    }
}

fn access(story: &mut Story) {
    let (name, gone) = (story.cluster.clone(), "gone");
    let hash = |n: u32| format!("{:064x}", story.state.format * 10 + n);
    let token = |n| json!({"role": "operator", "sha256": hash(n), "issued_s": 1, "expires_s": 99});
    let entry = json!({"wall_ms": WALL_MS, "by": "ann", "action": "pause", "cluster": name, "details": "disks"});
    for change in [
        json!({"kind": "create_token", "name": name, "token": token(1)}),
        json!({"kind": "renew_token", "name": name, "token": token(2)}),
        json!({"kind": "create_token", "name": gone, "token": token(3)}),
        json!({"kind": "revoke_token", "name": gone}),
        json!({"kind": "revoke_certificate", "name": "bob", "sha256": hash(4)}),
        json!({"kind": "record", "entry": entry}),
        json!({"kind": "record_failure", "number": 1, "error": "refused"}),
    ] {
        story.put("access", json!({"change": change}));
    }
}

fn abandoned_promotion(story: &mut Story) {
    story.adopt("quorum", json!({}));
    story.put("leave_out", json!({"server": "db3", "by": ann()}));
    story.promote(&["db2"]);
    story.put("abandon", json!({"why": "by ann", "at_us": 50}));
}

fn acceptances(story: &mut Story) {
    story.fail_over();
    story.put("end_interval", json!({}));
    story.put("accept_identity", json!({"server": "db1", "uuid": uuid(4)}));
    story.put("accept_errant", json!({"errant": gtids(5, "1")}));
    story.put("quarantine", json!({"server": "db3", "errant": gtids(3, "1")}));
    story.put("tolerate", json!({"server": "db3", "errant": gtids(3, "1")}));
    let step = story.begin("db3", follow("db2"));
    story.end(&step, json!({"kind": "failed", "why": "half a statement", "obstacle": "torn"}));
    story.offer("accept_identity", json!({"server": "db3", "uuid": uuid(3)}));
}

fn expiry(story: &mut Story) {
    story.adopt("quorum", json!({}));
    story.put("pause", json!({"actor": ann(), "reason": "disks"}));
    story.put("leave_out", json!({"server": "db3", "by": ann()}));
    story.put("expire", json!({"at_wall_ms": WALL_MS + 9}));
    story.put("expire", json!({"server": "db3", "at_wall_ms": WALL_MS}));
    story.put("end_expired", json!({"wall_ms": WALL_MS}));
    story.put(
        "amend",
        json!({"server": "db2", "amendment": {"after": 1, "former_account": "repl"}}),
    );
    story.put("adopt_gtids", json!({"executed": gtids(1, "1-9")}));
}

fn witnesses(story: &mut Story) {
    let witness = |name: &str, host: u8| json!({"name": name, "host": format!("10.0.1.{host}"), "port": 7310, "replication_account": format!("repl_{name}")});
    let policy =
        |last| json!({"witnesses": [witness("w1", 1), witness("w2", 2), witness(last, 3)]});
    story.adopt("quorum", policy("w3"));
    let evidence = json!({"kind": "host", "text": ""});
    story.repair(
        "w1",
        json!({"kind": "witness", "task": "copy", "directory": "a"}),
        evidence.clone(),
    );
    let copy = story.now()["witnesses"]["w1"]["copy"].take();
    story.repair(
        "w1",
        json!({"kind": "witness", "task": "acknowledge", "copy": copy, "is_paired": true}),
        evidence,
    );
    let sealed = json!({"kind": "sealed", "holding": {"received": gtids(1, "1-9"), "purged": ""}});
    story.repair("w2", json!({"kind": "witness", "task": "seal", "copy": "b-1"}), sealed);
    // w4 has the address of w3, which is not removed yet.
    let definition = story.definition("quorum", policy("w4"));
    story.offer("apply_definition", json!({"definition": definition, "actor": ann()}));
}

fn routine(story: &mut Story) {
    story.adopt("quorum", json!({}));
    let todo = [
        json!({"item": {"way_back": ["resume"]}}),
        json!({"item": "pause"}),
        json!({"item": "retire"}),
    ];
    let purge = json!({
        "id": WALL_MS, "kind": "purge", "actor": ann(), "todo": todo, "done": [], "way_back": [], "notes": [], "epoch": 0,
        "since_ms": WALL_MS, "has_stepped": false,
    });
    for change in [
        json!({"begin": purge}),
        json!({"advance": {"id": WALL_MS, "turn": 0, "ending": "done"}}),
        json!({"set_aside": "db3"}),
        json!({"cancel": {"id": WALL_MS, "why": "by ann"}}),
    ] {
        story.put("routine", json!({"change": change, "wall_ms": WALL_MS + 9}));
    }
    story.cluster += "-ceded";
    story.adopt("quorum", json!({}));
    story.put("cede", json!({"to": "another group"}));
}

fn changes_by_hand(story: &mut Story) {
    story.adopt("quorum", json!({}));
    story.put("set_aside", json!({"server": "db3", "seen": "history_replaced"}));
    story.put("readopt", json!({"primary": "db2", "executed": gtids(1, "1-9")}));
}

/// One pass ends, and one still runs at the next upgrade.
fn verify(story: &mut Story) {
    let table = |name: &str| json!({"schema": "shop", "name": name, "kind": "table"});
    let finding =
        |name: &str, found: Value| json!({"server": "db2", "object": table(name), "found": found});
    let tally = json!({"done_bytes": 5, "all_bytes": 9, "done_tables": 2, "all_tables": 3, "rows": 7, "worked_ms": 4});
    let part = |n| {
        json!({
            "uuid": uuid(n), "doubts": [], "differences": 0, "omissions": 0, "has_gap": false, "has_fault": false,
            "has_filtered": false,
        })
    };
    let pass = json!({
        "id": WALL_MS, "actor": ann(), "scope": {}, "rate": 5, "primary": "db1", "replicas": {"db2": part(2), "db3": part(3)},
        "turn": 0, "tally": tally, "findings": [], "is_by_table": story.has(22),
    });
    for cursor in
        [Value::Null, json!({"object": table("prices"), "after": ["7"], "rows": 7, "shape": 9})]
    {
        story.adopt("quorum", json!({}));
        story.verify(json!({"begin": pass}));
        story.verify(json!({"rate": {"id": WALL_MS, "rate": 9}}));
        story.turn(0, json!({"wait": {"lag": "db2"}}));
        if story.has(22) {
            let rows = json!({
                "only_primary": 0, "only_replica": 0, "changed": 1, "is_lower_bound": false, "fingerprint": 9, "is_agreed": false,
                "instances": [{"key": "id = 1", "holder": "both", "columns": ["item"]}],
            });
            let from = json!({"schema": "", "name": "", "kind": "accounts"});
            let runs = ["db2", "db3"].map(|it| json!({"server": it, "from": from, "until": cursor["object"], "has_gap": false}));
            let findings = [finding("orders", json!({"other_rows": rows}))];
            let progress = json!({"cursor": cursor, "runs": runs, "tally": tally, "findings": findings, "is_last": cursor.is_null()});
            story.turn(1, json!({"progress": progress}));
        } else {
            let findings = [
                finding("items", json!({"columns": ["size"]})),
                finding("orders", json!({"rows": ["id = 1"]})),
            ];
            story.turn(
                1,
                json!({"advance": {"cursor": cursor, "tally": tally, "findings": findings}}),
            );
        }
        story.cluster += "-running";
    }
}

fn identity_and_flushing(story: &mut Story) {
    story.adopt("quorum", json!({}));
    let renew = json!({"kind": "rewind", "task": "renew_identity", "uuid": next_uuid(2)});
    story.repair("db2", renew, json!({"kind": "host", "text": ""}));
    story.put("renew_identity", json!({"server": "db3", "uuid": next_uuid(3)}));
    let relaxed = json!({"started_at": 1_700_000_000, "transactions": 9, "redo": "written", "is_binlog_unsynced": true});
    story.put("note_flushing", json!({"server": "db1", "relaxed": relaxed}));
    story.put("note_flushing", json!({"server": "db2", "relaxed": relaxed}));
    story.repair(
        "db2",
        json!({"kind": "examine_crash", "relaxed": relaxed}),
        json!({"kind": "ended", "ending": "power_loss"}),
    );
    story.repair(
        "db1",
        json!({"kind": "lock_out", "server": "db3", "account": "repl3"}),
        server_evidence(),
    );
    story.put("note_entrant", json!({"server": "db3", "started_at": 1_700_000_000}));
}

fn interval_and_restore(story: &mut Story) {
    story.fail_over();
    story.put("note_interval", json!({"passed_ms": 60_000}));
    let key = |digit: &str| format!("SHA256:{}", digit.repeat(64));
    story.put("record_key", json!({"server": "db3", "key": key("a")}));
    story.put("record_key", json!({"server": "db3", "before": key("a"), "key": key("b")}));
    let error = json!({"logged_at": 1_700_000_000_000_000_u64, "received": ""});
    story.put("doubt_rows", json!({"server": "db3", "reason": "skipped", "error": error}));
    let hold = json!({"until": "SQL_BEFORE_GTIDS"});
    story.put("note_hold", json!({"server": "db3", "hold": hold}));
    let inheritance = json!({
        "pause": {"actor": ann(), "reason": "disks"}, "interval": [1, 60_000], "members": story.now()["members"],
        "attempts": story.now()["history"], "accepted": "", "locks": {},
    });
    story.cluster += "-restored";
    let definition = story.definition("quorum", json!({}));
    story.put("restore", json!({"definition": definition, "inheritance": inheritance}));

    // A higher setting meets an interval that has ended.
    story.cluster += "-again";
    story.fail_over();
    story.put("note_interval", json!({"passed_ms": 480 * 60_000}));
    story.define(story.definition("quorum", json!({"last_failover_minutes": 600})));

    // A file takes that change over, and a command makes another one.
    let definition = story.definition("quorum", json!({"last_failover_minutes": 600}));
    let settled = json!([[2, ["policy", "last_failover_minutes"]]]);
    story.put("apply_file", json!({"definition": definition, "actor": ann(), "settled": settled}));
    story.define(story.definition("quorum", json!({"last_failover_minutes": 600, "heal": true})));
}

fn drain_and_alert(story: &mut Story) {
    story.adopt("quorum", json!({}));
    let mut definition = story.definition("quorum", json!({}));
    definition["mail"] = json!({
        "to": ["dba@example.com"], "from": "conclave@example.com", "host": "localhost", "port": 25, "tls": "none",
        "deadline_ms": 10_000,
    });
    story.define(definition);
    story.put("drain", json!({"server": "db3", "by": ann(), "reason": "disks"}));
    let alerted = json!({"condition": "partial", "failover": 0, "losses": 1, "wall_ms": WALL_MS});
    story.put("note_alert", json!({"receiver": "mail", "alerted": alerted}));
}

/// Each number of the policy with its format, its least value and its greatest value.
const RANGES: [(&str, u32, u64, u64); 21] = [
    ("ping_interval_ms", 1, 20, 10_000),
    ("connect_deadline_ms", 1, 50, 60_000),
    ("refusals", 1, 1, 100),
    ("doubt_interval_ms", 1, 5, 1000),
    ("silence_ms", 1, 500, 600_000),
    ("ballot_age_ms", 1, 50, 10_000),
    ("stall_ms", 1, 50, 10_000),
    ("watch_interval_ms", 1, 50, 60_000),
    ("heartbeat_ms", 1, 50, 60_000),
    ("last_failover_minutes", 1, 0, 525_600),
    ("candidate_lag_seconds", 1, 0, 86_400),
    ("step_deadline_ms", 1, 500, 3_600_000),
    ("fence_patience_ms", 1, 0, 60_000),
    ("progress_budget_ms", 1, 1000, 3_600_000),
    ("retry_pause_ms", 1, 100, 3_600_000),
    ("dead_acker_ms", 1, 1000, 86_400_000),
    ("last_acker_ms", 1, 1000, 86_400_000),
    ("stalled_primary_ms", 9, 2000, 86_400_000),
    ("candidate_lag_bytes", 10, 0, 1 << 40),
    ("proxy_hold_ms", 17, 10, 60_000),
    ("witness_limit_mb", 18, 4, 1 << 24),
];

/// Definitions that a slightly stricter rule would reject, and one that a looser rule would accept.
fn definitions_at_the_limits(story: &mut Story) {
    let known = || RANGES.into_iter().filter(|it| it.1 <= State::FORMAT);
    story.cluster = "l".into();
    let mut least = story.definition("quorum", known().map(|it| (it.0, it.2)).collect());
    least["servers"] = json!([1, 2].map(|port| json!({
        "name": port.to_string(), "host": "h", "port": port, "rack": "", "promotion": if port == 1 { "avoid" } else { "never" },
        "acker": true, "replication_account": "", "data_dir": "",
    })));
    (least["writer"], least["admin_account"]) = (Value::Null, json!(""));
    least["hooks"] = json!([{"name": "h", "on": ["opened"], "deadline_ms": 100, "required": true}]);
    least["mail"] = json!({"to": ["a@b"], "from": "a@b", "host": "localhost", "port": 1, "tls": "none", "user": "a", "deadline_ms": 100});
    story.define(least.clone());

    story.cluster = format!("_{}-", "M".repeat(46));
    let mut most = story.definition("best_effort", known().map(|it| (it.0, it.3)).collect());
    (most["servers"][0]["name"], most["servers"][0]["port"]) =
        (json!(story.cluster), json!(65_535));
    most["readers"] = json!([{"address": "10.0.0.101", "prefix": 32, "interface": "eth0.100"}]);
    most["hooks"] = json!([{"name": "H.".repeat(40), "on": ["closing", "undone"], "deadline_ms": 600_000, "required": true}]);
    most["binlog_servers"] = json!([{"name": "b", "ssh": {"host": "b", "port": 22, "user": "root"}, "log_bin": "/,/a b/"}]);
    let mut keys = json!({"automatic": false, "promoted": "leave_read_only", "filters_may_differ": true, "needs_all_replicas": true});
    if story.has(13) {
        keys = json!({
            "repair": false, "keep_source": true, "repoint": false, "stay_in_zone": true, "adaptive_silence": true,
            "layout": {"sources": {"db3": "db2"}, "zones": {&story.cluster: "a", "db2": "a", "db3": "b"}},
            "publishers": [
                {"name": "c", "addresses": ["http://c:8500"], "deadline_ms": 100, "kind": {"kind": "consul", "key": "a"}},
                {"name": "e", "addresses": ["http://e:2379"], "deadline_ms": 10_000, "kind": {"kind": "etcd", "key": "/a:b"}},
                {"name": "w", "addresses": ["http://w/?a"], "deadline_ms": 100, "kind": {"kind": "webhook", "repeat_ms": 1000}},
            ],
        });
    }
    if story.has(19) {
        keys["fence_agents"] = json!({"db2": {"name": "fence_ipmilan", "options": {"ip": "192.0.2.1"}, "deadline_ms": 120_000}});
    }
    most["policy"].as_object_mut().unwrap().append(keys.as_object_mut().unwrap());
    story.define(most);

    least["name"] = json!("one-server");
    least["servers"].as_array_mut().unwrap().pop();
    story.offer("apply_definition", json!({"definition": least, "actor": ann()}));
}
