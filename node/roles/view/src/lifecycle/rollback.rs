//! Rebuilds a view whose last entries a recovery has not kept, when its own old files are the only
//! source.
//!
//! The log from its beginning, or a replica, is preferred. Only one view of a range [goes
//! back](crate::bootstrap::rollback), and the others copy from it, so that all agree. It is the one
//! whose node has the lowest name.
//!
//! Going back needs the verdict state of the entry that was kept. A view lacks it if it has
//! followed a superseded log past its next checkpoint. If no other view helps, it offers its old
//! files to `beam log recover`, whose new log needs no earlier verdicts. So it does if the log is
//! lost meanwhile, or another one has begun: the old files may then be the only copy.

use super::divergence::Way;
use super::options::ClusterContext;
use super::rebuild::can_replicas_replace;
use super::retained::RetainedLog;
use super::run::{Lifecycle, checkpoint_of};
use crate::apply::Applied;
use crate::bootstrap::rollback::roll_back;
use crate::error::ViewError;
use crate::status::SharedStatus;
use beam_remote::view;
use beam_remote::view::Views;
use beam_store::{StorageError, Store};
use beam_wire::env::Task;
use beam_wire::message::log::Place;
use beam_wire::message::view::{Rollback, Served, ViewPlace, ViewProblem, ViewState};
use beam_wire::probe::{Bug, is_planted};
use beam_wire::{Epoch, LogIndex, Name};
use std::time::Duration;

/// Pause between two looks at the log and the other views.
const PAUSE: Duration = Duration::from_secs(1);
/// How long a view may take to answer.
const ANSWER_WITHIN: Duration = Duration::from_secs(2);
/// How long to wait for replicas that have data, and may be about to serve it in the new epoch.
const REPLICAS_WITHIN: Duration = Duration::from_secs(30);

/// Where a view with old files gets its data from.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Refill {
    /// The view has gone back.
    Done,
    /// Replicas hold its ranges.
    Replicas,
    /// The old files are of no use: as any view without data.
    Elsewhere,
}

/// The entry to which a view must go back.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct RollbackPoint {
    index: LogIndex,
    /// Whether the old files have the rows and the verdict state for that.
    is_in_reach: bool,
}

impl RollbackPoint {
    /// Returns the point to go back to, or none unless a recovery has left the old files behind.
    /// These files can read the versions from `oldest` on, and the log begins at `first`.
    fn of(
        way: Way,
        oldest: LogIndex,
        checkpoint: LogIndex,
        first: LogIndex,
    ) -> Option<RollbackPoint> {
        let (index, is_base) = match way {
            Way::GoBack { kept, is_base } => (kept, is_base),
            // A second recovery continues the very version of the old files.
            Way::Rebase(base) => (base.version.index, true),
            Way::Follow { .. } | Way::None => return None,
        };
        let has_verdicts = is_base || (checkpoint <= index && checkpoint.next() >= first);
        Some(RollbackPoint { index, is_in_reach: oldest <= index && has_verdicts })
    }
}

/// While this exists, the view reports its old files as data that the log does not continue.
struct Offer<'a> {
    status: &'a SharedStatus,
    problem_before: Option<ViewProblem>,
}

impl<'a> Offer<'a> {
    fn new(status: &'a SharedStatus, old: &Store) -> Result<Self, StorageError> {
        let (place, checkpoint) = (old.place(), checkpoint_of(old)?);
        let why = "a recovery did not keep its last entries, and it cannot go back to a version \
                   of the log"
            .to_owned();
        tracing::error!(
            "this view answers nothing: {why}. Start other views of its ranges, or run `beam log \
             recover`"
        );
        let problem_before = status.problem();
        status.set_state(ViewState::Damaged);
        status.set_applied(Applied {
            progress: old.overall_progress(),
            checkpoint,
            ..Applied::default()
        });
        status.set_resting_place(place);
        status.set_problem(Some(ViewProblem::OtherLog { why }));
        Ok(Self { status, problem_before })
    }
}

impl Drop for Offer<'_> {
    fn drop(&mut self) {
        self.status.set_resting_place(None);
        self.status.reset();
        self.status.set_problem(self.problem_before.take());
    }
}

impl Lifecycle {
    /// Fills an empty store from the view's old files, if it has some and nothing else can replace
    /// them.
    pub(super) async fn refill(
        &self,
        cluster: &ClusterContext,
        store: &Store,
    ) -> Result<Refill, ViewError> {
        let Some(aside) = Store::aside_of(&self.options.directory) else {
            return Ok(Refill::Elsewhere);
        };
        let refilled = async {
            let old = self.open_store(aside).await?;
            let refill = self.refill_from(cluster, &old, store).await;
            if !matches!(refill, Ok(Refill::Done)) {
                self.status.set_rollback(Rollback::No);
            }
            refill
        };
        match refilled.await {
            Err(error) if error.is_damage() && !store.has_unfinished_rollback() => {
                tracing::warn!(
                    "this view cannot go back to an earlier version of its old files: {error}"
                );
                Ok(Refill::Elsewhere)
            }
            refill => refill,
        }
    }

    async fn refill_from(
        &self,
        cluster: &ClusterContext,
        old: &Store,
        store: &Store,
    ) -> Result<Refill, ViewError> {
        let (views, serves, began) =
            (cluster.views(&self.env), &self.options.serves, self.env.now());
        let (oldest, applied) = (old.snapshot().oldest_of_all(), old.progress().applied);
        let (checkpoint, place) = (checkpoint_of(old)?, old.place());
        let (mut was_announced, mut offer) = (false, None);
        let mut log_seen = began;
        let kept = loop {
            self.env.sleep(PAUSE).await;
            let way = self.way(old).await?;
            let log = RetainedLog::ask(
                &self.env,
                &cluster.log,
                place.map(|place| lowest_epoch(&place, way)),
            )
            .await;
            let Some(first) = log.first else {
                was_announced = false;
                self.status.set_rollback(Rollback::No);
                let is_log_lost = self.env.now() >= log_seen + REPLICAS_WITHIN;
                self.set_offer(
                    &mut offer,
                    old,
                    is_log_lost && !self.must_wait(cluster, false).await,
                )?;
                continue;
            };
            log_seen = self.env.now();
            if first <= LogIndex(1) {
                return Ok(Refill::Elsewhere);
            }
            if can_replicas_replace(&views.table(), &cluster.node, serves, &log) {
                return Ok(Refill::Replicas);
            }
            let is_patient = self.env.now() < began + REPLICAS_WITHIN;
            let way = match way {
                // The recovery was given up, or a later one has kept all that the old files have.
                Way::Follow { is_proved: true } if !is_patient => {
                    Way::GoBack { kept: applied, is_base: false }
                }
                way => way,
            };
            let Some(kept) = RollbackPoint::of(way, oldest, checkpoint, first) else { continue };
            if is_planted(Bug::RecoveryIgnoresViews) {
                return Ok(Refill::Elsewhere);
            }
            let is_able = kept.is_in_reach;
            self.status.set_rollback(if is_able { Rollback::Able } else { Rollback::No });
            let must_wait = self.must_wait(cluster, is_patient).await;
            self.set_offer(&mut offer, old, !is_able && !is_patient && !must_wait)?;
            // The others get one round to see this view's claim.
            if std::mem::replace(&mut was_announced, is_able) && is_able && !must_wait {
                break kept.index;
            }
        };
        tracing::warn!(
            "this view goes back to entry {kept}, from its old files: no replica has its ranges"
        );
        self.status.set_rollback(Rollback::Begun);
        self.status.set_copied(Some(0));
        roll_back(&self.env, old, store, serves, kept, |records| self.status.add_copied(records))
            .await?;
        Ok(Refill::Done)
    }

    /// Makes an offer of the old files, or withdraws it.
    fn set_offer<'a>(
        &'a self,
        offer: &mut Option<Offer<'a>>,
        old: &Store,
        is_due: bool,
    ) -> Result<(), StorageError> {
        if !is_due {
            *offer = None;
        } else if offer.is_none() {
            *offer = Some(Offer::new(&self.status, old)?);
        }
        Ok(())
    }

    /// Asks all views whether one [goes first](goes_first).
    async fn must_wait(&self, cluster: &ClusterContext, is_patient: bool) -> bool {
        let (peers, directory) = cluster.log.network();
        let places =
            view::places(&self.env, peers, directory, self.env.now() + ANSWER_WITHIN).await;
        places.iter().any(|(node, views)| {
            views
                .iter()
                .flatten()
                .any(|view| goes_first(node, view, &cluster.node, &self.options.serves, is_patient))
        })
    }

    /// Deletes the view's old files once it serves. None if it has none.
    pub(super) fn remove_old_files(&self) -> Option<Task> {
        let directory = self.options.directory.clone();
        Store::aside_of(&directory)?;
        let (env, status) = (self.env.clone(), self.status.clone());
        let removing = async move {
            loop {
                let version = status.version();
                if status.state() == ViewState::Serving {
                    break;
                }
                status.changed_since(version).await;
            }
            status.set_rollback(Rollback::No);
            if matches!(status.problem(), Some(ViewProblem::Diverged { .. })) {
                status.set_problem(None);
            }
            match env.blocking(move || Store::remove_aside(&directory)).await {
                Ok(()) => tracing::info!("this view serves again, and has deleted its old files"),
                Err(error) => tracing::warn!(
                    "this view serves again, but cannot delete its old files: {error}"
                ),
            }
        };
        Some(self.env.tasks().serve("view.remove_old_files", removing))
    }
}

/// The lowest epoch of a log for which old files may be given up. Unless the log has their last
/// entry, it must come from a later recovery or restore. That rules out nodes that a recovery has
/// left behind, and a new log that empty nodes have begun.
fn lowest_epoch(old: &Place, way: Way) -> Epoch {
    match way {
        Way::Follow { .. } => old.version.epoch,
        Way::GoBack { .. } | Way::Rebase(_) | Way::None => Epoch(old.version.epoch.0 + 1),
    }
}

/// Whether the view of another node may soon have some of the ranges that the view of `me` needs.
fn goes_first(
    node: &Name,
    view: &ViewPlace,
    me: &Name,
    serves: &[Served],
    is_patient: bool,
) -> bool {
    let overlaps =
        |a: &Served, b: &Served| a.space == b.space && a.range.intersect(&b.range).is_some();
    let shares_ranges =
        view.status.serves.iter().any(|theirs| serves.iter().any(|ours| overlaps(theirs, ours)));
    let is_first = match view.rollback {
        Rollback::Begun => true,
        Rollback::Able => node < me,
        Rollback::No => is_patient && view.place.is_some(),
    };
    node != me && shares_ranges && is_first
}

#[cfg(test)]
mod tests {
    use super::*;
    use beam_wire::message::log::Base;
    use beam_wire::{Epoch, Version};

    #[test]
    fn going_back_needs_the_rows_and_the_verdicts_unless_the_log_begins_there() {
        let kept = LogIndex(100);
        let reaches = |way, oldest, checkpoint, first| {
            let found =
                RollbackPoint::of(way, LogIndex(oldest), LogIndex(checkpoint), LogIndex(first))?;
            assert_eq!(found.index, kept);
            Some(found.is_in_reach)
        };
        let go_back = Way::GoBack { kept, is_base: false };
        assert_eq!(reaches(go_back, 100, 100, 101), Some(true));
        assert_eq!(reaches(go_back, 101, 90, 50), Some(false), "its history has passed");
        assert_eq!(reaches(go_back, 0, 101, 50), Some(false), "its checkpoint is of a lost entry");
        assert_eq!(
            reaches(go_back, 0, 48, 50),
            Some(false),
            "the log lacks the entry after its checkpoint"
        );

        let base =
            Base { version: Version { epoch: Epoch(1), index: kept }, epoch: Epoch(9), format: 2 };
        assert_eq!(reaches(Way::GoBack { kept, is_base: true }, 0, 170, 102), Some(true));
        assert_eq!(reaches(Way::Rebase(base), 0, 90, 102), Some(true));
        assert_eq!(reaches(Way::Follow { is_proved: true }, 0, 90, 50), None);
        assert_eq!(reaches(Way::None, 0, 90, 50), None);
    }
}
