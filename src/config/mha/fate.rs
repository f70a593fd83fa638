//! What became of each parameter that somebody wrote? One sentence each.

use super::{Application, Written};

/// Where it was written, and what of it.
pub(super) fn tell(application: &Application) -> Vec<(String, String)> {
    let tell = |written: &Written| {
        let what = format!("{} {}={}", written.place, written.parameter.name, written.value);
        (what, sentence(written).to_owned())
    };
    application.written.iter().map(tell).collect()
}

fn sentence(written: &Written) -> &'static str {
    if written.block.starts_with("binlog") {
        return match written.parameter.name {
            "hostname" | "ip" | "master_binlog_dir" | "ssh_host" | "ssh_ip" | "ssh_port"
            | "ssh_user" => {
                "[[binlog_server]]; the managers read it if they cannot reach the dead primary's disk"
            }
            _ => "no effect",
        };
    }
    match written.parameter.name {
        "hostname" => "host in [[server]]; the server's name is the first part of the host name",
        "ip" => "ssh in [[server]]; also host, if the replicas name their source by IP address",
        "port" => "port",
        "ssh_host" | "ssh_port" | "ssh_user" => {
            "ssh in [[server]]; the managers log in with the key in [ssh] of their secrets \
             file, and need root or sudo to kill mysqld"
        }
        "ssh_ip" => "ssh in [[server]], in place of ssh_host",
        "ssh_connection_timeout" => "no effect: every step has a deadline (step_deadline_ms)",
        "ssh_options" => "passed to your scripts; the managers use only the key in it",
        "node_label" => "no effect: the server's name is shown",
        "candidate_master" => "promotion = \"prefer\" if it is 1",
        "no_master" => "promotion = \"never\" if it is 1",
        "ignore_fail" => {
            "may_be_left_behind = true if it is 1; any other replica that is down or broken stops a failover \
             (policy needs_all_replicas), in mode quorum only if it is needed"
        }
        "skip_init_ssh_check" => "no effect: servers do not log in to each other",
        "skip_reset_slave" => "policy keep_source = true if it is 1; no effect in mode quorum",
        "user" => "admin_account",
        "password" | "repl_password" | "mail_password" => "goes to each manager's secrets",
        "repl_user" => "replication_account",
        "disable_log_bin" => {
            "no effect: recovered transactions are always logged, so that replicas receive them"
        }
        "handle_raw_binlog" => "no effect: binary logs are read as they are",
        "master_pid_file" => "pid_file, which is passed to your shutdown_script",
        "master_binlog_dir" => "log_bin, if the managers cannot learn it from the server",
        "remote_workdir" | "manager_workdir" => "no effect: managers keep their state in data_dir",
        "manager_log" => {
            "no effect: each manager logs to its journal; conclave report shows each failover"
        }
        "log_level" => "no effect: [log] level in manager.toml",
        "client_bindir" | "client_libdir" => "no effect: no client program is needed",
        "check_repl_delay" => {
            "may_lag = true if it is 0; otherwise policy candidate_lag_bytes puts a replica that lags last"
        }
        "check_repl_filter" => {
            "policy filters_may_differ = true if it is 0; no effect in mode quorum"
        }
        "latest_priority" => "policy candidates_in_order = true if it is 0",
        "multi_tier_slave" => "if it is 1, the managers leave a replica of a replica alone",
        "use_gtid_auto_pos" => "no effect: GTIDs are used wherever the servers have them",
        "ping_interval" => {
            "managers ping ten times a second; above 3 it makes them more patient: \
                            silence_ms = 3 intervals"
        }
        "ping_type" => "ping",
        "secondary_check_script"
        | "master_ip_failover_script"
        | "master_ip_online_change_script"
        | "shutdown_script"
        | "report_script" => "[[hook]] with mha = ...; the leader calls it with MHA's arguments",
        "init_conf_load_script" => {
            "was run for this import; the managers never run it, so import again when its output changes"
        }
        "rack" | "data_dir" | "log_bin" | "service" | "acker" => "the same key in [[server]]",
        "script_password" => "password of each [[hook]]",
        "script_timeout" => "deadline_ms of each [[hook]]",
        "managers" => "the managers that the masterha_ commands connect to",
        "mail_to" | "mail_from" | "mail_server" | "mail_tls" | "mail_user" => {
            "[mail]: the report of each failover"
        }
        _ => "no effect",
    }
}
