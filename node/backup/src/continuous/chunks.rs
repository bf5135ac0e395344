//! Chunks of entries: how they are written and read.

use super::catalog::{Catalog, EpochRecord, Span, Timeline};
use super::names::ChunkName;
use super::{ContinuousError, Result};
use crate::bucket::{Bucket, BucketError};
use beam_wire::command::Stamp;
use beam_wire::env::Env;
use beam_wire::message::log::{Entry, LogIdentity};
use beam_wire::{Epoch, LogIndex, Timestamp, codec};
use bytes::BytesMut;
use futures::{StreamExt, stream};
use serde::{Deserialize, Serialize};
use std::collections::VecDeque;

/// A chunk is closed at this size, unless its last entry exceeds it.
pub const CHUNK_BYTES: usize = 16 << 20;

/// Chunks that are fetched at once. Most hold one second, so a reader waits for round trips rather than for bytes.
const READ_AHEAD: usize = 32;
/// The entries of those chunks, at most. Each may be a part of a load, and have up to a MiB.
const READ_AHEAD_BYTES: u64 = 32 << 20;

#[derive(Serialize, Deserialize)]
struct Chunk {
    log: LogIdentity,
    entries: Vec<Entry>,
}

/// The size of an entry in a chunk, about.
pub fn bytes_of(entry: &Entry) -> usize {
    match entry {
        Entry::Skip => 64,
        Entry::Data { body, .. } => 64 + body.len(),
    }
}

/// The time in the stamp of an entry.
pub fn time_of(entry: &Entry) -> Option<Timestamp> {
    match entry {
        Entry::Skip => None,
        Entry::Data { body, .. } => Stamp::time_of(body).filter(|time| time.0 > 0),
    }
}

/// Writes a chunk of at least one entry. Returns its name and its size.
pub async fn write(
    env: &Env,
    bucket: &Bucket,
    (log, epoch): (LogIdentity, Epoch),
    first: LogIndex,
    entries: Vec<Entry>,
) -> Result<(ChunkName, u64)> {
    let last = LogIndex(first.0 + entries.len() as u64 - 1);
    let time = entries.iter().filter_map(time_of).max();
    let name = ChunkName { epoch, last, first, time, id: env.random_u64() };
    let mut content = BytesMut::with_capacity(entries.iter().map(bytes_of).sum());
    codec::append(&Chunk { log, entries }, &mut content);
    Ok((name, bucket.put(env, &name.object(), content.into()).await?))
}

/// Reads the entries of a span.
pub async fn read(env: &Env, bucket: &Bucket, of: LogIdentity, span: &Span) -> Result<Vec<Entry>> {
    let (name, chunk) = (span.chunk.object(), span.chunk);
    let Chunk { log, mut entries } = bucket.get_value(env, &name).await?;
    if log != of || entries.len() as u64 != chunk.last.0 - chunk.first.0 + 1 {
        return Err(bucket.unreadable(&name, "has other entries than its name says, or is of another database").into());
    }
    entries.truncate((span.last.0 - chunk.first.0 + 1) as usize);
    entries.drain(..(span.first.0 - chunk.first.0) as usize);
    Ok(entries)
}

/// Reads the entries of a timeline in order. If pruning has replaced a chunk by a combined one, it finds that one.
pub struct ChunkReader {
    env: Env,
    bucket: Bucket,
    record: EpochRecord,
    timeline: Timeline,
    /// The first entry that was not fetched yet.
    next: LogIndex,
    fetched: VecDeque<(LogIndex, Vec<Entry>)>,
}

impl ChunkReader {
    pub fn new(env: &Env, bucket: &Bucket, record: &EpochRecord, timeline: Timeline, from: LogIndex) -> ChunkReader {
        let (env, bucket, record) = (env.clone(), bucket.clone(), record.clone());
        ChunkReader { env, bucket, record, timeline, next: from, fetched: VecDeque::new() }
    }

    /// The next entries up to `last`, and the index of the first of them. None once all were returned.
    pub async fn next(&mut self, last: LogIndex) -> Result<Option<(LogIndex, Vec<Entry>)>> {
        if self.fetched.is_empty() && self.next <= last {
            match self.fetch(last).await {
                // The error comes again when its chunk is the next one.
                Err(_) if !self.fetched.is_empty() => {}
                Err(ContinuousError::Bucket(BucketError::Missing { .. })) => {
                    self.timeline = Catalog::load(&self.env, &self.bucket).await?.timeline(&self.record.epochs);
                    self.fetch(last).await?;
                }
                fetched => fetched?,
            }
        }
        Ok(self.fetched.pop_front())
    }

    async fn fetch(&mut self, last: LogIndex) -> Result<()> {
        let (mut spans, mut next, mut bytes) = (Vec::new(), self.next, 0);
        while next <= last && spans.len() < READ_AHEAD && bytes < READ_AHEAD_BYTES {
            let Some(span) = self.timeline.span_from(next) else { break };
            spans.push(Span { last: span.last.min(last), ..span });
            (next, bytes) = (span.last.next(), bytes + span.bytes);
        }
        if spans.is_empty() {
            return Err(ContinuousError::NotRestorable(format!("{} has no entry {next}", self.bucket.url())));
        }
        let (env, bucket, log) = (&self.env, &self.bucket, self.record.log);
        let reads = spans.into_iter().map(|span| async move { (span, read(env, bucket, log, &span).await) });
        let mut reads = stream::iter(reads.collect::<Vec<_>>()).buffered(READ_AHEAD);
        while let Some((span, entries)) = reads.next().await {
            self.fetched.push_back((span.first, entries?));
            self.next = span.last.next();
        }
        Ok(())
    }
}
