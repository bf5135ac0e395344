//! The first change set of a watcher that has no data yet, or that is too far behind for the log
//! and the verdicts.
//!
//! Views compute it: all facts of one version, or the difference of two versions. It streams like a
//! large transaction.

use super::bulk::Direction;
use super::filter::Filter;
use super::{STEP_TIMEOUT, Watcher, Watches};
use beam_engine::FactPages;
use beam_fanout::Tally;
use beam_fanout::snapshot::{Wanted, facts, graph_facts};
use beam_wire::fact::GraphPattern;
use beam_wire::message::log::Place;
use beam_wire::{CallError, Code, Position, TermId, Version};
use futures::stream::{self, StreamExt};

impl Watches {
    /// Sends all facts that exist at the watcher's place.
    pub(super) async fn send_snapshot(
        &self,
        watcher: &mut Watcher<'_>,
        filter: &Filter,
    ) -> Result<(), CallError> {
        let at = watcher.reached.version;
        let tally = Tally::default();
        self.send_pages(watcher, filter, at, Direction::Inserted, self.facts(filter, at, &tally))
            .await?;
        watcher.send(at, Vec::new()).await
    }

    /// Streams the facts of a version. A few named graphs are read by their index. Otherwise, all
    /// facts are copied.
    fn facts<'a>(&'a self, filter: &Filter, at: Version, tally: &'a Tally) -> FactPages<'a> {
        let fanout = &self.sources.fanout;
        let wanted = |graphs| Wanted { at, graphs, idle: STEP_TIMEOUT };
        let indexed = |graph| match graph {
            TermId::DEFAULT_GRAPH => None,
            graph => graph_facts(&self.env, fanout, wanted(GraphPattern::Named(graph)), tally),
        };
        match filter
            .few_graphs()
            .and_then(|graphs| graphs.into_iter().map(indexed).collect::<Option<Vec<_>>>())
        {
            Some(graphs) => stream::iter(graphs).flatten().boxed(),
            None => facts::stream(&self.env, fanout.views().clone(), wanted(GraphPattern::Any)),
        }
    }

    /// Sends what has changed between the watcher's place and the latest version, and moves the
    /// watcher there.
    pub(super) async fn send_difference(
        &self,
        watcher: &mut Watcher<'_>,
        filter: &Filter,
    ) -> Result<(), CallError> {
        let from = watcher.reached;
        let too_old = || {
            CallError::never(
                Code::TooOld,
                format!("the changes after version {} are no longer kept", from.version),
            )
        };

        let until = watcher.meanwhile(self.latest_place(from)).await??;
        for direction in [Direction::Deleted, Direction::Inserted] {
            let pages =
                self.difference(from.version.index, until.version, direction, filter.choices());
            let sent = self.send_pages(watcher, filter, until.version, direction, pages).await;
            // The error of a view names the end of the span, although its beginning is too old.
            sent.map_err(|error| if error.code == Code::TooOld { too_old() } else { error })?;
        }
        watcher.ahead.push_back(until);
        watcher.send(until.version, Vec::new()).await
    }

    /// The place of the latest version. Fails if that version is of another epoch than `from`, or
    /// no longer has the database.
    async fn latest_place(&self, from: Place) -> Result<Place, CallError> {
        let deadline = self.env.now() + STEP_TIMEOUT;
        let latest = self.versions.resolve(Position::Latest, deadline).await?;
        if latest.epoch != from.version.epoch {
            return Err(super::recovered(from.version));
        }
        self.sources.confirm(latest, deadline).await?;
        self.versions.complete(Place { version: latest, leader: None, ..from }).await
    }
}
