//! The facts of a shapes graph in three orders, so that the matches of any pattern are one range.

use super::copy;
use crate::Result;
use crate::limits::fact_key::Key;
use crate::limits::meter::Meter;
use crate::rows::ids::{Id, Ids};
use crate::rows::sorted;
use beam_wire::message::query::Estimate;
use beam_wire::shacl::SH;
use beam_wire::{Term, TermId, codec};
use foldhash::HashMap;
use std::collections::{BTreeMap, BTreeSet};

/// The memory of a term beside its text.
const TERM_BYTES: usize = 96;
/// The work of hashing the terms of a fact and of sorting it, in nanoseconds.
const FACT_STEPS: usize = 1500;

/// The numbers of a subject, a predicate and an object.
pub(super) type Row = [u32; 3];

/// The facts of a shapes graph.
#[derive(Debug, Default)]
pub struct Vocabulary {
    numbers: HashMap<TermId, u32>,
    /// Each term with its encoding, by its number.
    terms: Vec<(TermId, Box<[u8]>)>,
    /// The rows, rotated to the left by the position in this array, in ascending order.
    orders: [Vec<Row>; 3],
    /// The numbers of distinct subjects and of distinct objects of each predicate.
    distinct: HashMap<TermId, [u64; 2]>,
    /// The patterns by which a [copy] is recognized.
    pub(super) marks: Vec<Key>,
}

impl Vocabulary {
    /// The links of `sh:shapesGraph` are left out, because they configure validation and describe
    /// no node.
    pub fn of(
        graph: &BTreeMap<Term, BTreeMap<String, BTreeSet<Term>>>,
        meter: &Meter<'_>,
    ) -> Result<Vocabulary> {
        let mut vocabulary = Vocabulary::default();
        let mut rows = Vec::new();
        let mut candidates = copy::Candidates::default();
        for (subject, properties) in graph {
            for (predicate, objects) in
                properties.iter().filter(|(own, _)| own.strip_prefix(SH) != Some("shapesGraph"))
            {
                meter.spend(FACT_STEPS * objects.len())?;
                meter.take((3 * size_of::<Row>() + size_of::<Key>()) * objects.len())?;
                let is_of_shacl = predicate.starts_with(SH);
                let subject = vocabulary.add_term(subject, meter)?;
                let predicate = vocabulary.add_term(&Term::Iri(predicate.clone()), meter)?;
                for object in objects {
                    let row = [subject, predicate, vocabulary.add_term(object, meter)?];
                    candidates.add(row.map(|number| vocabulary.term(number)), is_of_shacl);
                    rows.push(row);
                }
            }
        }

        vocabulary.orders = [0, 1, 2].map(|by| sorted(rows.iter().map(|row| rotated(*row, by))));
        vocabulary.count_distinct();
        vocabulary.marks = candidates.into_marks();
        Ok(vocabulary)
    }

    fn add_term(&mut self, term: &Term, meter: &Meter<'_>) -> Result<u32> {
        let id = TermId::of(term);
        if let Some(known) = self.numbers.get(&id) {
            return Ok(*known);
        }
        let text = codec::encode(term);
        meter.take(TERM_BYTES + text.len())?;

        let number = self.terms.len() as u32;
        self.numbers.insert(id, number);
        self.terms.push((id, text.into()));
        Ok(number)
    }

    fn count_distinct(&mut self) {
        let [by_subject, by_predicate, _] = &self.orders;
        let is_same_pair = |a: &Row, b: &Row| a[..2] == b[..2];
        for rows in by_subject.chunk_by(is_same_pair) {
            let (predicate, _) = self.terms[rows[0][1] as usize];
            self.distinct.entry(predicate).or_default()[0] += 1;
        }
        for rows in by_predicate.chunk_by(is_same_pair) {
            let (predicate, _) = self.terms[rows[0][0] as usize];
            self.distinct.entry(predicate).or_default()[1] += 1;
        }
    }

    /// Whether any fact has a term.
    pub fn mentions(&self, term: &TermId) -> bool {
        self.numbers.contains_key(term)
    }

    /// Whether any fact has a predicate.
    pub fn has_predicate(&self, predicate: &TermId) -> bool {
        self.distinct.contains_key(predicate)
    }

    /// The statistics of a pattern. The number of its facts is exact.
    pub fn estimate(&self, key: Key) -> Estimate {
        let facts = self.range(key).1.len() as u64;
        let distinct = key[1].and_then(|predicate| self.distinct.get(&predicate));
        let [subjects, objects] =
            distinct.map_or([facts; 2], |distinct| distinct.map(|count| count.min(facts)));
        Estimate { facts, subjects, objects }
    }

    /// The facts of some keys, including those with blank nodes.
    pub fn all_facts(&self, ids: &Ids<'_>, keys: &[Key]) -> Result<Vec<[Id; 3]>> {
        self.in_ids(ids, &Vec::from_iter(keys.iter().flat_map(|key| self.matches(*key))))
    }

    pub(super) fn matches(&self, key: Key) -> impl Iterator<Item = Row> {
        let (by, rows) = self.range(key);
        rows.iter().map(move |row| rotated(*row, 3 - by))
    }

    /// The matches of a key, in the order that begins with its terms, and the rotation of that
    /// order.
    fn range(&self, key: Key) -> (usize, &[Row]) {
        let is_first_given =
            |position: &usize| key[*position].is_some() && key[(position + 2) % 3].is_none();
        let by = (0..3).find(is_first_given).unwrap_or(0);

        let mut prefix = [0; 3];
        let mut length = 0;
        for term in rotated(key, by).into_iter().flatten() {
            let Some(number) = self.numbers.get(&term) else { return (by, &[]) };
            prefix[length] = *number;
            length += 1;
        }

        let rows = &self.orders[by];
        let rest = &rows[rows.partition_point(|row| row[..length] < prefix[..length])..];
        (by, &rest[..rest.partition_point(|row| row[..length] == prefix[..length])])
    }

    pub(super) fn term(&self, number: u32) -> TermId {
        self.terms[number as usize].0
    }

    /// Gives the terms of some rows their ids, together with their texts.
    pub(super) fn in_ids(&self, ids: &Ids<'_>, rows: &[Row]) -> Result<Vec<[Id; 3]>> {
        let mut known = HashMap::default();
        for number in sorted(rows.iter().flatten().copied()) {
            let (term, text) = &self.terms[number as usize];
            known.insert(number, ids.add_encoded(*term, || text.to_vec())?);
        }
        Ok(rows.iter().map(|row| row.map(|number| known[&number])).collect())
    }
}

fn rotated<T>(mut places: [T; 3], by: usize) -> [T; 3] {
    places.rotate_left(by);
    places
}
