//! Several databases with the same IRIs, each compared with its own model.

use super::model::{self, Attempt};
use super::{all, open, run, scan, settle, versions, while_merging};
use crate::StoreTarget;
use crate::apply::Applier;
use crate::lookup::{At, Request, read_term};
use crate::verdicts::checkpoint;
use crate::verdicts::detach::detach_from_log;
use crate::verdicts::outcomes::Outcome;
use beam_remote::copy::target::CopyDestination;
use beam_segments::{Lifetimes, Order};
use beam_store::{CutOrder, HeldRanges, Store};
use beam_wire::command::{
    AccessPath, Builder, Bulk, Command, Fence, PartBuilder, Rejection, Stamp, Verdict, Writer,
};
use beam_wire::database::{Catalog, DROPS_KEPT, Envelope, Erasure};
use beam_wire::fact::{GraphPattern, Pattern};
use beam_wire::message::log::Entry;
use beam_wire::{DatabaseId, Epoch, Fact, LogIndex, Range, Space, TermId, TransactionId};
use bytes::Bytes;
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use std::collections::{BTreeMap, BTreeSet};

const COMMITTED: Verdict = Verdict::Committed;
const FENCED: Verdict = Verdict::Rejected(Rejection::Fenced);
const DEFAULT: DatabaseId = DatabaseId::DEFAULT;
const SHOP: DatabaseId = DatabaseId(0x5bd1_e995_0000_0123);
const SUCCESSOR: DatabaseId = DatabaseId(0x2545_f491_0000_0234);

type Content = BTreeMap<DatabaseId, BTreeSet<Fact>>;

/// A log, the verdict that each entry must get, and the content of each version.
pub struct Log {
    pub entries: Vec<Entry>,
    verdicts: Vec<Verdict>,
    /// By index.
    versions: Vec<Content>,
    catalog: Catalog,
    /// The oldest version that each erasure has left.
    erased: BTreeMap<DatabaseId, LogIndex>,
}

impl Log {
    fn new() -> Log {
        let empty = Content::from([(DEFAULT, BTreeSet::new())]);
        let (entries, verdicts) = (vec![model::genesis(10_000)], vec![COMMITTED]);
        Log {
            entries,
            verdicts,
            versions: vec![empty; 2],
            catalog: Catalog::default(),
            erased: BTreeMap::new(),
        }
    }

    pub fn last(&self) -> LogIndex {
        LogIndex(self.entries.len() as u64)
    }

    fn attempt(&self) -> Attempt {
        let id = TransactionId { born: self.last(), random: self.last().0.into() };
        Attempt {
            id,
            read_index: self.last().0,
            reads: vec![],
            epoch: 1,
            deletes: vec![],
            inserts: vec![],
        }
    }

    /// Returns the content after the entry.
    fn add(&mut self, body: Bytes, verdict: Verdict) -> &mut Content {
        self.entries.push(model::entry(body));
        self.verdicts.push(verdict);
        self.versions.push(self.versions.last().unwrap().clone());
        self.versions.last_mut().unwrap()
    }

    fn add_stamped(&mut self, envelope: Envelope, body: &Bytes, verdict: Verdict) -> &mut Content {
        let fence =
            Fence { checked_at: self.last(), is_marked: matches!(envelope, Envelope::Drop(_)) };
        let stamp = Stamp::untimed(Writer { client: model::cluster(), user: None });
        self.add(stamp.put_with(fence, &envelope.put_on(body)), verdict)
    }

    fn create(&mut self, database: DatabaseId, name: &str, verdict: Verdict) {
        let (envelope, body) =
            (Envelope::Create(database, name.parse().unwrap()), self.attempt().body());
        let content = self.add_stamped(envelope, &body, verdict);
        if verdict == COMMITTED {
            content.insert(database, BTreeSet::new());
            self.catalog.create(database, name.parse().unwrap(), self.last());
        }
    }

    fn drop(&mut self, database: DatabaseId) {
        self.add_stamped(Envelope::Drop(database), &self.attempt().body(), COMMITTED)
            .remove(&database);
        self.catalog.drop(database, self.last());
    }

    fn write(&mut self, database: DatabaseId, attempt: &Attempt, verdict: Verdict) {
        let content = self.add_stamped(Envelope::In(database), &attempt.body(), verdict);
        if let Some(facts) = content.get_mut(&database).filter(|_| verdict == COMMITTED) {
            facts.retain(|fact| !attempt.deletes.iter().any(|quad| model::fact(quad) == *fact));
            facts.extend(attempt.inserts.iter().map(model::fact));
        }
    }

    /// Returns the facts of the part.
    fn part(&mut self, database: DatabaseId, id: TransactionId, chance: &mut StdRng) -> Vec<Fact> {
        let (mut part, quads) = (PartBuilder::new(), [(); 6].map(|()| model::quad(chance)));
        quads
            .iter()
            .for_each(|(triple, graph)| part.add_terms(true, triple, graph.as_ref()).unwrap());
        self.add(Envelope::In(database).put_on(&Command::Part(part.build(id)).encode()), COMMITTED);
        quads.iter().map(model::fact).collect()
    }

    fn bulk(
        &self,
        id: TransactionId,
        clears: Vec<GraphPattern>,
        parts: Vec<Vec<LogIndex>>,
    ) -> Bytes {
        let transact = Builder::new().build(Epoch(1), id, self.last(), vec![]);
        Command::Bulk(Bulk { transact, clears, parts }).encode()
    }

    fn write_some(&mut self, database: DatabaseId, chance: &mut StdRng) {
        let [deletes, inserts] =
            [2, 3].map(|count| (0..count).map(|_| model::quad(chance)).collect());
        let exists = self.catalog.has(database, self.last());
        self.write(
            database,
            &Attempt { deletes, inserts, ..self.attempt() },
            if exists { COMMITTED } else { FENCED },
        );
    }

    /// A large transaction, with writes to all databases between its parts.
    fn load(&mut self, database: DatabaseId, chance: &mut StdRng) {
        let (id, mut parts, mut loaded) = (self.attempt().id, Vec::new(), Vec::new());
        for _ in 0..chance.random_range(0..4) {
            loaded.extend(self.part(database, id, chance));
            parts.push(vec![self.last()]);
            self.write_some(self.any(chance), chance);
        }

        let clears = Vec::from_iter(chance.random_bool(0.4).then_some(GraphPattern::Any));
        let content = self.add_stamped(
            Envelope::In(database),
            &self.bulk(id, clears.clone(), parts),
            COMMITTED,
        );
        let facts = content.get_mut(&database).unwrap();
        facts.retain(|_| clears.is_empty());
        facts.extend(loaded);
    }

    /// Returns a random database, which may be a dropped one.
    fn any(&self, chance: &mut StdRng) -> DatabaseId {
        let all = Vec::from_iter(self.catalog.all());
        all[chance.random_range(0..all.len())].id
    }

    pub fn random(chance: &mut StdRng) -> Log {
        let mut log = Log::new();
        while log.entries.len() < 90 {
            let database = log.any(chance);
            let exists = log.catalog.has(database, log.last());
            match chance.random_range(0..20) {
                0..3 => {
                    let name = ["a", "b"][chance.random_range(0..2)];
                    let is_taken = log.catalog.find(&name.parse().unwrap(), log.last()).is_some();
                    log.create(
                        DatabaseId(chance.random()),
                        name,
                        if is_taken { FENCED } else { COMMITTED },
                    );
                }
                3 if exists && database != DEFAULT => log.drop(database),
                4 if chance.random_bool(0.4) => {
                    log.erased.insert(database, log.last());
                    log.add(
                        Erasure::Only(database).body(),
                        Verdict::Rejected(Rejection::Malformed),
                    );
                }
                5..9 if exists => log.load(database, chance),
                _ => log.write_some(database, chance),
            }
        }
        log
    }

    fn check_verdicts(&self, applier: &Applier) {
        for (index, verdict) in (1..).zip(&self.verdicts) {
            assert_eq!(
                applier.shared().outcomes().get(LogIndex(index)),
                Some(Outcome::Judged(*verdict)),
                "entry {index}"
            );
        }
    }

    /// Compares each database at an index, if its history reaches so far.
    fn compare(&self, store: &Store, applier: &Applier, range: Range, index: LogIndex) {
        for store in self.catalog.all().map(|database| store.of(database.id)) {
            if index < store.progress().oldest {
                continue;
            }
            let facts = self.versions[index.0 as usize]
                .get(&store.database())
                .into_iter()
                .flatten()
                .copied();
            let expected = BTreeSet::from_iter(
                facts.filter(|fact| range.contains(fact.point(Space::Subject))),
            );

            // Patterns with a subject are answered from the row cache, too.
            let pattern = |subject| Pattern {
                subject,
                predicate: None,
                object: None,
                graph: GraphPattern::Any,
            };
            let patterns =
                &[0, 1, 2].map(|number| pattern(Some(TermId::of(&model::term('s', number)))));
            let at = At::Exact(model::version(index.0));
            let request = Request { at, space: Space::Subject, range, patterns, limit: u64::MAX };
            let found = BTreeSet::from_iter(
                super::look_up(&store, applier, &request).into_iter().flatten(),
            );
            assert_eq!(found, expected, "database {} at {index}", store.database());
        }
    }

    /// Compares all versions, the terms, the counters, the checksums and the catalog.
    pub fn check(&self, store: &Store, applier: &mut Applier, range: Range) {
        if applier.next() <= self.last() {
            applier.apply(&run(&self.entries, applier.next(), self.last().0)).unwrap();
        }
        settle(applier);
        store.merge_all(true).unwrap();
        (1..=self.last().0).for_each(|index| self.compare(store, applier, range, LogIndex(index)));
        assert_eq!(scan(store, applier).unwrap(), None);
        assert_eq!(*store.snapshot().catalog(), self.catalog);

        let mut facts = 0;
        for database in self.catalog.all() {
            let store = store.of(database.id);
            assert_eq!(
                store.progress().oldest,
                self.erased.get(&database.id).copied().unwrap_or_default()
            );
            facts += versions(&store, Order::Spog, Lifetimes::LIVE).len() as u64;

            let live = self.versions.last().unwrap().get(&database.id).into_iter().flatten();
            for id in live
                .flat_map(|fact| [fact.subject, fact.predicate])
                .filter(|id| range.contains(id.point()))
            {
                assert!(
                    read_term(&store.snapshot(), &id).unwrap().is_some(),
                    "database {} lacks a term",
                    database.id
                );
            }
        }
        assert_eq!(applier.applied().progress.facts, facts);
    }

    /// Applies all entries to a new view.
    fn applied(&self, directory: &std::path::Path, range: Range) -> (Store, Applier) {
        let (store, mut applier) = open(directory, &all(range), 1000);
        applier.apply(&run(&self.entries, LogIndex(1), self.last().0)).unwrap();
        (store, applier)
    }
}

#[test]
fn each_database_equals_its_model_through_restarts_merges_and_cuts() {
    let (mut drops, mut erasures) = (0, 0);
    for seed in 0..12 {
        let mut chance = StdRng::seed_from_u64(seed);
        let log = Log::random(&mut chance);
        drops += log.catalog.all().filter(|database| database.dropped.is_some()).count();
        erasures += log.erased.len();
        let range = if seed % 3 == 0 { Range::ALL } else { Range::partition(seed as u32 % 2, 2) };
        let [directory, of_control, of_cut] = [(); 3].map(|()| tempfile::tempdir().unwrap());

        let (mut store, mut applier) = open(directory.path(), &all(range), 7);
        while applier.next() <= log.last() || applier.is_applying() {
            let (next, merged) = (applier.next(), store.of(log.any(&mut chance)));
            let until = (next.0 + chance.random_range(0..8)).min(log.last().0);
            while_merging(&merged, &mut chance, || match applier.is_applying() {
                true => applier.advanced().unwrap(),
                false => applier.begin(&run(&log.entries, next, until)).unwrap(),
            });
            applier.settle().unwrap();
            drop(merged);
            if chance.random_bool(0.15) {
                drop((store, applier));
                (store, applier) = open(directory.path(), &all(range), 7);
            }
            let applied = applier.applied().progress.applied.0;
            if applied > 0 {
                log.compare(&store, &applier, range, LogIndex(chance.random_range(1..=applied)));
            }
        }
        log.check_verdicts(&applier);
        log.check(&store, &mut applier, range);

        let (whole, mut control) = log.applied(of_control.path(), Range::ALL);
        assert_eq!(applier.verdicts().hash(), control.verdicts().hash());
        control.write_checkpoint().unwrap();

        let third = Range::partition(1, 3);
        let (cut, _) = open(of_cut.path(), &all(third), 7);
        let held = || HeldRanges::new(&all(third));
        cut.begin_rollback();
        cut.add_cut_of(
            &whole.snapshot(),
            &CutOrder { at: log.last(), wanted: held(), receiver: held() },
        )
        .unwrap();
        crate::restore::copy_checkpoint(&whole, &cut, log.last()).unwrap();
        StoreTarget(cut.clone()).finish_copy(model::version(log.last().0), LogIndex(0)).unwrap();
        drop(cut);
        let (cut, mut applier) = open(of_cut.path(), &all(third), 7);
        log.check(&cut, &mut applier, third);
    }
    assert!(drops > 5 && erasures > 5, "{drops} drops, {erasures} erasures");
}

#[test]
fn only_what_happens_in_its_own_database_counts_against_a_transaction() {
    let (mut log, chance) = (Log::new(), &mut StdRng::seed_from_u64(1));
    log.create(SHOP, "shop", COMMITTED);
    log.create(SUCCESSOR, "shop", FENCED);
    log.create(SUCCESSOR, "default", FENCED);
    let reads = vec![AccessPath::Subject(TermId::of(&model::term('s', 0))).hash()];

    // These facts fill all slots of the write history.
    let many =
        || (0..2000).map(|i| (['s', 'p', 'o'].map(|kind| model::term(kind, i)), None)).collect();
    for (quiet, busy) in [(SHOP, DEFAULT), (DEFAULT, SHOP)] {
        let reader = Attempt { reads: reads.clone(), ..log.attempt() };
        log.write(busy, &Attempt { inserts: many(), ..log.attempt() }, COMMITTED);
        let clear = log.bulk(log.attempt().id, vec![GraphPattern::Any], vec![]);
        log.add_stamped(Envelope::In(busy), &clear, COMMITTED).insert(busy, BTreeSet::new());
        let with = log.last();

        // The busy database has committed the same id.
        log.write(quiet, &reader, COMMITTED);
        log.write(busy, &Attempt { id: log.attempt().id, ..reader }, Verdict::Conflict { with });
    }

    let id = log.attempt().id;
    log.part(SHOP, id, chance);
    let stolen = log.bulk(id, vec![], vec![vec![log.last()]]);
    log.add_stamped(Envelope::In(DEFAULT), &stolen, Verdict::Rejected(Rejection::PartMissing));

    let retried = Attempt { inserts: vec![model::quad(chance)], ..log.attempt() };
    log.write(SHOP, &retried, COMMITTED);
    let (of, stale) = (log.last(), Attempt { reads, ..log.attempt() });
    log.drop(SHOP);
    log.write(SHOP, &log.attempt(), FENCED);
    log.write(SHOP, &retried, Verdict::Duplicate { of });
    log.create(SUCCESSOR, "shop", COMMITTED);
    log.write(SUCCESSOR, &stale, Verdict::Conflict { with: log.last() });
    log.write(SUCCESSOR, &retried, Verdict::Duplicate { of });

    let directory = tempfile::tempdir().unwrap();
    log.check_verdicts(&log.applied(directory.path(), Range::ALL).1);
}

#[test]
fn a_dropped_database_leaves_the_disk_with_its_history_and_the_catalog_in_the_end() {
    let (mut log, chance) = (Log::new(), &mut StdRng::seed_from_u64(1));
    log.create(SHOP, "shop", COMMITTED);
    (0..9).for_each(|_| log.write_some(SHOP, chance));
    log.drop(SHOP);
    log.add(Erasure::Only(SHOP).body(), Verdict::Rejected(Rejection::Malformed));
    for number in 1..=DROPS_KEPT as u64 {
        log.create(DatabaseId(number), "test", COMMITTED);
        log.drop(DatabaseId(number));
    }
    log.create(SUCCESSOR, "shop", COMMITTED);

    // A partition pins the terms that others may need.
    let (directory, range) = (tempfile::tempdir().unwrap(), Range::partition(0, 2));
    let (store, mut applier) = open(directory.path(), &all(range), 1500);
    applier.apply(&run(&log.entries, LogIndex(1), 13)).unwrap();
    assert!(store.of(SHOP).snapshot().segments().count() > 0);
    settle(&mut applier);
    store.merge_all(true).unwrap();
    assert_eq!(store.of(SHOP).snapshot().segments().count(), 0);

    applier.apply(&run(&log.entries, applier.next(), log.last().0)).unwrap();
    assert_eq!(store.snapshot().catalog().get(SHOP), None);
    let hash = applier.verdicts().hash();
    drop((store, applier));
    let (store, mut applier) = open(directory.path(), &all(range), 1500);
    applier.apply(&run(&log.entries, applier.next(), log.last().0)).unwrap();
    assert_eq!((applier.verdicts().hash(), &**applier.verdicts().catalog()), (hash, &log.catalog));
    drop(applier);

    // A recovery without the log keeps the databases.
    assert!(detach_from_log(&store, log.last()).unwrap());
    let (blank, _) = checkpoint::load(&store.snapshot()).unwrap();
    assert!(
        blank.catalog().has(SUCCESSOR, log.last())
            && blank.catalog().get(DatabaseId(DROPS_KEPT as u64)).is_some()
    );
}
