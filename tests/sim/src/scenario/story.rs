//! A written scenario: a file that names the events and the work, and what they must reach.
//!
//! What a seed does changes with every packet that the product sends differently. A story makes its
//! aim so frequent that one of a few seeds reaches it, whatever those packets are.

use super::{Event, Kind, LastLoss, Program, Scenario, Trigger};
use super::{draw_clock_error, draw_fragile, pairs, topology};
use crate::chance::Chance;
use crate::work::Job;
use crate::{by_name, counters};
use anyhow::{Context, Result, anyhow, ensure};
use beam_wire::Role;
use beam_wire::probe::Bug;
use serde::Deserialize;
use std::collections::{BTreeMap, BTreeSet};
use std::num::NonZero;
use std::path::{Path, PathBuf};
use std::time::Duration;

const FOLDER: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/stories");

/// The content of such a file. docs/internals/testing.md describes its keys.
#[derive(Clone, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Story {
    /// The path is absolute, because each run has a directory of its own.
    #[serde(skip)]
    pub file: PathBuf,
    seconds: u32,
    voters: Option<usize>,
    partitions: Option<NonZero<u8>>,
    #[serde(default)]
    roles: topology::Roles,
    history: Option<NonZero<u64>>,
    local_reads: Option<bool>,
    clock_error_ms: Option<NonZero<u32>>,
    #[serde(default)]
    indexes: bool,
    #[serde(default)]
    databases: bool,
    claim_pause_ms: Option<NonZero<u32>>,
    last_loss: Option<LastLoss>,
    /// For each job, the mean pause of each of its programs.
    #[serde(default)]
    pauses_ms: BTreeMap<Job, Vec<NonZero<u32>>>,
    #[serde(default)]
    events: Vec<WrittenEvent>,
    #[serde(default)]
    reaches: Vec<String>,
    /// For each planted bug, the seed with which its search begins.
    #[serde(default)]
    finds: BTreeMap<String, u64>,
}

/// An event with its times in seconds.
#[derive(Clone, Deserialize)]
#[serde(deny_unknown_fields)]
struct WrittenEvent {
    at: u32,
    kind: Kind,
    #[serde(default)]
    lasts: u32,
    /// The second fault of a pair.
    during: Option<Trigger>,
    /// A sound cluster refuses this operation, so it is never counted.
    #[serde(default)]
    refused: bool,
}

impl Story {
    /// The stories of `tests/sim/stories/`, by name.
    pub fn all() -> Result<Vec<Story>> {
        let mut stories = Vec::new();
        for entry in std::fs::read_dir(FOLDER)
            .with_context(|| format!("cannot list the stories in {FOLDER}"))?
        {
            let file = entry?.path();
            stories.push(
                Story::read(&file).with_context(|| format!("in the story {}", file.display()))?,
            );
        }
        stories.sort_by(|a, b| a.file.cmp(&b.file));
        Ok(stories)
    }

    pub fn read(file: &Path) -> Result<Story> {
        let mut story: Story = toml::from_str(&std::fs::read_to_string(file)?)?;
        story.file = file.canonicalize()?;

        ensure!(matches!(story.voters, None | Some(3 | 5..=7)), "`voters` must be 3, 5, 6 or 7");
        let counters = counters::all();
        for name in &story.reaches {
            ensure!(
                counters.contains(name),
                "`reaches` has the unknown counter {name}: choose from {counters:?}"
            );
        }
        for name in story.finds.keys() {
            by_name(name, Bug::ALL)
                .map_err(|advice| anyhow!("`finds` has the unknown bug {name}: {advice}"))?;
        }
        for WrittenEvent { at, kind, during, .. } in &story.events {
            let triggers = kind.triggers();
            ensure!(
                during.map_or(triggers.is_empty(), |trigger| triggers.contains(&trigger)),
                "`during` of {kind:?} must be one of {triggers:?}"
            );
            ensure!(
                *at < story.seconds,
                "{kind:?} at {at} s is not before the end: raise `seconds`"
            );
            ensure!(
                story.databases || !Kind::OF_DATABASES.contains(kind),
                "{kind:?} needs `databases = true`"
            );
        }
        if story.has_shared_bucket() {
            let possible = [Kind::OF_SHARED_BUCKET, Kind::OF_ANY_BUCKET].concat();
            for WrittenEvent { kind, .. } in &story.events {
                ensure!(
                    possible.contains(kind),
                    "{kind:?} cannot happen with a shared bucket: choose from {possible:?}"
                );
            }
            ensure!(
                story.pauses_ms.is_empty(),
                "clusters with a shared bucket have their own work: remove `pauses_ms`"
            );
        } else {
            ensure!(!story.pauses_ms.is_empty(), "the story has no work: add `pauses_ms`");
        }
        Ok(story)
    }

    fn has_shared_bucket(&self) -> bool {
        self.events.iter().any(|event| Kind::OF_SHARED_BUCKET.contains(&event.kind))
    }

    /// The counters that its seeds must reach between them: its events, its jobs, and those of
    /// `reaches`.
    pub fn counters(&self) -> Vec<String> {
        let mut names = BTreeSet::from_iter(self.reaches.iter().cloned());
        names.extend(
            self.events
                .iter()
                .filter(|event| !event.refused)
                .map(|event| format!("{:?}", event.kind)),
        );
        names.extend(self.pauses_ms.keys().map(|job| format!("{job:?}")));
        Vec::from_iter(names)
    }

    /// The seed that has found a bug before, if this story is the one for that bug.
    pub fn seed_that_found(&self, bug: Bug) -> Option<u64> {
        self.finds
            .iter()
            .find(|(name, _)| by_name(name, Bug::ALL) == Ok(bug))
            .map(|(_, seed)| *seed)
    }

    /// The seed draws the distances, the settings, the victims of faults, and the calls of the
    /// programs.
    pub fn scenario(&self, seed: u64) -> Scenario {
        let events = self.events.iter().enumerate().map(|(number, event)| Event {
            number,
            kind: event.kind,
            at: Duration::from_secs(event.at.into()),
            lasts: Duration::from_secs(event.lasts.into()),
            during: event.during,
        });
        let length = Duration::from_secs(self.seconds.into());
        if self.has_shared_bucket() {
            return Scenario::with_shared_bucket(seed, events.collect(), length);
        }

        let voters = self.voters.unwrap_or(3);
        let partitions = self.partitions.map_or(1, NonZero::get);
        let mut topology = topology::smallest(
            voters,
            partitions.into(),
            self.roles,
            &Chance::new(seed, "topology"),
        );
        if let Some(local_reads) = self.local_reads {
            topology.log.local_reads = local_reads;
        }

        if self.events.iter().any(|event| event.during.is_some()) {
            pairs::keep_old_entries(&mut topology);
        }

        let mut programs = Vec::new();
        for (&job, pauses) in &self.pauses_ms {
            for (number, &pause) in pauses.iter().enumerate() {
                let home = number % topology.datacenters.len();
                programs.push(Program { job, number, home, pause: milliseconds(pause) });
            }
        }

        Scenario {
            seed,
            clock_error: self.clock_error_ms.map(milliseconds).or(draw_clock_error(seed)),
            loss: 0.0,
            length,
            events: events.collect(),
            planned: self.events.iter().map(|event| event.kind).collect(),
            programs,
            claim_pause: self.claim_pause_ms.map(milliseconds),
            has_indexes: self.indexes,
            has_databases: self.databases,
            // Few drawn clusters have no view at all that cuts, and a story must reach its aims
            // within a few seeds.
            refuses_cuts: seed % 2 == 1,
            history: self.history.map(NonZero::get),
            fragile_log: draw_fragile(seed, &topology, Role::Log),
            fragile_view: draw_fragile(seed, &topology, Role::View),
            last_loss: self.last_loss,
            topology,
        }
    }
}

fn milliseconds(count: NonZero<u32>) -> Duration {
    Duration::from_millis(count.get().into())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_counter_has_a_story() {
        let reached: Vec<String> = Story::all().unwrap().iter().flat_map(Story::counters).collect();
        let mut missing = counters::all();
        missing.retain(|name| !reached.contains(name));
        assert!(missing.is_empty(), "no story in {FOLDER} must reach {missing:?}");
    }
}
