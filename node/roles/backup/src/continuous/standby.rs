//! The log of a standby: it serves the entries of a bucket to views and api nodes, as a log node
//! would, and refuses appends. So a standby is an ordinary cluster but for its log role, and needs
//! no connection to the cluster that is backed up.
//!
//! A standby is needed most when its bucket is gone, too. It keeps no entries, but a [`head`] on
//! its disk says whose log it is. While entries do not reach the views, the log ends at the version
//! that the views have.
//!
//! | module | its job |
//! | --- | --- |
//! | [`follow`] | looks into the bucket, and moves the head |
//! | [`serve`] | answers the calls of log nodes |
//! | [`deliveries`] | knows which readers wait for entries |
//! | [`report`] | says how old the data is, and why it does not advance |

mod deliveries;
mod follow;
mod head;
mod report;
mod serve;

use super::ContinuousError;
use super::catalog::{Goal, Point};
use super::image::split_among;
use crate::bucket::Bucket;
use beam_disk::Disk;
use beam_log::types::LogNode;
use beam_remote::view::{RemoteViews, Views};
use beam_wire::env::{Env, Watched};
use beam_wire::message::view::{Served, ViewState};
use beam_wire::{Name, Range, Space, Version};
use deliveries::Deliveries;
use head::Head;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::Instant;

/// The pause of a standby that is far behind on purpose, or has reached its goal.
const FAR_PAUSE: Duration = Duration::from_secs(30);

/// How far a standby follows.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Limit {
    /// To the state of this long ago.
    Delay(Duration),
    /// To a goal. [`Goal::Latest`] moves on with the bucket.
    Until(Goal),
}

impl Limit {
    /// Where the standby gets in the end.
    fn goal(self) -> Goal {
        match self {
            Limit::Delay(_) => Goal::Latest,
            Limit::Until(goal) => goal,
        }
    }
}

/// The node that runs the log of a standby.
pub struct StandbyNode {
    /// The cluster of the node.
    pub cluster: Name,
    /// The name and the datacenter of the node.
    pub member: LogNode,
    /// The directory of its log role.
    pub disk: Arc<dyn Disk>,
    /// The views of the standby.
    pub views: RemoteViews,
}

/// Serves the entries of a bucket as a log node would, and refuses appends.
pub struct StandbyLog {
    env: Env,
    bucket: Bucket,
    node: StandbyNode,
    limit: Limit,
    /// Whether the standby had a head before this start. Its views then serve before they have
    /// caught up.
    is_restarted: bool,
    state: Watched<State>,
    deliveries: Deliveries,
}

struct State {
    /// The end of the log; none until the standby has found a version for the first time.
    head: Option<Arc<Head>>,
    /// The chunks that lead to the head; none until this process has found them.
    point: Option<Arc<Point>>,
    /// Why the head does not advance.
    problem: Option<String>,
    /// Since when the standby has been waiting for the bucket.
    looking_since: Option<Instant>,
    /// How long the backup's writer had been silent at the last look.
    silence: Duration,
}

impl StandbyLog {
    /// Starts to follow a bucket, for as long as the tasks of `env` run.
    pub fn start(env: &Env, bucket: Bucket, node: StandbyNode, limit: Limit) -> Arc<StandbyLog> {
        let head =
            Head::load(&*node.disk).and_then(|head| head.for_goal(limit.goal())).map(Arc::new);
        let state = State {
            head,
            point: None,
            problem: None,
            looking_since: None,
            silence: Duration::ZERO,
        };
        let log = Arc::new(StandbyLog {
            env: env.clone(),
            bucket,
            node,
            limit,
            is_restarted: state.head.is_some(),
            state: Watched::new(state),
            deliveries: Deliveries::default(),
        });
        env.tasks().own::<ContinuousError>("standby.follow", follow::follow(log.clone())).detach();
        log
    }

    /// The pause between two polls while the bucket changes.
    fn pace(&self) -> Duration {
        let least = match self.limit {
            Limit::Delay(delay) => (delay / 100).min(FAR_PAUSE),
            Limit::Until(Goal::Latest) => Duration::ZERO,
            Limit::Until(_) => FAR_PAUSE,
        };
        least.max(self.bucket.poll_every())
    }

    /// The newest version up to the head at which serving views have all ranges.
    fn applied(&self, head: &Head) -> Option<Version> {
        let table = self.node.views.table();
        let serving =
            table.iter().map(|view| &view.status).filter(|view| view.state == ViewState::Serving);
        let views: Vec<(Version, &[Served])> = serving
            .filter_map(|view| {
                Some((Version { epoch: view.epoch?, index: view.applied }, &view.serves[..]))
            })
            .filter(|(version, _)| head.continues(*version))
            .collect();

        let everything = Space::ALL.map(|space| Served { space, range: Range::ALL });
        let is_complete = |version: &Version| {
            let holders = views
                .iter()
                .filter(|(applied, _)| applied.epoch == version.epoch && applied >= version);
            split_among(&everything, &Vec::from_iter(holders.map(|(_, serves)| *serves))).is_some()
        };
        let newest = views.iter().map(|(version, _)| *version).filter(is_complete).max()?;
        Some(newest.min(head.version()))
    }
}
