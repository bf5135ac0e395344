//! Brings a view back in line with a log that does not continue from its place.
//!
//! | the log | the view |
//! | --- | --- |
//! | continues the view's version, without the entries before | forgets what verdicts depended on, and follows |
//! | was recovered or restored without the view's last entries | sets its files aside, and is [rebuilt](super::rollback) |
//! | refuses entries that the view has read, but it has applied none | starts again |
//! | is another one | keeps its files, answers nothing, and waits for an operator |

use super::divergence::{Refusers, Way, find_way};
use super::run::{CLOSING_MAX, CLOSING_PAUSE, Data, Lifecycle};
use crate::error::ViewError;
use crate::verdicts::checkpoint;
use beam_store::{OpenError, Progress, Rules, StorageError, Store};
use beam_wire::LogIndex;
use beam_wire::message::log::Base;
use beam_wire::message::view::{ViewProblem, ViewState};
use beam_wire::probe::{Branch, reached};
use std::sync::Arc;
use std::time::Duration;

/// Pause between two questions to the log nodes.
const PAUSE: Duration = Duration::from_secs(1);
/// Minimum interval between repeated log lines.
const REPORT_EVERY: Duration = Duration::from_secs(60);

impl Lifecycle {
    /// Stops answering until the view is in line with the log, which has refused it for the reason
    /// `why`.
    pub(super) async fn realign(&self, store: Store, why: ViewError) -> Result<Data, ViewError> {
        let reason = why.to_string();
        self.service.replace(None);
        let place = store.place();
        if place.is_none() {
            tracing::info!(
                "this view has applied nothing of what it has read, and starts again: {reason}"
            );
            self.env.sleep(PAUSE).await;
            drop(store);
            return Ok(Data::Missing(self.discard_data().await?));
        }
        // A recovery may be planned from this place.
        let saved = store.clone();
        self.env.blocking(move || saved.persist()).await?;
        self.status.set_resting_place(place);
        self.status.set_damaged(Arc::new(why));
        let mut report_at = self.env.now();
        let mut refusers = Refusers::default();
        loop {
            match self.way_after(&store, &mut refusers).await? {
                Way::Rebase(base) => {
                    tracing::warn!(
                        "the log was recovered from version {} of the views: this view continues",
                        base.version
                    );
                    let store = store.clone();
                    self.env.blocking(move || rebase(&store, &base)).await?;
                    reached(Branch::ViewRebased);
                    break;
                }
                Way::GoBack { kept, .. } => return self.set_aside(store, kept).await,
                Way::Follow { is_proved: true } => {
                    // Another log node may refuse it again at once.
                    self.env.sleep(PAUSE).await;
                    break;
                }
                Way::Follow { is_proved: false } | Way::None => {}
            }
            self.status.set_problem(Some(ViewProblem::OtherLog { why: reason.clone() }));
            if self.env.now() >= report_at {
                tracing::error!(
                    "this view keeps its data, and answers nothing: {reason}. Run `beam log \
                     recover` to see how the database can continue. To give this view's data up \
                     instead, stop the node and move {} away",
                    self.options.directory.display()
                );
                report_at = self.env.now() + REPORT_EVERY;
            }
            self.env.sleep(PAUSE).await;
        }
        self.status.set_problem(None);
        self.status.set_state(ViewState::Booting);
        let data = self.serve_from(store).await?;
        self.status.set_resting_place(None);
        Ok(data)
    }

    /// Waits until a recovery has left the view without the entries that it needs, for a reason
    /// other than a truncation.
    pub(super) async fn until_recovered(&self, store: &Store) -> Result<(), StorageError> {
        while !matches!(self.way(store).await?, Way::Rebase(_) | Way::GoBack { .. }) {
            self.env.sleep(PAUSE).await;
        }
        Ok(())
    }

    pub(super) async fn way(&self, store: &Store) -> Result<Way, StorageError> {
        self.way_after(store, &mut Refusers::default()).await
    }

    async fn way_after(&self, store: &Store, refusers: &mut Refusers) -> Result<Way, StorageError> {
        let (Some(cluster), Some(place)) = (&self.cluster, store.place()) else {
            return Ok(Way::None);
        };
        Ok(find_way(&self.env, &cluster.log, place, &store.overall_progress(), refusers).await)
    }

    /// Moves the view's files aside, and continues with an empty store.
    async fn set_aside(&self, store: Store, kept: LogIndex) -> Result<Data, ViewError> {
        let why = format!(
            "it has applied entries up to {}, and the log was recovered or restored with those up \
             to {kept}",
            store.overall_progress().written()
        );
        reached(Branch::ViewSetAside);
        tracing::warn!(
            "this view is being rebuilt, and keeps its old files until it serves again: {why}"
        );
        self.status.set_problem(Some(ViewProblem::Diverged { why }));
        self.env.blocking(move || store.persist()).await?;
        let give_up = self.env.now() + CLOSING_MAX;
        loop {
            let (directory, disks) =
                (self.options.directory.clone(), self.options.store.disks.clone());
            match self.env.blocking(move || Store::set_aside(&directory, &*disks)).await {
                // Calls that still read it end soon.
                Err(OpenError::InUse { .. }) if self.env.now() < give_up => {
                    self.env.sleep(CLOSING_PAUSE).await
                }
                moved => break moved?,
            }
        }
        let empty = self.discard_data().await?;
        self.status.set_resting_place(None);
        Ok(Data::Missing(empty))
    }
}

/// Applies the entry that a [`Base`] stands for, in one batch. Counters and checksums stay, since
/// it changes no facts.
fn rebase(store: &Store, base: &Base) -> Result<(), StorageError> {
    let before = store.overall_progress();
    let missing = || StorageError::Damaged("it has applied entries, but has no rules".into());
    let rules = Rules {
        epoch: base.epoch,
        format: base.format,
        ..before.rules.clone().ok_or_else(missing)?
    };
    let applied = base.version.index.next();
    store.forget_received();
    let mut batch = store.batch();
    checkpoint::write_blank(&mut batch, &store.snapshot(), applied, rules.clone());
    batch.put_progress(&Progress { applied, rules: Some(rules), ..before });
    batch.commit()?;
    store.persist().map(drop)
}
