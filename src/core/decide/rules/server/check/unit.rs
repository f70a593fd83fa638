//! The plain unit that replaces one which does not control its mysqld.

use super::{Need, Subject};
use crate::model::Launch;

/// One word of `ExecStart`.
/// **Source:** systemd.service(5), "Command lines".
fn word(text: &str) -> String {
    let escaped = text.replace('%', "%%").replace('$', "$$");
    let is_plain = |it: char| it.is_alphanumeric() || "-_=/.,:+@".contains(it);
    match text.chars().all(is_plain) {
        true => escaped,
        false => format!("\"{}\"", escaped.replace('\\', "\\\\").replace('"', "\\\"")),
    }
}

fn unit_file(Launch { user, words }: &Launch) -> String {
    let command: Vec<String> = words.iter().map(|it| word(it)).collect();
    // MySQL ends with 16 for the restart after a clone, and does so only if MYSQLD_PARENT_PID is set.
    format!(
        "[Unit]\nAfter=network-online.target\n[Service]\nUser={user}\nExecStart={}\nRestart=on-failure\nRestartSec=1\n\
         RestartPreventExitStatus=1\nRestartForceExitStatus=16\nEnvironment=MYSQLD_PARENT_PID=1\nTimeoutSec=0\nLimitNOFILE=65535\n\
         [Install]\nWantedBy=multi-user.target",
        command.join(" ")
    )
}

/// `is_hardened`: the unit has the drop-in of an earlier release, which has removed its only stop command.
pub(super) fn without_control(subject: Subject<'_>, unit: &str, is_hardened: bool) -> Need {
    let Subject { definition, server, .. } = subject;
    let (cluster, name) = (&definition.name, &server.name);
    let harm = match is_hardened {
        true => "; with KillSignal=SIGKILL, a stop of that unit may leave mysqld running",
        false => "",
    };
    let what = format!(
        "a unit that controls its mysqld ({unit} has another main process, mysqld_safe, or KillMode=none{harm})"
    );
    // A mysqld that was started by hand belongs to the unit of the login.
    let is_own = ["mysql", "mariadb", "percona"].iter().any(|it| unit.starts_with(it));
    let wanted = server.service.as_deref().unwrap_or(if is_own { unit } else { "mysql" });
    let wanted = format!("{}.service", wanted.trim_end_matches(".service"));
    let host = subject.case.and_then(|it| it.seen.audits.get(name)?.host.as_ref());
    let usual = Launch { user: "mysql".into(), words: vec!["/usr/local/mysql/bin/mysqld".into()] };
    let file = unit_file(host.and_then(|it| it.launch.as_ref()).unwrap_or(&usual));
    let first = match subject.is_primary() {
        true => format!("conclave switchover {cluster}, and then "),
        false => String::new(),
    };
    let steps = format!(
        "-- 1. run {first}conclave drain {cluster} {name}\n\
         -- 2. on its host, run mysqladmin shutdown, wait for the end of mysqld, and run systemctl stop {wanted}\n\
         -- 3. delete /etc/systemd/system/{wanted}.d/*conclave*, and write /etc/systemd/system/{wanted}:\n\
         {file}\n\
         -- 4. run systemctl daemon-reload, and systemctl enable --now {wanted}\n\
         -- 5. run conclave undrain {cluster} {name}, and conclave cluster harden {cluster} --apply"
    );
    Need::by_hand(what, steps)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_argument_stays_one_word_for_systemd() {
        assert_eq!(word("--datadir=/srv/data"), "--datadir=/srv/data");
        assert_eq!(word(r#"--tmpdir=/a "b" %n $X\"#), r#""--tmpdir=/a \"b\" %%n $$X\\""#);
    }
}
