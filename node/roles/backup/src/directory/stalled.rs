//! Begins the base of a backup from views that may not advance: the log has no quorum, or they
//! cannot apply an entry.
//!
//! An ordinary copy takes the version of any view, and waits until the others reach it. Here the
//! version is the newest that every range has already.

use super::base::{Base, EVERYTHING};
use super::database::DatabaseError;
use beam_remote::copy::begin::take_checkpoint;
use beam_remote::copy::progress::Unfinished;
use beam_remote::copy::replicas::{hold_all, parts, usable};
use beam_remote::copy::target::CopyDestination;
use beam_remote::view::EncodedReplies;
use beam_remote::view::{Asking, View, Views};
use beam_wire::env::Env;
use beam_wire::message::tagged::Encoded;
use beam_wire::message::view::{ViewSave, ViewState};
use beam_wire::{LogIndex, Version};
use futures::StreamExt;
use futures::future::BoxFuture;
use std::cmp::Reverse;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::Instant;

/// By then every view that runs has reported its state.
const REPORTED_WITHIN: Duration = Duration::from_secs(2);
/// How long a view may take to write a verdict checkpoint.
const SAVE_WITHIN: Duration = Duration::from_secs(10);
/// The interval for checking whether views hold all ranges.
const PAUSE: Duration = Duration::from_millis(200);

/// The views that have applied an index.
#[derive(Clone)]
pub struct ViewsWith<V> {
    views: V,
    index: LogIndex,
    /// Whether views count that were restarted, and find no log to catch up with. They report that
    /// they bootstrap, but answer for the versions that they have.
    takes_restarted: bool,
}

impl<V: Clone> ViewsWith<V> {
    /// Returns the views that have applied an index, and that serve or drain.
    pub fn answering(views: &V, index: LogIndex) -> Self {
        ViewsWith { views: views.clone(), index, takes_restarted: false }
    }

    /// Also those that wait for the log after a restart.
    pub fn data(views: &V, index: LogIndex) -> Self {
        ViewsWith { views: views.clone(), index, takes_restarted: true }
    }
}

impl<V: Views> Views for ViewsWith<V> {
    fn table(&self) -> Arc<[View]> {
        let mut table = self.views.table().to_vec();
        table.retain(|view| view.status.applied >= self.index.max(LogIndex(1)));
        for view in table
            .iter_mut()
            .filter(|view| self.takes_restarted && view.status.state == ViewState::Booting)
        {
            Arc::make_mut(&mut view.status).state = ViewState::Draining;
        }
        table.into()
    }

    fn changed(&self) -> BoxFuture<'_, ()> {
        self.views.changed()
    }

    fn call_encoded(
        &self,
        view: &View,
        asking: Asking,
        request: Encoded,
        deadline: Instant,
    ) -> EncodedReplies {
        self.views.call_encoded(view, asking, request, deadline)
    }
}

/// Whether views that apply entries hold all facts and terms. Waits until they do, or all views
/// have reported.
pub async fn all_advance(env: &Env, views: &impl Views) -> bool {
    let until = env.now() + REPORTED_WITHIN;
    loop {
        let changed = views.changed();
        let mut advancing = usable(&views.table(), LogIndex(0));
        advancing.retain(|view| view.status.state == ViewState::Serving);
        if hold_all(&advancing, &EVERYTHING) {
            return true;
        }
        if env.timeout_at(until, changed).await.is_err() {
            return false;
        }
    }
}

/// The newest version at which views hold all facts and terms; none if they hold none within
/// `idle`.
pub async fn newest_version(env: &Env, views: &impl Views, idle: Duration) -> Option<Version> {
    let give_up = env.now() + idle;
    env.sleep(REPORTED_WITHIN.min(idle)).await;
    loop {
        let newest = newest_among(usable(&views.table(), LogIndex(0)));
        if newest.is_some() || env.now() >= give_up {
            return newest;
        }
        env.sleep(PAUSE).await;
    }
}

fn newest_among(views: Vec<View>) -> Option<Version> {
    let is_whole = |at: &Version| hold_all(&holding(&views, *at), &EVERYTHING);
    views.iter().filter_map(version_of).filter(is_whole).max()
}

fn version_of(view: &View) -> Option<Version> {
    Some(Version { epoch: view.status.epoch?, index: view.status.applied })
}

fn holding(views: &[View], at: Version) -> Vec<View> {
    let holds = |view: &&View| {
        view.status.epoch == Some(at.epoch)
            && (view.status.oldest..=view.status.applied).contains(&at.index)
    };
    views.iter().filter(holds).cloned().collect()
}

/// Copies a verdict checkpoint into a new base, and notes that the rest is to be copied at a
/// version. If the views advance after all, the version may become a later one.
pub async fn begin_at(
    env: &Env,
    views: &impl Views,
    base: &Base,
    at: Version,
) -> Result<(), DatabaseError> {
    let holders = holding(&usable(&views.table(), LogIndex(0)), at);
    // A view that is ahead may have a checkpoint that other ranges never reach.
    let mut sources: Vec<&View> = holders.iter().collect();
    sources.sort_by_key(|view| (view.status.applied, Reverse(view.status.checkpoint)));
    for source in sources {
        let mut saved = views.call(source, Asking::Copy, ViewSave, env.now() + SAVE_WITHIN);
        if let Ok(Some(Err(why))) = env.timeout(SAVE_WITHIN, saved.next()).await {
            tracing::info!(
                "{} writes no verdict checkpoint, so an older one is copied: {why}",
                source.node
            );
        }
        let checkpoint = match take_checkpoint(env, views, source, base).await? {
            Ok(checkpoint) => checkpoint,
            Err(why) => {
                tracing::warn!("taking a verdict checkpoint from {} failed: {why}", source.node);
                continue;
            }
        };
        let now = newest_among(usable(&views.table(), LogIndex(0)));
        if let Some(now) = now.filter(|now| now.epoch > at.epoch) {
            // The recovery may have given up entries that the checkpoint is made from.
            return Box::pin(begin_at(env, views, base, now)).await;
        }
        let Some(at) = now.filter(|now| now.epoch == at.epoch && now.index >= checkpoint.index)
        else {
            continue;
        };
        let ranges = EVERYTHING.iter().filter_map(|served| parts(*served, &holders)).flatten();
        return Ok(base.save_unfinished_copy(&Unfinished::new(at, ranges))?);
    }
    Err(DatabaseError::NoViews)
}

#[cfg(test)]
mod tests {
    use super::*;
    use beam_remote::testing::view;
    use beam_wire::env::sim::SimWorld;
    use beam_wire::message::view::CheckpointChunk;
    use beam_wire::{Epoch, Name, Range, Space};

    use std::sync::Mutex;

    /// A view that follows a recovery right after it has sent its first checkpoint.
    #[derive(Default)]
    struct Recovered {
        /// The epoch of each checkpoint that it has sent.
        sent: Mutex<Vec<Epoch>>,
    }

    impl Recovered {
        fn version(&self) -> Version {
            let epoch = if self.sent.lock().unwrap().is_empty() { Epoch(1) } else { Epoch(9) };
            Version { epoch, index: LogIndex(50) }
        }
    }

    impl Views for Recovered {
        fn table(&self) -> Arc<[View]> {
            let Version { epoch, index } = self.version();
            let mut view =
                view("a", &[(Space::Subject, Range::ALL), (Space::Term, Range::ALL)], index.0);
            view.set(|status| (status.epoch, status.checkpoint) = (Some(epoch), index));
            Arc::new([view])
        }

        fn changed(&self) -> BoxFuture<'_, ()> {
            Box::pin(std::future::pending())
        }

        fn call_encoded(
            &self,
            _: &View,
            _: Asking,
            request: Encoded,
            _: Instant,
        ) -> EncodedReplies {
            if request.kind != beam_wire::message::Kind::ViewCheckpoint {
                return futures::stream::empty().boxed();
            }
            let at = self.version();
            self.sent.lock().unwrap().push(at.epoch);
            let chunk = beam_wire::codec::encode(&CheckpointChunk { at, pieces: Vec::new() });
            futures::stream::iter([Ok(chunk.into())]).boxed()
        }
    }

    #[test]
    fn a_checkpoint_is_taken_again_after_a_recovery() {
        let (views, directory) = (Recovered::default(), tempfile::tempdir().unwrap());
        let base = Base::open(directory.path(), &Name::new("test").unwrap()).unwrap();
        SimWorld::run(1, async |world| {
            begin_at(&world.env("a"), &views, &base, views.version()).await.unwrap()
        });
        assert_eq!(base.manifest().unfinished.unwrap().at.epoch, Epoch(9));
        assert_eq!(*views.sent.lock().unwrap(), [Epoch(1), Epoch(9)]);
    }
}
