//! A proxy's line in status and in the dry run of a switchover.

use super::layout::wrap;
use crate::api::document::ProxyDocument;

pub(super) fn line(proxy: &ProxyDocument) -> String {
    let ProxyDocument { writers, readers, transactions, .. } = proxy;
    let closed: Vec<String> =
        proxy.unmovable.iter().map(|(state, count)| format!("{count} with {state}")).collect();
    let state = match (proxy.silent_s, &proxy.primary) {
        (Some(seconds), _) => format!("silent for {seconds} s; a switchover does not wait for it"),
        (None, primary) => format!(
            "primary {}; sessions: {writers} writing ({transactions} in a transaction), {readers} reading; a switchover closes {}",
            primary.as_deref().unwrap_or("unknown"),
            if closed.is_empty() { "none".into() } else { closed.join(", ") }
        ),
    };
    let mut out = wrap(&format!("  proxy {}: ", proxy.name), 6, &state);
    if !proxy.cached_logins.is_empty() {
        let warning = format!(
            "{} may be unable to log in on a new primary, because such logins rest on a cached password. Give the client TLS. \
             Or let it fetch the RSA key, and start the proxy with --ask-passwords.",
            proxy.cached_logins.join(", ")
        );
        out += &wrap("    warning: ", 6, &warning);
    }
    out
}

/// [`line()`], and the sessions that a switchover would close.
pub(super) fn with_sessions(proxy: &ProxyDocument) -> String {
    let uncertain = proxy.uncertain.map(|count| {
        format!(
            "a switchover may close {count} more session(s) that have called a stored program or set a user variable, if it \
             finds a lock, a temporary table or more than 1 MiB of variables"
        )
    });
    let sessions = proxy.unmovable_sessions.iter().chain(&uncertain);
    line(proxy) + &sessions.map(|it| wrap("    ", 6, it)).collect::<String>()
}
