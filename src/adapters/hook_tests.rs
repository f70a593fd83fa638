use std::{fs, net::SocketAddr, sync::LazyLock, time::Duration};

use conclave_core::{
    model::{Epoch, HookCall, HookPassword, MhaHook, Millis, StepId, Term, Token},
    ports::Certainty,
};

use super::*;

/// One that breaks what is not careful.
const PASSWORD: &str = "it's $5 & \"more\"";

struct Scripts(tempfile::TempDir);

impl Scripts {
    fn new() -> Self {
        Self(tempfile::tempdir().unwrap())
    }

    fn write(&self, name: &str, body: &str, mode: u32) {
        let path = self.0.path().join(name);
        fs::write(&path, format!("#!/bin/sh\n{body}\n")).unwrap();
        fs::set_permissions(&path, PermissionsExt::from_mode(mode)).unwrap();
    }

    fn port(&self) -> HookPort {
        let secrets = Arc::new(Secrets::of_account("conclave", PASSWORD.to_owned().into()));
        let reporter = |order: &HookOrder| Mail {
            subject: format!("{}: MySQL Master failover", order.cluster),
            body: "It's $over\n`id` \"and\" out".into(),
            new_replicas: vec!["db3".into(), "db4".into()],
        };
        HookPort::new(self.0.path().to_owned(), secrets, Arc::new(reporter))
    }

    async fn call(&self, name: &str, deadline: Duration) -> Result<String, PortError> {
        let end = self.port().call(&order(name), SystemClock.after(deadline)).await?;
        assert_eq!(end.status, 0);
        Ok(end.text)
    }

    async fn run(&self, body: &str) -> Result<String, PortError> {
        self.write("script", body, 0o755);
        self.call("script", Duration::from_secs(60)).await
    }
}

fn order(name: &str) -> HookOrder {
    let server = |host: &str| {
        let text = include_str!("../../deploy/samples/app1.toml");
        let definition = crate::config::cluster::parse("app1.toml", text).unwrap();
        let server = definition.servers.into_iter().find(|server| server.host == host)?;
        Some(Place { cluster: "app1".into(), admin_account: "conclave".into(), server })
    };
    HookOrder {
        cluster: "app1".into(),
        call: HookCall {
            fence_agent: None,
            name: name.into(),
            event: HookEvent::Published,
            deadline_ms: Millis(300),
            required: false,
            old: "db1".into(),
            new: Some("db2".into()),
            note: String::new(),
            mha: None,
            old_follows: true,
            mail: None,
        },
        step: StepId { epoch: Epoch(7), seq: 12 },
        repeats: 1,
        token: Token { epoch: Epoch(7), term: Term(3), seq: 12 },
        old: server("198.51.100.11"),
        new: server("198.51.100.12"),
    }
}

/// A loopback port that is reserved for these tests and refuses connections.
fn closed_port() -> u16 {
    static SOCKET: LazyLock<socket2::Socket> = LazyLock::new(|| {
        let socket =
            socket2::Socket::new(socket2::Domain::IPV4, socket2::Type::STREAM, None).unwrap();
        socket.bind(&SocketAddr::from(([127, 0, 0, 1], 0)).into()).unwrap();
        socket
    });
    SOCKET.local_addr().unwrap().as_socket().unwrap().port()
}

/// An order to call `script` at `event`. At `Opened` the manager connects to the old primary's SSH port.
fn order_at(event: HookEvent) -> HookOrder {
    let mut order = order("script");
    order.call.event = event;
    if event == HookEvent::Opened {
        let ssh = order.old.as_mut().unwrap().server.ssh.as_mut().unwrap();
        (ssh.host, ssh.port) = ("127.0.0.1".into(), closed_port());
    }
    order
}

#[tokio::test]
async fn script_is_told_who_where_and_by_which_key() {
    let said = Scripts::new().run("env | grep ^CONCLAVE_ | sort").await.unwrap();
    assert_eq!(
        said.lines().collect::<Vec<_>>(),
        [
            "CONCLAVE_CALL=app1:7.12",
            "CONCLAVE_CLUSTER=app1",
            "CONCLAVE_EVENT=published",
            "CONCLAVE_FAILOVER=app1-7",
            "CONCLAVE_NEW_HOST=198.51.100.12",
            "CONCLAVE_NEW_PORT=3306",
            "CONCLAVE_NEW_PRIMARY=db2",
            "CONCLAVE_NEW_RACK=r2",
            "CONCLAVE_NOTE=",
            "CONCLAVE_OLD_HOST=198.51.100.11",
            "CONCLAVE_OLD_PORT=3306",
            "CONCLAVE_OLD_PRIMARY=db1",
            "CONCLAVE_OLD_RACK=r1",
            "CONCLAVE_REPEATS=1",
            "CONCLAVE_TOKEN=7:3:12",
        ]
    );
}

#[tokio::test]
async fn script_learns_nothing_of_the_managers_environment() {
    let said = Scripts::new().run("env | grep -v ^CONCLAVE_ | cut -d= -f1 | sort").await.unwrap();
    let known: Vec<&str> =
        said.lines().filter(|name| !["PATH", "PWD", "_"].contains(name)).collect();
    assert!(known.is_empty(), "{known:?}");
}

#[tokio::test]
async fn failing_script_is_an_error_with_its_last_line() {
    let error = Scripts::new().run("echo one; echo two >&2; exit 3").await.unwrap_err();
    assert_eq!((error.trouble, error.certainty), (Trouble::Answered, Certainty::NotDone));
    assert!(
        error.why.ends_with("exit status: 3; it printed: one; it printed last: two"),
        "{}",
        error.why
    );
}

#[tokio::test]
async fn script_that_prints_megabytes_is_heard_out_and_its_end_is_kept() {
    let said = Scripts::new().run("head -c 20000000 /dev/zero | tr '\\0' x; echo; echo end").await;
    let said = said.unwrap();
    assert!(said.len() <= voice::KEPT && said.ends_with("x\nend"), "{} bytes", said.len());
}

/// A child of this one shows that it is alive, again and again.
fn restless(scripts: &Scripts) -> PathBuf {
    let alive = scripts.0.path().join("alive");
    let loops = format!("(while :; do touch {}; sleep 0.02; done) & wait", alive.display());
    scripts.write("script", &loops, 0o755);
    alive
}

async fn assert_quiet(alive: &Path) {
    let _ = fs::remove_file(alive);
    tokio::time::sleep(Duration::from_millis(200)).await;
    assert!(!alive.exists(), "a child lives on");
}

#[tokio::test]
async fn script_that_is_given_up_is_killed_with_its_children() {
    let scripts = Scripts::new();
    let alive = restless(&scripts);
    let call = scripts.call("script", Duration::from_secs(60));
    let begun = async {
        while !alive.exists() {
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
    };
    tokio::select! {
        ended = call => panic!("{ended:?}"),
        () = begun => {}
    }
    assert_quiet(&alive).await;
}

#[tokio::test]
async fn script_that_never_ends_is_killed_with_its_children() {
    let scripts = Scripts::new();
    let alive = restless(&scripts);
    let error = scripts.call("script", Duration::from_millis(300)).await.unwrap_err();
    assert_eq!((error.trouble, error.certainty), (Trouble::Silent, Certainty::Unknown));
    assert!(error.why.contains("killed at its deadline of 300 ms"), "{}", error.why);
    assert_quiet(&alive).await;
}

#[tokio::test]
async fn script_that_leaves_something_running_is_not_waited_for() {
    let said = Scripts::new().run("sleep 30 & echo done").await.unwrap();
    assert_eq!(said, "done");
}

#[tokio::test]
async fn what_is_no_proper_script_is_not_run_and_the_remedy_is_named() {
    let scripts = Scripts::new();
    scripts.write("plain", "true", 0o644);
    scripts.write("open", "true", 0o777);
    fs::create_dir(scripts.0.path().join("directory")).unwrap();
    for (name, why) in [
        ("missing", "needs an executable file of that name"),
        ("plain", "chmod 755"),
        ("open", "chmod o-w"),
        ("directory", "this is not a file"),
    ] {
        let error = scripts.call(name, Duration::from_secs(60)).await.unwrap_err();
        assert_eq!((error.trouble, error.certainty), (Trouble::Local, Certainty::NotDone));
        assert!(error.why.contains(why), "{}", error.why);
    }
}

const CONTRACT: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/mha/contract.pl");

/// Calls a script in Perl that takes MHA's arguments and no others. What it was told, and how the call
/// ended.
async fn contract(
    script: MhaScript,
    event: HookEvent,
    (status, hides_passwords): (u8, bool),
) -> (Vec<String>, Result<HookEnd, PortError>) {
    let scripts = Scripts::new();
    let told = scripts.0.path().join("told");
    let body = format!("perl {CONTRACT} {} {} {status} -- \"$@\"", script.as_str(), told.display());
    scripts.write("script", &body, 0o755);
    let mut order = order_at(event);
    order.call.mha =
        Some(MhaHook { script, is_trusted: false, hides_passwords, needs_loader: true });
    let end = scripts.port().call(&order, SystemClock.after(Duration::from_secs(60))).await;
    let text = fs::read_to_string(told).unwrap_or_default();
    (text.trim_end().split('\t').map(str::to_owned).collect(), end)
}

#[tokio::test]
async fn scripts_of_mha_get_exactly_its_arguments() {
    let old =
        ["orig_master_host=198.51.100.11", "orig_master_ip=198.51.100.11", "orig_master_port=3306"];
    let new =
        ["new_master_host=198.51.100.12", "new_master_ip=198.51.100.12", "new_master_port=3306"];
    let password = format!("new_master_password={PASSWORD}");
    use HookEvent::{Closing, Finished, Opened, Promoting};
    use MhaScript::{MasterIpFailover, MasterIpOnlineChange, Report, Shutdown};

    let (told, end) = contract(MasterIpFailover, Opened, (0, false)).await;
    // The old primary's SSH port is closed, so the command is not stopssh.
    let port = format!("ssh_port={}", closed_port());
    let ssh = ["ssh_host=127.0.0.1", "ssh_ip=127.0.0.1", &port];
    let (told, told_ssh) = told.split_at(5);
    assert_eq!(told, ["master_ip_failover", "command=stop", old[0], old[1], old[2]], "{end:?}");
    assert_eq!(told_ssh, ssh.map(|argument| format!("orig_master_{argument}")));

    let (told, end) = contract(MasterIpFailover, Promoting, (0, false)).await;
    let wanted = ["master_ip_failover", "command=start", new[0], new[1], &password, new[2]];
    let wanted = wanted.into_iter().chain(["new_master_user=conclave"]).chain(old);
    assert_eq!(told, wanted.chain(["ssh_user=root"]).collect::<Vec<_>>(), "{end:?}");
    assert!(end.unwrap().text.ends_with("a careless word: ***"));

    let (told, end) = contract(Shutdown, Opened, (10, false)).await;
    let wanted =
        ["shutdown", "command=stop", "host=198.51.100.11", "ip=198.51.100.11", "port=3306"];
    assert_eq!(told, [&wanted[..], &ssh].concat());
    assert_eq!(end.unwrap().status, 10);

    for (event, command) in [(Closing, "command=stop"), (Promoting, "command=start")] {
        let (told, end) = contract(MasterIpOnlineChange, event, (0, false)).await;
        assert_eq!(told.len(), 15, "{end:?}");
        for part in [command, &password, "orig_master_is_new_slave=1", "orig_master_ssh_user=root"]
        {
            assert!(told.iter().any(|word| word == part), "{part} is missing: {told:?}");
        }
    }

    let (told, end) = contract(Report, Finished, (0, false)).await;
    let wanted = ["report", "body=It's $over", new[0], "new_slave_hosts=db3,db4", old[0]];
    let subject = "subject=app1: MySQL Master failover";
    assert_eq!(told, wanted.into_iter().chain([subject]).collect::<Vec<_>>(), "{end:?}");
}

#[tokio::test]
async fn exit_status_10_goes_on_and_any_other_one_is_a_failure() {
    for script in [MhaScript::MasterIpFailover, MhaScript::Shutdown] {
        for status in [1, 9, 11] {
            let (_, end) = contract(script, HookEvent::Opened, (status, false)).await;
            assert_eq!(end.unwrap_err().trouble, Trouble::Answered);
        }
    }
    let (_, end) = contract(MhaScript::Report, HookEvent::Finished, (10, false)).await;
    assert_eq!(end.unwrap_err().trouble, Trouble::Answered);
}

#[tokio::test]
async fn password_is_told_by_environment_where_arguments_are_turned_off() {
    let scripts = Scripts::new();
    scripts.write("script", "echo \"$@\"; printf %s \"$CONCLAVE_PASSWORD\" | wc -c", 0o755);
    let mut order = order("script");
    order.call.event = HookEvent::Promoting;
    let script = MhaScript::MasterIpFailover;
    order.call.mha =
        Some(MhaHook { script, is_trusted: false, hides_passwords: true, needs_loader: true });
    let end =
        scripts.port().call(&order, SystemClock.after(Duration::from_secs(60))).await.unwrap();
    assert!(!end.text.contains("password"), "{}", end.text);
    assert_eq!(end.text.lines().last(), Some(&*PASSWORD.len().to_string()));
}

#[tokio::test]
async fn program_without_a_loader_is_refused_beforehand_and_gets_no_password_without_the_key() {
    let scripts = Scripts::new();
    std::os::unix::fs::symlink("/bin/echo", scripts.0.path().join("echo")).unwrap();
    let mut order = order("echo");
    order.call.event = HookEvent::Promoting;
    for (password, is_allowed) in [(HookPassword::Loader, false), (HookPassword::Argument, true)] {
        let mha = Some(MhaHook::new(MhaScript::MasterIpOnlineChange, false, password));
        let (name, deadline_ms) = ("echo".into(), Millis(1000));
        let hook = HookDefinition { name, on: Vec::new(), deadline_ms, required: true, mha };
        assert_eq!(scripts.port().try_out(&hook, None).await.is_ok(), is_allowed);
        order.call.mha = mha;
        let end = scripts.port().call(&order, SystemClock.after(Duration::from_secs(60))).await;
        assert_eq!(end.unwrap().text.contains("--new_master_password="), is_allowed);
    }
}

#[tokio::test]
async fn script_is_told_the_account_of_each_server() {
    let scripts = Scripts::new();
    scripts.write("script", "echo \"$@\"; echo $CONCLAVE_OLD_PASSWORD | wc -c", 0o755);
    let text = "[mysql.conclave]\npassword = \"first one\"\n[mysql.ann]\npassword = \"second\"\n";
    let secrets = Arc::new(Secrets::of_text(&text.to_owned().into()).unwrap());
    let port = HookPort { secrets, ..scripts.port() };
    let mut order = order("script");
    order.call.event = HookEvent::Promoting;
    order.old.as_mut().unwrap().admin_account = "ann".into();
    let script = MhaScript::MasterIpOnlineChange;
    for (hides_passwords, counted) in [(false, "1"), (true, "7")] {
        order.call.mha =
            Some(MhaHook { script, is_trusted: false, hides_passwords, needs_loader: true });
        let end = port.call(&order, SystemClock.after(Duration::from_secs(60))).await.unwrap();
        assert!(end.text.contains("--orig_master_user=ann"), "{}", end.text);
        assert!(end.text.contains("--new_master_user=conclave"), "{}", end.text);
        assert_eq!(end.text.contains("--orig_master_password="), !hides_passwords);
        assert_eq!(end.text.lines().last(), Some(counted));
    }
}

#[tokio::test]
async fn script_in_shell_takes_an_address_from_the_old_and_gives_it_to_the_new() {
    let scripts = Scripts::new();
    let source = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/mha/master_ip_failover.sh");
    fs::copy(source, scripts.0.path().join("script")).unwrap();
    let script = MhaScript::MasterIpFailover;
    for (event, wanted) in [
        (HookEvent::Opened, "nobody, not even 198.51.100.11\n".to_owned()),
        (HookEvent::Promoting, format!("198.51.100.12 conclave root {}\n", PASSWORD.len())),
    ] {
        let mut order = order_at(event);
        order.call.mha =
            Some(MhaHook { script, is_trusted: false, hides_passwords: false, needs_loader: true });
        scripts.port().call(&order, SystemClock.after(Duration::from_secs(60))).await.unwrap();
        assert_eq!(fs::read_to_string(scripts.0.path().join("MASTER")).unwrap(), wanted);
    }
}

#[tokio::test]
async fn host_that_greets_over_ssh_is_stopped_over_ssh_and_one_that_hangs_is_not() {
    for (greeting, command) in [("SSH-2.0-x\r\n", "--command=stopssh"), ("", "--command=stop")] {
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
        let port = listener.local_addr().unwrap().port();
        let host = tokio::spawn(async move {
            let (mut stream, _) = listener.accept().await.unwrap();
            tokio::io::AsyncWriteExt::write_all(&mut stream, greeting.as_bytes()).await.unwrap();
            std::future::pending::<()>().await;
        });
        let scripts = Scripts::new();
        scripts.write("script", "echo \"$@\"", 0o755);
        let mut order = order("script");
        order.call.event = HookEvent::Opened;
        let script = MhaScript::Shutdown;
        order.call.mha =
            Some(MhaHook { script, is_trusted: false, hides_passwords: false, needs_loader: true });
        let old = order.old.as_mut().unwrap();
        let ssh = old.server.ssh.as_mut().unwrap();
        (ssh.host, ssh.port) = ("127.0.0.1".into(), port);
        let deadline = SystemClock.after(Duration::from_secs(60));
        let end = scripts.port().call(&order, deadline).await.unwrap();
        assert_eq!(end.text.split(' ').next(), Some(command));
        assert!(
            end.text
                .ends_with(&format!("--ssh_host=127.0.0.1 --ssh_ip=127.0.0.1 --ssh_port={port}"))
        );
        host.abort();
    }
}

#[tokio::test]
async fn command_lines_of_a_file_are_run_by_a_shell_with_the_arguments_behind_them() {
    let scripts = Scripts::new();
    let text = "printf '<%s>' --vip='10.0.0.1 x' \"$@\"".to_owned();
    let port = scripts.port().with_commands(BTreeMap::from([("app1.status".to_owned(), text)]));
    let hook = HookDefinition {
        name: "app1.status".into(),
        on: Vec::new(),
        deadline_ms: Millis(1000),
        required: false,
        mha: None,
    };
    let primary = order("x").old.unwrap();
    let deadline = SystemClock.after(Duration::from_secs(60));
    let end = port.status(&hook, MhaScript::Shutdown, &primary, deadline).await.unwrap();
    let wanted = "<--vip=10.0.0.1 x><--command=status><--ssh_user=root><--host=198.51.100.11>\
                  <--ip=198.51.100.11>";
    assert_eq!(end.text, wanted);
}
