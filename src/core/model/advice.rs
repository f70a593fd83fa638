//! A remedy as data: its sentences, and the action that each of them asks for. [`Action::row`] spells every command.

use std::{borrow::Cow, fmt, mem::discriminant};

use super::{ClusterName, Discard, ServerName};

/// The work of the managers for which an operator waits.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Goal {
    /// The next probes or votes decide.
    Check,
    Failover,
    Start,
    Rejoin,
    /// Errant transactions are read and saved.
    Examine,
    /// Errant transactions that change no data are made known to the primary.
    Resolve,
    Copy,
    Replicate,
    /// The server becomes writable.
    Open,
    /// The server becomes read-only.
    Close,
    /// Waiting commits are released.
    Release,
    MoveVip,
    Compare,
    EndInterval,
    /// Any other repair task.
    Repair,
}

impl Goal {
    /// The stable code, the work after "The managers are", and the work after "the managers".
    #[rustfmt::skip]
    pub fn row(self) -> (&'static str, &'static str, &'static str) {
        match self {
            Self::Check => ("check", "checking SERVER", "go on with SERVER"),
            Self::Failover => ("failover", "replacing SERVER", "replace SERVER"),
            Self::Start => ("start", "starting SERVER", "start SERVER and take it back"),
            Self::Rejoin => ("rejoin", "taking SERVER back", "take SERVER back"),
            Self::Examine => ("examine", "examining the transactions of SERVER", "examine the transactions of SERVER"),
            Self::Resolve => ("resolve", "resolving these transactions, which change no data", "resolve these transactions"),
            Self::Copy => ("copy", "replacing the data of SERVER with a copy", "replace the data of SERVER with a copy"),
            Self::Replicate => ("replicate", "starting replication on SERVER", "start replication on SERVER"),
            Self::Open => ("open", "making SERVER writable", "make SERVER writable"),
            Self::Close => ("close", "making SERVER read-only", "make SERVER read-only"),
            Self::Release => ("release", "releasing the waiting commits", "release the waiting commits"),
            Self::MoveVip => ("move_vip", "moving the VIP", "move the VIP"),
            Self::Compare => ("compare", "comparing the rows of SERVER", "compare the rows of SERVER"),
            Self::EndInterval => ("end_interval", "ending the last-failover interval", "end the last-failover interval"),
            Self::Repair => ("repair", "working on SERVER", "go on with SERVER"),
        }
    }
}

/// The options of a `conclave failover`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Failover {
    pub ignores_interval: bool,
    pub asserts_death: bool,
    pub accepts_loss: bool,
}

impl Failover {
    pub const PLAIN: Self =
        Self { ignores_interval: false, asserts_death: false, accepts_loss: false };
    /// For a primary whose host is lost with acknowledged writes.
    pub const AT_A_LOSS: Self = Self { asserts_death: true, accepts_loss: true, ..Self::PLAIN };
}

/// One thing to do. It concerns the cluster, or the server of its sentence.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Action {
    Wait(Goal),
    /// Work that only the sentence describes.
    Repair,
    RepairNetwork,
    BringHostBack,
    StartMysqld,
    StopMysqld,
    KillMysqld,
    RestartMysqld,
    /// Statements for the server, as they are printed.
    Sql(String),
    /// A command line for a host, as it is printed.
    Shell(String),
    /// The arguments of a `conclave` command that changes nothing.
    Look(&'static str),
    Abandon,
    Accept,
    Adopt,
    Drain,
    EndInterval,
    Failover(Failover),
    /// With the managers' account, if it is known.
    Grants(Option<String>),
    Harden,
    HardenGtids,
    InjectEmpty,
    /// A failover to the server.
    Promote(Failover),
    Protect,
    Proxy,
    Rejoin(Discard),
    RemoveCluster,
    RemoveServer,
    /// With the lost host.
    ReplaceHost(String),
    Restart,
    Resume,
    Switchover,
    TakeOver,
    Undrain,
    Verify,
}

impl Action {
    /// The stable code, and the arguments of `conclave`. They are empty for any other action.
    fn row(&self) -> (&'static str, &'static str) {
        match self {
            Self::Wait(_) => ("wait", ""),
            Self::Repair => ("repair", ""),
            Self::RepairNetwork => ("repair_network", ""),
            Self::BringHostBack => ("bring_host_back", ""),
            Self::StartMysqld => ("start_mysqld", ""),
            Self::StopMysqld => ("stop_mysqld", ""),
            Self::KillMysqld => ("kill_mysqld", ""),
            Self::RestartMysqld => ("restart_mysqld", ""),
            Self::Sql(_) => ("sql", ""),
            Self::Shell(_) => ("shell", ""),
            Self::Look(arguments) => ("look", arguments),
            Self::Abandon => ("abandon", "abandon CLUSTER"),
            Self::Accept => ("accept", "server accept CLUSTER SERVER"),
            Self::Adopt => ("adopt", "cluster adopt CLUSTER"),
            Self::Drain => ("drain", "drain CLUSTER SERVER"),
            Self::EndInterval => ("end_interval", "cluster end-interval CLUSTER"),
            Self::Failover(_) => ("failover", "failover CLUSTER"),
            Self::Grants(_) => ("look", "grants"),
            Self::Harden => ("harden", "cluster harden CLUSTER --apply"),
            Self::HardenGtids => ("harden", "cluster harden CLUSTER --apply --gtids"),
            Self::InjectEmpty => ("inject_empty", "errant CLUSTER --inject-empty --yes"),
            Self::Promote(_) => ("failover", "failover CLUSTER --to SERVER"),
            Self::Protect => ("protect", "cluster protect CLUSTER"),
            Self::Proxy => ("proxy", "proxy CLUSTER"),
            Self::Rejoin(Discard::Nothing) => ("rejoin", "rejoin CLUSTER SERVER"),
            Self::Rejoin(Discard::Proved) => ("rejoin", "rejoin CLUSTER SERVER --discard-proved"),
            Self::Rejoin(Discard::All) => ("rejoin", "rejoin CLUSTER SERVER --discard-all"),
            Self::RemoveCluster => ("remove_cluster", "cluster remove CLUSTER"),
            Self::RemoveServer => ("remove_server", "server remove CLUSTER SERVER"),
            Self::ReplaceHost(_) => ("replace_host", "host replace"),
            Self::Restart => ("restart", "cluster restart CLUSTER"),
            Self::Resume => ("resume", "resume CLUSTER"),
            Self::Switchover => ("switchover", "switchover CLUSTER"),
            Self::TakeOver => ("take_over", "cluster take-over CLUSTER"),
            Self::Undrain => ("undrain", "undrain CLUSTER SERVER"),
            Self::Verify => ("verify", "verify CLUSTER"),
        }
    }

    /// The stable name in JSON documents.
    pub fn code(&self) -> &'static str {
        self.row().0
    }

    /// Whether an operator would type something.
    pub fn is_command(&self) -> bool {
        !matches!(self, Self::Wait(_) | Self::Repair | Self::RepairNetwork | Self::BringHostBack)
    }

    fn flags(&self) -> Vec<&str> {
        let it = match self {
            Self::Failover(it) | Self::Promote(it) => it,
            Self::Grants(Some(account)) => return vec!["--user", account],
            Self::ReplaceHost(host) => return vec![host],
            _ => return Vec::new(),
        };
        let flags = [
            (it.ignores_interval, "--ignore-last-failover"),
            (it.asserts_death, "--old-primary-is-dead"),
            (it.accepts_loss, "--accept-loss"),
        ];
        flags.into_iter().filter(|it| it.0).map(|it| it.1).collect()
    }
}

/// The condition of an action.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum When {
    Now,
    /// It needs an operator's judgement, which its sentence describes.
    Chosen,
    /// The last resort, if a server is permanently lost.
    Lost,
}

impl When {
    /// The stable name in JSON documents.
    pub fn code(self) -> &'static str {
        match self {
            Self::Now => "now",
            Self::Chosen => "chosen",
            Self::Lost => "lost",
        }
    }
}

/// An action with the real names.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Step {
    pub when: When,
    pub action: Action,
    pub server: Option<ServerName>,
    /// The arguments of `conclave`; empty for any other action.
    pub arguments: Vec<String>,
}

impl Step {
    /// The text to type, if the action has one.
    pub fn command(&self) -> Option<String> {
        match &self.action {
            Action::Sql(text) | Action::Shell(text) => Some(text.clone()),
            _ if self.arguments.is_empty() => None,
            _ => Some(format!("conclave {}", self.arguments.join(" "))),
        }
    }
}

#[derive(Clone, Debug, PartialEq, Eq)]
struct Part {
    /// `{}` stands for the action's command, and `CLUSTER` and `SERVER` for the names.
    words: Cow<'static, str>,
    /// The words are a user's or a server's, and have no placeholders.
    is_quoted: bool,
    order: Option<(When, Action)>,
    server: Option<ServerName>,
}

impl Part {
    fn fill(&self, words: &str, cluster: &ClusterName) -> String {
        let server = self.server.as_ref().map_or("SERVER", ServerName::as_str);
        // One pass, because a name may itself contain a placeholder.
        let parts = words.split("CLUSTER").map(|it| it.replace("SERVER", server));
        parts.collect::<Vec<_>>().join(cluster.as_str())
    }

    fn step(&self, cluster: &ClusterName) -> Option<Step> {
        let (when, action) = self.order.clone()?;
        let words = action.row().1.split_whitespace().map(|it| self.fill(it, cluster));
        let arguments = words.chain(action.flags().into_iter().map(Into::into)).collect();
        Some(Step { when, action, server: self.server.clone(), arguments })
    }

    fn text(&self, cluster: &ClusterName) -> String {
        if self.is_quoted {
            return self.words.to_string();
        }
        let command = self.step(cluster).and_then(|it| it.command()).unwrap_or_default();
        let parts = self.words.split("{}").map(|it| self.fill(it, cluster));
        parts.collect::<Vec<_>>().join(&format!("`{command}`"))
    }
}

/// What to do about a problem or a refusal. [`fmt::Display`] keeps the placeholders, as the manual does.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Advice(Vec<Part>);

/// Advice that begins with an action without a condition.
pub fn now(action: Action, words: impl Into<Cow<'static, str>>) -> Advice {
    Advice::default().and(action, words)
}

/// Advice that begins with an action which needs a judgement.
pub fn chosen(action: Action, words: impl Into<Cow<'static, str>>) -> Advice {
    Advice::default().or(action, words)
}

/// The advice while the managers are at work.
pub fn wait(goal: Goal) -> Advice {
    let is_open = matches!(goal, Goal::Check | Goal::Examine | Goal::Close | Goal::Repair);
    let (work, yet) = (goal.row().1, if is_open { " yet" } else { "" });
    now(Action::Wait(goal), format!("The managers are {work}. No command is needed{yet}."))
}

impl Advice {
    fn with(mut self, order: Option<(When, Action)>, words: Cow<'static, str>) -> Self {
        self.0.push(Part { words, is_quoted: false, order, server: None });
        self
    }

    /// Adds an action without a condition.
    pub fn and(self, action: Action, words: impl Into<Cow<'static, str>>) -> Self {
        self.with(Some((When::Now, action)), words.into())
    }

    /// Adds an action that needs a judgement.
    pub fn or(self, action: Action, words: impl Into<Cow<'static, str>>) -> Self {
        self.with(Some((When::Chosen, action)), words.into())
    }

    /// Adds a last resort.
    pub fn last(self, action: Action, words: impl Into<Cow<'static, str>>) -> Self {
        self.with(Some((When::Lost, action)), words.into())
    }

    /// Adds words that ask for nothing.
    pub fn say(self, words: impl Into<Cow<'static, str>>) -> Self {
        self.with(None, words.into())
    }

    /// Adds a user's or a server's words as they are.
    pub fn quote(mut self, words: String) -> Self {
        self.0.push(Part { words: words.into(), is_quoted: true, order: None, server: None });
        self
    }

    /// Adds other advice.
    pub fn then(mut self, other: Self) -> Self {
        self.0.extend(other.0);
        self
    }

    /// Names the server of each sentence that has none yet.
    pub fn on<'a>(mut self, server: impl Into<Option<&'a ServerName>>) -> Self {
        let server = server.into();
        let unnamed = self.0.iter_mut().filter(|it| it.server.is_none());
        unnamed.for_each(|it| it.server = server.cloned());
        self
    }

    /// Puts this action in the place of each one of its kind, for the sake of its options.
    pub fn with_options(mut self, action: Action) -> Self {
        let all = self.0.iter_mut().filter_map(|it| it.order.as_mut());
        for (_, it) in all.filter(|it| discriminant(&it.1) == discriminant(&action)) {
            it.clone_from(&action);
        }
        self
    }

    /// The actions, in the order of the text.
    pub fn actions(&self) -> impl Iterator<Item = &Action> {
        self.0.iter().filter_map(|it| Some(&it.order.as_ref()?.1))
    }

    /// Whether it asks for a command.
    pub fn has_command(&self) -> bool {
        self.actions().any(Action::is_command)
    }

    /// Whether it asks for nothing but patience.
    pub fn is_wait(&self) -> bool {
        self.actions().all(|it| matches!(it, Action::Wait(_)))
    }

    /// The actions with the real names.
    pub fn steps(&self, cluster: &ClusterName) -> Vec<Step> {
        self.0.iter().filter_map(|it| it.step(cluster)).collect()
    }

    /// The sentences with the real names.
    pub fn text(&self, cluster: &ClusterName) -> String {
        self.0.iter().map(|it| it.text(cluster)).collect::<Vec<_>>().join(" ")
    }
}

impl From<&'static str> for Advice {
    /// Work without a command.
    fn from(words: &'static str) -> Self {
        now(Action::Repair, words)
    }
}

impl fmt::Display for Advice {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.text(&"CLUSTER".into()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::model::{Note, Problem, Refusal};

    #[test]
    fn names_statements_and_quotations_keep_every_character() {
        let statement = "DROP USER `SERVER`@`{}`";
        let advice = now(Action::Drain, "Run {}.")
            .or(Action::Sql(statement.into()), "Or run {} on SERVER:")
            .quote("CLUSTER {}".into())
            .on(&ServerName::from("CLUSTER1"));
        let cluster = "MY_SERVER".into();
        assert_eq!(
            advice.text(&cluster),
            format!(
                "Run `conclave drain MY_SERVER CLUSTER1`. Or run `{statement}` on CLUSTER1: CLUSTER {{}}"
            )
        );
        let steps = advice.steps(&cluster);
        assert_eq!(steps[0].arguments, ["drain", "MY_SERVER", "CLUSTER1"]);
        assert_eq!((steps[1].when, steps[1].command().unwrap()), (When::Chosen, statement.into()));
    }

    #[test]
    fn each_command_in_a_remedy_is_an_action_and_each_server_has_a_name() {
        let problems = Problem::examples().into_iter().map(|it| it.remedy().on(it.server()));
        let refusals = Refusal::examples().into_iter().map(|it| it.remedy().on(it.server()));
        let notes = Note::examples().into_iter().map(|it| it.remedy().on(it.server()));
        for advice in problems.chain(refusals).chain(notes) {
            let text = advice.text(&"app1".into());
            assert!(!text.contains("SERVER") && !text.contains("``"), "{text}");
            for part in &advice.0 {
                let words = part.words.to_lowercase();
                assert!(!words.contains("run `") && !words.contains("`conclave "), "{text}");
                let is_typed = part.order.as_ref().is_some_and(|it| it.1.is_command());
                assert!(is_typed || !words.contains("start mysqld"), "{text}");
            }
        }
    }
}
