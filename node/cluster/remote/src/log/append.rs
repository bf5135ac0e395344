//! Appends over one long-lived stream, to any log node that accepts them.
//!
//! The stream leaves a log node that does not respond or is cut off from the majority
//! ([`super::contact`]), and returns to its own datacenter once a log node there responds: that is
//! checked in the background.
//!
//! Bulk entries wait here while the window of their stream is full, and one whose caller has left
//! meanwhile is never sent.

use super::pipeline::{Class, InFlight, Pipeline};
use super::round::Tried;
use super::{BETWEEN_ROUNDS, RemoteLog, no_log_node, not_responding};
use beam_wire::database::bare;
use beam_wire::env::{Env, Task};
use beam_wire::error::{CallError, Code, Retry};
use beam_wire::ids::{LogIndex, Version};
use beam_wire::message::log::{BODY_BYTES_MAX, LogAppend, Proposal};
use beam_wire::problem::{AppendTimeout, Problem};
use beam_wire::quic::directory::NodeAddress;
use bytes::Bytes;
use std::collections::VecDeque;
use std::future::Future;
use std::pin::pin;
use std::sync::atomic::{AtomicU32, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;
use tokio::sync::{mpsc, oneshot};
use tokio::time::Instant;

/// How often a stream to another datacenter checks whether a log node of its own responds again.
const CHECK_HOME_EVERY: Duration = Duration::from_secs(1);
/// How long that stream then waits for its answers. The other node may be behind a link that cannot
/// pass the proposals on.
const ANSWERS_FROM_AWAY_WITHIN: Duration = Duration::from_secs(2);
/// How long a log node may owe an answer before it gets a health check. It finds nodes that
/// report to be in contact, but receive nothing.
const SILENT_MAX: Duration = Duration::from_millis(500);
/// The timeout of that health check. With less, a node that is merely busy, or behind a bad link,
/// would be abandoned, and the proposals sent to it would be in the log twice.
const LIVES_WITHIN: Duration = Duration::from_secs(1);
/// Proposals that wait for the stream. Beyond it the caller waits.
const APPENDS_WAITING_MAX: usize = 1024;
/// The largest size of a frame with several proposals. A larger proposal is sent alone.
const FRAME_BYTES: usize = 100 << 10;

/// Appends over one stream at a time. Cheap to clone.
#[derive(Clone)]
pub struct Appender {
    env: Env,
    jobs: mpsc::Sender<Job>,
    last_error: LastError,
    _task: Arc<Task>,
}

/// Why the last log node failed; none once appends were acknowledged again.
type LastError = Arc<Mutex<Option<CallError>>>;

/// The answer to an append.
#[derive(Clone, Copy, Debug)]
pub struct Receipt {
    /// Where the body is committed.
    pub version: Version,
    /// Whether it was sent more than once, so that it may also be at an earlier index.
    pub is_resent: bool,
    /// No entry after this one and up to its own has a marked [fence](beam_wire::command::Fence).
    pub newest_mark: LogIndex,
}

struct Job {
    body: Bytes,
    /// How often it was sent to a log node.
    sends: AtomicU32,
    done: oneshot::Sender<Result<Receipt, CallError>>,
    last_error: LastError,
}

impl InFlight for Job {
    fn proposal(&self) -> Proposal {
        self.sends.fetch_add(1, Ordering::Relaxed);
        Proposal { origin: None, body: self.body.clone() }
    }

    fn bytes(&self) -> usize {
        self.body.len()
    }

    fn committed(self, at: Version, newest_mark: LogIndex) {
        *self.last_error.lock().unwrap_or_else(PoisonError::into_inner) = None;
        // The receiver is gone if its caller is.
        let _ = self.done.send(Ok(Receipt {
            version: at,
            newest_mark,
            is_resent: self.sends.into_inner() > 1,
        }));
    }
}

impl Appender {
    pub(super) fn new(log: RemoteLog, class: Class) -> Self {
        let (jobs, waiting) = mpsc::channel(APPENDS_WAITING_MAX);
        let (env, last_error) = (log.env.clone(), LastError::default());
        let stream =
            Stream { log, class, waiting, unsent: VecDeque::new(), last_error: last_error.clone() };
        let task = env.tasks().serve("remote.appender", stream.run());
        Appender { env, jobs, last_error, _task: Arc::new(task) }
    }

    /// Appends bodies in this order, and waits until all are committed.
    pub(super) async fn append_all(
        &self,
        bodies: Vec<Bytes>,
        deadline: Instant,
    ) -> Result<Vec<Version>, CallError> {
        let appending = async {
            let mut answers = Vec::with_capacity(bodies.len());
            for body in bodies {
                answers.push(self.push(body).await?);
            }
            let mut versions = Vec::with_capacity(answers.len());
            for answer in answers {
                versions.push(answer.await.map_err(|_| stopping())??.version);
            }
            Ok(versions)
        };
        self.within(deadline, appending).await
    }

    /// Appends a body, and waits until it is committed. At least once: when this fails or is
    /// cancelled, the body may still commit, and it may be in the log twice.
    pub async fn append(&self, body: Bytes, deadline: Instant) -> Result<Version, CallError> {
        Ok(self.append_with_receipt(body, deadline).await?.version)
    }

    /// As [`Appender::append`], and returns whether the body may be in the log twice.
    pub async fn append_with_receipt(
        &self,
        body: Bytes,
        deadline: Instant,
    ) -> Result<Receipt, CallError> {
        let appending = async { self.push(body).await?.await.map_err(|_| stopping())? };
        self.within(deadline, appending).await
    }

    /// As [`Appender::append_with_receipt`], for a body that may have to wait for its turn. From
    /// `patience` on, it fails as soon as a log node has failed, and nothing was committed since.
    pub async fn append_in_turn(
        &self,
        body: Bytes,
        patience: Duration,
        deadline: Instant,
    ) -> Result<Receipt, CallError> {
        let failure = async {
            self.env.sleep(patience).await;
            loop {
                if let Some(error) = self.last_error() {
                    return timed_out(Some(error));
                }
                self.env.sleep(SILENT_MAX).await;
            }
        };
        tokio::select! { biased;
            appended = self.append_with_receipt(body, deadline) => appended,
            error = failure => Err(error),
        }
    }

    fn last_error(&self) -> Option<CallError> {
        self.last_error.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }

    /// Queues a body, in order.
    async fn push(
        &self,
        body: Bytes,
    ) -> Result<oneshot::Receiver<Result<Receipt, CallError>>, CallError> {
        if bare(&body).len() > BODY_BYTES_MAX {
            let message =
                format!("the body has {} bytes, the limit is {BODY_BYTES_MAX}", body.len());
            return Err(CallError::never(Code::TooLarge, message));
        }
        let (done, answer) = oneshot::channel();
        let job = Job { body, sends: AtomicU32::new(0), done, last_error: self.last_error.clone() };
        self.jobs.send(job).await.map_err(|_| stopping())?;
        Ok(answer)
    }

    /// The answer, or after the deadline the reason why there is none.
    async fn within<T>(
        &self,
        deadline: Instant,
        appending: impl Future<Output = Result<T, CallError>>,
    ) -> Result<T, CallError> {
        match self.env.timeout_at(deadline, appending).await {
            Ok(answer) => answer,
            Err(_) => Err(timed_out(self.last_error())),
        }
    }
}

/// How the error of an append begins that was not acknowledged in time.
pub const APPEND_TIMED_OUT: &str = "append timed out; the entry may still commit";

/// Why an append was not acknowledged in time: the error of the last log node, if it failed.
fn timed_out(last: Option<CallError>) -> CallError {
    let (last_refusal, retry) = match last {
        // The error is of a whole stream. The node, or another, may have accepted this entry
        // before, and the caller would conclude from the error that nothing was done.
        Some(CallError { code: Code::Overloaded | Code::Unsupported, message, retry, .. }) => {
            (Some(message), retry)
        }
        Some(other) => return other,
        None => (None, Retry::Later { after_ms: 100 }),
    };
    let timeout = AppendTimeout { last_refusal };
    CallError::new(Code::Deadline, retry, timeout.explain(APPEND_TIMED_OUT))
        .with_problem(Problem::AppendTimedOut(timeout.into()))
}

fn stopping() -> CallError {
    CallError::elsewhere(Code::Unavailable, "this node is stopping")
}

/// The task of an [`Appender`].
struct Stream {
    log: RemoteLog,
    class: Class,
    waiting: mpsc::Receiver<Job>,
    /// To be sent, or sent again.
    unsent: VecDeque<Job>,
    last_error: LastError,
}

/// Why a stream ended without a failure.
enum Ended {
    /// There is no appender any more.
    Done,
    /// A log node of the own datacenter responds again.
    GoesHome(NodeAddress),
    /// The log node is silent or cut off from the majority, and this one is not.
    Replaced(NodeAddress),
}

impl Stream {
    async fn run(mut self) {
        let mut tried = Tried::default();
        // The node that a stream has left its own for. The next stream opens at once, so that the
        // node is watched.
        let mut next = None;
        loop {
            if self.unsent.is_empty() && next.is_none() {
                let Some(job) = self.waiting.recv().await else { return };
                self.unsent.push_back(job);
            }
            let nodes = self.nodes();
            if nodes.is_empty() {
                self.set_error(no_log_node());
            }
            let Some(node) = next.take().or_else(|| tried.next(nodes)) else {
                self.log.env.sleep(BETWEEN_ROUNDS).await;
                self.unsent.retain(|job| !job.done.is_closed());
                continue;
            };
            let e = match self.append_at(&node).await {
                Ok(Ended::Done) => return,
                Ok(Ended::GoesHome(home)) => {
                    tried = Tried::default();
                    next = Some(home);
                    continue;
                }
                Ok(Ended::Replaced(other)) => {
                    next = Some(other);
                    self.unsent.retain(|job| !job.done.is_closed());
                    continue;
                }
                Err(e) => e,
            };
            tracing::debug!("the stream of appends to {} failed: {e}", node.node);
            self.log.stream_failed(&node.node, &e);
            if !e.is_retryable() {
                for job in self.unsent.drain(..) {
                    // Another log node may have taken the entry before the fence.
                    let is_unknown = e.is_fenced() && job.sends.into_inner() > 1;
                    let code = if is_unknown { Code::OutcomeUnknown } else { e.code };
                    // The receiver is gone if its caller is.
                    let _ = job.done.send(Err(CallError { code, ..e.clone() }));
                }
            }
            let acknowledged = !self.set_error(e);
            tried.failed(&node.node, acknowledged);
            self.unsent.retain(|job| !job.done.is_closed());
        }
    }

    /// The log nodes in the order in which to try them. On a full link, one late answer ejects the
    /// own one. Bulk entries still go there: by any other, they would cross a link once more.
    fn nodes(&self) -> Vec<NodeAddress> {
        let mut nodes = self.log.healthy();
        if self.class == Class::Bulk {
            let is_own = |node: &NodeAddress| node.datacenter == self.log.datacenter;
            let ejected = Vec::from_iter(
                self.log.nodes().into_iter().filter(|node| is_own(node) && !nodes.contains(node)),
            );
            let first_away = nodes.iter().position(|node| !is_own(node)).unwrap_or(nodes.len());
            nodes.splice(first_away..first_away, ejected);
        }
        nodes
    }

    /// Notes why a log node failed. False if appends were acknowledged since the last failure.
    fn set_error(&self, e: CallError) -> bool {
        let mut last = self.last_error.lock().unwrap_or_else(PoisonError::into_inner);
        let was = last.is_some();
        // A missing quorum says more than that the next node does not respond either.
        if e.code == Code::NoQuorum || last.as_ref().is_none_or(|last| last.code != Code::NoQuorum)
        {
            *last = Some(e);
        }
        was
    }

    /// Appends at one log node until that fails. What it has not answered is to be sent again.
    async fn append_at(&mut self, node: &NodeAddress) -> Result<Ended, CallError> {
        let mut replacement = self.log.replacement(node);
        let opening = async {
            let peer = self.log.peer_on(node, self.class.lane()).await?;
            Pipeline::open(&self.log.env, &peer, LogAppend { epoch: None, forwarded: false }).await
        };
        let mut pipeline = tokio::select! { biased;
            pipeline = opening => pipeline?,
            other = &mut replacement => return Ok(Ended::Replaced(other)),
        };
        let ended = tokio::select! { biased;
            ended = self.feed(&mut pipeline, node) => ended,
            other = replacement => Ok(Ended::Replaced(other)),
        };
        let mut unanswered = pipeline.into_unanswered();
        unanswered.append(&mut self.unsent);
        self.unsent = unanswered;
        ended
    }

    async fn feed(
        &mut self,
        pipeline: &mut Pipeline<Job>,
        node: &NodeAddress,
    ) -> Result<Ended, CallError> {
        let env = self.log.env.clone();
        let away = node.datacenter != self.log.datacenter;
        let mut home = pin!(home_responds(self.log.clone()));
        let mut goes_home = None;
        loop {
            if self.class == Class::Bulk {
                self.unsent.retain(|job| !job.done.is_closed());
            }
            let has_room = self.class == Class::Small || pipeline.has_room();
            if !self.unsent.is_empty() && has_room && goes_home.is_none() {
                pipeline.send(next_frame(&mut self.unsent)).await?;
                continue;
            }
            if let Some((home, _)) =
                goes_home.take_if(|(_, until)| pipeline.is_empty() || env.now() >= *until)
            {
                return Ok(Ended::GoesHome(home));
            }
            let (owes_answers, silent_at) = (!pipeline.is_empty(), pipeline.heard() + SILENT_MAX);
            tokio::select! { biased;
                answered = pipeline.answered() => answered?,
                () = env.sleep_until(silent_at), if owes_answers => {
                    tokio::select! { biased;
                        answered = pipeline.answered() => answered?,
                        lives = self.log.is_alive(node, LIVES_WITHIN) => if !lives {
                            return Err(not_responding(node));
                        },
                    }
                    pipeline.set_heard();
                }
                found = &mut home, if away && goes_home.is_none() => {
                    goes_home = Some((found, env.now() + ANSWERS_FROM_AWAY_WITHIN));
                }
                // Nothing more is sent, so that what is in flight can be answered before the stream
                // returns home.
                job = self.waiting.recv(), if goes_home.is_none() => {
                    let Some(job) = job else { return Ok(Ended::Done) };
                    self.unsent.push_back(job);
                    // Include all others that wait.
                    while pipeline.len() + self.unsent.len() < APPENDS_WAITING_MAX
                        && let Ok(job) = self.waiting.try_recv()
                    {
                        self.unsent.push_back(job);
                    }
                }
            }
        }
    }
}

/// Waits until a log node of the own datacenter responds, and returns it.
async fn home_responds(log: RemoteLog) -> NodeAddress {
    loop {
        log.env.sleep(CHECK_HOME_EVERY).await;
        for node in log.nodes().iter().filter(|node| node.datacenter == log.datacenter) {
            if log.probe(node).await {
                return node.clone();
            }
        }
    }
}

/// The oldest proposals, up to the size of a frame and at least one.
fn next_frame(unsent: &mut VecDeque<Job>) -> Vec<Job> {
    let mut bytes = 0;
    let mut frame = Vec::new();
    while let Some(next) = unsent.front()
        && (frame.is_empty() || bytes + next.body.len() <= FRAME_BYTES)
    {
        bytes += next.body.len();
        frame.extend(unsent.pop_front());
    }
    frame
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_timeout_never_says_that_nothing_was_done() {
        let full = CallError::later(
            Code::Overloaded,
            700,
            "append queue full: 67108864 bytes are waiting",
        );
        let error = timed_out(Some(full.clone()));
        assert_eq!((error.code, &error.retry), (Code::Deadline, &full.retry));
        assert!(
            error.message.contains("may still commit") && error.message.contains(&full.message),
            "{error}"
        );
        let lost = CallError::later(Code::NoQuorum, 500, "no quorum");
        assert_eq!(timed_out(Some(lost.clone())), lost);
        assert_eq!(timed_out(None).code, Code::Deadline);
    }
}
