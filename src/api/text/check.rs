//! What was found before it mattered.

use super::{
    layout::{Paint, columns, ms, wrap},
    safe::safe_copy,
};
use crate::api::document::{CheckDocument, FindingDocument, Health, LoginDocument};

/// What one manager sees, or what each of them tried out.
pub fn check(all: &[CheckDocument], paint: Paint) -> String {
    let all: Vec<CheckDocument> = all.iter().map(safe_copy).collect();
    let cluster = all.first().map(|found| found.cluster.as_str()).unwrap_or_default();
    let health = all.iter().map(|found| found.health).max().unwrap_or(Health::Unknown);
    let health = super::status::health(health, paint);
    let mut out = format!("{}   {health}\n", paint.strong(cluster));
    let logins = all.iter().flat_map(|found| found.logins.iter().map(|it| (found.manager, it)));
    let rows: Vec<Vec<String>> = logins.map(|(manager, login)| row(manager, login)).collect();
    for line in columns(2, &rows) {
        out += &format!("{line}\n");
    }
    for finding in all.iter().flat_map(|found| &found.findings) {
        out += &one(finding, paint);
    }
    out
}

fn row(manager: u64, login: &LoginDocument) -> Vec<String> {
    let ended = match &login.trouble {
        None => format!("ok, {}", ms(i64::try_from(login.took_us).unwrap_or(i64::MAX))),
        Some(_) => "FAILED".to_owned(),
    };
    vec![
        format!("m{manager} -> {}", login.server),
        ended,
        login.login.clone(),
        login.key_file.clone().map_or_else(|| "no key".into(), |file| format!("key {file}")),
        login.host_key.clone().unwrap_or_default(),
    ]
}

fn one(finding: &FindingDocument, paint: Paint) -> String {
    let word = match finding.health {
        Health::Critical | Health::Unknown => paint.bad("CRITICAL"),
        Health::Warning | Health::Ok => paint.odd("WARNING"),
    };
    let mut out = wrap(&format!("  {word} "), 6, &finding.what);
    if !finding.remedy.is_empty() {
        out += &wrap("      remedy: ", 14, &finding.remedy);
    }
    out
}
