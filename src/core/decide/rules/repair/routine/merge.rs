//! Merges a cluster file with the changes that commands have made since it was written.
//!
//! Undoing those changes gives the configuration that the file's author has known. A key that still has that value in the
//! file keeps its value in force. Every other key gets the file's value.

use serde_json::Value;

use crate::{
    model::{ClusterDefinition, KeyChange, ServerName, Tree},
    state::{Amendment, ClusterState},
};

/// A cluster file together with the changes that commands have made since it was written.
#[derive(Clone, Debug, PartialEq)]
pub struct Merged {
    /// The configuration to apply.
    pub definition: ClusterDefinition,
    /// A sentence for each change that the file lacks, and that stays.
    pub kept: Vec<String>,
    /// The servers whose amendment the file has, or overrides.
    pub settled: Vec<ServerName>,
    /// The version and the key of each recorded change that the file has, or overrides.
    pub settled_changes: Vec<(u64, Vec<String>)>,
}

/// `known` is the version of the configuration that the file's author has seen. With `u64::MAX`, the file replaces every change.
///
/// # Errors
/// The file and the changes that stay make no valid configuration.
pub fn merge(
    cluster: &ClusterState,
    written: ClusterDefinition,
    known: u64,
) -> Result<Merged, String> {
    let amended = cluster.members.iter();
    let amended: Vec<(&ServerName, KeyChange)> = amended
        .filter_map(|(name, it)| Some((name, of_amendment(name, it.amendment.as_ref()?))))
        .collect();
    let mut unseen: Vec<&KeyChange> =
        amended.iter().map(|it| &it.1).chain(&cluster.changes).collect();
    unseen.retain(|it| it.version > known);
    unseen.sort_by_key(|it| it.version);

    let (file, current) = (Tree::of(&written), Tree::of(&cluster.definition));
    // The operator may have copied some of the changes into the file. The earlier changes of such a key are not undone.
    let (mut base, mut copied) = (current.clone(), Vec::new());
    for KeyChange { path, before, .. } in unseen.into_iter().rev() {
        let has_new_server = before.is_null() && file.get(path).is_object() && is_server(path);
        if !has_new_server && !copied.contains(&path) {
            base.put(path, before.clone());
            copied.extend((file.get(path) == before).then_some(path));
        }
    }
    let (mut merged, mut kept) = (file.clone(), Vec::new());
    for path in base.differences(&current) {
        let (was, wanted) = (base.get(&path), file.get(&path));
        // An edit of another key must not bring a removed server back.
        let is_same_server =
            is_server(&path) && ["host", "port"].iter().all(|key| was[key] == wanted[key]);
        if (was == wanted || is_same_server) && file.get(&path[..path.len() - 1]).is_object() {
            merged.put(&path, current.get(&path).clone());
            kept.push(sentence(&path, current.get(&path), wanted));
        }
    }

    let is_settled = |KeyChange { version, path, .. }: &KeyChange| {
        let has_it = |tree: &Tree| {
            let (one, other) = (tree.get(path), current.get(path));
            one == other || one.is_object() && other.is_object()
        };
        // A file from `conclave cluster show` has every earlier change, and the first file may still lack it.
        known == u64::MAX || !has_it(&merged) || *version > known && has_it(&file)
    };
    let settled = amended.iter().filter(|it| is_settled(&it.1)).map(|it| it.0.clone()).collect();
    let settled_changes = cluster.changes.iter().filter(|it| is_settled(it));
    let settled_changes = settled_changes.map(|it| (it.version, it.path.clone())).collect();
    let definition = match kept.is_empty() {
        true => written,
        false => valid(merged, &written, &cluster.definition).map_err(|why| {
            format!(
                "the file does not fit the changes that commands have made: {why}\n{}\nAdd these changes to the file, or undo \
                 them with --overwrite",
                kept.join("\n")
            )
        })?,
    };
    Ok(Merged { definition, kept, settled, settled_changes })
}

fn valid(
    merged: Tree,
    written: &ClusterDefinition,
    current: &ClusterDefinition,
) -> Result<ClusterDefinition, String> {
    let mut definition = merged.definition(written, current)?;
    // A server's zone, source and fence agent go with it.
    for server in written.servers.iter().chain(&current.servers) {
        if definition.server(&server.name).is_none() {
            definition = definition.without(&server.name);
        }
    }
    let mistakes = definition.mistakes();
    if mistakes.is_empty() { Ok(definition) } else { Err(mistakes.join("; ")) }
}

/// Format 22 records only these two kinds of changes.
fn of_amendment(server: &ServerName, amendment: &Amendment) -> KeyChange {
    let account = amendment.former_account.as_ref().map(|_| "replication_account");
    KeyChange {
        version: amendment.after + 1,
        path: ["servers", server.as_str()].into_iter().chain(account).map(Into::into).collect(),
        before: amendment.former_account.clone().into(),
    }
}

fn is_server(path: &[String]) -> bool {
    matches!(path, [list, _] if list == "servers")
}

fn sentence(path: &[String], stays: &Value, in_file: &Value) -> String {
    let words: Vec<&str> = path.iter().map(String::as_str).collect();
    let text = |value: &Value| value.as_str().map_or_else(|| value.to_string(), Into::into);
    let key = match words[..] {
        ["servers", name] if stays.is_null() => {
            return format!(
                "{name} stays out of the cluster: a command has removed it, and the file still has it"
            );
        }
        ["servers", name] => {
            return format!(
                "{name} stays in the cluster: a command has added it, and the file lacks it"
            );
        }
        ["servers", name, "replication_account"] => {
            return format!(
                "{name} keeps the replication account {}, which a command has set; the file has {}",
                text(stays),
                text(in_file)
            );
        }
        ["servers", ..] => format!("server.{}", words[1..].join(".")),
        _ => words.join("."),
    };
    format!("{key} stays as a command has set it, because the file still has its former value")
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{
        fixture::*,
        model::{Millis, PromotionRule},
        state::{Command, GroupState, Reply},
    };

    type Edit = fn(&mut ClusterDefinition);

    /// db4 acknowledges nothing, so it can be removed.
    fn first_file() -> ClusterDefinition {
        let mut file = definition(4);
        file.servers[3].acker = false;
        file
    }

    fn group() -> Group {
        let mut group = Group::with(first_file());
        group.apply(Command::Upgrade { format: GroupState::FORMAT });
        group
    }

    fn edited(mut definition: ClusterDefinition, edit: Edit) -> ClusterDefinition {
        edit(&mut definition);
        definition
    }

    fn command(group: &mut Group, edit: Edit) {
        let definition = Box::new(edited(group.cluster().definition.clone(), edit));
        let reply =
            group.apply(Command::ApplyDefinition { definition, replaces: None, actor: ann() });
        assert!(matches!(reply, Reply::Version { .. }), "{reply}");
    }

    /// Returns the configuration that is then in force.
    fn apply(group: &mut Group, file: ClusterDefinition, known: u64) -> ClusterDefinition {
        let merged = merge(group.cluster(), file, known).unwrap();
        let file = Command::ApplyFile {
            definition: Box::new(merged.definition),
            replaces: None,
            actor: ann(),
            settled: merged.settled_changes,
        };
        let reply =
            group.apply(serde_json::from_str(&serde_json::to_string(&file).unwrap()).unwrap());
        assert!(matches!(reply, Reply::Version { .. }), "{reply}");
        group.cluster().definition.clone()
    }

    const SET: Edit = |it| it.policy.silence_ms = Millis(4000);
    const ADD: Edit = |it| {
        it.servers.push(crate::model::ServerDefinition {
            acker: false,
            ..definition(5).servers[4].clone()
        });
        it.policy.layout.zones =
            it.servers.iter().map(|it| (it.name.clone(), "east".into())).collect();
    };
    const COMMANDS: [Edit; 5] = [
        SET,
        ADD,
        |it| it.servers.iter_mut().for_each(|it| it.replication_account += "_own"),
        |it| *it = it.without(&name(4)),
        |it| it.servers[1].host = "replaced".into(),
    ];

    #[test]
    fn first_file_undoes_no_command_in_any_order_and_its_edit_takes_effect() {
        const EDIT: Edit =
            |it| it.servers.iter_mut().for_each(|it| it.may_lag = it.name != name(5));
        for (start, step) in (0..5).flat_map(|start| (1..5).map(move |step| (start, step))) {
            let mut group = group();
            for turn in 0..5 {
                command(&mut group, COMMANDS[(start + turn * step) % 5]);
                let before = group.cluster().definition.clone();
                assert_eq!(apply(&mut group, first_file(), 0), before, "{start} {step} {turn}");
            }
            let wanted = edited(group.cluster().definition.clone(), EDIT);
            assert_eq!(apply(&mut group, edited(first_file(), EDIT), 0), wanted);
            assert_eq!(apply(&mut group, first_file(), u64::MAX), first_file());
            assert_eq!(group.cluster().changes, []);
        }
    }

    #[test]
    fn edit_of_a_changed_key_wins_and_so_does_the_edit_back() {
        let edits: [Edit; 2] = [SET, |it| it.policy.silence_ms = Millis(5000)];
        for edit in edits {
            let mut group = group();
            command(&mut group, SET);
            assert_eq!(
                apply(&mut group, edited(first_file(), edit), 0),
                edited(first_file(), edit)
            );
            assert_eq!(apply(&mut group, first_file(), 0), first_file());
        }
    }

    #[test]
    fn file_with_a_copy_of_an_earlier_change_does_not_undo_a_later_one() {
        const MOVE: Edit = |it| it.servers[1].host = "second".into();
        let mut group = group();
        command(&mut group, MOVE);
        command(&mut group, |it| it.servers[1].host = "third".into());
        let before = group.cluster().definition.clone();
        assert_eq!(apply(&mut group, edited(first_file(), MOVE), 0), before);
    }

    #[test]
    fn shown_file_overrides_only_the_changes_that_it_has_seen() {
        const NEVER: Edit = |it| it.servers[2].promotion = PromotionRule::Never;
        let mut group = group();
        command(&mut group, SET);
        command(&mut group, ADD);
        let (mut shown, known) = (group.cluster().definition.clone(), group.cluster().version);
        command(&mut group, NEVER);
        shown.policy.silence_ms = first_file().policy.silence_ms;
        let wanted = edited(shown.clone(), NEVER);
        assert_eq!(apply(&mut group, shown, known), wanted);
        assert_eq!(apply(&mut group, first_file(), 0), wanted);
    }

    #[test]
    fn file_that_does_not_fit_a_kept_change_is_refused_with_that_change() {
        let mut group = group();
        command(&mut group, |it| it.servers[3].host = "taken".into());
        let file = edited(first_file(), |it| it.servers[2].host = "taken".into());
        let why = merge(group.cluster(), file, 0).unwrap_err();
        assert!(why.contains("server.db4.host") && why.contains("--overwrite"), "{why}");
    }

    #[test]
    fn record_is_bounded_and_keeps_the_first_change_of_a_key() {
        let mut group = group();
        command(&mut group, SET);
        for _ in 0..510 {
            command(&mut group, |it| it.policy.last_failover_minutes += 1);
        }
        let before = group.cluster().definition.clone();
        assert_eq!(group.cluster().changes.len(), 500);
        assert_eq!(apply(&mut group, first_file(), 0), before);
    }
}
