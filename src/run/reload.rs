//! Reads the secrets and the certificates again on SIGHUP.

use std::sync::Arc;

use conclave_raft::Node;
use tokio::signal::unix::Signal;

use super::ballot::Booths;
use crate::{
    adapters::{
        mysql::{MysqlPort, TlsSettings},
        secrets::Secrets,
    },
    tls::Keyring,
};

pub(super) struct Reloader {
    pub(super) secrets: Arc<Secrets>,
    pub(super) keyring: Option<Keyring>,
    pub(super) node: Node,
    pub(super) booths: Booths,
    pub(super) mysql: Arc<MysqlPort>,
    pub(super) mysql_tls: TlsSettings,
}

impl Reloader {
    /// Runs until it is dropped. A file that cannot be used leaves its previous content in use.
    pub(super) async fn run(self, mut hangups: Signal) {
        loop {
            let group = self.node.state().borrow().clone();
            // A silent primary must not delay the next reload.
            let checks = async {
                super::changed_back::adopt(&self.mysql, &group).await;
                std::future::pending().await
            };
            if tokio::select! { signal = hangups.recv() => signal, never = checks => never }
                .is_none()
            {
                return;
            }
            // The secrets come first: new connections to MySQL are made with their passwords.
            let results = [
                self.secrets.reload().map_err(|it| it.to_string()),
                self.certificate(),
                self.mysql.reload(&self.mysql_tls).map_err(|it| it.to_string()),
            ];
            let errors: Vec<String> = results.into_iter().filter_map(Result::err).collect();
            match errors.is_empty() {
                true => tracing::info!("SIGHUP: the secrets and the certificates were read again"),
                false => tracing::error!(
                    "SIGHUP: the previous content stays in use: {}",
                    errors.join("; ")
                ),
            }
        }
    }

    fn certificate(&self) -> Result<(), String> {
        let Some(keyring) = &self.keyring else { return Ok(()) };
        keyring.reload().map_err(|error| error.to_string())?;
        self.node.renew_tls(keyring.client());
        self.booths.forget_all();
        Ok(())
    }
}
