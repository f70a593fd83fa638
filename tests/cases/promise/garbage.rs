//! Servers that break the protocol, beside a healthy cluster in the same group.

use std::{
    io::{self, Read, Write},
    net::{TcpListener, TcpStream},
    sync::{
        Arc,
        atomic::{AtomicUsize, Ordering},
    },
    thread,
};

use crate::cases::{
    local::wait,
    storm::{
        Storm, clusters, memory_mb,
        mock::{Mocks, account},
        packet,
    },
};

/// A greeting's authentication plugin, the answer to the login, and the answers to every statement.
#[derive(Clone)]
struct Script {
    plugin: &'static str,
    login: Vec<u8>,
    replies: Vec<Vec<u8>>,
}

const OK: [u8; 7] = [0, 0, 0, 2, 0, 0, 0];
const NATIVE: &str = "mysql_native_password";

fn scripts() -> Vec<Script> {
    let switch = |plugin: &str, data: &[u8]| [&[0xfe], plugin.as_bytes(), &[0], data].concat();
    let logins = [
        switch("no_such_plugin", b"salt"),
        switch("client_ed25519", b"short"),
        switch("client_ed25519", &[7; 32]),
        switch("parsec", &[7; 32]),
        switch("parsec", b""),
        switch("mysql_old_password", b"s"),
        switch("caching_sha2_password", b""),
        vec![0xfe],
        vec![1],
        vec![0xff],
        Vec::new(),
    ];
    let replies = [
        vec![Vec::new()],
        vec![vec![0xff]],
        vec![vec![0xfb]],
        vec![vec![0xfc, 0, 0]],
        vec![vec![0xfe, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff]],
        vec![vec![1], vec![3, b'd'], vec![0xfe, 0, 0, 2, 0]],
    ];
    let usual = Script { plugin: NATIVE, login: OK.to_vec(), replies: vec![OK.to_vec()] };
    let plugins = ["no_such_plugin", "client_ed25519", "parsec", ""];
    let plugins = plugins.map(|plugin| Script { plugin, login: vec![1, 9], ..usual.clone() });
    let logins = logins.map(|login| Script { login, ..usual.clone() });
    let replies = replies.map(|replies| Script { replies, ..usual.clone() });
    plugins.into_iter().chain(logins).chain(replies).collect()
}

fn send(stream: &mut TcpStream, number: u8, body: &[u8]) -> io::Result<()> {
    let [a, b, c, _] = (body.len() as u32).to_le_bytes();
    stream.write_all(&[&[a, b, c, number], body].concat())
}

/// Returns the packet's sequence number.
fn receive(stream: &mut TcpStream) -> io::Result<u8> {
    let mut head = [0; 4];
    stream.read_exact(&mut head)?;
    stream.read_exact(&mut vec![0; u32::from_le_bytes([head[0], head[1], head[2], 0]) as usize])?;
    Ok(head[3])
}

fn play(script: &Script, mut stream: TcpStream) -> io::Result<()> {
    send(&mut stream, 0, &packet::greeting(1, "8.4.0", script.plugin))?;
    let number = receive(&mut stream)?;
    send(&mut stream, number + 1, &script.login)?;
    for _ in 0..5 {
        let number = receive(&mut stream)?;
        for (at, reply) in (1..).zip(&script.replies) {
            send(&mut stream, number.wrapping_add(at), reply)?;
        }
    }
    Ok(())
}

/// A server that plays the scripts in turn. Returns its port, and the number of its connections so far.
fn serve() -> (u16, Arc<AtomicUsize>) {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let (port, count) = (listener.local_addr().unwrap().port(), Arc::new(AtomicUsize::new(0)));
    let counted = count.clone();
    thread::spawn(move || {
        let scripts = scripts().into_iter().cycle();
        for (stream, script) in listener.incoming().flatten().zip(scripts).take(100_000) {
            counted.fetch_add(1, Ordering::Relaxed);
            thread::spawn(move || play(&script, stream));
        }
    });
    (port, count)
}

#[test]
fn unknown_login_plugins_and_malformed_packets_end_no_manager_and_the_other_cluster_fails_over() {
    let storm = Storm { clusters: 1, losers: 1, policy: "", managers: "" };
    let mocks = Mocks::start(1, 3);
    mocks.start_writes();
    let mut local = storm.managers(&mocks, |_| "");
    let servers = [serve(), serve(), serve()];
    let entries = servers.iter().enumerate().map(|(at, (port, _))| {
        format!(
            "[[server]]\nname = \"db{at}\"\nhost = \"127.0.0.1\"\nport = {port}\nrack = \"r{at}\"\n\
             replication_account = \"{}\"\n",
            account(at)
        )
    });
    let text = format!(
        "name = \"odd\"\nmode = \"best_effort\"\nadmin_account = \"conclave\"\n{}",
        entries.collect::<String>()
    );
    let file = local.file("odd.toml", &text);
    let said = local.ask(&[1, 2, 3], &["cluster", "apply", &file]);
    assert_eq!(said.code, Some(0), "{said:?}");

    let is_played =
        |(_, count): &(u16, Arc<AtomicUsize>)| count.load(Ordering::Relaxed) > 3 * scripts().len();
    wait("every script to be played three times", || servers.iter().all(is_played));
    let status = local.status();
    let odd = clusters(&status).find(|it| it["name"] == "odd").unwrap();
    let problems = odd["problems"].as_array().unwrap();
    assert_eq!(
        problems.iter().filter(|it| it["code"] == "problem.server_unreachable").count(),
        3,
        "{odd}"
    );
    assert_eq!(storm.strike(&mocks).len(), 1);
    for id in 1..=3 {
        assert!(!local.log(id).contains("panicked at"), "{}", local.log(id));
        assert!(memory_mb(local.pid(id)) > 0, "manager {id} runs");
    }
}
