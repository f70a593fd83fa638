//! The record of `conclave verify`: one pass that compares the replicas with the primary.

mod ages;
mod differences;

use std::{
    collections::{BTreeMap, BTreeSet},
    fmt,
};

use serde::{Deserialize, Serialize};

pub use self::{
    ages::Ages,
    differences::{Differences, Holder, Instance},
};
use super::{Actor, ServerName};

fn is_default<T: Default + PartialEq>(value: &T) -> bool {
    *value == T::default()
}

/// The part of a cluster that a pass compares. The default is all of it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Scope {
    pub server: Option<ServerName>,
    pub schema: Option<String>,
    /// A table or a view of `schema`.
    pub table: Option<String>,
}

/// The order of the variants is the order of a pass among objects of the same name.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum ObjectKind {
    Accounts,
    Schema,
    /// With its triggers and its rows.
    Table,
    View,
    Routine,
    Event,
}

/// A unit of the comparison. A pass takes objects of the same age in this type's order.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Object {
    /// Empty for the accounts.
    pub schema: String,
    /// Empty for the accounts and for a schema.
    pub name: String,
    pub kind: ObjectKind,
}

/// The reason why an object was not compared on a replica.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Omission {
    Filtered,
    Delayed,
    /// The table holds results of pt-table-checksum.
    Checksums,
    /// The table's engine keeps no rows of its own.
    Engine,
    /// An upgrade changes the privileges of accounts without the binlog.
    OtherRelease,
    /// The passwords of these accounts have different hashes, which different salts may explain.
    Salted(Vec<String>),
    /// One server has the values of these columns as a dump rounds them, so their last digits were not compared.
    Rounded(Vec<String>),
    /// From format 23: the replica lacks these columns, or has them in types without a common form.
    Columns(Vec<String>),
    /// From format 23: the object was created or rebuilt during the last sweep of the pass.
    New,
    NoKey,
    KeepsChanging,
    TooSlow,
    /// A server has answered with this error.
    Error(String),
}

/// The result for one object on one replica, unless the two are equal.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Found {
    /// Up to format 21: some of the keys of the differing rows.
    Rows(Vec<String>),
    /// Up to format 21: the differing parts of a table whose rows were not compared.
    Columns(Vec<String>),
    /// Up to format 21: the differing parts of the definition.
    Definition(Vec<String>),
    /// Only the primary has the object.
    Missing,
    /// Only the replica has it.
    Extra,
    Omitted(Omission),
    OtherRows(Differences),
    /// The definitions differ. With other columns, the rows were compared on the shared ones.
    OtherParts {
        parts: Differences,
        has_columns: bool,
        /// The replica lacks a column of the primary.
        lacks_columns: bool,
    },
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Finding {
    pub server: ServerName,
    pub object: Object,
    pub found: Found,
}

/// The reason why a replica takes no part in a pass, or no further part.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Absence {
    NoMember,
    Unreachable,
    NotReplicating,
    Behind,
    /// Its data was reloaded, restored or copied during the pass.
    Replaced,
    /// It, or the primary, has crashed with relaxed flushing during the pass.
    Crashed,
    Promoted,
    Failed(String),
}

/// The reason why a running pass reads nothing.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Wait {
    /// A failover, a switchover, a repair or a routine.
    OtherWork,
    Primary,
    Lag(ServerName),
    Server(ServerName, Absence),
}

/// One replica's share of a pass.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Part {
    pub uuid: Option<String>,
    pub absence: Option<Absence>,
    /// The codes of its [`super::MissingRows`] when it entered the pass. A clean pass clears only these.
    pub doubts: BTreeSet<String>,
    /// The number of its findings that are differences, and of the others.
    pub differences: u64,
    pub omissions: u64,
    /// An object with replicated rows was not compared.
    pub has_gap: bool,
    /// The same, although no setting of the operator explains it.
    pub has_fault: bool,
    pub has_filtered: bool,
    /// The number of its differences that concern no row.
    #[serde(default, skip_serializing_if = "is_default")]
    pub notes: u64,
    /// [`Pass::findings`] had no room for differing rows or for a gap.
    #[serde(default, skip_serializing_if = "is_default")]
    pub has_lost_findings: bool,
    /// The objects that are done.
    #[serde(default, skip_serializing_if = "Ages::is_empty")]
    pub done: Ages,
}

/// The place from which a pass goes on.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Cursor {
    pub object: Object,
    /// The last key that was compared; empty at the object's beginning.
    pub after: Vec<String>,
    /// The number of rows up to that key.
    pub rows: u64,
    /// A hash of the table's definition. A changed table is compared from its beginning.
    pub shape: u64,
    /// The replicas that were compared up to that key.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub servers: BTreeSet<ServerName>,
}

/// Neighbouring objects that are done on one replica.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Run {
    pub server: ServerName,
    pub from: Object,
    /// The first object after them.
    pub until: Option<Object>,
    /// Their rows could not be compared.
    pub has_gap: bool,
}

/// The work of a pass since its last record.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Progress {
    pub cursor: Option<Cursor>,
    pub runs: Vec<Run>,
    pub tally: Tally,
    pub findings: Vec<Finding>,
    /// The pass is complete.
    pub is_last: bool,
}

/// The progress of a pass. The bytes are the servers' estimates of the tables' sizes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Tally {
    pub done_bytes: u64,
    pub all_bytes: u64,
    pub done_tables: u64,
    pub all_tables: u64,
    pub rows: u64,
    /// The time of the pass without its waits.
    pub worked_ms: u64,
    /// From format 23: a hash of the listed objects, if each one that is done was compared as it is listed. Zero: not known.
    #[serde(default, skip_serializing_if = "is_default")]
    pub listing: u64,
}

/// The running pass, or the last one.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Pass {
    /// The time of the request, in milliseconds since 1970.
    pub id: u64,
    pub actor: Actor,
    pub scope: Scope,
    /// The most megabytes per second that it reads on each server; zero: no limit.
    pub rate: u32,
    pub primary: ServerName,
    pub replicas: BTreeMap<ServerName, Part>,
    /// The number of changes that the leaders have made. Each change names it, so a deposed leader's change is rejected.
    pub turn: u64,
    pub cursor: Option<Cursor>,
    pub tally: Tally,
    /// At most [`Pass::FINDINGS`] each of differing rows, differing definitions, gaps and intended omissions.
    pub findings: Vec<Finding>,
    pub wait: Option<Wait>,
    pub ended_ms: Option<u64>,
    /// The reason why it has ended early.
    pub error: Option<String>,
    /// It records a result for each table, as every pass does from format 22 on.
    #[serde(default, skip_serializing_if = "is_default")]
    pub is_by_table: bool,
    /// It has no fixed rate, and pauses as the servers' load demands.
    #[serde(default, skip_serializing_if = "is_default")]
    pub follows_load: bool,
    /// The entries of the policy's `verify_exclude` that apply to it.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub excluded: BTreeSet<String>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Verdict {
    Equal,
    Differs,
    /// No difference was found, but some rows were not compared.
    Incomplete,
}

/// The results of the passes for one server.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Compared {
    /// The end of its last pass over all schemas, in milliseconds since 1970, and the verdict.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub last: Option<(u64, Verdict)>,
    /// The objects that have differed, each with [`Finding::is_of_rows`].
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub differing: Vec<(Object, bool)>,
    /// More objects differ than the list holds. `true`: one of them in its rows.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub more: Option<bool>,
    /// The tables whose rows differ from the primary's, although this server is not in doubt: an operator has accepted it, or
    /// the primary was promoted with that difference.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub excused: BTreeSet<Object>,
    /// The epoch of the last whole pass in which it has been equal to another server.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub equal_in: Option<super::Epoch>,
    /// The beginning of the last pass over all schemas that has compared each object.
    #[serde(default, skip_serializing_if = "Ages::is_empty")]
    pub ages: Ages,
    /// The last differences that were found, also the accepted ones. At most twice [`Compared::OBJECTS`].
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub details: Vec<(Object, Found)>,
}

/// A change of a cluster's pass.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum PassChange {
    Begin(Box<Pass>),
    /// Begins a pass over one schema or table beside the running pass.
    BeginCheck(Box<Pass>),
    Rate {
        id: u64,
        rate: u32,
    },
    Stop {
        id: u64,
        why: String,
    },
    /// A change by the leader that runs the pass.
    Turn {
        id: u64,
        turn: u64,
        epoch: super::Epoch,
        step: Box<PassStep>,
    },
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum PassStep {
    /// Up to format 21. Without a cursor the pass is complete.
    Advance {
        cursor: Option<Cursor>,
        tally: Tally,
        findings: Vec<Finding>,
    },
    Wait(Option<Wait>),
    Leave(ServerName, Absence),
    /// The pass goes on against the new primary, which has been equal to the old one so far.
    Rebase,
    Progress(Progress),
    /// A replica whose absence is [`Absence::is_passing`] takes part again.
    Return(ServerName),
}

impl PassChange {
    /// Whether managers of format 22 lack it.
    pub(crate) fn names_more_omissions(&self) -> bool {
        let Self::Turn { step, .. } = self else { return false };
        matches!(&**step, PassStep::Progress(it)
            if it.tally.listing != 0 || it.findings.iter().any(|it| it.found.needs_format_23()))
    }
}

impl Object {
    /// The accounts, which come before all other objects.
    pub const FIRST: Self =
        Self { schema: String::new(), name: String::new(), kind: ObjectKind::Accounts };

    /// The schema whose tables a pass compares as definitions.
    pub const SETTINGS: &str = "mysql";

    /// Whether it is a table whose rows a pass compares.
    pub fn has_rows(&self) -> bool {
        self.kind == ObjectKind::Table && self.schema != Self::SETTINGS
    }

    /// Whether an entry of `verify_exclude` names it. An entry is `SCHEMA` or `SCHEMA.NAME`, and `*` stands for any text.
    pub fn is_named_by(&self, entry: &str) -> bool {
        fn fits(text: &str, pattern: &str) -> bool {
            let Some((first, rest)) = pattern.split_once('*') else { return text == pattern };
            let Some(tail) = text.strip_prefix(first) else { return false };
            (0..=tail.len()).filter_map(|at| tail.get(at..)).any(|it| fits(it, rest))
        }
        match (self.kind, entry.split_once('.')) {
            (ObjectKind::Accounts, _) => entry == "mysql",
            (_, None) => fits(&self.schema, entry),
            (ObjectKind::Schema, Some(_)) => false,
            (_, Some((schema, name))) => fits(&self.schema, schema) && fits(&self.name, name),
        }
    }
}

impl Run {
    pub fn has(&self, object: &Object) -> bool {
        self.from <= *object && self.until.as_ref().is_none_or(|it| object < it)
    }
}

impl Found {
    /// Whether a reader would get other rows from the replica than from the primary.
    pub fn is_of_rows(&self, kind: ObjectKind) -> bool {
        match self {
            Self::Rows(_) | Self::Columns(_) | Self::OtherRows(_) => true,
            Self::Missing => kind == ObjectKind::Table,
            Self::Definition(_) | Self::OtherParts { .. } | Self::Extra | Self::Omitted(_) => false,
        }
    }

    pub fn rows(&self) -> Option<&Differences> {
        match self {
            Self::OtherRows(rows) => Some(rows),
            _ => None,
        }
    }

    /// Whether a later finding about the same object replaces this one.
    pub fn is_like(&self, later: &Self) -> bool {
        let partial = |it: &Self| match it {
            Self::Omitted(why) if why.is_partial() => Some(std::mem::discriminant(why)),
            _ => None,
        };
        std::mem::discriminant(self) == std::mem::discriminant(later)
            && partial(self) == partial(later)
    }

    pub fn needs_format_23(&self) -> bool {
        matches!(self, Self::Omitted(Omission::Columns(_) | Omission::New))
    }
}

impl Scope {
    /// Whether it has every object.
    pub fn is_whole(&self) -> bool {
        self.schema.is_none()
    }

    pub fn has(&self, object: &Object) -> bool {
        let is_table = matches!(object.kind, ObjectKind::Table | ObjectKind::View);
        self.schema.as_ref().is_none_or(|it| *it == object.schema)
            && self.table.as_ref().is_none_or(|it| is_table && *it == object.name)
    }
}

impl ObjectKind {
    pub fn code(self) -> &'static str {
        match self {
            Self::Accounts => "accounts",
            Self::Schema => "schema",
            Self::Table => "table",
            Self::View => "view",
            Self::Routine => "routine",
            Self::Event => "event",
        }
    }
}

impl fmt::Display for Object {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { schema, name, kind } = self;
        match kind {
            ObjectKind::Accounts => f.write_str("the accounts"),
            ObjectKind::Schema => write!(f, "schema {schema}"),
            ObjectKind::Table => write!(f, "{schema}.{name}"),
            other => write!(f, "{} {schema}.{name}", other.code()),
        }
    }
}

impl Omission {
    /// The stable code, and one clause about the object.
    pub fn words(&self) -> (&'static str, &str) {
        match self {
            Self::Filtered => ("filtered", "a replication filter or a binlog filter leaves it out"),
            Self::Delayed => {
                ("delayed", "the delayed replica has yet to apply the primary's last transactions")
            }
            Self::Checksums => ("checksums", "pt-table-checksum writes other rows on each server"),
            Self::Engine => ("engine", "its engine keeps no rows of its own"),
            Self::OtherRelease => ("other_release", "the servers have different versions"),
            Self::Salted(_) => (
                "salted",
                "these passwords have different salted hashes, and may differ; ALTER USER on the primary sets them alike",
            ),
            Self::Rounded(_) => (
                "rounded",
                "one server has these columns as mysqldump rounds them, and only their last digits were left out",
            ),
            Self::Columns(_) => (
                "columns",
                "the replica lacks these columns, or has them in types that cannot be compared",
            ),
            Self::New => ("new", "it was created or rebuilt at the end of the pass"),
            Self::NoKey => {
                ("no_key", "it is no InnoDB table, and no index divides it into parts of a second")
            }
            Self::KeepsChanging => ("keeps_changing", "it has changed during every comparison"),
            Self::TooSlow => {
                ("too_slow", "it is locked, or one row cannot be read within a second")
            }
            Self::Error(text) => ("error", text),
        }
    }

    /// Whether the object may hide a difference in replicated rows.
    pub fn is_gap(&self) -> bool {
        !matches!(
            self,
            Self::Filtered
                | Self::Checksums
                | Self::Engine
                | Self::OtherRelease
                | Self::Salted(_)
                | Self::Rounded(_)
                | Self::Columns(_)
                | Self::New
        )
    }

    /// Whether the other findings about the object stay valid beside it.
    pub fn is_partial(&self) -> bool {
        matches!(self, Self::Rounded(_) | Self::Columns(_) | Self::New)
    }
}

impl Finding {
    pub fn is_difference(&self) -> bool {
        !matches!(self.found, Found::Omitted(_))
    }

    pub fn is_of_rows(&self) -> bool {
        self.found.is_of_rows(self.object.kind)
    }

    pub fn is_gap(&self) -> bool {
        matches!(&self.found, Found::Omitted(why) if why.is_gap())
    }
}

impl Absence {
    /// Whether the replica's results so far stay valid.
    pub fn is_passing(&self) -> bool {
        matches!(self, Self::Unreachable | Self::NotReplicating | Self::Behind)
    }

    /// One clause after the server's name.
    pub fn words(&self) -> &str {
        match self {
            Self::NoMember => "has not rejoined the cluster",
            Self::Unreachable => "does not answer",
            Self::NotReplicating => "does not replicate from the primary",
            Self::Behind => "does not apply the primary's transactions",
            Self::Crashed => "was compared before a crash that may have lost rows",
            Self::Replaced => "has got other data during the pass",
            Self::Promoted => "has become the primary during the pass",
            Self::Failed(why) => why,
        }
    }
}

impl fmt::Display for Wait {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::OtherWork => {
                f.write_str("a failover, a switchover, a repair or a routine is running")
            }
            Self::Primary => f.write_str("the primary does not answer, or its commits wait"),
            Self::Lag(server) => write!(f, "{server} lags"),
            Self::Server(server, why) => write!(f, "{server} {}", why.words()),
        }
    }
}

impl Part {
    /// The verdict about its rows.
    pub fn verdict(&self) -> Verdict {
        match self.differences.saturating_sub(self.notes) {
            0 if self.has_gap || self.absence.is_some() => Verdict::Incomplete,
            0 => Verdict::Equal,
            _ => Verdict::Differs,
        }
    }
}

impl Verdict {
    pub fn code(self) -> &'static str {
        match self {
            Self::Equal => "equal",
            Self::Differs => "differs",
            Self::Incomplete => "incomplete",
        }
    }
}

impl Tally {
    /// The remaining time in seconds, at the speed so far.
    pub fn left_s(&self) -> Option<u64> {
        let left = u128::from(self.all_bytes.saturating_sub(self.done_bytes));
        let ms = (left * u128::from(self.worked_ms)).checked_div(self.done_bytes.into())?;
        u64::try_from(ms.div_ceil(1000)).ok()
    }
}

impl Pass {
    pub const FINDINGS: usize = 1000;
    /// The most keys or parts in one finding.
    pub const KEYS: usize = 10;

    /// Whether it compares this object.
    pub fn has(&self, object: &Object) -> bool {
        self.scope.has(object) && !self.excluded.iter().any(|it| object.is_named_by(it))
    }

    /// Whether it compares every table. Only such a pass can end a doubt about a server's rows.
    pub fn is_whole(&self) -> bool {
        self.scope.is_whole() && self.excluded.iter().all(|it| it == "mysql")
    }

    /// The replicas that it still compares.
    pub fn compared(&self) -> impl Iterator<Item = &ServerName> {
        self.replicas.iter().filter(|(_, it)| it.absence.is_none()).map(|(name, _)| name)
    }
}

impl Compared {
    /// The most objects in [`Self::differing`].
    pub const OBJECTS: usize = 50;

    pub fn is_empty(&self) -> bool {
        *self == Self::default()
    }

    pub fn differs(&self) -> bool {
        self.more.is_some() || !self.differing.is_empty()
    }

    pub fn differs_in_rows(&self) -> bool {
        self.more == Some(true) || self.differing.iter().any(|it| it.1)
    }

    pub fn differs_in_definitions(&self) -> bool {
        self.more == Some(false) || self.differing.iter().any(|it| !it.1)
    }

    /// The tables in which all replicas have differed from the primary in the same way, and that still differ or are excused.
    pub fn agreed(&self) -> impl Iterator<Item = &Object> {
        let agreed = self.details.iter().filter(|it| it.1.rows().is_some_and(|it| it.is_agreed));
        agreed.map(|it| &it.0).filter(|it| self.excused.contains(it) || self.tables().contains(it))
    }

    /// A table in which the server has lacked a column of the primary, unless an operator has accepted that.
    pub fn lacks_columns(&self) -> Option<&Object> {
        let lacking = self
            .details
            .iter()
            .filter(|it| matches!(it.1, Found::OtherParts { lacks_columns: true, .. }));
        lacking.map(|it| &it.0).find(|object| self.differing.iter().any(|it| it.0 == **object))
    }

    /// Names the first objects that differ in their rows, or else those that differ only in their definitions.
    pub fn summary(&self, is_of_rows: bool) -> String {
        let all = || self.differing.iter().filter(|it| it.1 == is_of_rows);
        let named: Vec<String> = all().take(3).map(|it| it.0.to_string()).collect();
        match all().count() - named.len() {
            _ if self.more == Some(is_of_rows) => "many objects".into(),
            0 => named.join(", "),
            more => format!("{} and {more} more", named.join(", ")),
        }
    }

    pub(crate) fn add(&mut self, object: &Object, is_of_rows: bool) {
        let is_full = self.differing.len() >= Self::OBJECTS;
        self.excused.remove(object);
        match self.differing.iter_mut().find(|it| it.0 == *object) {
            Some((_, was_of_rows)) => *was_of_rows |= is_of_rows,
            None if is_full => self.more = self.more.max(Some(is_of_rows)),
            None => self.differing.push((object.clone(), is_of_rows)),
        }
    }

    /// [`Self::add`], in which a table with other rows takes the place of another definition.
    pub(crate) fn mark(&mut self, object: &Object, is_of_rows: bool) {
        let is_new = self.differing.iter().all(|it| it.0 != *object);
        if is_of_rows
            && is_new
            && self.differing.len() >= Self::OBJECTS
            && let Some(at) = self.differing.iter().rposition(|it| !it.1)
        {
            self.differing.remove(at);
            self.more = self.more.max(Some(false));
        }
        self.add(object, is_of_rows);
    }

    pub(crate) fn describe(&mut self, object: &Object, found: &Found) {
        self.details.retain(|it| it.0 != *object || !it.1.is_like(found));
        let is_of_rows = found.is_of_rows(object.kind);
        let alike = self.details.iter().filter(|it| it.1.is_of_rows(it.0.kind) == is_of_rows);
        if alike.count() < Self::OBJECTS {
            self.details.push((object.clone(), found.clone()));
        }
    }

    /// The objects about which a difference is recorded.
    pub(crate) fn objects(&self) -> impl Iterator<Item = &Object> {
        let marked = self.differing.iter().map(|it| &it.0);
        marked.chain(&self.excused).chain(self.details.iter().map(|it| &it.0))
    }

    pub(crate) fn forget(&mut self, object: &Object) {
        self.differing.retain(|it| it.0 != *object);
        self.details.retain(|it| it.0 != *object);
        self.excused.remove(object);
    }

    /// The listed tables whose rows differ.
    pub(crate) fn tables(&self) -> BTreeSet<Object> {
        self.differing.iter().filter(|it| it.1).map(|it| it.0.clone()).collect()
    }

    pub(crate) fn forget_differences(&mut self) {
        self.last.take_if(|it| it.1 == Verdict::Differs);
        (self.differing, self.more, self.excused) = Default::default();
    }
}
