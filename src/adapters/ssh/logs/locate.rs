//! Finds the data directory of a dead server on its host, by the `server_uuid` in `auto.cnf`.

use conclave_core::{model::Micros, ports::Place};
use tokio::time::timeout;

use super::{
    super::{SshPort, command::quote, session, target},
    seconds,
};
use crate::adapters::ssh::script::{Script, script};

/// Prints the directories whose `auto.cnf` names `$uuid`: the given ones, or else those near them.
const LOCATE: Script = script!("locate_data.sh");

fn script(uuid: &str, dirs: &[String]) -> String {
    // Nothing is searched right below the root: that is the whole host.
    let dirs =
        dirs.iter().map(|dir| dir.trim_end_matches('/')).filter(|dir| dir.matches('/').count() > 1);
    let dirs: Vec<String> = dirs.map(quote).collect();
    format!("uuid={}\nset -- {}\n{LOCATE}", quote(uuid), dirs.join(" "))
}

/// The directory that was printed. Of several, some are copies, and none is taken.
fn only(printed: &str) -> Option<String> {
    let lines: Vec<&str> = printed.lines().collect();
    match lines[..] {
        [dir] if dir.starts_with('/') => Some(dir.to_owned()),
        _ => None,
    }
}

impl SshPort {
    /// The data directory of the server with that uuid, if it is one of `dirs` or the only one near them.
    pub async fn locate(
        &self,
        place: &Place,
        uuid: &str,
        dirs: &[String],
        patience: Micros,
    ) -> Option<String> {
        let mut channel =
            self.shared.start(target(place).ok()?, &script(uuid, dirs), patience).await.ok()?;
        let exit =
            timeout(seconds(patience), session::read_to_end(&mut channel, 1 << 16)).await.ok()?;
        only(&exit.text)
    }
}

#[cfg(test)]
mod tests {
    use std::{fs, process::Command};

    use super::*;

    #[test]
    fn data_directory_is_found_beside_the_binary_logs_or_beside_a_neighbour_unless_it_has_a_copy() {
        let root = tempfile::tempdir().unwrap();
        let at =
            |name: &str| format!("{}/srv/{name}", root.path().canonicalize().unwrap().display());
        let make = |name: &str, uuid: &str| {
            fs::create_dir_all(at(name)).unwrap();
            fs::write(at(name) + "/auto.cnf", format!("[auto]\nserver-uuid={uuid}\n")).unwrap();
        };
        let found = |dir: &str| {
            let output =
                Command::new("sh").args(["-c", &script("aa", &[at(dir)])]).output().unwrap();
            only(&String::from_utf8(output.stdout).unwrap())
        };
        make("one/data", "aa");
        make("two/data", "bb");
        for dir in ["one/data/", "one/binlogs", "two/data"] {
            assert_eq!(found(dir), Some(at("one/data")), "{dir}");
        }
        make("one/backup", "aa");
        assert_eq!((found("one/data"), found("one/binlogs")), (Some(at("one/data")), None));
    }
}
