//! Compares creations, drops and copies of databases with the model, and also each refusal for a
//! database that is said not to exist.

use super::Seen;
use super::history::Call;
use super::log::LogSlot;
use super::replay::Replay;
use crate::operator::databases::{self, COPIER};
use crate::work::data;
use beam_client::SHAPES_GRAPH;
use beam_wire::command::Stamp;
use beam_wire::database::DatabaseName;
use beam_wire::message::log::Entry;
use beam_wire::{Term, Version};

/// What the cluster has said about the database of a call.
pub struct Claim {
    pub call: Call,
    pub version: Version,
    pub said: Said,
}

pub enum Said {
    /// The entry of the version has created it.
    Created,
    /// The entry of the version has dropped it.
    Dropped,
    /// At the version, it has the facts that a database had at an earlier one.
    Copied { from: DatabaseName, at: Version },
    /// The database was missing at some time after this version, and up to that of the claim.
    Absent { since: Version },
}

impl Claim {
    /// What is wrong with it, given a log that has its version.
    pub fn mistake(&self, replay: &Replay) -> Option<String> {
        let (name, version, index) = (&self.call.database, self.version, self.version.index.0);
        let find = |index| replay.model.find(name, index);
        match &self.said {
            Said::Created => (find(index - 1).is_some() || find(index).is_none())
                .then(|| format!("{version} is said to create the database, and does not")),
            Said::Dropped => (find(index - 1).is_none() || find(index).is_some())
                .then(|| format!("{version} is said to drop the database, and does not")),
            Said::Absent { since } => (find(index).is_some() && find(index) == find(since.index.0))
                .then(|| {
                    format!(
                        "it is refused, although the same database exists from {since} to \
                         {version}"
                    )
                }),
            Said::Copied { from, at } => {
                let Some((source, mut copy)) =
                    replay.facts(from, *at).zip(replay.facts(name, version))
                else {
                    return Some(format!(
                        "{version} is said to copy `{from}` at {at}, but one of the two is missing"
                    ));
                };
                // A copy clears the shapes only if it has seen some, so those that an admin adds
                // meanwhile may stay.
                let meanwhile =
                    &replay.differences(name, version)?[at.index.0 as usize..index as usize - 1];
                let inserted = meanwhile.iter().flat_map(|difference| &difference.inserted);
                for shape in inserted.filter(|quad| quad.1 == Some(Term::Iri(SHAPES_GRAPH.into())))
                {
                    if !source.contains(shape) {
                        copy.remove(shape);
                    }
                }
                let [wrong, missing] = [copy.difference(&source), source.difference(&copy)]
                    .map(|quads| data::quads(quads.take(3)));
                (source != copy).then(|| {
                    format!(
                        "{version} is no copy of `{from}` at {at}. Wrong: {{ {wrong}}}. Missing: \
                         {{ {missing}}}"
                    )
                })
            }
        }
    }
}

/// An event that counts only if the model has three databases with facts at its version.
pub struct Milestone {
    pub seen: Seen,
    pub version: Version,
}

impl Milestone {
    pub fn is_reached(&self, replay: &Replay) -> bool {
        databases::names()
            .iter()
            .all(|name| replay.facts(name, self.version).is_some_and(|facts| !facts.is_empty()))
    }
}

/// Whether an entry belongs to a copy. It inserts the marks of other writes again.
pub fn is_of_copy(step: &LogSlot) -> bool {
    let LogSlot::Entry(Entry::Data { body, .. }) = step else { return false };
    Stamp::split(body)
        .and_then(|(stamp, _)| stamp.writer.user)
        .is_some_and(|user| user.as_str() == COPIER)
}
