//! What servers lack, and what cures it.

use super::{
    layout::{Paint, wrap},
    safe::safe_copy,
};
use crate::api::document::{HardenDocument, HardenServer, NeedDocument};

/// The missing settings of each server, and the next command.
pub fn harden(found: &HardenDocument, was_applied: bool, paint: Paint) -> String {
    let mut out = harden_needs(found, paint);
    let found = &safe_copy(found);
    let unreached: Vec<&str> = found.unreached().collect();
    out += &match (found.missing, found.applicable, was_applied) {
        (0, _, _) if !unreached.is_empty() => {
            paint.odd(&format!("Could not check {}: unreachable", unreached.join(", ")))
        }
        (0, _, _) => paint.good("Nothing is missing from the running servers"),
        (_, 0, _) => paint
            .odd("--apply cannot make the remaining changes. Make them by hand as shown above."),
        (_, _, true) => paint.odd("Some changes failed. See the errors above."),
        (_, _, false) => {
            let name = &found.cluster;
            paint.odd(&format!(
                "To apply the changes marked with *, run `conclave cluster harden {name} --apply`."
            ))
        }
    };
    out + "\n"
}

/// The missing settings alone.
pub(crate) fn harden_needs(found: &HardenDocument, paint: Paint) -> String {
    let found = &safe_copy(found);
    let mut out = format!("{}   mode {}\n\n", paint.strong(&found.cluster), found.mode);
    for server in &found.servers {
        out += &one(server, paint);
    }
    out
}

/// The lines for every server's option file and unit in `quorum` mode.
pub(crate) fn harden_files(found: &HardenDocument) -> String {
    match found.is_quorum() {
        true => safe_copy(found).servers.iter().map(files).collect(),
        false => "\nThis mode needs no lines beside those above.\n".into(),
    }
}

/// What one server keeps, ready to be pasted.
fn files(server: &HardenServer) -> String {
    let lines = |lines: &[String]| lines.iter().map(|line| format!("{line}\n")).collect::<String>();
    let HardenServer { name, my_cnf, unit, .. } = server;
    format!(
        "\n# {name}: my.cnf\n{}\n# {name}: systemd unit (systemctl edit)\n{}",
        lines(my_cnf),
        lines(unit)
    )
}

fn one(server: &HardenServer, paint: Paint) -> String {
    let role = if server.is_primary { "primary" } else { "replica" };
    let mut out = format!("{}  {role}\n", paint.strong(&server.name));
    if !server.is_reached {
        out += &format!("    {}\n", paint.bad("unreachable, so its settings are unknown"));
    } else if server.missing.is_empty() {
        out += &format!("    {}\n", paint.good("nothing is missing"));
    }
    for need in &server.missing {
        out += &shown(need, paint);
    }
    if let Some(step) = &server.step {
        let why = step.runs.last().map_or("", |run| run.evidence.as_str());
        let text = format!("{} ({}) {why}", step.sentence, super::step::state(&step.state));
        out += &wrap("    last step: ", 6, text.trim_end());
    }
    out + "\n"
}

fn shown(need: &NeedDocument, paint: Paint) -> String {
    let mark = if need.is_applicable { "*" } else { " " };
    let mut out = wrap(&format!("  {mark} "), 4, &need.what);
    for line in &need.lines {
        out += &format!("      {}\n", paint.faint(line));
    }
    out
}
