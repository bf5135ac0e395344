//! The calls of log nodes, answered from a bucket.

use super::StandbyLog;
use crate::continuous::ContinuousError;
use crate::continuous::catalog::{Point, Run, Timeline};
use crate::continuous::chunks::{self, ChunkReader};
use beam_wire::command::Stamp;
use beam_wire::message::backup::{Backups, LogBackups};
use beam_wire::message::log::{
    CONTACT_EVERY, Entries, Entry, Followed, Lineage, LogContact, LogContactReply, LogFollow, LogInfo, LogInfoReply,
    LogPlace, LogProve, LogProveReply, LogRead, LogStamps, LogStatus, LogStatusReply, LogTail, Member, Place, Stamps,
    Standing, shared_up_to,
};
use beam_wire::message::ownership::{DetailedBackups, LogBackupDetails};
use beam_wire::message::{Call, Kind};
use beam_wire::quic::{Handle, Incoming};
use beam_wire::{CallError, Code, LogIndex, Version};
use futures::future::BoxFuture;
use std::sync::Arc;

/// The entries in one frame, as a log node sends them.
const FRAME_BYTES: usize = 64 << 10;
/// The standby is the only member of its log.
const RAFT_ID: u64 = 1;

impl StandbyLog {
    /// Answers a call of a kind that belongs to log nodes.
    pub fn serve(self: &Arc<Self>, call: Incoming) -> BoxFuture<'static, Result<(), CallError>> {
        let log = self.clone();
        Box::pin(async move { log.answer(call).await })
    }

    async fn answer(&self, call: Incoming) -> Result<(), CallError> {
        match call.kind {
            Kind::LogFollow => {
                let call: Handle<LogFollow> = call.open()?;
                Box::pin(self.stream(call.request.clone(), call, |followed| followed)).await
            }
            Kind::LogRead => {
                let call: Handle<LogRead> = call.open()?;
                let request = LogFollow { read: call.request.clone(), place: None };
                Box::pin(self.stream(request, call, |followed| followed.entries)).await
            }
            Kind::LogTail => call.open::<LogTail>()?.reply(&self.point()?.version()).await,
            Kind::LogInfo => call.open::<LogInfo>()?.reply(&self.status().info).await,
            Kind::LogStatus => call.open::<LogStatus>()?.reply(&self.status()).await,
            Kind::LogBackups => call.open::<LogBackups>()?.reply(&Backups::default()).await,
            Kind::LogBackupDetails => call.open::<LogBackupDetails>()?.reply(&DetailedBackups::default()).await,
            Kind::LogProve => {
                let mut call: Handle<LogProve> = call.open()?;
                let reply = prove(&*self.point()?, &call.request.places);
                call.reply(&reply).await
            }
            Kind::LogPlace => {
                let mut call: Handle<LogPlace> = call.open()?;
                let (point, place) = (self.point()?, call.request.place);
                check(&point, &place)?;
                call.reply(&Place { log: Some(point.record.log), ..place }).await
            }
            Kind::LogStamps => {
                let mut call: Handle<LogStamps> = call.open()?;
                let stamps = Box::pin(self.stamps(&call.request.indexes)).await?;
                call.reply(&stamps).await
            }
            Kind::LogContact => {
                let mut call: Handle<LogContact> = call.open()?;
                loop {
                    call.reply(&LogContactReply { in_contact: true }).await?;
                    self.env.sleep(CONTACT_EVERY).await;
                }
            }
            _ => Err(CallError::never(
                Code::Unsupported,
                format!(
                    "this is a standby of {}, and can only be read: promote it with --restore-from",
                    self.bucket.url()
                ),
            )),
        }
    }

    /// The state of the log, as that of a single voter. It takes no disk space, so nothing asks to truncate it.
    pub fn status(&self) -> LogStatusReply {
        let (point, problem) = self.state.read(|state| (state.point.clone(), state.problem.clone()));
        let (node, datacenter) = (self.node.node.clone(), self.node.datacenter.clone());
        let last = point.as_ref().map(|point| point.index);
        let info = LogInfoReply {
            node: node.clone(),
            raft_id: RAFT_ID,
            epoch: point.as_ref().map(|point| point.record.epoch()),
            first: point.as_ref().map(|point| point.run.first()).unwrap_or_default(),
            last,
            committed: last,
            bytes: 0,
            term: 1,
            leader: Some(node.clone()),
            members: vec![Member { node, datacenter, raft_id: RAFT_ID, voter: true, matched: last }],
        };
        LogStatusReply {
            info,
            last_term: Some(1),
            epochs: point.map(|point| point.record.epochs.clone()).unwrap_or_default(),
            drained: Vec::new(),
            free_bytes: None,
            full: false,
            heartbeat_ms: 0,
            lease_ms: 0,
            round_trips: Vec::new(),
            warnings: problem.map(|problem| format!("this standby does not advance: {problem}")).into_iter().collect(),
        }
    }

    fn point(&self) -> Result<Arc<Point>, CallError> {
        self.state.read(|state| {
            let why = state.problem.as_deref().unwrap_or("it is being listed");
            let message = || format!("this standby has not read {} yet: {why}", self.bucket.url());
            state.point.clone().ok_or_else(|| CallError::later(Code::Unavailable, 500, message()))
        })
    }

    async fn stream<C: Call<Reply: Sync>>(
        &self,
        LogFollow { read, place }: LogFollow,
        mut call: Handle<C>,
        reply: fn(Followed) -> C::Reply,
    ) -> Result<(), CallError> {
        let first = self.point()?;
        let (epoch, log) = (first.record.epoch(), Some(first.record.log));
        // Without a place, the reader has the entries before those that it asks for.
        let before = read.epoch.map(|epoch| Version { epoch, index: LogIndex(read.from.0.saturating_sub(1)) });
        place.or(before.map(Place::of)).map_or(Ok(()), |place| check(&first, &place))?;
        let (mut next, mut has_replied) = (read.from, false);
        loop {
            let seen = self.state.version();
            let point = self.point()?;
            if point.record.epoch() != epoch {
                return Err(CallError::elsewhere(Code::Unavailable, "the backup has begun a new epoch"));
            }
            if next < point.run.first() {
                let message = format!("the backup goes on at entry {}, and lacks entry {next}", point.run.first());
                return Err(CallError::never(Code::Discarded, message));
            }
            let frame = |first, entries| {
                reply(Followed {
                    entries: Entries { epoch, committed: point.index, first, entries },
                    log,
                    leader: None,
                })
            };
            let mut reader = self.reader(&point, next);
            while let Some((_, entries)) = reader.next(point.index).await.map_err(unreadable)? {
                for some in frames(entries) {
                    let count = some.len() as u64;
                    call.reply(&frame(next, some)).await?;
                    (next, has_replied) = (LogIndex(next.0 + count), true);
                }
            }
            if !read.follow {
                return Ok(());
            }
            if !std::mem::replace(&mut has_replied, true) {
                call.reply(&frame(next, Vec::new())).await?;
            }
            self.state.changed_since(seen).await;
        }
    }

    fn reader(&self, point: &Point, from: LogIndex) -> ChunkReader {
        let rest = point.run.spans.iter().filter(|span| span.last >= from).copied().collect::<Vec<_>>();
        let runs = Vec::from_iter((!rest.is_empty()).then(|| Run { spans: rest, bases: Vec::new() }));
        ChunkReader::new(&self.env, &self.bucket, &point.record, Timeline { runs }, from)
    }

    async fn stamps(&self, indexes: &[LogIndex]) -> Result<Stamps, CallError> {
        let point = self.point()?;
        let mut stamps = Vec::new();
        // Transactions are listed in order, so neighbours share a chunk.
        let mut chunk: Option<(LogIndex, Vec<Entry>)> = None;
        for index in indexes {
            let is_at_hand = |(first, entries): &(LogIndex, Vec<Entry>)| {
                (first.0..first.0 + entries.len() as u64).contains(&index.0)
            };
            if !chunk.as_ref().is_some_and(is_at_hand) {
                let span = point.run.spans.iter().find(|span| (span.first..=span.last).contains(index));
                chunk = match span {
                    Some(span) => self.reader(&point, span.first).next(span.last).await.map_err(unreadable)?,
                    None => None,
                };
            }
            stamps.push(match chunk.as_ref().and_then(|(first, entries)| entries.get((index.0 - first.0) as usize)) {
                Some(Entry::Data { body, .. }) => Stamp::split(body).map(|(stamp, _)| stamp),
                _ => None,
            });
        }
        Ok(Stamps { stamps })
    }
}

/// Splits entries into frames of [`FRAME_BYTES`], or of one larger entry.
fn frames(entries: Vec<Entry>) -> Vec<Vec<Entry>> {
    let (mut frames, mut bytes): (Vec<Vec<Entry>>, _) = (Vec::new(), 0);
    for entry in entries {
        let size = chunks::bytes_of(&entry);
        bytes += size;
        match frames.last_mut() {
            Some(frame) if bytes <= FRAME_BYTES => frame.push(entry),
            _ => {
                frames.push(vec![entry]);
                bytes = size;
            }
        }
    }
    frames
}

fn unreadable(error: ContinuousError) -> CallError {
    tracing::warn!("this standby cannot read the next entries: {error}");
    CallError::later(Code::Storage, 1000, error.to_string())
}

fn prove(point: &Point, places: &[Place]) -> LogProveReply {
    LogProveReply {
        raft_id: RAFT_ID,
        epoch: Some(point.record.epoch()),
        epochs: point.record.epochs.clone(),
        first: point.run.first(),
        lineage: Some(Lineage { log: point.record.log, base: None }),
        last_leader: None,
        members_at: None,
        standings: places.iter().map(|place| standing(point, place)).collect(),
    }
}

/// A bucket has only committed entries, and one history for each epoch. So the log's identity and a version name an entry.
fn standing(point: &Point, place: &Place) -> Standing {
    let (epoch, index) = (place.version.epoch, place.version.index);
    match shared_up_to(&point.record.epochs, epoch) {
        _ if place.log.is_some_and(|log| log != point.record.log) => Standing::Foreign,
        None if epoch > point.record.epoch() => Standing::Newer,
        None => Standing::Foreign,
        Some(shared) if index > shared => Standing::Lost,
        Some(_) if index > point.index => Standing::NotYet,
        Some(_) if index.next() < point.run.first() => Standing::Truncated,
        Some(_) => Standing::Holds,
    }
}

fn check(point: &Point, place: &Place) -> Result<(), CallError> {
    let message =
        || format!("the backup is in epoch {}, and does not have version {}", point.record.epoch(), place.version);
    match standing(point, place) {
        Standing::Holds | Standing::Truncated | Standing::NotYet => Ok(()),
        Standing::Newer => Err(CallError::later(Code::Unavailable, 1000, message())),
        Standing::Lost | Standing::Foreign => Err(CallError::never(Code::WrongEpoch, message())),
    }
}
