//! Frees the disk space of the files that an automatic rebuild has archived.
//!
//! A node keeps one generation of these files, and only while its disk has room for the log. It
//! deletes only the files that the *order* names, which is the checksummed file `aside-order`. So
//! the files of a recovery, and those of `beam log rebuild`, stay until an operator deletes them.

use super::damage::permit_deletion;
use super::rebuild::unused_prefix;
use crate::consensus::group::Group;
use crate::storage::error::StoreError;
use crate::storage::free_space::room;
use crate::storage::marker_file::MarkerFile;
use crate::storage::store::LogStore;
use beam_disk::Disk;
use beam_remote::log::RemoteLog;
use beam_wire::Timestamp;
use beam_wire::probe::{Bug, is_planted};
use std::sync::Arc;
use std::time::Duration;

/// The order, which holds the name prefix of the files that may be deleted.
const ORDER: MarkerFile = MarkerFile {
    name: "aside-order",
    temporary_name: "aside-order.new",
    format: 1,
    if_damaged: "",
};

const CHECK_SPACE_EVERY: Duration = Duration::from_secs(1);

/// Deletes the files of the last automatic rebuild, and orders that the files of the next rebuild
/// may be deleted. Call it when the other voters can do without this node.
pub fn make_way(disk: &dyn Disk) -> Result<(), StoreError> {
    delete(disk)?;
    ORDER.write(disk, &unused_prefix(disk)?)
}

/// Withdraws the order, so that all old files stay.
pub fn keep(disk: &dyn Disk) -> Result<(), StoreError> {
    if disk.list()?.iter().any(|name| name == ORDER.name) { ORDER.remove(disk) } else { Ok(()) }
}

/// The files that may be deleted. A damaged order names none.
fn deletable(disk: &dyn Disk) -> Result<Vec<String>, StoreError> {
    let prefix = match ORDER.read::<String>(disk) {
        Ok(Some(prefix)) => prefix,
        Ok(None) | Err(StoreError::Corrupt { .. }) => return Ok(Vec::new()),
        Err(error) => return Err(error),
    };
    Ok(disk.list()?.into_iter().filter(|name| name.starts_with(&prefix)).collect())
}

fn delete(disk: &dyn Disk) -> Result<(), StoreError> {
    for name in deletable(disk)? {
        disk.remove(&name)?;
        tracing::info!("{name} of a former log is deleted");
    }
    keep(disk)
}

/// Deletes the archived files when the disk runs short of space, unless repairs are paused or no
/// intact log has their entries. Never returns.
pub(crate) async fn free_when_short(
    group: Group,
    store: LogStore,
    log: RemoteLog,
    disk: Arc<dyn Disk>,
) {
    let Group { env, options, .. } = &group;
    loop {
        env.sleep(CHECK_SPACE_EVERY).await;
        let is_short = room(store.space(), options.store.reserve_bytes).is_short();
        if !is_short || is_planted(Bug::OldLogFillsDisk) {
            continue;
        }
        let files = disk.clone();
        let freeing = async {
            let names =
                env.blocking(move || deletable(&*files)).await.map_err(|e| e.to_string())?;
            if names.is_empty() {
                return Ok(());
            }
            let now = Timestamp::from_unix(env.unix_time());
            if log.repairs().await.switch.paused_until.is_some_and(|until| now < until) {
                return Err("repairs are paused".into());
            }
            let has_whole_log = group.is_voter() && store.damage().is_none();
            if !has_whole_log {
                permit_deletion(env, &log, &options.node).await?;
            }
            let files = disk.clone();
            env.blocking(move || delete(&*files)).await.map_err(|e| e.to_string())?;
            tracing::warn!("the disk is short of room, so the files of the former log are deleted");
            Ok::<(), String>(())
        };
        if let Err(why) = freeing.await {
            tracing::info!("this node keeps the files of its former log for now: {why}");
        }
    }
}
