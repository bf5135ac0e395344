//! The [`Ownership`] of each backup, and the refusal of writes once the cluster has a successor.
//!
//! The file `ownership` keeps the ownerships. A node that was down when a backup agent reported
//! them learns them from its peers.

use super::KnownBackups;
use crate::consensus::group::Group;
use crate::consensus::network::Network;
use crate::readiness::Readiness;
use crate::storage::error::StoreError;
use crate::storage::marker_file::MarkerFile;
use beam_disk::Disk;
use beam_wire::message::ownership::{LogBackupUpdate, Ownership, RefusalKind};
use beam_wire::{CallError, Epoch, Version};
use futures::future::join_all;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

pub(super) const FILE: MarkerFile =
    MarkerFile { name: "ownership", temporary_name: "ownership.new", format: 1, if_damaged: "" };

/// How often a node passes a refusal or a restore on to its peers, and how long it waits for them.
const SPREAD_EVERY: Duration = Duration::from_secs(1);

/// The ownership of each backup, by the backup's URL.
pub(super) type Ownerships = BTreeMap<String, Ownership>;

/// Notes on the disk of a restored log that its cluster is to continue the backup at `url`, which
/// ended at `newest`.
pub fn expect_backup(
    disk: &dyn Disk,
    epoch: Epoch,
    url: String,
    newest: Version,
) -> Result<(), StoreError> {
    let ownership = Ownership { restored_at: Some(newest), ..Ownership::initial(epoch) };
    FILE.write(disk, &Ownerships::from([(url, ownership)]))
}

impl KnownBackups {
    /// Fails if a successor has taken a backup of this cluster over.
    pub fn check_fence(&self, readiness: &Readiness) -> Result<(), CallError> {
        self.fence(readiness)
            .map_or(Ok(()), |why| Err(CallError::fenced(format!("{why}. See `beam status`"))))
    }

    /// Why the cluster is fenced, if it is.
    pub fn fence(&self, readiness: &Readiness) -> Option<String> {
        self.ownerships(readiness).into_iter().find_map(|(url, ownership)| {
            let refusal =
                ownership.refusal.filter(|refusal| refusal.kind == RefusalKind::Fenced)?;
            Some(format!("it has lost its backup in {url}: {}", refusal.why))
        })
    }

    /// The ownerships that belong to the log's current epoch.
    pub(super) fn ownerships(&self, readiness: &Readiness) -> Ownerships {
        let mut ownerships = self.known.read(|table| table.ownerships.clone());
        ownerships.retain(|_, ownership| Some(ownership.epoch) == readiness.store.epoch());
        ownerships
    }
}

/// Sends the other log nodes each ownership that records a refusal or a restore, and adopts newer
/// ownerships from their answers. Never returns.
pub(crate) async fn spread(
    backups: Arc<KnownBackups>,
    group: Group,
    network: Network,
    readiness: Readiness,
) {
    loop {
        backups
            .known
            .wait_for(|table| {
                table.ownerships.values().any(|value| !value.is_clear()).then_some(())
            })
            .await;
        for (url, ownership) in
            backups.ownerships(&readiness).into_iter().filter(|(_, value)| !value.is_clear())
        {
            let call = LogBackupUpdate::Ownership(url.clone(), ownership.clone());
            let others = group.others();
            let answers =
                join_all(others.iter().map(|node| network.ask(node, &call, SPREAD_EVERY))).await;

            // A peer that does not answer is asked again in the next round.
            let theirs =
                answers.into_iter().flatten().filter_map(|mut known| known.ownerships.remove(&url));
            if let Some(newer) = theirs.filter(|theirs| theirs.epoch == ownership.epoch).max()
                && let Err(error) = backups.adopt(&readiness, url, newer).await
            {
                tracing::warn!("{error}");
            }
        }
        group.env.sleep(SPREAD_EVERY).await;
    }
}
