//! Turns an update into the facts that it deletes and inserts, and the access paths that it has
//! read.
//!
//! Operations are planned in order; each sees what those before it changed, through an overlay on
//! the source. The result is one set of changes, to be written by one transaction: a fact that is
//! deleted and inserted again is only inserted.
//!
//! Blank nodes of an INSERT template are new in every solution, those of INSERT DATA in every
//! update; their labels are drawn here, before the log, so that every view stores the same.
//!
//! A WHERE reads the graphs that a query would ([`crate::data::dataset`]). Templates, CLEAR, ADD,
//! COPY and MOVE mean the stored default graph, and "all graphs" leaves out the settings. A request
//! may ask that deletes without a graph reach [all graphs](all_graphs) instead. Otherwise, under
//! the union, no named graph may [keep their triples](surviving_triples).
//!
//! Graphs exist while they contain facts: CREATE changes nothing and fails if its graph has facts;
//! DROP equals CLEAR, and never fails.
//!
//! Changes that do not fit into one entry of the log are [`Large`], and so are those that clear
//! graphs by name. An operation that maps many facts one by one is left to the caller, who reads
//! them as a [stream](streamed).

mod all_graphs;
pub mod answer;
mod draft;
mod edits;
mod effect;
mod fact_map;
mod load;
mod quoted;
mod solutions;
mod streamed;
mod surviving_triples;
mod template;

pub use draft::{Draft, DraftInput, Unwritten};
pub use edits::edit_reads;
pub use effect::ChangedFacts;
pub use solutions::WholeViews;
pub use streamed::{Change, StreamedMap};

use crate::QueryError;
use crate::algebra::choices::{follows_inference, follows_union};
use crate::algebra::parse::Update;
use crate::algebra::parse::all_graphs::{is_all_graphs, is_in_all_graphs};
use crate::algebra::rewrite::is_transfer;
use crate::algebra::rewrite::relations::{check_stored, names_relation, uses_geometries};
use crate::data::overlay::{FACT_BYTES, INDEXED_BYTES, Overlay, Planned};
use crate::data::restricted::Restricted;
use crate::data::source::{BATCH_MAX, Source};
use crate::limits::Limits;
use crate::limits::memory::Memory;
use crate::limits::meter::Meter;
use crate::limits::reads::Reads;
use crate::limits::rights::{graph_name, includes};
use answer::Answer;
use beam_rdf::read::Quad;
use beam_rdf::star;
use beam_sparql::algebra::{Graphs, Modify, Operation, Quads};
use beam_wire::command::{CLEARS_MAX, FactRef, Transact};
use beam_wire::env::{Env, Size};
use beam_wire::fact::{Fact, GraphPattern as In, Pattern};
use beam_wire::graphs::only;
use beam_wire::settings::{QuerySettings, RESERVED};
use beam_wire::{Term, TermId};
use fact_map::FactMap;
use futures::future::BoxFuture;
use oxrdf::NamedNode;
use std::collections::{BTreeSet, HashMap};
use std::sync::Arc;
use template::{Blanks, Row, bytes_of};

/// The work of adding a fact to the changes, and of planning an operation, in nanoseconds.
const FACT_STEPS: usize = 500;
const OPERATION_STEPS: usize = 20_000;

/// Facts that are larger together, each with copies of its terms, are [`Large`] changes, which have
/// each term once.
const QUADS_BYTES_MAX: usize = 32 << 20;

/// An update clears so many graphs by name without looking at them. An entry cannot name any number
/// of graphs, so further ones are cleared fact by fact if they are small.
pub const BLIND_CLEARS_MAX: usize = CLEARS_MAX / 2;

/// The changes of an update.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Changes {
    /// Facts to delete, before the inserts.
    pub deletes: Vec<Quad>,
    /// Facts to insert.
    pub inserts: Vec<Quad>,
    /// All changes, if they are too many: then `deletes` and `inserts` are empty.
    pub large: Option<Large>,
    /// Hashes of the access paths that were read, sorted, each once. Empty for an unconditional
    /// update.
    pub reads: Vec<u64>,
}

/// Changes that do not fit into one entry of the log: first the graphs are cleared, then all facts
/// are deleted, then all are inserted.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Large {
    /// Facts to delete and to insert one by one, and the graphs to clear.
    pub planned: Planned,
    /// Operations that map each stored fact. Their deletes take back planned inserts.
    pub maps: Vec<StreamedMap>,
}

impl Large {
    /// The changes of a transaction that is too large for an entry.
    pub fn of(transact: &Transact) -> Large {
        let ids = transact.term_ids();
        let facts = |facts: &[FactRef]| facts.iter().map(|fact| fact.fact(&ids)).collect();
        let terms = ids.iter().copied().zip(transact.terms.iter().cloned()).collect();
        let [deletes, inserts] = [&transact.deletes[..], &transact.inserts].map(facts);
        Large {
            planned: Planned { deletes, inserts, terms, ..Planned::default() },
            maps: Vec::new(),
        }
    }
}

impl Update {
    /// Whether planning may read the source. INSERT DATA doesn't, and DELETE DATA only for triples
    /// without a graph.
    pub fn needs_read(&self) -> bool {
        self.operations.iter().any(reads) || self.deletes_without_graph()
    }

    fn only_inserts(&self) -> bool {
        self.operations.iter().all(|operation| match operation {
            Operation::Modify(modify) => modify.delete.is_empty(),
            other => matches!(other, Operation::InsertData(_)),
        })
    }
}

/// Plans an update at the source's version.
pub fn plan_update<'a>(
    update: &'a Update,
    source: &'a dyn Source,
    limits: Limits,
    env: &'a Env,
) -> BoxFuture<'a, Result<Changes, QueryError>> {
    plan_update_in(None, update, source, limits, env)
}

/// As [`plan_update`], with views that may run each WHERE.
pub fn plan_update_in<'a>(
    views: Option<&'a dyn WholeViews>,
    update: &'a Update,
    source: &'a dyn Source,
    limits: Limits,
    env: &'a Env,
) -> BoxFuture<'a, Result<Changes, QueryError>> {
    Box::pin(async move {
        let readable = &Restricted { source, rights: &limits.rights };
        let planning = async {
            let mut plan =
                Plan { unrestricted: source, views, ..Plan::new(readable, &limits, env) };
            plan.memory.include(update.footprint.bytes);
            limits.settings.record(&mut plan.reads);
            plan.update(update).await?;
            plan.finish().await
        };
        within_deadline(&limits, env, planning).await
    })
}

async fn within_deadline<T>(
    limits: &Limits,
    env: &Env,
    work: impl Future<Output = Result<T, QueryError>>,
) -> Result<T, QueryError> {
    match limits.deadline {
        Some(deadline) => env.timeout_at(deadline, work).await.unwrap_or(Err(QueryError::Deadline)),
        None => work.await,
    }
}

struct Plan<'p> {
    source: &'p dyn Source,
    /// The same with the graphs that the limits hide, for the settings that LOAD follows.
    unrestricted: &'p dyn Source,
    views: Option<&'p dyn WholeViews>,
    /// How often the rows of a view did not count.
    discarded: usize,
    limits: &'p Limits,
    env: &'p Env,
    memory: Arc<Memory>,
    /// The meter that has reserved the memory of `planned`.
    meter: Meter<'p>,
    planned: Planned,
    /// See [`Large::maps`].
    streamed: Vec<StreamedMap>,
    reads: Reads,
    /// The graphs that this plan changes, without those of earlier steps.
    written: ChangedGraphs,
    /// The triples that the current update deletes without a graph, as patterns in named graphs.
    expected_gone: Vec<Pattern>,
    /// The inserts of this update, if they must be told from those of earlier steps.
    own_inserts: Option<BTreeSet<Fact>>,
    /// The current update is SPARQL-star.
    is_star: bool,
}

type ChangedGraphs = BTreeSet<In>;

impl<'p> Plan<'p> {
    /// A plan without changes. `source` has only what the limits allow to read.
    fn new(source: &'p dyn Source, limits: &'p Limits, env: &'p Env) -> Plan<'p> {
        let memory = Memory::new(limits.memory_bytes_max, limits.resources.pool.clone());
        let meter = Meter::new(limits, env, &memory, "its changes");
        let mut reads = Reads::default();
        reads.continue_with(&limits.rights, env.sizes());
        let (planned, streamed, written) = Default::default();
        Plan {
            source,
            unrestricted: source,
            views: None,
            discarded: 0,
            limits,
            env,
            memory,
            meter,
            planned,
            streamed,
            reads,
            written,
            expected_gone: Vec::new(),
            own_inserts: None,
            is_star: false,
        }
    }

    async fn update(&mut self, update: &Update) -> Result<(), QueryError> {
        self.begin_expecting(update);
        self.is_star = update.is_star;
        let mut data_blanks = Blanks::new();
        let mut operations = update.operations.iter().enumerate();
        while let Some((position, operation)) = operations.next() {
            self.meter.prepare_for(OPERATION_STEPS).await?;
            if let Operation::Require { graphs, skips } = operation
                && !self.has_facts(graphs_of(graphs)).await?
            {
                operations.by_ref().take(skips.ok_or_else(|| no_source(graphs))?).for_each(drop);
            }
            self.operation(update, position, &mut data_blanks).await?;
            self.planned.within(self.limits.facts_max)?;
        }
        self.written.iter().try_for_each(|graphs| self.check_write(*graphs))?;
        if self.expected_gone.is_empty() { Ok(()) } else { Box::pin(self.check_gone()).await }
    }

    fn check_write(&self, graphs: In) -> Result<(), QueryError> {
        Err(QueryError::Denied(match graphs {
            _ if self.limits.rights.may_write(graphs) => return Ok(()),
            In::Default => graph_name(None),
            In::Named(id) if RESERVED.is_system(&id) => {
                return Err(self.limits.rights.refusal_of_system(id));
            }
            In::Named(id) => self
                .planned
                .terms
                .get(&id)
                .map_or("one of its graphs".into(), |graph| graph_name(Some(graph))),
            In::AnyNamed | In::Any => "all graphs".into(),
        }))
    }

    async fn operation<'u>(
        &mut self,
        update: &'u Update,
        position: usize,
        data_blanks: &mut Blanks<'u>,
    ) -> Result<(), QueryError> {
        match &update.operations[position] {
            Operation::InsertData(data) => {
                let facts =
                    self.fill(Change::Insert, data, &HashMap::new(), &[], data_blanks).await?;
                self.change(Change::Insert, facts).await
            }
            Operation::DeleteData(data) => {
                let facts =
                    self.fill(Change::Delete, data, &HashMap::new(), &[], data_blanks).await?;
                let facts = Box::pin(self.find_in_all_graphs(facts)).await?;
                self.change(Change::Delete, facts).await
            }
            Operation::Modify(modify) => {
                self.check_settings(modify).await?;
                if self.limits.settings.spatial_relations == Some(false) {
                    check_stored(&modify.pattern)?;
                }
                if let Some(modify) = Box::pin(self.without_links(modify)).await? {
                    return self.modify(None, &modify).await;
                }
                let compares =
                    self.limits.settings.compares_geometries() && names_relation(&modify.pattern);
                let map = if compares {
                    None
                } else {
                    FactMap::of(modify, self.limits.settings.default_graph.is_union)
                };
                let is_of_stated = |map: &FactMap| {
                    !self.limits.settings.infers() || is_transfer(modify) || map.clears().is_some()
                };
                match map.filter(|(map, _)| map.is_within(&self.limits.rights) && is_of_stated(map))
                {
                    Some((map, terms)) if Box::pin(self.expect_matches_gone(modify)).await? => {
                        terms.into_iter().try_for_each(|term| {
                            keep(&mut self.planned, &self.meter, term).map(drop)
                        })?;
                        match map.clears() {
                            Some(graphs) => self.clear(graphs).await,
                            None => self.map_facts(map).await,
                        }
                    }
                    _ => self.modify(Some((update, position)), modify).await,
                }
            }
            Operation::Clear(graphs) => self.clear(graphs_of(graphs)).await,
            Operation::Create { silent: false, graph } => self.create(graph).await,
            Operation::Create { .. } | Operation::Require { .. } => Ok(()),
            Operation::Load { silent, source, into } => {
                Box::pin(self.load(source.as_str(), into.as_ref(), *silent)).await
            }
            Operation::Transfer { .. } => unreachable!("it has been rewritten"),
        }
    }

    /// Refuses a WHERE whose meaning an earlier operation has changed: a request follows one value
    /// of each setting.
    async fn check_settings(&mut self, modify: &Modify) -> Result<(), QueryError> {
        let patterns = QuerySettings::patterns();
        if is_transfer(modify)
            || !patterns.iter().any(|pattern| self.planned.may_change_subject(*pattern))
        {
            return Ok(());
        }
        let overlay = Overlay::new(self.source, &self.planned);
        let before =
            QuerySettings::of(&self.source.lookup(patterns.into(), BATCH_MAX).await?.facts);
        let now = QuerySettings::of(&overlay.lookup(patterns.into(), BATCH_MAX).await?.facts);

        let setting = if before.is_union != now.is_union
            && self.limits.settings.default_graph.is_setting
            && follows_union(modify)
        {
            "union-default-graph"
        } else if before.ruleset != now.ruleset
            && self.limits.settings.inference.is_some()
            && follows_inference(modify)
        {
            "inference"
        } else if before.has_spatial_relations != now.has_spatial_relations
            && names_relation(&modify.pattern)
        {
            "spatial-relations"
        } else if before.skips_geometries != now.skips_geometries
            && uses_geometries(&modify.pattern)
        {
            "skip-unusable-geometries"
        } else {
            return Ok(());
        };
        Err(QueryError::Invalid(format!(
            "the update changes the setting `{setting}`, and a later WHERE depends on it: change \
             the setting in an update of its own. Nothing was changed"
        )))
    }

    /// Indexes the inserted facts, unless that is done already.
    async fn index_inserts(&mut self) -> Result<(), QueryError> {
        if self.planned.index.is_some() {
            return Ok(());
        }
        self.meter.take(self.planned.inserts.len() * INDEXED_BYTES)?;
        let inserted: Vec<Fact> = self.planned.inserts.iter().copied().collect();
        for facts in inserted.chunks(BATCH_MAX) {
            self.meter.prepare_for(3 * FACT_STEPS * facts.len()).await?;
            self.planned.add_to_index(facts);
        }
        Ok(())
    }

    /// The facts of a template for one row. Their terms are kept.
    async fn fill<'u>(
        &mut self,
        change: Change,
        template: &'u [Quads],
        columns: &HashMap<&oxrdf::Variable, usize>,
        values: &[Option<Term>],
        blanks: &mut Blanks<'u>,
    ) -> Result<Vec<Fact>, QueryError> {
        let env = self.env;
        let mut facts = Vec::new();
        for Quads { graph, triples } in template {
            let deletes_without_graph = change == Change::Delete && graph.is_none();
            let graph = match graph {
                Some(name) if is_all_graphs(name) => all_graphs::id(),
                Some(name) => {
                    let term = self
                        .meter
                        .transient(|meter| Row { columns, values, env, meter }.graph(name))
                        .await?;
                    let Some(term) = term else { continue };
                    match keep(&mut self.planned, &self.meter, term)? {
                        id if id == RESERVED.union => return Err(QueryError::writes_union()),
                        id if id == RESERVED.default => TermId::DEFAULT_GRAPH,
                        id => id,
                    }
                }
                None => TermId::DEFAULT_GRAPH,
            };
            for triple in triples {
                let terms = self
                    .meter
                    .transient(|meter| Row { columns, values, env, meter }.triple(triple, blanks))
                    .await?;
                // The other annotations of a quoted triple still need its link.
                let stays = change == Change::Delete && triple.quoted().is_some();
                let (Some(terms), false) = (terms, stays) else { continue };
                let links = match change {
                    Change::Insert if self.is_star => terms.iter().flat_map(star::links).collect(),
                    _ => Vec::new(),
                };
                for [subject, predicate, object] in [terms].into_iter().chain(links) {
                    let mut id = |term| keep(&mut self.planned, &self.meter, term);
                    let fact = Fact {
                        subject: id(subject)?,
                        predicate: id(predicate)?,
                        object: id(object)?,
                        graph,
                    };
                    if deletes_without_graph {
                        self.expect_gone(&fact)?;
                    }
                    facts.push(fact);
                    self.meter.take(FACT_BYTES)?;
                }
            }
        }
        Ok(facts)
    }

    /// Inserts or deletes facts for the current operation. Their own memory has been reserved.
    async fn change(&mut self, change: Change, facts: Vec<Fact>) -> Result<(), QueryError> {
        for facts in facts.chunks(BATCH_MAX) {
            self.override_facts(facts).await?;
            self.apply(change, facts).await?;
        }
        Ok(())
    }

    /// Adds one batch of facts to the planned changes.
    async fn apply(&mut self, change: Change, facts: &[Fact]) -> Result<(), QueryError> {
        self.meter.prepare_for(FACT_STEPS * facts.len()).await?;
        let before = self.planned.inserts.len();
        for fact in facts {
            self.written.insert(only(fact.graph));
            match change {
                Change::Delete => self.planned.delete(*fact),
                Change::Insert if fact.graph == RESERVED.union => {
                    return Err(QueryError::writes_union());
                }
                Change::Insert => self.planned.insert(*fact),
            }
        }
        if let (Change::Insert, Some(own)) = (change, &mut self.own_inserts) {
            self.meter.take(facts.len() * FACT_BYTES)?;
            own.extend(facts);
        }
        if self.planned.index.is_some() {
            self.meter.take(self.planned.inserts.len().saturating_sub(before) * INDEXED_BYTES)?;
        }
        Ok(())
    }

    /// `written` is the update that has the operation as a text, and its position there.
    async fn modify(
        &mut self,
        written: Option<(&Update, usize)>,
        modify: &Modify,
    ) -> Result<(), QueryError> {
        self.prepare_to_read(Pattern {
            subject: None,
            predicate: None,
            object: None,
            graph: In::Any,
        })
        .await?;
        let columns: HashMap<_, _> = solutions::columns(modify).into_iter().zip(0..).collect();
        let Answer { rows, .. } = self.solutions(written, modify).await?;

        // Every solution's deletes come before any solution's inserts.
        let mut inserts = vec![];
        let mut in_all_graphs = vec![];
        for row in rows {
            let mut deletes = self
                .fill(Change::Delete, &modify.delete, &columns, &row, &mut Blanks::new())
                .await?;
            in_all_graphs.extend(deletes.extract_if(.., |fact| fact.graph == all_graphs::id()));
            self.change(Change::Delete, deletes).await?;
            inserts.extend(
                self.fill(Change::Insert, &modify.insert, &columns, &row, &mut Blanks::new())
                    .await?,
            );
            self.planned.within(
                self.limits.facts_max.saturating_sub(inserts.len() + in_all_graphs.len()),
            )?;
        }
        let deletes = Box::pin(self.find_in_all_graphs(in_all_graphs)).await?;
        self.change(Change::Delete, deletes).await?;
        self.change(Change::Insert, inserts).await
    }

    async fn has_facts(&mut self, graph: In) -> Result<bool, QueryError> {
        let pattern = Pattern { subject: None, predicate: None, object: None, graph };
        self.prepare_to_read(pattern).await?;
        self.reads.record(&pattern);
        let facts = Overlay::new(self.source, &self.planned);
        // A look-up in all named graphs also finds the settings and the shapes.
        for limit in [1, self.limits.facts_max.min(self.memory.max / size_of::<Fact>())] {
            let found = facts.lookup(vec![pattern], limit).await?;
            if found.facts.iter().any(|fact| includes(graph, &fact.graph)) {
                return Ok(true);
            }
            if found.complete {
                return Ok(false);
            }
        }
        Ok(true)
    }

    /// Fails if the graph has a fact (SPARQL 1.1 Update, 3.2.1).
    async fn create(&mut self, graph: &NamedNode) -> Result<(), QueryError> {
        if !self.has_facts(named(graph)).await? {
            return Ok(());
        }
        let advice = "write CREATE SILENT GRAPH to go on in that case. Nothing was changed";
        Err(QueryError::Invalid(format!(
            "the graph <{:.200}> exists already: {advice}",
            graph.as_str()
        )))
    }

    async fn clear(&mut self, graphs: In) -> Result<(), QueryError> {
        for graph in self.limits.rights.expand(graphs) {
            self.check_write(graph)?;
            self.written.insert(graph);
            self.clear_permitted(graph).await?;
        }
        Ok(())
    }

    async fn clear_permitted(&mut self, graph: In) -> Result<(), QueryError> {
        self.override_graphs(graph)?;
        self.index_inserts().await?;

        if self.limits.entry_facts_max.is_some() && self.planned.clears.len() < BLIND_CLEARS_MAX {
            self.meter.prepare_for(FACT_STEPS / 10 * self.planned.deletes.len()).await?;
            self.planned.clear(graph);
            return Ok(());
        }

        let pattern = Pattern { subject: None, predicate: None, object: None, graph };
        match self.look_up(pattern).await? {
            Some(facts) => {
                self.reads.record(&pattern);
                self.meter.take(facts.len() * FACT_BYTES)?;
                self.change(Change::Delete, facts).await?;
            }
            // This needs no read set: whatever the graph holds then is deleted.
            None => self.planned.clear(graph),
        }
        Ok(())
    }

    /// All facts that match a pattern; none if they are too many for one entry, and the cluster can
    /// write more.
    async fn look_up(&mut self, pattern: Pattern) -> Result<Option<Vec<Fact>>, QueryError> {
        let max = self.limits.entry_facts_max.unwrap_or(self.limits.facts_max);
        let mut found = Overlay::new(self.source, &self.planned).lookup(vec![pattern], max).await?;
        found.facts.retain(|fact| includes(pattern.graph, &fact.graph));
        match found.complete {
            true => Ok(Some(found.facts)),
            false if self.limits.entry_facts_max.is_some() => Ok(None),
            false => Err(QueryError::TooLarge {
                what: format!("it changes more than {max} facts"),
                advice: "put command format 2 in force with `beam log upgrade 2`, or split the \
                         update",
            }),
        }
    }

    async fn finish(mut self) -> Result<Changes, QueryError> {
        let reads = self.reads.hashes_for(self.limits.settings.conflicts);
        self.planned.index = None;
        let facts = self.planned.deletes.len() + self.planned.inserts.len();
        let too_many = self.limits.entry_facts_max.is_some_and(|max| facts > max);
        let mut is_large = too_many || !self.streamed.is_empty() || !self.planned.clears.is_empty();
        if !is_large {
            self.fetch_terms().await?;
            let bytes = self.quads_bytes();
            let is_too_much = bytes > QUADS_BYTES_MAX || !self.memory.can_spare(bytes);
            is_large = is_too_much && self.limits.entry_facts_max.is_some();
            if !is_large {
                self.meter.take(bytes)?;
                // The caller encodes them, too.
                self.meter.prepare_for(4 * bytes).await?;
            }
        }
        if too_many || !self.streamed.is_empty() {
            self.env.sizes().note_reached(Size::EntryFacts);
        }
        if is_large {
            let large = Some(Large { planned: self.planned, maps: self.streamed });
            return Ok(Changes { large, reads, ..Changes::default() });
        }
        let terms = &self.planned.terms;
        let text = |id: TermId| {
            terms.get(&id).cloned().or_else(|| id.inline()).expect("every changed term is known")
        };
        let quad = |fact: &Fact| Quad {
            fact: [fact.subject, fact.predicate, fact.object].map(text),
            graph: (fact.graph != TermId::DEFAULT_GRAPH).then(|| text(fact.graph)),
        };
        Ok(Changes {
            deletes: self.planned.deletes.iter().map(quad).collect(),
            inserts: self.planned.inserts.iter().map(quad).collect(),
            large: None,
            reads,
        })
    }

    /// The memory of the changes, if each fact has copies of its terms.
    fn quads_bytes(&self) -> usize {
        let facts = self.planned.deletes.iter().chain(&self.planned.inserts);
        let term = |id: TermId| size_of::<Term>() + self.planned.terms.get(&id).map_or(0, bytes_of);
        facts
            .flat_map(|fact| [fact.subject, fact.predicate, fact.object, fact.graph])
            .map(term)
            .sum()
    }

    /// Fetches the terms of facts that were read by their ids only.
    async fn fetch_terms(&mut self) -> Result<(), QueryError> {
        let facts = self.planned.deletes.iter().chain(&self.planned.inserts);
        let ids: BTreeSet<TermId> =
            facts.flat_map(|f| [f.subject, f.predicate, f.object, f.graph]).collect();
        let is_unknown = |id: &TermId| {
            *id != TermId::DEFAULT_GRAPH
                && !self.planned.terms.contains_key(id)
                && id.inline().is_none()
        };
        let unknown: Vec<TermId> = ids.into_iter().filter(is_unknown).collect();
        for batch in unknown.chunks(BATCH_MAX) {
            let fetched = self.source.terms(batch.to_vec()).await?;
            if fetched.len() < batch.len() {
                return Err(QueryError::term_missing());
            }
            self.meter.take(fetched.iter().map(|(_, term)| bytes_of(term)).sum())?;
            self.planned.terms.extend(fetched);
        }
        Ok(())
    }
}

/// Keeps a term with the changes, and returns its id.
fn keep(planned: &mut Planned, meter: &Meter<'_>, term: Term) -> Result<TermId, QueryError> {
    let bytes = size_of::<(TermId, Term)>() + bytes_of(&term);
    let before = planned.terms.len();
    let id = planned.id(term);
    if planned.terms.len() > before {
        meter.take(bytes)?;
    }
    Ok(id)
}

/// Whether an operation depends on the facts before it.
fn reads(operation: &Operation) -> bool {
    match operation {
        Operation::DeleteData(data) => data.iter().any(is_in_all_graphs),
        Operation::Require { .. } => true,
        other => matches!(
            other,
            Operation::Modify(_) | Operation::Clear(_) | Operation::Create { silent: false, .. }
        ),
    }
}

fn no_source(graphs: &Graphs) -> QueryError {
    let why = match graphs {
        Graphs::One(graph) => {
            format!("No such graph: <{:.200}> has no facts; check its name", graph.as_str())
        }
        Graphs::Default => "the default graph has no facts: use CLEAR to empty the target".into(),
        Graphs::Named | Graphs::All => {
            "no named graph has facts: use CLEAR to empty the target".into()
        }
    };
    QueryError::Invalid(format!(
        "{why}, or write SILENT to skip the operation. Nothing was changed"
    ))
}

fn named(graph: &NamedNode) -> In {
    In::Named(TermId::of(&Term::Iri(graph.as_str().into())))
}

fn graphs_of(graphs: &Graphs) -> In {
    match graphs {
        Graphs::One(graph) => named(graph),
        Graphs::Default => In::Default,
        Graphs::Named => In::AnyNamed,
        Graphs::All => In::Any,
    }
}
