//! What a load is asked to do, whom it tells, and what it has committed.

use crate::list::List;
use crate::plural::count;
use crate::record::RecordFile;
use anyhow::{Context, Result};
use beam_client::{LOADS_IN_FLIGHT, Term, Version};
use beam_client_core::LoadId;
use beam_rdf::read::Options;
use std::collections::BTreeSet;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

/// The advice after an invalid part of a file.
pub const HOW_TO_SKIP: &str = "Correct it, or skip what is invalid with --skip-invalid";

/// The files of a load, and all that decides how they are loaded.
#[derive(Clone)]
pub struct Job {
    /// The files, in the order in which they are read.
    pub files: Vec<PathBuf>,
    /// How the files are read.
    pub reading: Reading,
    /// How their facts are committed.
    pub settings: Settings,
    /// Who learns of the progress.
    pub observer: Arc<dyn Observer>,
}

/// How the facts of a load are committed.
#[derive(Clone)]
pub struct Settings {
    /// What happens to the facts that the graph has.
    pub mode: Mode,
    /// Whether an interrupted load is resumed.
    pub start: Start,
    /// The facts per transaction. Without a number, a database with shapes gets all in one.
    pub batch: Option<usize>,
    /// The transactions in flight.
    pub in_flight: usize,
    /// How long the load waits while the cluster cannot commit.
    pub patience: Duration,
    /// Whether the load ends only once queries see its facts.
    pub waits_until_applied: bool,
    /// Where the load notes how far it is. Without a file, it cannot be resumed.
    pub record: Option<RecordFile>,
}

impl Settings {
    /// The settings of a load that adds facts, and returns once queries see them.
    pub fn new(patience: Duration) -> Settings {
        Settings {
            mode: Mode::Add,
            start: Start::Resume,
            batch: None,
            in_flight: LOADS_IN_FLIGHT,
            patience,
            waits_until_applied: true,
            record: None,
        }
    }
}

/// What a load does to the facts that its graph has.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Mode {
    /// The facts of the graph stay.
    Add,
    /// The facts of the graph are deleted in the same transaction.
    Replace(IfEmpty),
}

/// What becomes of a graph that is replaced by files without facts.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum IfEmpty {
    /// The load fails: the program that has written the files may have failed, too.
    Refuse,
    /// The graph becomes empty.
    Clear,
}

/// Where a load or a follower begins.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Start {
    /// The load or follower begins after what an earlier run has committed.
    Resume,
    /// The load or follower reads everything again.
    Restart,
}

/// Whoever watches a load. A load has one step at a time.
pub trait Observer: Send + Sync {
    /// Takes a line for the user.
    fn note(&self, line: &str);

    /// Begins a step that reads so many bytes, if that is known.
    fn begin_step(&self, _title: &str, _bytes: Option<u64>) {}

    /// Takes the bytes that the step has read so far.
    fn set_bytes(&self, _bytes: u64) {}

    /// Takes a few words on the state of the step.
    fn set_state(&self, _state: String) {}

    /// Ends the step, if there is one.
    fn end_step(&self) {}
}

/// How the files of one command are read, and the lists of what that has skipped and repaired.
/// Clones share the lists.
#[derive(Clone)]
pub struct Reading {
    /// The options of the parsers.
    pub options: Options,
    /// The list of skipped parts; none if nothing may be skipped.
    pub skipped: Option<List>,
    /// Blank nodes are new, although an earlier load has had the same files.
    pub has_new_nodes: bool,
    /// The list of repairs.
    pub repaired: List,
}

impl Reading {
    /// Returns the number of skipped parts and their list; none if nothing was skipped.
    pub fn finish_skipped(&self) -> Result<Option<(u64, PathBuf)>> {
        let finished = self.skipped.as_ref().map_or(Ok(None), List::finish);
        finished.context("the list of what was skipped is incomplete")
    }

    /// Returns the number of repairs and their list; none if nothing was repaired.
    pub fn finish_repaired(&self) -> Result<Option<(u64, PathBuf)>> {
        self.repaired.finish().context("the list of what was repaired is incomplete")
    }

    /// Completes the lists, and says where they are.
    pub fn name_lists(&self, observer: &dyn Observer) -> Result<()> {
        if let Some((repaired, path)) = self.finish_repaired()? {
            observer.note(&format!(
                "repaired {}, listed in {}",
                count(repaired, "odd term"),
                path.display()
            ));
        }
        if let Some((skipped, path)) = self.finish_skipped()? {
            observer.note(&format!(
                "skipped {}, listed in {}",
                count(skipped, "invalid part"),
                path.display()
            ));
        }
        Ok(())
    }
}

/// What this run of a load has committed.
#[derive(Default)]
pub struct Summary {
    /// Each file with the number of its facts.
    pub files: Vec<(String, u64)>,
    /// Some keys of JSON-LD that no context defines.
    pub ignored_keys: BTreeSet<String>,
    /// A version that has them all; none if nothing was committed.
    pub version: Option<Version>,
    /// The name of the load in the history.
    pub load: Option<LoadId>,
    /// The written graphs that may hold shapes.
    pub graphs: BTreeSet<Term>,
    /// Whether the load has waited until queries of a recent version see its facts.
    pub is_applied: bool,
}

impl Summary {
    /// The number of facts in all files.
    pub fn facts(&self) -> u64 {
        self.files.iter().map(|(_, facts)| facts).sum()
    }
}

/// The name of a file in the history. Every reader of the history sees it, so a URL loses its
/// password and its parameters.
pub fn name_in_history(name: &str) -> String {
    let Some((scheme, rest)) = name.split_once("://") else { return name.to_owned() };
    let rest = rest.split(['?', '#']).next().unwrap_or_default();
    let (authority, path) = rest.split_at(rest.find('/').unwrap_or(rest.len()));
    let host = authority.rsplit('@').next().unwrap_or_default();
    format!("{scheme}://{host}{path}")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_history_gets_no_secret_of_a_url() {
        assert_eq!(
            name_in_history("https://ann:p@ss@example.org/a@b.ttl?key=1#x"),
            "https://example.org/a@b.ttl"
        );
        assert_eq!(name_in_history("data/what?.ttl"), "data/what?.ttl");
    }
}
