//! The calls of log nodes, answered from a bucket.

use super::StandbyLog;
use super::deliveries::Delivery;
use super::follow::IDLE_PAUSE;
use super::head::Head;
use crate::continuous::ContinuousError;
use crate::continuous::catalog::{Point, Run, Timeline};
use crate::continuous::chunks::{self, ChunkReader};
use beam_wire::command::Stamp;
use beam_wire::message::Kind;
use beam_wire::message::age::Tail;
use beam_wire::message::log::{
    CONTACT_EVERY, Entries, Entry, Followed, Lineage, LogContact, LogContactReply, LogFollow,
    LogInfo, LogPlace, LogProve, LogProveReply, LogStamps, LogStatus, Place, Stamps, Standing,
    shared_up_to,
};
use beam_wire::message::ownership::LogBackupDetails;
use beam_wire::message::request::TailRequest;
use beam_wire::previous_release::STANDBY;
use beam_wire::quic::{Handle, Incoming};
use beam_wire::{CallError, Code, LogIndex, Problem, Version};
use futures::future::BoxFuture;
use std::sync::Arc;
use std::time::Duration;

/// The entries in one frame, as a log node sends them.
const FRAME_BYTES: usize = 64 << 10;
/// The standby is the only member of its log.
pub const RAFT_ID: u64 = 1;
/// After a start, views wait this long for the bucket before they serve what they have.
const LISTED_WITHIN: Duration = Duration::from_secs(2);

impl StandbyLog {
    /// Answers a call of a kind that belongs to log nodes.
    pub fn serve(self: &Arc<Self>, call: Incoming) -> BoxFuture<'static, Result<(), CallError>> {
        let log = self.clone();
        Box::pin(async move { log.answer(call).await })
    }

    async fn answer(&self, call: Incoming) -> Result<(), CallError> {
        match call.kind {
            Kind::LogFollow => Box::pin(self.stream(call.open()?)).await,
            Kind::LogTail => {
                let mut call: Handle<TailRequest> = call.open()?;
                let reply = self.tail().await?;
                let TailRequest { tail, options } = &call.request;
                let notice =
                    options.notices.then(|| self.behind(tail.linearizable.then_some(reply)));
                call.reply_encoded(&Tail { reply, notice }.encode()).await
            }
            Kind::LogInfo => call.open::<LogInfo>()?.reply(&self.status().info).await,
            Kind::LogStatus => call.open::<LogStatus>()?.reply(&self.status()).await,
            Kind::LogBackupDetails => {
                call.open::<LogBackupDetails>()?.reply(&self.backups().into()).await
            }
            Kind::LogProve => {
                let mut call: Handle<LogProve> = call.open()?;
                let reply = prove(&*self.head()?, &call.request.places);
                call.reply(&reply).await
            }
            Kind::LogPlace => {
                let mut call: Handle<LogPlace> = call.open()?;
                let (head, place) = (self.head()?, call.request.place);
                check(&head, &place)?;
                call.reply(&Place { log: Some(head.log), ..place }).await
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
                    "{STANDBY} of {}, and can only be read: promote it with --restore-from",
                    self.bucket.url()
                ),
            )
            .with_problem(Problem::Standby)),
        }
    }

    /// The version that `latest` stands for: the head, or what the views have while they cannot get
    /// there soon.
    async fn tail(&self) -> Result<Version, CallError> {
        let head = self.head()?;
        // Earlier data must not pass for that of the time or the version that was asked for.
        if head.is_goal {
            return Ok(head.version());
        }
        match self.point() {
            Ok(_) if self.deliveries.end_in_time(&self.env).await => Ok(head.version()),
            Ok(_) => Ok(self.applied(&head).unwrap_or(head.version())),
            Err(error) => self.applied(&head).ok_or(error),
        }
    }

    fn head(&self) -> Result<Arc<Head>, CallError> {
        self.state.read(|state| state.head.clone()).ok_or_else(|| self.not_read())
    }

    fn point(&self) -> Result<Arc<Point>, CallError> {
        self.state.read(|state| state.point.clone()).ok_or_else(|| self.not_read())
    }

    fn not_read(&self) -> CallError {
        let why = self
            .state
            .read(|state| state.problem.clone())
            .unwrap_or_else(|| "it is being listed".to_owned());
        CallError::later(
            Code::Unavailable,
            500,
            format!("this standby has not read {} yet: {why}", self.bucket.url()),
        )
    }

    async fn stream(&self, call: Handle<LogFollow>) -> Result<(), CallError> {
        let LogFollow { read, place } = call.request.clone();
        let listed = self
            .state
            .wait_for(|state| (state.point.is_some() || state.problem.is_some()).then_some(()));
        if self.env.timeout(LISTED_WITHIN, listed).await.is_err() {
            tracing::debug!("a reader begins before the bucket is listed");
        }

        let head = self.head()?;
        // Without a place, the reader has the entries before those that it asks for.
        let before = read
            .epoch
            .map(|epoch| Version { epoch, index: LogIndex(read.from.0.saturating_sub(1)) });
        place.or(before.map(Place::of)).map_or(Ok(()), |place| check(&head, &place))?;

        let mut stream = Stream { call, head, next: read.from, has_replied: false };
        if !read.follow {
            return self.send(&mut stream, &self.deliveries.begin(&self.env)).await;
        }
        if self.is_restarted {
            stream.announce_end().await?;
        }
        loop {
            let seen = self.state.version();
            if self.point().is_ok() {
                self.send_patiently(&mut stream).await?;
            }
            stream.announce_end().await?;
            self.state.changed_since(seen).await;
        }
    }

    /// Sends the entries up to the head, however long the bucket fails.
    async fn send_patiently(&self, stream: &mut Stream) -> Result<(), CallError> {
        let delivery = self.deliveries.begin(&self.env);
        loop {
            match self.send(stream, &delivery).await {
                Err(error) if error.code == Code::Storage => delivery.note(Some(error.message)),
                outcome => return outcome,
            }
            stream.announce_end().await?;
            self.env.sleep(IDLE_PAUSE).await;
        }
    }

    /// Sends the entries up to the head.
    async fn send(&self, stream: &mut Stream, delivery: &Delivery<'_>) -> Result<(), CallError> {
        let point = self.point()?;
        if point.record.epoch() != stream.head.epoch() {
            return Err(CallError::elsewhere(
                Code::Unavailable,
                "the backup has begun a new epoch",
            ));
        }
        if stream.next < point.run.first() {
            let message = format!(
                "the backup goes on at entry {}, and lacks entry {}",
                point.run.first(),
                stream.next
            );
            return Err(CallError::never(Code::Discarded, message));
        }

        let mut reader = self.reader(&point, stream.next);
        while let Some((_, entries)) = reader.next(point.index).await.map_err(unreadable)? {
            delivery.note(None);
            for frame in frames(entries) {
                stream.send(point.index, frame).await?;
            }
        }
        Ok(())
    }

    fn reader(&self, point: &Point, from: LogIndex) -> ChunkReader {
        let rest =
            point.run.spans.iter().filter(|span| span.last >= from).copied().collect::<Vec<_>>();
        let runs =
            Vec::from_iter((!rest.is_empty()).then(|| Run { spans: rest, bases: Vec::new() }));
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
                let span =
                    point.run.spans.iter().find(|span| (span.first..=span.last).contains(index));
                chunk = match span {
                    Some(span) => {
                        self.reader(&point, span.first).next(span.last).await.map_err(unreadable)?
                    }
                    None => None,
                };
            }
            stamps.push(
                match chunk
                    .as_ref()
                    .and_then(|(first, entries)| entries.get((index.0 - first.0) as usize))
                {
                    Some(Entry::Data { body, .. }) => Stamp::split(body).map(|(stamp, _)| stamp),
                    _ => None,
                },
            );
        }
        Ok(Stamps { stamps })
    }
}

/// The entries on their way to one reader.
struct Stream {
    call: Handle<LogFollow>,
    /// The head at which the reader's place was checked.
    head: Arc<Head>,
    next: LogIndex,
    has_replied: bool,
}

impl Stream {
    async fn send(&mut self, committed: LogIndex, entries: Vec<Entry>) -> Result<(), CallError> {
        let count = entries.len() as u64;
        let entries = Entries { epoch: self.head.epoch(), committed, first: self.next, entries };
        let frame = Followed { entries, log: Some(self.head.log), leader: None };
        self.call.reply(&frame).await?;
        self.next.0 += count;
        self.has_replied = true;
        Ok(())
    }

    /// Reports to a reader that has got nothing that the log ends where it is. A view that has just
    /// started then serves.
    async fn announce_end(&mut self) -> Result<(), CallError> {
        if self.has_replied {
            return Ok(());
        }
        let end = LogIndex(self.next.0.saturating_sub(1)).min(self.head.last);
        self.send(end, Vec::new()).await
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
    CallError::later(Code::Storage, 1000, error.to_string())
}

fn prove(head: &Head, places: &[Place]) -> LogProveReply {
    LogProveReply {
        raft_id: RAFT_ID,
        epoch: Some(head.epoch()),
        epochs: head.epochs.clone(),
        first: head.first,
        lineage: Some(Lineage { log: head.log, base: None }),
        last_leader: None,
        members_at: None,
        standings: places.iter().map(|place| standing(head, place)).collect(),
    }
}

/// A bucket has only committed entries, and one history for each epoch. So the log's identity and a
/// version name an entry.
fn standing(head: &Head, place: &Place) -> Standing {
    let (epoch, index) = (place.version.epoch, place.version.index);
    match shared_up_to(&head.epochs, epoch) {
        _ if place.log.is_some_and(|log| log != head.log) => Standing::Foreign,
        None if epoch > head.epoch() => Standing::Newer,
        None => Standing::Foreign,
        Some(shared) if index > shared => Standing::Lost,
        Some(_) if index > head.last => Standing::NotYet,
        Some(_) if index.next() < head.first => Standing::Truncated,
        Some(_) => Standing::Holds,
    }
}

fn check(head: &Head, place: &Place) -> Result<(), CallError> {
    let message = || {
        format!(
            "the backup is in epoch {}, and does not have version {}",
            head.epoch(),
            place.version
        )
    };
    match standing(head, place) {
        Standing::Holds | Standing::Truncated | Standing::NotYet => Ok(()),
        Standing::Newer => Err(CallError::later(Code::Unavailable, 1000, message())),
        Standing::Lost | Standing::Foreign => Err(CallError::never(Code::WrongEpoch, message())),
    }
}
