//! Compares segments with sorted sets.

use super::*;
use crate::error::Result;
use beam_cores::Cores;
use beam_model::{Fact, LogIndex, Term, TermId};
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use std::collections::{BTreeMap, BTreeSet};
use std::ops::ControlFlow;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};

/// The terms of a row, and the indexes of its insertion and deletion.
type Row = ([TermId; 4], u64, u64);

#[derive(Clone, Default)]
struct Model {
    /// The index of deletion of each version.
    versions: BTreeMap<(Fact, u64), u64>,
    terms: BTreeMap<TermId, Vec<u8>>,
    pins: BTreeSet<TermId>,
}

/// One of `n` ids, hashed or inline.
fn id(chance: &mut StdRng, n: u32) -> TermId {
    let number = chance.random_range(0..n);
    TermId::of(&if number % 3 == 0 {
        Term::string(number.to_string())
    } else {
        Term::Iri(format!("urn:{number}"))
    })
}

fn fact(chance: &mut StdRng, n: u32) -> Fact {
    let graph = if chance.random_bool(0.8) { TermId::DEFAULT_GRAPH } else { id(chance, 2) };
    Fact { subject: id(chance, n), predicate: id(chance, 4), object: id(chance, n), graph }
}

impl Model {
    /// `live` has the facts that other models have live.
    fn random(chance: &mut StdRng, facts: usize, n: u32, live: &mut BTreeSet<Fact>) -> Model {
        let mut model = Model::default();
        for _ in 0..facts {
            let (fact, inserted) = (fact(chance, n), chance.random_range(0..1 << 40));
            let is_live = chance.random_bool(0.6) && live.insert(fact);
            model.versions.insert(
                (fact, inserted),
                if is_live { NEVER } else { chance.random_range(inserted..1 << 40) },
            );
        }
        let term = |id: TermId| (id, id.0.repeat(usize::from(id.0[1] % 9)));
        model.terms = (0..facts / 4).map(|_| term(id(chance, n))).collect();
        model.pins = (0..facts / 50).map(|_| id(chance, n)).collect();
        model
    }

    fn file(&self) -> Vec<u8> {
        self.file_by(&Threads::default())
    }

    fn file_by(&self, threads: &Threads) -> Vec<u8> {
        // Each thread fills a builder of its own.
        let mut parts = Vec::from_iter((0..threads.cores.count()).map(|_| Builder::default()));
        let mut turns = (0..parts.len()).cycle();
        for (((fact, inserted), deleted), part) in self.versions.iter().zip(&mut turns) {
            parts[part].add_fact(fact, &Order::ALL, *inserted, *deleted);
        }
        self.terms
            .iter()
            .zip(&mut turns)
            .for_each(|((id, term), part)| parts[part].add_term(id, term));
        self.pins.iter().zip(&mut turns).for_each(|(id, part)| parts[part].pin(id));

        let (mut builder, mut file) = (Builder::default(), Vec::new());
        parts.into_iter().for_each(|part| builder.absorb(part));
        builder.write(threads, &mut file).unwrap();
        file
    }

    fn rows(&self, table: Table) -> BTreeSet<Row> {
        let (Table::Live(order) | Table::Past(order)) = table else {
            return self.pins.iter().map(|id| ([*id; 4], 0, NEVER)).collect();
        };
        let rows = self.versions.iter().filter(|((fact, _), deleted)| {
            order.has_graph(&fact.graph) && table.is_past() == (**deleted != NEVER)
        });
        rows.map(|((fact, inserted), deleted)| (order.arrange(fact), *inserted, *deleted)).collect()
    }
}

/// The plain way to write, and tiny tasks on 1, 2 and 16 threads.
fn all_threads() -> Vec<Threads> {
    let tiny = [1, 2, 16].map(|cores| Threads { cores: Cores::new(cores), task_rows: 16 });
    [Threads::default()].into_iter().chain(tiny).collect()
}

/// Each with its position.
fn all_rows(blocks: &mut Blocks) -> Vec<(u64, Row)> {
    let (segment, mut rows) = (blocks.segment().clone(), Vec::new());
    while let Some(block) = blocks.read().unwrap() {
        for i in 0..block.len() {
            let deleted = block.deleted.get(i).copied().unwrap_or(NEVER);
            rows.push((
                block.first + i as u64,
                (segment.terms_of_row(block.row(i)).unwrap(), block.inserted[i], deleted),
            ));
        }
    }
    rows
}

/// Deletes each live row with an even index of insertion in the next entry, and needs the terms
/// whose ids end evenly.
struct EveryOther;

impl EveryOther {
    fn deleted(inserted: u64) -> u64 {
        if inserted.is_multiple_of(2) { inserted + 1 } else { NEVER }
    }
}

impl Surroundings for EveryOther {
    fn has_deleted(&self, _: usize, _: Order) -> bool {
        true
    }

    fn read_deleted(
        &self,
        _: usize,
        _: Order,
        block: &Block,
        deleted: &mut Vec<u64>,
    ) -> Result<()> {
        *deleted = block.inserted.iter().copied().map(EveryOther::deleted).collect();
        Ok(())
    }

    fn needs_term(&self, id: &TermId) -> Result<bool> {
        Ok(id.0[16].is_multiple_of(2))
    }
}

#[test]
fn a_segment_has_what_was_added_whatever_memory_it_gets() {
    let mut chance = StdRng::seed_from_u64(1);
    for (facts, n, limit) in
        [(0, 9, 1 << 20), (1, 9, 0), (9000, 2, 1 << 20), (3000, 9000, 64 << 10), (900, 300, 0)]
    {
        let (model, memory) =
            (Model::random(&mut chance, facts, n, &mut BTreeSet::new()), Memory::new(limit));
        let segment = Segment::open(model.file(), &memory).unwrap();
        let index_bytes = memory.used();
        for table in Table::all() {
            let rows: Vec<(u64, Row)> = (0..).zip(model.rows(table)).collect();
            let absent = Order::Spog.arrange(&fact(&mut chance, 2 * n));
            let edges = rows.iter().step_by(255).chain(rows.iter().step_by(256));
            for key in edges.map(|(_, (key, ..))| key).chain([&absent]).take(8) {
                let from = segment.lower_bound(key).unwrap();
                let (_, first) = rows.split_at(rows.partition_point(|(_, row)| row.0 < *key));
                let local = |(_, row): &(u64, Row)| segment.local_ids(&row.0).unwrap().unwrap();
                assert_eq!(rows.iter().filter(|row| local(row) >= from).count(), first.len());

                let prefix = &key[..chance.random_range(1..=4)];
                let expected: Vec<_> =
                    rows.iter().copied().filter(|(_, row)| row.0.starts_with(prefix)).collect();
                let Some(ids) = segment.local_ids(prefix).unwrap() else {
                    assert_eq!(expected, []);
                    continue;
                };
                let (ids, mut cached) = (&ids[..prefix.len()], segment.blocks(table, &[]));
                assert_eq!(all_rows(&mut segment.blocks(table, ids)), expected);
                assert_eq!(segment.count(table, ids).unwrap(), expected.len() as u64);
                for _ in ["a miss", "a hit"] {
                    cached.seek_cached(ids).unwrap();
                    cached.skip_to([0; 4]);
                    assert_eq!(all_rows(&mut cached), expected);
                }
            }
        }
        let ids: Vec<TermId> = (0..500).map(|_| id(&mut chance, 2 * n)).collect();
        let locals: Vec<_> = ids.iter().map(|id| segment.local_id(id).unwrap()).collect();
        assert_eq!(segment.search_all(&ids).unwrap(), locals);
        let (locals, mut terms) = (Vec::from_iter(0..segment.ids()), BTreeMap::new());
        let ids = segment.term_ids(&locals).unwrap();
        segment
            .terms_at(&locals, &mut |i, term| {
                terms.extend([(ids[i], term.to_vec())]);
                ControlFlow::Continue(())
            })
            .unwrap();
        assert_eq!(terms, model.terms);
        for id in (0..100).map(|_| id(&mut chance, n)) {
            assert_eq!(
                segment.term(&id).unwrap().as_deref(),
                model.terms.get(&id).map(Vec::as_slice)
            );
            assert_eq!(segment.has_term(&id).unwrap(), model.terms.contains_key(&id));
            let from = segment
                .terms_from(&id)
                .unwrap()
                .map(Result::unwrap)
                .map(|(id, term)| (id, term.to_vec()));
            assert!(from.eq(model.terms.range(id..).map(|(id, term)| (*id, term.clone()))));
        }
        assert!(
            memory.used() <= limit.max(index_bytes + limit / 2),
            "{} of {limit} bytes",
            memory.used()
        );
        drop(segment);
        assert_eq!(memory.used(), 0);
    }
}

/// A file that counts how often it is read.
struct Counted(Vec<u8>, AtomicU64);

impl ReadAt for Counted {
    fn name(&self) -> &str {
        self.0.name()
    }

    fn bytes(&self) -> u64 {
        self.0.bytes()
    }

    fn read_at(&self, offset: u64, out: &mut [u8]) -> std::io::Result<()> {
        self.1.fetch_add(1, Relaxed);
        self.0.read_at(offset, out)
    }
}

#[test]
fn a_scan_in_many_calls_reads_a_dictionary_that_does_not_fit_in_long_runs() {
    const LIMIT: u64 = 1 << 20;
    let model =
        Model::random(&mut StdRng::seed_from_u64(7), 40_000, u32::MAX, &mut BTreeSet::new());
    let (file, memory) = (Arc::new(Counted(model.file(), AtomicU64::new(0))), Memory::new(LIMIT));
    let segment = Segment::open(file.clone(), &memory).unwrap();
    assert!(u64::from(segment.ids()) * 17 > LIMIT);
    for table in [Table::Live(Order::Spog), Table::Past(Order::Opsg)] {
        let (reads_before, mut found) = (file.1.load(Relaxed), Vec::new());
        while found.len() < segment.rows_in(table) as usize {
            let mut blocks = segment.blocks(table, &[]);
            blocks.skip_to_position(found.len() as u64);
            let block = blocks.read().unwrap().unwrap();
            let rows: Vec<usize> =
                (found.len() - block.first as usize..block.len()).take(50).collect();
            let mut translated = vec![[TermId::DEFAULT_GRAPH; 4]; rows.len()];
            blocks.translate(&rows, &mut translated, |terms| terms).unwrap();
            found.extend(translated);
            assert!(memory.used() <= LIMIT);
        }
        assert!(found.iter().copied().eq(model.rows(table).into_iter().map(|(terms, ..)| terms)));
        let reads = file.1.load(Relaxed) - reads_before;
        assert!(reads < found.len() as u64 / 4, "{reads} reads for {} rows", found.len());
    }
}

#[test]
fn long_terms_are_decompressed_only_when_they_are_read() {
    const LONG: usize = 2 << 20;
    let ids = BTreeSet::from_iter((0..16).map(|i| TermId::of(&Term::Iri(format!("urn:{i}")))));
    let (mut builder, mut file) = (Builder::default(), Vec::new());
    (0..).zip(&ids).for_each(|(local, id)| {
        builder.add_term(id, &vec![7; if local % 2 == 0 { 9 } else { LONG }])
    });
    builder.write(&Threads::default(), &mut file).unwrap();
    let memory = Memory::new(1 << 30);
    let segment = Segment::open(Arc::new(file), &memory).unwrap();

    assert_eq!(segment.term_at(0).unwrap().as_deref(), Some(&[7; 9][..]));
    assert!(memory.used() < LONG as u64, "a short term has brought its neighbour");
    let locals = Vec::from_iter(0..16);
    segment.terms_at(&locals[1..], &mut |_, _| ControlFlow::Break(())).unwrap();
    assert!(
        memory.used() < 2 * LONG as u64,
        "a read that ends at the first long term has brought others"
    );

    let mut lengths = Vec::new();
    let mut keep = |_, term: &[u8]| {
        lengths.push(term.len());
        ControlFlow::Continue(())
    };
    segment.terms_at(&locals, &mut keep).unwrap();
    assert_eq!(lengths, [9, LONG].repeat(8));
}

/// A segment whose terms take about three times a limit of 1 MiB.
fn many_terms(memory: &Memory) -> (Arc<Segment>, Arc<Counted>) {
    let (mut builder, mut file) = (Builder::default(), Vec::new());
    for id in (0..40_000).map(|i| TermId::of(&Term::Iri(format!("urn:{i}")))) {
        builder.add_term(&id, &id.0[1..].repeat(4));
    }
    builder.write(&Threads::default(), &mut file).unwrap();
    let file = Arc::new(Counted(file, AtomicU64::new(0)));
    (Segment::open(file.clone(), memory).unwrap(), file)
}

/// Reads terms one by one, so that each page that is not cached is a read of the file. Returns the
/// number of these.
fn reads_for(segment: &Segment, file: &Counted, locals: impl Iterator<Item = u32>) -> u64 {
    let before = file.1.load(Relaxed);
    for local in locals {
        let expected = segment.term_id(local).unwrap().0[1..].repeat(4);
        assert_eq!(segment.term_at(local).unwrap().as_deref(), Some(&expected[..]));
    }
    file.1.load(Relaxed) - before
}

/// A file that counts the reads which were not announced.
#[derive(Default)]
struct Announced {
    bytes: Vec<u8>,
    ranges: std::sync::Mutex<Vec<std::ops::Range<u64>>>,
    surprises: AtomicU64,
}

impl ReadAt for Announced {
    fn name(&self) -> &str {
        self.bytes.name()
    }

    fn bytes(&self) -> u64 {
        self.bytes.bytes()
    }

    fn read_at(&self, offset: u64, out: &mut [u8]) -> std::io::Result<()> {
        let is_announced = self.ranges.lock().unwrap().iter().any(|range| range.contains(&offset));
        self.surprises.fetch_add(u64::from(!is_announced), Relaxed);
        self.bytes.read_at(offset, out)
    }

    fn prefetch(&self, ranges: &mut dyn Iterator<Item = std::ops::Range<u64>>) {
        self.ranges.lock().unwrap().extend(ranges);
    }
}

#[test]
fn the_disk_learns_of_scattered_pages_before_they_are_read() {
    let (_, written) = many_terms(&Memory::new(0));
    for locals in
        [Vec::from_iter((0..40_000).step_by(30)), Vec::from_iter((0..40_000).step_by(4000))]
    {
        let file = Arc::new(Announced { bytes: written.0.clone(), ..Announced::default() });
        let segment = Segment::open(file.clone(), &Memory::new(0)).unwrap();
        let before = file.surprises.load(Relaxed);

        let (ids, mut terms) = (segment.term_ids(&locals).unwrap(), Vec::new());
        let mut keep = |_, term: &[u8]| {
            terms.push(term.to_vec());
            std::ops::ControlFlow::Continue(())
        };
        segment.terms_at(&locals, &mut keep).unwrap();
        assert!(terms.into_iter().eq(ids.iter().map(|id| id.0[1..].repeat(4))));
        assert_eq!(file.surprises.load(Relaxed), before);

        // Pages between them are announced only if they are few.
        let announced: u64 =
            file.ranges.lock().unwrap().iter().map(|range| range.end - range.start).sum();
        assert!(
            announced < (locals.len() as u64 * (8 << 10)).min(2 * file.bytes()),
            "{announced} bytes"
        );
    }
}

#[test]
fn the_pages_in_use_are_cached_although_their_segment_does_not_fit() {
    const LIMIT: u64 = 1 << 20;
    let memory = Memory::new(LIMIT);
    let (segment, file) = many_terms(&memory);
    // Each part takes more than half of the limit, so it must evict the one before.
    for part in [0..6000, 30_000..36_000, 12_000..18_000] {
        let reads = [(); 12].map(|()| reads_for(&segment, &file, part.clone().step_by(10)));
        assert!(reads[0] > 100 && reads[11] <= 2, "{part:?}: {reads:?}");
        assert!((LIMIT / 2..=LIMIT).contains(&memory.used()), "{} bytes", memory.used());
    }
}

#[test]
fn a_repeated_scan_of_more_than_fits_finds_many_pages_in_the_cache() {
    // The scan reads a page of the dictionary and one of terms for each id. Together they take 2
    // MiB.
    let scan = || (0..40_000).step_by(128);
    let (segment, file) = many_terms(&Memory::new(3 << 19));
    let reads = [(); 11].map(|()| reads_for(&segment, &file, scan()));
    let pages = 2 * scan().count() as u64;
    assert!(
        reads[1..].iter().sum::<u64>() < 10 * pages * 2 / 3,
        "{reads:?} reads of {pages} pages"
    );
}

#[test]
fn threads_read_the_right_terms_while_they_evict_each_others_pages() {
    const LIMIT: u64 = 128 << 10;
    let memory = Memory::new(LIMIT);
    let (segment, file) = many_terms(&memory);
    Cores::new(8).map(0..8, |seed| {
        let mut chance = StdRng::seed_from_u64(seed);
        reads_for(&segment, &file, (0..2000).map(|_| chance.random_range(0..40_000)))
    });
    assert!(memory.used() <= LIMIT, "{} bytes", memory.used());
    drop(segment);
    assert_eq!(memory.used(), 0);
}

#[test]
fn an_id_is_found_in_one_read_if_the_filter_does_not_fit() {
    let model = Model::random(&mut StdRng::seed_from_u64(8), 1000, u32::MAX, &mut BTreeSet::new());
    let file = Arc::new(Counted(model.file(), AtomicU64::new(0)));
    let segment = Segment::open(file.clone(), &Memory::new(0)).unwrap();
    let before = file.1.load(Relaxed);
    assert!(model.terms.keys().all(|id| segment.local_id(id).unwrap().is_some()));
    assert_eq!(file.1.load(Relaxed) - before, model.terms.len() as u64);
}

#[test]
fn many_ids_are_found_in_fewer_reads_than_the_dictionary_has_pages() {
    let model = Model::random(&mut StdRng::seed_from_u64(9), 3000, u32::MAX, &mut BTreeSet::new());
    let file = Arc::new(Counted(model.file(), AtomicU64::new(0)));
    let segment = Segment::open(file.clone(), &Memory::new(0)).unwrap();
    let locals = Vec::from_iter((0..3200).map(|i| i * 7919 % segment.ids()));
    let ids = segment.term_ids(&locals).unwrap();
    let before = file.1.load(Relaxed);
    assert!(segment.search_all(&ids).unwrap().into_iter().eq(locals.into_iter().map(Some)));
    let (reads, pages) = (file.1.load(Relaxed) - before, segment.ids().div_ceil(128));
    assert!(reads <= u64::from(pages), "{reads} reads of {pages} pages");
}

#[test]
fn one_of_many_versions_of_a_fact_is_found_in_one_page() {
    let (fact, mut builder, mut file) =
        (fact(&mut StdRng::seed_from_u64(5), 9), Builder::default(), Vec::new());
    (0..100_000).for_each(|i| builder.add_fact(&fact, &[Order::Spog], 2 * i, 2 * i + 1));
    builder.write(&Threads::default(), &mut file).unwrap();
    let segment = Segment::open(file, &Memory::new(1 << 20)).unwrap();
    let ids = segment.local_ids(&Order::Spog.arrange(&fact)).unwrap().unwrap();
    for index in [0, 510, 512, 199_998] {
        let rows = all_rows(
            &mut segment
                .blocks(Table::Past(Order::Spog), &ids)
                .only(Lifetimes::at(LogIndex(index))),
        );
        assert!(
            rows.len() <= 256 && rows.iter().any(|(_, (_, inserted, _))| *inserted == index),
            "at {index}"
        );
    }
}

#[test]
fn a_merged_segment_equals_one_that_is_built_at_once() {
    let (mut chance, memory) = (StdRng::seed_from_u64(2), Memory::new(1 << 20));
    let all_threads = all_threads();
    for n in [3, 20, 2000].repeat(20) {
        let sizes: Vec<usize> =
            (0..chance.random_range(1..7)).map(|_| (1 << chance.random_range(0..11)) - 1).collect();
        let live = &mut BTreeSet::new();
        let models: Vec<Model> =
            sizes.iter().map(|facts| Model::random(&mut chance, *facts, n, live)).collect();
        let segments: Vec<Arc<Segment>> =
            models.iter().map(|m| Segment::open(m.file(), &memory).unwrap()).collect();
        let sweep_until =
            chance.random_bool(0.7).then(|| LogIndex(chance.random_range(0..1 << 40)));

        let mut expected = Model::default();
        for model in models {
            expected.versions.extend(model.versions);
            expected.terms.extend(model.terms);
            expected.pins.extend(model.pins);
        }
        for ((_, inserted), deleted) in
            expected.versions.iter_mut().filter(|(_, deleted)| **deleted == NEVER)
        {
            *deleted = EveryOther::deleted(*inserted);
        }
        if let Some(until) = sweep_until {
            expected.versions.retain(|_, deleted| *deleted > until.0);
            let mut used = expected.pins.clone();
            used.extend(expected.versions.keys().flat_map(|(fact, _)| Order::Spog.arrange(fact)));
            expected.terms.retain(|id, _| used.contains(id) || EveryOther.needs_term(id).unwrap());
        }
        let file = expected.file();
        for threads in &all_threads {
            let mut merged = Vec::new();
            merge(&segments, &EveryOther, sweep_until, threads, &mut merged).unwrap();
            assert!(merged == file, "{sizes:?}, swept until {sweep_until:?}, {threads:?}");
            assert!(expected.file_by(threads) == file, "{sizes:?}, {threads:?}");
        }
    }
}

#[test]
fn damage_to_any_byte_is_reported() {
    let file = Model::random(&mut StdRng::seed_from_u64(3), 50, 30, &mut BTreeSet::new()).file();
    let memory = Memory::new(0);
    let read_all = |file: Vec<u8>| {
        let segment = Segment::open(file, &memory)?;
        Holders::of([TermId::DEFAULT_GRAPH].into_iter(), [&segment].into_iter())?;
        merge(&[segment], &EveryOther, None, &Threads::default(), &mut Vec::new())
    };
    read_all(file.clone()).unwrap();
    for at in 0..file.len() {
        let mut flipped = file.clone();
        flipped[at] ^= 1 << (at % 8);
        assert!(matches!(read_all(flipped), Err(SegmentError::Damaged(_))), "byte {at}");
        assert!(
            matches!(read_all(file[..at].to_vec()), Err(SegmentError::Damaged(_))),
            "{at} bytes"
        );
    }
}

#[test]
fn few_absent_ids_pass_the_filter() {
    let mut chance = StdRng::seed_from_u64(4);
    let file = Model::random(&mut chance, 5000, u32::MAX, &mut BTreeSet::new()).file();
    let segment = Segment::open(file, &Memory::new(1 << 20)).unwrap();
    let passed =
        (0..10_000).filter(|_| segment.may_have(&id(&mut chance, u32::MAX)).unwrap()).count();
    assert!(passed < 150, "{passed} of 10,000");
}

#[test]
fn tombstones_are_read_from_any_position_and_take_few_bytes() {
    let mut chance = StdRng::seed_from_u64(6);
    let targets = [(3, Order::Spog), (3, Order::Opsg), (u64::MAX, Order::Posg)];
    let tombstone = |_| Tombstone {
        target: targets[chance.random_range(0..30).min(2)],
        position: chance.random_range(0..3_000_000),
        deleted: chance.random_range(5_000_000..6_000_000),
    };
    let (all, mut file): (BTreeSet<Tombstone>, _) =
        ((0..30_000).map(tombstone).collect(), Vec::new());
    Tombstones::write(&mut all.iter().flat_map(|twice| [Ok(*twice), Ok(*twice)]), &mut file)
        .unwrap();
    assert!(file.len() <= 4 * all.len(), "{} bytes", file.len());
    let read = Tombstones::open(file, &Memory::new(1 << 20)).unwrap();
    assert_eq!(read.groups().iter().map(|group| group.count).sum::<u64>(), all.len() as u64);
    for target in targets.into_iter().chain([(3, Order::Posg)]) {
        for position in
            all.iter().step_by(2560).flat_map(|t| [t.position, t.position + 1]).chain([0, u64::MAX])
        {
            let expected =
                all.iter().filter(|t| t.target == target && t.position >= position).copied();
            assert!(read.read_from(target, position).map(Result::unwrap).eq(expected));
        }
    }
}

#[test]
fn pieces_are_read_back() {
    let indexes: Vec<u8> = (0..700u64).flat_map(|i| (i * i % 999).to_le_bytes()).collect();
    let (pieces, mut file) = ([vec![], vec![0xff; 16], vec![1, 2, 3], indexes], Vec::new());
    let packed = pieces.iter().flat_map(|piece| [Packed::bytes(piece), Packed::integers(piece)]);
    Pieces::write(&mut (0..).zip(packed).map(|(key, piece)| Ok((vec![key], piece))), &mut file)
        .unwrap();
    let read = Pieces::open(file).unwrap();
    for number in 0..8 {
        assert_eq!(read.keys()[number], [number as u8]);
        assert_eq!(read.read(number).unwrap().unpack().unwrap(), pieces[number / 2]);
    }
    assert!(read.bytes_of(7) < read.bytes_of(6) / 4);
}

#[test]
fn terms_with_symbols_are_read_and_merged_as_they_were_added() {
    let mut chance = StdRng::seed_from_u64(7);
    let mut term = |i: u32| match i % 8 {
        0 => Term::Blank(format!("b{i}")),
        1..4 => Term::Iri(format!("https://example.org/a/rather/long/namespace/of/things#{i}")),
        // Rare characters have no symbols.
        _ => Term::string(format!(
            "text {i} with {} and {}",
            chance.random::<char>(),
            "é".repeat(i as usize % 90)
        )),
    };
    let terms = BTreeMap::from_iter(
        (0..60_000)
            .map(&mut term)
            .map(|term| (TermId::of(&term), beam_model::codec::encode(&term))),
    );
    let is_stored = |local: usize| !local.is_multiple_of(7);
    let file_of = |parts: std::ops::Range<usize>| {
        let mut builder = Builder::default();
        for (local, (id, term)) in
            terms.iter().enumerate().filter(|(local, _)| parts.contains(&(local % 2)))
        {
            builder.pin(id);
            if is_stored(local) {
                builder.add_term(id, term);
            }
        }
        let mut file = Vec::new();
        builder.write(&Threads::default(), &mut file).unwrap();
        file
    };
    let whole = file_of(0..2);
    let texts = Vec::from_iter(terms.values());

    // With this much memory, some pages of terms are cached, but not all.
    let tight = 1024 * Segment::open(whole.clone(), &Memory::new(0)).unwrap().texts.len() as u64;
    for (limit, step) in [(0, 1), (0, 301), (tight, 1), (tight, 37), (1 << 30, 1), (1 << 30, 301)] {
        let memory = Memory::new(limit);
        let segment = Segment::open(whole.clone(), &memory).unwrap();
        assert_eq!(segment.index.texts.symbols.len(), 2, "IRIs and literals have a table each");
        let locals = Vec::from_iter((0..segment.ids()).step_by(step));
        let mut found = vec![None; locals.len()];
        let mut keep = |i: usize, term: &[u8]| {
            found[i] = Some(term.to_vec());
            ControlFlow::Continue(())
        };
        segment.terms_at(&locals, &mut keep).unwrap();
        for (local, found) in locals.into_iter().zip(found) {
            assert_eq!(found.as_ref(), is_stored(local as usize).then_some(texts[local as usize]));
            assert!(step == 1 || segment.term_at(local).unwrap().as_deref() == found.as_deref());
        }

        let cached = (0..segment.texts.len())
            .filter(|page| segment.texts.snapshot().get(*page).is_some())
            .count();
        assert!(
            limit != tight || (1..segment.texts.len()).contains(&cached),
            "{cached} pages are cached"
        );
        drop(segment);
        assert_eq!(memory.used(), 0);
    }

    struct Alone;
    impl Surroundings for Alone {
        fn has_deleted(&self, _: usize, _: Order) -> bool {
            false
        }
        fn read_deleted(&self, _: usize, _: Order, _: &Block, _: &mut Vec<u64>) -> Result<()> {
            Ok(())
        }
        fn needs_term(&self, _: &TermId) -> Result<bool> {
            Ok(false)
        }
    }
    let halves = [0..1, 1..2].map(|half| Segment::open(file_of(half), &Memory::new(0)).unwrap());
    for threads in all_threads() {
        let mut merged = Vec::new();
        merge(&halves, &Alone, None, &threads, &mut merged).unwrap();
        assert!(merged == whole, "{threads:?}");
    }
}
