//! Removes what was deleted from the disks of a node's views, now instead of when the history has passed.

use super::prune::{self, CHECKPOINT_WITHIN};
use crate::lifecycle::instance::Instance;
use crate::refusal::Refusal;
use crate::serve::service::ViewService;
use crate::storage::StorageError;
use crate::verdicts::checkpoint;
use crate::verdicts::evict::log_needed_after;
use beam_segments::Table;
use beam_wire::message::view::{Erased, ViewErase};
use beam_wire::quic::Handle;
use beam_wire::{CallError, Version};
use std::sync::Arc;
use std::time::Duration;

/// How often it looks whether the checkpoint is written, or readers have let go of old files.
const PAUSE: Duration = Duration::from_millis(200);

/// Erases in all views of a node, one after the other.
pub async fn erase_all(instances: Vec<Arc<Instance>>, mut call: Handle<ViewErase>) -> Result<(), CallError> {
    let services: Option<Vec<ViewService>> = instances.into_iter().map(|instance| instance.service()).collect();
    let mut all: Option<Erased> = None;
    for service in services.ok_or(Refusal::NoData)? {
        let until = Version { index: call.request.until, ..call.request.oldest };
        service.wait_for(until, call.deadline).await?;
        let one = service.while_open(erase(&service, call.request.oldest)).await?;
        all = Some(all.map_or(one, |all| Erased {
            needs_log_after: all.needs_log_after.min(one.needs_log_after),
            has_pins: all.has_pins || one.has_pins,
            has_parts: all.has_parts || one.has_parts,
        }));
    }
    call.reply(&all.ok_or(Refusal::NoData)?).await
}

async fn erase(service: &ViewService, oldest: Version) -> Result<Erased, CallError> {
    let (env, store) = (&service.env, &service.store);
    let refuse = |error: StorageError| match error.is_disk_full() {
        true => CallError::later(beam_wire::Code::Storage, 1000, format!("erasing needs free disk space: {error}")),
        false => service.refuse(error.into()),
    };
    let applied = store.progress().applied;
    prune::give_up_before(service, oldest.index).await;
    loop {
        let snapshot = store.snapshot();
        let checkpoint = service.read(move || checkpoint::version(&snapshot)).await.map_err(refuse)?;
        if checkpoint.is_some_and(|at| at.index >= applied) {
            break;
        }
        env.sleep(PAUSE).await;
        service.status.ask_for_checkpoint(env, CHECKPOINT_WITHIN).await;
    }
    prune::pass(service, true).await.map_err(refuse)?;

    let rewriting = store.clone();
    env.blocking(move || rewriting.drop_unused_pieces()).await.map_err(refuse)?;
    // Queries keep the old files for as long as they read them. A copy would keep them for minutes after its end.
    let files = store.existing_files();
    loop {
        service.leases.end_all();
        let saving = store.clone();
        env.blocking(move || saving.persist().and_then(|_| saving.remove_unused())).await.map_err(refuse)?;
        if !store.has_unused(&files) {
            break;
        }
        env.sleep(PAUSE).await;
    }
    let snapshot = store.snapshot();
    let has_pins = snapshot.segments().any(|segment| segment.rows_in(Table::Pins) > 0);
    let has_parts = checkpoint::has_parts(&snapshot);
    let needs_log_after = service.read(move || log_needed_after(&snapshot)).await.map_err(refuse)?;
    Ok(Erased { needs_log_after, has_pins, has_parts })
}
