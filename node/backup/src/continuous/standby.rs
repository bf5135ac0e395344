//! The log of a standby: it serves the entries of a bucket to views and api nodes, as a log node would, and refuses appends.
//!
//! So a standby is an ordinary cluster but for its log role, and needs no connection to the cluster that is backed up.

mod serve;

use super::catalog::{Goal, Point};
use super::watch::Watch;
use super::{ContinuousError, Result};
use crate::bucket::Bucket;
use beam_log::types::LogNode;
use beam_wire::env::{Env, Watched};
use beam_wire::{Name, Timestamp};
use std::sync::Arc;
use std::time::Duration;

/// How often the bucket is asked for new chunks.
const POLL_EVERY: Duration = Duration::from_millis(500);
/// The same for a standby that is far behind on purpose.
const LOOK_EVERY_MAX: Duration = Duration::from_secs(30);
/// Every so many times, it is also asked for new epochs and bases.
const EPOCHS_EVERY: u32 = 10;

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
        let mut watch = Watch::default();
        loop {
            let problem = self.poll(&mut watch, &cluster, limit).await.err().map(|error| error.to_string());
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

    async fn poll(&self, watch: &mut Watch, cluster: &Name, limit: Limit) -> Result<()> {
        let StandbyLog { env, bucket, .. } = self;
        watch.poll(env, bucket, cluster).await?;
        let goal = match limit {
            Limit::Delay(delay) => Goal::Time(Timestamp::from_unix(env.unix_time()).before(delay)),
            Limit::Until(goal) => goal,
        };
        let point = watch.catalog().locate(env, bucket, goal).await?;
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
