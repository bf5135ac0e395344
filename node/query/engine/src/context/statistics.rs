//! The statistics of a query's patterns, as the views estimate them.
//!
//! Views count the facts of all graphs, and the order of a join shows which of two counts is less.
//! So a caller who may read only some graphs gets other statistics. Its queries take each object to
//! be as frequent as any other of its predicate. A plan that it asks to see rests on its own facts
//! alone, which costs too much for every query.

use super::Context;
use super::count::count_up_to;
use crate::Result;
use crate::limits::lock;
use crate::limits::tuning::{OBSERVED_MIN, PREDICATES, SELECTIVITY};
use crate::rows::slot::Slot;
use crate::rows::values::IdRanges;
use beam_wire::TermId;
use beam_wire::fact::{GraphPattern, Pattern};
use beam_wire::graphs::Graphs;
use beam_wire::message::query::{Estimate, Wanted};
use foldhash::HashMap;
use std::collections::BTreeSet;
use std::sync::Mutex;

/// The facts that a subject is assumed to have. Views keep no statistics of single subjects.
pub const FACTS_OF_SUBJECT: u64 = 10;
/// The patterns of a query for which the statistics of pairs of predicates are used.
const PAIRS_MAX: usize = 64;

/// The patterns of a query that get statistics. Those of further ones are guessed.
const ESTIMATED_MAX: usize = 1024;
/// The patterns with ranges for which a query gets samples.
const SAMPLED_MAX: usize = 16;
/// An object is frequent if one in so many subjects of its predicate has it.
const FREQUENT_OBJECTS: u64 = 16;

/// For the plan of a confined caller, so many patterns are counted up to so many facts: a few
/// batches for each.
const COUNTED_PATTERNS_MAX: usize = 64;
const COUNTED_FACTS_MAX: usize = 4096;

/// A fragment carries no rights. So that of a confined caller ends with this comment, which older
/// views ignore.
pub const CONFINED: &str = " # confined";

/// A triple pattern that needs statistics.
#[derive(Clone)]
pub struct Estimated {
    pub slots: [Slot; 3],
    /// The only graph that it reads, if that is a named one and its size matters.
    graph: Option<TermId>,
    /// See [`Triple::objects`](crate::plan::Triple::objects).
    pub objects: Option<IdRanges>,
    /// The pattern's further matches in the shapes graph, if it belongs to the query of a shape.
    pub in_vocabulary: Estimate,
}

impl Estimated {
    pub fn new(slots: [Slot; 3], graphs: &Graphs) -> Estimated {
        let graph = match graphs.listed() {
            Some(&[only]) if only != TermId::DEFAULT_GRAPH && slots[0].var().is_some() => {
                Some(only)
            }
            _ => None,
        };
        Estimated { slots, graph, objects: None, in_vocabulary: Estimate::default() }
    }

    /// The same pattern with more constants.
    pub fn with_slots(&self, slots: [Slot; 3]) -> Estimated {
        Estimated {
            slots,
            graph: self.graph,
            objects: self.objects.clone(),
            in_vocabulary: Estimate::default(),
        }
    }

    /// Whether it has only variables, and reads one named graph.
    pub fn is_whole_graph(&self) -> bool {
        self.graph.is_some() && self.slots.iter().all(|slot| slot.var().is_some())
    }

    /// Makes the pattern get the statistics of all graphs.
    pub fn ignore_graph(&mut self) {
        self.graph = None;
    }
}

/// The statistics of a query's patterns.
#[derive(Default)]
pub struct PatternStatistics {
    /// By the numbers of the patterns.
    counts: Vec<Counts>,
    /// The counts of the patterns that were [prepared](crate::compile::prepared) while the query
    /// ran.
    appended: Mutex<Vec<Counts>>,
    /// The facts of the database. Only an api node, and a fragment with a centre, know them.
    pub all_facts: f64,
}

#[derive(Clone, Copy)]
pub struct Counts {
    pub facts: f64,
    /// By how much a bound subject, predicate and object divide them.
    pub divisors: [f64; 3],
}

impl Counts {
    /// In a graph of so many facts. A subject or an object is taken to have all its facts there, so
    /// it leads to as many as before.
    fn limit_to(&mut self, facts_of_graph: f64) {
        if facts_of_graph < self.facts {
            let share = facts_of_graph / self.facts;
            *self = Counts {
                facts: facts_of_graph,
                divisors: self.divisors.map(|divisor| (divisor * share).max(1.0)),
            };
        }
    }
}

impl PatternStatistics {
    pub fn counts(&self, pattern: usize) -> Counts {
        self.counts
            .get(pattern)
            .copied()
            .unwrap_or_else(|| lock(&self.appended)[pattern - self.counts.len()])
    }

    /// Adds the statistics of the next patterns.
    pub fn append(&self, more: PatternStatistics) {
        lock(&self.appended).extend(more.counts);
    }

    pub async fn of(cx: &Context<'_>, estimated: &[Estimated]) -> Result<PatternStatistics> {
        let (triples, graphs): (Vec<_>, Vec<_>) =
            estimated.iter().map(|triple| (triple.slots, triple.graph)).unzip();
        let term = |slot: Slot| slot.term_id(&cx.ids);
        let mut patterns = Vec::new();
        for [s, p, o] in triples.iter().copied() {
            if patterns.len() % ESTIMATED_MAX == ESTIMATED_MAX - 1 {
                cx.work(4 * ESTIMATED_MAX).await;
            }
            patterns.push(Pattern {
                subject: term(s)?,
                predicate: term(p)?,
                object: term(o)?,
                graph: GraphPattern::Any,
            });
        }
        // In a join, a given subject is taken to have as many facts of a predicate as others do.
        let is_averaged = |pattern: &Pattern| {
            patterns.len() > 1 && pattern.predicate.is_some() && pattern.object.is_none()
        };
        let any_subject = |pattern: &Pattern| {
            (pattern.subject.is_none() || is_averaged(pattern))
                .then_some(Pattern { subject: None, ..*pattern })
        };
        let without_subject = patterns.iter().filter_map(any_subject);
        let whole = |graph| Pattern {
            subject: None,
            predicate: None,
            object: None,
            graph: GraphPattern::Named(graph),
        };
        let whole_graphs = graphs.iter().take(ESTIMATED_MAX).flatten().copied().map(whole);
        let mut asked: BTreeSet<_> =
            without_subject.take(ESTIMATED_MAX).chain(whole_graphs).collect();
        let all =
            Pattern { subject: None, predicate: None, object: None, graph: GraphPattern::Any };
        if !asked.is_empty() && (cx.setup.site.sends_fragments() || cx.setup.centre.is_some()) {
            asked.insert(all);
        }
        let known = ask(cx, asked).await?;
        let estimate = |pattern: &Pattern| match any_subject(pattern)
            .and_then(|general| known.get(&general))
        {
            Some(estimate) if pattern.subject.is_none() => *estimate,
            Some(all) => {
                let facts = all.facts.div_ceil(all.subjects.max(1));
                Estimate { facts, subjects: 1, objects: facts }
            }
            None => guess(pattern),
        };
        let mut estimates: Vec<Estimate> = patterns.iter().map(estimate).collect();
        for (estimate, Estimated { in_vocabulary, .. }) in estimates.iter_mut().zip(estimated) {
            estimate.facts += in_vocabulary.facts;
            estimate.subjects += in_vocabulary.subjects;
            estimate.objects += in_vocabulary.objects;
        }
        let mut statistics = PatternStatistics::new(&triples, &estimates);
        statistics.correlate(cx, &triples, &patterns, &estimates).await?;
        for (counts, graph) in statistics.counts.iter_mut().zip(graphs) {
            if let Some(of_graph) = graph.and_then(|graph| known.get(&whole(graph))) {
                counts.limit_to(of_graph.facts.max(1) as f64);
            }
        }
        statistics.all_facts = known.get(&all).map_or(f64::MAX, |all| all.facts as f64);
        statistics.narrow(cx, estimated, &patterns).await?;
        Ok(statistics)
    }

    /// Corrects the facts of a subject by the statistics of pairs of predicates.
    async fn correlate(
        &mut self,
        cx: &Context<'_>,
        triples: &[[Slot; 3]],
        patterns: &[Pattern],
        estimates: &[Estimate],
    ) -> Result<()> {
        // The subjects of a star most likely come from its smallest pattern.
        let is_in_star =
            |i: &usize| patterns[*i].subject.is_none() && patterns[*i].predicate.is_some();
        let in_stars: Vec<usize> = (0..triples.len()).filter(is_in_star).take(PAIRS_MAX).collect();
        let pair = |i: usize| {
            let others = in_stars.iter().copied().filter(|j| triples[*j][0] == triples[i][0]);
            let first = others
                .min_by_key(|j| estimates[*j].facts)
                .filter(|j| *j != i && estimates[*j].facts >= OBSERVED_MIN as u64)?;
            // Only the pairs of frequent objects are likely to be known already.
            let object = patterns[i]
                .object
                .filter(|_| estimates[i].facts * FREQUENT_OBJECTS >= estimates[i].subjects);
            Some((i, first, Pattern { subject: patterns[first].predicate, object, ..patterns[i] }))
        };
        let pairs: Vec<_> = in_stars.iter().copied().filter_map(pair).collect();
        let found = ask(cx, pairs.iter().map(|(.., pair)| *pair).collect()).await?;
        for (i, first, pair) in pairs {
            if let Some(joint) = found.get(&pair) {
                let with_object = || {
                    joint.subjects as f64 * estimates[i].facts as f64
                        / estimates[i].subjects.max(1) as f64
                };
                let facts = if pair.object == patterns[i].object {
                    joint.facts as f64
                } else {
                    with_object()
                };
                let fanout = facts.max(1.0) / estimates[first].subjects.max(1) as f64;
                self.counts[i].divisors[0] = (estimates[i].facts as f64 / fanout).max(1.0);
            }
        }
        Ok(())
    }

    /// Leaves the facts whose objects a filter allows, by their share in a sample.
    async fn narrow(
        &mut self,
        cx: &Context<'_>,
        estimated: &[Estimated],
        patterns: &[Pattern],
    ) -> Result<()> {
        let narrowed = || {
            estimated
                .iter()
                .enumerate()
                .filter_map(|(i, triple)| Some((i, triple.objects.as_ref()?)))
        };
        // Estimates would show the values in graphs that the caller may not read.
        let sampled_max = if is_confined(cx) { 0 } else { SAMPLED_MAX };
        let predicates =
            Vec::from_iter(narrowed().filter_map(|(i, _)| patterns[i].predicate).take(sampled_max));
        let samples =
            if predicates.is_empty() { Vec::new() } else { cx.data.samples(predicates).await? };
        let mut samples = samples.into_iter();
        for (i, ranges) in narrowed() {
            let share = patterns[i]
                .predicate
                .and_then(|_| samples.next())
                .map_or(SELECTIVITY, |sample| share(&sample, ranges));
            let Counts { facts, divisors: [.., objects] } = &mut self.counts[i];
            *facts *= share;
            *objects = (*objects * share).max(1.0);
        }
        Ok(())
    }

    fn new(triples: &[[Slot; 3]], estimates: &[Estimate]) -> PatternStatistics {
        let distinct = |estimate: &Estimate| {
            [estimate.subjects, PREDICATES, estimate.objects].map(|n| n.max(1) as f64)
        };
        let mut domains: HashMap<_, f64> = HashMap::default();
        for (slots, estimate) in
            triples.iter().zip(estimates).filter(|(slots, _)| slots[1].var().is_none())
        {
            for (slot, distinct) in slots.iter().zip(distinct(estimate)) {
                domains
                    .entry(slot.var())
                    .and_modify(|most| *most = most.max(distinct))
                    .or_insert(distinct);
            }
        }
        // The values of a variable may all be among the pattern's, or be spread over all that it
        // has in any pattern.
        let divisor = |slot: Slot, own: f64| {
            (own * domains.get(&slot.var()).map_or(own, |all| all.max(own))).sqrt()
        };
        let counts = triples.iter().zip(estimates).map(|(slots, estimate)| Counts {
            facts: estimate.facts as f64,
            divisors: std::array::from_fn(|i| divisor(slots[i], distinct(estimate)[i])),
        });
        PatternStatistics { counts: counts.collect(), ..PatternStatistics::default() }
    }
}

/// The share of a sample in some ranges. If none of it is, a few facts may still be.
fn share(sample: &[TermId], ranges: &IdRanges) -> f64 {
    let chance = |object: &TermId| if object.is_hashed_value() { SELECTIVITY } else { 1.0 };
    let hits: f64 = sample.iter().filter(|object| ranges.contains(object)).map(chance).sum();
    hits.max(SELECTIVITY) / sample.len().max(1) as f64
}

/// What follows the text of each fragment of a query.
pub fn fragment_suffix(cx: &Context<'_>) -> &'static str {
    if is_confined(cx) { CONFINED } else { "" }
}

fn is_confined(cx: &Context<'_>) -> bool {
    cx.setup.is_confined_fragment || !cx.options.limits.rights.may_read(GraphPattern::Any)
}

async fn ask(cx: &Context<'_>, asked: BTreeSet<Pattern>) -> Result<HashMap<Pattern, Estimate>> {
    let asked = Vec::from_iter(asked);
    let found = match cx.options.limits.rights.confinement() {
        _ if asked.is_empty() => Vec::new(),
        Some(readable) if cx.options.wanted != Wanted::Result => {
            return Box::pin(in_graphs(cx, asked, &readable)).await;
        }
        _ if is_confined(cx) => for_any_object(cx, &asked).await?,
        _ => cx.data.estimates(asked.clone()).await?,
    };
    Ok(asked.into_iter().zip(found).collect())
}

/// The statistics of patterns, whichever objects they name.
async fn for_any_object(cx: &Context<'_>, patterns: &[Pattern]) -> Result<Vec<Estimate>> {
    let without_objects =
        patterns.iter().map(|pattern| Pattern { object: None, ..*pattern }).collect();
    let mut estimates = cx.data.estimates(without_objects).await?;
    for (estimate, _) in
        estimates.iter_mut().zip(patterns).filter(|(_, pattern)| pattern.object.is_some())
    {
        estimate.facts = estimate.facts.div_ceil(estimate.objects.max(1));
    }
    Ok(estimates)
}

/// Statistics that depend on the facts of some graphs alone. Pairs of predicates get none.
async fn in_graphs(
    cx: &Context<'_>,
    patterns: Vec<Pattern>,
    graphs: &Graphs,
) -> Result<HashMap<Pattern, Estimate>> {
    let mut estimates = HashMap::default();
    for pattern in
        patterns.into_iter().filter(|pattern| pattern.subject.is_none()).take(COUNTED_PATTERNS_MAX)
    {
        let graphs = Graphs::Only(
            graphs.ids().into_iter().filter(|graph| pattern.graph.matches(graph)).collect(),
        );
        let counted =
            count_up_to(cx, [None, pattern.predicate, pattern.object], &graphs, COUNTED_FACTS_MAX)
                .await?;
        let guessed = guess(&pattern);
        let many = Estimate { facts: guessed.facts.max(2 * COUNTED_FACTS_MAX as u64), ..guessed };
        estimates.insert(pattern, counted.unwrap_or(many));
    }
    Ok(estimates)
}

/// What is assumed of a pattern without statistics.
fn guess(pattern: &Pattern) -> Estimate {
    let (facts, subjects, objects) =
        match [pattern.subject, pattern.predicate, pattern.object].map(|t| t.is_some()) {
            [true, _, true] => (1, 1, 1),
            [true, true, false] => (2, 1, 2),
            [true, false, false] => (FACTS_OF_SUBJECT, 1, FACTS_OF_SUBJECT),
            [false, _, true] => (100, 100_000, 20_000),
            [false, true, false] => (100_000, 100_000, 20_000),
            [false, false, false] => (10_000_000, 1_000_000, 500_000),
        };
    Estimate { facts, subjects, objects }
}
