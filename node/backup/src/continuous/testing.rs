//! What tests need inside a backup: its entries, and faults that only a bug of a writer could cause.

use super::catalog::{Catalog, Span};
use super::names::ChunkName;
use super::{Result, chunks};
use crate::bucket::Bucket;
use beam_wire::Version;
use beam_wire::env::Env;
use beam_wire::message::log::Entry;

/// Replaces the chunks that have an entry by intact ones in which that entry is empty.
pub async fn drop_entry(env: &Env, bucket: &Bucket, entry: Version) -> Result<()> {
    let catalog = Catalog::load(env, bucket).await?;
    let log = catalog.epochs[&entry.epoch].log;
    for chunk in catalog.chunks.keys().filter(|chunk| (chunk.first..=chunk.last).contains(&entry.index)) {
        let mut entries = entries(env, bucket, &catalog, chunk).await?;
        entries[(entry.index.0 - chunk.first.0) as usize] = Entry::Skip;
        chunks::write(env, bucket, (log, chunk.epoch), chunk.first, entries).await?;
        bucket.delete(env, &[chunk.object()]).await?;
    }
    Ok(())
}

/// The entries of a chunk.
pub async fn entries(env: &Env, bucket: &Bucket, catalog: &Catalog, chunk: &ChunkName) -> Result<Vec<Entry>> {
    let whole = Span::whole(*chunk, 0);
    chunks::read(env, bucket, catalog.epochs[&chunk.epoch].log, &whole).await
}
