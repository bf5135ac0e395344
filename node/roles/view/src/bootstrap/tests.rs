//! Copies from views of any partitioning that come and go, against the model.

use super::shared_scan::{SharedScan, Subscription};
use super::slice::Wanted;
use crate::StoreTarget;
use crate::apply::{Applied, Applier};
use crate::lookup::read_term;
use crate::refusal::Refusal;
use crate::status::SharedStatus;
use crate::tests::model;
use crate::tests::model::Model;
use crate::tests::{all, apply_options, check_checksums, compare, open_with, run, settle};
use crate::verdicts::checkpoint;
use beam_remote::copy::error::BootstrapError;
use beam_remote::copy::intervals::Intervals;
use beam_remote::copy::receive::{Bootstrap, UNITS_MAX};
use beam_remote::copy::replicas;
use beam_remote::copy::target::CopyDestination;
use beam_remote::testing::view;
use beam_remote::view::EncodedReplies;
use beam_remote::view::{Asking, View, Views};
use beam_store::{Store, StoreOptions};
use beam_wire::codec::encode;
use beam_wire::env::Env;
use beam_wire::env::Sizes;
use beam_wire::env::sim::SimWorld;
use beam_wire::message::Kind;
use beam_wire::message::database::{Databases, InDatabase, ViewDatabases};
use beam_wire::message::log::Entry;
use beam_wire::message::request::CheckpointRequest;
use beam_wire::message::tagged::Encoded;
use beam_wire::message::view::{
    CheckpointChunk, CopyChunk, FileBlock, KeyInterval, Served, ViewBlock, ViewCopy, ViewState,
};
use beam_wire::{CallError, Code, DatabaseId, LogIndex, Name, Range, Space, TermId};
use bytes::Bytes;
use futures::future::BoxFuture;
use futures::stream::{self, BoxStream, StreamExt};
use proptest::prelude::*;
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use std::path::Path;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

mod cut;
mod databases;
mod image;
mod rollback;

/// A view from which others copy.
struct Source {
    view: View,
    store: Store,
    scan: SharedScan,
    _directory: tempfile::TempDir,
    /// At random, one in this many chunks is an error instead, which ends the call.
    fails_one_in: u32,
    chance: Arc<Mutex<StdRng>>,
    sent: Arc<AtomicUsize>,
    /// Whether it replaces the first views when the cluster is repartitioned.
    is_new: bool,
}

impl Source {
    /// A view that has applied `applied` entries.
    fn new(
        env: &Env,
        name: String,
        serves: Vec<Served>,
        entries: &[Entry],
        applied: u64,
        fails_one_in: u32,
    ) -> Source {
        let directory = tempfile::tempdir().unwrap();
        let (store, mut applier) = open_with(directory.path(), &serves, 7, u64::MAX);
        while applier.next().0 <= applied {
            let until = (applier.next().0 + 9).min(applied);
            applier.apply(&run(entries, applier.next(), until)).unwrap();
            store.merge_all(false).unwrap();
        }
        let status = Arc::new(SharedStatus::new(serves, Applied::default()));
        status.set_applied(applier.applied());
        status.set_state(ViewState::Serving);
        let mut view = view(&name, &[], applied);
        view.status = Arc::new(status.reply());
        let scan = SharedScan::new(env.clone(), store.clone(), status, None);
        let sent = Arc::default();
        let chance = Arc::new(Mutex::new(StdRng::seed_from_u64(env.random_u64())));
        Source {
            view,
            store,
            scan,
            _directory: directory,
            fails_one_in,
            chance,
            sent,
            is_new: false,
        }
    }

    fn pieces(&self) -> Vec<(Bytes, Bytes)> {
        self.store.snapshot().checkpoint_pieces(&[]).chunk(usize::MAX).unwrap()
    }

    fn chunks(&self, request: &Encoded) -> BoxStream<'static, Vec<u8>> {
        if request.kind == Kind::ViewCopy {
            let InDatabase { request: ViewCopy { at, space, range, wanted }, database } =
                request.decode().unwrap();
            assert!(
                self.view.status.applied >= at.index && self.view.status.epoch == Some(at.epoch)
            );
            let database = database.map_or(DatabaseId::DEFAULT, |database| database.id().unwrap());
            let keys = Intervals::checked(wanted).unwrap();
            let subscription =
                self.scan.subscribe(database, space, Wanted { at: at.index, range, keys });
            let chunks = stream::unfold(subscription, |mut subscription| async move {
                Some((subscription.next().await.unwrap()?, subscription))
            });
            return chunks.flat_map(stream::iter).map(|chunk| encode(&chunk)).boxed();
        }
        if request.kind == Kind::ViewDatabases {
            let (snapshot, at) =
                (self.store.snapshot(), request.decode::<ViewDatabases>().unwrap().at.index);
            let catalog = snapshot.catalog().as_of(at);
            let written = catalog.all().map(|database| (database.id, at)).collect();
            let reply =
                Databases { catalog, written, oldest: snapshot.shortened_histories().collect() };
            return stream::iter([encode(&reply)]).boxed();
        }
        if request.kind == Kind::ViewImage {
            let chunks = super::image::chunks_of(&self.store.saved_snapshot().unwrap()).unwrap();
            return stream::iter(chunks).map(|chunk| encode(&chunk)).boxed();
        }
        if request.kind == Kind::ViewBlock {
            let ViewBlock { file, block, .. } = &request.decode().unwrap();
            let file = self.store.snapshot().files().find(|found| found.id() == file).cloned();
            let block =
                file.map(|file| FileBlock { bytes: file.block(*block as usize).unwrap().into() });
            return stream::iter(block.map(|block| encode(&block))).boxed();
        }
        let at = checkpoint::version(&self.store.snapshot()).unwrap().unwrap();
        let pieces = match request.decode::<CheckpointRequest>().unwrap().options.is_packed {
            true => self.store.snapshot().checkpoint_pieces(&[]).packed_chunk(usize::MAX).unwrap(),
            false => self.pieces(),
        };
        let chunks: Vec<_> = pieces.chunks(2).map(|pieces| pieces.to_vec()).collect();
        let chunk = move |pieces| encode(&CheckpointChunk { at, pieces });
        stream::iter(chunks).map(chunk).boxed()
    }
}

/// All views of the cluster.
#[derive(Clone)]
struct Cluster {
    env: Env,
    sources: Arc<Vec<Source>>,
    /// After this many chunks no view sends anything, until the copying view is killed.
    left: Arc<AtomicUsize>,
    /// After this many chunks of facts and terms the cluster is repartitioned: all views are
    /// replaced by others.
    until_repartition: Arc<AtomicUsize>,
    /// The number of copies in progress, and the maximum so far.
    copying: Arc<(AtomicUsize, AtomicUsize)>,
}

impl Cluster {
    fn new(env: &Env, sources: Vec<Source>) -> Cluster {
        let left = Arc::new(AtomicUsize::new(usize::MAX));
        let until_repartition = Arc::new(AtomicUsize::new(usize::MAX));
        Cluster {
            env: env.clone(),
            sources: Arc::new(sources),
            left,
            until_repartition,
            copying: Arc::default(),
        }
    }

    fn is_repartitioned(&self) -> bool {
        self.until_repartition.load(Ordering::Relaxed) == 0
    }
}

/// Counts down to zero. Returns false if it was zero already.
fn count_down(left: &AtomicUsize) -> bool {
    left.try_update(Ordering::Relaxed, Ordering::Relaxed, |left| left.checked_sub(1)).is_ok()
}

/// Counts a copy until it is dropped.
struct Copying(Arc<(AtomicUsize, AtomicUsize)>);

impl Copying {
    fn of(cluster: &Cluster) -> Copying {
        let copying = cluster.copying.clone();
        let now = copying.0.fetch_add(1, Ordering::Relaxed) + 1;
        copying.1.fetch_max(now, Ordering::Relaxed);
        Copying(copying)
    }
}

impl Drop for Copying {
    fn drop(&mut self) {
        self.0.0.fetch_sub(1, Ordering::Relaxed);
    }
}

impl Views for Cluster {
    fn table(&self) -> Arc<[View]> {
        let is_there = |source: &&Source| source.is_new == self.is_repartitioned();
        self.sources.iter().filter(is_there).map(|source| source.view.clone()).collect()
    }

    fn changed(&self) -> BoxFuture<'_, ()> {
        Box::pin(std::future::pending())
    }

    fn call_encoded(
        &self,
        view: &View,
        _: Asking,
        request: Encoded,
        _: tokio::time::Instant,
    ) -> EncodedReplies {
        let source = self.sources.iter().find(|source| source.view.node == view.node).unwrap();
        let (sent, chance, cluster) = (source.sent.clone(), source.chance.clone(), self.clone());
        let (one_in, is_new) = (source.fails_one_in, source.is_new);
        // A request for nothing only keeps the version readable.
        let copies = request.kind == Kind::ViewCopy
            && !request.decode::<InDatabase<ViewCopy>>().unwrap().request.wanted.is_empty();
        let copying = copies.then(|| Copying::of(self));
        let replies = source.chunks(&request).then(move |chunk| {
            let _copying = &copying;
            let silent = !count_down(&cluster.left);
            if request.kind == Kind::ViewCopy {
                count_down(&cluster.until_repartition);
            }
            let is_gone = is_new != cluster.is_repartitioned();
            // A checkpoint is copied completely or not at all, so only the first piece of the first
            // one is lost.
            let number = sent.fetch_add(1, Ordering::Relaxed) + 1;
            let fails = is_gone
                || if matches!(request.kind, Kind::ViewCopy | Kind::ViewBlock) {
                    one_in < u32::MAX && chance.lock().unwrap().random_ratio(1, one_in)
                } else {
                    number == 1 && request.kind == Kind::ViewCheckpoint
                };
            async move {
                if silent {
                    std::future::pending::<()>().await;
                }
                if fails {
                    Err(CallError::elsewhere(Code::Disconnected, "it died"))
                } else {
                    Ok(chunk.into())
                }
            }
        });
        // A failed call ends.
        let ends = replies.scan(false, |over, reply| {
            let last = std::mem::replace(over, reply.is_err());
            std::future::ready((!last).then_some(reply))
        });
        ends.boxed()
    }
}

/// Runs a story on virtual time, with tiny sizes.
fn simulate<F: Future>(seed: u64, story: impl FnOnce(Env) -> F) -> F::Output {
    SimWorld::run(seed, |world| story(world.with_sizes(Sizes::tiny()).env("views")))
}

fn opened(directory: &Path, serves: &[Served]) -> Store {
    Store::open(directory, &model::cluster(), serves, &StoreOptions::tiny()).unwrap()
}

/// Copies until everything is there. The copying view is killed several times.
async fn copy(
    cluster: &Cluster,
    directory: &Path,
    serves: &[Served],
    chance: &mut StdRng,
) -> (Store, Applier, u32) {
    let mut kills = 0;
    loop {
        let store = opened(directory, serves);
        cluster.left.store(chance.random_range(1..40), Ordering::Relaxed);
        if kills > 6 {
            cluster.left.store(usize::MAX, Ordering::Relaxed);
        }
        let env = cluster.env.clone();
        let begun = Bootstrap::begin(
            env.clone(),
            "me".parse().unwrap(),
            cluster.clone(),
            StoreTarget(store),
            serves,
            LogIndex(0),
        );
        let copied =
            env.timeout(Duration::from_secs(10), async { begun.await?.finish().await }).await;
        match copied {
            Ok(copied) => {
                copied.unwrap();
                let (store, applier) = open_with(directory, serves, 7, u64::MAX);
                return (store, applier, kills);
            }
            Err(_) => kills += 1,
        }
        assert!(kills < 12, "the copy never ends");
    }
}

fn terms(store: &Store) -> Vec<(TermId, Bytes)> {
    store
        .snapshot()
        .terms_in(KeyInterval { from: Bytes::new(), to: None })
        .unwrap()
        .map(Result::unwrap)
        .collect()
}

fn state(applier: &Applier) -> (Vec<Vec<u8>>, Vec<(LogIndex, beam_wire::TransactionId)>) {
    let slots = applier.verdicts().history();
    let chunks = (0..slots.chunks()).map(|chunk| slots.chunk(chunk).to_vec()).collect();
    (chunks, applier.verdicts().committed_after(LogIndex(0)).copied().collect())
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 8, ..ProptestConfig::default() })]

    #[test]
    fn a_copy_equals_a_view_that_read_the_log(
        seed: u64, length in 40usize..160, partitions in 1u32..4, own in 1u32..5
    ) {
        // In a few histories the genesis comes late: those have nothing to copy.
        let _ = equals_a_view_that_read_the_log(seed, length, [partitions; 2], own);
    }
}

#[test]
fn from_four_to_five_partitions_and_from_five_to_three() {
    for (seed, partitions, own) in [(1, 4, 5), (2, 5, 3), (4, 5, 4), (5, 3, 5)] {
        assert!(
            equals_a_view_that_read_the_log(seed, 120, [partitions; 2], own),
            "seed {seed} has nothing to copy"
        );
    }
}

/// A source sends the parts that it has by then. A restore or a recovery may give their entries up
/// before the copy has read them.
#[test]
fn a_copy_keeps_no_parts_of_later_entries() {
    const LENGTH: u64 = 60;
    let serves = all(Range::ALL);
    let with_later_part = |seed| {
        let (model, of_source) =
            (Model::random_with_bulks(seed, LENGTH as usize), tempfile::tempdir().unwrap());
        let (source, mut applier) = open_with(of_source.path(), &serves, u64::MAX, u64::MAX);
        applier.apply(&run(&model.entries, LogIndex(1), LENGTH)).unwrap();
        let at = checkpoint::version(&source.snapshot()).unwrap()?;
        let pieces = source.snapshot().checkpoint_pieces(&[]).chunk(usize::MAX).unwrap();
        pieces
            .iter()
            .any(|(key, _)| checkpoint::is_part_after(key, at.index))
            .then_some((model, at, pieces))
    };
    let (model, at, pieces) =
        (1..100).find_map(with_later_part).expect("a history ends with a part");

    let directory = tempfile::tempdir().unwrap();
    let store = opened(directory.path(), &serves);
    store.put_checkpoint(&pieces).unwrap();
    StoreTarget(store.clone()).finish_copy(at, LogIndex(0)).unwrap();

    let mut restored = model.entries[..at.index.0 as usize].to_vec();
    restored.push(model::begin(at.epoch.0 + 1, at.index.0));
    restored.resize(LENGTH as usize, Entry::Skip);
    let mut applier = Applier::open(store.clone(), apply_options(1, u64::MAX)).unwrap();
    applier.apply(&run(&restored, applier.next(), LENGTH)).unwrap();
    let (saved, _) = checkpoint::load(&store.snapshot()).unwrap();
    assert_eq!((saved.judged(), saved.hash()), (LogIndex(LENGTH), applier.verdicts().hash()));
}

/// After a repartition, no view holds all of a unit whose copy had begun. Its missing keys come
/// from several views.
#[test]
fn a_copy_continues_when_the_cluster_is_repartitioned() {
    for (seed, partitions, own) in [(1, [4, 5], 1), (2, [5, 3], 2)] {
        assert!(
            equals_a_view_that_read_the_log(seed, 120, partitions, own),
            "seed {seed} has nothing to copy"
        );
    }
}

/// Copies from a cluster that is repartitioned meanwhile, from one number of partitions to another.
/// Each partition has two views, at different positions in the log. Now and then calls fail and the
/// copying view is killed. The copy must equal a view that has read the whole log: every version,
/// every count, every verdict. Returns false if the genesis comes so late that there is nothing to
/// copy.
#[must_use]
fn equals_a_view_that_read_the_log(
    seed: u64,
    length: usize,
    partitions: [u32; 2],
    own: u32,
) -> bool {
    let model = Model::random_with_bulks(seed, length);
    let Some(genesis) = model.genesis_at().filter(|genesis| *genesis < 20) else { return false };
    simulate(seed, |env| async move {
        let mut chance = StdRng::seed_from_u64(seed ^ 3);
        let least = chance.random_range(20..length as u64);
        let mut sources = Vec::new();
        let parts =
            |is_new: bool| (0..partitions[usize::from(is_new)]).map(move |part| (is_new, part));
        for (is_new, part) in
            parts(false).chain(parts(true).filter(|_| partitions[0] != partitions[1]))
        {
            for instance in 0..2 {
                let applied =
                    if instance == 0 { least } else { chance.random_range(least..=length as u64) };
                let name = format!("{}{part}{instance}", if is_new { "new" } else { "v" });
                let serves = all(Range::partition(part, partitions[usize::from(is_new)]));
                let fails_one_in = chance.random_range(2..9);
                let mut source =
                    Source::new(&env, name, serves, &model.entries, applied, fails_one_in);
                // The version comes from a view of the own datacenter. When that fails, the other
                // one is asked, which may have applied more.
                source.view.home = instance == 0;
                source.is_new = is_new;
                sources.push(source);
            }
        }
        let cluster = Cluster::new(&env, sources);
        if partitions[0] != partitions[1] {
            cluster.until_repartition.store(chance.random_range(1..9), Ordering::Relaxed);
        }
        let serves = all(Range::partition(chance.random_range(0..own), own));
        let directory = tempfile::tempdir().unwrap();
        let (store, mut applier, kills) =
            copy(&cluster, directory.path(), &serves, &mut chance).await;
        assert_eq!(applier.applied().progress.applied, LogIndex(least), "after {kills} kills");
        assert_eq!(
            cluster.is_repartitioned(),
            partitions[0] != partitions[1],
            "the copy was finished before"
        );
        assert!(store.awaits_comparison(), "the copy has not been compared yet");
        applier.apply(&run(&model.entries, applier.next(), length as u64)).unwrap();

        let control = tempfile::tempdir().unwrap();
        let (whole, mut reader) = open_with(control.path(), &serves, 7, u64::MAX);
        reader.apply(&run(&model.entries, LogIndex(1), length as u64)).unwrap();
        settle(&mut applier);
        settle(&mut reader);
        assert_eq!(applier.applied().progress, reader.applied().progress);
        assert_eq!(state(&applier), state(&reader));
        let checksums = |applier: &Applier| {
            applier.shared().checksums().as_of(LogIndex(length as u64)).unwrap()
        };
        assert_eq!(checksums(&applier).verdicts, checksums(&reader).verdicts);
        // Each view decides by itself which objects are frequent.
        if whole.progress().frequent == store.progress().frequent {
            assert_eq!(checksums(&applier).ranges, checksums(&reader).ranges);
        }
        check_checksums(&model, &store, &applier);
        for index in genesis..=length as u64 {
            compare(&model, &store, &applier, &serves, index, &mut chance);
        }
        store.merge_all(true).unwrap();
        let ids = model.versions.iter().flatten().flat_map(|f| [f.subject, f.predicate, f.object]);
        for id in ids.filter(|id| store.held().contains(Space::Term, id.point())) {
            let term = |store: &Store| read_term(&store.snapshot(), &id).unwrap();
            assert_eq!(term(&store), term(&whole));
        }
    });
    true
}

/// Only a few of many units are copied at the same time, and in the end all of them are complete.
#[test]
fn few_units_are_copied_at_once() {
    let model = Model::random(5, 150);
    simulate(5, |env| async move {
        let of = |part| {
            Source::new(
                &env,
                format!("v{part}"),
                all(Range::partition(part, 12)),
                &model.entries,
                150,
                u32::MAX,
            )
        };
        let cluster = Cluster::new(&env, (0..12).map(of).collect());
        let directory = tempfile::tempdir().unwrap();
        let (_store, applier, _) =
            copy(&cluster, directory.path(), &all(Range::ALL), &mut StdRng::seed_from_u64(5)).await;
        assert_eq!(applier.applied().progress.facts, model.versions[150].len() as u64);
        assert_eq!(cluster.copying.1.load(Ordering::Relaxed), UNITS_MAX);
    });
}

/// The log was truncated beyond what the views of the own datacenter have applied: they answer, but
/// the log does not continue from their position.
#[test]
fn a_view_that_cannot_follow_the_log_is_not_copied_from() {
    let model = Model::random(5, 150);
    simulate(5, |env| async move {
        let source = |name: &str, applied| {
            Source::new(&env, name.into(), all(Range::ALL), &model.entries, applied, u32::MAX)
        };
        let mut sources = vec![source("near", 100), source("far", 150)];
        sources[1].view.home = false;
        let cluster = Cluster::new(&env, sources);
        let copied = async |first| {
            let directory = tempfile::tempdir().unwrap();
            let serves = all(Range::ALL);
            let store = opened(directory.path(), &serves);
            let me = "me".parse().unwrap();
            let begun = Bootstrap::begin(
                env.clone(),
                me,
                cluster.clone(),
                StoreTarget(store),
                &serves,
                LogIndex(first),
            );
            match begun.await {
                Ok(bootstrap) => Some(bootstrap.finish().await.unwrap()),
                Err(error) => {
                    assert!(matches!(error, BootstrapError::NoReplicas), "{error}");
                    None
                }
            }
        };
        assert_eq!(copied(90).await, Some(LogIndex(100)), "the log continues from the near view");
        assert_eq!(
            copied(120).await,
            Some(LogIndex(150)),
            "the near view has fallen too far behind"
        );
        assert_eq!(copied(152).await, None, "both have");
    });
}

/// A view that could also read the log copies only if that is faster.
#[test]
fn replicas_that_are_far_ahead_are_worth_copying() {
    let model = Model::random(5, 150);
    simulate(5, |env| async move {
        let half = all(Range::partition(0, 2));
        let one = Cluster::new(
            &env,
            vec![Source::new(&env, "one".into(), half.clone(), &model.entries, 100, u32::MAX)],
        );
        let worth = |range, entries| replicas::are_ahead(&one.table(), &all(range), entries);
        assert!(worth(Range::partition(0, 2), 99) && worth(Range::partition(1, 4), 99));
        assert!(!worth(Range::partition(0, 2), 100), "reading the log is as fast");
        assert!(
            !worth(Range::partition(1, 2), 99) && !worth(Range::ALL, 99),
            "no view holds the rest"
        );
    });
}

/// The only view that holds what is copied was removed.
#[test]
fn a_copy_does_not_wait_for_ever_for_removed_replicas() {
    let model = Model::random(5, 150);
    simulate(5, |env| async move {
        let source =
            Source::new(&env, "one".into(), all(Range::ALL), &model.entries, 100, u32::MAX);
        let (present, removed) = (Cluster::new(&env, vec![source]), Cluster::new(&env, vec![]));
        let directory = tempfile::tempdir().unwrap();
        let serves = all(Range::ALL);
        let store = opened(directory.path(), &serves);
        let me: Name = "me".parse().unwrap();
        let begin = |views: &Cluster| {
            Bootstrap::begin(
                env.clone(),
                me.clone(),
                views.clone(),
                StoreTarget(store.clone()),
                &serves,
                LogIndex(1),
            )
        };
        drop(begin(&present).await.unwrap());
        let copied = async { begin(&removed).await?.finish().await }.await;
        assert!(matches!(copied, Err(BootstrapError::NoReplicas)), "{copied:?}");
        begin(&present).await.unwrap().finish().await.unwrap();
    });
}

/// A view of everything that has applied a random log of this length, and never fails.
fn whole_source(env: &Env, length: usize) -> Source {
    Source::new(
        env,
        "v".into(),
        all(Range::ALL),
        &Model::random(5, length).entries,
        length as u64,
        u32::MAX,
    )
}

/// Subscribes to all facts, as of an entry.
fn subscribe(source: &Source, at: u64) -> Subscription {
    let wanted = Wanted { at: LogIndex(at), range: Range::ALL, keys: Intervals::all() };
    source.scan.subscribe(DatabaseId::DEFAULT, Space::Subject, wanted)
}

fn facts(chunks: &[CopyChunk]) -> usize {
    chunks.iter().map(|chunk| chunk.facts.len()).sum()
}

/// Receives everything. Returns how many facts came.
async fn receive_all(mut subscription: Subscription) -> usize {
    let mut found = 0;
    while let Some(chunks) = subscription.next().await.unwrap() {
        found += facts(&chunks);
    }
    found
}

/// A later subscriber joins the running scan. Only the slices that it has missed are read again.
#[test]
fn one_scan_serves_subscribers_that_come_at_different_times() {
    simulate(5, |env| async move {
        let source = whole_source(&env, 900);
        let alone = receive_all(subscribe(&source, 900)).await;
        let of_one = source.scan.slices();
        assert!(of_one >= 20, "{of_one} slices are too few to join in the middle");

        // Each of the four joins after the earlier ones have received some slices.
        let (mut subscriptions, mut found) = (Vec::new(), vec![0; 4]);
        while subscriptions.len() < 4 || subscriptions.iter().any(Option::is_some) {
            if subscriptions.len() < 4 {
                subscriptions.push(Some(subscribe(&source, 900)));
            }
            for (subscription, found) in subscriptions.iter_mut().zip(&mut found) {
                if let Some(open) = subscription {
                    match open.next().await.unwrap() {
                        Some(chunks) => *found += facts(&chunks),
                        None => *subscription = None,
                    }
                }
            }
        }
        assert_eq!(found, vec![alone; 4], "each gets all facts");
        let of_four = source.scan.slices() - of_one;
        assert!(of_four <= 2 * of_one, "{of_four} slices for four, {of_one} for one");
    });
}

/// Facts that no subscriber wants are skipped, unless that would be nearly all. What is read
/// counts, whether or not it is sent.
#[test]
fn reading_is_rate_limited_however_little_is_sent() {
    simulate(5, |env| async move {
        let source = whole_source(&env, 900);
        let status = Arc::new(SharedStatus::new(all(Range::ALL), Applied::default()));
        let scan = SharedScan::new(env.clone(), source.store.clone(), status, Some(1000));
        let mut took = Vec::new();
        let hundredth = Range::partition(0, 100);
        for range in [Range::ALL, hundredth, Range::partition(0, 5)] {
            let began = env.now();
            let wanted = Wanted { at: LogIndex(900), range, keys: Intervals::all() };
            let received =
                receive_all(scan.subscribe(DatabaseId::DEFAULT, Space::Subject, wanted)).await;
            assert!(received > 0 || range == hundredth, "nothing was sent of {range:?}");
            took.push(env.now() - began);
        }
        assert!(took[0] > Duration::from_secs(5), "there is little to read: {took:?}");
        // What is sent counts about 1.4 times as much as what is only read.
        assert!(took[1] > took[0].mul_f64(0.6) && took[2] < took[0].mul_f64(0.8), "{took:?}");
    });
}

/// A subscriber that receives nothing does not delay the others, and gets everything later.
#[test]
fn a_slow_subscriber_delays_no_other() {
    simulate(5, |env| async move {
        let source = whole_source(&env, 150);
        let slow = subscribe(&source, 150);
        let mut facts = Vec::new();
        for _ in 0..3 {
            facts.push(receive_all(subscribe(&source, 150)).await);
        }
        let found = receive_all(slow).await;
        assert!(found > 0 && facts.iter().all(|count| *count == found), "{found}, {facts:?}");
    });
}

/// Subscribers get an error when the task of the scan panics, and the next one starts it again.
#[test]
fn a_scan_that_panicked_starts_again() {
    simulate(5, |env| async move {
        let source = whole_source(&env, 150);
        let mut first = subscribe(&source, 150);
        source.scan.abort(Space::Subject);
        assert!(matches!(first.next().await, Err(Refusal::ScanAborted)));
        // The real task notices by then that there are no subscribers, and ends.
        env.sleep(Duration::from_secs(1)).await;
        source.scan.abort(Space::Subject);
        let mut second = subscribe(&source, 150);
        let received =
            env.timeout(Duration::from_secs(1), second.next()).await.expect("the scan runs");
        assert!(received.unwrap().is_some(), "there are facts");
    });
}
