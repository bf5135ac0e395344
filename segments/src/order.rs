//! The orders in which facts are sorted.

use beam_wire::fact::Pattern;
use beam_wire::{Fact, Space, TermId};

/// An order of a fact's terms. The graph is always last.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Order {
    /// Subject, predicate, object: in the subject space.
    Spog = 0,
    /// Predicate, object, subject: in the subject space.
    Posg = 1,
    /// Object, predicate, subject: in the object space.
    Opsg = 2,
    // Gspo = 3 is reserved.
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
    pub const ALL: [Order; 3] = [Order::Spog, Order::Posg, Order::Opsg];

    /// The name of the order on disk.
    pub fn name(self) -> &'static str {
        match self {
            Order::Spog => "spog",
            Order::Posg => "posg",
            Order::Opsg => "opsg",
        }
    }

    /// Puts subject, predicate, object and graph into this order.
    #[inline]
    pub fn permute<T>(self, [s, p, o, g]: [T; 4]) -> [T; 4] {
        match self {
            Order::Spog => [s, p, o, g],
            Order::Posg => [p, o, s, g],
            Order::Opsg => [o, p, s, g],
        }
    }

    /// The terms of a fact in this order.
    #[inline]
    pub fn arrange(self, fact: &Fact) -> [TermId; 4] {
        self.permute([fact.subject, fact.predicate, fact.object, fact.graph])
    }

    /// The inverse of [`Order::arrange`].
    #[inline]
    pub fn restore(self, [a, b, c, graph]: [TermId; 4]) -> Fact {
        let (subject, predicate, object) = match self {
            Order::Spog => (a, b, c),
            Order::Posg => (c, a, b),
            Order::Opsg => (c, b, a),
        };
        Fact { subject, predicate, object, graph }
    }
}
