//! The managers that already run with an empty data directory. A restore needs no login on their hosts.

use std::{collections::BTreeMap, path::Path};

use super::Backup;
use crate::{
    adapters::secrets::stored,
    api::{client, pb::SecretsRequest},
    cli::{init, members::Member, reach::Reach},
};

/// The ID of each empty manager, by its address.
pub(super) async fn among(reach: &Reach, members: &[Member]) -> BTreeMap<String, u64> {
    let mut found = BTreeMap::new();
    for Member { address, .. } in members {
        let Ok(there) = reach.managers_at(vec![address.clone()]) else { continue };
        if let Ok((_, hello)) = client::greet(address, there.into_parts().1.as_ref()).await
            && !hello.has_group
        {
            found.insert(address.clone(), hello.manager);
        }
    }
    found
}

/// Gives the manager the backup's stored secrets, such as rotated passwords. The take-over shows whether it has needed them.
pub(super) async fn give_secrets(reach: &Reach, backup: &Backup, member: &Member) {
    let (index, there) = (
        Path::new(stored::FOLDER).join(stored::INDEX),
        reach.with_managers(vec![member.address.clone()]),
    );
    let files = backup.managers.values().flat_map(|it| &it.files);
    for file in files.filter(|it| it.path.ends_with(&index)) {
        let entries = String::from_utf8_lossy(&file.content()).into_owned();
        let ask = SecretsRequest { entries, ..Default::default() };
        if let Err(failure) = init::secrets(&there, ask).await {
            println!("note: manager {}: {}", member.id, failure.text());
        }
    }
}
