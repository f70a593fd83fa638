//! Which parameters are there, where may each stand, and what may it say?

use conclave_core::model::{MailTls, PingType};

use super::ini::unquoted;
use crate::config::cluster::mail_server;

/// Where a parameter has an effect.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Scope {
    /// In a server's own block only.
    Server,
    /// In `[server default]`, too, of either file.
    Any,
}

/// What a value may be.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Kind {
    Text,
    Secret,
    /// 0 or 1; whatever is more counts as 1.
    Flag,
    /// 1 to 65535; empty: the default.
    Port,
    /// A positive whole number.
    Seconds,
    /// The same; empty: the default.
    SecondsOrDefault,
    LogLevel,
    PingType,
    ScriptPassword,
    /// `host` or `host:port`.
    MailServer,
    MailTls,
}

/// A parameter of an application's file.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Parameter {
    /// As it is written.
    pub name: &'static str,
    /// Where it has an effect.
    pub scope: Scope,
    pub(super) kind: Kind,
}

const fn own(name: &'static str, kind: Kind) -> Parameter {
    Parameter { name, scope: Scope::Server, kind }
}

const fn any(name: &'static str, kind: Kind) -> Parameter {
    Parameter { name, scope: Scope::Any, kind }
}

/// MHA's, and at the end those that MHA does not know.
pub const PARAMETERS: [Parameter; 56] = [
    own("hostname", Kind::Text),
    own("ip", Kind::Text),
    any("port", Kind::Port),
    own("ssh_host", Kind::Text),
    own("ssh_ip", Kind::Text),
    any("ssh_port", Kind::Port),
    any("ssh_connection_timeout", Kind::SecondsOrDefault),
    any("ssh_options", Kind::Text),
    any("ssh_user", Kind::Text),
    own("node_label", Kind::Text),
    own("candidate_master", Kind::Flag),
    own("no_master", Kind::Flag),
    own("ignore_fail", Kind::Flag),
    own("skip_init_ssh_check", Kind::Flag),
    any("skip_reset_slave", Kind::Flag),
    any("user", Kind::Text),
    any("password", Kind::Secret),
    any("repl_user", Kind::Text),
    any("repl_password", Kind::Secret),
    any("disable_log_bin", Kind::Flag),
    any("handle_raw_binlog", Kind::Flag),
    any("master_pid_file", Kind::Text),
    any("master_binlog_dir", Kind::Text),
    any("remote_workdir", Kind::Text),
    any("manager_workdir", Kind::Text),
    any("manager_log", Kind::Text),
    any("log_level", Kind::LogLevel),
    any("client_bindir", Kind::Text),
    any("client_libdir", Kind::Text),
    any("check_repl_delay", Kind::Flag),
    any("check_repl_filter", Kind::Flag),
    any("latest_priority", Kind::Flag),
    any("multi_tier_slave", Kind::Flag),
    any("use_gtid_auto_pos", Kind::Flag),
    any("ping_interval", Kind::Seconds),
    any("ping_type", Kind::PingType),
    any("secondary_check_script", Kind::Text),
    any("master_ip_failover_script", Kind::Text),
    any("master_ip_online_change_script", Kind::Text),
    any("shutdown_script", Kind::Text),
    any("report_script", Kind::Text),
    any("init_conf_load_script", Kind::Text),
    any("rack", Kind::Text),
    any("data_dir", Kind::Text),
    any("log_bin", Kind::Text),
    any("service", Kind::Text),
    any("acker", Kind::Flag),
    any("script_password", Kind::ScriptPassword),
    any("script_timeout", Kind::Seconds),
    any("managers", Kind::Text),
    any("mail_to", Kind::Text),
    any("mail_from", Kind::Text),
    any("mail_server", Kind::MailServer),
    any("mail_tls", Kind::MailTls),
    any("mail_user", Kind::Text),
    any("mail_password", Kind::Secret),
];

pub(super) fn script_password(value: &str) -> Option<conclave_core::model::HookPassword> {
    let mut named = conclave_core::model::HookPassword::NAMED.into_iter();
    named.find(|(word, _)| value.eq_ignore_ascii_case(word)).map(|(_, password)| password)
}

impl Parameter {
    /// The parameter of that name.
    pub fn find(name: &str) -> Option<&'static Self> {
        PARAMETERS.iter().find(|parameter| parameter.name == name)
    }

    /// Whether its value is never shown.
    pub fn is_secret(&self) -> bool {
        self.kind == Kind::Secret
    }

    /// What is wrong with a value as it is written.
    pub(super) fn complaint(&self, written: &str) -> Option<String> {
        let value = unquoted(written);
        let wanted = match self.kind {
            Kind::Text | Kind::Secret => return None,
            Kind::Flag if value.is_empty() || value.parse::<u64>().is_ok() => return None,
            Kind::Flag => "0 or 1",
            Kind::Port if value.is_empty() || value.parse::<u16>().is_ok_and(|it| it > 0) => {
                return None;
            }
            Kind::Port => "a port, 1 to 65535",
            Kind::SecondsOrDefault if value.is_empty() => return None,
            Kind::Seconds | Kind::SecondsOrDefault if is_positive(value) => return None,
            Kind::Seconds | Kind::SecondsOrDefault => "a positive integer",
            Kind::LogLevel if value.is_empty() || log_level(value).is_some() => return None,
            Kind::LogLevel => "debug, info, warning or error",
            Kind::PingType if ping_type(value).is_some() => return None,
            Kind::PingType => "CONNECT, SELECT or INSERT",
            Kind::ScriptPassword if script_password(value).is_some() => return None,
            Kind::ScriptPassword => "loader, argument or environment",
            Kind::MailServer if mail_server(value).is_ok() => return None,
            Kind::MailServer => "a mail server such as smtp.example.com:587",
            Kind::MailTls if mail_tls(value).is_some() => return None,
            Kind::MailTls => "implicit, starttls or none",
        };
        let hint = match written.contains('#') {
            true => "; # does not begin a comment behind a value, ' ; ' does",
            false => "",
        };
        Some(format!("{}: expected {wanted}, found {value:?}{hint}", self.name))
    }
}

fn is_positive(value: &str) -> bool {
    value.parse::<u32>().is_ok_and(|number| number > 0)
}

/// How much is logged.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum LogLevel {
    /// Everything.
    Debug,
    /// What happens.
    #[default]
    Info,
    /// What is odd.
    Warning,
    /// What failed.
    Error,
}

pub(super) fn log_level(value: &str) -> Option<LogLevel> {
    match value {
        "debug" => Some(LogLevel::Debug),
        "info" => Some(LogLevel::Info),
        "warning" => Some(LogLevel::Warning),
        "error" => Some(LogLevel::Error),
        _ => None,
    }
}

pub(super) fn mail_tls(value: &str) -> Option<MailTls> {
    MailTls::WORDS.into_iter().find(|(word, _)| *word == value).map(|(_, tls)| tls)
}

pub(super) fn ping_type(value: &str) -> Option<PingType> {
    let all = [PingType::Connect, PingType::Select, PingType::Insert];
    all.into_iter().find(|ping| ping_word(*ping).eq_ignore_ascii_case(value))
}

pub use conclave_core::model::hook::ping_word;
