//! The log of a standby: it serves the entries of a bucket to views and api nodes, as a log node would, and refuses appends.
//!
//! So a standby is an ordinary cluster but for its log role, and needs no connection to the cluster that is backed up.

mod serve;

use super::catalog::{Catalog, Goal, Point, list_bases};
use super::names::BASES;
use super::{ContinuousError, Result};
use crate::bucket::Bucket;
use beam_log::types::LogNode;
use beam_wire::env::{Env, Watched};
use beam_wire::{Name, Timestamp, Version};
use std::sync::Arc;
use std::time::Duration;

/// How often the bucket is asked for new chunks.
const POLL_EVERY: Duration = Duration::from_millis(500);
/// The same for a standby that is far behind on purpose.
const LOOK_EVERY_MAX: Duration = Duration::from_secs(30);
/// Every so many times, it is also asked for new epochs and bases.
const EPOCHS_EVERY: u32 = 10;
/// Every so many times, it is listed whole, to learn what was pruned or combined.
const LIST_EVERY: u32 = 1200;

/// How far a standby follows.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Limit {
    /// To the state of this long ago.
    Delay(Duration),
    /// To a goal. [`Goal::Latest`] moves on with the bucket.
    Until(Goal),
}

/// See the top of this file.
pub struct StandbyLog {
    env: Env,
    bucket: Bucket,
    node: LogNode,
    state: Watched<State>,
}

#[derive(Default)]
struct State {
    /// The newest version that is served.
    point: Option<Arc<Point>>,
    /// Why that does not advance.
    problem: Option<String>,
}

impl StandbyLog {
    /// Starts to follow a bucket, for as long as the tasks of `env` run.
    pub fn start(env: &Env, bucket: Bucket, cluster: Name, node: LogNode, limit: Limit) -> Arc<StandbyLog> {
        let log = Arc::new(StandbyLog { env: env.clone(), bucket, node, state: Watched::default() });
        env.tasks().own::<ContinuousError>("standby.follow", log.clone().follow(cluster, limit)).detach();
        log
    }

    async fn follow(self: Arc<Self>, cluster: Name, limit: Limit) -> Result<()> {
        let mut catalog = Catalog::default();
        let mut polls = 0;
        loop {
            let problem = self.poll(&mut catalog, polls, &cluster, limit).await.err().map(|error| error.to_string());
            polls = if problem.is_some() { 0 } else { (polls + 1) % LIST_EVERY };
            let pause = match (limit, &problem) {
                (_, Some(_)) => POLL_EVERY * EPOCHS_EVERY,
                (Limit::Until(Goal::Latest), None) => POLL_EVERY,
                // Each look at a time reads a chunk.
                (Limit::Delay(delay), None) => (delay / 100).clamp(POLL_EVERY, LOOK_EVERY_MAX),
                (Limit::Until(_), None) => LOOK_EVERY_MAX,
            };
            let before = self.state.update_silently(|state| std::mem::replace(&mut state.problem, problem.clone()));
            if let Some(problem) = problem.filter(|problem| Some(problem) != before.as_ref()) {
                tracing::warn!("this standby does not advance, and tries again: {problem}");
            }
            self.env.sleep(pause).await;
        }
    }

    async fn poll(&self, catalog: &mut Catalog, polls: u32, cluster: &Name, limit: Limit) -> Result<()> {
        let StandbyLog { env, bucket, .. } = self;
        let known = (catalog.epochs.len(), catalog.bases.last().copied());
        if polls > 0 && polls.is_multiple_of(EPOCHS_EVERY) {
            catalog.bases = list_bases(env, bucket, BASES).await?;
            catalog.add_epochs(env, bucket).await?;
        }
        // A list of new chunks alone would never find one that an earlier list has missed.
        if polls == 0 || known != (catalog.epochs.len(), catalog.bases.last().copied()) {
            *catalog = Catalog::of_backup(env, bucket, Some(cluster)).await?;
        } else if let Some(record) = catalog.epochs.values().next_back() {
            let runs = catalog.timeline(&record.epochs).runs;
            let index = runs.iter().rfind(|run| !run.bases.is_empty()).map(|run| run.last()).unwrap_or_default();
            catalog.add_chunks_after(env, bucket, Version { epoch: record.epoch(), index }).await?;
        }
        let goal = match limit {
            Limit::Delay(delay) => Goal::Time(Timestamp::from_unix(env.unix_time()).before(delay)),
            Limit::Until(goal) => goal,
        };
        let point = catalog.find(env, bucket, goal).await?;
        let served = self.state.read(|state| state.point.clone());
        if served.as_ref().is_some_and(|served| served.record.log != point.record.log) {
            let why = "it was replaced while this standby followed it".into();
            return Err(ContinuousError::OtherLog { url: bucket.url().to_owned(), why });
        }
        // Views have applied what was served, so it is never taken back, whatever a clock or a list says.
        if served.is_none_or(|served| served.version() <= point.version()) {
            self.state.update(|state| state.point = Some(Arc::new(point)));
        }
        Ok(())
    }
}
