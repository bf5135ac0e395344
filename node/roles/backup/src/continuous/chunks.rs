//! Chunks of entries: how they are written and read.

use super::catalog::{Catalog, EpochRecord, Span, Timeline};
use super::keys::fingerprint;
use super::names::{ChunkName, EntryHash, Link, new_id};
use super::{ContinuousError, Result};
use crate::bucket::{Bucket, BucketError};
use beam_wire::command::Stamp;
use beam_wire::env::Env;
use beam_wire::message::log::{Entry, LogIdentity, Proposed};
use beam_wire::{Epoch, LogIndex, Timestamp, codec};
use bytes::BytesMut;
use futures::{StreamExt, stream};
use serde::{Deserialize, Serialize};
use std::collections::VecDeque;

/// A chunk is closed at this size, unless its last entry exceeds it.
pub const CHUNK_BYTES: usize = 16 << 20;

/// Chunks that are fetched at once. Most hold one second, so a reader waits for round trips rather
/// than for bytes.
pub const READ_AHEAD: usize = 32;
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

/// The last entry with data among those that begin at `first`.
pub fn last_proposed(first: LogIndex, entries: &[Entry]) -> Option<Proposed> {
    entries
        .iter()
        .enumerate()
        .rev()
        .find_map(|(at, entry)| Proposed::of(LogIndex(first.0 + at as u64), entry))
}

/// Consecutive entries, and the history that they continue.
pub(super) struct Stretch {
    pub first: LogIndex,
    pub before: EntryHash,
    pub entries: Vec<Entry>,
}

impl Stretch {
    pub fn after(&self) -> EntryHash {
        last_proposed(self.first, &self.entries).map_or(self.before, EntryHash::of)
    }

    /// Removes and returns the first entries.
    pub fn take(&mut self, count: usize) -> Stretch {
        let rest = self.entries.split_off(count);
        let taken = Stretch { entries: std::mem::replace(&mut self.entries, rest), ..*self };
        self.first = LogIndex(self.first.0 + count as u64);
        self.before = taken.after();
        taken
    }
}

/// In whose name chunks are written.
#[derive(Clone, Copy)]
pub(super) struct Author {
    pub log: LogIdentity,
    pub epoch: Epoch,
    pub claim: u64,
}

/// Writes a chunk of at least one entry. Returns its name and its size.
pub(super) async fn write(
    env: &Env,
    bucket: &Bucket,
    author: Author,
    stretch: Stretch,
) -> Result<(ChunkName, u64)> {
    let Author { log, epoch, claim } = author;
    let after = stretch.after();
    let Stretch { first, before, entries } = stretch;

    let times = || entries.iter().filter_map(time_of);
    let link = Link {
        earliest: times().min().unwrap_or_default(),
        claim,
        keys: fingerprint(bucket),
        before,
        after,
    };
    let last = LogIndex(first.0 + entries.len() as u64 - 1);
    let name =
        ChunkName { epoch, last, first, time: times().max(), id: new_id(env), link: Some(link) };

    let mut content = BytesMut::with_capacity(entries.iter().map(bytes_of).sum());
    codec::append(&Chunk { log, entries }, &mut content);
    Ok((name, bucket.put(env, &name.object(), content.into()).await?))
}

/// Reads the entries of a span.
pub async fn read(env: &Env, bucket: &Bucket, of: LogIdentity, span: &Span) -> Result<Vec<Entry>> {
    Ok(read_stretch(env, bucket, of, span).await?.entries)
}

/// Reads the entries of a span, with the history that they continue.
pub(super) async fn read_stretch(
    env: &Env,
    bucket: &Bucket,
    of: LogIdentity,
    span: &Span,
) -> Result<Stretch> {
    let chunk = span.chunk;
    let name = chunk.object();
    let Chunk { log, entries } = bucket.get_value(env, &name).await?;
    let mut stretch = Stretch { first: chunk.first, before: chunk.mark_before(), entries };

    let has_its_length = stretch.entries.len() as u64 == chunk.last.0 - chunk.first.0 + 1;
    if log != of || !has_its_length || stretch.after().contradicts(chunk.mark_after()) {
        return Err(bucket
            .unreadable(&name, "has other entries than its name says, or is of another database")
            .into());
    }
    stretch.entries.truncate((span.last.0 - chunk.first.0 + 1) as usize);
    stretch.take((span.first.0 - chunk.first.0) as usize);
    Ok(stretch)
}

/// The transactions of a span, with their times.
pub async fn read_times(
    env: &Env,
    bucket: &Bucket,
    of: LogIdentity,
    span: &Span,
) -> Result<Vec<(LogIndex, Timestamp)>> {
    let entries = read(env, bucket, of, span).await?;
    Ok((span.first.0..)
        .zip(&entries)
        .filter_map(|(at, entry)| Some((LogIndex(at), time_of(entry)?)))
        .collect())
}

/// The log whose entries a chunk has.
pub async fn log_of(env: &Env, bucket: &Bucket, chunk: &ChunkName) -> Result<LogIdentity> {
    Ok(bucket.get_value::<Chunk>(env, &chunk.object()).await?.log)
}

/// The mark of a timeline at an index. It takes no request at the end of a chunk of format 2.
pub(super) async fn mark_at(
    env: &Env,
    bucket: &Bucket,
    log: LogIdentity,
    timeline: &Timeline,
    mut index: LogIndex,
) -> Result<EntryHash> {
    while let Some(span) = timeline.span_from(index) {
        let span = Span { last: index, ..span };
        let mark = match span.mark_after() {
            EntryHash::UNKNOWN => read_stretch(env, bucket, log, &span).await?.after(),
            named => named,
        };
        match span.chunk.first.0.checked_sub(1) {
            Some(before) if !mark.is_known() => index = LogIndex(before),
            _ => return Ok(mark),
        }
    }
    Ok(EntryHash::UNKNOWN)
}

/// Fails if a chunk does not continue the entries before it, which end with `mark`.
pub(super) fn check_link(
    bucket: &Bucket,
    mark: EntryHash,
    chunk: &ChunkName,
    before: EntryHash,
) -> Result<()> {
    if mark.contradicts(before) {
        return Err(bucket
            .unreadable(&chunk.object(), "continues other entries than the backup has before it")
            .into());
    }
    Ok(())
}

/// Reads the entries of a timeline in order, and checks their chain. If pruning has replaced a
/// chunk by a combined one, it finds that one.
pub struct ChunkReader {
    env: Env,
    bucket: Bucket,
    record: EpochRecord,
    timeline: Timeline,
    /// The first entry that was not fetched yet.
    next: LogIndex,
    /// The history before that entry.
    mark: EntryHash,
    fetched: VecDeque<(LogIndex, Vec<Entry>)>,
}

impl ChunkReader {
    pub fn new(
        env: &Env,
        bucket: &Bucket,
        record: &EpochRecord,
        timeline: Timeline,
        from: LogIndex,
    ) -> ChunkReader {
        let (env, bucket, record) = (env.clone(), bucket.clone(), record.clone());
        ChunkReader {
            env,
            bucket,
            record,
            timeline,
            next: from,
            mark: EntryHash::UNKNOWN,
            fetched: VecDeque::new(),
        }
    }

    /// The next entries up to `last`, and the index of the first of them. None once all were
    /// returned.
    pub async fn next(&mut self, last: LogIndex) -> Result<Option<(LogIndex, Vec<Entry>)>> {
        if self.fetched.is_empty() && self.next <= last {
            match self.fetch(last).await {
                // The error comes again when its chunk is the next one.
                Err(_) if !self.fetched.is_empty() => {}
                Err(ContinuousError::Bucket(BucketError::Missing { .. })) => {
                    self.timeline =
                        Catalog::load(&self.env, &self.bucket).await?.timeline(&self.record.epochs);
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
            return Err(ContinuousError::NotRestorable(format!(
                "{} has no entry {next}",
                self.bucket.url()
            )));
        }
        let (env, bucket, log) = (&self.env, &self.bucket, self.record.log);
        let reads = spans
            .into_iter()
            .map(|span| async move { (span, read_stretch(env, bucket, log, &span).await) });
        let mut reads = stream::iter(reads.collect::<Vec<_>>()).buffered(READ_AHEAD);
        while let Some((span, stretch)) = reads.next().await {
            let stretch = stretch?;
            check_link(bucket, self.mark, &span.chunk, stretch.before)?;
            self.mark = stretch.after();
            self.fetched.push_back((span.first, stretch.entries));
            self.next = span.last.next();
        }
        Ok(())
    }
}
