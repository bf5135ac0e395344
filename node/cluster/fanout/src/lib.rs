//! Asks views: assigns the points of a question to views, follows each part until it is answered,
//! and collects the answers.
//!
//! The way in is [`Fanout::ask`], with a [`Question`]. A new [`Fanout`] asks about the database
//! `default`, and [`Fanout::of`] about another.
//!
//! [`cover`] decides which view is asked for what, [`choose`] which of several replicas, [`hedge`]
//! when another one is asked as well, and [`eject`] which views get no requests for now. These four
//! do no I/O. [`part`] sends and cancels requests as they decide, and [`outcomes`] reports the
//! results back to them. At most one answer is used for each part.
//!
//! On top of that, [`lookup`] is the source of facts and terms for one query, and [`snapshot`]
//! reads a whole version. [`position`] tells which versions the views have, and [`exposure`] limits
//! the views that the text of one query may reach.
//!
//! It never writes, asks no log node, and never returns a part of an answer as if it were the
//! whole.

mod choose;
mod cover;
mod database;
mod eject;
pub mod exposure;
mod hedge;
pub mod lookup;
mod offers;
mod outcomes;
mod part;
pub mod past;
pub mod position;
mod request;
pub mod snapshot;
mod tally;
#[cfg(test)]
mod tests;
mod untyped;

pub use cover::ranges_of;
pub use part::is_final;
pub use tally::Tally;

use crate::exposure::Exposure;
use beam_remote::view::{Asking, View, Views};
use beam_wire::env::{Env, Sizes};
use beam_wire::message::Call;
use beam_wire::message::view::ViewState;
use beam_wire::resilience::{Budget, Ejector};
use beam_wire::{CallError, Name, Range, Space, Version};
use futures::future::BoxFuture;
use part::Asked;
use std::sync::{Arc, Mutex, MutexGuard};
use tokio::time::Instant;

/// A view that lacks more entries, as of its last report, is busy with applying them.
const IDLE_BEHIND_MAX: u64 = 100;

/// What is asked of views.
pub trait Question: Send + Sync {
    /// The call that asks it.
    type Call: Call;
    /// What an answer consists of.
    type Found: Send + 'static;

    /// What it is about.
    fn topic(&self) -> Topic<'_>;
    /// The request for the points of one range.
    fn request(&self, range: Range) -> Self::Call;
    /// The number of results that are wanted. The search may stop when it has found one more.
    fn limit(&self) -> usize {
        usize::MAX
    }
    /// Whether a view that serves the points can answer it.
    fn accepts(&self, _view: &View) -> bool {
        true
    }
    /// The view that is asked first, as long as it can answer and is not ejected.
    fn prefers(&self) -> Option<&Name> {
        None
    }
    /// Whether a view that is asked for all its ranges gets one request, and not one for each
    /// range.
    fn joins_ranges(&self) -> bool {
        false
    }
    /// The request for all ranges of a view that [gets one](Question::joins_ranges).
    fn joined_request(&self, _ranges: &[Range]) -> Self::Call {
        unreachable!("this question joins no ranges")
    }
    /// The request whose text the views run, if they do. They need one of its places then.
    fn exposure(&self) -> Option<&Exposure> {
        None
    }
    /// Whether that text may go to the views of all parts at once.
    fn is_harmless(&self) -> bool {
        false
    }

    /// Lets a result note which view has sent it.
    fn came_from(&self, _view: &Name, _found: &mut Self::Found) {}
    /// Checks a reply and extracts what was asked for.
    fn take(
        &self,
        request: &Self::Call,
        reply: <Self::Call as Call>::Reply,
    ) -> Result<Vec<Self::Found>, CallError>;
    /// The number of results that a view should return, if that is known; else 0. With fewer, other
    /// views are asked, too. If none has more, the rest does not exist.
    fn expects(&self, _request: &Self::Call) -> usize {
        0
    }
}

/// What a question is about. It decides which views can answer.
#[derive(Clone, Copy)]
pub struct Topic<'a> {
    /// The kind of request, for its latency.
    pub asking: Asking,
    /// The version that is read.
    pub at: Version,
    /// The space whose points are asked for; none if any view can answer.
    pub space: Option<Space>,
    /// The points that are asked for, ascending and disjoint.
    pub wanted: &'a [Range],
}

/// An answer to a question.
#[derive(Debug)]
pub struct Answer<F> {
    /// The results, without duplicates.
    pub found: Vec<F>,
    /// Whether these are all results. If not, there are more than the limit.
    pub complete: bool,
}

/// Asks views, for all queries of one api node.
pub struct Fanout {
    env: Env,
    /// The views, whose calls name no database.
    cluster: Arc<dyn Views>,
    /// The same, whose calls name `database`.
    views: Arc<dyn Views>,
    database: database::Asks,
    started: Instant,
    hedging: bool,
    /// The node on which it runs, if that may be a view.
    node: Option<Name>,
    health: Arc<Mutex<ViewHealth>>,
    /// For all databases, since the start of the node.
    pub total: Arc<Tally>,
}

/// The health of the views, and the budget for hedges.
struct ViewHealth {
    ejector: Ejector,
    hedges: Budget,
}

impl Fanout {
    /// Without `hedging`, a request goes to a second view only when the first has failed, and no
    /// view is ejected.
    pub fn new(env: Env, views: impl Views, hedging: bool) -> Fanout {
        let health =
            ViewHealth { ejector: Ejector::new(eject::HEALTH), hedges: Budget::new(hedge::BUDGET) };
        let (started, health) = (env.now(), Arc::new(Mutex::new(health)));
        let views: Arc<dyn Views> = Arc::new(views);
        Fanout {
            env,
            cluster: views.clone(),
            views,
            database: database::Asks::default(),
            started,
            hedging,
            node: None,
            health,
            total: Arc::default(),
        }
    }

    /// Sets the node on which the fanout runs.
    pub fn on(self, node: Name) -> Fanout {
        Fanout { node: Some(node), ..self }
    }

    /// The sizes of its node.
    pub fn sizes(&self) -> &Sizes {
        self.env.sizes()
    }

    /// The views that it asks. Calls to them name its database.
    pub fn views(&self) -> &Arc<dyn Views> {
        &self.views
    }

    /// The ejected views, without those that DNS no longer names. Probes are copies of requests, so
    /// an idle node cannot tell whether a view has recovered, and does not name it.
    pub fn ejected(&self) -> Vec<Name> {
        let ejector = &mut self.health().ejector;
        ejector.retain(|view| self.views.names(view));
        let now = self.env.now() - self.started;
        let is_probed = |view: &&Name| {
            ejector.probe_at(view).is_some_and(|due| now < due + eject::HEALTH.probe_after_max)
        };
        ejector.ejected().filter(is_probed).cloned().collect()
    }

    /// The healthy views of this datacenter that can read a version now, and have no request of
    /// this node. Spares are not among them.
    pub fn idle_views(&self, at: Version, accepts: impl Fn(&View) -> bool) -> Vec<Name> {
        let (table, health) = (self.views.table(), self.health());
        let is_ready = |view: &&View| {
            let status = &view.status;
            let has_version = status.epoch == Some(at.epoch) && status.oldest <= at.index;
            let is_close = at.index.0.saturating_sub(status.applied.0) <= IDLE_BEHIND_MAX;
            let is_healthy = status.state.answers()
                && status.state != ViewState::Draining
                && !health.ejector.is_ejected(&view.node);
            view.home && has_version && is_close && is_healthy && accepts(view)
        };
        let ready = Vec::from_iter(table.iter().filter(is_ready));
        let priority = ready.iter().map(|view| view.priority).min();
        let idle = ready
            .into_iter()
            .filter(|view| Some(view.priority) == priority && view.record.in_flight() == 0);
        idle.map(|view| view.node.clone()).collect()
    }

    fn health(&self) -> MutexGuard<'_, ViewHealth> {
        self.health.lock().expect("no holder panics")
    }

    /// The answer to a question, or why there is none. Requests are counted in `tally` too.
    pub async fn ask<Q: Question>(
        &self,
        q: &Q,
        deadline: Instant,
        tally: &Tally,
    ) -> Result<Answer<Q::Found>, CallError> {
        let (results, complete) = self.ask_untyped(q, deadline, tally).await?;
        Ok(Answer { found: results.into_typed(), complete })
    }

    /// The results, and whether they are complete.
    fn ask_untyped<'a>(
        &'a self,
        q: &'a dyn untyped::AnyQuestion,
        deadline: Instant,
        tally: &'a Tally,
    ) -> BoxFuture<'a, Result<(untyped::Results, bool), CallError>> {
        let deadline = deadline.saturating_duration_since(self.started);
        Box::pin(async move { Asked::new(self, q, tally, deadline).answer().await })
    }
}
