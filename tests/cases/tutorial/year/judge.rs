//! Judges a year by the servers' own answers and by an application that writes throughout. It has no exception.

use std::{
    collections::BTreeSet,
    ops::Range,
    sync::atomic::{AtomicBool, Ordering},
    time::{Duration, Instant},
};

use conclave_lab::{History, Host, Outcome, Writer, WriterSpec, double, now_us};
use serde_json::Value;

use super::{
    LIMIT,
    calendar::Kind,
    hosts::{Hosts, on, wait},
};

/// Status must stay the same for this long before the operator believes it. That covers a probe and an audit.
const STEADY: Duration = Duration::from_secs(3);

/// The time that a DBA takes to read a remedy.
const READING: Duration = Duration::from_secs(8);

/// A manager's resources, the command that counts each, and its usual variation.
const RESOURCES: [(&str, &str, u64); 3] = [
    ("kB of memory", "awk '/^RssAnon/ { print $2 }' /proc/$pid/status", 16_000),
    ("descriptors", "ls /proc/$pid/fd | wc -l", 16),
    ("kB of disk", "du -sk /var/lib/conclave/ | cut -f 1", 32_000),
];

pub struct Judge<'a> {
    hosts: &'a Hosts,
    writer: Writer,
    /// The most of each resource that a manager has had at the end of each week.
    usage: Vec<[u64; 3]>,
}

fn is_protected(cluster: &Value) -> bool {
    cluster["protection"]["level"] == "full"
}

/// The first command in the remedies of status. A first pass of `verify` is a chore of its own.
fn printed_command(cluster: &Value) -> Option<String> {
    let all = ["problems", "notes"].into_iter().filter_map(|it| cluster[it].as_array()).flatten();
    let remedies =
        all.filter(|it| it["code"] != "note.never_verified").filter_map(|it| it["remedy"].as_str());
    remedies
        .flat_map(|it| it.split('`'))
        .find_map(|it| it.strip_prefix("conclave "))
        .map(Into::into)
}

/// The spans in which status does not say "protected".
pub fn watch(hosts: &Hosts, is_over: &AtomicBool) -> Vec<Range<u64>> {
    let mut spans: Vec<Range<u64>> = Vec::new();
    let mut before = now_us();
    while !is_over.load(Ordering::Relaxed) {
        std::thread::sleep(Duration::from_millis(500));
        let (is_protected, now) = (is_protected(&hosts.cluster()), now_us());
        match spans.last_mut() {
            _ if is_protected => {}
            Some(last) if last.end == before => last.end = now,
            _ => spans.push(before..now),
        }
        before = now;
    }
    spans
}

impl<'a> Judge<'a> {
    pub fn new(hosts: &'a Hosts) -> Self {
        let second = Duration::from_secs(1);
        let spec = WriterSpec {
            connections: 4,
            interval: second / 10,
            op_deadline: 2 * second,
            connect_deadline: second,
            retry_pause: second / 10,
            ..WriterSpec::default()
        };
        let mut judge = Self { hosts, writer: hosts.lab.write(&spec).unwrap(), usage: Vec::new() };
        judge.end_week(Kind::Chore);
        judge
    }

    pub fn end_week(&mut self, kind: Kind) {
        self.await_protection(kind == Kind::Habit);
        let (hosts, primary) = (self.hosts, self.hosts.primary());
        self.writer.wait_ok_after(now_us(), LIMIT).unwrap();
        for server in &hosts.servers {
            let is_primary = server.name() == primary.name();
            let sides = hosts.dialect(["replica", "source"], ["slave", "master"]);
            let ask = format!(
                "SELECT CONCAT(@@{}) IN ('1', 'ON'), variable_value FROM {}.global_status WHERE variable_name = 'Rpl_semi_sync_{}_status'",
                hosts.dialect("super_read_only", "read_only"),
                hosts.dialect("performance_schema", "information_schema"),
                sides[usize::from(is_primary)]
            );
            let wanted = if is_primary { "0\tON" } else { "1\tON" };
            assert_eq!(
                hosts.sql(server, &ask),
                wanted,
                "\"protected\" is false for {}",
                server.name()
            );
        }
        hosts.level(&primary);
        self.check_writes(&primary);
        self.usage.push(RESOURCES.map(|(_, count, _)| {
            let script = format!("pid=$(systemctl show --value -p MainPID conclave); {count}");
            hosts.managers.iter().map(|it| on(it, &script).trim().parse().unwrap()).max().unwrap()
        }));
    }

    fn await_protection(&self, mut may_command: bool) {
        let mut seen = (None, Instant::now());
        wait("protection", || {
            let status = self.hosts.status();
            let cluster = &status["clusters"][0];
            let is_well =
                is_protected(cluster) && status["exit_code"] == 0 && cluster["chores"][0].is_null();
            let now = Some((is_well, printed_command(cluster)));
            if seen.0 != now {
                seen = (now, Instant::now());
            }
            match &seen.0 {
                Some((_, Some(command))) if may_command && seen.1.elapsed() >= READING => {
                    // The default rate would take minutes.
                    let rate = if command.starts_with("verify") { " --rate 200" } else { "" };
                    let asks = self.hosts.conclave(&format!("{command} --help")).contains("--yes");
                    let yes = if asks { " --yes" } else { "" };
                    println!("    conclave {command}");
                    self.hosts.conclave(&format!("{command}{rate}{yes}"));
                    may_command = false;
                    false
                }
                state => *state == Some((true, None)) && seen.1.elapsed() >= STEADY,
            }
        });
    }

    /// The primary has each acknowledged write, and no refused one.
    fn check_writes(&mut self, primary: &Host) {
        let ops = self.writer.ops().unwrap();
        let rows = self.hosts.sql(primary, "SELECT id FROM app.t");
        let rows: BTreeSet<u64> = rows.lines().map(|it| it.parse().unwrap()).collect();
        let wrong = ops.iter().find(|it| {
            it.outcome != Outcome::Unknown && rows.contains(&it.id) != (it.outcome == Outcome::Ok)
        });
        assert_eq!(wrong, None, "the rows of {} contradict this write", primary.name());
    }

    pub fn end_year(self) -> History {
        let (hosts, history) = (self.hosts, self.writer.stop().unwrap());
        assert_eq!(
            double(std::slice::from_ref(&history), Duration::from_millis(200)),
            [],
            "two primaries"
        );
        hosts.level(&hosts.primary());
        let sums = hosts
            .servers
            .iter()
            .map(|it| hosts.sql(it, "CHECKSUM TABLE app.t, app.notes, archive.documents"));
        let sums: BTreeSet<String> = sums.collect();
        assert!(sums.len() == 1 && !sums.iter().any(|it| it.contains("NULL")), "{sums:#?}");
        let middle = self.usage.len() / 2;
        let (first, last) = (&self.usage[..=middle], &self.usage[middle..]);
        for (at, (name, _, variation)) in RESOURCES.into_iter().enumerate() {
            let [first, last] =
                [first, last].map(|weeks| weeks.iter().map(|it| it[at]).max().unwrap());
            println!(
                "a manager's most {name}: {first} in the first half of the year, {last} in the second"
            );
            assert!(last <= first + variation, "{:?}", self.usage);
        }
        history
    }
}
