//! ClusterLabs' agents: a fence agent switches a host's power, and an OCF address agent moves a VIP.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use super::Millis;

/// An agent and its options, as the cluster file names them.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Agent {
    /// The name of its program, such as `fence_ipmilan` or `IPaddr2`.
    pub name: String,
    /// Its options without the secret ones.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub options: BTreeMap<String, String>,
    /// For each secret option, the `NAME` of the section `[fence.NAME]` in the secrets file that holds its value.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub secrets: BTreeMap<String, String>,
    /// The agent is killed after this time.
    pub deadline_ms: Millis,
}

/// The agents of `resource-agents` that move an address. Others run arbitrary programs as root, or need Pacemaker.
const ADDRESS_AGENTS: [&str; 10] = [
    "IPaddr",
    "IPaddr2",
    "aliyun-vpc-move-ip",
    "aws-vpc-move-ip",
    "awseip",
    "awsvip",
    "gcp-vpc-move-ip",
    "gcp-vpc-move-route",
    "gcp-vpc-move-vip",
    "ocivip",
];

impl Agent {
    /// The default of `deadline_ms`. A cloud can take a minute to stop an instance.
    pub const DEADLINE: Millis = Millis(120_000);

    /// Whether both act on the same host or address.
    pub(crate) fn has_target_of(&self, other: &Self) -> bool {
        self.name == other.name && self.options == other.options
    }

    /// Whether this fence agent reports a suspended machine as off.
    fn calls_suspended_off(&self) -> bool {
        self.is_for_vmware() || matches!(self.name.as_str(), "fence_nutanix_ahv" | "fence_ovm")
    }

    /// Whether it is one of VMware's fence agents.
    pub fn is_for_vmware(&self) -> bool {
        matches!(
            self.name.as_str(),
            "fence_vmware_rest" | "fence_vmware_soap" | "fence_vmware_vcloud"
        )
    }

    /// The provider and the name of an OCF agent. A name without a provider is one of `resource-agents`.
    pub fn ocf_name(&self) -> (&str, &str) {
        let name = self.name.strip_prefix("ocf:").unwrap_or(&self.name);
        name.split_once(':').unwrap_or(("heartbeat", name))
    }

    /// Every rule that a fence agent breaks, each as one clause.
    pub(super) fn mistakes_as_fence(&self) -> Vec<String> {
        let is_named = self.name.strip_prefix("fence_").is_some_and(is_word);
        let name = (!is_named).then(|| {
            format!("agent: expected a name such as \"fence_ipmilan\", found {:?}", self.name)
        });
        let remedy = |key: &str| {
            format!(
                "write secrets = {{ {key} = \"NAME\" }}, and put the value into [fence.NAME] of each manager's secrets file"
            )
        };
        let of_secret = |(key, section): (&String, &String)| {
            // A user may have pasted the secret in place of its section's name.
            let unnamed = || {
                format!(
                    "secrets.{key}: expected the NAME of a section [fence.NAME] in the secrets file"
                )
            };
            refused_key(key).or_else(|| (!is_word(section)).then(unnamed))
        };
        let secrets = self.secrets.iter().filter_map(of_secret);
        name.into_iter().chain(self.mistakes(remedy)).chain(secrets).collect()
    }

    /// Every rule that an address agent breaks, each as one clause.
    pub(super) fn mistakes_as_address(&self) -> Vec<String> {
        let is_known = match self.ocf_name() {
            ("heartbeat", name) => ADDRESS_AGENTS.contains(&name),
            (provider, name) => provider == "conclave" && is_word(name),
        };
        let name = (!is_known).then(|| {
            format!(
                "agent: expected one of {}, or \"ocf:conclave:NAME\" for an agent of your own; found {:?}",
                ADDRESS_AGENTS.join(", "),
                self.name
            )
        });
        let remedy = |_: &str| {
            "give each database host its own credentials, such as an instance role".to_owned()
        };
        name.into_iter().chain(self.mistakes(remedy)).collect()
    }

    /// No message repeats a value, because it may be a secret.
    fn mistakes(&self, remedy_for_secret: impl Fn(&str) -> String) -> Vec<String> {
        let of_option = |(key, value): (&String, &String)| {
            if let Some(mistake) = refused_key(key) {
                return Some(mistake);
            }
            if is_secret(key) {
                return Some(format!("options.{key} is a secret; {}", remedy_for_secret(key)));
            }
            // Several agents paste their options into command lines. VMware's agents do not, and their names have spaces.
            let is_name = self.is_for_vmware()
                && matches!(key.as_str(), "plug" | "port" | "username" | "login");
            let is_plain = |c: char| {
                c.is_ascii_alphanumeric() || "._:/@,=+-".contains(c) || is_name && " \\".contains(c)
            };
            let is_right =
                !value.is_empty() && !value.starts_with('-') && value.chars().all(is_plain);
            (!is_right).then(|| format!("options.{key}: use only letters, digits and . _ : / @ , = + -, and do not begin with -"))
        };
        let mut out: Vec<String> = self.options.iter().filter_map(of_option).collect();
        if !(1000..=600_000).contains(&self.deadline_ms.0) {
            out.push(format!(
                "the agent's deadline of {} ms is not between 1000 and 600000",
                self.deadline_ms.0
            ));
        }
        out
    }
}

/// Agents read `-` and `_` in an option's name alike.
fn normal(key: &str) -> String {
    key.to_ascii_lowercase().replace('-', "_")
}

fn is_secret(key: &str) -> bool {
    let key = normal(key);
    [
        "password",
        "passwd",
        "secret",
        "secret_key",
        "token",
        "apikey",
        "api_key",
        "community",
        "hexadecimal_kg",
    ]
    .iter()
    .any(|end| key.ends_with(end))
}

/// The cluster file is replicated, so it must not choose a program. It must not change the meaning of "off" either.
fn refused_key(key: &str) -> Option<String> {
    let plain = normal(key);
    let names_program = ["_path", "_script", "cli", "_options", "_opts", "_cmd", "_command"]
        .iter()
        .any(|end| plain.ends_with(end));
    let why = match plain.as_str() {
        _ if !is_word(key) => {
            return Some("the name of an option may have only letters, digits, '_' and '-'".into());
        }
        "action" | "option" => "the managers choose the action",
        "missing_as_off" => "a host that the agent cannot find may still run",
        _ if ["debug", "verbose", "trace"].iter().any(|part| plain.contains(part)) => {
            "it would write secrets to a log"
        }
        _ if names_program
            || ["exec", "use_sudo", "sudo", "gcloud", "runonfail", "runonwarn", "openrc"]
                .contains(&plain.as_str()) =>
        {
            "a cluster file cannot choose a program; set it in a wrapper of the agent"
        }
        _ => return None,
    };
    Some(format!("the option {key} is not allowed: {why}"))
}

fn is_word(text: &str) -> bool {
    (1..=64).contains(&text.len())
        && text.chars().all(|c| c.is_ascii_alphanumeric() || matches!(c, '_' | '-'))
}

/// A host's power, as its fence agent reports it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Power {
    On,
    Off,
}

/// Whether a fence agent's "off" can be believed. An agent that points at a stopped or missing machine always says "off".
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum AgentTrust {
    /// The agent has not reported the host as on to this manager.
    Unproved,
    /// The agent has reported the host as on.
    SeenOn,
    /// The agent has reported the host as off while its mysqld answered.
    Contradicted,
    /// The agent has found the host off, and reports a suspended machine as off too. That machine would resume writable.
    MaybeSuspended,
}

/// One manager's checks of one server's fence agent.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PowerAudit {
    pub agent: Agent,
    pub trust: AgentTrust,
    /// Why the newest check has failed.
    pub failure: Option<String>,
}

impl PowerAudit {
    /// The audit after one more check. `is_running`: mysqld answered before and after that check.
    pub fn after(
        before: Option<&Self>,
        agent: &Agent,
        found: Result<Power, String>,
        is_running: bool,
    ) -> Self {
        let before = before.filter(|it| it.agent.has_target_of(agent));
        let trust = match found {
            Ok(Power::On) => AgentTrust::SeenOn,
            Ok(Power::Off) if is_running => AgentTrust::Contradicted,
            Ok(Power::Off) if agent.calls_suspended_off() => AgentTrust::MaybeSuspended,
            Ok(Power::Off) | Err(_) => before.map_or(AgentTrust::Unproved, |it| it.trust),
        };
        Self { agent: agent.clone(), trust, failure: found.err() }
    }

    /// Whether this manager can expect the agent to fence the host.
    pub fn is_usable(&self) -> bool {
        self.trust == AgentTrust::SeenOn && self.failure.is_none()
    }

    /// The fault that an operator must correct, as one clause.
    pub fn fault(&self) -> Option<String> {
        let contradicted = || {
            format!(
                "{} reported the host as off while its mysqld answered, so it switches another machine",
                self.agent.name
            )
        };
        (self.trust == AgentTrust::Contradicted).then(contradicted).or_else(|| self.failure.clone())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn agent(name: &str, options: &[(&str, &str)]) -> Agent {
        let options = options.iter().map(|(key, value)| ((*key).into(), (*value).into())).collect();
        Agent { name: name.into(), options, secrets: BTreeMap::new(), deadline_ms: Agent::DEADLINE }
    }

    #[test]
    fn usual_options_are_accepted() {
        let vmware = [
            ("ip", "vc.example.com"),
            ("username", "CORP\\fencer"),
            ("plug", "db 1"),
            ("ssl_insecure", "1"),
        ];
        assert_eq!(agent("fence_vmware_rest", &vmware).mistakes_as_fence(), [""; 0]);
        for name in ["aws-vpc-move-ip", "ocf:heartbeat:IPaddr2", "ocf:conclave:mine"] {
            assert_eq!(
                agent(name, &[("routing_table", "rtb-1,rtb-2")]).mistakes_as_address(),
                [""; 0]
            );
        }
    }

    #[test]
    fn cluster_file_can_choose_no_program_and_hold_no_secret() {
        let options = [
            ("password", "hunter2"),
            ("secret-key", "hunter2"),
            ("ipmitool_path", "/bin/sh"),
            ("password-script", "id"),
            ("awscli", "id"),
            ("gcloud", "id"),
            ("runonfail", "id"),
            ("boto3_debug", "1"),
            ("username", "a -oProxyCommand=hunter2"),
            ("Action", "on"),
            ("missing_as_off", "1"),
            ("ip", "a exec hunter2"),
            ("ip", "$(hunter2)"),
            ("plug", "a\naction=hunter2"),
        ];
        for option in options {
            let all = [
                agent("fence_x", &[option]).mistakes_as_fence(),
                agent("IPaddr2", &[option]).mistakes_as_address(),
            ];
            assert!(all.iter().all(|it| it.len() == 1 && !it[0].contains("hunter2")), "{all:?}");
        }
        for name in ["anything", "ocf:pacemaker:ping", "ocf:conclave:../x", "fence_../x"] {
            assert_eq!(
                [
                    agent(name, &[]).mistakes_as_address().len(),
                    agent(name, &[]).mistakes_as_fence().len()
                ],
                [1, 1]
            );
        }
    }

    #[test]
    fn off_is_believed_only_from_an_agent_that_has_reported_on_since_it_was_last_wrong() {
        let (own, other) = (agent("fence_x", &[("plug", "a")]), agent("fence_x", &[("plug", "b")]));
        let mut audit = None;
        for (found, is_running, is_usable) in [
            (Ok(Power::Off), false, false),
            (Ok(Power::On), true, true),
            (Err("no answer".to_owned()), true, false),
            (Ok(Power::Off), false, true),
            (Ok(Power::Off), true, false),
            (Err("no answer".to_owned()), false, false),
            (Ok(Power::Off), false, false),
            (Ok(Power::On), false, true),
        ] {
            let next = PowerAudit::after(audit.as_ref(), &own, found.clone(), is_running);
            assert_eq!(next.is_usable(), is_usable, "{audit:?} and {found:?}");
            audit = Some(next);
        }
        assert!(!PowerAudit::after(audit.as_ref(), &other, Ok(Power::Off), false).is_usable());
        for vague in
            ["fence_vmware_rest", "fence_nutanix_ahv", "fence_ovm"].map(|it| agent(it, &[]))
        {
            let on = PowerAudit::after(None, &vague, Ok(Power::On), true);
            assert!(!PowerAudit::after(Some(&on), &vague, Ok(Power::Off), false).is_usable());
        }
    }
}
