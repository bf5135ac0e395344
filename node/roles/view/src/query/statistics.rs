//! Statistics for planning. Counts come from counters and from the indexes of segments, so those of
//! frequent objects are exact. Distinct values and pairs of predicates are sampled.

use beam_segments::{Lifetimes, Order, Segment, Table};
use beam_store::{Selection, Snapshot, StorageError};
use beam_wire::fact::{GraphPattern, Pattern};
use beam_wire::message::query::Estimate;
use beam_wire::{DatabaseId, LogIndex, TermId};
use foldhash::HashMap;
use std::hash::Hash;
use std::sync::{Arc, Mutex, MutexGuard};

/// Pages that are sampled for a predicate.
const SAMPLES: u64 = 32;
/// A predicate with at most this many facts in each segment is not sampled: so many of its facts
/// are read instead.
const READ_MAX: usize = 256;
const PATTERNS_MAX: usize = 16_384;
/// The samples of objects take 4 KiB each.
const SAMPLED_PREDICATES_MAX: usize = 1024;

/// What a view has found out. Clones share it.
#[derive(Clone, Default)]
pub struct Estimates(Arc<Mutex<EstimateCache>>);

/// A predicate in a database.
type Predicate = (DatabaseId, TermId);

#[derive(Default)]
struct EstimateCache {
    /// Each with the number of facts that it was taken of.
    samples: HashMap<(DatabaseId, Pattern), (u64, Estimate)>,
    /// Each with the entry that was applied then.
    predicates: HashMap<Predicate, (LogIndex, Estimate)>,
    /// The numbers of facts with frequent objects, such as classes, each with the entry that was
    /// applied then.
    counts: HashMap<(DatabaseId, Pattern), (LogIndex, u64)>,
    /// The sampled objects of predicates, each with the number of facts that they were taken of.
    objects: HashMap<Predicate, (u64, Arc<[TermId]>)>,
}

impl Estimates {
    /// Returns the estimate of a pattern in all graphs, or of all facts of a named graph. The
    /// subject of the pattern is a predicate, and stands for all subjects that have it.
    pub fn estimate(
        &self,
        snapshot: &Snapshot,
        pattern: &Pattern,
    ) -> Result<Estimate, StorageError> {
        let all = match pattern.graph {
            GraphPattern::Named(graph) => snapshot.rows_with(Order::Gspo, &[graph])?,
            _ => snapshot.progress().facts,
        };
        let of_predicate = pattern
            .predicate
            .map(|predicate| self.of_predicate(snapshot, predicate))
            .transpose()?;
        let estimate =
            of_predicate.unwrap_or(Estimate { facts: all, subjects: all / 8, objects: all / 8 });
        if let (Some(first), Some(second)) = (pattern.subject, pattern.predicate) {
            let (of_first, terms) = (
                self.of_predicate(snapshot, first)?,
                Vec::from_iter([second].into_iter().chain(pattern.object)),
            );
            return self.cached(
                (snapshot.database(), *pattern),
                of_first.facts + estimate.facts,
                || {
                    let [facts, subjects] =
                        scaled(sample_pair(snapshot, first, &terms)?, of_first.facts);
                    Ok(Estimate { facts, subjects, objects: estimate.objects.min(facts) })
                },
            );
        }
        let Some(object) = pattern.object else { return Ok(estimate) };
        Ok(Estimate { facts: self.with_object(snapshot, pattern, object)?, ..estimate })
    }

    /// The facts of a pattern with its object. Counting them decodes up to two pages of each
    /// segment.
    fn with_object(
        &self,
        snapshot: &Snapshot,
        pattern: &Pattern,
        object: TermId,
    ) -> Result<u64, StorageError> {
        let (applied, key) = (snapshot.progress().applied, (snapshot.database(), *pattern));
        if let Some((_, facts)) = self.known().counts.get(&key).filter(|(then, _)| *then == applied)
        {
            return Ok(*facts);
        }

        let (order, terms) = match pattern.predicate {
            Some(predicate) => (Order::Posg, vec![predicate, object]),
            None => (Order::Opsg, vec![object]),
        };
        let facts = snapshot.rows_with(order, &terms)?;
        if facts > READ_MAX as u64 {
            keep(&mut self.known().counts, key, (applied, facts));
        }
        Ok(facts)
    }

    /// A sample of the objects of a predicate.
    pub fn objects(
        &self,
        snapshot: &Snapshot,
        predicate: TermId,
    ) -> Result<Arc<[TermId]>, StorageError> {
        let facts = snapshot.count(&predicate, false) + snapshot.count(&predicate, true);
        let key = (snapshot.database(), predicate);
        if let Some((_, objects)) =
            self.known().objects.get(&key).filter(|(then, _)| then.abs_diff(facts) <= facts / 64)
        {
            return Ok(objects.clone());
        }
        let objects: Arc<[TermId]> = super::objects::sample(snapshot, predicate)?.into();
        let known = &mut self.known().objects;
        if known.len() >= SAMPLED_PREDICATES_MAX {
            known.clear();
        }
        known.insert(key, (facts, objects.clone()));
        Ok(objects)
    }

    fn of_predicate(
        &self,
        snapshot: &Snapshot,
        predicate: TermId,
    ) -> Result<Estimate, StorageError> {
        let (applied, key) = (snapshot.progress().applied, (snapshot.database(), predicate));
        if let Some((_, estimate)) =
            self.known().predicates.get(&key).filter(|(then, _)| *then == applied)
        {
            return Ok(*estimate);
        }
        let facts = snapshot.count(&predicate, false) + snapshot.count(&predicate, true);
        let pattern = Pattern {
            subject: None,
            predicate: Some(predicate),
            object: None,
            graph: GraphPattern::Any,
        };
        let sampled = self.cached((snapshot.database(), pattern), facts, || {
            let [subjects, objects] = scaled(sample_distinct(snapshot, predicate)?, facts);
            Ok(Estimate { facts, subjects, objects })
        })?;
        let estimate = Estimate { facts, ..sampled };
        keep(&mut self.known().predicates, key, (applied, estimate));
        Ok(estimate)
    }

    /// A pattern is sampled again when the number of facts has changed by an eighth.
    fn cached(
        &self,
        key: (DatabaseId, Pattern),
        facts: u64,
        sample: impl FnOnce() -> Result<Estimate, StorageError>,
    ) -> Result<Estimate, StorageError> {
        if let Some((_, sampled)) =
            self.known().samples.get(&key).filter(|(then, _)| then.abs_diff(facts) <= facts / 8)
        {
            return Ok(*sampled);
        }
        let estimate = sample()?;
        keep(&mut self.known().samples, key, (facts, estimate));
        Ok(estimate)
    }

    fn known(&self) -> MutexGuard<'_, EstimateCache> {
        self.0.lock().expect("no holder panics")
    }
}

fn keep<K: Eq + Hash, V>(known: &mut HashMap<K, V>, key: K, value: V) {
    if known.len() >= PATTERNS_MAX {
        known.clear();
    }
    known.insert(key, value);
}

fn scaled(shares: [f64; 2], facts: u64) -> [u64; 2] {
    shares.map(|share| (share * facts as f64).ceil() as u64)
}

/// Distinct subjects and objects for each fact. A fact whose subject has `n` facts stands for
/// `1 / n` subjects.
fn sample_distinct(snapshot: &Snapshot, predicate: TermId) -> Result<[f64; 2], StorageError> {
    let sampled = sample(snapshot, predicate, |segment, [p, o, s]| {
        Ok([
            segment.count(Table::Live(Order::Spog), &[s, p])?,
            segment.count(Table::Live(Order::Posg), &[p, o])?,
        ]
        .map(|n| 1.0 / n.max(1) as f64))
    });
    if let Some(shares) = sampled? {
        return Ok(shares);
    }
    let first = snapshot
        .versions(&Selection::of(Order::Posg, Lifetimes::LIVE).with_prefix(&[predicate]))?
        .take(READ_MAX);
    let first: Vec<_> = first
        .map(|row| row.map(|(fact, ..)| [fact.subject, fact.object]))
        .collect::<Result<_, _>>()?;
    let distinct =
        |i: usize| first.iter().map(|terms| terms[i]).collect::<foldhash::HashSet<_>>().len();
    Ok([0, 1].map(|i| distinct(i) as f64 / first.len().max(1) as f64))
}

/// For each fact of one predicate: the facts that its subjects have with another predicate, and
/// perhaps an object, and the subjects that have any.
fn sample_pair(
    snapshot: &Snapshot,
    first: TermId,
    second: &[TermId],
) -> Result<[f64; 2], StorageError> {
    let sampled = sample(snapshot, first, |segment, [p, _, s]| {
        let (own, terms) = (
            segment.count(Table::Live(Order::Spog), &[s, p])?.max(1),
            [&[segment.term_id(s)?], second].concat(),
        );
        let facts = snapshot.rows_with(Order::Spog, &terms)?;
        Ok([facts, facts.min(1)].map(|n| n as f64 / own as f64))
    });
    // A sample without a match only shows that matches are rare.
    Ok(sampled?.unwrap_or([1.0; 2]).map(|share| share.max(0.1 / SAMPLES as f64)))
}

/// The means of two measures over a predicate's facts in the segment that has most of them; none if
/// these are few.
fn sample(
    snapshot: &Snapshot,
    predicate: TermId,
    measure: impl Fn(&Arc<Segment>, [u32; 3]) -> Result<[f64; 2], StorageError>,
) -> Result<Option<[f64; 2]>, StorageError> {
    let table = Table::Live(Order::Posg);
    let rows_in = |segment: &Arc<Segment>| {
        segment.local_id(&predicate)?.map_or(Ok(0), |id| segment.count(table, &[id]))
    };
    let sizes = snapshot.segments().map(|segment| Ok((rows_in(segment)?, segment)));
    let largest =
        sizes.collect::<Result<Vec<_>, StorageError>>()?.into_iter().max_by_key(|(rows, _)| *rows);
    let Some((rows, segment)) = largest.filter(|(rows, _)| *rows > READ_MAX as u64) else {
        return Ok(None);
    };
    let (mut blocks, mut samples) =
        (segment.blocks(table, segment.local_id(&predicate)?.as_slice()), Vec::new());
    while let Some(block) = blocks.read()? {
        for [p, o, s, _] in (0..block.len()).step_by(64).map(|i| block.row(i)) {
            samples.push(measure(segment, [p, o, s])?);
        }
        blocks.skip_to_position(blocks.position() + rows / SAMPLES);
    }
    Ok(Some(
        [0, 1].map(|i| samples.iter().map(|sample| sample[i]).sum::<f64>() / samples.len() as f64),
    ))
}
