//! Colours the blank nodes of a component by their facts alone, so that equal components get equal
//! colours.
//!
//! Nodes of one colour are split by the colours of their neighbours until nothing changes. Only the
//! neighbours of nodes with a new colour are looked at, so a list of any length takes linear time.
//! Nodes that still share a colour are nearly always interchangeable: one of them gets a colour of
//! its own, and splitting goes on. Where that choice matters, [`search`] tries the others.

use foldhash::HashMap;
use std::collections::BTreeSet;
use xxhash_rust::xxh3::xxh3_64_with_seed;

pub(super) fn mix(first: u64, second: u64) -> u64 {
    xxh3_64_with_seed(&second.to_le_bytes(), first)
}

/// Facts whose nodes are numbered from 0.
pub(super) struct Component {
    /// The shape and the nodes of each fact.
    facts: Vec<(u64, Vec<usize>)>,
    /// The numbers of the facts of each node.
    facts_of: Vec<Vec<usize>>,
}

impl Component {
    pub fn new<'f>(facts: impl Iterator<Item = (u64, &'f [u32])>) -> Component {
        let (mut component, mut numbers) =
            (Component { facts: Vec::new(), facts_of: Vec::new() }, HashMap::default());
        for (fact, (shape, nodes)) in facts.enumerate() {
            let own = nodes.iter().map(|node| {
                let next = numbers.len();
                let number = *numbers.entry(*node).or_insert(next);
                component.facts_of.resize_with(numbers.len(), Vec::new);
                if component.facts_of[number].last() != Some(&fact) {
                    component.facts_of[number].push(fact);
                }
                number
            });
            let own = own.collect();
            component.facts.push((shape, own));
        }
        component
    }
}

#[derive(Clone)]
pub(super) struct Colouring<'c> {
    component: &'c Component,
    colours: Vec<u64>,
    /// For each node, the sum of a hash of each of its facts with their colours.
    signatures: Vec<u64>,
    members: BTreeSet<(u64, usize)>,
    sizes: HashMap<u64, usize>,
    /// The colours of more than one node.
    shared: BTreeSet<u64>,
    /// The nodes whose signatures have changed since their colours were split.
    changed: Vec<usize>,
    /// The sum of the hashes of all facts with their colours.
    sum: u64,
    /// Keeps new colours apart from all earlier ones.
    step: u64,
}

impl<'c> Colouring<'c> {
    /// The colours that need no choice.
    pub fn new(component: &'c Component) -> Colouring<'c> {
        let count = component.facts_of.len();
        let mut colouring = Colouring {
            component,
            colours: vec![0; count],
            signatures: vec![0; count],
            members: (0..count).map(|node| (0, node)).collect(),
            sizes: [(0, count)].into_iter().collect(),
            shared: (count > 1).then_some(0).into_iter().collect(),
            changed: Vec::new(),
            sum: 0,
            step: 0,
        };
        (0..component.facts.len()).for_each(|fact| colouring.count(fact, u64::wrapping_add));
        colouring.split();
        colouring
    }

    /// A hash that equal components have in common, after the same choices.
    pub fn invariant(&self) -> u64 {
        self.sum
    }

    /// A hash that only equal components have in common.
    pub fn canonical(mut self) -> u64 {
        while let Some(node) = self.first_choice() {
            self.choose(node);
        }
        self.sum
    }

    /// The nodes of which one must get a colour of its own next.
    fn choices(&self) -> impl Iterator<Item = usize> {
        let colour = self.shared.first().into_iter();
        colour
            .flat_map(|colour| self.members.range((*colour, 0)..=(*colour, usize::MAX)))
            .map(|(_, node)| *node)
    }

    fn first_choice(&self) -> Option<usize> {
        self.choices().next()
    }

    fn choose(&mut self, node: usize) {
        self.step += 1;
        self.recolour(node, mix(self.colours[node], self.step));
        self.split();
    }

    fn split(&mut self) {
        while !self.changed.is_empty() {
            self.step += 1;
            let changed = self
                .changed
                .drain(..)
                .map(|node| (self.colours[node], self.signatures[node], node));
            let mut changed = Vec::from_iter(changed);
            changed.sort_unstable();
            changed.dedup();

            for of_colour in changed.chunk_by(|a, b| a.0 == b.0) {
                let groups = || of_colour.chunk_by(|a, b| a.1 == b.1);
                // The nodes that have not changed keep the colour, or else the largest group does.
                let is_whole = self.sizes[&of_colour[0].0] == of_colour.len();
                let keeps = groups()
                    .max_by_key(|group| group.len())
                    .filter(|_| is_whole)
                    .map(|group| group[0].1);
                for (colour, signature, node) in of_colour.iter().filter(|own| Some(own.1) != keeps)
                {
                    self.recolour(*node, mix(mix(*colour, *signature), self.step));
                }
            }
        }
    }

    fn recolour(&mut self, node: usize, colour: u64) {
        let facts = &self.component.facts_of[node];
        facts.iter().for_each(|fact| self.count(*fact, u64::wrapping_sub));
        let old = std::mem::replace(&mut self.colours[node], colour);
        facts.iter().for_each(|fact| self.count(*fact, u64::wrapping_add));

        self.members.remove(&(old, node));
        self.members.insert((colour, node));
        for (colour, change) in [(old, -1), (colour, 1)] {
            let size = self.sizes.entry(colour).or_default();
            *size = size.saturating_add_signed(change);
            if *size > 1 {
                self.shared.insert(colour)
            } else {
                self.shared.remove(&colour)
            };
        }
    }

    /// Adds a fact with its present colours to the signatures of its nodes, or subtracts it.
    fn count(&mut self, fact: usize, operation: fn(u64, u64) -> u64) {
        let (shape, nodes) = &self.component.facts[fact];
        let hash = nodes.iter().fold(*shape, |all, node| mix(all, self.colours[*node]));
        self.sum = operation(self.sum, hash);
        for (place, node) in nodes.iter().enumerate() {
            self.signatures[*node] = operation(self.signatures[*node], mix(hash, place as u64));
            self.changed.push(*node);
        }
    }
}

/// Whether two components are equal: whether any choices in the second lead where the first choices
/// in the first do. `budget` counts the facts that may still be copied. At 0, the answer is no.
pub(super) fn search(one: &Component, other: &Component, budget: &mut usize) -> bool {
    let mut own = Colouring::new(one);
    let mut invariants = vec![own.sum];
    while let Some(node) = own.first_choice() {
        own.choose(node);
        invariants.push(own.sum);
    }

    // Each level has a colouring, and how many of its choices were tried.
    let mut levels = vec![(Colouring::new(other), 0)];
    *budget = budget.saturating_sub(other.facts.len());
    while let Some(depth) = levels.len().checked_sub(1).filter(|_| *budget > 0) {
        let (colouring, tried) = &mut levels[depth];
        let is_like = colouring.sum == invariants[depth];
        if is_like && depth + 1 == invariants.len() {
            return true;
        }
        let Some(node) = colouring.choices().nth(*tried).filter(|_| is_like) else {
            levels.pop();
            continue;
        };
        *tried += 1;
        *budget = budget.saturating_sub(other.facts.len());
        let mut next = colouring.clone();
        next.choose(node);
        levels.push((next, 0));
    }
    false
}
