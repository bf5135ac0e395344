//! Compares segments with sorted maps.

use super::*;
use beam_wire::{Fact, Term, TermId};
use rand::rngs::StdRng;
use rand::{Rng, SeedableRng};
use std::collections::BTreeMap;
use std::sync::Arc;

#[derive(Clone, Default)]
struct Model {
    facts: BTreeMap<Fact, u64>,
    terms: BTreeMap<TermId, Vec<u8>>,
}

/// Most are 0, so that some small segments have no others.
fn value_of(id: &TermId) -> u64 {
    [0, 0, 0, 7, VALUE_MAX][usize::from(id.0[2] % 5)]
}

/// One of `n` ids, hashed or inline.
fn id(chance: &mut StdRng, n: u32) -> TermId {
    let number = chance.random_range(0..n);
    TermId::of(&if number % 3 == 0 { Term::string(number.to_string()) } else { Term::Iri(format!("urn:{number}")) })
}

fn fact(chance: &mut StdRng, n: u32) -> Fact {
    let graph = if chance.random_bool(0.9) { TermId::DEFAULT_GRAPH } else { id(chance, 2) };
    Fact { subject: id(chance, n), predicate: id(chance, 4), object: id(chance, n), graph }
}

impl Model {
    fn random(chance: &mut StdRng, facts: usize, n: u32) -> Model {
        let values = [TOMBSTONE, 1, 2, 1000, VALUE_MAX];
        let term = |id: TermId| (id, id.0.repeat(usize::from(id.0[1] % 9)));
        Model {
            terms: (0..facts / 4).map(|_| term(id(chance, n))).collect(),
            facts: (0..facts).map(|_| (fact(chance, n), values[chance.random_range(0..5)])).collect(),
        }
    }

    fn file(&self) -> Vec<u8> {
        let (mut builder, mut file) = (Builder::default(), Vec::new());
        self.facts.iter().for_each(|(fact, value)| builder.add_fact(fact, &Order::ALL, *value));
        self.terms.iter().for_each(|(id, term)| builder.add_term(id, term, value_of(id)));
        builder.write(&mut file).unwrap();
        file
    }

    fn stacked(models: &[Model]) -> Model {
        let mut all = Model::default();
        for model in models.iter().cloned() {
            all.facts.extend(model.facts);
            all.terms.extend(model.terms);
        }
        all
    }
}

fn all_rows(blocks: &mut crate::Blocks) -> Vec<([u32; 4], u64)> {
    let mut rows = Vec::new();
    while let Some(block) = blocks.read().unwrap() {
        rows.extend(block.values.iter().enumerate().map(|(i, value)| (block.row(i), *value)));
    }
    rows
}

#[test]
fn a_segment_has_what_was_added_whatever_memory_it_gets() {
    let mut chance = StdRng::seed_from_u64(1);
    for (facts, n, limit) in [(0, 9, 1 << 20), (1, 9, 0), (900, 20, 1 << 20), (5000, 9000, 32 << 10), (3000, 300, 0)] {
        let (model, memory) = (Model::random(&mut chance, facts, n), Memory::new(limit));
        let segment = Segment::open(model.file(), &memory).unwrap();
        let index_bytes = memory.used();
        for order in Order::ALL {
            let rows: BTreeMap<_, _> = model.facts.iter().map(|(fact, value)| (order.arrange(fact), *value)).collect();
            let absent: Vec<_> = (0..10).map(|_| order.arrange(&fact(&mut chance, 2 * n))).collect();
            for key in rows.keys().step_by(255).chain(rows.keys().step_by(256)).chain(&absent) {
                assert_eq!(segment.get(order, key).unwrap(), rows.get(key).copied());
                let from = segment.rows_from(order, key).unwrap().map(Result::unwrap).take(300);
                assert!(from.eq(rows.range(*key..).map(|(key, value)| (*key, *value)).take(300)));
                let prefix = &key[..chance.random_range(0..=4)];
                let with = segment.rows_with(order, prefix).unwrap().into_iter().flatten().map(Result::unwrap);
                assert!(with.eq(rows.clone().into_iter().filter(|(key, _)| key.starts_with(prefix))));
                let Some(ids) = segment.local_ids(prefix).unwrap() else { continue };
                let (ids, mut cached) = (&ids[..prefix.len()], segment.blocks(order, &[]));
                let expected = all_rows(&mut segment.blocks(order, ids));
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
        segment.terms_at(&locals, |i, term| terms.extend([(ids[i], term.to_vec())])).unwrap();
        assert_eq!(terms, model.terms);
        for id in (0..100).map(|_| id(&mut chance, n)) {
            assert_eq!(segment.term(&id).unwrap().as_deref(), model.terms.get(&id).map(Vec::as_slice));
            assert_eq!(segment.has_term(&id).unwrap(), model.terms.contains_key(&id));
            let from = segment.terms_from(&id).unwrap().map(Result::unwrap);
            let expected = model.terms.range(id..).map(|(id, term)| (*id, term.clone(), value_of(id)));
            assert!(from.map(|(id, term, value)| (id, term.to_vec(), value)).eq(expected));
        }
        assert!(memory.used() <= limit.max(index_bytes), "{} of {limit} bytes", memory.used());
        drop(segment);
        assert_eq!(memory.used(), 0);
    }
}

#[test]
fn a_merged_segment_equals_one_that_is_built_at_once() {
    let (mut chance, memory) = (StdRng::seed_from_u64(2), Memory::new(1 << 20));
    for n in [3, 20, 2000].repeat(20) {
        let sizes: Vec<usize> = (0..chance.random_range(1..7)).map(|_| (1 << chance.random_range(0..11)) - 1).collect();
        let models: Vec<Model> = sizes.iter().map(|facts| Model::random(&mut chance, *facts, n)).collect();
        let segments: Vec<Arc<Segment>> = models.iter().map(|m| Segment::open(m.file(), &memory).unwrap()).collect();
        let (first, mut merged) = (chance.random_range(0..models.len()), Vec::new());
        merge(&segments[..first], &segments[first..], &mut merged).unwrap();

        let (older, mut expected) = (Model::stacked(&models[..first]), Model::stacked(&models[first..]));
        expected.facts.retain(|fact, value| *value != TOMBSTONE || older.facts.get(fact) > Some(&TOMBSTONE));
        assert!(merged == expected.file(), "{sizes:?} from {first} on");
    }
}

/// Backups have such segments, and earlier versions read them.
#[test]
fn a_segment_whose_terms_have_no_values_is_of_the_first_format() {
    for (value, magic) in [(0, b"BEAMSEG1"), (1, b"BEAMSEG2")] {
        let (mut builder, mut file) = (Builder::default(), Vec::new());
        builder.add_term(&TermId::of(&Term::Iri("urn:a".into())), b"a", value);
        builder.write(&mut file).unwrap();
        assert!(file.ends_with(magic), "value {value}");
    }
}

#[test]
fn damage_to_any_byte_is_reported() {
    let (file, memory) = (Model::random(&mut StdRng::seed_from_u64(3), 40, 30).file(), Memory::new(0));
    let read_all = |file: Vec<u8>| {
        let segment = Segment::open(file, &memory)?;
        segment.has_term(&TermId::DEFAULT_GRAPH)?;
        merge(&[], &[segment], &mut Vec::new())
    };
    read_all(file.clone()).unwrap();
    for at in 0..file.len() {
        let mut flipped = file.clone();
        flipped[at] ^= 1 << (at % 8);
        assert!(matches!(read_all(flipped), Err(SegmentError::Damaged(_))), "byte {at}");
        assert!(matches!(read_all(file[..at].to_vec()), Err(SegmentError::Damaged(_))), "{at} bytes");
    }
}

#[test]
fn few_absent_ids_pass_the_filter() {
    let mut chance = StdRng::seed_from_u64(4);
    let segment = Segment::open(Model::random(&mut chance, 5000, u32::MAX).file(), &Memory::new(1 << 20)).unwrap();
    let passed = (0..10_000).filter(|_| segment.may_have(&id(&mut chance, u32::MAX)).unwrap()).count();
    assert!(passed < 150, "{passed} of 10,000");
}

#[test]
fn arrays_are_read_back() {
    let (arrays, mut file) = ([vec![], vec![0; 256], (0..700).map(|i| i * i % 999).collect()], Vec::new());
    Arrays::write(&mut arrays.iter().cloned(), &mut file).unwrap();
    let read = Arrays::open(file).unwrap();
    assert_eq!(read.len(), 3);
    for (number, array) in arrays.iter().enumerate() {
        assert!(read.read(number).unwrap().into_iter().eq(array.iter().flat_map(|value| value.to_le_bytes())));
    }
}
