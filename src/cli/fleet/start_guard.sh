# shellcheck shell=sh disable=SC2154
if ! command -v conclave >/dev/null || [ ! -d /run/systemd/system ]; then
  echo "it lacks the package conclave, or systemd" >&2
  exit 1
fi
env=/etc/conclave/guard.env
if [ -e $env ]; then
  systemctl enable --now conclave-guard || exit 1
elif [ -e /etc/conclave/manager.toml ]; then
  # This guard uses the manager's files.
  printf 'CLUSTER=%s\nSERVER=%s\n' "$cluster" "$server" >$env || exit 1
  if ! systemctl enable conclave-guard || ! systemctl restart conclave-guard; then
    rm $env
    echo "the unit conclave-guard does not start; read journalctl -u conclave-guard" >&2
    exit 1
  fi
elif [ -e /etc/conclave/client.toml ]; then
  echo "/etc/conclave/client.toml exists there; set the guard up by hand, or move that file away" >&2
  exit 1
else
  exit 0
fi
echo runs
