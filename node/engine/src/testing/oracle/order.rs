//! The order of ORDER BY.
//!
//! The evaluator compares two terms at a time, by an order that is not the same for all triples of them, and would read each term again for
//! each comparison. So it is given the ranks of the terms instead: numbers, which are assigned when the first two are compared.

use beam_functions::sort_key;
use oxrdf::{NamedNode, NamedOrBlankNode, Term, Triple};
use spareval::{ExpressionTerm, ExpressionTriple};
use std::cmp::Ordering;
use std::collections::HashMap;

/// An IRI that no query can contain.
const ORDER: &str = "beam order";

/// The term, wrapped, so that [`is_order_term`] knows that it is to be sorted.
pub fn order_term(term: Term) -> Term {
    let order = NamedNode::new_unchecked(ORDER);
    Triple { subject: order.clone().into(), predicate: order, object: term }.into()
}

/// Whether the triple was made by [`order_term`].
pub fn is_order_term(triple: &ExpressionTriple) -> bool {
    matches!(&triple.subject, NamedOrBlankNode::NamedNode(node) if node.as_str() == ORDER)
}

/// After this many assignments, terms are compared by their keys: a sub-select of EXISTS may sort anew for each row.
const ASSIGNMENTS_MAX: u32 = 16;

/// How much of each key is kept while ranks are assigned. The rest is made again where it is needed.
const KEY_BYTES: usize = 64;

/// The ranks of terms, which are known by a number.
#[derive(Default)]
pub struct Ranks {
    /// With the rank, once it is assigned.
    ranks: HashMap<u32, i64>,
    /// Whether terms came since the last assignment.
    changed: bool,
    assignments: u32,
}

impl Ranks {
    /// Adds a term. All terms of a sorted sequence are added before the first two are compared.
    pub fn add(&mut self, number: u32) {
        self.ranks.entry(number).or_insert_with(|| {
            self.changed = true;
            0
        });
    }

    /// What the evaluator compares instead of the term. `term` returns the term of a number.
    pub fn rank(&mut self, number: u32, term: impl Fn(u32) -> Option<Term>) -> ExpressionTerm {
        let key = |number| term(number).map(|term| sort_key(&term)).unwrap_or_default();
        if self.changed && self.assignments < ASSIGNMENTS_MAX {
            self.assign(key);
        }
        match self.ranks.get(&number) {
            Some(rank) if !self.changed => ExpressionTerm::IntegerLiteral((*rank).into()),
            _ => ExpressionTerm::StringLiteral(key(number)),
        }
    }

    /// Equal terms have the same rank.
    fn assign(&mut self, key: impl Fn(u32) -> String) {
        self.changed = false;
        self.assignments += 1;
        let start = |number: u32| {
            let mut start = key(number).into_bytes();
            start.truncate(KEY_BYTES);
            start.shrink_to_fit();
            (start, number)
        };
        let compare = |a: &(Vec<u8>, u32), b: &(Vec<u8>, u32)| {
            let rest = || if a.0.len() < KEY_BYTES { Ordering::Equal } else { key(a.1).cmp(&key(b.1)) };
            a.0.cmp(&b.0).then_with(rest)
        };
        let mut keys: Vec<(Vec<u8>, u32)> = self.ranks.keys().map(|number| start(*number)).collect();
        keys.sort_unstable_by(compare);
        let mut rank = 0;
        for (i, term) in keys.iter().enumerate() {
            rank += i64::from(i > 0 && compare(&keys[i - 1], term).is_ne());
            self.ranks.insert(term.1, rank);
        }
    }
}
