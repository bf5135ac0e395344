//! Learns which indexes to build, and reports their progress.

use super::service::ViewService;
use crate::refusal::Refusal;
use beam_store::IndexKind;
use beam_wire::message::indexes::{BuildProgress, ViewAllIndexes};
use beam_wire::message::search::ViewIndexes;
use beam_wire::quic::Handle;
use beam_wire::settings::IndexDefinition;
use beam_wire::{CallError, DatabaseId, Version};

/// Answers an api node that knows all kinds of indexes.
pub(super) async fn define_all(
    services: Vec<ViewService>,
    database: DatabaseId,
    mut call: Handle<ViewAllIndexes>,
) -> Result<(), CallError> {
    let ViewAllIndexes { at, indexes } = call.request.clone();
    for progress in define(services, database, at, &IndexKind::ALL, indexes).await? {
        call.queue(&progress)?;
    }
    call.flush().await
}

/// Answers an api node of version 0.1.0. Spatial indexes stay as they are.
pub(super) async fn define_texts(
    services: Vec<ViewService>,
    database: DatabaseId,
    mut call: Handle<ViewIndexes>,
) -> Result<(), CallError> {
    let indexes = call.request.indexes.iter().copied().map(IndexDefinition::Text).collect();
    let all = define(services, database, call.request.at, &[IndexKind::Text], indexes).await?;
    for progress in all.into_iter().filter_map(BuildProgress::of_text_index) {
        call.queue(&progress)?;
    }
    call.flush().await
}

/// Gives the definitions of some kinds to all views of a node, and returns the sums of their progress.
async fn define(
    services: Vec<ViewService>,
    database: DatabaseId,
    at: Version,
    kinds: &[IndexKind],
    indexes: Vec<IndexDefinition>,
) -> Result<Vec<BuildProgress>, CallError> {
    let services = Vec::from_iter(services.into_iter().map(|service| service.of(database)));
    services.first().ok_or(Refusal::NoData)?;
    services.iter().for_each(|service| service.store.define_indexes(at, kinds, &indexes));

    let mut all = Vec::new();
    for index in indexes {
        let mut progress = BuildProgress { index, rows: 0, missing_rows: 0, bytes: 0 };
        for service in &services {
            let store = service.store.clone();
            let added = service.read(move || store.add_progress(&mut progress).map(|()| progress)).await;
            progress = added.map_err(|error| service.refuse(error.into()))?;
        }
        all.push(progress);
    }
    Ok(all)
}
