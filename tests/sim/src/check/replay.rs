//! The log of one epoch, applied to the model: which databases each version has, and what each
//! entry has changed in them.

use super::log::LogSlot;
use super::model::{Difference, Model};
use crate::work::data::Facts;
use beam_wire::Version;
use beam_wire::database::{DatabaseId, DatabaseName};
use std::collections::BTreeMap;

pub struct Replay {
    /// From index 1 on.
    pub steps: Vec<LogSlot>,
    /// After the last entry that was pushed.
    pub model: Model,
    /// For each database, what each entry from index 1 on has changed in it.
    differences: BTreeMap<DatabaseId, Vec<Difference>>,
    /// The facts that the entry at an index has inserted although its database had them.
    pub restated: BTreeMap<(DatabaseId, u64), Facts>,
    /// The index at which each write is committed.
    pub commits: BTreeMap<u64, u64>,
}

impl Replay {
    pub fn new(steps: Vec<LogSlot>) -> Replay {
        let differences = [(DatabaseId::DEFAULT, Vec::new())].into();
        let (restated, commits) = Default::default();
        Replay { steps, model: Model::new(), differences, restated, commits }
    }

    /// Applies the entry at an index, which has changed nothing in the other databases.
    pub fn push(&mut self, index: u64, database: DatabaseId, difference: Difference) {
        self.model.apply(database, &difference);
        self.differences.entry(database).or_default();
        self.differences
            .values_mut()
            .for_each(|all| all.resize(index as usize, Difference::default()));
        self.differences.entry(database).or_default()[index as usize - 1] = difference;
    }

    /// Whether readers have got all entries up to a version.
    pub fn has(&self, version: Version) -> bool {
        version.index.0 as usize <= self.steps.len()
    }

    /// What all entries have changed in the database that has a name at a version.
    pub fn differences(&self, name: &DatabaseName, at: Version) -> Option<&[Difference]> {
        Some(&self.differences[&self.model.find(name, at.index.0)?])
    }

    /// The facts of a database at a version; none if it does not exist then.
    pub fn facts(&self, name: &DatabaseName, at: Version) -> Option<Facts> {
        let mut facts = Facts::new();
        for difference in self.differences(name, at)?.get(..at.index.0 as usize)? {
            difference.apply_to(&mut facts);
        }
        Some(facts)
    }
}
