//! Writes small chunks again as large ones, which are quicker to list and to restore. Pruning deletes the small ones.

use super::Result;
use super::catalog::{Catalog, EpochRecord, Span};
use super::chunks::{self, CHUNK_BYTES, ChunkReader};
use super::names::ChunkName;
use crate::bucket::Bucket;
use beam_wire::LogIndex;
use beam_wire::env::Env;

/// A chunk of this size in the bucket stays as it is.
const SMALL_BYTES: u64 = 1 << 20;
/// Fewer chunks are not worth a request.
const COMBINED_MIN: usize = 8;

/// Combines the chunks of an epoch. Returns the new ones, with their sizes.
pub async fn combine(
    env: &Env,
    bucket: &Bucket,
    record: &EpochRecord,
    catalog: &Catalog,
) -> Result<Vec<(ChunkName, u64)>> {
    let timeline = catalog.timeline(&record.epochs);
    let is_small = |span: &Span| span.bytes < SMALL_BYTES && span.chunk.epoch == record.epoch();
    let groups = timeline.runs.iter().flat_map(|run| run.spans.split(|span| !is_small(span)));
    let mut written = Vec::new();
    for group in groups.filter(|group| group.len() >= COMBINED_MIN) {
        let (mut first, last) = (group[0].first, group[group.len() - 1].last);
        let mut reader = ChunkReader::new(env, bucket, record, timeline.clone(), first);
        let (mut entries, mut bytes) = (Vec::new(), 0);
        while let Some((at, more)) = reader.next(last).await? {
            let end = LogIndex(at.0 + more.len() as u64);
            bytes += more.iter().map(chunks::bytes_of).sum::<usize>();
            entries.extend(more);
            if bytes >= CHUNK_BYTES || end > last {
                let of = (record.log, record.epoch());
                written.push(chunks::write(env, bucket, of, first, std::mem::take(&mut entries)).await?);
                (first, bytes) = (end, 0);
            }
        }
    }
    Ok(written)
}
