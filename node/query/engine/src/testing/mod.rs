//! For tests: a source in memory, which also checks how it is called, and the suites that run on
//! any [`Database`].

pub mod canonical;
pub mod differential;
pub mod generate;
pub mod grammar;
pub mod model;
pub mod values;
pub mod w3c;

use crate::data::source::{BATCH_MAX, Found, Source};
use crate::update::answer::{Answer, evaluate};
use crate::{Limits, Options, Query, QueryError, Reads, STACK_BYTES, Text, Update, plan_update};
use beam_rdf::convert::{from_quad, to_oxrdf, to_quad};
use beam_wire::env::{Dns, DnsError, Env, Sizes, SrvAnswer, UdpSockets};
use beam_wire::error::CallError;
use beam_wire::fact::{Fact, GraphPattern, Pattern};
use beam_wire::message::api::Shape;
use beam_wire::{Term, TermId};
use futures::FutureExt;
use futures::future::BoxFuture;
use oxrdf::{Dataset, Quad};
use std::collections::{BTreeSet, HashMap, HashSet};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, LazyLock};

/// A result.
pub type Table = (Shape, Vec<Vec<Option<oxrdf::Term>>>);

/// What suites of tests run on.
pub trait Database {
    fn replace(&mut self, dataset: &Dataset);
    /// Makes the union of all graphs the default graph from now on, or the stored one.
    fn set_union(&mut self, is_on: bool);
    fn is_union(&self) -> bool;
    fn query(&self, text: &str, base: Option<&str>) -> Result<Table, String>;
    /// Returns all facts afterwards.
    fn update(&mut self, text: &str, base: Option<&str>) -> Result<Dataset, String>;
}

/// Facts and terms in memory.
#[derive(Default)]
pub struct Memory {
    quads: Vec<Quad>,
    /// By each of their terms; all under none.
    index: HashMap<Option<TermId>, BTreeSet<Fact>>,
    texts: HashMap<TermId, Term>,
    /// The number of returned facts and terms.
    pub facts: AtomicU64,
    pub terms: AtomicU64,
    /// The number of look-ups without a bound subject, predicate or object.
    pub scans: AtomicU64,
    /// Changes the options of each query.
    pub configure: Option<fn(&mut Options)>,
    is_union: bool,
}

impl Memory {
    pub fn new(quads: impl IntoIterator<Item = Quad>) -> Self {
        let mut memory = Memory { quads: quads.into_iter().collect(), ..Memory::default() };
        for quad in memory.quads.iter().map(|quad| from_quad(quad.clone()).unwrap()) {
            let mut id =
                |term: Term| *memory.texts.entry(TermId::of(&term)).insert_entry(term).key();
            let ([subject, predicate, object], graph) =
                (quad.fact.map(&mut id), quad.graph.map_or(TermId::DEFAULT_GRAPH, id));
            for key in [None, Some(subject), Some(predicate), Some(object)] {
                memory.index.entry(key).or_default().insert(Fact {
                    subject,
                    predicate,
                    object,
                    graph,
                });
            }
        }
        memory
    }

    fn limits(&self) -> Limits {
        Limits::default().with_union(self.is_union)
    }
}

impl Database for Memory {
    fn replace(&mut self, dataset: &Dataset) {
        let quads = dataset.iter().map(|quad| quad.into_owned());
        *self = Memory { configure: self.configure, is_union: self.is_union, ..Memory::new(quads) };
    }

    fn set_union(&mut self, is_on: bool) {
        self.is_union = is_on;
    }

    fn is_union(&self) -> bool {
        self.is_union
    }

    fn query(&self, text: &str, base: Option<&str>) -> Result<Table, String> {
        let mut options =
            Options { reads: Some(Reads::default()), ..Options::new(&env(), self.limits()) };
        self.configure.iter().for_each(|configure| configure(&mut options));
        let query = parse_query(text, base).map_err(|e| e.to_string())?;
        let found = run(evaluate(&query, self, options)).map_err(|e| e.to_string())?;
        Ok((found.shape, convert(&found.rows)))
    }

    fn update(&mut self, text: &str, base: Option<&str>) -> Result<Dataset, String> {
        let update = parse_update(text, base).map_err(|e| e.to_string())?;
        let changes =
            run(plan_update(&update, self, self.limits(), &env())).map_err(|e| e.to_string())?;
        assert!(update.needs_read() || changes.reads.is_empty(), "a blind update has reads");
        let deleted: HashSet<Quad> =
            changes.deletes.iter().map(|quad| to_quad(quad).unwrap()).collect();
        let kept = self.quads.iter().filter(|quad| !deleted.contains(*quad)).cloned();
        Ok(kept.chain(changes.inserts.iter().map(|quad| to_quad(quad).unwrap())).collect())
    }
}

impl Source for Memory {
    fn lookup(
        &self,
        patterns: Vec<Pattern>,
        limit: usize,
    ) -> BoxFuture<'_, Result<Found, CallError>> {
        assert!(
            (1..=BATCH_MAX).contains(&patterns.len()),
            "{} patterns in one look-up",
            patterns.len()
        );
        assert!(limit > 0, "a look-up for nothing");
        assert_eq!(
            patterns.iter().collect::<HashSet<_>>().len(),
            patterns.len(),
            "a pattern is asked twice"
        );
        let mut facts = BTreeSet::new();
        for pattern in &patterns {
            assert_ne!(
                pattern.graph,
                GraphPattern::Named(TermId::DEFAULT_GRAPH),
                "the default graph has no name"
            );
            let key = pattern.subject.or(pattern.object).or(pattern.predicate);
            self.scans.fetch_add(key.is_none().into(), Ordering::Relaxed);
            facts.extend(
                self.index.get(&key).into_iter().flatten().filter(|fact| pattern.matches(fact)),
            );
        }
        let found = Found {
            complete: facts.len() <= limit,
            facts: facts.into_iter().take(limit).collect(),
        };
        self.facts.fetch_add(found.facts.len() as u64, Ordering::Relaxed);
        Box::pin(async move { Ok(found) })
    }

    fn terms(&self, ids: Vec<TermId>) -> BoxFuture<'_, Result<Vec<(TermId, Term)>, CallError>> {
        assert!((1..=BATCH_MAX).contains(&ids.len()), "{} terms at once", ids.len());
        assert!(
            ids.iter().all(|id| id.inline().is_none()),
            "a term is looked up that its id contains"
        );
        self.terms.fetch_add(ids.len() as u64, Ordering::Relaxed);
        let terms = ids
            .into_iter()
            .map(|id| (id, self.texts.get(&id).expect("a fact holds it").clone()))
            .collect();
        Box::pin(async move { Ok(terms) })
    }
}

struct NoDns;

impl Dns for NoDns {
    fn srv<'a>(&'a self, name: &'a str) -> BoxFuture<'a, Result<SrvAnswer, DnsError>> {
        Box::pin(async move { Err(DnsError::NoSuchName(name.into())) })
    }
}

static ENV: LazyLock<Env> = LazyLock::new(env);

/// A real `Env` with tiny sizes, and without a network.
pub fn env() -> Env {
    Env::with_sizes(Arc::new(NoDns), Arc::new(UdpSockets), Sizes::tiny())
}

/// Runs in a runtime of its own.
pub fn run<F: Future>(f: F) -> F::Output {
    tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .thread_stack_size(STACK_BYTES)
        .build()
        .expect("a runtime")
        .block_on(f)
}

/// Evaluates over a source, with the default limits.
pub fn answer(query: &Query, source: &dyn Source) -> Result<Answer, QueryError> {
    answer_within(query, source, Limits::default())
}

/// Evaluates as a transaction does.
pub fn answer_within(
    query: &Query,
    source: &dyn Source,
    limits: Limits,
) -> Result<Answer, QueryError> {
    run(evaluate(
        query,
        source,
        Options { reads: Some(Reads::default()), ..Options::new(&env(), limits) },
    ))
}

/// Compiles a query as for EXPLAIN ANALYZE, perhaps as if for another site, and hands its plan to a
/// test.
#[cfg(test)]
pub(crate) async fn with_plan<T>(
    source: &Memory,
    query: &str,
    site: Option<crate::data::site::Site>,
    test: impl AsyncFnOnce(crate::context::Cx<'_>, crate::compile::Compiled) -> crate::Result<T>,
) -> crate::Result<T> {
    let query = parse_query(query, None)?;
    let data = crate::Remote { source, facts_max: usize::MAX, sizes: Sizes::tiny() };
    let options = Options {
        wanted: beam_wire::message::query::Wanted::Analysis,
        join_steps_max: Sizes::default().get(beam_wire::env::Size::JoinSteps),
        ..Options::new(&env(), Limits::default())
    };
    let dataset = crate::data::dataset::Dataset::of(&query.algebra, &options.limits);
    let mut cx = crate::context::Context::new(&data, options, dataset);
    cx.setup.site = site.unwrap_or(cx.setup.site);
    let plan = crate::compile::compile(&mut cx, &query.algebra).await?;
    test(&cx, plan).await
}

pub fn rows(answer: &Answer) -> Vec<Vec<Option<oxrdf::Term>>> {
    convert(&answer.rows)
}

pub fn convert(rows: &[Vec<Option<Term>>]) -> Vec<Vec<Option<oxrdf::Term>>> {
    let term =
        |term: &Option<Term>| term.as_ref().map(|term| to_oxrdf(term).expect("an RDF 1.2 term"));
    rows.iter().map(|row| row.iter().map(term).collect()).collect()
}

/// Parses a query with the default limits, under which parsing never pauses.
pub fn parse_query(sparql: &str, base: Option<&str>) -> Result<Query, QueryError> {
    Text { base, ..Text::new(sparql) }
        .query(&Limits::default(), &ENV)
        .now_or_never()
        .expect("it does not pause")
}

/// As [`parse_query`].
pub fn parse_update(sparql: &str, base: Option<&str>) -> Result<Update, QueryError> {
    Text { base, ..Text::new(sparql) }
        .update(&Limits::default(), &ENV)
        .now_or_never()
        .expect("it does not pause")
}

/// Runs on a thread with the stack that nodes give their queries.
pub fn on_a_query_thread(work: impl FnOnce() + Send + 'static) {
    std::thread::Builder::new()
        .stack_size(STACK_BYTES)
        .spawn(work)
        .expect("a thread")
        .join()
        .expect("it succeeds");
}
