//! The file with which a proxy starts while no manager answers. It holds no password.

use std::{
    fs, io,
    path::{Path, PathBuf},
};

use conclave_core::model::ProxyAnswer;
use conclave_durable::Draft;
use serde::{Deserialize, Serialize};

use crate::shared::Settings;

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub(crate) struct Stored {
    pub(crate) answer: Option<ProxyAnswer>,
    /// A server's greeting, without its id and its challenge.
    pub(crate) greeting: Option<Vec<u8>>,
    /// See [`crate::drivers::Drivers::senders`].
    #[serde(default)]
    pub(crate) senders: Vec<String>,
}

pub(crate) fn path(settings: &Settings) -> Option<PathBuf> {
    Some(
        settings
            .state_dir
            .as_ref()?
            .join(format!("{}-{}.route", settings.cluster, settings.writer)),
    )
}

impl Stored {
    /// A missing or damaged file gives no route.
    pub(crate) fn read(path: &Path) -> Self {
        fs::read(path)
            .ok()
            .and_then(|bytes| serde_json::from_slice(&bytes).ok())
            .unwrap_or_default()
    }

    /// After a failure the file is gone, because its route is outdated.
    pub(crate) fn write(&self, path: &Path) -> io::Result<()> {
        let write = || Draft::unique(path, 0o666)?.with(&serde_json::to_vec(self)?)?.commit();
        write().inspect_err(|_| drop(fs::remove_file(path)))
    }
}

#[cfg(test)]
mod tests {
    use conclave_core::model::Writes;

    use super::*;

    #[test]
    fn route_is_read_back_unless_the_file_is_damaged() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("app1.route");
        let stored = Stored {
            answer: Some(crate::route::tests::answer(1, "db1", Writes::Open, None)),
            greeting: None,
            senders: vec!["app with Node-MySQL-2".into()],
        };
        stored.write(&path).unwrap();
        assert_eq!(Stored::read(&path), stored);
        fs::write(&path, "{").unwrap();
        assert_eq!(Stored::read(&path), Stored::default());
    }
}
