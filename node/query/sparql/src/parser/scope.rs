//! The variables that are in scope (SPARQL 1.1 Query, 18.2.1), in the order in which the text names
//! them.
//!
//! A group's variables are also those of the group around it. Copying them outwards would cost
//! their number times the depth. So all open groups share one stack, in which a group's variables
//! are those from its start on.

use std::collections::HashMap;

#[derive(Default)]
pub struct Scope<'t> {
    /// Names, each with the position at which the same name stands before it.
    stack: Vec<(&'t str, Option<usize>)>,
    /// The last position of each name.
    last: HashMap<&'t str, usize>,
    /// Where the current group begins.
    start: usize,
}

/// Where the group around the current one begins.
pub struct Outer(usize);

impl<'t> Scope<'t> {
    /// Begins a group without variables.
    pub fn enter(&mut self) -> Outer {
        Outer(std::mem::replace(&mut self.start, self.stack.len()))
    }

    /// Ends a group. Its variables are now in scope in the one around it.
    pub fn leave(&mut self, outer: Outer) {
        self.start = outer.0;
    }

    /// Takes all variables of the current group out of scope.
    pub fn clear(&mut self) {
        for (name, before) in self.stack.drain(self.start..).rev() {
            match before {
                Some(position) => self.last.insert(name, position),
                None => self.last.remove(name),
            };
        }
    }

    pub fn insert(&mut self, name: &'t str) {
        if !self.contains(name) {
            let before = self.last.insert(name, self.stack.len());
            self.stack.push((name, before));
        }
    }

    pub fn contains(&self, name: &str) -> bool {
        self.last.get(name).is_some_and(|position| *position >= self.start)
    }

    /// Returns the names of the current group's variables, each once.
    pub fn names(&self) -> impl Iterator<Item = &'t str> {
        let is_first = |before: &Option<usize>| before.is_none_or(|position| position < self.start);
        self.stack[self.start..]
            .iter()
            .filter(move |(_, before)| is_first(before))
            .map(|(name, _)| *name)
    }
}
