//! What runs on a database host: shell scripts made from [`RemoteCommand`]s by pure functions.
//!
//! POSIX sh, as root, with procps-free `/proc` reading, iproute2, and iputils' arping or libndp's ndptool
//! where it is there. A script prints one line per fact and exits with 0 only if it has proved its goal by
//! looking again after the act. Every parameter goes through [`quote`].

use conclave_core::{
    model::{Ticket, Vip},
    ports::RemoteCommand,
};

use super::script::{Script, script};
use super::{
    address_agent::{self, END},
    rescue,
    restart::{NOTE, START_KILLED},
    save,
    unit::{self, FIND, HOLD},
};
pub(super) use super::{shell::quote, unit::MYSQLD};

/// Kills mysqld, stops its unit, and keeps the unit from starting. systemd may be starting a new mysqld meanwhile, which no
/// scan finds before it has reached its data directory. So the proof is that no mysqld runs *and* the unit is stopped.
const FENCE: Script = script!("fence.sh");

/// Prints one line per fact and fails if the address is still there. Its connections are reset first: a client
/// that waits for this host's answer would never hear from it again, and wait until its own patience ends [ran].
/// **Source:** ss(8), `--kill`; a kernel without it does without.
const DROP_VIP: Script = script!("drop_vip.sh");

pub(super) const FIND_DEVICE: Script = script!("find_device.sh");

/// Adds the address and announces it at once, because clients are waiting. All checks come after that.
///
/// * With `asks`, ARP then asks for another holder. One that answers is reported and stops nothing: the old primary may
///   hang, and the announcement takes the address from it.
/// * An IPv6 address skips duplicate address detection, which takes a second and fails while the old host holds the
///   address. It is deprecated from the start, so the host never uses it for outgoing connections such as replication.
/// * The repeated announcements run in the background without the turnstile's locks (8 and 9). They end once a shell
///   waits here to drop the address, because one more announcement would send clients back.
const TAKE_VIP: Script = script!("take_vip.sh");

/// The body that runs inside the turnstile.
pub(crate) fn script(command: &RemoteCommand) -> String {
    match command {
        RemoteCommand::Fence { data_dir, service, vips } => {
            let addresses: Vec<&str> = vips.iter().map(|vip| vip.address.as_str()).collect();
            format!(
                "data_dir={}\nunit={}\naddresses={}\n{MYSQLD}{NOTE}{FIND}{HOLD}{}{END}{DROP_VIP}{FENCE}",
                quote(data_dir),
                quote(service.as_deref().unwrap_or_default()),
                quote(&addresses.join(" ")),
                unit::tell_request(),
            )
        }
        RemoteCommand::FenceServer { uuid, data_dir, service, vips } => {
            let (data_dir, service, vips) = (data_dir.clone(), service.clone(), vips.clone());
            format!(
                "uuid={}\n{}",
                quote(uuid),
                script(&RemoteCommand::Fence { data_dir, service, vips })
            )
        }
        RemoteCommand::TakeVip { vip, is_handed_over } => {
            let asks = if *is_handed_over { "" } else { "1" };
            // Some agents change only the cloud's side, so the address is added and announced after them.
            let agent =
                address_agent::definitions(vip).map(|it| format!("{it}{}", address_agent::START));
            format!(
                "{}asks={asks}\nroute={}\n{}{FIND_DEVICE}{TAKE_VIP}",
                parameters(vip),
                quote(&direct_route(vip).unwrap_or_default()),
                agent.unwrap_or_default()
            )
        }
        RemoteCommand::DropVip { vip } => match address_agent::definitions(vip) {
            None => format!("{}{END}{DROP_VIP}drop_vip \"$address\"\n", parameters(vip)),
            Some(agent) => format!(
                "{agent}{DROP_VIP}had=$(ip -o addr show to \"$address\")\ndrop_vip \"$address\" || exit 1\n[ -n \"$had\" ] || exit 0\n{}",
                address_agent::STOP
            ),
        },
        RemoteCommand::RestrictStart { data_dir, service } => {
            super::restricted_start::next_start(data_dir, service.as_deref())
        }
        RemoteCommand::StartService { service } => {
            format!("unit={}\n{}", quote(service), unit::start())
        }
        RemoteCommand::StartKilled { data_dir } => {
            format!("data_dir={}\n{MYSQLD}{NOTE}{START_KILLED}", quote(data_dir))
        }
        RemoteCommand::ReleaseService { service } => {
            format!("unit={}\n{}", quote(service), unit::release())
        }
        RemoteCommand::Save { data_dir, name, files, extra } => {
            save::script(data_dir, name, files, extra)
        }
        RemoteCommand::PutRescued {
            upload,
            bytes,
            repeated,
            relay_log,
            index,
            kept,
            family,
            has_one_channel,
        } => rescue::put(
            upload,
            (*bytes, *repeated),
            (relay_log, index),
            kept,
            (*family, *has_one_channel),
        ),
        RemoteCommand::DropKept { prefix } => rescue::drop_kept(prefix),
        RemoteCommand::TrustWitness { data_dir, authority } => format!(
            "data_dir={}\nname={}\nauthority={}\n{}",
            quote(data_dir),
            Ticket::AUTHORITY_FILE,
            quote(authority),
            script!("trust_witness.sh")
        ),
        RemoteCommand::Rewind { uuid, data_dir, service, command } => {
            let fence = RemoteCommand::Fence {
                data_dir: data_dir.clone(),
                service: Some(service.clone()),
                vips: Vec::new(),
            };
            super::rewind::script(&script(&fence), (uuid, data_dir, service), command)
        }
        RemoteCommand::Copy { uuid, data_dir, command } => {
            super::copy::script((uuid.as_deref(), data_dir), command)
        }
    }
}

/// Exits with 0 if no mysqld runs in that data directory, and it is one.
pub(crate) fn is_down(data_dir: &str) -> String {
    format!(
        "data_dir={}\n{MYSQLD}scan\n[ -z \"$found\" ] && {{ [ -e \"$data_dir/mysql.ibd\" ] || \
         [ -e \"$data_dir/ibdata1\" ]; }}\n",
        quote(data_dir)
    )
}

/// For log lines and sentences.
pub(super) fn describe(command: &RemoteCommand) -> String {
    match command {
        RemoteCommand::Fence { data_dir, .. } | RemoteCommand::FenceServer { data_dir, .. } => {
            format!("fence mysqld of {data_dir}")
        }
        RemoteCommand::TakeVip { vip, .. } => format!("take address {}", vip.address),
        RemoteCommand::DropVip { vip } => format!("drop address {}", vip.address),
        RemoteCommand::RestrictStart { .. } => "keep mysqld from committing at its start".into(),
        RemoteCommand::StartService { service } => format!("start unit {service}"),
        RemoteCommand::StartKilled { data_dir } => format!("start the killed mysqld of {data_dir}"),
        RemoteCommand::ReleaseService { service } => format!("allow unit {service} to start"),
        RemoteCommand::Save { extra, .. } => format!("save {} transactions", extra.count()),
        RemoteCommand::PutRescued { kept, .. } => format!("install {kept} as a relay log"),
        RemoteCommand::DropKept { prefix } => format!("remove {prefix}"),
        RemoteCommand::TrustWitness { .. } => "install a witness's certificate authority".into(),
        RemoteCommand::Rewind { command, .. } => super::rewind::describe(command),
        RemoteCommand::Copy { command, .. } => super::copy::describe(command).into(),
    }
}

fn parameters(vip: &Vip) -> String {
    format!(
        "address={}\nprefix={}\ndevice={}\n",
        quote(&vip.address),
        vip.prefix,
        quote(&vip.interface)
    )
}

/// The destination, the gateway and the mask of the direct route to an IPv4 VIP's network, as in `/proc/net/route` of a
/// little-endian host.
fn direct_route(vip: &Vip) -> Option<String> {
    let address: std::net::Ipv4Addr = vip.address.parse().ok()?;
    let mask = u32::MAX.checked_shl(32_u32.checked_sub(u32::from(vip.prefix))?)?;
    let network = u32::from(address) & mask;
    Some(format!("{:08X} 00000000 {:08X}", network.swap_bytes(), mask.swap_bytes()))
}

/// The `echo` of dash reads a backslash in a path as an escape. This one prints its arguments as they are.
pub(super) const PLAIN_ECHO: &str = "echo() { printf '%s\\n' \"$*\"; }\n";

/// A command line that makes sh run the script, whatever the user's login shell is.
///
/// Inside single quotes, csh still reads `!` and line ends, and fish reads `\\` and `\'`. Such characters travel as
/// octal escapes of printf.
pub(crate) fn in_sh(script: &str) -> String {
    let mut line = String::from("sh -c 'eval \"$(printf \"");
    for byte in PLAIN_ECHO.bytes().chain(script.bytes()) {
        match (byte.is_ascii_graphic() || byte == b' ') && !b"'\"\\$`!%".contains(&byte) {
            true => line.push(char::from(byte)),
            false => line += &format!("\\{byte:03o}"),
        }
    }
    line + "\")\"'"
}

#[cfg(test)]
#[path = "command_tests.rs"]
mod tests;
