//! The table of `conclave history`.

use super::{
    layout::{columns, cut},
    safe,
};
use crate::{api::document::ReportDocument, clock::utc};

const CAUSE_WIDTH: usize = 60;

pub(crate) fn history(reports: &[ReportDocument]) -> String {
    if reports.is_empty() {
        return "No failover or switchover is on record.\n".into();
    }
    let row = |it: &ReportDocument| {
        let (primary, lost) = match (&it.new_primary, it.is_loss_ruled_out) {
            (None, _) => (format!("{} ({})", it.old_primary, it.outcome), ""),
            (Some(new), is_ruled_out) => (
                format!("{} -> {new}", it.old_primary),
                match (is_ruled_out, it.loss_form.as_deref()) {
                    (Some(true), _) => "none",
                    (_, Some("not_examined")) => "not examined",
                    (_, Some("lost")) => "named in report",
                    (_, _) => "see report",
                },
            ),
        };
        let cells = [&it.id, &utc(it.opened_wall_ms), &primary, lost, &cut(&it.cause, CAUSE_WIDTH)];
        cells.map(|it: &str| safe(it).to_string()).to_vec()
    };
    let head = ["REPORT", "STARTED", "PRIMARY", "LOST WRITES", "CAUSE"].map(String::from).to_vec();
    let rows: Vec<_> = [head].into_iter().chain(reports.iter().map(row)).collect();
    columns(0, &rows).into_iter().map(|it| it + "\n").collect()
}
