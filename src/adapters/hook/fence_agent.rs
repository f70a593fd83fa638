//! Calls ClusterLabs' fence agents. An agent reads `NAME=VALUE` lines from its standard input, so no secret is an argument.

use std::path::Path;

use conclave_core::{
    model::{Agent, ClusterName, Mono, Power},
    ports::{Clock, HookEnd, HookOrder, PortError, Trouble},
};
use secrecy::ExposeSecret;

use super::{End, HookPort, Run, Told, agent_tool, quoted, succeed};
use crate::clock::SystemClock;

/// The folder of the distributions' fence agents.
const INSTALLED: &str = "/usr/sbin";

/// The exit status of `action=status` for a host without power.
const IS_OFF: i32 = 2;

impl HookPort {
    /// Asks the agent whether its host has power. That changes nothing.
    ///
    /// # Errors
    /// The agent is missing, has failed, or has ignored an option.
    pub(crate) async fn power_status(
        &self,
        cluster: &ClusterName,
        agent: &Agent,
    ) -> Result<Power, String> {
        let run = Run { is_quiet: true, ..self.agent_run(agent, agent.name.clone()) };
        let deadline = SystemClock.now().plus(agent.deadline_ms);
        self.ask_power(&run, cluster, agent, deadline)
            .await
            .map(|(power, _)| power)
            .map_err(|error| error.to_string())
    }

    /// Powers the host off, and succeeds only if a second call of the agent then reports it as off.
    pub(super) async fn power_off(
        &self,
        order: &HookOrder,
        agent: &Agent,
        deadline: Mono,
    ) -> Result<HookEnd, PortError> {
        let label =
            format!("{} step {}: {} for {}", order.cluster, order.step, agent.name, order.call.old);
        let run = Run { subject: agent.name.clone(), ..self.agent_run(agent, label) };
        let switched =
            succeed(&run, self.act(&run, &order.cluster, (agent, "off"), deadline).await?, &[0])?;
        if agent.is_for_vmware() && switched.text.contains("Already OFF") {
            let why = format!(
                "{} found the machine off, but reports a suspended machine as off too",
                agent.name
            );
            return Err(PortError::not_done(Trouble::Answered, why));
        }
        let unproved = |why: String| {
            PortError::unknown(
                Trouble::Answered,
                format!("the host was told to power off, but {why}"),
            )
        };
        match self.ask_power(&run, &order.cluster, agent, deadline).await {
            Ok((Power::Off, text)) => {
                Ok(HookEnd { status: 0, text: format!("{}\n{text}", switched.text) })
            }
            Ok((Power::On, _)) => Err(unproved(format!("{} still reports it as on", agent.name))),
            Err(error) => Err(unproved(format!("its status is unknown: {error}"))),
        }
    }

    async fn ask_power(
        &self,
        run: &Run<'_>,
        cluster: &ClusterName,
        agent: &Agent,
        deadline: Mono,
    ) -> Result<(Power, String), PortError> {
        let end = self.act(run, cluster, (agent, "status"), deadline).await?;
        // An agent only warns of a misspelt option, and then acts on a default target.
        if let Some(line) = end.text.lines().find(|line| line.contains("Parse error")) {
            return Err(PortError::not_done(
                Trouble::Answered,
                format!("{} ignores an option{}", agent.name, quoted(line)),
            ));
        }
        let end = succeed(run, end, &[0, IS_OFF])?;
        Ok((if i32::from(end.status) == IS_OFF { Power::Off } else { Power::On }, end.text))
    }

    /// A file in the hooks directory takes the place of the installed agent.
    fn agent_run<'a>(&self, agent: &'a Agent, label: String) -> Run<'a> {
        let own = Some(self.dir.join(&agent.name)).filter(|path| path.exists());
        let program = own.unwrap_or_else(|| Path::new(INSTALLED).join(&agent.name));
        Run { program: Some(program), ..Run::new(&agent.name, label, agent.deadline_ms) }
    }

    async fn act(
        &self,
        run: &Run<'_>,
        cluster: &ClusterName,
        (agent, action): (&Agent, &str),
        deadline: Mono,
    ) -> Result<End, PortError> {
        let local = |why: String| PortError::not_done(Trouble::Local, why);
        if !run.program.as_deref().is_some_and(Path::exists) {
            return Err(local(format!(
                "{} is not installed; install the package fence-agents on every manager",
                agent.name
            )));
        }
        let told = self.told_to_agent(cluster, agent, action).map_err(local)?;
        self.run(run, &told, deadline).await
    }

    fn told_to_agent(
        &self,
        cluster: &ClusterName,
        agent: &Agent,
        action: &str,
    ) -> Result<Told, String> {
        // Python's warnings would hide the agent's own error in status.
        let mut told = Told {
            environment: vec![("PYTHONWARNINGS".into(), "ignore".into())],
            ..Told::default()
        };
        // Agents take many flags as set whatever their value is, `ssl_insecure` among them.
        let options = agent.options.iter().filter(|(_, value)| *value != "false");
        let mut input: String = options
            .map(|(key, value)| line(key, if value == "true" { "1" } else { value }))
            .collect();
        let mut secrets = Vec::new();
        for (key, section) in &agent.secrets {
            let lacking =
                |why: &str| format!("the password in [fence.{section}] of the secrets file {why}");
            let secret = self
                .secrets
                .fence_password(cluster, section)
                .ok_or_else(|| lacking("is missing"))?;
            let value = secret.expose_secret();
            if value.contains(['\n', '\r']) {
                return Err(lacking("must be one line"));
            }
            secrets.push((key.clone(), value.to_owned()));
            told.secrets.push(secret);
        }
        let script = std::fs::read_to_string(self.dir.join(&agent.name)).unwrap_or_default();
        let replacing =
            agent_tool::divert((agent.name.as_str(), script.as_str()), &mut secrets, &mut told)?;
        input.extend(secrets.iter().chain(&replacing).map(|(key, value)| line(key, value)));
        told.input = Some((input + &line("action", action)).into());
        Ok(told)
    }
}

/// An agent strips white space, and then one pair of quotes.
fn line(key: &str, value: &str) -> String {
    let quote = if value.trim() != value || value.starts_with('"') { "\"" } else { "" };
    format!("{key}={quote}{value}{quote}\n")
}
