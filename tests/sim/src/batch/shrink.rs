//! Finds the fewest events with which a seed still breaks the same promise (Zeller, Hildebrandt:
//! delta debugging, 2002).
//!
//! It leaves out one part of the events after the other, and keeps each list that still fails. When
//! no part can be left out, the parts become half as large. In the end, the run passes without any
//! single one of the events that are left.

use super::child::Order;
use crate::run::Outcome;
use anyhow::Result;

pub fn shrink((mut order, mut outcome): (Order, Outcome), jobs: usize) -> Result<(Order, Outcome)> {
    let checker = outcome.violation.as_ref().map(|violation| violation.checker);
    let mut events: Vec<usize> = order.scenario().events.iter().map(|event| event.number).collect();
    let mut part = events.len();
    while !events.is_empty() {
        say!(
            "Seed {} fails with {} of its events. Trying without {part} at a time.",
            order.seed,
            events.len()
        );
        let without = |left_out: &[usize]| {
            events.iter().copied().filter(|event| !left_out.contains(event)).collect()
        };
        // Late events first: those after the violation cannot matter.
        let candidates: Vec<Order> = events
            .rchunks(part)
            .map(|left_out| Order { only: Some(without(left_out)), ..order.clone() })
            .collect();
        let mut smaller = None;
        for together in candidates.chunks(jobs) {
            let outcomes = std::thread::scope(|scope| {
                let runs: Vec<_> =
                    together.iter().map(|order| scope.spawn(|| order.run())).collect();
                runs.into_iter()
                    .map(|run| Ok(run.join().expect("no run panics")?.0))
                    .collect::<Result<Vec<_>>>()
            })?;
            smaller = together.iter().cloned().zip(outcomes).find(|(_, outcome)| {
                outcome.violation.as_ref().map(|violation| violation.checker) == checker
            });
            if smaller.is_some() {
                break;
            }
        }
        match smaller {
            Some(smaller) => {
                (order, outcome) = smaller;
                events = order.only.clone().unwrap_or_default();
                part = part.min(events.len().div_ceil(2));
            }
            None if part == 1 => break,
            None => part = part.div_ceil(2),
        }
    }
    Ok((order, outcome))
}
