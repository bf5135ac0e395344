//! Merges in the background, and the pass that removes versions which are too old.
//!
//! No job changes what a reader finds. A [`Job`] writes its file without a lock, for as long as
//! that takes; then the state is switched. A crash leaves a file that the next start removes.

use super::Result;
use super::activity::Activity;
use super::files::Held;
use super::indexes::IndexFile;
use super::layer::Layer;
use super::merge::Merged;
use super::merge_policy::{Candidate, Candidates, tail};
use super::state::State;
use super::store::{Store, lock};
use crate::disk_space::{Reserve, SEGMENT_ONE_IN};
use beam_segments::{MERGE_BYTES_PER_ID, Tombstones};
use beam_wire::LogIndex;
use beam_wire::env::Size;
use beam_wire::probe::{Branch, reached};
use std::collections::BTreeSet;
use std::ops::Range;
use std::sync::Arc;

/// With more layers or files of tombstones, the thread that adds one also merges: the background
/// has not kept up.
const FILES_MAX: usize = 48;
/// A layer is rewritten when this fraction of its live rows is deleted, or so many of its graphs
/// were cleared one by one.
const WORN_ONE_IN: u64 = 4;
const CLEARS_MAX: usize = 4096;
/// At rest, a layer is rewritten when this fraction of its rows belongs to frequent objects.
const DROPPED_ONE_IN: u64 = 32;
/// How often a merge catches up with deletions before it stops the applier for the rest.
const CATCH_UPS_MAX: usize = 8;

/// Files to write.
pub struct Job {
    work: Work,
    /// What it reads.
    state: Arc<State>,
    store: Store,
}

enum Work {
    /// Merge these layers into one with this number.
    Layers(Vec<Layer>, u64),
    /// Merge these layers of the draft with this number.
    Draft(Vec<Layer>, u64),
    Tombstones(Vec<Held<Tombstones>>),
    /// Write the indexes that this layer lacks.
    Indexes(Layer),
}

/// What running jobs read. No other job may take it.
#[derive(Default)]
pub(super) struct Busy {
    layers: Vec<u64>,
    tombstones: bool,
}

/// Layers that no job takes until this is dropped.
pub(super) struct HeldLayers {
    numbers: BTreeSet<u64>,
    store: Store,
}

impl Drop for HeldLayers {
    fn drop(&mut self) {
        lock(&self.store.busy).layers.retain(|number| !self.numbers.contains(number));
    }
}

/// A job whose files are written.
pub struct FinishedJob {
    output: Output,
    job: Job,
}

enum Output {
    Layers(Box<Merged>, Vec<Held<IndexFile>>),
    Indexes(Vec<Held<IndexFile>>),
    /// The merged layer of a draft; none if the draft is gone.
    Draft(Option<Layer>),
    Tombstones(Held<Tombstones>),
}

/// A pass that rewrites all layers with versions that are too old, and then those that may have
/// lent terms to them.
pub struct Pruning {
    until: LogIndex,
    has_dropped: bool,
    /// Set once no layer has such versions: the number of the first layer that was begun
    /// afterwards.
    first_clean: Option<u64>,
}

/// What a [`Pruning`] does next.
pub enum PruneStep {
    /// This job.
    Job(Job),
    /// The pruning must wait for another job, or for disk space.
    Wait,
    /// Nothing: it is complete.
    Done,
}

impl Store {
    /// What is to be merged next in its database or in a draft, if the disk has room for it.
    pub fn next_job(&self, activity: Activity) -> Result<Option<Job>> {
        let resting = activity == Activity::Resting;
        let small = self.sizes().get(Size::SmallSegmentRows) as u64;
        let choose = |candidates: &Candidates| {
            if candidates.layers.first().is_some_and(|largest| largest.size >= small) {
                self.sizes().note_reached(Size::SmallSegmentRows);
            }
            let similar = || match activity {
                Activity::Resting => {
                    candidates.resting(self.take_loaded_rows()).or_else(|| candidates.similar())
                }
                Activity::Loading
                    if !self.sizes().is_reached(Size::LoadLayers, candidates.layers.len()) =>
                {
                    None
                }
                Activity::Loading | Activity::Writing => candidates.similar(),
            };
            candidates.small(small).or_else(similar).or_else(|| candidates.worn())
        };
        if let Some(job) = self.tombstone_job()? {
            return Ok(Some(job));
        }
        if let Some(job) = self.layer_job(|_, _| true, choose)? {
            return Ok(Some(job));
        }
        if resting && let Some(job) = self.frequent_job()? {
            return Ok(Some(job));
        }
        if let Some(job) = self.index_job()? {
            return Ok(Some(job));
        }
        let drafts: Vec<u64> = lock(&self.drafts).keys().copied().collect();
        drafts.into_iter().find_map(|draft| self.draft_job(draft).transpose()).transpose()
    }

    /// A merge that only writes the largest layer again, to measure what merging costs others.
    pub fn rewrite_job(&self) -> Result<Option<Job>> {
        self.layer_job(|_, _| true, |candidates| candidates.layers.first().map(|_| 0..1))
    }

    /// Begins a pass that removes all versions that are too old by now. With `is_thorough`, it also
    /// looks for unused terms if there are no such versions.
    pub fn begin_pruning(&self, is_thorough: bool) -> Result<Pruning> {
        let until = self.state().expired_until();
        // Jobs only read files.
        if self.state().has_parts_in_memory() {
            self.change(|state| state.limit_memory(self, true))?;
        }
        Ok(Pruning { until, has_dropped: is_thorough, first_clean: None })
    }

    /// The next step of a pass. Its last job must have been switched.
    pub fn prune(&self, pruning: &mut Pruning) -> Result<PruneStep> {
        let (state, until) = (self.state(), pruning.until);
        // The rows of frequent objects get no tombstones, so any of them may be of an erased fact.
        let with_frequent = self.layers_with_dropped_rows(|_| 0)?;
        let has_expired = |state: &State, layer: &Layer| {
            with_frequent.contains(&layer.number)
                || state.first_deletion(layer).is_some_and(|first| first <= until)
        };
        if state.layers.iter().any(|layer| has_expired(&state, layer)) {
            pruning.has_dropped = true;
        } else if pruning.first_clean.is_none() {
            pruning.first_clean = Some(self.new_layer_number());
        }
        let is_due = |state: &State, layer: &Layer| match pruning.first_clean {
            None => has_expired(state, layer),
            Some(first_clean) => pruning.has_dropped && layer.lends && layer.number < first_clean,
        };
        if !state.layers.iter().any(|layer| is_due(&state, layer)) {
            return Ok(PruneStep::Done);
        }
        Ok(self
            .layer_job(is_due, |candidates| candidates.longest_from(0))?
            .map_or(PruneStep::Wait, PruneStep::Job))
    }

    /// Removes all that is left of the dropped databases whose history has ended.
    pub fn remove_expired_databases(&self) -> Result<()> {
        if self.whole().catalog.has_only_default() {
            return Ok(());
        }
        let busy = lock(&self.busy);
        let whole = self.change_whole(|whole| {
            whole.remove_expired(&busy.layers);
            Ok(())
        })?;
        drop(busy);
        self.forget_indexes_except(&whole.catalog);
        Ok(())
    }

    /// Does all jobs that are due in any database on this thread, and saves the result. A `resting`
    /// store is pruned, too.
    pub fn merge_all(&self, resting: bool) -> Result<()> {
        self.persist()?;
        if resting {
            self.remove_expired_databases()?;
        }
        for store in self.databases().into_iter().map(|database| self.of(database)) {
            while let Some(job) =
                store.next_job(if resting { Activity::Resting } else { Activity::Writing })?
            {
                job.write(&|| false)?.switch()?;
            }
            if resting {
                let mut pruning = store.begin_pruning(false)?;
                while let PruneStep::Job(job) = store.prune(&mut pruning)? {
                    job.write(&|| false)?.switch()?;
                }
            }
        }
        self.persist()?;
        self.remove_unused()
    }

    /// Merges on this thread while there are too many files.
    pub(super) fn limit_files(&self) -> Result<()> {
        loop {
            let state = self.state();
            let too_many = (state.layers.len() > FILES_MAX, state.tombstones.len() > FILES_MAX);
            drop(state);
            let job = match too_many {
                (true, _) => self.layer_job(|_, _| true, Candidates::similar)?,
                (_, true) => self.tombstone_job()?,
                _ => None,
            };
            let Some(job) = job else { return Ok(()) };
            job.write(&|| false)?.switch()?;
            self.remove_unused()?;
        }
    }

    /// Keeps jobs away from some layers; none if a job has one of them.
    pub(super) fn hold_layers(&self, numbers: BTreeSet<u64>) -> Option<HeldLayers> {
        let mut busy = lock(&self.busy);
        if busy.layers.iter().any(|number| numbers.contains(number)) {
            return None;
        }
        busy.layers.extend(&numbers);
        Some(HeldLayers { numbers, store: self.clone() })
    }

    /// The candidates for merges among some layers.
    pub(super) fn candidates(&self, state: &State, layers: &[Layer]) -> Candidates {
        let candidate = |layer: &Layer| {
            let deleted = state.deleted_facts(layer);
            // Readers skip a layer whose graphs were all cleared.
            let is_read = state.deletions(layer, layer.main_order()).lifetimes().deleted[1]
                > state.progress.written().0;
            let has_many = deleted > 0 && deleted * WORN_ONE_IN >= layer.facts()
                || layer.clears.named.len() > CLEARS_MAX;
            let (ids, bytes) = (layer.segment().ids().into(), layer.segment().bytes());
            Candidate { size: layer.size(), ids, bytes, is_worn: is_read && has_many }
        };
        let ids_max = self
            .sizes()
            .limit(Size::MergedIds, (self.options.cache_bytes / MERGE_BYTES_PER_ID) as usize)
            as u64;
        let space = self.options.disks.space(&self.directory);
        let bytes_max = space.map_or(u64::MAX, |space| space.total_bytes / SEGMENT_ONE_IN);
        Candidates { layers: layers.iter().map(candidate).collect(), ids_max, bytes_max }
    }

    fn layer_job(
        &self,
        is_candidate: impl Fn(&State, &Layer) -> bool,
        choose: impl Fn(&Candidates) -> Option<Range<usize>>,
    ) -> Result<Option<Job>> {
        let mut busy = lock(&self.busy);
        let state = self.state();
        let is_free =
            |layer: &&Layer| layer.segment.file.is_some() && !busy.layers.contains(&layer.number);
        let layers: Vec<Layer> = state
            .layers
            .iter()
            .filter(is_free)
            .filter(|l| is_candidate(&state, l))
            .cloned()
            .collect();
        let Some(inputs) =
            choose(&self.candidates(&state, &layers)).map(|chosen| layers[chosen].to_vec())
        else {
            return Ok(None);
        };
        // A layer of which only settings and shapes are left takes hardly any space, and may be
        // what frees the disk.
        let is_left =
            |layer: &&Layer| layer.end_of_data() > state.expired_until().0 || layer.facts() == 0;
        let bytes: u64 = inputs.iter().filter(is_left).map(|input| input.segment().bytes()).sum();
        if bytes > 0 && !self.has_room_for(bytes)? {
            return Ok(None);
        }
        busy.layers.extend(inputs.iter().map(|input| input.number));
        Ok(Some(Job {
            work: Work::Layers(inputs, self.new_layer_number()),
            state,
            store: self.clone(),
        }))
    }

    pub(super) fn draft_job(&self, draft: u64) -> Result<Option<Job>> {
        let mut busy = lock(&self.busy);
        let Some(mut state) = lock(&self.drafts).get(&draft).cloned() else { return Ok(None) };
        state.layers.retain(|layer| !busy.layers.contains(&layer.number));
        let Some(chosen) = self.candidates(&state, &state.layers).similar() else {
            return Ok(None);
        };
        let inputs = state.layers[chosen].to_vec();
        if !self.has_room_for(inputs.iter().map(|input| input.segment().bytes()).sum())? {
            return Ok(None);
        }
        busy.layers.extend(inputs.iter().map(|input| input.number));
        Ok(Some(Job {
            work: Work::Draft(inputs, draft),
            state: Arc::default(),
            store: self.clone(),
        }))
    }

    /// Writes a layer again that has many rows of frequent objects.
    fn frequent_job(&self) -> Result<Option<Job>> {
        let due = self.layers_with_dropped_rows(|layer| layer.segment().rows() / DROPPED_ONE_IN)?;
        self.layer_job(
            |_, layer| due.contains(&layer.number),
            |candidates| candidates.longest_from(0),
        )
    }

    /// The numbers of the layers that have more rows of frequent objects than are `tolerated`.
    fn layers_with_dropped_rows(&self, tolerated: fn(&Layer) -> u64) -> Result<Vec<u64>> {
        let state = self.state();
        let mut numbers = Vec::new();
        for layer in state.layers.iter().filter(|layer| layer.segment.file.is_some()) {
            if state.dropped_rows(layer)? > tolerated(layer) {
                numbers.push(layer.number);
            }
        }
        Ok(numbers)
    }

    fn index_job(&self) -> Result<Option<Job>> {
        self.drop_unused_index_files()?;
        let mut busy = lock(&self.busy);
        let state = self.state();
        for layer in state.layers.iter().filter(|layer| !busy.layers.contains(&layer.number)) {
            if !self.missing_indexes(&state, layer)?.is_empty()
                && self.has_room_for(layer.segment().bytes() / 2)?
            {
                busy.layers.push(layer.number);
                return Ok(Some(Job {
                    work: Work::Indexes(layer.clone()),
                    state: state.clone(),
                    store: self.clone(),
                }));
            }
        }
        Ok(None)
    }

    fn tombstone_job(&self) -> Result<Option<Job>> {
        let mut busy = lock(&self.busy);
        let state = self.state();
        let files: Vec<_> = state
            .tombstones
            .iter()
            .filter(|tombstones| tombstones.file.is_some())
            .cloned()
            .collect();
        let sizes: Vec<u64> =
            files.iter().map(|file| state.needed_tombstones(&file.content)).collect();
        let all = |file: &Held<Tombstones>| {
            file.content.groups().iter().map(|group| group.count).sum::<u64>()
        };
        let mostly_unneeded =
            files.iter().zip(&sizes).position(|(file, needed)| 2 * needed < all(file));
        let Some(first) = tail(&sizes).or(mostly_unneeded).filter(|_| !busy.tombstones) else {
            return Ok(None);
        };
        if !self.has_room_for(0)? {
            return Ok(None);
        }
        busy.tombstones = true;
        Ok(Some(Job {
            work: Work::Tombstones(files[first..].to_vec()),
            state,
            store: self.clone(),
        }))
    }

    /// Whether applying could go on after this many bytes were written.
    pub fn has_room_for(&self, bytes: u64) -> Result<bool> {
        let space = self.files.disk.space()?;
        // Some file systems report no size.
        Ok(space.total_bytes == 0
            || Reserve::Applying.is_left(space.free_bytes.saturating_sub(bytes), space.total_bytes))
    }
}

impl Job {
    /// Writes its files. It fails soon after it `is_cancelled`.
    pub fn write(self, is_cancelled: &dyn Fn() -> bool) -> Result<FinishedJob> {
        let Job { work, state, store } = &self;
        let index =
            |layer: &Layer| store.reader_of(state.clone()).write_index_files(layer, is_cancelled);
        let output = match work {
            Work::Indexes(layer) => Output::Indexes(index(layer)?),
            Work::Layers(inputs, number) => {
                let layer = state.merge(store, inputs, *number, Some(is_cancelled))?;
                let indexes = layer.as_ref().map_or(Ok(Vec::new()), index)?;
                let mut merged = Merged::new(state, inputs.clone(), layer);
                for _ in 0..CATCH_UPS_MAX {
                    if merged.catch_up(&store.state())? < store.sizes().get(Size::DirectRows) {
                        break;
                    }
                }
                Output::Layers(Box::new(merged), indexes)
            }
            Work::Draft(inputs, draft) => {
                let is_gone = || !lock(&store.drafts).contains_key(draft);
                match state.merge(
                    store,
                    inputs,
                    store.new_layer_number(),
                    Some(&|| is_gone() || is_cancelled()),
                ) {
                    _ if is_gone() => Output::Draft(None),
                    merged => Output::Draft(merged?),
                }
            }
            Work::Tombstones(inputs) => {
                Output::Tombstones(state.merge_tombstones(store, inputs, Some(is_cancelled))?)
            }
        };
        Ok(FinishedJob { output, job: self })
    }
}

impl Drop for Job {
    fn drop(&mut self) {
        let mut busy = lock(&self.store.busy);
        match &self.work {
            Work::Layers(inputs, _) | Work::Draft(inputs, _) => {
                busy.layers.retain(|number| inputs.iter().all(|input| input.number != *number));
            }
            Work::Indexes(layer) => busy.layers.retain(|number| *number != layer.number),
            Work::Tombstones(_) => busy.tombstones = false,
        }
    }
}

impl FinishedJob {
    /// Puts the new files in the place of what they were made from.
    pub fn switch(self) -> Result<()> {
        let FinishedJob { output, job } = self;
        let store = &job.store;
        match (output, &job.work) {
            (Output::Indexes(indexes), _) => {
                store.change(|state| {
                    state.indexes.extend(indexes);
                    state.tidy();
                    Ok(())
                })?;
            }
            (Output::Layers(merged, indexes), _) => {
                reached(Branch::SegmentsMerged);
                store.change(|state| {
                    merged.switch(store, state).map(|()| state.indexes.extend(indexes))
                })?;
            }
            (Output::Draft(merged), Work::Draft(inputs, draft)) => {
                if let Some(state) = lock(&store.drafts).get_mut(draft) {
                    state.replace_layers(inputs, merged);
                }
            }
            (Output::Tombstones(merged), Work::Tombstones(inputs)) => {
                store.change(|state| {
                    state.replace_tombstones(inputs, merged);
                    Ok(())
                })?;
            }
            (Output::Draft(_) | Output::Tombstones(_), _) => {
                unreachable!("only that work has this output")
            }
        }
        Ok(())
    }
}
