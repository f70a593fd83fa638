//! Reads and writes a server's `fence` table, and the agent of a VIP.

use std::collections::BTreeMap;

use conclave_core::model::{Agent, Millis};

use super::reader::Section;

/// The keys of a `fence` table.
#[derive(Clone, Default)]
pub(super) struct Fence {
    agent: Option<String>,
    options: BTreeMap<String, String>,
    secrets: BTreeMap<String, String>,
    deadline_ms: Option<u64>,
}

pub(super) fn fence(owner: &Section<'_, '_>) -> Option<Fence> {
    let section = owner.section("fence")?;
    let found = Fence {
        agent: section.text_or_empty("agent"),
        options: section.scalars("options"),
        secrets: section.scalars("secrets"),
        deadline_ms: section.number("deadline_ms", 1000, 600_000),
    };
    section.finish();
    Some(found)
}

/// A server's agent. Its own keys and options override those of `[defaults]`, unless it names another agent: the
/// defaults then do not apply.
pub(super) fn of_server(
    section: &Section<'_, '_>,
    own: Option<Fence>,
    defaults: Option<&Fence>,
) -> Option<Agent> {
    let is_own = own.is_some();
    let own = own.unwrap_or_default();
    let applies = |it: &&Fence| own.agent.is_none() || it.agent.is_none() || it.agent == own.agent;
    let mut common = defaults.filter(applies).cloned().unwrap_or_default();
    let name = own.agent.or(common.agent);
    if is_own && name.is_none() {
        section.blame(
            "fence",
            "fence needs an agent, such as agent = \"fence_ipmilan\"; set it here or in [defaults]",
        );
    }
    common.options.extend(own.options);
    common.secrets.extend(own.secrets);
    if name.as_deref() == Some("fence_vmware") && !common.secrets.is_empty() {
        section.blame(
            "fence",
            "fence_vmware shows its password in the process list; use fence_vmware_rest or fence_vmware_soap",
        );
    }
    Some(Agent {
        name: name.filter(|it| !it.is_empty())?,
        options: common.options,
        secrets: common.secrets,
        deadline_ms: own.deadline_ms.or(common.deadline_ms).map_or(Agent::DEADLINE, Millis),
    })
}

pub(super) fn of_vip(section: &Section<'_, '_>) -> Option<Box<Agent>> {
    let (name, options) = (section.text("agent"), section.scalars("options"));
    let deadline_ms = section.number("deadline_ms", 1000, 600_000).map_or(Agent::DEADLINE, Millis);
    if let Some(key) =
        ["options", "deadline_ms"].into_iter().find(|key| section.has(key) && !section.has("agent"))
    {
        section.blame(key, format!("{key} applies only to a VIP that has the key agent"));
    }
    Some(Box::new(Agent { name: name?, options, secrets: BTreeMap::new(), deadline_ms }))
}

/// The agent's keys.
pub(super) fn to_table(agent: &Agent) -> toml_edit::Table {
    super::writer::table! {
        agent: agent.name,
        options: Some(&agent.options).filter(|it| !it.is_empty()),
        secrets: Some(&agent.secrets).filter(|it| !it.is_empty()),
        deadline_ms: agent.deadline_ms.0,
    }
}

#[cfg(test)]
mod tests {
    use crate::config::cluster::{parse, to_toml};

    const FILE: &str = r#"
        name = "a"
        mode = "fenced"
        admin_account = "a"
        [defaults]
        rack = "r"
        replication_account = "r"
        fence = { agent = "fence_ipmilan", options = { lanplus = true, ipport = 623 }, secrets = { password = "ipmi" } }
        [[server]]
        name = "db1"
        host = "a"
        fence.options.ip = "192.0.2.1"
        [[server]]
        name = "db2"
        host = "b"
        fence = { agent = "fence_aws", options = { plug = "i-1" } }
        [[server]]
        name = "db3"
        host = "c"
        fence.agent = ""
        [vip.writer]
        address = "192.0.2.9/32"
        interface = "eth0"
        agent = "aws-vpc-move-ip"
        options = { routing_table = "rtb-1" }"#;

    #[test]
    fn server_inherits_the_options_of_the_same_agent_only_and_all_is_written_back() {
        let definition = parse("f", FILE).unwrap();
        let agents = definition.policy.fence_agents.values();
        let found: Vec<String> =
            agents.map(|it| format!("{} {:?} {:?}", it.name, it.options, it.secrets)).collect();
        let ipmi = r#"fence_ipmilan {"ip": "192.0.2.1", "ipport": "623", "lanplus": "true"} {"password": "ipmi"}"#;
        assert_eq!(found, [ipmi, r#"fence_aws {"plug": "i-1"} {}"#]);
        assert_eq!(parse("f", &to_toml(&definition)).unwrap(), definition);
    }

    #[test]
    fn server_without_an_agent_and_an_agent_without_ssh_are_pointed_out() {
        let notes =
            |text: &str| crate::api::advice::on_definition(&parse("f", text).unwrap()).join("\n");
        let fenced = notes(FILE);
        assert!(
            fenced.contains("no fence agent: db3")
                && fenced.contains("the host of these servers: db1, db2"),
            "{fenced}"
        );
        assert!(
            notes(&FILE.replace("\"fenced\"", "\"quorum\"")).contains("neither check nor call")
        );
    }

    #[test]
    fn agent_that_would_power_off_two_servers_or_holds_a_password_is_refused() {
        for (from, to, wanted) in [
            (
                "fence.agent = \"\"",
                "fence.options.ip = \"192.0.2.1\"",
                "the same options as on db1",
            ),
            ("host = \"c\"", "host = \"a\"\nport = 3307", "would also power off db3"),
            (
                "ipport = 623",
                "password = \"hunter2\"",
                "is a secret; write secrets = { password = \"NAME\" }",
            ),
            (
                "ipport = 623",
                "password = [\"hunter2\"]",
                "must be a string, a whole number, true or false",
            ),
            ("fence_ipmilan", "fence_vmware", "shows its password in the process list"),
            ("agent = \"aws-vpc-move-ip\"", "", "only to a VIP that has the key agent"),
        ] {
            let said = parse("f", &FILE.replace(from, to)).unwrap_err().to_string();
            assert!(said.contains(wanted) && !said.contains("hunter2"), "{said}");
        }
    }
}
