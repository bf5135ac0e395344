//! Tabled evaluation of [rules](super::rules): each goal is evaluated once, and all goals advance
//! together.
//!
//! A *goal* is a symbol at a node, such as "all that :x is in". The node then *needs* the symbols
//! that can lead to that goal. Its stated facts of these are read in [`rounds`], and each new fact
//! sets off the rules whose heads are needed. A rule that goes on at another node *subscribes* to a
//! goal there, and gets its facts as they are found. A cycle subscribes to a goal that exists
//! already, so evaluation ends when no fact is new.
//!
//! With `:in owl:propertyChainAxiom (:in :partOf)`, the goal `:in` at `:x` reads `:x :in :a`. The
//! chain subscribes to `:partOf` at `:a`, which the next round reads. Its value `:b` gives
//! `:x :in :b`, and that sets the chain off again.
//!
//! A node that is in all the classes that it was asked for *rests*: it reads nothing and asks no
//! neighbour. The reasoner holds all nodes and facts that it has reached. They have term ids, so
//! they outlast a release of the query's ids.

mod members;
mod propagate;
mod rounds;
mod stated;

pub use stated::StatedFacts;

use crate::Result;
use crate::context::Cx;
use crate::limits::memory::Held;
use crate::schema::Schema;
use crate::schema::rules::{Needs, Symbol};
use beam_wire::TermId;
use foldhash::{HashMap, HashSet};
use members::MemberSearch;
use rounds::Side;
use std::collections::VecDeque;
use std::sync::Arc;

/// The memory of each, with its entries in hash tables and their room to grow.
const NODE_BYTES: usize = 2 * size_of::<Node>() + 64;
const TABLE_BYTES: usize = 2 * size_of::<Table>() + 32;
const FACT_BYTES: usize = 40;

/// The position of a node in a reasoner.
pub type NodeId = u32;

/// A term in one graph. Outside of `GRAPH ?g`, all terms have the default graph.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Resource {
    pub graph: TermId,
    pub term: TermId,
}

pub struct Reasoner {
    schema: Arc<Schema>,
    nodes: Vec<Node>,
    positions: HashMap<Resource, NodeId>,
    facts: HashSet<Fact>,
    tables: HashMap<(NodeId, Symbol), Table>,
    needs: HashMap<Symbol, Arc<Needs>>,
    /// The facts that have not set off their rules yet.
    new_facts: Vec<Fact>,
    /// The nodes with new goals or subscriptions.
    to_visit: VecDeque<NodeId>,
    /// The nodes that may need more of their stated facts.
    to_read: Vec<NodeId>,
    searches: Vec<MemberSearch>,
    bytes: usize,
    held: Held,
}

struct Node {
    resource: Resource,
    /// The work on the node; none until it has a goal. Most nodes are only values.
    work: Option<Box<Work>>,
}

#[derive(Default)]
struct Work {
    /// The goals that can still get facts.
    goals: Vec<Symbol>,
    needs: Vec<Arc<Needs>>,
    /// The symbols of which the node has facts.
    symbols: Vec<Symbol>,
    /// The subscriptions that wait until the node's own facts have proved too few.
    postponed: Vec<Subscription>,
    /// What is read of its outgoing and its incoming facts.
    sides: [Side; 2],
    is_to_visit: bool,
}

/// For a class, the value is the node itself.
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
struct Fact {
    node: NodeId,
    symbol: Symbol,
    value: NodeId,
}

/// One symbol at one node.
#[derive(Default)]
struct Table {
    /// The values of a relation.
    values: Vec<NodeId>,
    subscribers: Vec<Subscriber>,
    is_goal: bool,
}

#[derive(Clone, Copy)]
struct Subscription {
    node: NodeId,
    goal: Symbol,
    subscriber: Subscriber,
}

/// The node that gets a fact of `head` for each fact of a goal.
#[derive(Clone, Copy)]
struct Subscriber {
    node: NodeId,
    head: Symbol,
    gets: Gets,
}

/// The value of a subscriber's fact.
#[derive(Clone, Copy)]
enum Gets {
    SameValue,
    Value(NodeId),
    /// The node of the goal, if its fact leads back to the subscriber.
    NodeIfMutual,
}

impl Reasoner {
    pub fn new(schema: Arc<Schema>, cx: Cx<'_>) -> Reasoner {
        Reasoner {
            schema,
            nodes: Vec::new(),
            positions: HashMap::default(),
            facts: HashSet::default(),
            tables: HashMap::default(),
            needs: HashMap::default(),
            new_facts: Vec::new(),
            to_visit: VecDeque::new(),
            to_read: Vec::new(),
            searches: Vec::new(),
            bytes: 0,
            held: cx.resources.memory.hold("its inferred facts"),
        }
    }

    /// Adds a goal, whose facts are complete after the next [`Reasoner::solve`].
    pub fn ask(&mut self, resource: Resource, goal: Symbol) -> NodeId {
        let node = self.node(resource);
        self.add_goal(node, goal);
        node
    }

    /// Reaches the fixed point. Each round reads the facts that all nodes need by then. An error
    /// leaves it unusable.
    pub async fn solve(&mut self, stated: StatedFacts<'_>) -> Result<()> {
        loop {
            self.propagate(stated.cx).await?;
            if !self.to_read.is_empty() {
                self.read_round(stated).await?;
            } else if !self.search_members(stated).await? {
                return Ok(());
            }
        }
    }

    pub fn bytes(&self) -> usize {
        self.bytes
    }

    pub fn is_member(&self, node: NodeId, class: Symbol) -> bool {
        self.facts.contains(&Fact { node, symbol: class, value: node })
    }

    pub fn values(&self, node: NodeId, relation: Symbol) -> impl Iterator<Item = TermId> {
        let values = self.tables.get(&(node, relation)).into_iter().flat_map(|table| &table.values);
        values.map(|value| self.resource(*value).term)
    }

    /// The symbols of which a node that was asked has facts.
    pub fn symbols(&self, node: NodeId) -> &[Symbol] {
        &self.work(node).symbols
    }

    fn node(&mut self, resource: Resource) -> NodeId {
        *self.positions.entry(resource).or_insert_with(|| {
            self.bytes += NODE_BYTES;
            self.nodes.push(Node { resource, work: None });
            self.nodes.len() as NodeId - 1
        })
    }

    /// The node of a term in the graph of another node.
    fn node_beside(&mut self, other: NodeId, term: TermId) -> NodeId {
        self.node(Resource { term, ..self.resource(other) })
    }

    fn resource(&self, node: NodeId) -> Resource {
        self.nodes[node as usize].resource
    }

    fn work(&self, node: NodeId) -> &Work {
        self.nodes[node as usize].work.as_ref().expect("only a node with a goal gets facts")
    }

    fn work_mut(&mut self, node: NodeId) -> &mut Work {
        self.nodes[node as usize].work.get_or_insert_with(|| {
            self.bytes += 2 * size_of::<Work>();
            Box::default()
        })
    }

    fn table(&mut self, node: NodeId, symbol: Symbol) -> &mut Table {
        self.tables.entry((node, symbol)).or_insert_with(|| {
            self.bytes += TABLE_BYTES;
            Table::default()
        })
    }

    fn is_needed(&self, node: NodeId, symbol: Symbol) -> bool {
        self.work(node).needs.iter().any(|needs| needs.has(symbol))
    }

    /// Whether a symbol is a class that the node is known to be in.
    fn is_settled(&self, node: NodeId, symbol: Symbol) -> bool {
        self.schema.rules.is_class(symbol) && self.is_member(node, symbol)
    }

    fn rests(&self, node: NodeId) -> bool {
        self.work(node).goals.iter().all(|goal| self.is_settled(node, *goal))
    }

    /// Counts work and memory against the limits of the query.
    async fn account(&mut self, cx: Cx<'_>, rows: usize) -> Result<()> {
        self.held.resize(self.bytes)?;
        cx.work(rows).await;
        Ok(())
    }
}
