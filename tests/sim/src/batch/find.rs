//! Tests the simulator itself: for each planted bug, it searches a seed that fails with the bug and
//! passes without it.

use super::child::Order;
use super::{in_parallel, orders};
use crate::Args;
use crate::scenario::Story;
use anyhow::{Context, Result};
use beam_wire::probe::Bug;
use std::collections::BTreeSet;
use std::ops::ControlFlow::Continue;
use std::process::ExitCode;
use std::sync::Mutex;

/// Searches for these bugs, or for all that a story finds if none is named. Prints one line for
/// each.
pub fn run(args: &Args, bugs: &[Bug], jobs: usize) -> Result<ExitCode> {
    let search = Search { args, stories: Story::all()?, passed: Mutex::default() };
    let mut bugs = bugs.to_vec();
    if bugs.is_empty() {
        bugs.extend(Bug::ALL.iter().filter(|bug| search.story_of(**bug).is_some()));
    }
    let missed = Mutex::new(Vec::new());
    in_parallel(jobs, bugs.iter().copied(), |bug| {
        if !search.finds(bug)? {
            missed.lock().expect("no holder panics").push(bug);
        }
        Ok(Continue(()))
    })?;

    let missed = missed.into_inner()?;
    say!("\nFound {} of {} planted bugs.", bugs.len() - missed.len(), bugs.len());
    if missed.is_empty() {
        return Ok(ExitCode::SUCCESS);
    }
    say!("Not found: {missed:?}. Run more seeds, or write a story in which these bugs matter.");
    Ok(ExitCode::FAILURE)
}

struct Search<'a> {
    args: &'a Args,
    stories: Vec<Story>,
    /// The arguments of the runs that have passed without a bug. Several bugs are often found by
    /// one seed.
    passed: Mutex<BTreeSet<Vec<String>>>,
}

impl Search<'_> {
    fn story_of(&self, bug: Bug) -> Option<&Story> {
        self.stories.iter().find(|story| story.seed_that_found(bug).is_some())
    }

    fn finds(&self, bug: Bug) -> Result<bool> {
        let story = self.args.story.as_ref().or_else(|| self.story_of(bug));
        let story = story
            .with_context(|| format!("no story has {bug:?} in `finds`: choose one with --story"))?;

        // A seed keeps its draws when the product changes, so the one that has found the bug is the
        // likeliest to find it again.
        let likeliest = story.seed_that_found(bug);
        let others =
            orders(self.args).map(|order| order.seed).filter(|seed| Some(*seed) != likeliest);

        let mut runs = 0;
        for seed in likeliest.into_iter().chain(others) {
            let sound = Order { story: Some(story.clone()), ..Order::new(self.args, seed) };
            runs += 1;
            let planted = Order { planted: vec![bug], ..sound.clone() };
            let Some(violation) = planted.run()?.0.violation else { continue };
            if !self.passes(&sound)? {
                say!("{bug:?}: VIOLATION also without the bug: {}", sound.arguments().join(" "));
                return Ok(false);
            }
            say!(
                "{bug:?}: found by {:?} in run {runs}: {}",
                violation.checker,
                planted.arguments().join(" ")
            );
            return Ok(true);
        }
        say!("{bug:?}: SURVIVED. Runs: {runs}");
        Ok(false)
    }

    fn passes(&self, order: &Order) -> Result<bool> {
        let passed = || self.passed.lock().expect("no holder panics");
        if passed().contains(&order.arguments()) {
            return Ok(true);
        }
        let has_passed = order.run()?.0.violation.is_none();
        if has_passed {
            passed().insert(order.arguments());
        }
        Ok(has_passed)
    }
}
