//! Searches the rules backwards from a goal: for what it needs at a given node, and for the nodes
//! at which it can hold.

use super::{Body, Rules, Symbol};
use crate::limits::lock;
use crate::schema::Concept;
use beam_wire::TermId;
use foldhash::{HashMap, HashSet};
use std::collections::BTreeSet;
use std::sync::{Arc, Mutex};

/// The needs that a schema keeps for later queries. That is enough for every goal of 10,000
/// symbols.
const CACHE_BYTES_MAX: usize = 32 << 20;
/// The seeds of a relation with more rules do not depend on the value that is asked for.
const VALUED_RULES_MAX: usize = 64;

/// The symbols whose facts at a node can lead to a goal at the same node.
pub struct Needs {
    /// A bit for each symbol.
    words: Vec<u64>,
    /// The properties whose outgoing facts count, and those whose incoming facts count.
    pub properties: [Vec<TermId>; 2],
}

#[derive(Default)]
pub struct NeedsCache(Mutex<KeptNeeds>);

#[derive(Default)]
struct KeptNeeds {
    by_goal: HashMap<Symbol, Arc<Needs>>,
    bytes: usize,
}

/// A node at which a goal holds has one of these stated facts, or is one of these nodes.
#[derive(Default)]
pub struct Seeds {
    /// A role, and its value if only one counts.
    pub facts: BTreeSet<(Concept, Option<TermId>)>,
    pub nodes: BTreeSet<TermId>,
}

impl Needs {
    pub fn has(&self, symbol: Symbol) -> bool {
        self.words[symbol as usize / 64] >> (symbol % 64) & 1 == 1
    }

    pub fn bytes(&self) -> usize {
        size_of_val(&*self.words)
            + self.properties.iter().map(|own| size_of_val(&**own)).sum::<usize>()
    }
}

impl Rules {
    pub fn needs(&self, goal: Symbol) -> Arc<Needs> {
        if let Some(known) = lock(&self.needs.0).by_goal.get(&goal) {
            return known.clone();
        }
        let needs = Arc::new(self.search_needs(goal));

        let mut kept = lock(&self.needs.0);
        if kept.bytes > CACHE_BYTES_MAX {
            *kept = KeptNeeds::default();
        }
        kept.bytes += needs.bytes();
        kept.by_goal.insert(goal, needs.clone());
        needs
    }

    fn search_needs(&self, goal: Symbol) -> Needs {
        let mut needs = Needs {
            words: vec![0; self.symbols.len().div_ceil(64)],
            properties: Default::default(),
        };
        let mut roles = BTreeSet::new();
        let mut open = vec![goal];
        while let Some(symbol) = open.pop() {
            if needs.has(symbol) {
                continue;
            }
            needs.words[symbol as usize / 64] |= 1 << (symbol % 64);
            for rule in self.concluding(symbol) {
                open.extend(rule.body.premises());
                if let Body::Stated(role) = rule.body {
                    roles.insert(role);
                }
            }
        }

        for role in roles {
            needs.properties[role.kind.side()].push(role.term);
        }
        needs
    }

    /// With a value, only those facts of a relation count that lead to it.
    pub fn seeds(&self, goal: Symbol, value: Option<TermId>) -> Seeds {
        let mut seeds = Seeds::default();
        let mut seen = HashSet::default();
        let mut open = vec![(goal, value)];
        while let Some((symbol, wanted)) = open.pop() {
            // A relation with a rule for each class is searched once, and not again for each of its
            // values.
            let has_many_rules =
                self.symbols[symbol as usize].concluded_by.len() > VALUED_RULES_MAX;
            let wanted = if has_many_rules { None } else { wanted };
            if !seen.insert((symbol, wanted)) {
                continue;
            }
            for rule in self.concluding(symbol) {
                match &rule.body {
                    Body::Stated(role) => seeds.facts.extend([(*role, wanted)]),
                    Body::Members { node, .. } | Body::Witnessed { node, .. } => {
                        seeds.nodes.extend([*node])
                    }
                    Body::Implied(narrower) => open.push((*narrower, wanted)),
                    Body::HasValue { link, value } => open.push((*link, Some(*value))),
                    Body::GetsValue { value, .. }
                        if wanted.is_some_and(|wanted| wanted != *value) => {}
                    // Any part of an intersection has all its members. One that few rules conclude
                    // has few others.
                    body => {
                        let rules_for =
                            |part: &&Symbol| self.symbols[**part as usize].concluded_by.len();
                        open.extend(
                            body.premises().iter().min_by_key(rules_for).map(|part| (*part, None)),
                        );
                    }
                }
            }
        }

        let whole = HashSet::from_iter(
            seeds.facts.iter().filter(|(_, value)| value.is_none()).map(|(role, _)| *role),
        );
        seeds.facts.retain(|(role, value)| value.is_none() || !whole.contains(role));
        seeds
    }
}
