//! What runs on a database host: shell scripts made from [`RemoteCommand`]s by pure functions.
//!
//! POSIX sh, as root, with procps-free `/proc` reading, iproute2, and iputils' arping or libndp's ndptool
//! where it is there. A script prints one line per fact and exits with 0 only if it has proved its goal by
//! looking again after the act. Every parameter goes through [`quote`].

use conclave_core::{model::Vip, ports::RemoteCommand};

pub(super) use super::shell::quote;
use super::{
    address_agent::{self, END},
    rescue,
    restart::{NOTE, START_KILLED},
    save,
    unit::{self, FIND, HOLD, SWAP},
};

/// Finds this server's mysqld by its working directory, which is its data directory, so that
/// neighbours on the host survive. Where `uuid` is set, the `auto.cnf` there decides. A supervisor that would start it again goes first.
pub(super) const MYSQLD: &str = r#"
real=$(readlink -f -- "$data_dir")
is_its_data() {
  while read -r line; do
    [ "${line#?former }" = "server-uuid=$uuid" ] && return 0
  done 2>/dev/null <"$1/auto.cnf"
  return 1
}
ours() {
  if [ -n "${uuid:-}" ] && [ -s "/proc/$1/cwd/auto.cnf" ]; then is_its_data "/proc/$1/cwd"; return; fi
  [ -n "$data_dir" ] || return 1
  [ "$(readlink "/proc/$1/cwd" 2>/dev/null)" = "$real" ] || [ "/proc/$1/cwd" -ef "$data_dir" ]
}
is_gone() {
  while read -r key value _; do
    [ "$key" = State: ] && { [ "$value" = Z ] || [ "$value" = X ]; return; }
  done 2>/dev/null <"/proc/$1/status"
  return 0
}
scan() {
  found= others=
  for path in /proc/[0-9]*; do
    read -r name 2>/dev/null <"$path/comm" || continue
    case $name in mysqld|mariadbd) ;; *) continue ;; esac
    pid=${path#/proc/}
    ours "$pid" || { others="$others $pid"; continue; }
    is_gone "$pid" || found="$found $pid"
  done
}
supervisor() {
  while read -r key value _; do
    [ "$key" = PPid: ] && { parent=$value; break; }
  done 2>/dev/null <"/proc/$1/status"
  read -r name 2>/dev/null <"/proc/$parent/comm" || return 1
  case $name in mysqld_safe|mariadbd-safe) return 0 ;; *) return 1 ;; esac
}
kill_found() {
  for pid in $found; do
    if supervisor "$pid"; then
      kill -9 "$parent" 2>/dev/null && echo "fence: supervisor $name pid $parent killed"
    fi
    kill -9 "$pid" 2>/dev/null && echo "fence: mysqld pid $pid killed"
  done
}
wait_gone() {
  polls=0
  while :; do
    scan
    [ -z "$found" ] && return 0
    polls=$((polls + 1))
    [ "$polls" -ge "$1" ] && return 1
    sleep 0.005
  done
}
"#;

/// Kills mysqld, stops its unit, and keeps the unit from starting. systemd may be starting a new mysqld meanwhile, which no
/// scan finds before it has reached its data directory. So the proof is that no mysqld runs *and* the unit is stopped.
const FENCE: &str = r#"
unproved=0
scan
if [ -z "$found" ]; then
  if [ -z "$data_dir" ]; then
    echo "fence: not proved: this server's data directory is unknown; set data_dir in the cluster's configuration"
    unproved=1
  elif [ -n "${uuid:-}" ] && ! is_its_data "$data_dir"; then
    echo "fence: not proved: $data_dir/auto.cnf does not name server $uuid; check this server's ssh and data_dir settings"
    unproved=1
  elif [ -e "$data_dir/mysql.ibd" ] || [ -e "$data_dir/ibdata1" ]; then
    echo "fence: no mysqld was running in $data_dir"
  else
    echo "fence: not proved: $data_dir is not a MySQL data directory; check this server's data_dir setting"
    unproved=1
  fi
fi
was_running=$found has_unit=
if [ -n "$unit" ]; then tell_request; else for pid in $found; do note_command "$pid"; done; fi
kill_found
if [ -n "$unit" ]; then
  if is_stoppable; then has_unit=1; stop_unit; else unproved=1; fi
fi
for address in $addresses; do drop_vip "$address" || unproved=1; done
if [ -n "$has_unit" ]; then
  hold || unproved=1
  rounds=0
  until stop_unit; do
    rounds=$((rounds + 1))
    if [ "$rounds" -ge 40 ]; then
      echo "fence: not proved: systemd has not stopped $id"
      unproved=1
      break
    fi
    sleep 0.05
  done
  [ "$rounds" -ge 40 ] || echo "fence: $id is stopped"
fi
rounds=0
until wait_gone 20; do
  kill_found
  rounds=$((rounds + 1))
  [ "$rounds" -ge 40 ] && break
done
if [ -n "$found" ]; then
  echo "fence: not proved: mysqld pid$found is still running after SIGKILL"
  unproved=1
else
  echo "fence: gone"
fi
exit "$unproved"
"#;

/// Prints one line per fact and fails if the address is still there. Its connections are reset first: a client
/// that waits for this host's answer would never hear from it again, and wait until its own patience ends [ran].
/// **Source:** ss(8), `--kill`; a kernel without it does without.
const DROP_VIP: &str = r#"
drop_vip() {
  end_agent "$1"
  held=$(ip -o addr show to "$1" 2>&1) || { echo "vip $1: $held"; return 1; }
  if [ -z "$held" ]; then echo "vip $1 is not here"; return 0; fi
  case $1 in *:*) local_end="[$1]" ;; *) local_end=$1 ;; esac
  ss -K state connected src "$local_end" >/dev/null 2>&1
  echo "$held" | while read -r _ device _ with_prefix _; do
    ip addr del "$with_prefix" dev "$device" && echo "vip $1 dropped from $device"
  done
  held=$(ip -o addr show to "$1" 2>&1)
  if [ -z "$held" ]; then return 0; fi
  echo "vip $1 is still here: $held"
  return 1
}
"#;

/// Adds the address and announces it at once, because clients are waiting. All checks come after that.
///
/// * With `asks`, ARP then asks for another holder. One that answers is reported and stops nothing: the old primary may
///   hang, and the announcement takes the address from it.
/// * An IPv6 address skips duplicate address detection, which takes a second and fails while the old host holds the
///   address. It is deprecated from the start, so the host never uses it for outgoing connections such as replication.
/// * The repeated announcements run in the background without the turnstile's locks (8 and 9). They end once a shell
///   waits here to drop the address, because one more announcement would send clients back.
const TAKE_VIP: &str = r#"
case $address in
  *:*) announcer=ndptool flags='nodad preferred_lft 0' asks=
    request='ndptool -t na -U -i "$1" -T "$2" send' reply=$request ;;
  *) announcer=arping flags=
    request='arping -q -U -c 1 -w 1 -I "$1" "$2"' reply='arping -q -A -c 1 -w 1 -I "$1" "$2"' ;;
esac
announce() {
  set -- "$device" "$address"
  eval "$request </dev/null >/dev/null 2>&1 8>&- 9>&- &"
  setsid sh -c 'mark=/run/conclave/announcing.$2 is_marked=
    echo $$ >"$mark" && is_marked=1
    for pause in 0.05 0.2 0.5 1 2; do
      '"$reply"' &
      sleep "$pause"
      [ -z "$is_marked" ] || { read -r by <"$mark" && [ "$by" = $$ ]; } || exit 0
      [ -n "$(ip -o addr show dev "$1" to "$2")" ] || exit 0
      '"$request"' &
    done' announce "$device" "$address" </dev/null >/dev/null 2>&1 8>&- 9>&- &
}
if command -v "$announcer" >/dev/null 2>&1; then can_announce=1; else can_announce=; fi
if [ -n "${agent:-}" ] && [ -n "$(ip -o addr show dev "$device" to "$address" 2>/dev/null)" ]; then was_here=
elif refused=$(ip addr add "$address/$prefix" dev "$device" $flags 2>&1); then was_here=; else was_here=1; fi
if [ -n "$can_announce" ]; then announce; else echo "vip $address: not announced, because $announcer is not installed"; fi
[ -z "$was_here" ] && [ -n "$can_announce" ] || asks=
if [ -n "$asks" ]; then
  answer=$(mktemp) || answer=/dev/null
  timeout 0.03 arping -D -c 1 -w 1 -I "$device" "$address" >"$answer" 2>&1 8>&- 9>&- &
  asked=$!
fi
is_here=
found=$(ip -o addr show to "$address" 2>&1)
while read -r _ other _ with_prefix _; do
  case $other in
    "$device") is_here=1 ;;
    ?*) ip addr del "$with_prefix" dev "$other" && echo "vip $address dropped from $other" ;;
  esac
done <<END
$found
END
if [ -z "$is_here" ]; then
  echo "vip $address could not be added to $device: ${refused:-$found}"
  exit 1
fi
if [ -z "$(ip -o link show dev "$device" up)" ]; then
  echo "vip $address: $device is down"
  exit 1
fi
if [ -n "$was_here" ]; then
  echo "vip $address is on $device already"
  [ -z "$can_announce" ] || echo "vip $address announced"
else
  echo "vip $address taken on $device"
fi
if [ -n "$asks" ]; then
  wait "$asked"
  while read -r line; do
    case $line in *'['??:??:??:??:??:??']'*)
      mac=${line#*'['}
      echo "vip $address duplicate: ${mac%%']'*} answered for it" ;;
    esac
  done <"$answer"
  [ "$answer" = /dev/null ] || rm -f "$answer"
fi
exit 0
"#;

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
            let agent = address_agent::definitions(vip).map(|it| it + address_agent::START);
            format!("{}asks={asks}\n{}{TAKE_VIP}", parameters(vip), agent.unwrap_or_default())
        }
        RemoteCommand::DropVip { vip } => match address_agent::definitions(vip) {
            None => format!("{}{END}{DROP_VIP}drop_vip \"$address\"\n", parameters(vip)),
            Some(agent) => format!(
                "{agent}{DROP_VIP}had=$(ip -o addr show to \"$address\")\ndrop_vip \"$address\" || exit 1\n[ -n \"$had\" ] || exit 0\n{}",
                address_agent::STOP
            ),
        },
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
        RemoteCommand::Rewind { uuid, data_dir, service, command } => {
            let fence = RemoteCommand::Fence {
                data_dir: data_dir.clone(),
                service: Some(service.clone()),
                vips: Vec::new(),
            };
            super::rewind::script((MYSQLD, &script(&fence)), (uuid, data_dir, service), command)
        }
        RemoteCommand::SwapData { data_dir, begins } => {
            format!(
                "data_dir={}\nbegins={}\n{MYSQLD}{SWAP}",
                quote(data_dir),
                if *begins { "1" } else { "" }
            )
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
        RemoteCommand::StartService { service } => format!("start unit {service}"),
        RemoteCommand::StartKilled { data_dir } => format!("start the killed mysqld of {data_dir}"),
        RemoteCommand::ReleaseService { service } => format!("allow unit {service} to start"),
        RemoteCommand::Save { extra, .. } => format!("save {} transactions", extra.count()),
        RemoteCommand::PutRescued { kept, .. } => format!("install {kept} as a relay log"),
        RemoteCommand::DropKept { prefix } => format!("remove {prefix}"),
        RemoteCommand::Rewind { command, .. } => super::rewind::describe(command),
        RemoteCommand::SwapData { data_dir, .. } => format!("put the copy into {data_dir}"),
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

/// The `echo` of dash reads a backslash in a path as an escape. This one prints its arguments as they are.
pub(super) const PLAIN_ECHO: &str = "echo() { printf '%s\\n' \"$*\"; }\n";

/// A command line that makes sh run the script, whatever the user's login shell is.
///
/// Inside single quotes, csh still reads `!` and line ends, and fish reads `\\` and `\'`. Such characters travel as
/// octal escapes of printf.
pub(super) fn in_sh(script: &str) -> String {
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
