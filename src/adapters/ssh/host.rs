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

use super::{SshPort, address_agent, command::quote, session, traits, turnstile, unit};
use crate::adapters::mysql::Whereabouts;

/// Prints one finding per line. It confirms paths by name, as a path may contain a line end.
const CHECK: &str = r#"
PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin:$PATH
found=
for path in /proc/[0-9]*; do
  read -r name 2>/dev/null <"$path/comm" || continue
  case $name in mysqld|mariadbd) ;; *) continue ;; esac
  if [ -n "$uuid" ] && grep -qsxE "(#former )?server-uuid=$uuid" "$path/cwd/auto.cnf"; then found=$path; break; fi
  [ "$path/cwd" -ef "$path/root$own_dir" ] || [ "$path/cwd" -ef "$own_dir" ] || continue
  if grep -qs "$connection" "$path/net/tcp" "$path/net/tcp6"; then found=$path; break; fi
done
if [ -z "$found" ]; then
  echo other_host
elif [ "$found/cwd" -ef "$own_dir" ]; then
  echo own_dir
  set -- "$log_bin".[0-9]*
  [ -z "$log_bin" ] || [ ! -e "$1" ] || echo log_bin
  [ ! -e "$pid_file" ] || echo pid_file
elif [ "$found/cwd" -ef "$defined_dir" ]; then
  echo defined_dir
else
  echo no_data_dir
fi
if [ -n "$found" ] && [ -n "$unit" ] && [ "$found/root" -ef / ]; then
  group=$(timeout 5 systemctl show -p ControlGroup -- "$unit" 2>/dev/null)
  case $group in
    ControlGroup=) echo "other_unit $unit" ;;
    ControlGroup=*) grep -qsF "/${group##*/}" "$found/cgroup" || echo "other_unit $unit" ;;
  esac
fi
for program in flock timeout ${interfaces:+ip} ${ipv4:+arping} ${ipv6:+ndptool}; do
  command -v "$program" >/dev/null 2>&1 || echo "no_program $program"
done
if [ -n "$ipv4" ] && command -v arping >/dev/null 2>&1; then
  case $(arping -V 2>&1) in *iputils*) ;; *) echo "no_program arping of iputils" ;; esac
fi
if [ -n "$interfaces" ] && [ -n "$wakes_clients" ]; then
  perl -MSocket=getaddrinfo -e 'socket(my $raw, 2, 3, 255) or exit 99' >/dev/null 2>&1
  case $? in 0) ;; 99) echo "cannot_wake CAP_NET_RAW" ;; *) echo "cannot_wake perl" ;; esac
fi
if [ -n "$ipv6" ] && command -v ndptool >/dev/null 2>&1; then
  case $(ndptool --help 2>&1) in *--target*) ;; *) echo "no_program ndptool 1.8 or newer" ;; esac
fi
for interface in $ipv6; do
  [ "$(cat "/proc/sys/net/ipv6/conf/$interface/disable_ipv6" 2>/dev/null)" = 0 ] || echo "no_ipv6 $interface"
done
if [ -n "$ipv6" ] && [ -n "$found" ]; then
  grep -qs "$listener" "$found/net/tcp6" || echo not_listening_on_ipv6
fi
for interface in $interfaces; do
  ip -o link show dev "$interface" up 2>/dev/null | grep -qv NO-CARRIER || echo "no_interface $interface"
done
[ -z "$found" ] || ip -o addr show scope global 2>/dev/null | awk -F '[ /]+' 'NR <= 64 { print "address " $4 }'
if [ -n "$found" ] && [ -n "$init_file" ]; then
  case $init_file in /*) file=$found/root$init_file ;; *) file=$found/cwd/$init_file ;; esac
  if [ ! -f "$file" ]; then :
  elif head -c 1048576 "$file" | grep -avE '^[[:space:]]*(#|--)' | tr -s '[:space:]' ' ' |
    grep -aqiE "[ .]read_only ?:?= ?.?(0|off|false|default)|start (all )?(slave|replica)"; then echo init_file takes_role
  else echo init_file harmless
  fi
fi
if [ -n "$found" ] && [ -n "$sums_tables" ] && sizes=$(timeout 1 nice find -L "$found/cwd/" -maxdepth 2 -name '*.ibd' -printf '%s\n' 2>/dev/null); then
  echo "$sizes" | awk '{ sum += $1 } END { printf "data_bytes %.0f\n", sum }'
fi
if [ -n "$found" ] && [ -d "${own_dir%/}.extra" ]; then
  timeout 1 find "${own_dir%/}.extra/" -mindepth 1 -maxdepth 1 -type d -mtime +6 -exec du -sb {} + 2>/dev/null |
    awk '{ sum += $1 } END { if (NR) printf "old_saves %d %.0f\n", NR, sum }'
fi
while read -r key mask; do
  [ "$key" = CapEff: ] || continue
  [ $((0x$mask >> 5 & 1)) = 1 ] || echo "no_capability CAP_KILL"
  [ -z "$interfaces" ] || [ $((0x$mask >> 12 & 1)) = 1 ] || echo "no_capability CAP_NET_ADMIN"
done </proc/self/status
if [ -n "$found" ] && [ -n "$unit" ] && find_unit; then
  for file in /etc/systemd/system/"$id".d/"$held_by" /run/systemd/system/"$id".d/"$held_by"; do
    [ ! -e "$file" ] || echo "fenced $file"
  done
  [ -e "/etc/systemd/system/$id.d/primary-by-conclave" ] || echo no_delay
fi
"#;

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
        ("interfaces", &interfaces(|_| true)),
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
        .map(|it| it + address_agent::CHECK)
        .collect();
    let tokens = format!(
        "{} | head -n 2 | awk '{{ print \"token \" substr($0, 1, 80) }}'\n",
        turnstile::show(&place.cluster)
    );
    [&values, &tokens, unit::FIND, CHECK, traits::READ, &agents, "echo end\n"].concat()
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
    let traits = traits::of(&lines, server.needs_super_read_only);
    Some(HostReport {
        files: Some(files).filter(|files| !files.data_dir.is_empty()),
        faults,
        traits,
        token_epoch: token_epoch.unwrap_or_default(),
        lacks_delay: lines.iter().any(|it| it.0 == "no_delay"),
        old_saves: lines.iter().find(|it| it.0 == "old_saves").and_then(|it| {
            let (count, bytes) = it.1.split_once(' ')?;
            count.parse().ok().zip(bytes.parse().ok())
        }),
        data_bytes: lines.iter().find(|it| it.0 == "data_bytes").and_then(|it| it.1.parse().ok()),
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
