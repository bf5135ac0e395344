//! Sends a call to api nodes until one answers: which node to use, when to try another one, and
//! when to give up.
//!
//! A call goes to the best node ([`crate::nodes`]). If that fails, or exceeds the hedge delay
//! ([`crate::pace`]), the call is also sent to the next node, and the first response counts. That
//! is safe, because reads change nothing, and writes have an idempotency key. A node that does not
//! support the call is skipped, and comes last for a while. After all nodes were tried, those that
//! failed are retried after a pause, until the deadline or the second panic.
//!
//! The text of a query or an update goes to a further node only while [`crate::exposure`] has room
//! for it.

use crate::client::{Client, Inner, lock};
use crate::error::{ClientError, time_limit};
use crate::exposure::End;
use crate::pace::{Extra, text_delay};
use crate::request::Request;
use beam_wire::error::Retry;
use beam_wire::failure::Panics;
use beam_wire::message::contain::{ApiProgress, ApiRetry, nodes_lost};
use beam_wire::message::tagged::Encoded;
use beam_wire::message::{Call, Kind};
use beam_wire::probe::{Bug, is_planted};
use beam_wire::quic::{Lane, NodeAddress, Peer};
use beam_wire::resilience::Backoff;
use beam_wire::shacl::Violation;
use beam_wire::{CallError, Code, Name, Role, TransactionId, codec};
use futures::future::{BoxFuture, FutureExt, TryFutureExt};
use std::any::Any;
use std::collections::{BTreeMap, VecDeque};
use std::convert::Infallible;
use std::future::poll_fn;
use std::sync::Mutex;
use std::task::{Context, Poll};
use std::time::Duration;
use tokio::time::Instant;

/// The timeout for connecting to one api node, before the next one is tried.
const DIAL_TIMEOUT: Duration = Duration::from_secs(3);

/// The hedge delay for an ejected node that is probed with this call: the call must not wait long
/// for it.
const PROBE_HEDGE_DELAY: Duration = Duration::from_millis(60);

/// A command of this size is not hedged.
const LONG_COMMAND_BYTES: usize = 128 << 10;

/// The pause between two rounds over all api nodes.
const BETWEEN_ROUNDS: Backoff = Backoff::new(Duration::from_millis(50), Duration::from_secs(1));

/// The pause before the next look at a request that may go to no further node for now.
const WHILE_EXPOSED: Duration = Duration::from_millis(250);

/// How long before its deadline an api node is asked why a request has no answer yet: a round trip
/// to it, and one from it to a view.
const PROGRESS_BEFORE: Duration = Duration::from_secs(1);

/// What a call may have changed if its response is lost.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Changes {
    /// Nothing: it only reads.
    Nothing,
    /// Each attempt appends the same command, so the error of one attempt is valid for all of them.
    Same(TransactionId),
    /// Each attempt plans the change again, so the error of one attempt may not be valid for the
    /// others.
    Planned(TransactionId),
}

type AnyAnswer = Box<dyn Any + Send>;
type AnyCall<'c, 'a> =
    &'c (dyn Fn(Peer, Instant) -> BoxFuture<'a, Result<AnyAnswer, CallError>> + Send + Sync);

/// The result of an attempt.
struct Attempt {
    node: Name,
    /// Whether the request was sent. False if there was no connection.
    sent: bool,
    outcome: Result<AnyAnswer, CallError>,
    took: Duration,
}

/// The failed attempts of a call.
struct Failures {
    changes: Changes,
    /// Whether an attempt may have changed data, and its response is lost.
    unknown: bool,
    /// The most informative failure; if there are several, the last one.
    last: Option<Box<(Name, CallError)>>,
    informs: Informs,
    /// Nodes that do not support the call, and their errors.
    too_old: BTreeMap<Name, CallError>,
}

/// How informative a failure is for the caller.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Informs {
    NotAtAll,
    /// The node was not reachable. Others may have been, and their errors are more specific.
    NotConnected,
    /// The request timed out, or the connection was lost.
    NoAnswer,
    /// The node returned an error.
    Reason,
}

impl Client {
    /// Makes a call that changes nothing and has one reply.
    pub(crate) async fn ask_any<C: Call>(&self, request: &C) -> Result<C::Reply, ClientError> {
        let request = &self.with_database(Encoded::of(request))?;
        self.anywhere(C::KIND, Changes::Nothing, |peer, deadline| {
            Box::pin(async move {
                Ok(codec::decode(&peer.ask_encoded(request.clone(), deadline).await?)?)
            })
        })
        .await
    }

    /// An encoded request for this client's database.
    pub(crate) fn with_database(&self, request: Encoded) -> Result<Encoded, ClientError> {
        Ok(request.in_database(&self.own_database()?.clone().into()))
    }

    /// Sends a call to one api node after another, until one answers or returns an error that is
    /// valid for all.
    pub(crate) async fn anywhere<'a, T: Send + 'static>(
        &'a self,
        kind: Kind,
        changes: Changes,
        call: impl Fn(Peer, Instant) -> BoxFuture<'a, Result<T, CallError>> + Send + Sync,
    ) -> Result<T, ClientError> {
        let untyped = |peer, deadline| {
            call(peer, deadline).map_ok(|answer| Box::new(answer) as AnyAnswer).boxed()
        };
        let answer = self.anywhere_untyped(kind, changes, &untyped).await?;
        Ok(*answer.downcast().expect("the answer has the type of its call"))
    }

    /// The answer and the future are boxed, so that the loop is compiled once for all calls and all
    /// crates.
    fn anywhere_untyped<'c>(
        &'c self,
        kind: Kind,
        changes: Changes,
        call: AnyCall<'c, '_>,
    ) -> BoxFuture<'c, Result<AnyAnswer, ClientError>> {
        Box::pin(self.try_nodes(kind, changes, call))
    }

    async fn try_nodes(
        &self,
        kind: Kind,
        changes: Changes,
        call: AnyCall<'_, '_>,
    ) -> Result<AnyAnswer, ClientError> {
        self.own_database()?;
        let Inner { env, nodes: known, pace, .. } = self.inner();
        let deadline = if is_planted(Bug::DeadlineIgnored) {
            self.deadline() + DIAL_TIMEOUT
        } else {
            self.deadline()
        };
        let mut failures = Failures::none(changes);
        let panics_of_call = Panics::default();
        let panics = self.request().map_or(&panics_of_call, |request| &request.panics);
        // The failure after which no further attempt begins.
        let mut ending: Option<Box<(Name, CallError)>> = None;
        let mut pause = BETWEEN_ROUNDS;
        // The api node that was evaluating the request shortly before the deadline.
        let evaluating = Mutex::new(None);
        let mut running = Vec::new();
        let mut nodes: VecDeque<NodeAddress> = self.order(kind).into();
        // The nodes with a request in flight, in the order in which they were tried.
        let mut asked: VecDeque<Name> = VecDeque::new();
        let (mut started, mut wake) = (0, env.now());
        // Halfway to a hedged request, the next node is connected to, so that the request need not
        // wait for a handshake.
        let mut connect_at: Option<Instant> = None;
        lock(pace).called();
        while env.now() < deadline {
            if connect_at.take_if(|at| env.now() >= *at).is_some()
                && let Some(next) = nodes.front()
            {
                self.connect_now(next);
            }
            if env.now() >= wake
                && self.request().is_some_and(|request| request.exposure().must_wait())
            {
                wake = env.now() + WHILE_EXPOSED;
            }
            if env.now() >= wake {
                // The budget is only used if there is a node to try. Otherwise, other calls would
                // lose that retry.
                match nodes.pop_front() {
                    Some(address) => match self.may_start(started, running.is_empty()) {
                        Ok(()) => {
                            started += 1;
                            let delay =
                                self.hedge_delay(&address, changes) + text_delay(self.text_bytes);
                            wake = env.now() + delay;
                            connect_at = Some(env.now() + delay / 2);
                            asked.push_back(address.node.clone());
                            running.push(Box::pin(self.attempt(
                                address,
                                deadline,
                                &evaluating,
                                call,
                            )));
                        }
                        Err(later) => {
                            nodes.push_front(address);
                            wake = later;
                        }
                    },
                    // The next round skips nodes with a request in flight.
                    None => {
                        nodes = self.order(kind).into();
                        nodes.retain(|node| {
                            !failures.too_old.contains_key(&node.node)
                                && !asked.contains(&node.node)
                        });
                        if nodes.is_empty()
                            && running.is_empty()
                            && let Some((node, error)) = failures.too_old.pop_first()
                        {
                            return Err(self.refused(&failures, true, node, error));
                        }
                        wake = match nodes.is_empty() && !running.is_empty() {
                            true => deadline,
                            // With jitter, so that clients that lost the same node do not all
                            // return at once.
                            false => env.now() + pause.jittered(|n| env.random_below(n)),
                        };
                    }
                }
            }
            let attempt = tokio::select! {
                biased;
                attempt = poll_fn(|cx| take_ended(&mut running, cx)) => attempt,
                () = env.sleep_until(connect_at.unwrap_or(wake).min(wake).min(deadline)) => {
                    continue
                }
            };
            let Attempt { node, sent, outcome, took } = attempt;
            let position = asked.iter().position(|name| *name == node);
            if let Some(position) = position {
                asked.remove(position);
            }
            let error = match outcome {
                Ok(answer) => {
                    self.request().inspect(|request| request.exposure().answered(&node));
                    if !self.is_bulk(changes) {
                        lock(pace).answered(
                            changes.any(),
                            took.saturating_sub(text_delay(self.text_bytes)),
                        );
                    }
                    let mut known = lock(known);
                    known.answered(&node, kind, env.now());
                    // Nodes that were tried before this one and have not answered yet count as
                    // failed. Those that were tried after it do not.
                    asked
                        .iter()
                        .take(position.unwrap_or(0))
                        .for_each(|slower| known.failed(slower, env.now()));
                    return Ok(answer);
                }
                Err(error) => error,
            };
            // An overloaded node rejects the request before it does anything.
            let may_have_changed = sent && error.code != Code::Overloaded && !error.is_unwritten();
            let is_refusal = !error.is_retryable() && error.code != Code::OutcomeUnknown;
            let error = panics.count(error);
            if ending.is_some() || ends_all_attempts(&error) {
                failures.unknown |= may_have_changed && !is_refusal;
                ending.get_or_insert_with(|| Box::new((node, error)));
                // Only the answers to the other copies of a write show that it has changed nothing.
                if running.is_empty() || !changes.any() {
                    break;
                }
                (wake, connect_at) = (deadline, None);
                continue;
            }
            // The node is healthy and has changed nothing, but does not support the call. During an
            // upgrade, other nodes may.
            if error.code == Code::UnknownKind {
                lock(known).is_too_old(&node, kind, env.now());
                failures.too_old.insert(node, error);
                if running.is_empty() || nodes.is_empty() {
                    wake = env.now();
                }
                continue;
            }
            match error.retry {
                // The node has noticed the deadline first. The call ends as if the client had.
                Retry::Never if error.code == Code::Deadline && self.request().is_some() => {
                    ending = Some(Box::new((node, error)));
                    break;
                }
                // No further copy is sent while the answers to the others are awaited.
                _ if !running.is_empty() && changes.any() && may_pass_elsewhere(&error) => {
                    (wake, connect_at) = (deadline, None);
                    failures.add(sent, false, node, error);
                    continue;
                }
                Retry::Never => {
                    return Err(self.refused(&failures, running.is_empty(), node, error));
                }
                _ if error.code == Code::Conflict => {
                    return Err(self.refused(&failures, running.is_empty(), node, error));
                }
                // The node is healthy but overloaded. It is not ejected, but the next round waits
                // at least for the pause that it requested.
                Retry::Later { after_ms } if error.code == Code::Overloaded => {
                    pause.at_least(Duration::from_millis(after_ms.into()));
                }
                Retry::Later { .. } | Retry::Elsewhere | Retry::At(_) => {
                    lock(known).failed(&node, env.now())
                }
            }
            failures.add(sent, may_have_changed, node, error);
            if running.is_empty() || nodes.is_empty() {
                wake = env.now();
            }
        }
        if !is_planted(Bug::UnknownTakenForFailed) {
            failures.unknown |= !running.is_empty();
        }
        match ending.map(|ending| *ending) {
            Some((node, error)) if error.is_panic() => {
                return Err(self.refused(&failures, true, node, error));
            }
            Some((node, error)) if !error.is_retryable() => {
                // The node does not know how long the request was given in all.
                failures.last = Some(Box::new((node, self.time_limit(changes))));
            }
            Some(timed_out) => failures.last = Some(Box::new(timed_out)),
            None => {}
        }
        if let Some(node) = lock(&evaluating).take() {
            failures.last = Some(Box::new((node, self.time_limit(changes))));
        }
        match changes {
            Changes::Same(id) | Changes::Planned(id) if failures.unknown => {
                Err(ClientError::OutcomeUnknown { id, last: failures.last })
            }
            _ => Err(ClientError::Unavailable { after: self.timeout(), last: failures.last }),
        }
    }

    fn time_limit(&self, changes: Changes) -> CallError {
        time_limit(if changes.any() { "update" } else { "query" }, self.timeout())
    }

    /// How long to wait for a node before the request is also sent to another one.
    fn hedge_delay(&self, address: &NodeAddress, changes: Changes) -> Duration {
        let never = self.deadline().saturating_duration_since(self.env().now());
        // A second copy would call the other servers again. The next node is asked only after a
        // failure.
        if self.calls_out {
            return never;
        }
        let usual = lock(&self.inner().pace).hedge_delay(changes.any());
        let is_ejected = lock(&self.inner().nodes).is_ejected(&address.node);
        // A late answer means that a link or the views are slow, and a copy would add to their
        // work. The connection to a lost node ends within seconds.
        if self.is_bulk(changes) && (!is_ejected || self.connect_now(address)) {
            return never;
        }
        if is_ejected { usual.min(PROBE_HEDGE_DELAY) } else { usual }
    }

    /// Whether the call sends a batch of a load, a part of a large transaction, or another long
    /// command.
    fn is_bulk(&self, changes: Changes) -> bool {
        let is_long_command =
            matches!(changes, Changes::Same(_)) && self.text_bytes >= LONG_COMMAND_BYTES;
        is_long_command || self.is_loading && changes.any()
    }

    /// Whether another attempt may start now; if not, when to check again.
    fn may_start(&self, started: u32, none_running: bool) -> Result<(), Instant> {
        let Inner { env, began, pace, .. } = self.inner();
        // The first attempt is free. So is the second one if the first has failed: a call must
        // always survive the loss of one node.
        if started == 0 || (started == 1 && none_running) {
            return Ok(());
        }
        let extra = if none_running { Extra::Retry } else { Extra::Hedge };
        lock(pace).spend(extra, env.now() - *began).map_err(|at| *began + at)
    }

    /// The api nodes, in the order in which to try them for this kind of call.
    fn order(&self, kind: Kind) -> Vec<NodeAddress> {
        let Inner { env, options, directory, nodes, .. } = self.inner();
        let all = directory.nodes_everywhere(Role::Api);
        let mut random = |n| env.random_below(n);
        lock(nodes).order(kind, all, &options.datacenters, env.now(), &mut random)
    }

    async fn attempt(
        &self,
        address: NodeAddress,
        deadline: Instant,
        evaluating: &Mutex<Option<Name>>,
        call: AnyCall<'_, '_>,
    ) -> Attempt {
        let env = &self.inner().env;
        let began = env.now();
        let node = address.node.clone();
        let timed_out =
            |_| Err(CallError::later(Code::Deadline, 0, "no answer before the deadline"));
        let send = async |peer| {
            env.timeout_at(deadline, call(peer, deadline)).await.unwrap_or_else(timed_out)
        };
        let (sent, outcome) = match (self.dial(&address, deadline).await, self.request()) {
            (Err(error), _) => (false, Err(error)),
            (Ok(peer), None) => (true, send(peer).await),
            (Ok(peer), Some(request)) => {
                let sending = async {
                    if let Err(error) = expose(request, &peer, &node, deadline).await {
                        return (false, Err(error));
                    }
                    let outcome = tokio::select! {
                        biased;
                        outcome = send(peer.clone()) => outcome,
                        never = self.note_progress(&peer, deadline, evaluating) => match never {},
                    };
                    if let Err(error) = &outcome {
                        request
                            .exposure()
                            .end(&node, if peer.is_closed() { End::Lost } else { End::Refused });
                        lock(evaluating)
                            .take_if(|slow| *slow == node && error.code != Code::Deadline);
                    }
                    (true, outcome)
                };
                request.trace.scope(sending).await
            }
        };
        Attempt { node, sent, outcome, took: env.now() - began }
    }

    /// Shortly before the deadline, finds out whether the node is evaluating the request: a slow
    /// query is not a failed cluster.
    async fn note_progress(
        &self,
        peer: &Peer,
        deadline: Instant,
        evaluating: &Mutex<Option<Name>>,
    ) -> Infallible {
        let left = deadline.saturating_duration_since(self.env().now());
        self.env().sleep_until(deadline - PROGRESS_BEFORE.min(left / 2)).await;
        if Box::pin(peer.ask(&ApiProgress, deadline))
            .await
            .is_ok_and(|progress| progress.is_evaluating)
        {
            *lock(evaluating) = Some(peer.info().hello.name.clone());
        }
        std::future::pending().await
    }

    /// True if a connection is open. Otherwise the handshake goes on in the background, and the
    /// attempt that needs it reports its failure.
    fn connect_now(&self, address: &NodeAddress) -> bool {
        matches!(
            self.inner().peers.peer(&address.target(), Lane::Calls).now_or_never(),
            Some(Ok(_))
        )
    }

    pub(crate) async fn dial(
        &self,
        address: &NodeAddress,
        deadline: Instant,
    ) -> Result<Peer, CallError> {
        let Inner { env, peers, .. } = self.inner();
        let timed_out = |_| Err(CallError::elsewhere(Code::Unavailable, "connecting timed out"));
        let until = deadline.min(env.now() + DIAL_TIMEOUT);
        env.timeout_at(until, peers.peer(&address.target(), Lane::Calls))
            .await
            .unwrap_or_else(timed_out)
    }

    /// The error for the caller after a node has rejected the call. Other attempts may have changed
    /// data.
    fn refused(
        &self,
        failures: &Failures,
        alone: bool,
        node: Name,
        error: CallError,
    ) -> ClientError {
        if error.code == Code::WrongEpoch {
            // The newest version that this client knows is of the old epoch.
            self.forget_newest();
            // Another api node may have committed the change before, or may plan it again now.
            let perhaps =
                matches!(failures.changes, Changes::Planned(_)) && (failures.unknown || !alone);
            if !perhaps {
                return ClientError::EpochChanged { node, error };
            }
        }
        match failures.changes {
            Changes::Same(id) | Changes::Planned(id)
                if error.code == Code::OutcomeUnknown
                    || (failures.unknown || !alone) && !holds_for_all(failures.changes, &error) =>
            {
                ClientError::OutcomeUnknown { id, last: Some(Box::new((node, error))) }
            }
            _ if error.code == Code::UnknownKind => ClientError::NodeTooOld { node, error },
            _ => ClientError::refused(node, error),
        }
    }
}

/// Counts an api node as one that has the text of a request; or returns why it may not get it.
///
/// If other nodes count already, this one must first show that it is alive. Otherwise a node that
/// was dead before would use up the last place.
async fn expose(
    request: &Request,
    peer: &Peer,
    node: &Name,
    deadline: Instant,
) -> Result<(), CallError> {
    if !request.exposure().is_empty() {
        let retry = ApiRetry { nodes: request.exposure().to_check() };
        match Box::pin(peer.ask(&retry, deadline)).await {
            Ok(reply) => request.exposure().checked(&retry.nodes, &reply),
            Err(error)
                if matches!(error.code, Code::Disconnected | Code::Deadline | Code::Overloaded) =>
            {
                return Err(error);
            }
            // The node is alive, but has not checked the others.
            Err(_) => request.exposure().assume_lost(),
        }
    }
    let mut exposure = request.exposure();
    if exposure.begin(node) {
        return Ok(());
    }
    Err(match exposure.too_many_lost().filter(|_| !exposure.must_wait()) {
        Some(lost) => nodes_lost(&lost),
        // As with overload, the node has done nothing and is not at fault.
        None => {
            let message = "two other nodes may still be running the request";
            CallError::later(Code::Overloaded, WHILE_EXPOSED.as_millis() as u32, message)
        }
    })
}

/// Removes an attempt that has ended. Mostly only one is running, for which `FuturesUnordered`
/// would wake its task twice.
fn take_ended<F: Future + Unpin>(running: &mut Vec<F>, cx: &mut Context<'_>) -> Poll<F::Output> {
    for i in 0..running.len() {
        if let Poll::Ready(ended) = running[i].poll_unpin(cx) {
            running.remove(i);
            return Poll::Ready(ended);
        }
    }
    Poll::Pending
}

/// Whether another attempt would only panic again, or has no time left.
fn ends_all_attempts(error: &CallError) -> bool {
    error.is_repeated_panic() || (error.code == Code::Deadline && error.is_unwritten())
}

/// Whether another copy of a refused write may still commit, because it is validated or planned at
/// another version.
fn may_pass_elsewhere(error: &CallError) -> bool {
    let has_run_out_of_attempts = error.code == Code::Conflict && error.is_retryable();
    let depends_on_catalog = matches!(error.code, Code::NoDatabase | Code::DatabaseExists);
    has_run_out_of_attempts || depends_on_catalog || Violation::of(error).is_some()
}

/// Whether an error shows that no attempt of the call can have changed data.
fn holds_for_all(changes: Changes, error: &CallError) -> bool {
    match error.code {
        Code::Rejected if Violation::of(error).is_some() => false,
        Code::Unsupported if error.is_fenced() => false,
        // These errors depend only on the request and the caller.
        Code::Invalid | Code::Denied | Code::Unsupported | Code::TooLarge => true,
        // The node has made sure that the transaction can no longer commit.
        Code::NoTransaction => true,
        // All attempts append the same command. If an earlier one had been committed, this one
        // would be a duplicate, and a later one will be rejected as well.
        Code::Conflict | Code::Rejected => matches!(changes, Changes::Same(_)),
        _ => false,
    }
}

impl Changes {
    fn any(self) -> bool {
        self != Changes::Nothing
    }
}

impl Failures {
    fn none(changes: Changes) -> Failures {
        Failures {
            changes,
            unknown: false,
            last: None,
            informs: Informs::NotAtAll,
            too_old: BTreeMap::new(),
        }
    }

    fn add(&mut self, sent: bool, may_have_changed: bool, node: Name, error: CallError) {
        if !is_planted(Bug::UnknownTakenForFailed) {
            self.unknown |= may_have_changed;
        }
        let informs = match error.code {
            _ if !sent => Informs::NotConnected,
            Code::Deadline | Code::OutcomeUnknown | Code::Disconnected => Informs::NoAnswer,
            _ => Informs::Reason,
        };
        if informs >= self.informs {
            self.last = Some(Box::new((node, error)));
            self.informs = informs;
        }
    }
}
