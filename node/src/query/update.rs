//! Turns an update into the facts that it deletes and inserts, and the access paths that it has read.
//!
//! Operations are planned in order; each sees what those before it changed, through an overlay on the
//! source. The result is one set of changes, to be written by one transaction: a fact that is deleted
//! and inserted again is only inserted.
//!
//! Blank nodes of an INSERT template are new in every solution, those of INSERT DATA in every update;
//! their labels are drawn here, before the log, so that every view stores the same.
//!
//! Graphs exist while they contain facts: CREATE does nothing, DROP equals CLEAR, and neither fails if a graph exists or not.
//!
//! Changes that do not fit into one entry of the log are [`Large`]. A large graph is then cleared by its name, and an operation that maps
//! facts one by one is left to the caller ([`FactMap`]), who reads them as a stream. A small graph is cleared fact by fact, so that only
//! transactions that have read these facts are in conflict with it.

mod fact_map;

pub use fact_map::FactMap;

use super::Limits;
use super::answer::{Answer, evaluate};
use super::engine::Options;
use super::error::QueryError;
pub use super::overlay::Changes as Planned;
use super::overlay::Overlay;
use super::parse::{Query, Update};
use super::reads::Reads;
use super::rights::{graph_name, only};
use super::source::Source;
use crate::rdf::convert::from_oxrdf;
use crate::rdf::read::Quad;
use beam_wire::command::{FactRef, Transact};
use beam_wire::env::Env;
use beam_wire::fact::{Fact, GraphPattern as In, Pattern};
use beam_wire::{Term, TermId};
use oxrdf::Variable;
use spargebra::GraphUpdateOperation as Operation;
use spargebra::algebra::{GraphPattern, GraphTarget};
use spargebra::term::{
    GraphName, GraphNamePattern, GroundQuadPattern, GroundTermPattern, NamedNodePattern, QuadPattern, TermPattern,
};
use std::collections::{BTreeMap, BTreeSet, HashMap};

/// A triple from a template, and its graph.
type Made = ([Term; 3], Option<Term>);

/// The changes of an update.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Changes {
    /// Facts to delete, before the inserts.
    pub deletes: Vec<Quad>,
    /// Facts to insert.
    pub inserts: Vec<Quad>,
    /// All changes, if they are too many: then `deletes` and `inserts` are empty.
    pub large: Option<Large>,
    /// Hashes of the access paths that were read, sorted, each once. Empty for an unconditional update.
    pub reads: Vec<u64>,
}

/// Changes that do not fit into one entry of the log: first the graphs are cleared, then all facts are deleted, then all are inserted.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Large {
    /// Facts to delete and to insert one by one, and the graphs to clear.
    pub planned: Planned,
    /// Operations that map each fact of the source, and how many of the clears came before each.
    pub maps: Vec<(FactMap, usize)>,
}

impl Large {
    /// The changes of a transaction that is too large for an entry.
    pub fn of(transact: &Transact) -> Large {
        let ids = transact.term_ids();
        let facts = |facts: &[FactRef]| facts.iter().map(|fact| fact.fact(&ids)).collect();
        let terms = ids.iter().copied().zip(transact.terms.iter().cloned()).collect();
        let (deletes, inserts) = (facts(&transact.deletes), facts(&transact.inserts));
        Large { planned: Planned { deletes, inserts, terms, ..Planned::default() }, maps: Vec::new() }
    }
}

impl Update {
    /// Whether planning reads the source. INSERT DATA and DELETE DATA don't.
    pub fn needs_read(&self) -> bool {
        let reads = |operation: &Operation| {
            matches!(operation, Operation::DeleteInsert { .. } | Operation::Clear { .. } | Operation::Drop { .. })
        };
        self.0.iter().flat_map(|part| &part.operations).any(reads)
    }
}

/// Plans an update at the source's version.
pub async fn plan_update(
    update: &Update,
    source: &dyn Source,
    limits: Limits,
    env: &Env,
) -> Result<Changes, QueryError> {
    let source = &limits.rights.restrict(source);
    let plan = async {
        let mut plan = Plan {
            source,
            limits: &limits,
            env,
            planned: Planned::default(),
            maps: Vec::new(),
            reads: Reads::default(),
        };
        plan.update(update).await?;
        plan.finish().await
    };
    match limits.deadline {
        Some(deadline) => env.timeout_at(deadline, plan).await.unwrap_or(Err(QueryError::Deadline)),
        None => plan.await,
    }
}

struct Plan<'p> {
    source: &'p dyn Source,
    limits: &'p Limits,
    env: &'p Env,
    planned: Planned,
    /// See [`Large::maps`].
    maps: Vec<(FactMap, usize)>,
    reads: Reads,
}

impl Plan<'_> {
    async fn update(&mut self, update: &Update) -> Result<(), QueryError> {
        let mut data_blanks = HashMap::new();
        for part in &update.0 {
            for operation in &part.operations {
                if !self.maps.is_empty() && !self.is_independent(operation) {
                    return Err(QueryError::TooLarge {
                        what: "an operation changes many facts, and a later one may depend on them".into(),
                        advice: "send them as separate updates",
                    });
                }
                self.operation(operation, part, &mut data_blanks).await?;
                self.planned.within(self.limits.facts_max)?;
            }
        }
        self.planned.deletes.iter().chain(&self.planned.inserts).try_for_each(|fact| self.check_write(only(fact.graph)))
    }

    fn check_write(&self, graphs: In) -> Result<(), QueryError> {
        Err(QueryError::Denied(match graphs {
            _ if self.limits.rights.may_write(graphs) => return Ok(()),
            In::Default => graph_name(None),
            In::Named(id) => {
                self.planned.terms.get(&id).map_or("one of its graphs".into(), |graph| graph_name(Some(graph)))
            }
            In::AnyNamed | In::Any => "all graphs".into(),
        }))
    }

    async fn operation(
        &mut self,
        operation: &Operation,
        part: &spargebra::Update,
        data_blanks: &mut HashMap<String, Term>,
    ) -> Result<(), QueryError> {
        match operation {
            Operation::InsertData { data } => {
                for quad in data {
                    let subject = self.fresh(&quad.subject.clone().into(), data_blanks);
                    let predicate = to_wire(&quad.predicate.clone().into());
                    let object = self.fresh(&quad.object, data_blanks);
                    let fact = self.fact(subject, predicate, object, graph(&quad.graph_name));
                    self.planned.insert(fact);
                }
            }
            Operation::DeleteData { data } => {
                for quad in data {
                    let [subject, predicate, object] = [
                        to_wire(&quad.subject.clone().into()),
                        to_wire(&quad.predicate.clone().into()),
                        to_wire(&oxrdf::Term::from(quad.object.clone())),
                    ];
                    let fact = self.fact(subject, predicate, object, graph(&quad.graph_name));
                    self.planned.delete(fact);
                }
            }
            Operation::DeleteInsert { delete, insert, using: None, pattern }
                if let Some(map) = FactMap::of(delete, insert, pattern, &mut self.planned)
                    && map.is_within(&self.limits.rights) =>
            {
                match map.clears() {
                    Some(graphs) => self.clear(graphs).await?,
                    None => self.map_facts(map).await?,
                }
            }
            Operation::DeleteInsert { delete, insert, using, pattern } => {
                let base_iri = part.base_iri.clone();
                let variables = template_variables(delete, insert);
                let inner = Box::new((**pattern).clone());
                let pattern = GraphPattern::Project { inner, variables: variables.clone() };
                let select = spargebra::Query::Select { dataset: using.clone(), pattern, base_iri };
                self.delete_insert(select, &variables, delete, insert).await?;
            }
            Operation::Clear { graph, .. } | Operation::Drop { graph, .. } => self.clear(graphs_of(graph)).await?,
            // LOAD without SILENT was refused when the update was read.
            Operation::Create { .. } | Operation::Load { .. } => {}
        }
        Ok(())
    }

    async fn delete_insert(
        &mut self,
        select: spargebra::Query,
        variables: &[Variable],
        delete: &[GroundQuadPattern],
        insert: &[QuadPattern],
    ) -> Result<(), QueryError> {
        let overlay = Overlay::new(self.source, &self.planned);
        let options =
            Options { reads: Some(std::mem::take(&mut self.reads)), ..Options::new(self.env, self.limits.clone()) };
        let Answer { rows, reads, .. } = evaluate(&Query(select, blake3::hash(&[])), &overlay, options).await?;
        self.reads = reads;
        // Every solution's deletes come before any solution's inserts.
        let mut inserts = vec![];
        for row in &rows {
            let row = Row { variables, values: row };
            for quad in delete {
                if let Some(([s, p, o], g)) = row.fill(quad) {
                    let fact = self.fact(s, p, o, g);
                    self.planned.delete(fact);
                }
            }
            let mut blanks = HashMap::new();
            for quad in insert {
                if let Some(([s, p, o], g)) = self.fill(&row, quad, &mut blanks) {
                    inserts.push(self.fact(s, p, o, g));
                }
            }
            self.planned.within(self.limits.facts_max.saturating_sub(inserts.len()))?;
        }
        inserts.into_iter().for_each(|fact| self.planned.insert(fact));
        Ok(())
    }

    async fn clear(&mut self, graphs: In) -> Result<(), QueryError> {
        for graph in self.limits.rights.expand(graphs) {
            self.check_write(graph)?;
            self.clear_permitted(graph).await?;
        }
        Ok(())
    }

    async fn clear_permitted(&mut self, graph: In) -> Result<(), QueryError> {
        let pattern = Pattern { subject: None, predicate: None, object: None, graph };
        match self.look_up(pattern).await? {
            Some(facts) => {
                self.reads.record(&pattern);
                facts.into_iter().for_each(|fact| self.planned.delete(fact));
            }
            // This needs no read set: whatever the graph holds then is deleted.
            None => self.planned.clear(graph),
        }
        Ok(())
    }

    async fn map_facts(&mut self, map: FactMap) -> Result<(), QueryError> {
        self.reads.record(&map.pattern);
        let (facts, streamed) = match self.look_up(map.pattern).await? {
            Some(facts) => (facts, false),
            // The caller reads the facts of the source. Those that earlier operations have inserted are here.
            None => (self.planned.inserts.iter().filter(|fact| map.pattern.matches(fact)).copied().collect(), true),
        };
        facts.iter().flat_map(|fact| map.deletes(fact)).for_each(|fact| self.planned.delete(fact));
        facts.iter().flat_map(|fact| map.inserts(fact)).for_each(|fact| self.planned.insert(fact));
        if streamed {
            self.maps.push((map, self.planned.clears.len()));
        }
        Ok(())
    }

    /// All facts that match a pattern; none if they are too many for one entry, and the cluster can write more.
    async fn look_up(&mut self, pattern: Pattern) -> Result<Option<Vec<Fact>>, QueryError> {
        let max = self.limits.entry_facts_max.unwrap_or(self.limits.facts_max);
        let found = Overlay::new(self.source, &self.planned).lookup(vec![pattern], max).await?;
        match found.complete {
            true => Ok(Some(found.facts)),
            false if self.limits.entry_facts_max.is_some() => Ok(None),
            false => Err(QueryError::TooLarge {
                what: format!("it changes more than {max} facts"),
                advice: "put command format 2 in force with `beam log upgrade 2`, or split the update",
            }),
        }
    }

    /// Whether an operation neither reads nor changes what the maps insert.
    fn is_independent(&self, operation: &Operation) -> bool {
        match operation {
            Operation::Clear { graph, .. } | Operation::Drop { graph, .. } => {
                let graphs = graphs_of(graph);
                self.maps.iter().all(|(map, _)| !map.inserts_into(&graphs))
            }
            Operation::Create { .. } => true,
            _ => false,
        }
    }

    fn fact(&mut self, subject: Term, predicate: Term, object: Term, graph: Option<Term>) -> Fact {
        let graph = graph.map_or(TermId::DEFAULT_GRAPH, |g| self.planned.id(g));
        let [subject, predicate, object] = [subject, predicate, object].map(|t| self.planned.id(t));
        Fact { subject, predicate, object, graph }
    }

    /// The term, with a new label for each blank node.
    fn fresh(&self, term: &oxrdf::Term, blanks: &mut HashMap<String, Term>) -> Term {
        match term {
            oxrdf::Term::BlankNode(n) => self.blank(n.as_str(), blanks),
            oxrdf::Term::Triple(t) => {
                let subject = self.fresh(&t.subject.clone().into(), blanks);
                let object = self.fresh(&t.object, blanks);
                Term::Triple(Box::new([subject, to_wire(&t.predicate.clone().into()), object]))
            }
            term => to_wire(term),
        }
    }

    fn blank(&self, label: &str, blanks: &mut HashMap<String, Term>) -> Term {
        let new = || Term::Blank(format!("b{:032x}", self.env.random_u128()));
        blanks.entry(label.to_owned()).or_insert_with(new).clone()
    }

    /// A fact of an INSERT template; `None` if a variable is unbound or has a term that isn't allowed in its place.
    fn fill(&self, row: &Row<'_>, quad: &QuadPattern, blanks: &mut HashMap<String, Term>) -> Option<Made> {
        let subject = self.term(row, &quad.subject, blanks)?;
        let object = self.term(row, &quad.object, blanks)?;
        let predicate = row.predicate(&quad.predicate)?;
        Some(([node(subject)?, predicate, object], row.graph(&quad.graph_name)?))
    }

    fn term(&self, row: &Row<'_>, term: &TermPattern, blanks: &mut HashMap<String, Term>) -> Option<Term> {
        match term {
            TermPattern::NamedNode(n) => Some(to_wire(&n.clone().into())),
            TermPattern::Literal(l) => Some(to_wire(&l.clone().into())),
            TermPattern::BlankNode(n) => Some(self.blank(n.as_str(), blanks)),
            TermPattern::Variable(v) => row.get(v).cloned(),
            TermPattern::Triple(t) => {
                let subject = node(self.term(row, &t.subject, blanks)?)?;
                let object = self.term(row, &t.object, blanks)?;
                Some(Term::Triple(Box::new([subject, row.predicate(&t.predicate)?, object])))
            }
        }
    }

    async fn finish(mut self) -> Result<Changes, QueryError> {
        let (reads, facts) = (self.reads.hashes(), self.planned.deletes.len() + self.planned.inserts.len());
        let too_many = self.limits.entry_facts_max.is_some_and(|max| facts > max);
        if too_many || !self.maps.is_empty() || !self.planned.clears.is_empty() {
            let large = Some(Large { planned: self.planned, maps: self.maps });
            return Ok(Changes { large, reads, ..Changes::default() });
        }
        self.fetch_terms().await?;
        let terms = &self.planned.terms;
        let text = |id: TermId| terms.get(&id).cloned().or_else(|| id.inline()).expect("every changed term is known");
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

    /// Fetches the terms of facts that were read by their ids only.
    async fn fetch_terms(&mut self) -> Result<(), QueryError> {
        let facts = self.planned.deletes.iter().chain(&self.planned.inserts);
        let ids: BTreeSet<TermId> = facts.flat_map(|f| [f.subject, f.predicate, f.object, f.graph]).collect();
        let is_unknown =
            |id: &TermId| *id != TermId::DEFAULT_GRAPH && !self.planned.terms.contains_key(id) && id.inline().is_none();
        let unknown: Vec<TermId> = ids.into_iter().filter(is_unknown).collect();
        for batch in unknown.chunks(super::BATCH_MAX) {
            let fetched = self.source.terms(batch.to_vec()).await?;
            if fetched.len() < batch.len() {
                return Err(QueryError::term_missing());
            }
            self.planned.terms.extend(fetched);
        }
        Ok(())
    }
}

/// One solution of a WHERE.
struct Row<'r> {
    variables: &'r [Variable],
    values: &'r [Option<Term>],
}

impl Row<'_> {
    fn get(&self, variable: &Variable) -> Option<&Term> {
        let i = self.variables.iter().position(|v| v == variable)?;
        self.values.get(i)?.as_ref()
    }

    fn predicate(&self, predicate: &NamedNodePattern) -> Option<Term> {
        match predicate {
            NamedNodePattern::NamedNode(n) => Some(to_wire(&n.clone().into())),
            NamedNodePattern::Variable(v) => self.get(v).filter(|t| matches!(t, Term::Iri(_))).cloned(),
        }
    }

    fn graph(&self, graph: &GraphNamePattern) -> Option<Option<Term>> {
        Some(match graph {
            GraphNamePattern::DefaultGraph => None,
            GraphNamePattern::NamedNode(n) => Some(to_wire(&n.clone().into())),
            GraphNamePattern::Variable(v) => Some(node(self.get(v)?.clone())?),
        })
    }

    /// A fact of a DELETE template; `None` as above.
    fn fill(&self, quad: &GroundQuadPattern) -> Option<Made> {
        let subject = node(self.term(&quad.subject)?)?;
        Some(([subject, self.predicate(&quad.predicate)?, self.term(&quad.object)?], self.graph(&quad.graph_name)?))
    }

    fn term(&self, term: &GroundTermPattern) -> Option<Term> {
        match term {
            GroundTermPattern::NamedNode(n) => Some(to_wire(&n.clone().into())),
            GroundTermPattern::Literal(l) => Some(to_wire(&l.clone().into())),
            GroundTermPattern::Variable(v) => self.get(v).cloned(),
            GroundTermPattern::Triple(t) => {
                let parts = [node(self.term(&t.subject)?)?, self.predicate(&t.predicate)?, self.term(&t.object)?];
                Some(Term::Triple(Box::new(parts)))
            }
        }
    }
}

/// The term, if it may be a subject or a graph.
fn node(term: Term) -> Option<Term> {
    matches!(term, Term::Iri(_) | Term::Blank(_)).then_some(term)
}

/// A term of the update. Its nesting was checked before parsing.
fn to_wire(term: &oxrdf::Term) -> Term {
    from_oxrdf(term.clone()).expect("brackets nest less deep than terms may")
}

fn graph(graph: &GraphName) -> Option<Term> {
    match graph {
        GraphName::DefaultGraph => None,
        GraphName::NamedNode(n) => Some(to_wire(&n.clone().into())),
    }
}

fn graphs_of(target: &GraphTarget) -> In {
    match target {
        GraphTarget::NamedNode(n) => In::Named(TermId::of(&to_wire(&n.clone().into()))),
        GraphTarget::DefaultGraph => In::Default,
        GraphTarget::NamedGraphs => In::AnyNamed,
        GraphTarget::AllGraphs => In::Any,
    }
}

/// The variables of the templates, each once.
fn template_variables(delete: &[GroundQuadPattern], insert: &[QuadPattern]) -> Vec<Variable> {
    let mut found = BTreeMap::new();
    let mut add = |v: &Variable| drop(found.insert(v.as_str().to_owned(), v.clone()));
    let graph = |g: &GraphNamePattern, add: &mut dyn FnMut(&Variable)| {
        if let GraphNamePattern::Variable(v) = g {
            add(v);
        }
    };
    for quad in delete {
        in_term(&quad.subject.clone().into(), &mut add);
        in_predicate(&quad.predicate, &mut add);
        in_term(&quad.object.clone().into(), &mut add);
        graph(&quad.graph_name, &mut add);
    }
    for quad in insert {
        in_term(&quad.subject, &mut add);
        in_predicate(&quad.predicate, &mut add);
        in_term(&quad.object, &mut add);
        graph(&quad.graph_name, &mut add);
    }
    found.into_values().collect()
}

fn in_predicate(predicate: &NamedNodePattern, add: &mut dyn FnMut(&Variable)) {
    if let NamedNodePattern::Variable(v) = predicate {
        add(v);
    }
}

fn in_term(term: &TermPattern, add: &mut dyn FnMut(&Variable)) {
    match term {
        TermPattern::Variable(v) => add(v),
        TermPattern::Triple(t) => {
            in_term(&t.subject, add);
            in_predicate(&t.predicate, add);
            in_term(&t.object, add);
        }
        _ => {}
    }
}
