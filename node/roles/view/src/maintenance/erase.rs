//! Removes what was deleted from the disks of a node's views, now instead of when the history has
//! passed.
//!
//! Each view does so by itself after it has applied an [erasure](beam_wire::command::ERASURE).
//! `beam erase` also calls the views of its own cluster, to learn when they are done.

use super::prune::{self, CHECKPOINT_WITHIN};
use crate::lifecycle::instance::Instance;
use crate::refusal::Refusal;
use crate::serve::service::{CurrentService, ViewService};
use crate::verdicts::checkpoint;
use crate::verdicts::evict::log_needed_after;
use beam_segments::Table;
use beam_store::StorageError;
use beam_wire::database::Erasure;
use beam_wire::env::Env;
use beam_wire::message::view::{Erased, ViewErase};
use beam_wire::quic::Handle;
use beam_wire::{CallError, LogIndex, Version};
use std::sync::Arc;
use std::time::Duration;

/// How often it looks whether the checkpoint is written, or readers have let go of old files.
const PAUSE: Duration = Duration::from_millis(200);
/// How often a view looks whether it has applied an erasure.
const CHECK_EVERY: Duration = Duration::from_secs(1);
/// How long a view waits after erasing has failed, as it does on a full disk.
const FAILURE_PAUSE: Duration = Duration::from_secs(30);

/// Removes the data of applied erasures from the disk, for as long as the view runs.
pub async fn finish_erasures(env: Env, current: CurrentService) {
    loop {
        env.sleep(CHECK_EVERY).await;
        let Some(service) = current.get() else { continue };
        let erasures = service.store.unfinished_erasures();
        if erasures.is_empty() {
            continue;
        }

        let outcome = service.while_open(finish(&service, erasures)).await;
        // The store cannot be opened again while its service is held.
        drop(service);
        if let Err(why) = outcome {
            tracing::warn!(
                "erased data is still on the disk of this view, which tries again: {why}"
            );
            env.sleep(FAILURE_PAUSE).await;
        }
    }
}

async fn finish(service: &ViewService, erasures: Vec<LogIndex>) -> Result<(), CallError> {
    // The entries have given up the versions. Which databases they were for is not remembered.
    let given_up: Vec<_> = service
        .store
        .snapshot()
        .of_all()
        .map(|own| (own.database(), own.progress().oldest))
        .collect();
    let applied = service.store.progress().applied;
    prune::await_expiry(service, &given_up).await;
    remove_given_up(service, Erasure::All, applied).await?;
    let oldest = given_up.iter().map(|(_, oldest)| *oldest).max().unwrap_or_default();

    let store = service.store.clone();
    let noted = service
        .env
        .blocking(move || erasures.into_iter().try_for_each(|index| store.finish_erasure(index)));
    noted.await.map_err(|error| service.refuse(error.into()))?;
    tracing::info!("this view has erased what was deleted up to entry {oldest}");
    Ok(())
}

/// Erases in all views of a node, one after the other.
pub async fn erase_all(
    instances: Vec<Arc<Instance>>,
    erasure: Erasure,
    mut call: Handle<ViewErase>,
) -> Result<(), CallError> {
    let services: Option<Vec<ViewService>> =
        instances.into_iter().map(|instance| instance.service()).collect();
    let mut all: Option<Erased> = None;
    for service in services.ok_or(Refusal::NoData)? {
        let until = Version { index: call.request.until, ..call.request.oldest };
        service.wait_for(until, call.deadline).await?;
        let one = service.while_open(erase(&service, erasure, call.request.oldest.index)).await?;
        all = Some(all.map_or(one, |all| Erased {
            needs_log_after: all.needs_log_after.min(one.needs_log_after),
            has_pins: all.has_pins || one.has_pins,
            has_parts: all.has_parts || one.has_parts,
        }));
    }
    call.reply(&all.ok_or(Refusal::NoData)?).await
}

async fn erase(
    service: &ViewService,
    erasure: Erasure,
    oldest: LogIndex,
) -> Result<Erased, CallError> {
    let applied = service.store.progress().applied;
    prune::give_up_before(service, erasure, oldest).await;
    remove_given_up(service, erasure, applied).await
}

/// Removes the versions that are given up from the disk, and saves a state that needs no entry up
/// to `applied`.
async fn remove_given_up(
    service: &ViewService,
    erasure: Erasure,
    applied: LogIndex,
) -> Result<Erased, CallError> {
    let (env, store) = (&service.env, &service.store);
    let refuse = |error: StorageError| match error.is_disk_full() {
        true => CallError::later(
            beam_wire::Code::Storage,
            1000,
            format!("erasing needs free disk space: {error}"),
        ),
        false => service.refuse(error.into()),
    };
    let of_task = store.clone();
    env.blocking(move || of_task.remove_damaged()).await.map_err(|error| refuse(error.into()))?;
    loop {
        let snapshot = store.snapshot();
        let checkpoint =
            service.read(move || checkpoint::version(&snapshot)).await.map_err(refuse)?;
        if checkpoint.is_some_and(|at| at.index >= applied) {
            break;
        }
        env.sleep(PAUSE).await;
        service.status.ask_for_checkpoint(env, CHECKPOINT_WITHIN).await;
    }
    prune::pass(service, erasure, true).await.map_err(refuse)?;

    let rewriting = store.clone();
    env.blocking(move || rewriting.drop_unused_pieces()).await.map_err(refuse)?;
    // Queries keep the old files for as long as they read them. A copy would keep them for minutes
    // after its end.
    let files = store.existing_files();
    loop {
        service.leases.end_all();
        let saving = store.clone();
        env.blocking(move || saving.persist().and_then(|_| saving.remove_unused()))
            .await
            .map_err(refuse)?;
        if !store.has_unused(&files) {
            break;
        }
        env.sleep(PAUSE).await;
    }
    let snapshot = store.snapshot();
    let has_pins =
        |database| snapshot.of(database).segments().any(|segment| segment.rows_in(Table::Pins) > 0);
    let has_pins = prune::databases_of(store, erasure).into_iter().any(has_pins);
    let has_parts = checkpoint::has_parts(&snapshot);
    let needs_log_after =
        service.read(move || log_needed_after(&snapshot)).await.map_err(refuse)?;
    Ok(Erased { needs_log_after, has_pins, has_parts })
}
