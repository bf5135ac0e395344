//! Reads: entries from this node's own disk, up to the newest that it knows to be committed.

use super::place::PlaceChecker;
use crate::storage::store::LogStore;
use crate::types::{EntryContent, content, leader_of};
use beam_wire::error::{CallError, Code};
use beam_wire::ids::LogIndex;
use beam_wire::message::log::{Entries, Followed, LeaderId, LogFollow};
use beam_wire::probe;
use beam_wire::quic::Handle;
use futures::FutureExt;
use futures::future::FusedFuture;
use openraft::async_runtime::WatchReceiver;
use std::io::ErrorKind;
use std::pin::pin;
use std::time::Duration;

/// The bytes of bodies in one frame, unless a single one is larger. A reader can use a frame only
/// when it is complete, and a link that loses a fifth of its packets transfers some 25 KB/s: larger
/// frames would stall the reader, and lose more when the stream breaks.
const FRAME_BYTES_MAX: usize = 64 << 10;
/// The entries in one frame: the limit of bytes does not bound skips, which have none.
const FRAME_ENTRIES_MAX: u64 = 4096;

/// How long a reader that is ahead of this node gets nothing, while a quorum is asked whether it is
/// ahead of the log. Without a quorum it then gets the entries up to its place: a view needs them
/// to answer for the version that it has.
const PROOF_WITHIN: Duration = Duration::from_secs(1);

/// Serves one stream of entries.
pub(super) async fn follow(
    checker: &PlaceChecker,
    mut call: Handle<LogFollow>,
) -> Result<(), CallError> {
    let LogFollow { read, place } = call.request.clone();
    let PlaceChecker { group, readiness, identity, commits, .. } = checker;
    let proof = async {
        match place {
            Some(place) => checker.check(place).await,
            None => readiness.check_reader(read.epoch, read.from),
        }
    };
    let mut proof = pin!(proof.fuse());
    group.env.timeout(PROOF_WITHIN, &mut proof).await.unwrap_or(Ok(()))?;
    let epoch = readiness.epoch()?;
    let store = &readiness.store;
    let mut newest = commits.watch();
    let mut lineage = identity.watch();
    let mut next = read.from;
    // The log's identity as sent in the last frame; none before the first frame.
    let mut sent = None;
    loop {
        let committed = newest.borrow_and_update().map(LogIndex);
        let log = lineage.borrow_and_update().map(|lineage| lineage.log);
        let unproved =
            if proof.is_terminated() { None } else { place.map(|place| place.version.index) };
        let last = committed
            .map(|committed| unproved.map_or(committed, |unproved| committed.min(unproved)));
        let first = next;
        let committed = committed.unwrap_or_default();
        if let Some(last) = last.filter(|last| next <= *last) {
            readiness.superseded.check()?;
            let (leader, entries) =
                entries(store, next, last.0.min(next.0 + FRAME_ENTRIES_MAX - 1)).await?;
            probe::served(epoch, first, &entries);
            next = LogIndex(next.0 + entries.len() as u64);
            sent = Some(log);
            let entries = Entries { epoch, committed, first, entries };
            call.reply(&Followed { entries, log, leader: Some(leader) }).await?;
            continue;
        }
        if !read.follow && (unproved.is_none() || next > committed) {
            return Ok(());
        }
        if read.follow && sent != Some(log) {
            // Report the committed index at once, also to a reader that is ahead of it.
            check_first(store, next)?;
            sent = Some(log);
            let entries = Entries { epoch, committed, first, entries: Vec::new() };
            call.reply(&Followed { entries, log, leader: None }).await?;
        }
        let stopped = |_| CallError::elsewhere(Code::Unavailable, "this log node has stopped");
        tokio::select! { biased;
            () = readiness.superseded.wait() => readiness.superseded.check()?,
            proved = &mut proof, if unproved.is_some() => proved?,
            changed = newest.changed() => changed.map_err(stopped)?,
            changed = lineage.changed(), if log.is_none() => changed.map_err(stopped)?,
        }
    }
}

/// Consecutive entries of one leader from `from` on, at least one.
async fn entries(
    store: &LogStore,
    from: LogIndex,
    to: u64,
) -> Result<(LeaderId, Vec<EntryContent>), CallError> {
    check_first(store, from)?;
    let read = store.entries(from.0, to, FRAME_BYTES_MAX).await;
    let why = match &read {
        Ok(read) if read.first().is_some_and(|first| first.log_id.index == from.0) => {
            // A frame names only the index of its first entry.
            debug_assert!(
                read.iter().zip(from.0..).all(|(entry, index)| entry.log_id.index == index),
                "entries have a gap"
            );
            let leader = read[0].log_id.leader_id;
            let of_leader = read.iter().take_while(|entry| entry.log_id.leader_id == leader);
            return Ok((leader_of(read[0].log_id), of_leader.map(content).collect()));
        }
        Ok(_) => "the log does not hold it".to_owned(),
        Err(e) if e.kind() == ErrorKind::NotFound => e.to_string(),
        Err(e) => return Err(CallError::elsewhere(Code::Storage, e.to_string())),
    };
    // Truncated since the check.
    check_first(store, from)?;
    Err(CallError::elsewhere(Code::Storage, format!("the entry {from} is missing: {why}")))
}

fn check_first(store: &LogStore, from: LogIndex) -> Result<(), CallError> {
    let first = LogIndex(store.state().first);
    if from < first {
        let message = format!("the log begins at {first}: entry {from} was truncated");
        return Err(CallError::never(Code::Discarded, message));
    }
    Ok(())
}
