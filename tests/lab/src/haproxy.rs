//! Debian's HAProxy on the client's host, with the sample configuration unchanged.

use std::fs;
use std::net::Ipv4Addr;
use std::path::Path;

use crate::error::{Context, Result};
use crate::group::Group;
use crate::host::Process;
use crate::lab::Lab;
use crate::spec::MYSQL_PORT;

/// HAProxy's address, as the client sees it. Writers use MySQL's port.
pub const ADDRESS: Ipv4Addr = Ipv4Addr::LOCALHOST;
/// The port for readers.
pub const READER_PORT: u16 = 3307;
/// The managers' HTTP port.
pub const HTTP_PORT: u16 = 7380;

/// Restarts a manager with an `[http]` table. `more` holds further lines for that table.
///
/// # Errors
/// The manager's file cannot be changed, or its host is off.
pub fn serve_http(group: &mut Group<'_>, manager: &str, more: &str) -> Result<()> {
    let file = group.dir().join(format!("{manager}.toml"));
    let what = || format!("change {}", file.display());
    let text = fs::read_to_string(&file).context(what)?;
    let text = text.split("[http]").next().unwrap_or_default();
    fs::write(&file, format!("{text}[http]\nlisten = \"0.0.0.0:{HTTP_PORT}\"\n{more}"))
        .context(what)?;
    group.kill(manager)?;
    group.start(manager)
}

/// Starts HAProxy with the file `sample`. The lab's addresses reach it as environment variables.
///
/// # Errors
/// HAProxy is not installed.
pub fn start(lab: &Lab, group: &Group<'_>, sample: &Path) -> Result<Process> {
    let mut env =
        vec![("CONCLAVE_CA".to_owned(), group.dir().join("tls/ca.pem").display().to_string())];
    for server in lab.servers() {
        env.push((server.name().to_uppercase(), format!("{}:{MYSQL_PORT}", server.ip())));
    }
    for name in group.names() {
        env.push((name.to_uppercase(), format!("{}:{HTTP_PORT}", lab.host(&name)?.ip())));
    }
    let env: Vec<(&str, &str)> = env.iter().map(|(name, value)| (&**name, &**value)).collect();
    // The same priority as the managers, because a real proxy does not share its cores with the servers.
    let args = ["-n", "-10", "haproxy", "-db", "-f", &sample.display().to_string()];
    lab.host("client")?.spawn("nice", &args, &env, &group.dir().join("haproxy.log"))
}
