//! Compares views with a model of them.

use self::model::{Attempt, Model};
use super::apply::{Applied, Applier, ApplyError, ApplyOptions, Run};
use super::integrity::{Scan, compute_checksums};
use super::lookup::{At, Lookup, LookupError, Request, read_term};
use super::verdicts::outcomes::Outcome;
use beam_segments::{Lifetimes, Order};
use beam_store::Frequent;
use beam_store::checksums::{Checksum, ChecksumRanges, Unavailable, hash_fact};
use beam_store::{
    FactVersion, HeldRanges, PruneStep, Selection, StorageError, Store, StoreOptions,
};
use beam_wire::fact::{GraphPattern, Pattern};
use beam_wire::message::log::Entry;
use beam_wire::message::view::Served;
use beam_wire::{Code, DatabaseId, Fact, LogIndex, Range, Space, TermId, TransactionId};
use proptest::prelude::*;
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

mod bulk;
mod contain;
mod crash;
pub(super) mod databases;
mod drafts;
mod evict;
mod faults;
mod graphs;
mod instance;
pub(super) mod model;
mod segments;
mod spatial;
mod system_graphs;
mod terms;
mod threads;
mod versions;

impl Applier {
    /// Applies a run completely, and saves the result.
    pub(super) fn apply(&mut self, run: &Run) -> Result<Applied, ApplyError> {
        self.begin(run)?;
        while self.advance()? {}
        self.store.persist()?;
        Ok(self.applied())
    }
}

pub(super) fn all(range: Range) -> Vec<Served> {
    Space::ALL.iter().map(|space| Served { space: *space, range }).collect()
}

fn open(directory: &Path, serves: &[Served], checkpoint_indexes: u64) -> (Store, Applier) {
    open_with(directory, serves, checkpoint_indexes, u64::MAX)
}

pub(super) fn open_with(
    directory: &Path,
    serves: &[Served],
    checkpoint_indexes: u64,
    history: u64,
) -> (Store, Applier) {
    let options = StoreOptions { cores: beam_cores::Cores::new(3), ..StoreOptions::tiny() };
    // While another test starts a process, that has copies of all locks for a moment, also of those
    // that were just released.
    let mut attempts =
        (0..100_000).map(|_| Store::open(directory, &model::cluster(), serves, &options));
    let opened =
        attempts.find(|opened| !matches!(opened, Err(beam_store::OpenError::InUse { .. })));
    let store = opened.expect("the directory is still in use").unwrap();
    let applier = Applier::open(store.clone(), apply_options(checkpoint_indexes, history)).unwrap();
    (store, applier)
}

pub(super) fn apply_options(checkpoint_indexes: u64, history: u64) -> ApplyOptions {
    let (history, timeline) = (crate::apply::History::Entries(history), std::time::Duration::ZERO);
    ApplyOptions {
        cluster: model::cluster(),
        format: beam_wire::command::FORMAT,
        history,
        timeline,
        checkpoint_indexes,
    }
}

pub(super) fn run(entries: &[Entry], next: LogIndex, until: u64) -> Run {
    Run { first: next, entries: entries[next.0 as usize - 1..until as usize].to_vec() }
}

/// A transaction that follows the last entry, and reads and writes nothing.
fn attempt(model: &Model) -> Attempt {
    let last = model.entries.len() as u64;
    let id = TransactionId { born: LogIndex(last), random: last.into() };
    Attempt { id, read_index: last, reads: vec![], epoch: 1, deletes: vec![], inserts: vec![] }
}

fn look_up(store: &Store, applier: &Applier, request: &Request<'_>) -> Vec<Vec<Fact>> {
    let mut lookup = Lookup::open(store, applier.shared(), request).unwrap();
    let mut found = vec![Vec::new(); request.patterns.len()];
    loop {
        let slice = lookup.slice().unwrap();
        for (number, fact) in slice.facts {
            found[number as usize].push(fact);
        }
        if slice.done {
            return found;
        }
    }
}

/// All versions of an order that a store has with such lifetimes.
pub(super) fn versions(store: &Store, order: Order, lifetimes: Lifetimes) -> Vec<FactVersion> {
    store
        .snapshot()
        .versions(&Selection::of(order, lifetimes))
        .unwrap()
        .map(Result::unwrap)
        .collect()
}

/// Changes a store between the steps of a merge, if one is due. Some are abandoned before their
/// last step, and most changes are saved.
pub(super) fn while_merging<T>(
    store: &Store,
    chance: &mut StdRng,
    change: impl FnOnce() -> T,
) -> T {
    let job = match chance.random_range(0..4) {
        0 => store.rewrite_job().unwrap(),
        1 => match store.prune(&mut store.begin_pruning(false).unwrap()).unwrap() {
            PruneStep::Job(job) => Some(job),
            PruneStep::Wait | PruneStep::Done => None,
        },
        2 => store.next_job(beam_store::Activity::Resting).unwrap(),
        _ => store.next_job(beam_store::Activity::Writing).unwrap(),
    };
    let write = |job: beam_store::Job| job.write(&|| false).unwrap();
    let (written, changed) = match chance.random_bool(0.5) {
        true => (job.map(write), change()),
        false => {
            let changed = change();
            (job.map(write), changed)
        }
    };
    if let Some(written) = written.filter(|_| chance.random_bool(0.9)) {
        written.switch().unwrap();
    }
    if chance.random_bool(0.6) {
        store.persist().unwrap();
    }
    store.remove_unused().unwrap();
    changed
}

/// Completes counters and checksums.
pub(super) fn settle(applier: &mut Applier) {
    applier.shared().set_checksums_wanted(true);
    while applier.is_unsettled() {
        applier.settle().unwrap();
    }
}

/// Compares a batch of look-ups at one version with the model.
pub(super) fn compare(
    model: &Model,
    store: &Store,
    applier: &Applier,
    serves: &[Served],
    index: u64,
    chance: &mut StdRng,
) {
    for served in serves.iter().filter(|served| served.space != Space::Term) {
        let mut range = served.range;
        if chance.random_bool(0.3) {
            range.last.0 = range.first.0 + (range.last.0 - range.first.0) / 3;
        }
        let patterns: Vec<Pattern> = (0..20).map(|_| model::pattern(chance)).collect();
        let at = At::Exact(model::version(index));
        let request =
            Request { at, space: served.space, range, patterns: &patterns, limit: u64::MAX };
        for (pattern, found) in patterns.iter().zip(look_up(store, applier, &request)) {
            let set: BTreeSet<Fact> = found.iter().copied().collect();
            assert_eq!(set.len(), found.len(), "a fact was found twice");
            let mut expected = model.look_up(index, pattern, served.space, &range);
            if served.space == Space::Object {
                let frequent = store.progress().frequent;
                let referrals =
                    frequent.referrals().filter(|referral| range.contains(referral.object.point()));
                expected.retain(|fact| !frequent.has_fact(fact));
                expected.extend(referrals.filter(|referral| pattern.referred(referral).is_some()));
            }
            assert_eq!(set, expected, "{pattern:?} at {index}");
        }
        if served.space == Space::Subject {
            let named = Pattern {
                subject: None,
                predicate: None,
                object: None,
                graph: GraphPattern::AnyNamed,
            };
            let expected =
                graphs::sizes_of(model.look_up(index, &named, Space::Subject, &served.range));
            assert_eq!(graphs::counted(store, index, None).0, expected, "at {index}");
        }
    }
}

/// The checksums of all facts at a version, according to the model. It has no terms.
fn expected_checksums(
    model: &Model,
    ranges: &ChecksumRanges,
    frequent: &Frequent,
    index: u64,
) -> Vec<Checksum> {
    let mut inserted: BTreeMap<Fact, LogIndex> = BTreeMap::new();
    for (version, facts) in (0..).zip(&model.versions[..=index as usize]) {
        let again = model.inserted_again.get(&version);
        inserted.retain(|fact, _| {
            facts.contains(fact) && again.is_none_or(|again| !again.contains(fact))
        });
        for fact in facts {
            inserted.entry(*fact).or_insert(LogIndex(version));
        }
    }
    let mut checksums = ranges.empty();
    for (fact, inserted) in inserted {
        for space in [Space::Subject, Space::Object] {
            let is_stored = space == Space::Subject || !frequent.has_fact(&fact);
            if is_stored && let Some(range) = ranges.find(space, fact.point(space)) {
                checksums[range].count += 1;
                checksums[range].hash += hash_fact(DatabaseId::DEFAULT, &fact, inserted);
            }
        }
    }
    checksums
}

/// Compares the checksums that were kept up to date with those of the model, at every version that
/// has any, and with the data on the disk.
pub(super) fn check_checksums(model: &Model, store: &Store, applier: &Applier) {
    let applied = applier.applied().progress.applied;
    let checksums = applier.shared().checksums();
    let ranges = checksums.ranges();
    let facts = 0..ranges.of_space(Space::Object).end;
    let mut compared = 0;
    for index in 0..=applied.0 {
        match checksums.as_of(LogIndex(index)) {
            Ok(found) => {
                let expected = expected_checksums(model, ranges, &store.progress().frequent, index);
                assert_eq!(found.ranges[facts.clone()], expected[facts.clone()], "at {index}");
                compared += 1;
            }
            Err(Unavailable::TooOld(oldest)) => assert!(index < oldest.0),
            // A restarted view has not judged all entries again.
            Err(Unavailable::NotApplied) => assert!(applier.applied().judged < applied),
            Err(Unavailable::Unsettled) => assert!(!store.progress().unsettled.is_empty()),
        }
    }
    let none = applier.applied().judged < applied || !store.progress().unsettled.is_empty();
    assert!(compared > 0 || none, "no version has checksums");
    if store.progress().unsettled.first().is_some() {
        return;
    }
    let (computed, counts) = compute_checksums(store, ranges, drop).unwrap();
    let counts = &counts[&DatabaseId::DEFAULT];
    assert_eq!(computed, checksums.newest());
    assert_eq!(counts.values().sum::<u64>(), applier.applied().progress.facts);
    for ((predicate, named), count) in counts {
        assert_eq!(store.snapshot().count(predicate, *named), *count);
    }
    drop(checksums);
    assert_eq!(scan(store, applier).unwrap(), None);
}

/// Reads all data on the disk, and returns how it differs from what was applied.
pub(super) fn scan(store: &Store, applier: &Applier) -> Result<Option<String>, StorageError> {
    let checksums = applier.shared().checksums();
    let deleted = (LogIndex(0), applier.applied().progress.applied);
    let mut scan = Scan::new(store.snapshot(), checksums.ranges().clone(), deleted);
    while scan.slice()?.is_some() {}
    Ok(scan.difference(checksums.newest()))
}

/// Applies a log in random runs with restarts, to all data (partition 0) or to one of two
/// partitions, and compares the view with the model at every version. Returns the number of drafts
/// that were adopted.
fn agrees_with(model: &Model, seed: u64, partition: u32, every: u64) -> usize {
    let history = if seed.is_multiple_of(2) { u64::MAX } else { seed % 20 };
    let open =
        |directory: &Path, serves: &[Served], every| open_with(directory, serves, every, history);
    let (length, mut adopted) = (model.entries.len(), BTreeSet::new());
    let mut chance = StdRng::seed_from_u64(seed ^ 1);
    let directory = tempfile::tempdir().unwrap();
    let serves = all(if partition == 0 { Range::ALL } else { Range::partition(partition - 1, 2) });
    let (mut store, mut applier) = open(directory.path(), &serves, every);
    while applier.applied().progress.applied.0 < length as u64 {
        let next = applier.next();
        let until = (next.0 + chance.random_range(0..12)).min(length as u64);
        while_merging(&store, &mut chance, || {
            applier.begin(&run(&model.entries, next, until)).unwrap()
        });
        loop {
            adopted.extend(store.progress().unsettled.unhashed);
            if chance.random_bool(0.2) {
                // Also in the middle of a large transaction.
                drop((store, applier));
                (store, applier) = open(directory.path(), &serves, every);
                check_checksums(model, &store, &applier);
            }
            let applied = applier.applied().progress.applied.0;
            if let Some(genesis) = model.genesis_at().filter(|genesis| *genesis <= applied) {
                let index = chance.random_range(genesis.max(store.progress().oldest.0)..=applied);
                compare(model, &store, &applier, &serves, index, &mut chance);
            }
            if !while_merging(&store, &mut chance, || applier.advance().unwrap()) {
                break;
            }
        }
        for _ in 0..chance.random_range(0..4) {
            applier.settle().unwrap();
        }
    }
    check_checksums(model, &store, &applier);
    settle(&mut applier);
    check_checksums(model, &store, &applier);
    if let Some(genesis) = model.genesis_at() {
        let oldest = genesis.max(store.progress().oldest.0);
        for index in oldest..=length as u64 {
            compare(model, &store, &applier, &serves, index, &mut chance);
        }
        // It has every term of every fact that can be read, in whatever partition.
        store.merge_all(true).unwrap();
        let snapshot = store.snapshot();
        let held = HeldRanges::new(&serves);
        for id in model.versions[oldest as usize..]
            .iter()
            .flatten()
            .flat_map(|fact| Order::Spog.arrange(fact))
        {
            if held.contains(Space::Term, id.point())
                && !id.is_inline()
                && id != TermId::DEFAULT_GRAPH
            {
                let term = read_term(&snapshot, &id).unwrap();
                assert_eq!(term.map(|term| TermId::of(&term)), Some(id));
            }
        }
    }
    adopted.len()
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 32, ..ProptestConfig::default() })]

    #[test]
    fn look_ups_agree_with_the_model(
        seed: u64,
        length in 1usize..120,
        partition in 0u32..3,
        every in 1u64..40,
    ) {
        agrees_with(&Model::random_with_bulks(seed, length), seed, partition, every);
    }

    /// Verdicts depend on the log alone: views with different ranges, restarts and runs agree with
    /// each other and with the model.
    #[test]
    fn views_with_different_ranges_reach_the_same_verdicts(
        seed: u64,
        length in 1usize..150,
        every in 1u64..60,
    ) {
        let model = Model::random_with_epochs(seed, length);
        let mut chance = StdRng::seed_from_u64(seed ^ 2);
        let mut states = Vec::new();
        for part in 0..3 {
            let directory = tempfile::tempdir().unwrap();
            let serves = all(Range::partition(part, 3));
            let (mut store, mut applier) = open(directory.path(), &serves, every);
            while applier.next().0 <= length as u64 {
                let until = (applier.next().0 + chance.random_range(0..12)).min(length as u64);
                let first = applier.next().0;
                applier.apply(&run(&model.entries, applier.next(), until)).unwrap();
                for index in (first..=until).rev().take(2) {
                    let outcome =
                        model.outcomes[index as usize - 1].map_or(Outcome::Skip, Outcome::Judged);
                    prop_assert_eq!(
                        applier.shared().outcomes().get(LogIndex(index)),
                        Some(outcome),
                        "index {}",
                        index
                    );
                }
                if chance.random_bool(0.1) {
                    drop((store, applier));
                    (store, applier) = open(directory.path(), &serves, every);
                }
            }
            let history = applier.verdicts().history().clone();
            let chunks: Vec<_> = (0..history.chunks()).map(|i| history.chunk(i)).collect();
            let ids: Vec<_> = applier.verdicts().committed_after(LogIndex(0)).copied().collect();
            let hash = applier.verdicts().hash();
            states.push((
                applier.verdicts().rules().cloned(),
                history.cleared(),
                chunks,
                ids,
                hash,
            ));
            drop((store, applier));
            // A view that was restarted from a checkpoint has the same state.
            let (_store, mut applier) = open(directory.path(), &serves, every);
            if applier.next().0 <= length as u64 {
                applier.apply(&run(&model.entries, applier.next(), length as u64)).unwrap();
            }
            prop_assert_eq!(applier.verdicts().hash(), hash);
            settle(&mut applier);
            let checksums = applier.shared().checksums().as_of(LogIndex(length as u64));
            prop_assert_eq!(checksums.map(|checksums| checksums.verdicts), Ok(hash));
        }
        prop_assert!(states.windows(2).all(|pair| pair[0] == pair[1]));
    }
}

/// A restarted view judges the entries after its checkpoint again. If it finds an unknown epoch
/// that began before the last entry that it has applied, it has applied entries that the log has
/// lost.
#[test]
fn a_view_with_entries_that_the_log_has_lost_stops() {
    let mut old = Model::new();
    old.begin(1000);
    let write = |n: u64, epoch| Attempt {
        id: TransactionId { born: LogIndex(n), random: u128::from(n) },
        read_index: n,
        reads: Vec::new(),
        epoch,
        deletes: Vec::new(),
        inserts: vec![([model::term('s', n), model::term('p', 1), model::term('o', n)], None)],
    };
    (1..8).for_each(|n| old.attempt(&write(n, 1)));
    let restarted = |kept: usize| {
        let mut new = Model::new();
        new.begin(1000);
        (1..kept as u64).for_each(|n| new.attempt(&write(n, 1)));
        new.begin_epoch(9, kept as u64);
        (kept as u64 + 1..20).for_each(|n| new.attempt(&write(n, 9)));
        let directory = tempfile::tempdir().unwrap();
        let (store, mut applier) = open(directory.path(), &all(Range::ALL), 4);
        applier.apply(&run(&old.entries, LogIndex(1), 4)).unwrap();
        applier.apply(&run(&old.entries, LogIndex(5), 6)).unwrap();
        drop((store, applier));
        let (_store, mut applier) = open(directory.path(), &all(Range::ALL), 4);
        assert_eq!(
            (applier.next(), applier.applied().progress.applied),
            (LogIndex(5), LogIndex(6))
        );
        applier.apply(&run(&new.entries, LogIndex(5), 12))
    };
    let continued = restarted(6).unwrap();
    assert_eq!((continued.progress.applied, continued.progress.facts), (LogIndex(12), 10));
    assert_eq!(continued.progress.rules.unwrap().epoch, beam_wire::Epoch(9));
    let refused = restarted(5).unwrap_err().to_string();
    assert!(refused.contains("up to 6 of epoch 1, but epoch 9 began after entry 5"), "{refused}");
}

/// Both for patterns that have a counter, and for those whose facts must be read.
#[test]
fn counts_agree_with_the_model_up_to_the_limit() {
    let (model, directory, serves) =
        (Model::random(11, 200), tempfile::tempdir().unwrap(), all(Range::ALL));
    let (store, mut applier) = open(directory.path(), &serves, 50);
    let mut chance = StdRng::seed_from_u64(11);
    while applier.next().0 <= 200 {
        let until = (applier.next().0 + chance.random_range(0..30)).min(200);
        applier.apply(&run(&model.entries, applier.next(), until)).unwrap();
        if model.genesis_at().unwrap() > until {
            continue;
        }
        if !applier.is_unsettled() {
            assert_eq!(
                applier.applied().progress.facts,
                model.versions[until as usize].len() as u64
            );
        }
        let p = TermId::of(&model::term('p', 1));
        let by_counter = [GraphPattern::Default, GraphPattern::AnyNamed, GraphPattern::Any]
            .map(|graph| Pattern { subject: None, predicate: Some(p), object: None, graph });
        let patterns: Vec<Pattern> =
            (0..10).map(|_| model::pattern(&mut chance)).chain(by_counter).collect();
        for limit in [3, u64::MAX] {
            let request = Request {
                at: At::AtLeast(model::version(until)),
                space: Space::Subject,
                range: Range::ALL,
                patterns: &patterns,
                limit,
            };
            let mut counts = vec![0; patterns.len()];
            let mut lookup = Lookup::count(&store, applier.shared(), &request).unwrap();
            let mut is_done = false;
            while !is_done {
                let slice = lookup.slice().unwrap();
                is_done = slice.done;
                slice.counts.iter().for_each(|(number, count)| counts[*number as usize] += count);
                slice.facts.iter().for_each(|(number, _)| counts[*number as usize] += 1);
            }
            for (pattern, count) in patterns.iter().zip(counts) {
                let wanted =
                    model.look_up(until, pattern, Space::Subject, &Range::ALL).len() as u64;
                assert_eq!(count, wanted.min(limit), "{pattern:?} at {until}");
            }
        }
    }
}
