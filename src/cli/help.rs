//! Lists the daily commands in `conclave --help`, and every command in `conclave help all`.

use clap::Command;

/// Each group has a title, its daily commands, and its other commands.
const GROUPS: [(&str, &[&str], &[&str]); 6] = [
    (
        "Look",
        &["status", "history", "report", "verify"],
        &["events", "explain", "check", "errant", "audit"],
    ),
    ("Change the primary", &["switchover", "failover", "drill"], &["abandon"]),
    (
        "Maintain",
        &["drain", "undrain", "pause", "resume", "rejoin", "set"],
        &["host", "server", "routine"],
    ),
    ("Set up", &["init", "join"], &["cluster", "group", "grants", "tls", "token", "uninstall"]),
    ("Run a service", &[], &["manager", "proxy", "witness", "guard", "beacon"]),
    ("Other", &[], &["node", "install-mha-names", "completions", "man-pages", "version"]),
];

const FURTHER: &str = "`conclave help all` lists every command.\n\n";

#[derive(Clone, Copy, PartialEq)]
pub(super) enum Extent {
    Daily,
    All,
}

pub(super) fn grouped(command: Command, extent: Extent) -> Command {
    let width = if extent == Extent::All { 18 } else { 11 };
    let line = |name: &&str| {
        let about = command.find_subcommand(name).and_then(Command::get_about);
        format!("  {name:<width$} {}\n", about.map(ToString::to_string).unwrap_or_default())
    };
    let group = |(title, daily, others): (&str, &[&str], &[&str])| {
        let names = daily.iter().chain(others.iter().filter(|_| extent == Extent::All));
        let lines: String = names.map(line).collect();
        (!lines.is_empty()).then(|| format!("{title}:\n{lines}\n"))
    };
    let further = (extent == Extent::Daily).then(|| FURTHER.to_owned());
    let groups: String = GROUPS.into_iter().filter_map(group).chain(further).collect();
    command.help_template(format!(
        "{{about-with-newline}}\n{{usage-heading}} {{usage}}\n\n{groups}Options:\n{{options}}{{after-help}}"
    ))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn help_shows_fifteen_commands_and_the_whole_list_has_each_visible_one() {
        let listed = |extent| {
            let help = grouped(crate::cli::command(), extent).render_help().to_string();
            let lines = help.lines().take_while(|it| *it != "Options:");
            let names = lines.filter_map(|it| it.strip_prefix("  ")?.split(' ').next());
            let mut names: Vec<String> = names.map(Into::into).collect();
            names.sort_unstable();
            names
        };
        let command = crate::cli::command();
        let visible = command.get_subcommands().filter(|it| !it.is_hide_set());
        let mut visible: Vec<&str> = visible.map(Command::get_name).collect();
        visible.sort_unstable();
        assert_eq!(listed(Extent::All), visible);
        assert_eq!(listed(Extent::Daily).len(), 15);
    }
}
