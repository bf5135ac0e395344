//! Writes small chunks again as large ones, which are quicker to list and to restore. Pruning
//! deletes the small ones.

use super::Result;
use super::catalog::{Span, Timeline};
use super::chunks::{self, Author, CHUNK_BYTES, READ_AHEAD, Stretch};
use super::keys::fingerprint;
use super::names::ChunkName;
use crate::bucket::Bucket;
use beam_log::is_setback;
use beam_wire::env::Env;
use futures::{StreamExt, stream};

/// A chunk of this size in the bucket stays as it is.
const SMALL_BYTES: u64 = 1 << 20;
/// Fewer chunks are not worth a request.
const COMBINED_MIN: usize = 8;

/// What [`combine`] has done.
#[derive(Default)]
pub(super) struct Combined {
    /// The new chunks, with their sizes.
    pub written: Vec<(ChunkName, u64)>,
    /// The chunks that cannot be read.
    pub damaged: Vec<ChunkName>,
}

/// Combines the chunks of an epoch. Chunks of other keys stay, so that each key restores what it
/// did before.
pub(super) async fn combine(
    env: &Env,
    bucket: &Bucket,
    author: Author,
    timeline: &Timeline,
) -> Result<Combined> {
    let keys = fingerprint(bucket);
    let is_small = |span: &Span| {
        let is_own =
            span.chunk.link.is_some_and(|link| link.keys == keys && link.claim <= author.claim);
        is_own && span.bytes < SMALL_BYTES && span.chunk.epoch == author.epoch
    };
    let mut combined = Combined::default();
    for run in &timeline.runs {
        for group in Vec::from_iter(run.spans.split(|span| !is_small(span))) {
            if group.len() >= COMBINED_MIN {
                rewrite(env, bucket, author, group, &mut combined).await?;
            }
        }
    }
    Ok(combined)
}

/// Writes consecutive spans again, in as few chunks as possible.
pub(super) async fn rewrite(
    env: &Env,
    bucket: &Bucket,
    author: Author,
    spans: &[Span],
    combined: &mut Combined,
) -> Result<()> {
    let reads: Vec<_> =
        spans.iter().map(|span| chunks::read_stretch(env, bucket, author.log, span)).collect();
    let mut reads = stream::iter(reads).buffered(READ_AHEAD).zip(stream::iter(spans));
    let mut open: Option<Stretch> = None;
    let mut bytes = 0;
    let mut last_time = None;

    while let Some((read, span)) = reads.next().await {
        let has_setback = last_time
            .zip(span.chunk.earliest())
            .is_some_and(|(earlier, later)| is_setback(earlier, later));
        last_time = span.chunk.time.or(last_time);
        let continues =
            |open: &Stretch| read.as_ref().is_ok_and(|next| !next.before.contradicts(open.after()));
        if let Some(full) =
            open.take_if(|open| bytes >= CHUNK_BYTES || has_setback || !continues(open))
        {
            combined.written.push(chunks::write(env, bucket, author, full).await?);
            bytes = 0;
        }

        match read {
            Ok(Stretch { first, before, entries }) => {
                bytes += entries.iter().map(chunks::bytes_of).sum::<usize>();
                open.get_or_insert(Stretch { first, before, entries: Vec::new() })
                    .entries
                    .extend(entries);
            }
            Err(error) if error.is_damage() => {
                tracing::warn!("{error}");
                combined.damaged.push(span.chunk);
            }
            Err(error) => return Err(error),
        }
    }
    if let Some(rest) = open {
        combined.written.push(chunks::write(env, bucket, author, rest).await?);
    }
    Ok(())
}
