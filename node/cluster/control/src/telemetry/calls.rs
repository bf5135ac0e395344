//! Counts, times and traces the calls that a node serves for clients.

use super::traces::Span;
use beam_wire::env::Env;
use beam_wire::message::Kind;
use beam_wire::message::metrics::{CallMetrics, Histogram};
use beam_wire::quic::Incoming;
use beam_wire::{CallError, Code, Name};
use futures::future::{BoxFuture, FutureExt};
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;
use tokio::time::Instant;

/// The outcome of a call that succeeded.
pub const OK: &str = "ok";
/// The outcome of a call that its caller no longer needed.
pub const CANCELLED: &str = "cancelled";

/// A caller gives up at its own deadline, which may be this much before ours.
const DEADLINE_SKEW: Duration = Duration::from_millis(10);

type Serving = BoxFuture<'static, Result<(), CallError>>;

/// The name of a call in metrics and traces. None for streams without an end, and for what nodes
/// ask in the background.
fn name(kind: Kind) -> Option<&'static str> {
    Some(match kind {
        Kind::ApiEvaluate => "query",
        Kind::ApiModify | Kind::ApiAddPrefixes => "update",
        Kind::ApiTransact => "transact",
        Kind::ApiHistoryRows | Kind::ApiFindLoad | Kind::ApiDifference => "history",
        Kind::ApiRevert => "revert",
        Kind::ApiGraph => "graph",
        Kind::ViewLookup
        | Kind::ViewEvaluate
        | Kind::ViewNext
        | Kind::ViewPartial
        | Kind::ViewSample
        | Kind::ViewLastWrite
        | Kind::ViewSearch
        | Kind::ViewSearchWindows
        | Kind::ViewScan
        | Kind::ViewDifference
        | Kind::ViewTraverse => "lookup",
        Kind::ViewTerms => "terms",
        Kind::ViewCount | Kind::ViewEstimate | Kind::ViewEffects => "count",
        Kind::ViewVerdict => "verdict",
        _ => return None,
    })
}

/// The calls of one node since its start.
pub struct Calls {
    env: Env,
    node: Name,
    datacenter: Name,
    counted: Mutex<BTreeMap<&'static str, Counted>>,
}

#[derive(Default)]
struct Counted {
    outcomes: BTreeMap<&'static str, u64>,
    durations: Histogram,
}

impl Calls {
    /// Nothing is counted yet.
    pub fn new(env: &Env, node: Name, datacenter: Name) -> Arc<Calls> {
        Arc::new(Calls { env: env.clone(), node, datacenter, counted: Mutex::default() })
    }

    /// Serves a call, and records how it ends.
    pub fn observe(
        self: &Arc<Self>,
        call: Incoming,
        serve: impl FnOnce(Incoming) -> Serving,
    ) -> Serving {
        let Some(name) = name(call.kind) else { return serve(call) };
        let span = Span::of_call(name, &self.node, &self.datacenter, call.trace);
        let running = Running {
            calls: self.clone(),
            name,
            began: self.env.now(),
            deadline: call.deadline,
            outcome: None,
            span,
        };
        running.until_end(serve(call)).boxed()
    }

    /// All counters.
    pub fn report(&self) -> Vec<CallMetrics> {
        let report = |(name, counted): (&&str, &Counted)| CallMetrics {
            call: (*name).to_owned(),
            outcomes: counted
                .outcomes
                .iter()
                .map(|(outcome, count)| ((*outcome).to_owned(), *count))
                .collect(),
            durations: counted.durations.clone(),
        };
        self.counted().iter().map(report).collect()
    }

    fn counted(&self) -> MutexGuard<'_, BTreeMap<&'static str, Counted>> {
        self.counted.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// A call is counted when this is dropped, so also if it is cancelled.
struct Running {
    calls: Arc<Calls>,
    name: &'static str,
    began: Instant,
    deadline: Option<Instant>,
    outcome: Option<&'static str>,
    span: Span,
}

impl Running {
    async fn until_end(mut self, serving: Serving) -> Result<(), CallError> {
        let served = self.span.within(serving).await;
        self.outcome = Some(served.as_ref().map_or_else(|error| error.code.as_str(), |()| OK));
        served
    }
}

impl Drop for Running {
    fn drop(&mut self) {
        let now = self.calls.env.now();
        let timed_out = self.deadline.is_some_and(|deadline| now + DEADLINE_SKEW >= deadline);
        let outcome =
            self.outcome.unwrap_or(if timed_out { Code::Deadline.as_str() } else { CANCELLED });
        self.span.ended(outcome, ![OK, CANCELLED].contains(&outcome));
        let mut counted = self.calls.counted();
        let counted = counted.entry(self.name).or_default();
        *counted.outcomes.entry(outcome).or_default() += 1;
        if outcome == OK {
            counted.durations.record(now - self.began);
        }
    }
}
