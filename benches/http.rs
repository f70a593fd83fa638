//! The HTTP API with a hundred clusters of mock servers: the time of a scrape, the time and weight of the web page,
//! and the time of a failover with and without load on the API. Prints one line of JSON.
//!
//! `cargo bench --bench http`. It needs curl, chromium and chromedriver. Everything shares this machine's cores.

#![allow(clippy::disallowed_methods, dead_code)]

#[path = "../tests/cases/watching/browser.rs"]
mod browser;
#[path = "../tests/cases/local.rs"]
mod local;
#[path = "../tests/cases/storm/mod.rs"]
mod storm;

use std::{
    io::{Read, Write},
    net::TcpStream,
    process::{Command, Stdio},
    sync::atomic::{AtomicBool, AtomicU64, Ordering::Relaxed},
    thread::{scope, sleep},
    time::{Duration, Instant},
};

use serde_json::{Value, json};

use self::{
    browser::Browser,
    local::free_port,
    storm::{Storm, mock::Mocks},
};

const CLUSTERS: usize = 100;
const RUNS: usize = 15;
const PAGES: usize = 50;
const FLOODERS: usize = 16;

fn request(port: u16, path: &str) -> TcpStream {
    let mut socket = TcpStream::connect(("127.0.0.1", port)).expect("connect");
    let head = format!("GET {path} HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n\r\n");
    socket.write_all(head.as_bytes()).expect("send a request");
    socket
}

fn get(port: u16, path: &str) -> Vec<u8> {
    let mut answer = Vec::new();
    request(port, path).read_to_end(&mut answer).expect("read the answer");
    answer
}

fn spread(mut ms: Vec<f64>) -> Value {
    ms.sort_by(f64::total_cmp);
    json!({"min": ms[0].round(), "median": ms[ms.len() / 2].round(), "max": ms[ms.len() - 1].round()})
}

/// Scrapes once a second, on a fixed schedule as Prometheus does. The manager does not expect the first four.
fn scrapes(port: u16) -> Value {
    let start = Instant::now();
    let at = |number| {
        sleep(
            (start + Duration::from_secs(number as u64)).saturating_duration_since(Instant::now()),
        );
        scrape_ms(port)
    };
    let mut first: Vec<f64> = (1..=4 + RUNS).map(at).collect();
    let regular = first.split_off(4);
    json!({"first": spread(first), "regular": spread(regular)})
}

fn scrape_ms(port: u16) -> f64 {
    let began = Instant::now();
    assert!(get(port, "/metrics").starts_with(b"HTTP/1.1 200"));
    began.elapsed().as_secs_f64() * 1e3
}

fn run(program: &str, args: &[&str], input: &[u8]) -> Vec<u8> {
    let mut child = Command::new(program)
        .args(args)
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .spawn()
        .expect(program);
    child.stdin.take().expect("a pipe").write_all(input).expect("write");
    child.wait_with_output().expect("wait").stdout
}

/// The time until the overview shows all clusters, and the bytes of the page's files and its first event.
fn page(port: u16) -> (Value, u64) {
    let driver_port = free_port();
    let mut driver = Command::new("chromedriver")
        .arg(format!("--port={driver_port}"))
        .stdout(Stdio::null())
        .spawn()
        .expect("chromedriver");
    let browser = Browser::start(&run, driver_port);
    let load = |_| {
        sleep(Duration::from_secs(1));
        browser.send("url", json!({"url": format!("http://127.0.0.1:{port}/")}));
        browser.wait_text(&format!("{CLUSTERS} clusters"));
        browser
            .evaluate("performance.getEntriesByName('shown')[0].startTime")
            .as_f64()
            .expect("a time")
    };
    let times = spread((0..RUNS).map(load).collect());
    browser.screenshot("hundred");
    let files = browser
        .evaluate("performance.getEntries().reduce((sum, it) => sum + (it.transferSize ?? 0), 0)");
    drop(browser);
    driver.kill().and_then(|()| driver.wait()).expect("end chromedriver");
    let mut events =
        std::io::BufRead::lines(std::io::BufReader::new(request(port, "/v1/events?summary=true")));
    let first =
        events.find(|line| line.as_ref().expect("a line").starts_with("data:")).expect("an event");
    (times, files.as_u64().expect("a size") + first.expect("a line").len() as u64)
}

fn failover_ms(mocks: &Mocks, cluster: usize) -> f64 {
    // The pauses differ, so that the kills do not keep step with the pings.
    sleep(Duration::from_millis(700 + cluster as u64 * 37 % 100));
    let began = Instant::now();
    mocks.kill(cluster, 0);
    conclave_lab::wait("a new primary", Duration::from_secs(30), Duration::from_millis(1), || {
        mocks.writable(cluster).len() == 1
    });
    began.elapsed().as_secs_f64() * 1e3
}

/// Runs `work` while pages are open and clients ask for the status without a pause. Counts their requests.
fn under_load<T>(port: u16, requests: &AtomicU64, work: impl FnOnce() -> T) -> T {
    let is_over = AtomicBool::new(false);
    scope(|scope| {
        for _ in 0..PAGES {
            scope.spawn(|| {
                let mut events = request(port, "/v1/events?summary=true");
                while !is_over.load(Relaxed) {
                    assert!(
                        events.read(&mut [0; 65_536]).expect("read events") > 0,
                        "the stream ended"
                    );
                }
            });
        }
        sleep(Duration::from_millis(500));
        for _ in 0..FLOODERS {
            scope.spawn(|| {
                while !is_over.load(Relaxed) {
                    get(port, "/v1/status");
                    requests.fetch_add(1, Relaxed);
                }
            });
        }
        let result = work();
        is_over.store(true, Relaxed);
        result
    })
}

fn main() {
    let ports = [free_port(), free_port(), free_port()];
    let mocks = Mocks::start(CLUSTERS, 3);
    let http =
        |id: u64| &*format!("[http]\nlisten = \"127.0.0.1:{}\"\n", ports[id as usize - 1]).leak();
    let mut local =
        Storm { clusters: CLUSTERS, losers: 0, policy: "", managers: "" }.managers(&mocks, http);
    let at = local.wait_leader() as usize - 1;
    let (leader, follower) = (ports[at], ports[(at + 1) % 3]);
    let scrapes = [leader, follower].map(scrapes);
    let (page_ms, page_bytes) = page(leader);
    let (mut quiet, mut loaded, requests) = (Vec::new(), Vec::new(), AtomicU64::new(0));
    for run in 0..RUNS {
        quiet.push(failover_ms(&mocks, 2 * run));
        loaded.push(under_load(leader, &requests, || failover_ms(&mocks, 2 * run + 1)));
    }
    let report = json!({
        "clusters": CLUSTERS, "metrics_leader_ms": scrapes[0], "metrics_follower_ms": scrapes[1],
        "page_ms": page_ms, "page_bytes": page_bytes,
        "failover_quiet_ms": spread(quiet), "failover_loaded_ms": spread(loaded), "flood_requests": requests,
    });
    println!("{report}");
}
