//! The log as a stream of entries, from whichever log node has them.
//!
//! A log node may stall and keep its connections, for example when its disk is full. To a reader
//! this looks like an idle log. So after some silence another node is asked for its newest index,
//! and the reader switches to it if it has more.
//!
//! A stream is dropped only when its replacement has delivered a frame. Over a bad link, a frame
//! that has partly arrived took long, and would take as long again. A stream from another
//! datacenter is replaced by one from the caller's own, once a log node there has kept up. Only a
//! node that is silent altogether, or cut off from the majority, is left at once
//! ([`super::contact`]).

use super::contact::Replacement;
use super::round::Tried;
use super::trail::Trail;
use super::{BETWEEN_ROUNDS, RemoteLog, no_log_node, not_responding};
use beam_wire::error::{CallError, Code};
use beam_wire::ids::{Epoch, LogIndex};
use beam_wire::message::log::{Entries, Followed, LogFollow, LogIdentity, LogRead, LogTail, Place};
use beam_wire::quic::directory::NodeAddress;
use beam_wire::quic::{CallOptions, Caller};
use futures::future::BoxFuture;
use futures::future::OptionFuture;
use std::time::Duration;
use tokio::time::Instant;

/// How long a stream stays with a log node of another datacenter before it tries a node of its own
/// again, beside it.
const TRY_HOME_AFTER: Duration = Duration::from_secs(1);

/// How long that node may take to keep up, before another one of the datacenter is tried.
const KEEP_UP_WITHIN: Duration = Duration::from_secs(30);

/// After two to four seconds without a frame, another log node is asked whether it has more. The
/// time is random, because all views of an idle log have received its last entry at the same
/// moment. Writes are refused when views are four seconds behind.
const SILENCE_MAX: Duration = Duration::from_secs(2);

/// How long a log node may take to send an entry that it has: over a bad link a large entry takes
/// long, and longer when it is sent twice.
const TRANSFER_MAX: Duration = Duration::from_secs(15);

/// A log node that advances has kept up if it lacks at most this many entries: during heavy writes,
/// a node of the caller's datacenter may always receive the last ones later than the leader
/// elsewhere.
const NEARLY: u64 = 1000;

/// A stream of entries, from whichever log node has them.
pub struct Reader {
    log: RemoteLog,
    epoch: Option<Epoch>,
    next: LogIndex,
    follow: bool,
    /// Each new stream proves the place that the last one has reached.
    trail: Trail,
    ended: bool,
    open: Option<Open>,
    /// A stream from the caller's datacenter, opened beside one from elsewhere: it takes over when
    /// it has kept up.
    returning: Option<Open>,
    /// A stream from a log node that has more than the silent one: it takes over with its first
    /// entries.
    ahead: Option<Open>,
    silence: Option<Silence>,
    /// Which of the others to ask next whether it has more.
    other_rank: usize,
    tried: Tried,
    /// The node to read from next, if the last one was left for it.
    instead: Option<NodeAddress>,
    /// The position at which a log node failed last.
    failed_at: LogIndex,
    /// Which node of the caller's datacenter to try next.
    home_rank: usize,
    last_error: Option<CallError>,
}

/// A stream from one log node.
struct Open {
    call: Caller<LogFollow>,
    node: NodeAddress,
    /// When to try a log node of the caller's datacenter again.
    try_home_at: Option<Instant>,
    /// The first index that the node reported, and when: only of a stream that is to take over.
    reported: Option<(LogIndex, Instant)>,
    /// Only of a stream that follows the log.
    replacement: Option<Replacement>,
}

/// Since when no frame has come, and when to ask another log node whether it has more.
struct Silence {
    since: Instant,
    ask_at: Instant,
}

impl Reader {
    pub(super) fn new(
        log: RemoteLog,
        epoch: Option<Epoch>,
        next: LogIndex,
        follow: bool,
        trail: Trail,
    ) -> Reader {
        let (open, returning, ahead, silence, last_error) = (None, None, None, None, None);
        Reader {
            log,
            epoch,
            next,
            follow,
            trail,
            ended: false,
            open,
            returning,
            ahead,
            silence,
            other_rank: 0,
            tried: Tried::default(),
            instead: None,
            failed_at: next,
            home_rank: 0,
            last_error,
        }
    }

    /// The next entries, which begin where the last ones ended. Frames without entries report how
    /// far the log is committed. None at the end, if this does not follow. Temporary failures are
    /// retried without a limit; an error that is returned is permanent. Safe to cancel: nothing is
    /// lost.
    #[allow(clippy::should_implement_trait, reason = "it returns a future")]
    pub fn next(&mut self) -> BoxFuture<'_, Result<Option<Entries>, CallError>> {
        Box::pin(async move {
            while !self.ended {
                match self.next_frame().await {
                    Ok(Some(frame)) => {
                        self.trail.pass(&frame);
                        let entries = frame.entries;
                        self.last_error = None;
                        self.epoch = Some(entries.epoch);
                        self.next = LogIndex(self.next.0 + entries.entries.len() as u64);
                        return Ok(Some(entries));
                    }
                    Ok(None) => self.ended = true,
                    Err(e) if !e.is_retryable() => return Err(e),
                    Err(e) => self.fail_over(e),
                }
            }
            Ok(None)
        })
    }

    /// Closes the stream until the next call of [`Reader::next`]. The entries of the meantime then
    /// come in a few large frames, instead of one for each commit, and the first of them says where
    /// the log ends by then.
    pub fn suspend(&mut self) {
        let Some(open) = self.open.take() else { return };
        self.returning = None;
        match open.try_home_at {
            None => self.instead = Some(open.node),
            // The next stream tries the caller's datacenter first.
            Some(_) => self.tried = Tried::default(),
        }
    }

    /// The index that comes next.
    pub fn position(&self) -> LogIndex {
        self.next
    }

    /// The newest entry that it has read, or was resumed with.
    pub fn place(&self) -> Option<Place> {
        self.trail.place
    }

    /// The place of each entry of the frame that it has just returned.
    pub fn places<'a>(&self, frame: &'a Entries) -> impl Iterator<Item = Place> + use<'a> {
        self.trail.places(frame)
    }

    /// The log that it reads, once a log node has said so.
    pub fn log(&self) -> Option<LogIdentity> {
        self.trail.log
    }

    /// Why no entries come: the last failure since some came.
    pub fn last_error(&self) -> Option<&CallError> {
        self.last_error.as_ref()
    }

    async fn next_frame(&mut self) -> Result<Option<Followed>, CallError> {
        loop {
            if self.open.is_none() {
                let nodes = self.log.healthy();
                if nodes.is_empty() {
                    self.last_error = Some(no_log_node());
                }
                let Some(node) = self.instead.take().or_else(|| self.tried.next(nodes)) else {
                    self.log.env.sleep(BETWEEN_ROUNDS).await;
                    continue;
                };
                match self.log.open(node.clone(), &self.request()).await {
                    Ok(open) => self.open = Some(open),
                    Err(e) => {
                        self.tried.failed(&node.node, false);
                        return Err(e);
                    }
                }
            }
            let request = self.request();
            let Reader { log, open, returning, home_rank, ahead, silence, other_rank, .. } = self;
            let open = open.as_mut().expect("opened above");
            let silence = silence.get_or_insert_with(|| log.silence());
            let try_home_at = open.try_home_at;
            // Both are rare, and their futures are large: they are boxed only when needed.
            let first_from_home = async {
                match try_home_at {
                    Some(at) => log.env.sleep_until(at).await,
                    None => std::future::pending().await,
                }
                Box::pin(log.first_from_home(&request, *home_rank, returning)).await
            };
            let first_from_ahead = async {
                if ahead.is_none() {
                    log.env.sleep_until(silence.ask_at).await;
                }
                Box::pin(log.first_from_ahead(silence, &request, &open.node, *other_rank, ahead))
                    .await
            };
            // Over a bad link a frame takes long: a partly received one is dropped only when
            // another stream has delivered something.
            let next = tokio::select! { biased;
                first = first_from_home => match first {
                    Ok(first) => {
                        self.open = self.returning.take();
                        Some(first)
                    }
                    Err(e) => {
                        tracing::debug!("still reading the log from {}: {e}", open.node.node);
                        open.try_home_at = Some(log.env.now() + TRY_HOME_AFTER);
                        (*returning, *home_rank) = (None, *home_rank + 1);
                        continue;
                    }
                },
                next = open.call.next() => next?,
                Some(other) = OptionFuture::from(open.replacement.as_mut()) => {
                    self.instead = Some(other);
                    return Err(not_responding(&open.node));
                }
                first = first_from_ahead, if request.read.follow => match first {
                    Ok(first) => {
                        tracing::info!(
                            "log node {} has stalled: reading the log from another one",
                            open.node.node
                        );
                        self.open = self.ahead.take();
                        Some(first)
                    }
                    Err(e) => {
                        tracing::debug!("still reading the log from {}: {e}", open.node.node);
                        (*ahead, *other_rank) = (None, *other_rank + 1);
                        continue;
                    }
                },
            };
            (self.ahead, self.silence) = (None, None);
            let node = &self.open.as_ref().expect("a frame came from it").node;
            let Some(mut frame) = next else {
                return if self.follow { Err(ended(node)) } else { Ok(None) };
            };
            let entries = &mut frame.entries;
            if entries.first > self.next {
                let message = format!(
                    "{} sent entries from {}, not from {}",
                    node.node, entries.first, self.next
                );
                return Err(CallError::elsewhere(Code::Internal, message));
            }
            // Entries that the replaced stream has brought meanwhile are dropped.
            let known = usize::try_from(self.next.0 - entries.first.0).unwrap_or(usize::MAX);
            entries.entries.drain(..known.min(entries.entries.len()));
            entries.first = self.next;
            return Ok(Some(frame));
        }
    }

    fn request(&self) -> LogFollow {
        let read = LogRead { epoch: self.epoch, from: self.next, follow: self.follow };
        LogFollow { read, place: self.trail.place }
    }

    fn fail_over(&mut self, e: CallError) {
        (self.returning, self.ahead, self.silence) = (None, None, None);
        if let Some(Open { node, .. }) = self.open.take() {
            tracing::debug!("reading the log from {} failed at {}: {e}", node.node, self.next);
            self.log.stream_failed(&node.node, &e);
            self.tried.failed(&node.node, self.next > self.failed_at);
            self.failed_at = self.next;
        }
        self.last_error = Some(e);
    }
}

impl RemoteLog {
    async fn open(&self, node: NodeAddress, request: &LogFollow) -> Result<Open, CallError> {
        let call = self.peer(&node).await?.call(request, CallOptions::default()).await?;
        let away = node.datacenter != self.datacenter;
        let try_home_at = away.then(|| self.env.now() + TRY_HOME_AFTER);
        let replacement = request.read.follow.then(|| self.replacement(&node));
        Ok(Open { call, node, try_home_at, reported: None, replacement })
    }

    /// The first frame of a stream from the caller's datacenter that has kept up. Safe to cancel:
    /// `opened` is kept.
    async fn first_from_home(
        &self,
        request: &LogFollow,
        rank: usize,
        opened: &mut Option<Open>,
    ) -> Result<Followed, CallError> {
        if opened.is_none() {
            let is_home = |node: &NodeAddress| node.datacenter == self.datacenter;
            let mut home = Vec::from_iter(self.healthy().into_iter().filter(is_home));
            // On a full link, late answers keep a sound node ejected, and a stream from elsewhere
            // keeps the link full.
            if home.is_empty() {
                home.extend(self.nodes().into_iter().filter(is_home));
            }
            let node = home.get(rank % home.len().max(1)).cloned().ok_or_else(no_log_node)?;
            *opened = Some(self.open(node, request).await?);
        }
        let Open { call, node, reported, .. } = opened.as_mut().expect("opened above");
        loop {
            let frame = match *reported {
                None => call.next().await?,
                // It may have stalled, and another one may not.
                Some((_, since)) => {
                    match self.env.timeout_at(since + KEEP_UP_WITHIN, call.next()).await {
                        Ok(frame) => frame?,
                        Err(_) => return Err(has_no_more(node)),
                    }
                }
            };
            let frame = frame.ok_or_else(|| ended(node))?;
            let (first, _) = *reported.get_or_insert((frame.entries.committed, self.env.now()));
            // Until then, its frames repeat what the other stream has delivered.
            if !has_kept_up(first, frame.entries.committed, request.read.from) {
                continue;
            }
            // A node that is cut off from the majority also has all entries of an idle log.
            if frame.entries.committed > first
                || self.healthy().iter().any(|healthy| healthy.node == node.node)
            {
                return Ok(frame);
            }
            if first.next() >= request.read.from {
                return Err(not_responding(node));
            }
        }
    }

    /// The first entries from another log node, if one has more than the silent `from`. Safe to
    /// cancel: `opened` is kept.
    async fn first_from_ahead(
        &self,
        silence: &mut Silence,
        request: &LogFollow,
        from: &NodeAddress,
        rank: usize,
        opened: &mut Option<Open>,
    ) -> Result<Followed, CallError> {
        if opened.is_none() {
            // Set first: a caller that cancels this must not ask again each time.
            silence.ask_at = self.silence().ask_at;
            let mut others = self.healthy();
            others.retain(|node| node.node != from.node);
            let node = others.get(rank % others.len().max(1)).cloned().ok_or_else(no_log_node)?;
            let other = self.newest_of(&node).await?;
            // An idle log does not need this second question.
            let own =
                if other >= request.read.from { self.newest_of(from).await.ok() } else { None };
            let silent_for = self.env.now() - silence.since;
            if !has_stalled(own, other, request.read.from, silent_for) {
                return Err(has_no_more(&node));
            }
            *opened = Some(self.open(node, request).await?);
        }
        let Open { call, node, .. } = opened.as_mut().expect("opened above");
        loop {
            let frame = call.next().await?.ok_or_else(|| ended(node))?;
            if !frame.entries.entries.is_empty() {
                return Ok(frame);
            }
        }
    }

    /// The newest index of a log node.
    async fn newest_of(&self, node: &NodeAddress) -> Result<LogIndex, CallError> {
        let until = self.env.now() + SILENCE_MAX;
        let tail = LogTail { linearizable: false, forwarded: false };
        let answer = self.env.timeout_at(until, self.ask(node, &tail, until)).await;
        Ok(answer.map_err(|_| not_responding(node))??.index)
    }

    fn silence(&self) -> Silence {
        let (since, most) = (self.env.now(), SILENCE_MAX.as_millis() as usize);
        let ask_at =
            since + SILENCE_MAX + Duration::from_millis(self.env.random_below(most) as u64);
        Silence { since, ask_at }
    }
}

/// Whether a log node has stalled: a reader waits for `next`, and another node's newest index
/// `other` includes it. `own` is the newest index of the node itself, if it reports one.
fn has_stalled(
    own: Option<LogIndex>,
    other: LogIndex,
    next: LogIndex,
    silent_for: Duration,
) -> bool {
    other >= next && (own.is_some_and(|own| own < next) || silent_for >= TRANSFER_MAX)
}

/// Whether a log node, whose newest index was `first` when it was asked and is `now`, has what a
/// reader needs that continues at `next`, or will in a moment. A node that has stalled never does,
/// however close it is.
fn has_kept_up(first: LogIndex, now: LogIndex, next: LogIndex) -> bool {
    now.next() >= next || (now > first && now.0 + NEARLY >= next.0)
}

fn has_no_more(node: &NodeAddress) -> CallError {
    CallError::elsewhere(Code::Unavailable, format!("log node {} has no newer entries", node.node))
}

fn ended(node: &NodeAddress) -> CallError {
    CallError::elsewhere(
        Code::Disconnected,
        format!("log node {} ended the stream of entries", node.node),
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_log_node_has_kept_up_if_it_has_all_entries_or_lacks_few_and_advances() {
        for (first, now, next, expected) in [
            (100, 100, 101, true),
            (100, 100, 50, true),
            (100, 100, 102, false),
            (100, 101, 103, true),
            (100, 101, 1101, true),
            (100, 101, 1102, false),
            (100, 5000, 5001, true),
        ] {
            let found = has_kept_up(LogIndex(first), LogIndex(now), LogIndex(next));
            assert_eq!(found, expected, "{first}, {now}, {next}");
        }
    }

    #[test]
    fn a_log_node_has_stalled_when_it_lacks_entries_of_others_or_does_not_send_them() {
        for (own, other, next, seconds, expected) in [
            (Some(100), 100, 101, 3, false),
            (Some(100), 100, 101, 3000, false),
            (Some(100), 101, 101, 3, true),
            (Some(101), 101, 101, 3, false),
            (Some(101), 101, 101, 15, true),
            (None, 101, 101, 3, false),
            (None, 101, 101, 15, true),
        ] {
            let found = has_stalled(
                own.map(LogIndex),
                LogIndex(other),
                LogIndex(next),
                Duration::from_secs(seconds),
            );
            assert_eq!(found, expected, "{own:?}, {other}, {next}, {seconds} s");
        }
    }
}
