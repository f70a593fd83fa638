//! Judges a year by the servers' own answers and by an application that writes throughout.

use std::{collections::BTreeSet, panic::resume_unwind, thread, time::Duration};

use conclave_lab::{APP_USER, Host, double, now_us};

use super::{
    application::{Application, ROWS, contradicted},
    calendar::{Entry, Kind},
    dba::Dba,
    hosts::{Hosts, on, wait},
    outside,
    report::{Week, within},
};

/// A manager's resources, the command that counts each, and its usual variation.
const RESOURCES: [(&str, &str, u64); 3] = [
    ("kB of memory", "awk '/^RssAnon/ { print $2 }' /proc/$pid/status", 16_000),
    ("descriptors", "ls /proc/$pid/fd | wc -l", 16),
    ("kB of disk", "du -sk /var/lib/conclave/ | cut -f 1", 32_000),
];

/// The tables that the clients and the events write to.
const TABLES: &str = "app.t, app.notes, books.ledger";

pub struct Judge<'a> {
    hosts: &'a Hosts,
    dba: Dba,
    application: Application,
    /// The most of each resource that a manager has had at the end of each week.
    usage: Vec<[u64; 3]>,
}

impl<'a> Judge<'a> {
    pub fn new(hosts: &'a Hosts, dba: Dba) -> Self {
        Dba::Patient.await_protection(hosts, Kind::Chore);
        outside::install(hosts);
        let application = Application::start(hosts);
        let mut judge = Self { hosts, dba, application, usage: Vec::new() };
        judge.end_week(Kind::Chore, now_us());
        judge
    }

    /// The quiet time passes first. It must not cause an attempt, or need a command.
    pub fn play_week(&mut self, quiet: Option<Duration>, entry: Entry) -> Week {
        if let Some(span) = quiet {
            let epoch = self.hosts.cluster()["epoch"].take();
            self.hosts.lab.age(span).unwrap();
            Dba::Patient.await_protection(self.hosts, Kind::Chore);
            assert_eq!(
                self.hosts.cluster()["epoch"],
                epoch,
                "an attempt has begun in a quiet time"
            );
        }
        let began = now_us();
        thread::scope(|scope| {
            let event = scope.spawn(|| entry.play(self.hosts));
            self.dba.attend(self.hosts, entry.kind, || event.is_finished());
            event.join().unwrap_or_else(|panic| resume_unwind(panic));
        });
        self.end_week(entry.kind, began);
        let span = began..now_us();
        let week = Week { pauses: within(&self.application.pauses(), &span), entry, span };
        for pause in week.pauses.iter().filter(|_| !week.keeps_its_bound()) {
            let [from, until] = [pause.start, pause.end].map(|it| (it - began) / 1000);
            println!("    no writes from {from} ms until {until} ms after the week's start");
            self.hosts.print_journals(pause);
        }
        week
    }

    fn end_week(&mut self, kind: Kind, began: u64) {
        let hosts = self.hosts;
        self.dba.await_protection(hosts, kind);
        let primary = hosts.primary();
        self.application.await_writes();
        hosts.servers.iter().for_each(|it| self.check_role(it, it.name() == primary.name()));
        hosts.level(&primary);
        let now = now_us();
        let rows = hosts.sql(&primary, ROWS);
        let wrong = contradicted(&self.application.ops(), &rows, now);
        assert_eq!(wrong, None, "the rows of {} contradict this write", primary.name());
        outside::check(hosts, &mut self.application, began);
        let count = format!(
            "SELECT COUNT(*) FROM information_schema.processlist WHERE user = '{APP_USER}'"
        );
        wait("the pool to reconnect", || {
            hosts.sql(&primary, &count).parse::<u32>().unwrap() >= hosts.load.pool
        });
        self.usage.push(RESOURCES.map(|(_, count, _)| {
            let script = format!("pid=$(systemctl show --value -p MainPID conclave); {count}");
            hosts.managers.iter().map(|it| on(it, &script).trim().parse().unwrap()).max().unwrap()
        }));
    }

    /// Only the primary is writable, and semi-sync is on.
    fn check_role(&self, server: &Host, is_primary: bool) {
        let hosts = self.hosts;
        let sides = hosts.dialect(["replica", "source"], ["slave", "master"]);
        let ask = format!(
            "SELECT CONCAT(@@{}) IN ('1', 'ON'), variable_value FROM {}.global_status WHERE variable_name = 'Rpl_semi_sync_{}_status'",
            hosts.dialect("super_read_only", "read_only"),
            hosts.dialect("performance_schema", "information_schema"),
            sides[usize::from(is_primary)]
        );
        let wanted = if is_primary { "0\tON" } else { "1\tON" };
        assert_eq!(hosts.sql(server, &ask), wanted, "\"protected\" is false for {}", server.name());
    }

    /// Returns the number of acknowledged writes.
    pub fn end_year(self) -> usize {
        let (hosts, histories) = (self.hosts, self.application.stop());
        assert_eq!(double(&histories, Duration::from_millis(600)), [], "two primaries");
        let primary = hosts.primary();
        hosts.level(&primary);
        hosts.await_replica(&hosts.desk, &primary);
        let ops: Vec<_> = histories.iter().flat_map(|it| &it.ops).collect();
        for host in [&primary, &hosts.desk] {
            assert_eq!(
                contradicted(&ops, &hosts.sql(host, ROWS), u64::MAX),
                None,
                "{}",
                host.name()
            );
        }
        let ask = format!("CHECKSUM TABLE {TABLES}, archive.documents");
        let sums: BTreeSet<String> = hosts.servers.iter().map(|it| hosts.sql(it, &ask)).collect();
        assert!(sums.len() == 1 && !sums.iter().any(|it| it.contains("NULL")), "{sums:#?}");
        let wanted = hosts.sql(&primary, &format!("CHECKSUM TABLE {TABLES}"));
        assert_eq!(outside::checksums(hosts, TABLES), wanted, "the outside replica");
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
        histories.iter().map(|it| it.acked().count()).sum()
    }
}
