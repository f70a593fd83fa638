//! The hosts and server settings of the production profile.

use crate::spec::LabSpec;

/// Adds the user `dba` with sudo, and resolves names without DNS, as the lab has no name server. The mounts exist
/// only in the host's own mount namespace, until its power is cut.
pub const SET_UP: &str = "sed 's/^hosts:.*/hosts: files/' /etc/nsswitch.conf >/run/nsswitch.conf
    mount --bind /run/nsswitch.conf /etc/nsswitch.conf
    mkdir /run/sudoers.d
    echo 'dba ALL=(root) NOPASSWD: ALL' >/run/sudoers.d/dba
    chmod 440 /run/sudoers.d/dba
    { grep -v '^dba:' /etc/passwd; echo 'dba:*:4711:4711::/:/bin/sh'; } >/run/passwd
    chmod 644 /run/passwd
    mount --bind /run/sudoers.d /etc/sudoers.d
    mount --bind /run/passwd /etc/passwd";

/// `spec` with MySQL's own defaults for name resolution, timeouts, connections and the performance schema.
pub fn spec(spec: LabSpec) -> LabSpec {
    let unset = ["skip_name_resolve", "report_host", "replica_net_timeout", "max_connections"];
    LabSpec { performance_schema: true, unset: unset.map(Into::into).into(), ..spec }
}
