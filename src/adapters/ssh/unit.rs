//! mysqld's systemd unit on a fenced host: it is not started, at boot or by hand, as long as a file
//! lies beside its settings.
//!
//! A drop-in rather than a mask: it also holds a unit whose own file is in `/etc`, and one that is named
//! by an alias; `systemctl status` shows it by its name, and it says what to do. The assertion is about
//! the file itself: whoever removes it can start the server at once [ran, systemd 252].

use conclave_core::model::OrderlyStop;

/// Sets `id`, the unit's own name, and `state`, whether systemd has a unit of that name.
pub(super) const FIND: &str = r#"
held_by=fenced-by-conclave.conf
stopped_note='# The fence stopped mysqld. An undone failover starts it again.'
find_unit() {
  id= state=
  while IFS='=' read -r key value; do
    case $key in Id) id=$value ;; LoadState) state=$value ;; esac
  done <<END
$(timeout 5 systemctl show -p Id -p LoadState -- "$unit" 2>/dev/null)
END
  [ -n "$id" ] && [ "$state" != not-found ]
}
"#;

/// Where `/etc` takes no writes, the file lies in `/run`, and is gone with the next boot: said so.
pub(super) const HOLD: &str = r##"
write_hold() (
  umask 022
  note=
  if [ -n "$was_running" ] || grep -qsxF "$stopped_note" "$1"; then note=$stopped_note; fi
  mkdir -p "${1%/*}" && printf '%s\n' \
    "# Conclave fenced this server: another server is the primary, or was about to become it." \
    "# systemd does not start mysqld, at boot or by hand, while this file exists." \
    "# To start the server as a replica:" \
    "#   conclave rejoin CLUSTER SERVER" \
    "# To start it by hand, if it boots read-only:" \
    "#   rm '$1'; systemctl daemon-reload; systemctl start '$id'" \
    "$note" "[Unit]" "AssertPathExists=!${1%/*/*}/%n.d/$held_by" >"$1.new" &&
    sync "$1.new" && mv -f "$1.new" "$1" && sync "${1%/*}" "${1%/*/*}"
)
is_stoppable() {
  if [ ! -d /run/systemd/system ] || ! command -v systemctl >/dev/null 2>&1; then
    echo "fence: not proved: this host does not run systemd, so $unit cannot be kept from starting"
    return 1
  fi
  if ! find_unit; then
    echo "fence: not proved: systemd has no unit $unit; check this server's service setting"
    return 1
  fi
  for pid in $others; do
    if [ -e "/proc/$pid/cwd/ibdata1" ] && grep -qsF "/$id" "/proc/$pid/cgroup"; then
      echo "fence: not proved: $id runs another mysqld (pid $pid); check this server's service setting"
      return 1
    fi
  done
}
is_stopped() {
  case $(timeout 5 systemctl show -p ActiveState -p Job -- "$id" 2>/dev/null | sort | tr '\n' ' ') in
    *' Job='[0-9]*) return 1 ;;
    ActiveState=inactive*|ActiveState=failed*) return 0 ;;
    *) return 1 ;;
  esac
}
# SIGKILL comes first, so the stop never asks a mysqld with clients for an orderly shutdown.
stop_unit() {
  is_stopped && return 0
  was_running=1
  timeout 5 systemctl kill --signal=KILL -- "$id" 2>/dev/null
  timeout 5 systemctl stop --no-block -- "$id" 2>/dev/null
  return 1
}
hold() {
  until_when="conclave rejoin removes it"
  file=/etc/systemd/system/$id.d/$held_by
  if ! write_hold "$file" 2>/dev/null; then
    until_when="only until the next boot, because /etc/systemd/system is not writable"
    file=/run/systemd/system/$id.d/$held_by
    write_hold "$file" 2>/dev/null
  fi
  timeout 5 systemctl daemon-reload >/dev/null 2>&1
  case "$state $(timeout 5 systemctl show -p DropInPaths -- "$id" 2>/dev/null) " in
    masked*) echo "fence: $id was masked already" ;;
    *[=\ ]"$file "*) echo "fence: $id cannot start while $file exists ($until_when)" ;;
    *)
      echo "fence: not proved: systemd did not load $file"
      return 1 ;;
  esac
}
"##;

/// Ends [`HOLD`], and the wait of a crashed primary before its start. Where there is nothing to end nothing is done.
const LET_GO: &str = r#"
let_go() {
  find_unit || { echo "systemd has no unit $unit"; return 1; }
  is_held= was_stopped=
  rm -f "/etc/systemd/system/$id.d/primary-by-conclave" "/etc/systemd/system/$id.d/primary-by-conclave.since"
  for file in /etc/systemd/system/"$id".d/"$held_by" /run/systemd/system/"$id".d/"$held_by"; do
    [ -e "$file" ] || continue
    is_held=1
    ! grep -qsxF "$stopped_note" "$file" || was_stopped=1
    refused=$(rm -f "$file" 2>&1) || { echo "$id stays fenced: cannot remove $file: $refused"; return 1; }
    rmdir "${file%/*}" 2>/dev/null
  done
  [ -z "$is_held" ] || timeout 5 systemctl daemon-reload >/dev/null 2>&1
  echo "$id may be started"
}
"#;

/// A server that goes through its logs first is long on its way: it is looked for over SQL.
const START: &str = r#"
systemctl reset-failed "$id" 2>/dev/null
timeout 8 systemctl start "$id" 2>&1
state=$(systemctl is-active "$id" 2>&1)
echo "start: $id is $state"
[ "$state" = active ] || [ "$state" = activating ]
"#;

/// Tells an operator's stop or restart from a crash, before the fence changes the unit.
///
/// * In a stop, systemd leaves the state `active` before mysqld ends. In a crash, mysqld ends first.
/// * After a restart, the unit has just left the state `inactive`, and systemd has counted no automatic restart.
///
/// A later run of the fence finds the unit as the first run has left it. So `memory` keeps the first finding of each `epoch`.
const TELL_REQUEST: &str = r#"
tell_request() {
  [ -n "${memory:-}" ] || return 0
  if ! read -r of request 2>/dev/null <"$memory" || [ "$of" != "$epoch" ]; then
    request=$(find_request)
    { echo "$epoch $request" >"$memory"; } 2>/dev/null || return 0
  fi
  [ -z "$request" ] || echo "$request"
}
find_request() (
  eval "$(timeout 0.5 systemctl show -p ActiveState -p SubState -p Result -p NRestarts -p MainPID -p Id \
    -p ActiveExitTimestampMonotonic -p InactiveExitTimestampMonotonic -p ExecMainExitTimestampMonotonic -- "$unit" 2>/dev/null |
    grep -E '^[A-Za-z]+=[A-Za-z0-9@._-]+$')"
  left=${ActiveExitTimestampMonotonic:-0} ended=${ExecMainExitTimestampMonotonic:-0} began=${InactiveExitTimestampMonotonic:-0}
  [ "$left" -gt 0 ] && [ ! -e "/etc/systemd/system/$Id.d/$held_by" ] || exit 0
  case $Result/$SubState in */auto-restart*) exit 0 ;; success/*|signal/*) ;; *) exit 0 ;; esac
  read -r uptime _ </proc/uptime
  case $ActiveState in
    activating|active) [ "$NRestarts" != 0 ] || [ $((${uptime%.*} - began / 1000000)) -gt 10 ] || echo "$restart" ;;
    *) [ "$began" -lt "$left" ] && { [ "$MainPID" != 0 ] || [ "$ended" -gt "$left" ] || [ "$Result" = success ]; } || exit 0
       case $(timeout 0.5 systemctl list-jobs --no-legend -- "$Id" reboot.target poweroff.target shutdown.target 2>/dev/null) in *start*) echo "$restart" ;; *) echo "$stop" ;; esac ;;
  esac
)
"#;

pub(super) fn tell_request() -> String {
    format!(
        "stop={} restart={}{TELL_REQUEST}",
        OrderlyStop::Stop.token(),
        OrderlyStop::Restart.token()
    )
}

/// Replaces a stopped server's data by the copy in its data directory. Two marks make each half repeatable. The server's
/// certificates, option files and error log stay. `logs` names its binary logs and relay logs, which may be elsewhere. Data that
/// an operator has restored after an interruption stays too.
pub(super) const SWAP: &str = r#"
copy=$data_dir/.conclave-copy
if [ -z "$begins" ] && [ ! -e "$copy/.clearing" ] && [ ! -e "$copy/.moving" ]; then exit 0; fi
scan
[ -z "$found" ] || { echo "swap: mysqld is running in $data_dir"; exit 1; }
newer=$([ ! -e "$copy/.clearing" ] || find "$data_dir/" -maxdepth 1 -name 'ib*' -cnewer "$copy/.clearing"
  [ ! -e "$copy/.moving" ] || for file in "$copy"/*; do [ ! -e "$data_dir/${file##*/}" ] || echo "$file"; done)
[ -z "$newer" ] || { rm -rf "$copy"; echo "swap: $data_dir has been restored meanwhile, and stays as it is"; [ -z "$begins" ]; exit; }
set -e
[ -e "$copy/.clearing" ] || [ -e "$copy/.moving" ] || { touch "$copy/.prepared"; mv "$copy/.prepared" "$copy/.clearing"; sync "$copy"; }
{ read -r binlog; read -r relay_log; } <"$copy/.logs"
if [ -e "$copy/.clearing" ]; then
  find "$data_dir/" -mindepth 1 -maxdepth 1 ! -name .conclave-copy ! -name lost+found ! -name '*.pem' ! -name '*.cnf' \
    ! -name '*.flag' ! -name '*.err' -exec rm -rf {} +
  for base in "$binlog" "$relay_log"; do
    [ -z "$base" ] || rm -f "$base".[0-9]* "$base".index "$base".state
  done
  cp -p "$copy/.state" "$binlog.state"
  mv "$copy/.clearing" "$copy/.moving"
  sync -f "$copy"
fi
find "$copy" -mindepth 1 -maxdepth 1 ! -name '.*' -exec mv -t "$data_dir/" {} +
sync -f "$copy"
rm "$copy/.moving"
rm -r "$copy"
echo "swap: the copy is in $data_dir"
"#;

/// The unit is let go and started; `unit` is set before.
pub(super) fn start() -> String {
    format!("{FIND}{LET_GO}let_go || exit 1\n{START}")
}

/// Ends the fence, and starts the unit if the fence has stopped it. `unit` is set before.
pub(super) fn release() -> String {
    format!("{FIND}{LET_GO}let_go || exit 1\n[ -n \"$was_stopped\" ] || exit 0\n{START}")
}
