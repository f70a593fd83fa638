//! Checks a server's host while the server runs: is this the right host, and would a fence and a VIP move work?
//!
//! The manager holds a connection to the server open meanwhile. The right mysqld is the one whose network has
//! that connection, or whose `auto.cnf` has the server's identity.

use std::collections::BTreeSet;

use conclave_core::{
    model::{Files, HostFault, HostReport, Micros, Vip},
    ports::{Place, PortError, Trouble},
};
use tokio::time::timeout;

use super::script::{Script, script};
use super::{
    SshPort, address_agent,
    command::{FIND_DEVICE, quote},
    session, traits, turnstile, unit,
};
use crate::adapters::mysql::Whereabouts;

/// Prints one finding per line. It confirms paths by name, as a path may contain a line end.
const CHECK: Script = script!("check_host.sh");

const TOOLS: Script = script!("check_tools.sh");
const PACKAGE: Script = script!("check_package.sh");

/// What an audit checks beside the host itself.
#[derive(Clone, Copy)]
pub(crate) struct Scope<'a> {
    pub(crate) vips: &'a [Vip],
    /// The host must be able to wake the clients of a VIP.
    pub(crate) wakes_clients: bool,
    /// The data directory is searched for tables.
    pub(crate) scans_tables: bool,
    /// The sizes of the tables' files are added up.
    pub(crate) sums_tables: bool,
    /// The VIPs' agents make their own checks.
    pub(crate) calls_agents: bool,
}

/// The most output that is read.
const OUTPUT_BYTES: usize = 16 << 10;

impl SshPort {
    /// Checks the host of a running server. `place` has the definition's own `data_dir`.
    ///
    /// # Errors
    /// The check did not run to its end. It changes nothing in any case.
    pub async fn check_host(
        &self,
        place: &Place,
        server: &Whereabouts,
        vips: &[Vip],
        patience: Micros,
    ) -> Result<HostReport, PortError> {
        self.audit_host(
            place,
            server,
            Scope {
                vips,
                wakes_clients: false,
                scans_tables: true,
                sums_tables: false,
                calls_agents: true,
            },
            patience,
        )
        .await
    }

    /// [`SshPort::check_host`] with a scope.
    pub(crate) async fn audit_host(
        &self,
        place: &Place,
        server: &Whereabouts,
        scope: Scope<'_>,
        patience: Micros,
    ) -> Result<HostReport, PortError> {
        let failed = |trouble, why: &str| {
            PortError::not_done(trouble, format!("check the host of {}: {why}", place.server.name))
        };
        let target = place
            .server
            .ssh
            .as_ref()
            .ok_or_else(|| failed(Trouble::Local, "the server has no ssh setting"))?;
        let mut channel =
            self.shared.start(target, &script(place, server, scope), patience).await?;
        let agents = scope.vips.iter().filter(|vip| vip.agent.is_some()).count() as u64;
        let patience = Micros(patience.0 + agents * address_agent::CHECK_LIMIT_US);
        let ended =
            timeout(patience.into(), session::read_to_end(&mut channel, OUTPUT_BYTES)).await;
        let printed = ended.map_err(|_| failed(Trouble::Silent, "no answer"))?.text;
        read(&printed, server, &place.server.data_dir)
            .ok_or_else(|| failed(Trouble::Answered, printed.trim()))
    }
}

fn script(place: &Place, server: &Whereabouts, scope: Scope<'_>) -> String {
    let Scope { vips, wakes_clients, scans_tables, sums_tables, calls_agents } = scope;
    let interfaces = |is_wanted: fn(&&Vip) -> bool| {
        let names: BTreeSet<&str> =
            vips.iter().filter(is_wanted).map(|vip| &*vip.interface).collect();
        Vec::from_iter(names).join(" ")
    };
    let line = |vip: &Vip| {
        let agent = if vip.agent.is_some() { "agent" } else { "" };
        format!("{} {} {} {agent}\n", vip.address, vip.prefix, vip.interface)
    };
    // As /proc/net/tcp6 shows a socket that listens on all addresses.
    let listener = format!(" 0\\{{32\\}}:{:04X} 0*:0000 0A ", server.port);
    // As /proc/net/tcp shows an established connection.
    let connection = format!(":{:04X} [0-9A-F]*:{:04X} 01 ", server.port, server.peer_port);
    let values = [
        ("uuid", server.uuid.as_str()),
        ("connection", &connection),
        ("own_dir", &server.files.data_dir),
        ("defined_dir", &place.server.data_dir),
        ("log_bin", server.files.log_bin.as_deref().unwrap_or_default()),
        ("pid_file", server.files.pid_file.as_deref().unwrap_or_default()),
        ("unit", place.server.service.as_deref().unwrap_or_default()),
        ("vips", &vips.iter().map(line).collect::<String>()),
        ("ipv4", &interfaces(|vip| !vip.is_ipv6() && vip.agent.is_none())),
        ("ipv6", &interfaces(|vip| vip.is_ipv6())),
        ("listener", &listener),
        ("init_file", &server.init_file),
        ("wakes_clients", if wakes_clients { "1" } else { "" }),
        ("sums_tables", if sums_tables { "1" } else { "" }),
        ("scans_tables", if scans_tables { "1" } else { "" }),
    ];
    let values = values.map(|(name, value)| format!("{name}={}\n", quote(value))).concat();
    let agents: String = vips
        .iter()
        .filter(|_| calls_agents)
        .filter_map(address_agent::definitions)
        .map(|it| format!("{it}{}", address_agent::CHECK))
        .collect();
    let tokens = format!(
        "{} | head -n 2 | awk '{{ print \"token \" substr($0, 1, 80) }}'\n",
        turnstile::show(&place.cluster)
    );
    format!(
        "{values}{tokens}{}{FIND_DEVICE}{CHECK}{TOOLS}{PACKAGE}{}{}{agents}echo end\n",
        unit::FIND,
        unit::FIND_OPTIONS,
        traits::READ
    )
}

/// `None` if the script has not run to its end.
fn read(printed: &str, server: &Whereabouts, defined_dir: &str) -> Option<HostReport> {
    let (mut files, mut faults, own) = (Files::default(), Vec::new(), &server.files);
    let lines = printed.trim_end().strip_suffix("end")?.lines();
    let lines: Vec<(&str, &str)> =
        lines.map(|line| line.split_once(' ').unwrap_or((line, ""))).collect();
    for &(word, value) in &lines {
        let value = value.to_owned();
        match word {
            "own_dir" => files.data_dir.clone_from(&own.data_dir),
            "defined_dir" => defined_dir.clone_into(&mut files.data_dir),
            "log_bin" => files.log_bin.clone_from(&own.log_bin),
            "pid_file" => files.pid_file.clone_from(&own.pid_file),
            "other_host" => faults.push(HostFault::OtherHost),
            "no_data_dir" => faults.push(HostFault::DataDirUnknown),
            "other_unit" => faults.push(HostFault::OtherUnit { unit: value }),
            "fenced" => faults.push(HostFault::Fenced { file: value }),
            "no_program" => faults.push(HostFault::NoProgram { program: value }),
            "bad_tool" => faults.push(HostFault::ToolFails { call: value }),
            "no_interface" => faults.push(HostFault::NoInterface { interface: value }),
            "address_agent" => {
                faults.push(HostFault::AddressAgent { why: value.trim_end().to_owned() })
            }
            "no_ipv6" => faults.push(HostFault::NoIpv6 { interface: value }),
            "not_listening_on_ipv6" => faults.push(HostFault::NotListeningOnIpv6),
            "no_capability" => faults.push(HostFault::NoCapability { capability: value }),
            "cannot_wake" => faults.push(HostFault::CannotWakeClients { lacks: value }),
            // A login script may print anything.
            _ => {}
        }
    }
    let tokens: Vec<&str> = lines.iter().filter(|it| it.0 == "token").map(|it| it.1).collect();
    let token_epoch = turnstile::highest(&tokens.join("\n"));
    faults.extend(token_epoch.is_err().then_some(HostFault::DamagedToken));
    let has = |word: &str| lines.iter().any(|it| it.0 == word);
    let number = |word: &str| lines.iter().find(|it| it.0 == word)?.1.parse().ok();
    let traits = traits::of(&lines, server.needs_super_read_only);
    Some(HostReport {
        files: Some(files).filter(|files| !files.data_dir.is_empty()),
        faults,
        traits,
        boot_server_id: traits::boot_server_id(&lines),
        token_epoch: token_epoch.unwrap_or_default(),
        lacks_delay: has("no_delay"),
        lacks_backup_tool: has("no_backup_tool"),
        updates_itself: has("updates_itself"),
        refuses_maintenance: has("maintenance_refused"),
        launch: traits::launch(&lines),
        free_bytes: number("free_bytes"),
        old_saves: lines.iter().find(|it| it.0 == "old_saves").and_then(|it| {
            let (count, bytes) = it.1.split_once(' ')?;
            count.parse().ok().zip(bytes.parse().ok())
        }),
        kept_data: lines
            .iter()
            .filter(|it| it.0 == "kept_data")
            .filter_map(|it| super::copy::kept(it.1))
            .collect(),
        data_bytes: number("data_bytes"),
        addresses: lines
            .iter()
            .filter(|it| it.0 == "address")
            .filter_map(|it| it.1.parse().ok())
            .collect(),
        init_file_takes_role: lines
            .iter()
            .find(|it| it.0 == "init_file")
            .map(|it| it.1 == "takes_role"),
        ..HostReport::default()
    })
}
