//! The orders in which facts are sorted.

use beam_model::fact::Pattern;
use beam_model::{Fact, Space, TermId};
use serde::{Deserialize, Serialize};

/// An order of a fact's terms.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum Order {
    /// Subject, predicate, object: in the subject space.
    Spog = 0,
    /// Predicate, object, subject: in the subject space.
    Posg = 1,
    /// Object, predicate, subject: in the object space.
    Opsg = 2,
    /// Graph, subject, predicate, object: in the subject space, and only for named graphs.
    Gspo = 3,
}

impl Order {
    /// The order in which the facts of a pattern are read in a space.
    pub fn of(pattern: &Pattern, space: Space) -> Order {
        match (space, pattern.subject, pattern.predicate) {
            (Space::Object, ..) => Order::Opsg,
            (_, None, Some(_)) => Order::Posg,
            _ => Order::Spog,
        }
    }

    /// All orders, by their numbers.
    pub const ALL: [Order; 4] = [Order::Spog, Order::Posg, Order::Opsg, Order::Gspo];

    /// The space whose facts it has.
    pub fn space(self) -> Space {
        if self == Order::Opsg { Space::Object } else { Space::Subject }
    }

    /// Whether it has the facts of a graph.
    #[inline]
    pub fn has_graph(self, graph: &TermId) -> bool {
        self != Order::Gspo || *graph != TermId::DEFAULT_GRAPH
    }

    /// The position of the graph among its terms.
    pub fn graph_column(self) -> usize {
        if self == Order::Gspo { 0 } else { 3 }
    }

    /// The name of the order on disk.
    pub fn name(self) -> &'static str {
        match self {
            Order::Spog => "spog",
            Order::Posg => "posg",
            Order::Opsg => "opsg",
            Order::Gspo => "gspo",
        }
    }

    /// Puts subject, predicate, object and graph into this order.
    #[inline]
    pub fn permute<T>(self, [s, p, o, g]: [T; 4]) -> [T; 4] {
        match self {
            Order::Spog => [s, p, o, g],
            Order::Posg => [p, o, s, g],
            Order::Opsg => [o, p, s, g],
            Order::Gspo => [g, s, p, o],
        }
    }

    /// The terms of a fact in this order.
    #[inline]
    pub fn arrange(self, fact: &Fact) -> [TermId; 4] {
        self.permute([fact.subject, fact.predicate, fact.object, fact.graph])
    }

    /// The inverse of [`Order::arrange`].
    #[inline]
    pub fn restore(self, [a, b, c, d]: [TermId; 4]) -> Fact {
        let [subject, predicate, object, graph] = match self {
            Order::Spog => [a, b, c, d],
            Order::Posg => [c, a, b, d],
            Order::Opsg => [c, b, a, d],
            Order::Gspo => [b, c, d, a],
        };
        Fact { subject, predicate, object, graph }
    }
}
