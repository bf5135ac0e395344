//! The outline of a store: all that it has, without its notes and the content of its files.
//! Manifests and images consist of it.
//!
//! Its files are in this order: the layers and then the tombstones of `default`; the checkpoint;
//! the layers and then the tombstones of each other database. Any further ones are indexes, which
//! name their layers themselves.

use super::Result;
use super::checksums::Checksum;
use super::deletions::Clears;
use super::files::{Content, Files, Held, StoredFile};
use super::frequent::Frequent;
use super::indexes::IndexFile;
use super::layer::Layer;
use super::manifest::damaged;
use super::progress::{Progress, Unsettled};
use super::state::State;
use super::whole::Whole;
use beam_segments::{NEVER, Pieces, Segment, Tombstones};
use beam_wire::codec::{self, DecodeError};
use beam_wire::database::Catalog;
use beam_wire::{DatabaseId, LogIndex, SetHash, TermId};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::iter::{repeat, repeat_n};
use std::sync::Arc;

/// The index at which a spared graph counts as cleared. No manifest has it before command format 4
/// is in force.
const SPARED: LogIndex = LogIndex(NEVER);

/// Layout 3 has only the first part, and layout 4 ends after the last part that is needed.
pub(super) struct Outline {
    default: DatabaseOutline,
    default_frequent: FrequentOutline,
    others: Option<Others>,
}

/// Only that of `default` has the applied index, the rules, the checkpoint and the checksums.
#[derive(Serialize, Deserialize)]
struct DatabaseOutline {
    progress: Progress,
    unsettled: Unsettled,
    layers: Vec<LayerOutline>,
    tombstone_files: usize,
    /// For each file of the checkpoint, the numbers of its pieces that count.
    checkpoint: Vec<Vec<usize>>,
    counters: Vec<(TermId, bool, u64)>,
    /// The checksum of each range; none for a range without facts.
    checksums: Option<Vec<Option<(u64, SetHash)>>>,
}

#[derive(Default, Serialize, Deserialize)]
struct FrequentOutline {
    pairs: Frequent,
    given_up: Option<(LogIndex, Frequent)>,
}

#[derive(Serialize, Deserialize)]
struct Others {
    /// The oldest index of the whole store. That of a single database may be higher.
    oldest: LogIndex,
    catalog: Catalog,
    databases: Vec<(DatabaseId, DatabaseOutline, FrequentOutline)>,
}

#[derive(Serialize, Deserialize)]
struct LayerOutline {
    number: u64,
    lends: bool,
    /// For a layer that was a draft: the index at which its facts were inserted.
    inserted: Option<u64>,
    default_cleared: Option<LogIndex>,
    all_named_cleared: Option<LogIndex>,
    named_cleared: Vec<(u32, LogIndex)>,
    cleared_facts: u64,
}

impl LayerOutline {
    fn clears(&self) -> Clears {
        let named = self.named_cleared.iter().copied().filter(|(_, at)| *at != SPARED);
        let spared = self.named_cleared.iter().filter(|(_, at)| *at == SPARED);
        let indexes = named
            .clone()
            .map(|(_, at)| at)
            .chain(self.default_cleared)
            .chain(self.all_named_cleared);
        Clears {
            default: self.default_cleared,
            all_named: self.all_named_cleared,
            named: named.collect(),
            spared: spared.map(|(local, _)| *local).collect(),
            span: indexes.clone().min().zip(indexes.max()).map(<[LogIndex; 2]>::from),
            facts: self.cleared_facts,
        }
    }
}

fn named_cleared(clears: &Clears) -> Vec<(u32, LogIndex)> {
    let named = clears.named.into_iter().map(|(local, at)| (*local, *at));
    let spared = clears.spared.iter().map(|local| (*local, SPARED));
    named.chain(spared).collect()
}

impl DatabaseOutline {
    fn of(state: &State) -> DatabaseOutline {
        let layer = |Layer { number, segment, clears, lends }: &Layer| LayerOutline {
            number: *number,
            lends: *lends,
            inserted: segment.content.inserted(),
            default_cleared: clears.default,
            all_named_cleared: clears.all_named,
            named_cleared: named_cleared(clears),
            cleared_facts: clears.facts,
        };
        let counters = state
            .counters
            .into_iter()
            .map(|((predicate, named), count)| (*predicate, *named, *count));
        DatabaseOutline {
            progress: Progress {
                oldest: state.progress.oldest,
                facts: state.progress.facts,
                ..Progress::default()
            },
            unsettled: state.progress.unsettled.clone(),
            layers: state.layers.iter().map(layer).collect(),
            tombstone_files: state.tombstones.len(),
            checkpoint: Vec::new(),
            counters: counters.collect(),
            checksums: None,
        }
    }

    fn kinds(&self) -> impl Iterator<Item = &'static str> {
        repeat_n(Segment::KIND, self.layers.len())
            .chain(repeat_n(Tombstones::KIND, self.tombstone_files))
            .chain(repeat_n(Pieces::KIND, self.checkpoint.len()))
    }

    fn open(self, frequent: FrequentOutline, files: &mut NextFiles<'_>) -> Result<State> {
        let unsettled = Unsettled { given_up: frequent.given_up, ..self.unsettled };
        let mut state = State {
            counters: self
                .counters
                .into_iter()
                .map(|(predicate, named, count)| ((predicate, named), count))
                .collect(),
            progress: Progress { unsettled, frequent: frequent.pairs, ..self.progress },
            ..State::default()
        };
        for layer in self.layers {
            let segment = files.next::<Segment>()?;
            if let Some(index) = layer.inserted {
                segment.content.set_inserted(index);
            }
            state.layers.push(Layer {
                number: layer.number,
                segment,
                clears: layer.clears(),
                lends: layer.lends,
            });
        }
        for _ in 0..self.tombstone_files {
            state.tombstones.push(files.next()?);
        }
        Ok(state)
    }
}

impl FrequentOutline {
    fn of(State { progress, .. }: &State) -> FrequentOutline {
        FrequentOutline {
            pairs: progress.frequent.clone(),
            given_up: progress.unsettled.given_up.clone(),
        }
    }
}

/// The files that are still to be opened.
struct NextFiles<'a> {
    files: &'a Files,
    stored: std::vec::IntoIter<Arc<StoredFile>>,
}

impl NextFiles<'_> {
    fn next<T: Content>(&mut self) -> Result<Held<T>> {
        self.files.content_of(self.stored.next().ok_or_else(|| damaged("it names too few files"))?)
    }
}

impl Outline {
    /// Returns the outline of a store that has nothing in memory.
    pub fn of(whole: &Whole) -> Outline {
        let state = whole.state(DatabaseId::DEFAULT);
        let checksum = |checksum: &Checksum| {
            (*checksum != Checksum::default()).then_some((checksum.count, checksum.hash))
        };
        let default = DatabaseOutline {
            progress: state.progress.clone(),
            checkpoint: whole.checkpoint.used().map(|(_, numbers)| numbers).collect(),
            checksums: whole
                .checksums
                .as_ref()
                .map(|checksums| checksums.iter().map(checksum).collect()),
            ..DatabaseOutline::of(&state)
        };

        let others = whole.stored().filter(|(database, _)| !database.is_default());
        let databases: Vec<_> = others
            .map(|(database, state)| {
                (database, DatabaseOutline::of(state), FrequentOutline::of(state))
            })
            .collect();
        let oldest = whole.progress().oldest;
        let has_others = !whole.catalog.has_only_default()
            || !databases.is_empty()
            || oldest != state.progress.oldest;
        let others = has_others.then(|| Others {
            oldest,
            catalog: Catalog::clone(&whole.catalog),
            databases,
        });
        Outline { default, default_frequent: FrequentOutline::of(&state), others }
    }

    pub fn encode(&self) -> Vec<u8> {
        let mut bytes = codec::encode(&self.default);
        if !self.default_frequent.pairs.pairs().is_empty() || self.others.is_some() {
            bytes.extend(codec::encode(&self.default_frequent));
        }
        if let Some(others) = &self.others {
            bytes.extend(codec::encode(others));
        }
        bytes
    }

    /// The inverse of [`Outline::encode`].
    pub fn decode(bytes: &[u8]) -> std::result::Result<Outline, DecodeError> {
        let (default, rest) = codec::take(bytes)?;
        let (default_frequent, rest) =
            if rest.is_empty() { Default::default() } else { codec::take(rest)? };
        let others = (!rest.is_empty()).then(|| codec::decode(rest)).transpose()?;
        Ok(Outline { default, default_frequent, others })
    }

    fn databases(&self) -> impl Iterator<Item = &DatabaseOutline> {
        let others = self.others.iter().flat_map(|others| &others.databases);
        [&self.default].into_iter().chain(others.map(|(_, outline, _)| outline))
    }

    /// The progress of all databases together, without what is unsettled.
    pub fn progress(&self) -> Progress {
        let oldest =
            self.others.as_ref().map_or(self.default.progress.oldest, |others| others.oldest);
        let facts = self.databases().map(|outline| outline.progress.facts).sum();
        Progress { oldest, facts, ..self.default.progress.clone() }
    }

    /// The oldest index at which every database can be read.
    pub fn oldest_of_all(&self) -> LogIndex {
        self.databases().map(|outline| outline.progress.oldest).max().unwrap_or_default()
    }

    /// What the name of each file ends with.
    pub fn kinds(&self) -> impl Iterator<Item = &'static str> {
        self.databases().flat_map(DatabaseOutline::kinds).chain(repeat(IndexFile::KIND))
    }

    /// Opens the content of its files.
    pub fn open(mut self, files: &Files, stored: Vec<Arc<StoredFile>>) -> Result<Whole> {
        let mut files = NextFiles { files, stored: stored.into_iter() };
        let mut whole = Whole::default();
        whole.set_progress(&self.progress());
        let checksum = |stored: Option<_>| {
            stored.map_or(Checksum::default(), |(count, hash)| Checksum { count, hash })
        };
        whole.checksums = self
            .default
            .checksums
            .take()
            .map(|checksums| checksums.into_iter().map(checksum).collect());

        let checkpoint = std::mem::take(&mut self.default.checkpoint);
        let mut states =
            vec![(DatabaseId::DEFAULT, self.default.open(self.default_frequent, &mut files)?)];
        for numbers in checkpoint {
            let added = whole.checkpoint.add_file(files.next()?, numbers);
            added.ok_or_else(|| damaged("it names a piece that no file has"))?;
        }
        if let Some(Others { catalog, databases, .. }) = self.others {
            whole.catalog = Arc::new(catalog);
            for (database, outline, frequent) in databases {
                states.push((database, outline.open(frequent, &mut files)?));
            }
        }

        let mut owners = BTreeMap::new();
        for (position, (_, state)) in states.iter().enumerate() {
            owners.extend(state.layers.iter().map(|layer| (layer.number, position)));
        }
        while files.stored.len() > 0 {
            let index = files.next::<IndexFile>()?;
            // A merge may have replaced its layer. The next change of `default` drops it then.
            let owner = owners.get(&index.content.label.layer).copied().unwrap_or(0);
            states[owner].1.indexes.push(index);
        }

        states.into_iter().for_each(|(database, state)| whole.put(database, state));
        Ok(whole)
    }
}
