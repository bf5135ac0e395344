//! Learns which indexes to build, and reports their progress.

use super::service::ViewService;
use crate::refusal::Refusal;
use beam_wire::message::indexes::{BuildProgress, ViewAllIndexes};
use beam_wire::quic::Handle;
use beam_wire::{CallError, DatabaseId};

/// Gives the definitions to all views of a node, and replies with the sums of their progress.
pub(super) async fn define(
    services: Vec<ViewService>,
    database: DatabaseId,
    mut call: Handle<ViewAllIndexes>,
) -> Result<(), CallError> {
    let ViewAllIndexes { at, indexes } = call.request.clone();
    let services = Vec::from_iter(services.into_iter().map(|service| service.of(database)));
    services.first().ok_or(Refusal::NoData)?;
    services.iter().for_each(|service| service.store.define_indexes(at, &indexes));

    let mut all = Vec::new();
    for index in indexes {
        let mut progress = BuildProgress { index, rows: 0, missing_rows: 0, bytes: 0 };
        for service in &services {
            let store = service.store.clone();
            let added =
                service.read(move || store.add_progress(&mut progress).map(|()| progress)).await;
            progress = added.map_err(|error| service.refuse(error.into()))?;
        }
        all.push(progress);
    }
    all.iter().try_for_each(|progress| call.queue(progress))?;
    call.flush().await
}
