//! The past of a database.
//!
//! [`times`] finds the version of a time, [`list`] the transactions that have changed some facts,
//! and [`difference`] what two versions differ in. [`revert`] commits the [`inverse`] of the
//! changes that are to be [`undone`], unless later writes have [`conflicts`] with it or have
//! [`restated`] its facts. [`loads`] finds the transactions of a load, and [`rows`] lists each load
//! as one row.
//!
//! Views know what has changed, and the time to a second. Only the log has writers and
//! milliseconds. So lists and differences work without the log nodes, or after a truncation, and
//! are then less exact.

mod conflicts;
mod difference;
mod inverse;
mod list;
mod loads;
mod restated;
mod revert;
mod rows;
mod times;
mod undone;

use crate::admit::Limit;
use crate::database::did_not_exist;
use crate::source::Sources;
use crate::version::Versions;
use crate::write::Writes;
use beam_fanout::position;
use beam_remote::log::RemoteLog;
use beam_remote::view::Views;
use beam_wire::env::Env;
use beam_wire::message::history::Subset;
use beam_wire::message::view::{GraphChoice, Span};
use beam_wire::settings::RESERVED;
use beam_wire::{CallError, Code, LogIndex, Position, Range, Space, TermId, Version};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;
use tokio::time::Instant;

/// Lists, differences and reverts that run at once. Each may hold a few pages of changes, of 5 MB
/// for each partition.
const CALLS_MAX: usize = 16;
/// How long views may take for one page.
const IDLE_MAX: Duration = Duration::from_secs(60);
/// How long views may take to say where the history of one database begins.
const OLDEST_WITHIN: Duration = Duration::from_secs(1);

pub(super) fn limit() -> Limit {
    Limit::new(CALLS_MAX, "calls already read the history on this node", 250)
}

/// Answers the calls about the history of one database.
pub(crate) struct Past {
    pub env: Env,
    pub versions: Arc<Versions>,
    pub sources: Arc<Sources>,
    pub writes: Arc<Writes>,
    pub log: RemoteLog,
    /// For how long the log retains entries.
    pub log_keep: Option<Duration>,
    pub limit: Arc<Limit>,
    /// The index at which the history of this database begins, if that is later than for the
    /// cluster; else 0.
    pub own_oldest: AtomicU64,
}

impl Past {
    /// The changes of a subset between two versions. Refused unless the views can read both.
    async fn span(
        &self,
        after: Version,
        until: Version,
        subset: &Subset,
        deadline: Instant,
    ) -> Result<Span, CallError> {
        let at = self.versions.resolve(Position::Exact(until), deadline).await?;
        let after = self.versions.resolve(Position::Exact(after), deadline).await?;
        check_order(after.index, at)?;
        if after.index < self.sources.database.created {
            return Err(did_not_exist(&self.sources.database, after));
        }
        self.read_own_oldest(deadline).await;
        let oldest = self.oldest(at)?;
        if after.index < oldest.index {
            let message = format!(
                "version {after} is too old: the oldest version of the history is {oldest}"
            );
            return Err(CallError::never(Code::TooOld, message));
        }
        Ok(span_of(subset, after.index, at))
    }

    /// Asks the views for [`Past::own_oldest`]. If that fails, the old value stays, and the views
    /// themselves refuse versions that are too old.
    async fn read_own_oldest(&self, deadline: Instant) {
        let Ok(at) = self.versions.recent_now() else { return };
        let Sources { fanout, database, .. } = &*self.sources;
        match fanout
            .own_oldest(at, &database.name, deadline.min(self.env.now() + OLDEST_WITHIN))
            .await
        {
            Ok(oldest) => self.own_oldest.store(oldest.unwrap_or_default().0, Ordering::Relaxed),
            Err(error) => tracing::debug!(
                "the oldest version of database `{}` is unknown: {error}",
                database.name
            ),
        }
    }

    /// The oldest version of this database that can be read, in the epoch of `at`.
    fn oldest(&self, at: Version) -> Result<Version, CallError> {
        let own =
            LogIndex(self.own_oldest.load(Ordering::Relaxed)).max(self.sources.database.created);
        Ok(Version { index: self.oldest_of_cluster(at)?.index.max(own), ..at })
    }

    /// The oldest version that the views can read for the database with the longest history, in the
    /// epoch of `at`.
    fn oldest_of_cluster(&self, at: Version) -> Result<Version, CallError> {
        let table = self.sources.fanout.views().table();
        let of_space = |space| position::oldest(table.iter(), at.epoch, space, &[Range::ALL]);
        let oldest = Space::ALL
            .into_iter()
            .try_fold(LogIndex(0), |oldest, space| Some(oldest.max(of_space(space)?)));
        let uncovered =
            || CallError::later(Code::Unavailable, 500, "no view serves some of the data");
        Ok(Version { index: oldest.ok_or_else(uncovered)?, ..at })
    }
}

fn check_order(after: LogIndex, at: Version) -> Result<(), CallError> {
    if after <= at.index {
        return Ok(());
    }
    let after = Version { index: after, ..at };
    Err(CallError::never(
        Code::Invalid,
        format!("version {after} is later than version {at}: name the earlier one first"),
    ))
}

fn span_of(subset: &Subset, after: LogIndex, at: Version) -> Span {
    let graphs = match subset.only_graph().map(TermId::of) {
        None => GraphChoice::Except(RESERVED.settings),
        Some(graph) if graph == RESERVED.default => GraphChoice::Only(TermId::DEFAULT_GRAPH),
        Some(graph) => GraphChoice::Only(graph),
    };
    let subjects = subset.subject.as_ref().map(|subject| vec![TermId::of(subject)]);
    Span { after, at, range: Range::ALL, graphs, subjects }
}
