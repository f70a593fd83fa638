//! Which options has each command, and what do they do here?

use super::{
    Name, VERSION,
    options::{self, Given, Opt, Takes},
};

/// One command's.
pub(super) struct Manual {
    pub name: Name,
    about: &'static str,
    pub options: Vec<Opt>,
    example: &'static str,
}

const fn flag(names: &'static [&'static str], help: &'static str) -> Opt {
    Opt { names, takes: Takes::Nothing, help, is_idle: false }
}

const fn text(names: &'static [&'static str], what: &'static str, help: &'static str) -> Opt {
    Opt { names, takes: Takes::Text(what), help, is_idle: false }
}

const fn number(names: &'static [&'static str], what: &'static str, help: &'static str) -> Opt {
    Opt { names, takes: Takes::Number(what), help, is_idle: false }
}

/// An option that is accepted and changes nothing. Its help text gives the reason.
const fn idle(opt: Opt) -> Opt {
    Opt { is_idle: true, ..opt }
}

const CONF: Opt = text(&["conf"], "FILE", "the application's file; must be set");
const GLOBAL: Opt = text(&["global_conf"], "FILE", "defaults for all [/etc/masterha_default.cnf]");
const WORKDIR: Opt =
    text(&["workdir", "manager_workdir"], "DIR", "for this host's files [manager_workdir]");
const LOG: Opt =
    text(&["log_output", "manager_log"], "FILE", "where to log [manager_log, or the screen]");
const INTERACTIVE: Opt =
    number(&["interactive"], "0|1", "ask for confirmation before any change [1]");
const REMOVE: Opt = flag(
    &["remove_dead_master_conf", "remove_orig_master_conf"],
    "delete the old master's block from the file after a success",
);
const BEHIND: Opt =
    number(&["seconds_behind_master"], "N", "the most seconds that a replica may lag [30]");
const NEW_HOST: Opt = text(&["new_master_host"], "HOST", "promote this server [the best]");
const NEW_PORT: Opt = number(&["new_master_port"], "PORT", "its port [3306]");
const IGNORE_FAIL: Opt =
    flag(&["ignore_fail_on_start"], "servers with ignore_fail=1 may be down at the start");
const SKIP_SSH: Opt =
    flag(&["skip_ssh_check", "skip_check_ssh"], "do not try to log in to the hosts at the start");

/// Options of whatever fails over.
const FAILOVER: [Opt; 9] = [
    number(
        &["last_failover_minute"],
        "MINUTES",
        "refuse if the last failover is more recent than this [480]",
    ),
    flag(&["ignore_last_failover"], "fail over even if the last failover was recent, or failed"),
    number(
        &["wait_on_failover_error"],
        "SECONDS",
        "wait this long before exiting with an error [0]",
    ),
    REMOVE,
    idle(flag(
        &["skip_save_master_binlog"],
        "the dead master's binary log is always read if its host is reachable",
    )),
    flag(
        &["skip_change_master"],
        "without GTIDs: give the slaves the missing events, and do not repoint them",
    ),
    flag(
        &["skip_disable_read_only"],
        "leave the new master read_only, for you or your scripts to open",
    ),
    idle(number(
        &["wait_until_gtid_in_sync"],
        "0|1",
        "the failover does not wait for the slaves to catch up",
    )),
    flag(&["ignore_binlog_server_error"], "go on although no [binlogN] host can be read"),
];

/// Options of whatever watches a master.
const MONITOR: [Opt; 4] = [
    LOG,
    number(
        &["wait_on_monitor_error"],
        "SECONDS",
        "wait this long before exiting with an error [0]",
    ),
    IGNORE_FAIL,
    SKIP_SSH,
];

const SELECT: [Opt; 8] = [
    Opt { help: "the application's file", ..CONF },
    GLOBAL,
    text(&["app"], "NAME", "the application; its file is /usr/local/masterha/conf/NAME.cnf"),
    text(
        &["status_dir", "workdir", "manager_workdir"],
        "DIR",
        "with --app: where the status file is",
    ),
    flag(&["all"], "all applications of /service/masterha_*"),
    text(&["basedir"], "DIR", "with --all: status files are in DIR/NAME [as their files say]"),
    text(&["baselog"], "DIR", "with --basedir: logs are DIR/NAME/NAME.log"),
    LOG,
];

impl Manual {
    /// `None`: the command has options of its own way (the four tools for database hosts).
    pub(super) fn of(name: Name) -> Option<Self> {
        let (about, own, example): (_, Vec<Opt>, _) = match name {
            Name::Manager => (
                "watch a master and fail over once if it dies",
                [&[CONF, GLOBAL, WORKDIR][..], &MONITOR, &FAILOVER].concat(),
                "--conf=/etc/app1.cnf",
            ),
            Name::MasterMonitor => (
                "watch a master and end with 20 when it is dead",
                [
                    &[CONF, GLOBAL, WORKDIR][..],
                    &MONITOR,
                    &[
                        INTERACTIVE,
                        flag(&["check_only"], "check the servers once, and exit"),
                        flag(&["check_repl_health"], "also check the replicas' health"),
                        BEHIND,
                        idle(flag(&["monitor_only"], "this command only monitors")),
                    ],
                ]
                .concat(),
                "--conf=/etc/app1.cnf",
            ),
            Name::MasterSwitch => (
                "fail over from a dead master now, or replace a live one",
                [&[CONF, GLOBAL, WORKDIR, LOG, INTERACTIVE][..], &SWITCH, &FAILOVER].concat(),
                "--conf=/etc/app1.cnf --master_state=dead --dead_master_host=host1\n  \
                 masterha_master_switch --conf=/etc/app1.cnf --master_state=alive \
                 --orig_master_is_new_slave",
            ),
            Name::CheckSsh => {
                ("log in to every host", vec![CONF, GLOBAL, WORKDIR, LOG], "--conf=/etc/app1.cnf")
            }
            Name::CheckRepl => (
                "check whether a failover would work",
                vec![CONF, GLOBAL, BEHIND, SKIP_SSH, IGNORE_FAIL, WORKDIR, LOG],
                "--conf=/etc/app1.cnf",
            ),
            Name::CheckStatus => (
                "print an application's state, and exit with the state's code",
                [
                    &SELECT[..],
                    &[number(
                        &["ping_limit"],
                        "SECONDS",
                        "the greatest age of the last successful ping [10]",
                    )],
                ]
                .concat(),
                "--conf=/etc/app1.cnf",
            ),
            Name::Stop => (
                "end a manager, or pause the group's failovers of an application",
                [
                    &SELECT[..],
                    &[
                        flag(&["abort"], "kill the manager if it does not exit"),
                        number(
                            &["abort_timeout"],
                            "SECONDS",
                            "how long the manager may take to exit [5]",
                        ),
                    ],
                ]
                .concat(),
                "--conf=/etc/app1.cnf",
            ),
            Name::ConfHost => (
                "add a server to the application's file, or delete one",
                vec![
                    text(&["command"], "add|delete", "the action; remove is the same as delete"),
                    CONF,
                    GLOBAL,
                    text(&["hostname"], "HOST", "the server's host"),
                    text(&["block"], "NAME", "its block [server_HOST]"),
                    text(&["params"], "K=V;K=V", "more lines for the block"),
                ],
                "--command=add --conf=/etc/app1.cnf --hostname=db4 --params=\"no_master=1\"",
            ),
            Name::SecondaryCheck => (
                "ask other hosts, over ssh, whether they reach the master",
                SECONDARY.to_vec(),
                "-s host7 -s host8 --user=root --master_host=host1 --master_ip=10.0.0.1",
            ),
            Name::SaveBinaryLogs
            | Name::ApplyDiffRelayLogs
            | Name::PurgeRelayLogs
            | Name::FilterMysqlbinlog => return None,
        };
        let mut options = own;
        options.push(flag(&["help"], "show this"));
        options.push(flag(&["version"], "show the version"));
        Some(Self { name, about, options, example })
    }

    /// Whether options that nobody knows are a mistake. MHA's other commands pass over them.
    pub(super) fn is_strict(&self, given: &Given) -> bool {
        match self.name {
            Name::MasterSwitch => given.text("master_state") == Some("alive"),
            Name::ConfHost | Name::SecondaryCheck => true,
            Name::Manager
            | Name::MasterMonitor
            | Name::CheckSsh
            | Name::CheckRepl
            | Name::CheckStatus
            | Name::Stop
            | Name::SaveBinaryLogs
            | Name::ApplyDiffRelayLogs
            | Name::PurgeRelayLogs
            | Name::FilterMysqlbinlog => false,
        }
    }

    /// What `--help` prints.
    pub(super) fn text(&self) -> String {
        let name = self.name.as_str();
        format!(
            "{name}: {}\n\nUsage:\n  {name} {}\n\nOptions, as those of MHA {VERSION}; any unique prefix of an option is accepted:\n{}",
            self.about,
            self.example,
            options::help(&self.options)
        )
    }
}

const SWITCH: [Opt; 16] = [
    text(&["master_state"], "dead|alive", "must be set"),
    text(&["dead_master_host"], "HOST", "dead: the master, as a safeguard; must be set"),
    text(&["dead_master_ip"], "IP", "dead: its address [looked up]"),
    number(&["dead_master_port"], "PORT", "dead: its port [3306]"),
    NEW_HOST,
    NEW_PORT,
    idle(number(
        &["ssh_reachable"],
        "0|1|2",
        "the command always tests SSH to the dead master's host",
    )),
    flag(&["orig_master_is_new_slave"], "alive: the old master becomes a slave of the new one"),
    number(
        &["running_updates_limit"],
        "SECONDS",
        "alive: refuse if a write runs for longer on the master [1]",
    ),
    number(
        &["running_seconds_limit"],
        "SECONDS",
        "alive: refuse if a query runs for so long on the new master [10]",
    ),
    BEHIND,
    flag(
        &["skip_lock_all_tables"],
        "alive: lock no table; this is always so, because super_read_only stops the writes",
    ),
    idle(number(&["flush_tables"], "0|1|2", "a switch locks no table, so it flushes none")),
    flag(&["check_only"], "alive: check whether the switch would work, and do not switch"),
    idle(Opt { help: "this command makes no SSH check at the start", ..SKIP_SSH }),
    idle(Opt { help: "servers with ignore_fail=1 may be down", ..IGNORE_FAIL }),
];

const SECONDARY: [Opt; 11] = [
    text(&["secondary_host", "s"], "HOST", "a host to ask; repeat the option for each host"),
    text(&["user"], "NAME", "login name there [root]"),
    number(&["port"], "PORT", "port of ssh there [22]"),
    text(&["options"], "OPTIONS", "more options of ssh"),
    text(&["master_host"], "HOST", "the master"),
    text(&["master_ip"], "IP", "the master's address, to which the hosts connect"),
    number(&["master_port"], "PORT", "its port [3306]"),
    text(&["master_user"], "NAME", "with ping_type INSERT: account to write as"),
    text(&["master_password"], "PASSWORD", "its password, as MHA's manager escapes it"),
    number(&["timeout"], "SECONDS", "how long the master may take to answer [5]"),
    text(&["ping_type"], "TYPE", "INSERT: a master that takes no writes is not reachable"),
];

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_command_tells_its_options() {
        let manuals = Name::ALL.into_iter().filter_map(Manual::of);
        let all: Vec<String> = manuals.map(|manual| manual.text()).collect();
        crate::golden::check("compat/help.txt", &all.join("\n---\n"));
    }

    #[test]
    fn no_name_of_an_option_is_used_twice() {
        for manual in Name::ALL.into_iter().filter_map(Manual::of) {
            let mut names: Vec<&str> =
                manual.options.iter().flat_map(|opt| opt.names).copied().collect();
            names.sort_unstable();
            let all = names.len();
            names.dedup();
            assert_eq!(names.len(), all, "{}", manual.name.as_str());
        }
    }
}
