//! Copies all ranges of a view from its replicas, in all databases, as of one version.
//!
//! Ranges are copied from several views at once, those of the own datacenter first, whatever their
//! partitioning. The progress of each range is saved with the data. So a killed copy resumes, and
//! if a source fails, another one sends the rest. If the cluster is repartitioned meanwhile, the
//! missing ranges are split along the new boundaries. Counters and checksums are computed at the
//! end, from the copied data.

mod cuts;
mod databases;

pub use cuts::{Cuts, Fetched, ReceivedCut};

use super::begin::begin;
use super::error::{BootstrapError, COPY_WITHIN, NO_REPLICAS_MAX, PAUSE, SILENCE_MAX, silent};
use super::intervals::Intervals;
use super::progress::{Unfinished, Unit};
use super::received::Received;
use super::replicas::{holds, parts, tie_break, usable};
use super::target::{CopyDestination, wait_for_room};
use crate::view::{Asking, View, Views};
use beam_wire::database::DatabaseId;
use beam_wire::env::{Env, Size};
use beam_wire::message::database::InDatabase;
use beam_wire::message::view::{INTERVALS_MAX, Served, ViewCopy};
use beam_wire::{CallError, Code, LogIndex, Name, Version};
use futures::StreamExt;
use std::collections::{BTreeMap, BTreeSet};
use std::convert::Infallible;
use std::sync::{Mutex, MutexGuard};
use std::time::Duration;
use tokio::sync::Semaphore;
use tokio::time::Instant;

/// How often replicas are asked to keep the copied version readable. They may drop it once they
/// have applied a whole history since the last request, which takes much longer.
const KEEP_EVERY: Duration = Duration::from_secs(5);
/// With several databases, small writes share a save of the progress, which syncs the disk. A
/// killed copy repeats this much.
const SAVE_EVERY: Duration = Duration::from_secs(2);
/// Units that are copied at the same time: enough for all that a view holds of two partitionings,
/// and to use several sources at once. Each may take 16 MiB of memory, and is a subscriber of its
/// source's shared scan.
pub const UNITS_MAX: usize = 8;

/// A copy in progress.
pub struct Bootstrap<V, T> {
    env: Env,
    node: Name,
    views: V,
    target: T,
    /// The first entry that the log still has.
    first: LogIndex,
    /// Called with the number of records after each write.
    on_progress: Box<dyn Fn(u64) + Send + Sync>,
    state: Mutex<State>,
    /// One permit per unit that is being copied. Units that wait for a source have none.
    permits: Semaphore,
}

struct State {
    copy: Unfinished,
    /// How many units each view is sending.
    sending: BTreeMap<Name, u32>,
    /// The records that were written since the progress was saved.
    unsaved: usize,
    saved_at: Instant,
}

impl State {
    fn unit(&mut self, key: UnitKey) -> &mut Unit {
        &mut self.copy.units_of(key.database)[key.number]
    }
}

/// Names a unit by its place among those of its database.
#[derive(Clone, Copy)]
struct UnitKey {
    database: DatabaseId,
    number: usize,
}

/// The views that no longer have the version of one database, which their status does not show.
#[derive(Default)]
struct Refusals(BTreeSet<(Name, Vec<Served>)>);

impl Refusals {
    fn note(&mut self, view: &View, error: &CallError) {
        if matches!(error.code, Code::TooOld | Code::NoDatabase) {
            self.0.insert((view.node.clone(), view.status.serves.clone()));
        }
    }

    fn has(&self, view: &View) -> bool {
        self.0.iter().any(|(node, serves)| *node == view.node && *serves == view.status.serves)
    }
}

/// Where a unit can be copied from.
enum Source {
    /// This view holds all of it.
    View(View),
    /// No single view holds all of it, but several together do: the cluster was repartitioned.
    Parts(Vec<Served>),
    /// No view at the moment, except possibly for the one that has just failed.
    None,
}

impl<V: Views, T: CopyDestination> Bootstrap<V, T> {
    /// Resumes the unfinished copy of the target. If there is none, waits until there are replicas,
    /// and begins one. `first` is the first entry of the log, which must continue from the copied
    /// version; 0 if it is unknown.
    pub async fn begin(
        env: Env,
        node: Name,
        views: V,
        target: T,
        serves: &[Served],
        first: LogIndex,
    ) -> Result<Self, BootstrapError<T::Error>> {
        let copy = match target.unfinished_copy().map_err(BootstrapError::Storage)? {
            Some(copy) => copy,
            None => begin(&env, &node, &views, &target, serves, first).await?,
        };
        tracing::info!("copying version {} from replicas", copy.at);
        let state =
            Mutex::new(State { copy, sending: BTreeMap::new(), unsaved: 0, saved_at: env.now() });
        let permits = Semaphore::new(UNITS_MAX);
        let bootstrap = Bootstrap {
            env,
            node,
            views,
            target,
            first,
            on_progress: Box::new(drop),
            state,
            permits,
        };
        bootstrap.list_databases(serves).await?;
        Ok(bootstrap)
    }

    /// Calls `report` with the number of records after each write.
    pub fn on_progress(self, report: impl Fn(u64) + Send + Sync + 'static) -> Self {
        Bootstrap { on_progress: Box::new(report), ..self }
    }

    /// Copies all that is missing. Afterwards the target is as if it had applied the log up to the
    /// returned index.
    pub async fn finish(self) -> Result<LogIndex, BootstrapError<T::Error>> {
        self.while_readable(self.copy_databases()).await?;
        let Unfinished { at, oldest, .. } = self.state().copy.clone();
        let target = self.target.clone();
        self.env
            .blocking(move || target.finish_copy(at, oldest))
            .await
            .map_err(BootstrapError::Storage)?;
        Ok(at.index)
    }

    /// Does some work, and keeps the version readable meanwhile.
    async fn while_readable<R>(&self, work: impl Future<Output = R>) -> R {
        tokio::select! {
            biased;
            outcome = work => outcome,
            never = self.keep_readable() => match never {},
        }
    }

    /// Asks all views that can read the version to keep it readable. This includes those that send
    /// nothing now: they may be needed if a source fails.
    async fn keep_readable(&self) -> Infallible {
        let at = self.state().copy.at;
        loop {
            // Keeping a version takes disk space on the replicas. They need not do so while this
            // copy waits for disk space.
            let replicas = if self.target.has_room() { self.readable(at) } else { Vec::new() };
            let held = replicas
                .iter()
                .flat_map(|view| view.status.serves.iter().map(move |served| (view, served)));
            let asked = held.map(|(view, served)| async move {
                let request =
                    ViewCopy { at, space: served.space, range: served.range, wanted: Vec::new() };
                let mut nothing =
                    self.views.call(view, Asking::Copy, request, self.env.now() + KEEP_EVERY);
                if let Ok(Some(Err(why))) = self.env.timeout(KEEP_EVERY, nothing.next()).await {
                    tracing::debug!("{} may not keep version {at} readable: {why}", view.node);
                }
            });
            futures::future::join_all(asked).await;
            self.env.sleep(KEEP_EVERY).await;
        }
    }

    /// Views that can read a version, and can be copied from.
    fn readable(&self, at: Version) -> Vec<View> {
        let can_read =
            |view: &View| view.status.epoch == Some(at.epoch) && view.status.oldest <= at.index;
        usable(&self.views.table(), self.first).into_iter().filter(can_read).collect()
    }

    /// Copies one unit, from one source after the other, until it is complete or was split.
    async fn copy(&self, key: UnitKey) -> Result<(), BootstrapError<T::Error>> {
        let (mut failed, mut no_replicas_since) = (None::<Name>, None);
        let mut refusals = Refusals::default();
        let at = self.state().copy.at;
        loop {
            let Unit { served, missing } = self.state().unit(key).clone();
            if missing.is_empty() {
                return Ok(());
            }
            let permit = self.permits.acquire().await.expect("it is never closed");
            let source = match self.source(at, served, failed.as_ref(), &refusals)? {
                Source::View(source) => source,
                Source::Parts(parts) => {
                    self.split(key, parts);
                    return Ok(());
                }
                Source::None => {
                    drop(permit);
                    // The view that failed may be the only one that holds this, so it is asked
                    // again after the pause.
                    failed = None;
                    if self.env.now() - *no_replicas_since.get_or_insert(self.env.now())
                        >= NO_REPLICAS_MAX
                    {
                        return Err(BootstrapError::NoReplicas);
                    }
                    let _ = self.env.timeout(PAUSE, self.views.changed()).await;
                    continue;
                }
            };
            no_replicas_since = None;
            let sending = Sending::of(&self.state, &source.node);
            let copied = self.copy_from(&source, key, at, served, &missing).await?;
            drop((sending, permit));
            let got_nothing = self.state().unit(key).missing == missing;
            if let Err(why) = &copied {
                tracing::info!(
                    "copying {} {} from {} failed: {why}",
                    served.space,
                    served.range,
                    source.node
                );
                refusals.note(&source, why);
            }
            if copied.is_err() || got_nothing {
                failed = Some(source.node.clone());
            }
            if got_nothing {
                self.env.sleep(PAUSE).await;
            }
        }
    }

    /// Copies from one source. The outer error is the target's, the inner one the source's.
    async fn copy_from(
        &self,
        source: &View,
        key: UnitKey,
        at: Version,
        served: Served,
        missing: &Intervals,
    ) -> Result<Result<(), CallError>, BootstrapError<T::Error>> {
        let wanted = missing.as_slice().iter().take(INTERVALS_MAX).cloned().collect();
        let request = InDatabase::new(
            key.database,
            ViewCopy { at, space: served.space, range: served.range, wanted },
        );
        let mut chunks =
            self.views.call(source, Asking::Copy, request, self.env.now() + COPY_WITHIN);
        let mut received = Received::default();
        loop {
            let chunk = match self.env.timeout(SILENCE_MAX, chunks.next()).await {
                Ok(Some(Ok(chunk))) => chunk,
                Ok(None) => return self.write(source, key, received.take_complete()).await.map(Ok),
                ended => {
                    self.write(source, key, received.take_complete()).await?;
                    return Ok(Err(ended
                        .ok()
                        .flatten()
                        .and_then(Result::err)
                        .unwrap_or_else(silent)));
                }
            };
            if let Err(invalid) = received.add(chunk, at.index, served) {
                return Ok(Err(invalid.into()));
            }
            if received.is_enough(self.env.sizes()) {
                self.write(source, key, received.take_complete()).await?;
            }
        }
    }

    /// Writes the received records, then notes that they are no longer missing.
    async fn write(
        &self,
        source: &View,
        key: UnitKey,
        received: Received,
    ) -> Result<(), BootstrapError<T::Error>> {
        let Received { facts, terms, done, oldest, .. } = received;
        let space = self.state().unit(key).served.space;
        let records = facts.len() + terms.len();
        // The history of one database may be shorter than that of the cluster.
        let has_several = self.state().copy.others().is_some();
        let oldest_of_all = if has_several { oldest.min(source.status.oldest) } else { oldest };

        wait_for_room(&self.env, || self.target.has_room()).await;
        self.target.ready().await;
        let target = self.target.for_database(key.database);
        let put = move || {
            if oldest > oldest_of_all {
                target.put_oldest(oldest)?;
            }
            target.put(space, &facts, terms)
        };
        self.env.blocking_aside(put).await.map_err(BootstrapError::Storage)?;
        (self.on_progress)(records as u64);

        let copy = {
            let mut state = self.state();
            state.copy.oldest = state.copy.oldest.max(oldest_of_all);
            done.iter().for_each(|interval| state.unit(key).missing.remove(interval));
            state.unsaved += records;
            let is_due = state.unsaved >= self.env.sizes().get(Size::CopyWriteRecords)
                || self.env.now() >= state.saved_at + SAVE_EVERY;
            if has_several && !is_due {
                return Ok(());
            }
            (state.unsaved, state.saved_at) = (0, self.env.now());
            state.copy.clone()
        };
        let target = self.target.clone();
        self.env
            .blocking(move || target.save_unfinished_copy(&copy))
            .await
            .map_err(BootstrapError::Storage)
    }

    /// Chooses the source of a unit. Of the views that hold it, another view of this node comes
    /// first, then those of the own datacenter, then the one that sends the fewest units. Ties are
    /// broken by a hash that depends on the copying node, but not on the unit. So views that start
    /// together do not all copy from the same source, which may have undetected damage.
    fn source(
        &self,
        at: Version,
        served: Served,
        failed: Option<&Name>,
        refusals: &Refusals,
    ) -> Result<Source, BootstrapError<T::Error>> {
        let mut readable = self.readable(at);
        readable.retain(|view| !refusals.has(view));
        let holders: Vec<&View> = readable.iter().filter(|view| holds(view, served)).collect();
        if holders.is_empty() {
            return match parts(served, &readable) {
                Some(parts) => Ok(Source::Parts(parts)),
                None if parts(served, &usable(&self.views.table(), self.first)).is_some() => {
                    Err(BootstrapError::TooOld { at })
                }
                None => Ok(Source::None),
            };
        }
        let source = self.best(holders.into_iter().filter(|view| Some(&view.node) != failed));
        Ok(source.map_or(Source::None, |view| Source::View(view.clone())))
    }

    fn best<'v>(&self, holders: impl Iterator<Item = &'v View>) -> Option<&'v View> {
        let state = self.state();
        holders.min_by_key(|view| {
            let sending = state.sending.get(&view.node).copied().unwrap_or_default();
            (view.node != self.node, !view.home, sending, tie_break(&self.node, &view.node))
        })
    }

    /// Replaces a unit that no single view holds any more by parts that are each held by one. Each
    /// part gets the unit's missing keys.
    fn split(&self, key: UnitKey, parts: Vec<Served>) {
        let mut state = self.state();
        let missing = std::mem::take(&mut state.unit(key).missing);
        let units = state.copy.units_of(key.database);
        units.extend(parts.into_iter().map(|served| Unit { served, missing: missing.clone() }));
    }

    fn state(&self) -> MutexGuard<'_, State> {
        lock(&self.state)
    }
}

fn lock(state: &Mutex<State>) -> MutexGuard<'_, State> {
    state.lock().expect("nothing panics while it holds this")
}

/// Counts a unit that a view sends, until it is dropped.
struct Sending<'a> {
    state: &'a Mutex<State>,
    node: Name,
}

impl<'a> Sending<'a> {
    fn of(state: &'a Mutex<State>, node: &Name) -> Sending<'a> {
        *lock(state).sending.entry(node.clone()).or_default() += 1;
        Sending { state, node: node.clone() }
    }
}

impl Drop for Sending<'_> {
    fn drop(&mut self) {
        if let Some(count) = lock(self.state).sending.get_mut(&self.node) {
            *count -= 1;
        }
    }
}
