//! The committed log, as log nodes have served it to any reader.
//!
//! A recovery or a restore begins an epoch, which keeps the beginning of an earlier one. So the
//! epochs form a tree, and each has a log of its own. In the log of epoch 7 below, entries 1 to 3
//! are those of epoch 1:
//!
//! ```text
//! epoch 1   1 2 3 4 5      4 and 5 are lost
//! epoch 7        └ 4 5 6
//! ```

use anyhow::ensure;
use beam_wire::message::log::Entry;
use beam_wire::{Epoch, LogIndex, Version};
use std::collections::BTreeMap;

/// Where an epoch comes from, as its plan has announced.
#[derive(Clone, Copy, Debug)]
pub struct Origin {
    pub parent: Epoch,
    /// The last entry before the epoch begins.
    pub kept: LogIndex,
    /// Acknowledged entries after this one may be lost.
    pub lost_after: LogIndex,
    /// No log has the entry that begins the epoch, and views forget what verdicts depend on.
    pub is_from_views: bool,
}

/// What an index of a log stands for.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum LogSlot {
    Entry(Entry),
    /// A recovery from views begins this epoch.
    Rebase(Epoch),
}

#[derive(Default)]
pub struct Logs {
    served: BTreeMap<Version, Entry>,
    origins: BTreeMap<Epoch, Origin>,
    /// The epochs in the order in which they first served an entry.
    epochs: Vec<Epoch>,
    /// The epochs in the order of their plans.
    announced: Vec<Epoch>,
}

impl Logs {
    /// Fails with the index of an entry that differs from the one that was served there before.
    pub fn add(
        &mut self,
        epoch: Epoch,
        first: LogIndex,
        entries: &[Entry],
    ) -> Result<(), LogIndex> {
        if !self.epochs.contains(&epoch) {
            self.epochs.push(epoch);
        }
        for (index, entry) in (first.0..).map(LogIndex).zip(entries) {
            if self.served.entry(Version { epoch, index }).or_insert_with(|| entry.clone()) != entry
            {
                return Err(index);
            }
        }
        Ok(())
    }

    /// The newest entry that a log node of this epoch has served.
    pub fn last_served(&self, epoch: Epoch) -> Option<LogIndex> {
        let at = |index| Version { epoch, index: LogIndex(index) };
        self.served.range(at(0)..=at(u64::MAX)).next_back().map(|(version, _)| version.index)
    }

    pub fn announce(&mut self, epoch: Epoch, origin: Origin) {
        self.origins.insert(epoch, origin);
        self.announced.push(epoch);
    }

    /// Lets the database go on in the one of these epochs that was planned last. Returns it and all
    /// that it comes from.
    ///
    /// None unless the operator's own plans explain the split: each epoch was announced, and one
    /// did not know of another.
    pub fn choose(&mut self, among: &[Epoch]) -> Option<Vec<Epoch>> {
        let chosen = self.announced.iter().copied().rfind(|epoch| among.contains(epoch))?;
        let kept: Vec<_> =
            std::iter::successors(Some(chosen), |epoch| Some(self.origins.get(epoch)?.parent))
                .collect();
        let given_up: Vec<_> = among.iter().filter(|epoch| !kept.contains(epoch)).collect();
        if given_up.is_empty() || !given_up.iter().all(|epoch| self.origins.contains_key(epoch)) {
            return None;
        }
        self.epochs.retain(|epoch| *epoch != chosen);
        self.epochs.push(chosen);
        Some(kept)
    }

    /// The epoch in which the database goes on.
    pub fn newest(&self) -> Epoch {
        self.epochs.last().copied().unwrap_or(Epoch(1))
    }

    /// Fails if the database goes on in another epoch.
    pub fn check_current(&self, epoch: Epoch) -> anyhow::Result<()> {
        let newest = self.newest();
        ensure!(
            epoch == newest,
            "these log nodes are in epoch {epoch}, and the database goes on in epoch {newest}"
        );
        Ok(())
    }

    pub fn epochs(&self) -> impl Iterator<Item = Epoch> {
        [Epoch(1)].into_iter().chain(self.origins.keys().copied())
    }

    /// The log of an epoch from index 1 on, as far as it was served without a gap.
    pub fn of(&self, epoch: Epoch) -> Vec<LogSlot> {
        (1..).map_while(|index| self.step(Version { epoch, index: LogIndex(index) })).collect()
    }

    /// Whether the newest epoch must have a version: no plan on the way to it has given the version
    /// up.
    pub fn must_keep(&self, version: Version) -> bool {
        self.keeps(self.newest(), version)
    }

    /// Whether the last plan has given a version up. Its epoch may not have served an entry yet.
    pub fn last_plan_loses(&self, version: Version) -> bool {
        self.announced.last().is_some_and(|epoch| !self.keeps(*epoch, version))
    }

    fn keeps(&self, mut epoch: Epoch, version: Version) -> bool {
        while epoch != version.epoch {
            match self.origins.get(&epoch) {
                Some(origin) if version.index <= origin.lost_after => epoch = origin.parent,
                _ => return false,
            }
        }
        true
    }

    pub fn step(&self, version: Version) -> Option<LogSlot> {
        let origin = self.origins.get(&version.epoch);
        if origin.is_some_and(|origin| origin.is_from_views && version.index == origin.kept.next())
        {
            return Some(LogSlot::Rebase(version.epoch));
        }
        let inherited = || {
            self.step(Version {
                epoch: origin.filter(|origin| version.index <= origin.kept)?.parent,
                ..version
            })
        };
        self.served.get(&version).cloned().map(LogSlot::Entry).or_else(inherited)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_side_is_given_up_only_if_two_plans_explain_the_split() {
        let mut logs = Logs::default();
        for (epoch, parent) in [(5, 1), (7, 5), (6, 1)] {
            let (kept, lost_after) = (LogIndex(10), LogIndex(10));
            logs.announce(
                Epoch(epoch),
                Origin { parent: Epoch(parent), kept, lost_after, is_from_views: false },
            );
        }
        let mut choose = |among: [u64; 2]| logs.choose(&among.map(Epoch));
        assert_eq!(choose([1, 1]), None, "the first epoch has begun twice");
        assert_eq!(choose([5, 7]), None, "one comes from the other");
        assert_eq!(choose([7, 8]), None, "no plan has announced epoch 8");
        assert_eq!(choose([6, 7]), Some(vec![Epoch(6), Epoch(1)]));
        assert_eq!(logs.newest(), Epoch(6));
    }

    #[test]
    fn an_old_majority_that_returns_is_not_current() {
        let mut logs = Logs::default();
        for epoch in [1, 7, 1] {
            logs.add(Epoch(epoch), LogIndex(1), &[]).unwrap();
        }
        assert!(logs.check_current(Epoch(1)).is_err());
        assert!(logs.check_current(Epoch(7)).is_ok());
    }
}
