//! Lists the commands in groups in `conclave --help`.

use clap::Command;

const GROUPS: [(&str, &[&str]); 6] = [
    ("Look", &["status", "explain", "report", "check", "verify", "errant", "audit"]),
    ("Change the primary", &["switchover", "failover", "abandon", "drill"]),
    ("Maintain", &["drain", "undrain", "pause", "resume", "rejoin", "server", "routine"]),
    ("Set up", &["init", "join", "cluster", "group", "grants", "tls", "token", "uninstall"]),
    ("Run a service", &["manager", "proxy", "witness", "guard", "beacon"]),
    ("Other", &["node", "install-mha-names", "completions", "man-pages", "version"]),
];

pub(super) fn grouped(command: Command) -> Command {
    let line = |name: &&str| {
        let about = command.find_subcommand(name).and_then(Command::get_about);
        format!("  {name:<18} {}\n", about.map(ToString::to_string).unwrap_or_default())
    };
    let groups: String = GROUPS
        .iter()
        .map(|(title, names)| format!("{title}:\n{}\n", names.iter().map(line).collect::<String>()))
        .collect();
    command.help_template(format!(
        "{{about-with-newline}}\n{{usage-heading}} {{usage}}\n\n{groups}Options:\n{{options}}{{after-help}}"
    ))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_visible_command_is_in_one_group() {
        let mut listed: Vec<&str> = GROUPS.iter().flat_map(|it| it.1).copied().collect();
        let command = crate::cli::command();
        let visible = command.get_subcommands().filter(|it| !it.is_hide_set());
        let mut visible: Vec<&str> = visible.map(Command::get_name).collect();
        listed.sort_unstable();
        visible.sort_unstable();
        assert_eq!(listed, visible);
    }
}
