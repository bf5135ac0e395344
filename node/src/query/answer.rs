//! Answers a query: fetches the facts, then evaluates it.

use super::Limits;
use super::error::QueryError;
use super::expressions;
use super::facts::{Facts, Id, Index, Quad};
use super::fetch::{Dataset, Fetch, Graphs, Reads, looked_at};
use super::local::Local;
use super::names::Names;
use super::parse::{NEW_BLANK, Query};
use super::plan::{ROW, plan, terms_max};
use super::source::{BATCH_MAX, Source};
use super::work::{self, Work};
use crate::rdf::convert::{from_oxrdf, to_oxrdf};
use beam_wire::env::Env;
use beam_wire::message::api::{QueryReply, Shape};
use beam_wire::quic::REPLY_BYTES_MAX;
use beam_wire::{Term, TermId};
use futures::StreamExt;
use oxrdf::{BlankNode, GraphName, Literal, NamedNode, NamedOrBlankNode};
use spareval::{CancellationToken, QueryEvaluationError, QueryEvaluator, QueryResults};
use spargebra::algebra::GraphPattern;
use spargebra::term::{NamedNodePattern, TermPattern, TriplePattern};
use std::collections::{BTreeSet, HashSet};
use std::sync::Arc;

/// The result of a query.
#[derive(Clone, Debug, PartialEq)]
pub struct Answer {
    /// The kind of result.
    pub shape: Shape,
    /// Rows or triples, in order, in parts of at most [`CHUNK_BYTES`] (a part holds at least one row).
    pub chunks: Vec<QueryReply>,
    /// The access paths that the result depends on.
    pub reads: Reads,
    /// Statistics.
    pub stats: Stats,
}

/// Statistics of an evaluation.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Stats {
    /// Facts fetched, each counted once.
    pub facts: u64,
    /// Terms fetched.
    pub terms: u64,
    /// Look-ups of facts and terms.
    pub requests: u32,
    /// Rows or triples of the answer.
    pub rows: u64,
}

/// The size at which a part of a result is sent: far below the frame limit, and large enough that the overhead of a frame is
/// negligible.
pub const CHUNK_BYTES: usize = 128 << 10;

/// The maximum size of a row. Together with a part that was not sent yet, it fits into one frame.
const ROW_BYTES_MAX: usize = REPLY_BYTES_MAX - CHUNK_BYTES - 4096;

/// A query with at most this many terms, of at most this size, is evaluated in place: handing it to another thread takes longer.
const QUICK_TERMS: usize = 1024;
const QUICK_BYTES: usize = 16 << 10;

/// Concurrent look-ups of terms.
const TEXTS_IN_FLIGHT: usize = 4;

/// Answers a query from the facts of one version.
pub async fn evaluate(query: &Query, source: &dyn Source, limits: Limits, env: &Env) -> Result<Answer, QueryError> {
    let source = limits.rights.restrict(source);
    let answer = answer(query, &source, &limits, env);
    match limits.deadline {
        Some(deadline) => env.timeout_at(deadline, answer).await.unwrap_or(Err(QueryError::Deadline)),
        None => answer.await,
    }
}

async fn answer(query: &Query, source: &dyn Source, limits: &Limits, env: &Env) -> Result<Answer, QueryError> {
    use spargebra::Query as Q;
    let (Q::Select { pattern, .. }
    | Q::Construct { pattern, .. }
    | Q::Describe { pattern, .. }
    | Q::Ask { pattern, .. }) = &query.0;
    if let Q::Describe { dataset, pattern, base_iri } = &query.0 {
        let select = Q::Select { dataset: dataset.clone(), pattern: pattern.clone(), base_iri: base_iri.clone() };
        return describe(&select, source, limits, env).await;
    }
    let mut variables = BTreeSet::new();
    looked_at(pattern, &mut variables);
    match &query.0 {
        Q::Construct { template, .. } => template.iter().for_each(|t| template_variables(t, &mut variables)),
        Q::Ask { .. } => {}
        _ => projected(pattern, &mut variables),
    }
    let dataset = Dataset::of(query.0.dataset());
    let mut fetch = Fetch::new(source, limits, dataset, pattern, variables);
    let some = matches!(query.0, Q::Ask { .. }) && fetch.some_rows(pattern, &Graphs::Default, 1).await?.is_some();
    if !some {
        fetch.whole(pattern).await?;
    }
    let mut stats = Stats { requests: fetch.lookups, terms: fetch.terms_fetched, ..Stats::default() };
    let reads = std::mem::take(&mut fetch.reads);
    let mut planned = query.0.clone();
    let (Q::Select { pattern: p, .. }
    | Q::Construct { pattern: p, .. }
    | Q::Describe { pattern: p, .. }
    | Q::Ask { pattern: p, .. }) = &mut planned;
    *p = plan(pattern, &fetch.hints, false);
    let names = source.version().map(|version| Names::of(&query.1, version));
    let evaluated = finish(planned, fetch.facts, fetch.wanted, names, source, limits, env, &mut stats).await?;
    if evaluated.widest > ROW_BYTES_MAX {
        return Err(QueryError::TooLarge {
            what: format!("one row of the result has {} bytes; the limit is {ROW_BYTES_MAX}", evaluated.widest),
            advice: "select fewer variables",
        });
    }
    Ok(Answer { shape: evaluated.shape, chunks: evaluated.chunks, reads, stats })
}

/// The rows of a SELECT for an update. The access paths are added to `reads`.
pub(super) async fn evaluate_rows(
    select: &spargebra::Query,
    dataset: Dataset,
    source: &dyn Source,
    limits: &Limits,
    env: &Env,
    reads: &mut Reads,
    stats: &mut Stats,
) -> Result<Vec<Vec<Option<Term>>>, QueryError> {
    let spargebra::Query::Select { pattern, base_iri, dataset: using } = select else {
        unreachable!("an update's WHERE selects")
    };
    let mut variables = BTreeSet::new();
    looked_at(pattern, &mut variables);
    projected(pattern, &mut variables);
    let mut fetch = Fetch::new(source, limits, dataset, pattern, variables);
    fetch.reads = std::mem::take(reads);
    fetch.whole(pattern).await?;
    *reads = std::mem::take(&mut fetch.reads);
    stats.requests += fetch.lookups;
    stats.terms += fetch.terms_fetched;
    let pattern = plan(pattern, &fetch.hints, false);
    let planned = spargebra::Query::Select { dataset: using.clone(), pattern, base_iri: base_iri.clone() };
    // Blank nodes of an update are new at each attempt.
    let found = finish(planned, fetch.facts, fetch.wanted, None, source, limits, env, stats).await?;
    let rows = found.chunks.into_iter().flat_map(|chunk| match chunk {
        QueryReply::Rows(rows) => rows,
        _ => vec![],
    });
    Ok(rows.collect())
}

/// Fetches the terms that are needed, and evaluates.
#[allow(clippy::too_many_arguments, reason = "all of them are what an evaluation consists of")]
pub(super) async fn finish(
    query: spargebra::Query,
    facts: Facts,
    wanted: HashSet<Id>,
    names: Option<Names>,
    source: &dyn Source,
    limits: &Limits,
    env: &Env,
    stats: &mut Stats,
) -> Result<Evaluated, QueryError> {
    let mut index = facts.index();
    stats.facts += index.facts().len() as u64;
    let mut fetched = TermsFetched::default();
    fetched.fetch(&mut index, wanted, source, limits, stats).await?;
    let terms_max = terms_max(&query, index.facts().len());
    let mut index = Arc::new(index);
    loop {
        let token = CancelWhenDropped(CancellationToken::new());
        let run = Run {
            query: query.clone(),
            index: index.clone(),
            names: names.clone(),
            token: token.0.clone(),
            bytes_max: limits.memory_bytes_max.saturating_sub(fetched.bytes),
        };
        let quick = fetched.bytes <= QUICK_BYTES && terms_max.is_some_and(|terms| terms <= QUICK_TERMS);
        let evaluated = if quick { run.run() } else { env.blocking(move || run.run()).await };
        match evaluated {
            Ok(evaluated) => {
                stats.rows += evaluated.rows;
                return Ok(evaluated);
            }
            // An expression needs a term that was not fetched: fetch all terms, and evaluate again.
            Err(RunError::TermMissing) if !fetched.all => {
                fetched.all = true;
                let index = Arc::get_mut(&mut index).expect("the evaluation is over");
                let all = index.facts().iter().flatten().copied().collect();
                fetched.fetch(index, all, source, limits, stats).await?;
            }
            Err(RunError::TermMissing) => return Err(QueryError::term_missing()),
            Err(RunError::Failed(e)) => return Err(e),
        }
    }
}

#[derive(Default)]
struct TermsFetched {
    bytes: usize,
    all: bool,
}

impl TermsFetched {
    async fn fetch(
        &mut self,
        index: &mut Index,
        wanted: HashSet<Id>,
        source: &dyn Source,
        limits: &Limits,
        stats: &mut Stats,
    ) -> Result<(), QueryError> {
        let mut ids: Vec<TermId> =
            wanted.into_iter().filter(|n| index.terms.lacks_term(*n)).map(|n| index.terms.id(n)).collect();
        ids.sort_unstable();
        let batches: Vec<Vec<TermId>> = ids.chunks(BATCH_MAX).map(<[TermId]>::to_vec).collect();
        let mut answers = futures::stream::iter(batches).map(|ids| source.terms(ids)).buffered(TEXTS_IN_FLIGHT);
        while let Some(terms) = answers.next().await {
            stats.requests += 1;
            for (id, term) in terms? {
                let (Some(number), Some(text)) = (index.terms.find(id), to_oxrdf(&term).ok()) else {
                    continue;
                };
                self.bytes += size_of::<oxrdf::Term>() + term_bytes(&term);
                stats.terms += 1;
                index.terms.set_term(number, text);
            }
            if self.bytes > limits.memory_bytes_max {
                return Err(too_large("its terms", limits.memory_bytes_max));
            }
        }
        Ok(())
    }
}

fn too_large(what: &str, bytes_max: usize) -> QueryError {
    QueryError::TooLarge {
        what: format!("{what} need more than {} MiB", bytes_max >> 20),
        advice: "select fewer variables, add a LIMIT, or split the query",
    }
}

/// Stops the evaluation on another thread when the query is dropped.
struct CancelWhenDropped(CancellationToken);

impl Drop for CancelWhenDropped {
    fn drop(&mut self) {
        self.0.cancel();
    }
}

/// One evaluation over fetched facts.
struct Run {
    query: spargebra::Query,
    index: Arc<Index>,
    names: Option<Names>,
    token: CancellationToken,
    bytes_max: usize,
}

/// The result of an evaluation.
pub(super) struct Evaluated {
    pub shape: Shape,
    pub chunks: Vec<QueryReply>,
    pub rows: u64,
    /// Size of the largest row in bytes.
    widest: usize,
}

enum RunError {
    TermMissing,
    Failed(QueryError),
}

impl Run {
    fn run(self) -> Result<Evaluated, RunError> {
        let work = Arc::new(Work::new(self.token.clone(), &self.query, self.bytes_max));
        let local = Local::new(self.index.clone(), work.clone());
        let evaluated = work::until_stopped(|| self.evaluate(local.clone(), work.clone()));
        if local.term_missing() {
            return Err(RunError::TermMissing);
        }
        evaluated.unwrap_or_else(Err).map_err(RunError::Failed)
    }

    fn evaluate(&self, local: Local, work: Arc<Work>) -> Result<Evaluated, QueryError> {
        let evaluator = QueryEvaluator::new()
            .with_cancellation_token(self.token.clone())
            .with_custom_function(NamedNode::new_unchecked(NEW_BLANK), new_blank)
            .with_custom_function(NamedNode::new_unchecked(ROW), move |_| {
                work.row();
                Some(Literal::from(true).into())
            });
        let (query, evaluator) = expressions::prepare(&self.query, evaluator);
        let mut prepared = evaluator.prepare(&query);
        if let Some(dataset) = self.query.dataset() {
            // FROM graphs were merged into the default graph as they were fetched.
            prepared.dataset_mut().set_default_graph(vec![GraphName::DefaultGraph]);
            if let Some(named) = &dataset.named {
                let mut named: Vec<&NamedNode> = named.iter().collect();
                named.sort_unstable();
                named.dedup();
                let named = named.into_iter().map(|g| NamedOrBlankNode::from(g.clone())).collect();
                prepared.dataset_mut().set_available_named_graphs(named);
            }
        }
        let mut chunks = Chunks { bytes_max: self.bytes_max, ..Chunks::default() };
        let mut names = self.names.clone();
        let mut term = |term: oxrdf::Term| -> Result<Term, QueryError> {
            let term = from_oxrdf(term).map_err(|e| QueryError::Evaluation(e.to_string()))?;
            Ok(match &mut names {
                Some(names) => names.rename(term, &self.index.terms),
                None => term,
            })
        };
        let shape = match prepared.execute(local).map_err(failed)? {
            QueryResults::Boolean(answer) => Shape::Boolean(answer),
            QueryResults::Solutions(solutions) => {
                let variables = solutions.variables().iter().map(|v| v.as_str().to_owned()).collect();
                let mut rows = vec![];
                for solution in solutions {
                    let solution = solution.map_err(failed)?;
                    let row: Vec<Option<Term>> = solution
                        .values()
                        .iter()
                        .map(|t| t.clone().map(&mut term).transpose())
                        .collect::<Result<_, _>>()?;
                    let bytes = row.iter().map(cell_bytes).sum();
                    rows.push(row);
                    chunks.count(bytes, &mut rows, QueryReply::Rows)?;
                }
                chunks.end(rows, QueryReply::Rows);
                Shape::Solutions { variables }
            }
            QueryResults::Graph(found) => {
                let (mut triples, mut given) = (vec![], HashSet::new());
                for triple in found {
                    let triple = triple.map_err(failed)?;
                    // The evaluator returns a triple with a blank node or a triple term once for each solution.
                    let repeated =
                        triple.subject.is_blank_node() || triple.object.is_blank_node() || triple.object.is_triple();
                    if repeated && !given.insert(triple.clone()) {
                        continue;
                    }
                    let triple = [term(triple.subject.into())?, term(triple.predicate.into())?, term(triple.object)?];
                    let bytes = triple.iter().map(term_bytes).sum();
                    triples.push(triple);
                    chunks.count(bytes, &mut triples, QueryReply::Triples)?;
                }
                chunks.end(triples, QueryReply::Triples);
                Shape::Graph
            }
        };
        Ok(Evaluated { shape, chunks: chunks.done, rows: chunks.rows, widest: chunks.widest })
    }
}

/// The result of a query over these facts, without fetching or planning.
#[cfg(test)]
pub(super) fn evaluate_all(query: &spargebra::Query, index: Index) -> Result<Answer, QueryError> {
    let token = CancellationToken::new();
    let run = Run { query: query.clone(), index: Arc::new(index), names: None, token, bytes_max: usize::MAX };
    match run.run() {
        Ok(found) => {
            Ok(Answer { shape: found.shape, chunks: found.chunks, reads: Reads::default(), stats: Stats::default() })
        }
        Err(RunError::TermMissing) => panic!("all terms are there"),
        Err(RunError::Failed(e)) => Err(e),
    }
}

/// BNODE(text): one node for each text in each solution, distinct from all nodes of the data.
fn new_blank(arguments: &[oxrdf::Term]) -> Option<oxrdf::Term> {
    let [oxrdf::Term::Literal(text), oxrdf::Term::BlankNode(solution)] = arguments else { return None };
    let hash = blake3::hash(format!("{} {}", solution.as_str(), text.value()).as_bytes());
    Some(BlankNode::new_unchecked(format!("b{}", &hash.to_hex()[..32])).into())
}

fn failed(e: QueryEvaluationError) -> QueryError {
    match e {
        QueryEvaluationError::Cancelled => QueryError::Deadline,
        QueryEvaluationError::UnsupportedCustomFunction(f) => QueryError::Unsupported(format!("unknown function {f}")),
        e @ QueryEvaluationError::UnsupportedCustomFunctionArity { .. } => QueryError::Unsupported(e.to_string()),
        e => QueryError::Evaluation(e.to_string()),
    }
}

/// Splits a result into chunks.
#[derive(Default)]
struct Chunks {
    done: Vec<QueryReply>,
    chunk_bytes: usize,
    all_bytes: usize,
    bytes_max: usize,
    rows: u64,
    /// Size of the largest row.
    widest: usize,
}

impl Chunks {
    fn count<T>(&mut self, bytes: usize, rows: &mut Vec<T>, make: fn(Vec<T>) -> QueryReply) -> Result<(), QueryError> {
        self.widest = self.widest.max(bytes);
        self.rows += 1;
        self.chunk_bytes += bytes;
        self.all_bytes += bytes + size_of::<T>();
        if self.all_bytes > self.bytes_max {
            return Err(too_large("its answer", self.bytes_max));
        }
        if self.chunk_bytes >= CHUNK_BYTES {
            self.chunk_bytes = 0;
            self.done.push(make(std::mem::take(rows)));
        }
        Ok(())
    }

    fn end<T>(&mut self, rows: Vec<T>, make: fn(Vec<T>) -> QueryReply) {
        if !rows.is_empty() {
            self.done.push(make(rows));
        }
    }
}

/// Memory of a cell of a row, which may be empty.
fn cell_bytes(cell: &Option<Term>) -> usize {
    cell.as_ref().map_or(size_of::<Option<Term>>(), term_bytes)
}

/// Approximate size of a term in memory and on the wire.
pub(super) fn term_bytes(term: &Term) -> usize {
    size_of::<Option<Term>>()
        + match term {
            Term::Iri(text) | Term::Blank(text) => text.len(),
            Term::Literal { lexical, datatype } => lexical.len() + datatype.len(),
            Term::LangLiteral { lexical, language, .. } => lexical.len() + language.len(),
            Term::Triple(parts) => parts.iter().map(term_bytes).sum(),
        }
}

/// The variables of the result.
fn projected(pattern: &GraphPattern, into: &mut BTreeSet<String>) {
    match pattern {
        GraphPattern::Project { variables, .. } => into.extend(variables.iter().map(|v| v.as_str().to_owned())),
        GraphPattern::Distinct { inner }
        | GraphPattern::Reduced { inner }
        | GraphPattern::Slice { inner, .. }
        | GraphPattern::OrderBy { inner, .. } => projected(inner, into),
        _ => {}
    }
}

fn template_variables(triple: &TriplePattern, into: &mut BTreeSet<String>) {
    if let NamedNodePattern::Variable(v) = &triple.predicate {
        into.insert(v.as_str().to_owned());
    }
    for term in [&triple.subject, &triple.object] {
        match term {
            TermPattern::Variable(v) => {
                into.insert(v.as_str().to_owned());
            }
            TermPattern::Triple(inner) => template_variables(inner, into),
            _ => {}
        }
    }
}

/// DESCRIBE: for each resource that the pattern binds, the facts with it as subject, and the same for every blank node that they
/// refer to (a concise bounded description).
async fn describe(
    select: &spargebra::Query,
    source: &dyn Source,
    limits: &Limits,
    env: &Env,
) -> Result<Answer, QueryError> {
    let spargebra::Query::Select { dataset, pattern, base_iri } = select else { unreachable!("made by the caller") };
    let mut variables = BTreeSet::new();
    looked_at(pattern, &mut variables);
    projected(pattern, &mut variables);
    let mut fetch = Fetch::new(source, limits, Dataset::of(dataset.as_ref()), pattern, variables);
    fetch.whole(pattern).await?;
    let mut stats = Stats { requests: fetch.lookups, terms: fetch.terms_fetched, ..Stats::default() };
    let reads = std::mem::take(&mut fetch.reads);
    let planned = plan(pattern, &fetch.hints, false);
    let planned = spargebra::Query::Select { dataset: dataset.clone(), pattern: planned, base_iri: base_iri.clone() };
    let found = finish(planned, fetch.facts, fetch.wanted, None, source, limits, env, &mut stats).await?;
    stats.rows = 0;
    let mut next = BTreeSet::new();
    for chunk in found.chunks {
        let QueryReply::Rows(rows) = chunk else { continue };
        next.extend(rows.into_iter().flatten().flatten().map(|t| TermId::of(&t)));
    }

    let mut fetch =
        Fetch::new(source, limits, Dataset::of(dataset.as_ref()), &GraphPattern::default(), BTreeSet::new());
    fetch.reads = reads;
    let mut described: HashSet<Id> = HashSet::new();
    let mut quads: BTreeSet<Quad> = BTreeSet::new();
    let mut fetched = TermsFetched::default();
    let mut index = Facts::new().index();
    while !next.is_empty() {
        let subjects = next.iter().map(|id| fetch.facts.terms.number(*id)).filter(|n| described.insert(*n)).collect();
        let found = fetch.facts_about(subjects).await?;
        next.clear();
        for quad in found.into_iter().filter(|q| !quads.contains(q)).collect::<Vec<_>>() {
            quads.insert(quad);
        }
        // Terms are needed to see which objects are blank nodes.
        let wanted: HashSet<TermId> = quads.iter().flat_map(|q| &q[..3]).map(|n| fetch.facts.terms.id(*n)).collect();
        let wanted = wanted.into_iter().map(|id| index.terms.number(id)).collect();
        fetched.fetch(&mut index, wanted, source, limits, &mut stats).await?;
        for quad in &quads {
            let id = fetch.facts.terms.id(quad[2]);
            let object = index.terms.number(id);
            if !described.contains(&quad[2]) && matches!(index.terms.text(object), Some(oxrdf::Term::BlankNode(_))) {
                next.insert(id);
            }
        }
    }
    stats.requests += fetch.lookups;
    stats.facts += quads.len() as u64;
    let mut chunks = Chunks { bytes_max: limits.memory_bytes_max.saturating_sub(fetched.bytes), ..Chunks::default() };
    let mut triples = vec![];
    let text = |n: Id, index: &Index| {
        let number = index.terms.find(fetch.facts.terms.id(n))?;
        from_oxrdf(index.terms.text(number)?).ok()
    };
    for quad in &quads {
        let [Some(s), Some(p), Some(o)] = [0, 1, 2].map(|i| text(quad[i], &index)) else {
            return Err(QueryError::term_missing());
        };
        let triple = [s, p, o];
        let bytes = triple.iter().map(term_bytes).sum();
        triples.push(triple);
        chunks.count(bytes, &mut triples, QueryReply::Triples)?;
    }
    chunks.end(triples, QueryReply::Triples);
    stats.rows = chunks.rows;
    Ok(Answer { shape: Shape::Graph, chunks: chunks.done, reads: fetch.reads, stats })
}
