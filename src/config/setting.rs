//! Changes single keys of a cluster's configuration. The reader of cluster files checks the result.

use conclave_core::model::ClusterDefinition;
use toml::{Table, Value};

use super::cluster;

/// The keys of a cluster file that stand before its first table. The name cannot change.
const TOP: [&str; 3] = ["mode", "acks", "admin_account"];

/// The configuration with these `KEY=VALUE` settings.
pub(crate) fn change(
    definition: &ClusterDefinition,
    settings: &[String],
) -> Result<ClusterDefinition, String> {
    let mut file: Table =
        cluster::to_toml(definition).parse().map_err(|error| format!("{error}"))?;
    for setting in settings {
        let (key, text) =
            setting.split_once('=').ok_or("write each setting as KEY=VALUE, such as heal=true")?;
        let (key, text) = (key.trim(), text.trim());
        let is_of_policy = !key.contains('.') && !TOP.contains(&key);
        let path = if is_of_policy { format!("policy.{key}") } else { key.into() };
        put(&mut file, &path, text)?;
    }
    cluster::parse("", &file.to_string()).map_err(|error| {
        let mistakes: Vec<String> = error.mistakes.into_iter().map(|it| it.text).collect();
        mistakes.join("; ")
    })
}

/// A table in a list is known by its name, or else by its position from 1. A name may have dots.
fn put(table: &mut Table, path: &str, text: &str) -> Result<(), String> {
    let Some((key, rest)) = path.split_once('.') else {
        match text {
            "" if table.remove(path).is_some() => {}
            // The reader reports an unknown key only if it is there.
            "" if is_policy_key(path) => {}
            "" => return Err(format!("{path} is not set; conclave cluster show prints the keys")),
            _ => {
                let is_text = table.get(path).is_some_and(Value::is_str) && !text.starts_with('"');
                let value = text.parse().ok().filter(|_| !is_text);
                table.insert(path.into(), value.unwrap_or_else(|| text.into()));
            }
        }
        return Ok(());
    };
    match table.entry(key).or_insert_with(|| Table::new().into()) {
        Value::Table(inner) => put(inner, rest, text),
        Value::Array(list) => {
            let entries = (1..).zip(list.iter_mut().filter_map(Value::as_table_mut));
            let named = entries.map(|(at, it): (u32, _)| {
                (it.get("name").and_then(Value::as_str).map_or(at.to_string(), Into::into), it)
            });
            let named: Vec<(String, &mut Table)> = named.collect();
            let names = Vec::from_iter(named.iter().map(|it| it.0.as_str())).join(", ");
            let found = named
                .into_iter()
                .filter_map(|(name, it)| Some((rest.strip_prefix(&name)?.strip_prefix('.')?, it)));
            let (rest, inner) = found
                .min_by_key(|it| it.0.len())
                .ok_or_else(|| format!("write {key}.NAME.KEY, with one of these names: {names}"))?;
            put(inner, rest, text)
        }
        _ => Err(format!("{key} has no keys below it; write {key}=VALUE")),
    }
}

fn is_policy_key(key: &str) -> bool {
    conclave_core::model::Policy::of_empty_file().keys().iter().any(|it| it.name == key)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config::difference::between;

    fn changes(settings: &[&str]) -> Result<Vec<String>, String> {
        let old =
            cluster::parse("app1.toml", include_str!("../../deploy/samples/app1.toml")).unwrap();
        let settings: Vec<String> = settings.iter().map(|it| it.to_string()).collect();
        Ok(between(&old, &change(&old, &settings)?))
    }

    #[test]
    fn setting_changes_its_key_and_no_other() {
        assert_eq!(
            changes(&["last_failover_minutes=5"]).unwrap(),
            ["policy.last_failover_minutes: 480 -> 5"]
        );
        assert_eq!(
            changes(&["policy.last_failover_minutes = 5", "last_failover_minutes="]).unwrap(),
            [""; 0]
        );
        let [rack] = &changes(&["server.db2.rack=12"]).unwrap()[..] else { panic!() };
        assert!(rack.starts_with("server.db2.rack: ") && rack.ends_with(" -> \"12\""), "{rack}");
    }

    #[test]
    fn wrong_setting_is_refused_with_its_reason() {
        for (setting, words) in [
            ("heal", "KEY=VALUE"),
            ("haal=true", "haal"),
            ("haal=", "haal is not set"),
            ("heal=perhaps", "heal"),
            ("name=app2", "name"),
            ("server.db9.rack=a", "db1, db2"),
            ("mode.strict=1", "mode=VALUE"),
            ("acks=7", "acks"),
            ("=1", ""),
        ] {
            let why = changes(&[setting]).unwrap_err();
            assert!(why.contains(words), "{setting}: {why}");
        }
    }
}
