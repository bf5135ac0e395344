//! How much room a view has for inserts, and what it does when that is gone: it gives up the
//! history of deleted facts.
//!
//! Otherwise a delete or a drop would free nothing for as long as the history lasts, and inserts
//! would be refused meanwhile.

use super::prune::{Shortening, give_up_before, pass};
use crate::error::{ViewError, caught};
use crate::refusal::Refusal;
use crate::serve::service::{CurrentService, ViewService};
use beam_store::{StorageError, room_for_inserts};
use beam_wire::DatabaseId;
use beam_wire::env::Env;
use beam_wire::message::space::{Room, ViewSpace};
use std::time::Duration;

const CHECK_EVERY: Duration = Duration::from_secs(2);
/// The history stays if it takes less than this fraction of the reserve. Giving it up would not
/// help.
const WORTH_ONE_IN: u64 = 32;
/// The room is short when less than this fraction of the reserve is left beyond it. Api nodes then
/// refuse large entries already.
const SHORT_ONE_IN: u64 = 2;

impl ViewService {
    /// The room on its disk, if that is known. It may block.
    pub fn room(&self) -> Option<Room> {
        let needed_bytes = self.shared.uncommitted().needed_bytes;
        Some(room_for_inserts(
            self.store.disk_space()?,
            self.store.largest_segment_bytes(),
            needed_bytes,
        ))
    }

    /// What it holds, with the size of a database.
    pub fn space(&self, database: Option<DatabaseId>) -> ViewSpace {
        let uncommitted = self.shared.uncommitted().transactions.clone();
        let size_of = |database| {
            let snapshot = self.store.of(database).snapshot();
            let stored_bytes: u64 = snapshot.segments().map(|segment| segment.bytes()).sum();
            let parts = uncommitted.iter().filter(|transaction| transaction.database == database);
            stored_bytes.saturating_sub(snapshot.past_bytes())
                + parts.map(|transaction| transaction.bytes).sum::<u64>()
        };
        let status = self.status.reply();
        ViewSpace {
            database_bytes: database.map_or(0, size_of),
            serves: status.serves,
            applied: status.applied,
            uncommitted,
        }
    }
}

/// Runs for as long as the view does.
pub async fn free_when_short(env: Env, current: CurrentService) {
    loop {
        env.sleep(CHECK_EVERY).await;
        let Some(service) = current.get() else { continue };
        let freeing = async { Ok::<_, Refusal>(caught(async { Ok(free(&service).await?) }).await) };
        match service.while_open(freeing).await {
            Ok(Err(why)) if why.is_disk_full() || matches!(why, ViewError::Panicked(_)) => {
                tracing::warn!("deleted facts are not removed yet: {why}");
            }
            Ok(Err(why)) => service.status.fail(why),
            // After the service was closed, it goes on with the next one.
            Ok(Ok(())) | Err(_) => {}
        }
    }
}

/// If room is short, removes the deleted facts of the database that has the most.
async fn free(service: &ViewService) -> Result<(), StorageError> {
    let measured = service.clone();
    let due = move || {
        let room = measured
            .room()
            .filter(|room| room.for_inserts() < room.reserve_bytes / SHORT_ONE_IN)?;
        match measured.store.remove_damaged() {
            Ok(true) => return None,
            Ok(false) => {}
            Err(why) => {
                tracing::warn!("the damaged files of an earlier view cannot be removed: {why}")
            }
        }
        Shortening::of(&measured.store.snapshot())
            .filter(|found| found.bytes >= room.reserve_bytes / WORTH_ONE_IN)
    };
    let Some(Shortening { bytes, of, .. }) = service.env.blocking(due).await else { return Ok(()) };

    let applied = service.store.progress().applied;
    tracing::warn!(
        "the disk is nearly full, and deleted facts take {} MiB: versions before {applied} are \
         given up in the database that has the most",
        bytes.div_ceil(1 << 20)
    );
    give_up_before(service, of, applied).await;
    pass(service, of, false).await?;
    let store = service.store.clone();
    service.env.blocking(move || store.persist().and_then(|_| store.remove_unused())).await
}
