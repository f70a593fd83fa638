//! Some fence agents give their secrets to `ipmitool` or to Net-SNMP's tools as arguments. Such an agent gets no secret,
//! and runs Conclave's program in place of its tool. That program then starts the tool, which finds the secrets in its
//! environment or in a private file.
//!
//! **Source:** `fence_ipmilan.py` and `fencing_snmp.py` of fence-agents 4, ipmitool(1) and snmp.conf(5).

use std::{
    env::var_os,
    ffi::OsString,
    fs,
    os::unix::{ffi::OsStringExt, fs::PermissionsExt, process::CommandExt},
    process::{Command, ExitCode},
};

use super::Told;

const IPMI_AGENTS: [&str; 7] = [
    "fence_ipmilan",
    "fence_ipmilanplus",
    "fence_idrac",
    "fence_ilo3",
    "fence_ilo4",
    "fence_ilo5",
    "fence_imm",
];

/// Those whose names do not end in `_snmp`.
const SNMP_AGENTS: [&str; 7] = [
    "fence_cisco_mds",
    "fence_emerson",
    "fence_ibmblade",
    "fence_ifmib",
    "fence_intelmodular",
    "fence_ipdu",
    "fence_lindypdu",
];

/// With one of these variables, Conclave's program only starts the tool.
const IPMI_PASSWORD: &str = "CONCLAVE_IPMITOOL_PASSWORD";
const IPMI_KG: &str = "CONCLAVE_IPMITOOL_KG";
const SNMP_DIR: &str = "CONCLAVE_SNMP_DIR";

/// An SNMP agent gets this value for each secret, because it chooses its other options by the secrets that it has.
const PLACEHOLDER: &str = "CONCLAVE_HIDDEN";

/// Takes the secrets that the agent would give to its tool out of `secrets`. Returns the options that replace them.
/// `script` is the text of a wrapper, or of an agent's copy. It counts as each agent that it names outside its comments.
pub(super) fn divert(
    (name, script): (&str, &str),
    secrets: &mut Vec<(String, String)>,
    told: &mut Told,
) -> Result<Vec<(String, String)>, String> {
    let code = script.lines().filter(|line| !line.trim_start().starts_with('#'));
    let words = code.flat_map(|line| line.split(|it: char| !it.is_alphanumeric() && it != '_'));
    let names: Vec<&str> = words.filter(|it| it.starts_with("fenc")).chain([name]).collect();
    let has = |key: &str| secrets.iter().any(|(own, _)| own.replace('-', "_") == key);
    let is_ipmi = names.iter().any(|it| IPMI_AGENTS.contains(it)) || has("hexadecimal_kg");
    let is_snmp = names.iter().any(|it| it.ends_with("_snmp") || SNMP_AGENTS.contains(it))
        || has("community")
        || has("snmp_priv_passwd");
    // This path stays valid when an upgrade replaces the program's file.
    let program = format!("/proc/{}/exe", std::process::id());
    let (mut options, mut snmp_conf) = (Vec::new(), String::new());
    for (key, value) in std::mem::take(secrets) {
        let (variable, directive) = match key.replace('-', "_").as_str() {
            "password" | "passwd" => (Some(IPMI_PASSWORD), Some("defAuthPassphrase")),
            "hexadecimal_kg" if kg(&value).is_none() => {
                return Err(
                    "hexadecimal_kg must be hexadecimal, and only its last bytes may be 00. \
                            ipmitool takes any other key only as an argument, which every user of \
                            the host can read"
                        .into(),
                );
            }
            "hexadecimal_kg" => (Some(IPMI_KG), None),
            "community" => (None, Some("defCommunity")),
            "snmp_priv_passwd" => (None, Some("defPrivPassphrase")),
            _ => (None, None),
        };
        if let Some(variable) = variable.filter(|_| is_ipmi) {
            options = vec![("ipmitool_path".to_owned(), program.clone())];
            told.environment.push((variable.to_owned(), value));
        } else if let Some(directive) = directive.filter(|_| is_snmp) {
            let value = value.replace('\\', "\\\\").replace('"', "\\\"");
            snmp_conf += &format!("{directive} \"{value}\"\n");
            options.push((key, PLACEHOLDER.to_owned()));
        } else {
            secrets.push((key, value));
        }
    }
    if !snmp_conf.is_empty() {
        let tools = ["snmpget", "snmpset", "snmpwalk"];
        options.extend(tools.map(|tool| (format!("{tool}_path"), format!("{program} {tool}"))));
        let dir = private_dir(&snmp_conf).map_err(|error| format!("write snmp.conf: {error}"))?;
        told.environment.push((SNMP_DIR.to_owned(), dir.path().display().to_string()));
        told.private_dir = Some(dir);
    }
    Ok(options)
}

/// A directory with `snmp.conf`. It is in memory if possible, because the disk may be full.
fn private_dir(snmp_conf: &str) -> std::io::Result<tempfile::TempDir> {
    let mut builder = tempfile::Builder::new();
    builder.prefix("conclave-snmp.").permissions(fs::Permissions::from_mode(0o700));
    let dir = builder.tempdir_in("/dev/shm").or_else(|_| builder.tempdir())?;
    fs::write(dir.path().join("snmp.conf"), snmp_conf)?;
    Ok(dir)
}

/// The bytes of a Kg key; `None`: the environment cannot hold them. `ipmitool` pads a key with zeros.
fn kg(hexadecimal: &str) -> Option<Vec<u8>> {
    let pairs = hexadecimal.trim_start_matches("0x").as_bytes().chunks(2);
    let byte = |pair: &[u8]| {
        u8::from_str_radix(str::from_utf8(pair).ok().filter(|it| it.len() == 2)?, 16).ok()
    };
    let mut bytes: Vec<u8> = pairs.map(byte).collect::<Option<_>>()?;
    bytes.truncate(bytes.iter().rposition(|byte| *byte != 0).map_or(0, |last| last + 1));
    (!bytes.contains(&0)).then_some(bytes)
}

/// Starts the tool. `None`: no fence agent has started this process.
pub(crate) fn run_as_agent_tool() -> Option<ExitCode> {
    let mut tool = tool(std::env::args_os().skip(1).collect(), |name| var_os(name))?;
    let error = tool.exec();
    eprintln!("cannot run {}: {error}", tool.get_program().display());
    Some(ExitCode::FAILURE)
}

fn tool(
    mut arguments: Vec<OsString>,
    variable: impl Fn(&str) -> Option<OsString>,
) -> Option<Command> {
    if let Some(dir) = variable(SNMP_DIR) {
        while let Some(at) = arguments.windows(2).position(|pair| pair[1] == PLACEHOLDER) {
            arguments.drain(at..at + 2);
        }
        let mut tool = Command::new(arguments.first()?);
        tool.args(&arguments[1..]).env("SNMPCONFPATH", format!("/etc/snmp:{}", dir.display()));
        return Some(tool);
    }
    let (password, key) = (variable(IPMI_PASSWORD), variable(IPMI_KG));
    password.as_ref().or(key.as_ref())?;
    let mut tool = Command::new("ipmitool");
    if let Some(password) = password {
        let is_empty_password = |pair: &[OsString]| pair[0] == "-P" && pair[1].is_empty();
        if let Some(at) = arguments.windows(2).position(is_empty_password) {
            arguments.splice(at..at + 2, ["-E".into()]);
        }
        tool.env("IPMITOOL_PASSWORD", password);
    }
    if let Some(key) = key.and_then(|key| kg(key.to_str()?)) {
        tool.arg("-K").env("IPMI_KGKEY", OsString::from_vec(key));
    }
    tool.args(arguments);
    Some(tool)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The options that the agent gets, and the tool that its arguments then start.
    fn start(name: &str, secrets: &[(&str, &str)], arguments: &str) -> (String, Command, Told) {
        let mut secrets = secrets.iter().map(|it| (it.0.into(), it.1.into())).collect();
        let mut told = Told::default();
        let options = divert((name, ""), &mut secrets, &mut told).unwrap();
        assert_eq!(secrets, []);
        let variable = |name: &str| {
            told.environment.iter().find(|it| it.0 == name).map(|it| OsString::from(&it.1))
        };
        let tool = tool(arguments.split(' ').map(OsString::from).collect(), variable).unwrap();
        (format!("{options:?}"), tool, told)
    }

    #[test]
    fn ipmitool_finds_the_password_and_the_kg_key_in_its_environment() {
        let secrets = [("password", "hunter2"), ("hexadecimal-kg", "6b670000")];
        let (options, tool, _) = start("fence_ilo4", &secrets, "-H a -P  chassis");
        assert!(options.starts_with("[(\"ipmitool_path\"") && !options.contains("6b67"));
        assert_eq!(Vec::from_iter(tool.get_args()), ["-K", "-H", "a", "-E", "chassis"]);
        assert_eq!(Vec::from_iter(tool.get_envs().filter_map(|it| it.1)), ["hunter2", "kg"]);
        assert_eq!([kg("6b0067"), kg("6b6"), kg("kg")], [None, None, None]);
    }

    #[test]
    fn wrapper_under_another_name_gets_no_password_that_its_agent_would_show() {
        let gets_password = |script: &str| {
            let mut secrets = vec![("password".to_owned(), "hunter2".to_owned())];
            divert(("fence_rack", script), &mut secrets, &mut Told::default()).unwrap();
            !secrets.is_empty()
        };
        assert!(!gets_password("#!/bin/sh\nexec /usr/sbin/fence_ipmilan"));
        assert!(!gets_password("from fencing_snmp import FencingSnmp"));
        assert!(gets_password("# Replaces fence_ipmilan.\nexec fence_ilo4_ssh"));
    }

    #[test]
    fn snmp_tool_finds_its_secrets_in_a_private_file_that_ends_with_the_call() {
        let secrets = [("community", "hunter\"2"), ("password", "hunter3")];
        let arguments = format!("snmpget -c {PLACEHOLDER} -A {PLACEHOLDER} -u a pdu");
        let (options, tool, told) = start("fence_apc_snmp", &secrets, &arguments);
        assert!(options.contains("/exe snmpset") && !options.contains("hunter"), "{options}");
        assert_eq!(tool.get_program(), "snmpget");
        assert_eq!(Vec::from_iter(tool.get_args()), ["-u", "a", "pdu"]);
        let dir = told.private_dir.as_ref().unwrap().path().to_owned();
        assert_eq!(dir.metadata().unwrap().permissions().mode() & 0o077, 0);
        assert_eq!(
            fs::read_to_string(dir.join("snmp.conf")).unwrap(),
            "defCommunity \"hunter\\\"2\"\ndefAuthPassphrase \"hunter3\"\n"
        );
        drop(told);
        assert!(!dir.exists());
    }
}
