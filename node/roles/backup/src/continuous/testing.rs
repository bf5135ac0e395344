//! What tests need inside a backup: its entries, and faults that only a bug of a writer could
//! cause.

use super::catalog::{Catalog, Span};
use super::chunks::Author;
use super::names::ChunkName;
use super::{Result, chunks};
use crate::bucket::Bucket;
use beam_wire::Version;
use beam_wire::env::Env;
use beam_wire::message::log::Entry;

/// Replaces the chunks that have an entry by intact ones in which that entry has no body.
pub async fn drop_entry(env: &Env, bucket: &Bucket, entry: Version) -> Result<()> {
    let catalog = Catalog::load(env, bucket).await?;
    let log = catalog.epochs[&entry.epoch].log;
    for chunk in
        catalog.chunks.keys().filter(|chunk| (chunk.first..=chunk.last).contains(&entry.index))
    {
        let mut stretch = chunks::read_stretch(env, bucket, log, &Span::whole(*chunk, 0)).await?;
        if let Entry::Data { body, .. } =
            &mut stretch.entries[(entry.index.0 - chunk.first.0) as usize]
        {
            body.clear();
        }
        chunks::write(
            env,
            bucket,
            Author { log, epoch: chunk.epoch, claim: chunk.claim() },
            stretch,
        )
        .await?;
        bucket.delete(env, &[chunk.object()]).await?;
    }
    Ok(())
}

/// The entries of a chunk.
pub async fn entries(
    env: &Env,
    bucket: &Bucket,
    catalog: &Catalog,
    chunk: &ChunkName,
) -> Result<Vec<Entry>> {
    let whole = Span::whole(*chunk, 0);
    chunks::read(env, bucket, catalog.epochs[&chunk.epoch].log, &whole).await
}
