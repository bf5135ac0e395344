//! Parses the next parts of a Turtle file on all cores.
//!
//! A part that declares nothing leaves the context as it is, so the next one need not wait for it.
//! Results count only up to the first part that fails. That one is parsed again in the usual way,
//! so errors do not depend on threads.

use super::{Aside, Part, Surroundings, Turtle};
use crate::read::budget::{Budget, Facts};
use crate::read::statements::{Graph, Statements};
use crate::read::text::LineAndColumn;
use crate::read::{Found, Quad};
use beam_wire::env::Size;
use std::sync::{Mutex, PoisonError};

/// With several parts for each thread, all threads end at about the same time.
const PARTS_PER_CORE: usize = 3;
/// The thread that finds the parts keeps no more busy.
const CORES_MAX: usize = 16;
const STACK_BYTES: usize = 2 << 20;

/// A part, and what became of it.
struct Job {
    /// Where it begins in the text.
    start: usize,
    part: Part,
    /// The graph that is open before it.
    graph: Option<Graph>,
    budget: Budget,
    /// The facts of the part; none unless it was parsed and is valid.
    quads: Option<Vec<Quad>>,
}

impl Turtle {
    /// Parses and passes some parts. None if the next part must be parsed by itself.
    pub(super) fn read_in_parallel(&mut self, part_bytes: usize) -> Option<Vec<Found>> {
        let env = self.env.clone().filter(|_| !self.graph_is_invalid)?;
        let cores = env.cores().min(CORES_MAX);
        let mut jobs = self.find_jobs(PARTS_PER_CORE * cores, part_bytes);
        if jobs.is_empty() {
            return None;
        }
        self.budget.sizes.note_reached(Size::TurtleBytes);

        let (text, context, has_graphs) = (self.text.bytes(), &self.context, self.has_graphs);
        let helpers = cores.min(jobs.len()) - 1;
        let waiting = Mutex::new(jobs.iter_mut());
        let next = || waiting.lock().unwrap_or_else(PoisonError::into_inner).next();
        let work = || {
            while let Some(Job { start, part, graph, budget, quads }) = next() {
                let surroundings = Surroundings::of(context, graph.as_ref(), has_graphs, budget);
                let parsed = surroundings.parse(
                    &text[*start..][..part.bytes],
                    LineAndColumn::START,
                    part,
                    &mut Aside::default(),
                );
                *quads = parsed.ok().map(Facts::into_quads);
            }
        };
        env.fork_join(helpers, STACK_BYTES, &work, work);

        self.accept(jobs)
    }

    /// The next parts that have their full size, several statements, and no declaration.
    fn find_jobs(&mut self, count: usize, part_bytes: usize) -> Vec<Job> {
        // What is kept of the text moves with each read, so reads are rare and large.
        let wanted = ((count + 1) * part_bytes).min(self.budget.sizes.get(Size::FilePartBytes) / 2);
        if self.text.bytes().len() < wanted {
            self.text.fill(2 * wanted);
        }

        let (mut jobs, mut start, mut graph) = (Vec::new(), 0, self.graph.clone());
        while jobs.len() < count
            && let Some(part) =
                self.find_part(start, &mut Statements::within(graph.clone()), part_bytes)
            && part.bytes >= part_bytes
            && part.statements > 1
            && !part.shape.declares()
        {
            let (end, graph_after) = (start + part.bytes, part.graph_after.clone());
            jobs.push(Job { start, part, graph, budget: self.budget.clone(), quads: None });
            (start, graph) = (end, graph_after);
        }
        jobs
    }

    /// Passes the parts before the first one that has failed, and returns their facts. None if
    /// there are no such parts.
    fn accept(&mut self, jobs: Vec<Job>) -> Option<Vec<Found>> {
        let spent_before = self.budget.steps_spent();
        let facts = jobs.iter().flat_map(|job| &job.quads).map(Vec::len).sum();
        let (mut found, mut has_passed) = (Vec::with_capacity(facts), false);
        for Job { part, budget, quads, .. } in jobs {
            let Some(mut quads) = quads else { break };
            if self.budget.spend(budget.steps_spent() - spent_before).is_err() {
                break;
            }
            self.unnamed.number(&mut quads, &self.text.bytes()[..part.bytes]);
            self.warn_if_star(&part, &quads);
            found.extend(quads.into_iter().map(Ok));
            self.pass(part);
            has_passed = true;
        }
        has_passed.then_some(found)
    }
}
