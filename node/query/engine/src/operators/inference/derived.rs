//! The rows of a triple pattern that the [reasoner](super::reasoner) answers.
//!
//! Each key becomes a *question* to one node: to its subject if that is bound, and else to its
//! object. A question without a node goes to all candidates that the stated facts give. Different
//! questions have different answers, so no row comes twice. Facts whose predicate no axiom names
//! are read as they are.

use super::reasoner::{NodeId, Reasoner, Resource, StatedFacts};
use crate::context::Cx;
use crate::context::table::Table;
use crate::limits::lock;
use crate::plan::Triple;
use crate::plan::cost::Cost;
use crate::plan::print::Printer;
use crate::plan::provider::RowProvider;
use crate::rows::batch::{Batch, Rows, later};
use crate::rows::bits::Bits;
use crate::rows::slot::Slot;
use crate::schema::rules::{Rules, Symbol, Tier};
use crate::schema::vocabulary::IDS;
use crate::schema::{Concept, Kind, Schema};
use crate::{QueryError, Result};
use async_fn_stream::try_fn_stream;
use beam_wire::{Fact, TermId};
use futures::stream::{self, BoxStream, StreamExt, TryStreamExt};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex};

/// The nodes that are asked together at first, so that a LIMIT ends early. Their number grows and
/// shrinks by a factor.
const FIRST_NODES: usize = 64;
const NODES_FACTOR: usize = 4;
/// Estimates for the planner: the matches for each stated one, and the work of asking one node, in
/// rows.
const MATCHES_PER_FACT: f64 = 3.0;
const NODE_WORK: f64 = 64.0;
/// Without a bound end, at least one in so many facts of the database is expected to give a
/// candidate.
const FACTS_PER_CANDIDATE: f64 = 64.0;

pub struct Derived {
    schema: Arc<Schema>,
    /// The pattern without inference.
    stated: Triple,
    /// A pattern of three other variables, in the same graphs.
    any: Triple,
    tier: Tier,
    /// What earlier batches have derived, while the query has memory to spare.
    reasoner: Mutex<Option<Reasoner>>,
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Question {
    HasType(TermId),
    Values(Concept),
    /// The values of all roles of one direction.
    Everything(Kind),
}

/// Questions, each with the node that it goes to.
type Asked = Vec<(Resource, Question)>;

impl RowProvider for Derived {
    fn label(&self, printer: &Printer<'_>) -> Result<String> {
        let [subject, predicate, object] = self.stated.slots.map(|slot| printer.slot(slot));
        Ok(format!("inferred by rules {} {} {}", subject?, predicate?, object?))
    }

    fn cost(&self, cx: Cx<'_>, bound: &Bits, rows: f64) -> Cost {
        let given = self.stated.slots.map(|slot| slot.is_given(bound));
        let is_type =
            self.stated.slots[1].term_id(&cx.ids).is_ok_and(|term| term == Some(IDS.rdf_type));
        let matches = MATCHES_PER_FACT * self.stated.fanout(cx, bound);
        if given[0] || (given[2] && !is_type) {
            let fanout = if given == [true; 3] { 1.0 } else { matches.max(1.0) };
            return Cost { rows: rows * fanout, work: rows * (NODE_WORK + fanout) };
        }
        let candidates = matches.max(self.any.facts(cx) / FACTS_PER_CANDIDATE).max(NODE_WORK);
        Cost { rows: rows * candidates, work: candidates * (NODE_WORK + rows) }
    }

    fn rows<'a>(&'a self, cx: Cx<'a>, input: &Table) -> Rows<'a> {
        let keys = input.keys();
        later(async move {
            let stated = StatedFacts { cx, any: &self.any };
            let derived = self.answers(stated, self.questions(stated, &keys)?);
            Ok(self.facts_without_axioms(cx, keys)?.chain(derived).boxed())
        })
    }
}

impl Derived {
    pub fn new(schema: Arc<Schema>, stated: Triple, any: Triple, tier: Tier) -> Derived {
        Derived { schema, stated, any, tier, reasoner: Mutex::default() }
    }

    fn rules(&self) -> &Rules {
        &self.schema.rules
    }

    fn facts_without_axioms<'a>(&'a self, cx: Cx<'a>, mut keys: Batch) -> Result<Rows<'a>> {
        let predicate = self.stated.slots[1];
        let without_axioms = move |batch: Batch| -> Result<Batch> {
            let properties = cx.ids.term_ids(&predicate.column(&batch))?;
            Ok(batch.filter(|row| self.rules().role(Concept::role(properties[row])).is_none()))
        };
        if predicate.is_given(&keys.vars()) {
            keys = without_axioms(keys)?;
        }
        if keys.len == 0 {
            return Ok(stream::empty().boxed());
        }
        Ok(self
            .stated
            .join(cx, keys, self.stated.vars())
            .map(move |batch| without_axioms(batch?))
            .boxed())
    }

    /// Each question once for each of its nodes.
    fn questions<'a>(
        &'a self,
        stated: StatedFacts<'a>,
        keys: &Batch,
    ) -> Result<BoxStream<'a, Result<Asked>>> {
        let terms = |slot: Option<Slot>| match slot.filter(|slot| slot.is_given(&keys.vars())) {
            Some(slot) => stated
                .cx
                .ids
                .term_ids(&slot.column(keys))
                .map(|terms| terms.into_iter().map(Some).collect()),
            None => Ok(vec![None; keys.len]),
        };
        let [subjects, predicates, objects] = self.stated.slots.map(Some).map(terms);
        let (subjects, predicates, objects) = (subjects?, predicates?, objects?);
        let graphs = match stated.graph_var() {
            Some(_) => terms(self.stated.graph)?,
            None => vec![Some(TermId::DEFAULT_GRAPH); keys.len],
        };

        let mut complete = BTreeSet::new();
        let mut without_graph: BTreeMap<_, BTreeSet<_>> = BTreeMap::new();
        let mut without_node: BTreeMap<_, BTreeSet<_>> = BTreeMap::new();
        for row in 0..keys.len {
            let Some((question, node)) =
                self.question([subjects[row], predicates[row], objects[row]])
            else {
                continue;
            };
            match (node, graphs[row]) {
                (Some(term), Some(graph)) => {
                    complete.extend([(Resource { graph, term }, question)])
                }
                (Some(term), None) => without_graph.entry(question).or_default().extend([term]),
                (None, graph) => without_node.entry(question).or_default().extend(graph),
            }
        }

        let of_nodes = without_graph
            .into_iter()
            .map(move |(own, nodes)| (own, self.in_graphs(stated, own, nodes)));
        let of_all = without_node
            .into_iter()
            .map(move |(own, graphs)| (own, self.candidates(stated, own, graphs)));
        let searched = stream::iter(of_nodes.chain(of_all)).flat_map(move |(question, rows)| {
            later(async { rows }).map(move |batch| {
                let resources = stated.resources(&batch?, stated.node_var())?;
                Ok(resources.into_iter().map(|resource| (resource, question)).collect())
            })
        });
        Ok(stream::iter([Ok(complete.into_iter().collect())]).chain(searched).boxed())
    }

    /// The question for the bound terms of a key, and its node. None if no axiom names the
    /// predicate.
    fn question(&self, key: [Option<TermId>; 3]) -> Option<(Question, Option<TermId>)> {
        let (kind, node) = match key {
            [subject, Some(property), Some(class)] if property == IDS.rdf_type => {
                return Some((Question::HasType(class), subject));
            }
            [None, _, object @ Some(_)] => (Kind::Inverse, object),
            [subject, ..] => (Kind::Forward, subject),
        };
        let Some(term) = key[1] else { return Some((Question::Everything(kind), node)) };
        let role = Concept { term, kind };
        (term.is_iri() && self.rules().role(role).is_some())
            .then_some((Question::Values(role), node))
    }

    fn goal(&self, question: Question) -> Symbol {
        let role = |role| self.rules().role(role).expect("only roles of the schema are asked for");
        match question {
            // A class without axioms has only its stated members.
            Question::HasType(class) => {
                self.rules().class(class).unwrap_or(role(Concept::role(IDS.rdf_type)).step)
            }
            Question::Everything(kind) => self.rules().everything(kind),
            Question::Values(own) => match self.tier {
                _ if self.schema.is_equivalence(own) => role(own).answer,
                Tier::Step if own.term != IDS.rdf_type => role(own).step,
                Tier::Step | Tier::Link => role(own).link,
                Tier::Answer => role(own).answer,
            },
        }
    }

    /// Some nodes, each with the graphs in which a question may have an answer.
    fn in_graphs<'a>(
        &self,
        stated: StatedFacts<'a>,
        question: Question,
        nodes: BTreeSet<TermId>,
    ) -> Result<Rows<'a>> {
        let needs = self.rules().needs(self.goal(question));
        let needs_no_fact =
            |node: &TermId| self.rules().about(*node).any(|rule| needs.has(rule.head));
        let everywhere = nodes.iter().copied().filter(needs_no_fact).collect();
        stated.with_their_graphs(&Vec::from_iter(nodes), everywhere)
    }

    /// All nodes that may have an answer, in some graphs, or without any in all.
    fn candidates<'a>(
        &self,
        stated: StatedFacts<'a>,
        question: Question,
        graphs: BTreeSet<TermId>,
    ) -> Result<Rows<'a>> {
        let goal = self.goal(question);
        let value = match question {
            Question::HasType(class) if !self.rules().is_class(goal) => Some(class),
            _ => None,
        };
        let graphs =
            if graphs.is_empty() { Batch::of(1) } else { stated.graph_rows(graphs.into_iter())? };
        Ok(stated.candidates(self.rules().seeds(goal, value), graphs))
    }

    /// Asks as many nodes together as the memory allows.
    fn answers<'a>(
        &'a self,
        stated: StatedFacts<'a>,
        mut questions: BoxStream<'a, Result<Asked>>,
    ) -> Rows<'a> {
        let cx = stated.cx;
        Box::pin(try_fn_stream(move |out| async move {
            let mut together = FIRST_NODES;
            let mut together_max = cx.full_rows();
            let mut held = cx.resources.memory.hold("its inferred facts");
            while let Some(asked) = questions.try_next().await? {
                let mut rest = &asked[..];
                while !rest.is_empty() {
                    let (some, later) = rest.split_at(together.min(together_max).min(rest.len()));
                    let facts = match self.solve(stated, some).await {
                        Err(QueryError::TooLarge { .. }) if some.len() > 1 => {
                            together_max = some.len().div_ceil(NODES_FACTOR);
                            continue;
                        }
                        facts => facts?,
                    };

                    held.resize(size_of_val(&*facts))?;
                    for facts in facts.chunks(cx.setup.batch_rows) {
                        cx.work(facts.len()).await;
                        out.emit(self.rows_of(stated, facts)?).await;
                    }
                    held.resize(0)?;
                    together = together.saturating_mul(NODES_FACTOR);
                    rest = later;
                }
            }
            Ok(())
        }))
    }

    async fn solve(
        &self,
        stated: StatedFacts<'_>,
        asked: &[(Resource, Question)],
    ) -> Result<Vec<Fact>> {
        let kept = lock(&self.reasoner).take();
        let mut reasoner = kept.unwrap_or_else(|| Reasoner::new(self.schema.clone(), stated.cx));
        let nodes = Vec::from_iter(
            asked.iter().map(|(resource, own)| reasoner.ask(*resource, self.goal(*own))),
        );
        reasoner.solve(stated).await?;

        let mut facts = Vec::new();
        for (node, &(Resource { graph, term }, question)) in nodes.into_iter().zip(asked) {
            self.for_each_answer(&reasoner, node, question, |role, value| {
                let [subject, object] = role.oriented([term, value]);
                // A range or an inverse property may give a literal, which is the subject of no
                // fact.
                if subject.is_iri() || subject.is_blank() {
                    facts.push(Fact { subject, predicate: role.term, object, graph });
                }
            });
        }

        if stated.cx.resources.memory.can_spare(reasoner.bytes()) {
            *lock(&self.reasoner) = Some(reasoner);
        }
        Ok(facts)
    }

    fn for_each_answer(
        &self,
        reasoner: &Reasoner,
        node: NodeId,
        question: Question,
        mut each: impl FnMut(Concept, TermId),
    ) {
        let goal = self.goal(question);
        match question {
            Question::HasType(class) => {
                let has_type = match self.rules().is_class(goal) {
                    true => reasoner.is_member(node, goal),
                    false => reasoner.values(node, goal).any(|value| value == class),
                };
                if has_type {
                    each(Concept::role(IDS.rdf_type), class);
                }
            }
            Question::Values(role) => {
                reasoner.values(node, goal).for_each(|value| each(role, value))
            }
            Question::Everything(kind) => {
                for symbol in reasoner.symbols(node) {
                    if let Some(role) =
                        self.rules().answered_role(*symbol).filter(|role| role.kind == kind)
                    {
                        reasoner.values(node, *symbol).for_each(|value| each(role, value));
                    }
                }
            }
        }
    }

    fn rows_of(&self, stated: StatedFacts<'_>, facts: &[Fact]) -> Result<Batch> {
        let column = |term: fn(&Fact) -> TermId| stated.cx.ids.number(facts.iter().map(term));
        let columns = [
            column(|fact| fact.subject)?,
            column(|fact| fact.predicate)?,
            column(|fact| fact.object)?,
        ];
        let graphs = stated.graph_rows(facts.iter().map(|fact| fact.graph))?;
        Ok(Slot::bind_all(graphs, self.stated.slots.into_iter().zip(columns)))
    }
}
