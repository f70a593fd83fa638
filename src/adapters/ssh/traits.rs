//! Reads the traits of a running mysqld on its host: its option files, its systemd unit, and its tables' engines.

use super::script::{Script, script};
use conclave_core::model::{Boot, Launch, NontransactionalTables, Supervision, Traits};

/// Continues the check of a host, which has set `found` to the server's directory in `/proc`.
///
/// The server's own program reads the option files, so every `!include` and option group counts as at a start. It runs as
/// root only if root owns it, because mysqld may have read its files before it changed its user. `--version` ends a release
/// that does not know `--print-defaults`. A relocatable program finds its libraries through `/proc/self`, which the `/proc` of another
/// PID namespace lacks, so `LD_ORIGIN_PATH` names its folder. The script needs [`super::unit::FIND_OPTIONS`].
pub(super) const READ: Script = script!("read_traits.sh");

/// The traits in the lines that [`READ`] has printed, each as its first word and the rest.
pub(super) fn of(lines: &[(&str, &str)], needs_super_read_only: bool) -> Traits {
    let values =
        |wanted: &'static str| lines.iter().filter(move |it| it.0 == wanted).map(|it| it.1);
    let has = |word| values(word).next().is_some();
    let is_on = |names: &[&str]| {
        values("option").filter_map(|it| switch(it, names)).next_back() == Some(true)
    };
    let is_read_only =
        is_on(&["super-read-only"]) || !needs_super_read_only && is_on(&["read-only"]);
    let property =
        |name: &str| values("unit").find_map(|it| it.strip_prefix(name)?.strip_prefix('='));
    // A unit that is starting may not know its main process yet.
    let is_other = |main: &str| {
        property("ActiveState") != Some("activating") && values("pid").all(|it| it != main)
    };
    let lacks_control = property("MainPID").is_some_and(is_other)
        || property("KillMode") == Some("none")
        || values("parent").any(|it| ["mysqld_safe", "mariadbd-safe"].contains(&it));
    let release = values("systemd").find_map(|it| it.parse::<u32>().ok());
    let unit = property("Id").zip(property("KillSignal")).map(|(name, signal)| Supervision::Unit {
        name: name.into(),
        kill_signal: signal.into(),
        has_stop_command: property("ExecStop").is_some(),
        restarts: property("Restart")
            .is_some_and(|it| !["no", "on-success", "on-watchdog"].contains(&it)),
        lacks_control,
        has_old_systemd: release.is_some_and(|it| (1..Supervision::OLDEST_SYSTEMD).contains(&it)),
    });
    Traits {
        boot: match (has("options"), is_read_only) {
            (false, _) => Boot::Unknown,
            // An `init_file` may make the server writable.
            (true, true) if has("scripted") => Boot::Unknown,
            (true, true) => Boot::ReadOnly,
            (true, false) => Boot::Open,
        },
        skips_replica_start: has("options")
            .then(|| is_on(&["skip-slave-start", "skip-replica-start"])),
        takes_server_id: (has("options") && !needs_super_read_only).then(|| has("own_options")),
        tables: has("engines").then(|| tables(values("file"))),
        supervision: unit.or(has("no_unit").then_some(Supervision::None)),
        ..Traits::default()
    }
}

/// The last `server_id` among the options in those lines. Without one, mysqld takes 1.
pub(super) fn boot_server_id(lines: &[(&str, &str)]) -> Option<u32> {
    let last = lines.iter().rfind(|it| it.0 == "server_id");
    last.map_or_else(
        || lines.iter().any(|it| it.0 == "options").then_some(1),
        |it| it.1.parse().ok(),
    )
}

/// The command line of mysqld in those lines.
pub(super) fn launch(lines: &[(&str, &str)]) -> Option<Launch> {
    let user = lines.iter().find(|it| it.0 == "owner")?.1.to_owned();
    let words = lines.iter().filter(|it| it.0 == "word").map(|it| it.1.to_owned());
    Some(Launch { user, words: words.collect() })
}

/// The value that an option gives to one of these boolean variables.
/// **Source:** MySQL manual, "Program Option Modifiers".
fn switch(option: &str, names: &[&str]) -> Option<bool> {
    let option = option.to_lowercase();
    let (name, value) = option.split_once('=').unwrap_or((&option, "on"));
    let name = name.strip_prefix("loose-").unwrap_or(name);
    let is_on = ["1", "on", "true"].contains(&value) || value.starts_with("no-lock");
    let prefixes = [("", is_on), ("enable-", is_on), ("skip-", !is_on), ("disable-", !is_on)];
    let is_named = |prefix: &str| name.strip_prefix(prefix).is_some_and(|it| names.contains(&it));
    prefixes.into_iter().find_map(|(prefix, is_on)| is_named(prefix).then_some(is_on))
}

fn tables<'a>(files: impl Iterator<Item = &'a str>) -> NontransactionalTables {
    let table = |file: &str| {
        let (name, extension) = file.trim_start_matches("./").rsplit_once('.')?;
        let (engine, name) = match extension {
            "MYD" => ("MyISAM", name),
            "MAD" => ("Aria", name),
            "ARZ" => ("ARCHIVE", name),
            "sdi" => ("MEMORY", name.rsplit_once('_')?.0),
            other => (other, name),
        };
        Some((engine.to_owned(), name.replace('/', ".")))
    };
    files.filter_map(table).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn boot(options: &[&str], needs_super_read_only: bool) -> Boot {
        let lines: Vec<_> =
            [("options", "")].into_iter().chain(options.iter().map(|it| ("option", *it))).collect();
        of(&lines, needs_super_read_only).boot
    }

    #[test]
    fn process_that_ends_during_the_check_is_reported_as_missing() {
        let is_missed = |before: &str| {
            let script = format!("{before}; unit= scans_tables={READ}");
            let output = std::process::Command::new("sh").args(["-c", &script]).output().unwrap();
            String::from_utf8(output.stdout).unwrap().lines().any(|it| it == "other_host")
        };
        assert!(is_missed("true & found=/proc/$!; wait"));
        assert!(!is_missed("found=/proc/$$"));
    }

    #[test]
    fn last_option_decides_and_similar_names_do_not_count() {
        assert_eq!(boot(&["read-only"], false), Boot::ReadOnly);
        assert_eq!(boot(&["read-only=ON"], true), Boot::Open);
        assert_eq!(boot(&["loose-super-read-only=1"], true), Boot::ReadOnly);
        assert_eq!(boot(&["read-only=ON", "read-only=0"], false), Boot::Open);
        assert_eq!(boot(&["read-only", "skip-read-only"], false), Boot::Open);
        assert_eq!(boot(&["innodb-read-only", "transaction-read-only=ON"], false), Boot::Open);
        assert_eq!(of(&[], false), Traits::default());
    }

    #[test]
    fn last_server_id_decides_and_unread_options_show_none() {
        let read = [("options", ""), ("server_id", "3"), ("server_id", "7936003")];
        let found = [0, 1, 2, 3].map(|count| boot_server_id(&read[..count]));
        assert_eq!(found, [None, Some(1), Some(3), Some(7_936_003)]);
    }

    #[test]
    fn unit_controls_mysqld_only_as_its_main_process_and_without_mysqld_safe() {
        let unit = |changes: &[(&'static str, &'static str)]| {
            let usual = ["Id=mysql.service", "KillSignal=15", "MainPID=7", "KillMode=mixed"];
            let usual = usual.map(|it| ("unit", it)).into_iter();
            let lines: Vec<_> =
                changes.iter().copied().chain(usual).chain([("pid", "7")]).collect();
            match of(&lines, true).supervision {
                Some(Supervision::Unit { lacks_control, has_old_systemd, .. }) => {
                    (lacks_control, has_old_systemd)
                }
                other => panic!("{other:?}"),
            }
        };
        assert_eq!(unit(&[("systemd", "231")]), (false, false));
        assert_eq!(unit(&[("systemd", "219")]), (false, true));
        assert_eq!(
            unit(&[("unit", "MainPID=0"), ("unit", "ActiveState=activating")]),
            (false, false)
        );
        for fault in [("unit", "MainPID=0"), ("unit", "KillMode=none"), ("parent", "mysqld_safe")] {
            assert_eq!(unit(&[fault]), (true, false), "{fault:?}");
        }
    }

    #[test]
    fn files_name_their_engines() {
        let found = tables(["./app/old.MYD", "./app/log.CSV", "./app/hot_382.sdi"].into_iter());
        let expected = [("CSV", "app.log"), ("MEMORY", "app.hot"), ("MyISAM", "app.old")];
        assert_eq!(
            found,
            expected.map(|(engine, name)| (engine.to_owned(), name.to_owned())).into()
        );
    }
}
