//! Makes adjacency lists, and keeps them for all queries while the view takes writes.
//!
//! The lists of a property are those of one version, and cover the first layers, which have nearly
//! all its facts and rarely change. A query gets two corrections with them: the triples of the
//! other layers, and the keys whose facts in the first layers were deleted or inserted between the
//! two versions. The lists are made again once those keys have cost as much as that would.
//!
//! If the lists of all keys are too large for the cache, one scan makes those of many keys, for one
//! use.

use super::ViewData;
use super::changes::{Searched, between};
use super::facts::Reader;
use super::route::Route;
use async_fn_stream::try_fn_stream;
use beam_engine::{Facts, Id, Indexed, ListScan, MEMORY_BYTES, Property};
use beam_segments::{Adjacency, Order, Table};
use beam_store::StorageError;
use beam_wire::command::AccessPath;
use beam_wire::env::Control;
use beam_wire::{LogIndex, Space, TermId, codec};
use futures::stream::BoxStream;
use std::ops::Range;
use std::sync::atomic::AtomicUsize;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::{Arc, Mutex};
use xxhash_rust::xxh3::xxh3_128;

type Result<T> = std::result::Result<T, StorageError>;

/// Decoding this many rows is assumed to take as long as finding one key in a page.
const ROWS_PER_KEY: u64 = 128;
/// The layers that lists do not cover have at most this fraction of their rows.
const UNCOVERED_ONE_IN: u64 = 256;
/// A pass over the rows of new lists cannot be stopped, so they have at most so many.
const ROWS_MAX: u64 = 1 << 25;
/// Making lists takes so many times their memory.
const MAKING_FACTOR: usize = 3;
/// All [live lists](super::live_lists) may take so many times the memory of the largest, or that of
/// a query if that is more. Lists of the largest size can then be made beside a full cache.
const LIVE_FACTOR: usize = 5;
/// So many changed keys are tolerated, however short the lists are.
const CHANGED_MIN: u64 = 4;

/// The lists of one property.
struct Cached {
    adjacency: Arc<Adjacency>,
    /// The number of the layers that it covers, and the lineage of the last one.
    layers: usize,
    lineage: u128,
    /// The rows that were read for it.
    rows: u64,
    changes: Mutex<Changes>,
}

struct Changes {
    /// At all versions from the first to the last of these, only the lists of `keys` differ.
    versions: [LogIndex; 2],
    keys: Vec<Id>,
    /// What the corrections have cost all queries so far, in rows.
    spent: u64,
}

/// The keys that all queries have had to find in pages since the lists of a property were last
/// made.
#[derive(Default)]
struct Demand(AtomicUsize);

/// See [`Data::indexed`](beam_engine::Data::indexed).
pub fn indexed(
    data: &ViewData,
    property: Property<'_>,
    keys: usize,
    control: &Control,
) -> Result<Option<Indexed>> {
    let property = Property { object: None, ..property };
    let Some(lists) = Lists::of(data, property)? else { return Ok(None) };
    let cache = data.numbering.layers[0].segment();
    let name = xxh3_128(&codec::encode(&(
        lists.predicate,
        property.graphs.ids(),
        property.inverse,
        property.by_object,
    )));
    if let Some(cached) = cache.derived::<Cached>(name)
        && let Some(indexed) = lists.corrected(&cached, keys, control)?
    {
        return Ok(Some(indexed));
    }

    let demand = cache.derived::<Demand>(name).unwrap_or_default();
    let all_keys = demand.0.load(Relaxed).saturating_add(keys);
    let built = lists.build(all_keys, cache.derived_bytes_max(), control)?;
    demand.0.store(if built.is_some() { 0 } else { all_keys }, Relaxed);
    cache.keep_derived(name, demand, size_of::<Demand>());

    let Some(cached) = built.map(Arc::new) else { return Ok(None) };
    cache.keep_derived(name, cached.clone(), cached.adjacency.bytes());
    lists.corrected(&cached, keys, control)
}

/// See [`Data::scan_lists`](beam_engine::Data::scan_lists).
pub fn scan<'a>(
    data: &'a ViewData,
    property: Property<'a>,
    keys: &'a [Id],
) -> BoxStream<'a, super::Result<ListScan>> {
    Box::pin(try_fn_stream(move |out| async move {
        let Some(lists) = data.checked(Lists::of(data, property))? else { return Ok(()) };
        let layers = 0..data.numbering.layers.len();
        if !lists
            .is_worth_scan(data.checked(lists.rows_in(layers.clone()))?.iter().sum(), keys.len())
        {
            return Ok(());
        }
        let ids = data.numbering.ids();
        let mut wanted = vec![0u64; ids.div_ceil(64) as usize];
        keys.iter()
            .filter(|key| **key < ids)
            .for_each(|key| wanted[*key as usize / 64] |= 1 << (key % 64));

        let mut reader = Reader::new(data, &lists.route, layers);
        let mut found: (Vec<Id>, Vec<Id>) = Default::default();
        while let Some(page) = data.checked(reader.next_page())? {
            let [keys, values] = lists.pairs(page);
            // In a loop of their own, the processor waits for many bits at once.
            let are_wanted = Vec::from_iter(
                keys.iter().map(|key| wanted[*key as usize / 64] >> (key % 64) & 1 == 1),
            );
            found.extend(
                (0..keys.len()).filter(|row| are_wanted[*row]).map(|row| (keys[row], values[row])),
            );
            // Each triple has its two ids, the number of its list, and a value and a start in the
            // lists.
            out.emit(ListScan::Unfinished { bytes: 5 * size_of_val(&*found.0) + ids as usize / 4 })
                .await;
        }
        let adjacency = Arc::new(Adjacency::new(&found.0, &found.1));
        let centres = data.checked(data.centre_ids())?;
        out.emit(ListScan::Finished(Indexed {
            adjacency,
            added: Default::default(),
            changed: Vec::new(),
            centres,
        }))
        .await;
        Ok(())
    }))
}

/// The lists that a query asks for.
struct Lists<'a> {
    data: &'a ViewData,
    route: Route<'a>,
    predicate: TermId,
    inverse: bool,
}

impl<'a> Lists<'a> {
    /// Returns the lists for a property, or none if lists cannot serve.
    fn of(data: &'a ViewData, property: Property<'a>) -> Result<Option<Lists<'a>>> {
        let is_whole =
            data.range.is_none() && data.space != Some(Space::Object) && !data.numbering.has_rest;
        if !is_whole {
            return Ok(None);
        }

        let Some((segment, local)) = data.numbering.place(property.predicate) else {
            return Ok(None);
        };
        let predicate = segment.term_id(local)?;
        Ok(Some(Lists {
            data,
            route: Route::of_property(property),
            predicate,
            inverse: property.inverse,
        }))
    }

    /// Builds the lists. Returns none if they do not fit into so many bytes, if they are not worth
    /// making for so many keys, or if the query is stopped.
    fn build(&self, keys: usize, bytes_max: usize, control: &Control) -> Result<Option<Cached>> {
        let ViewData { service, numbering, snapshot, at, .. } = self.data;
        let by_layer = self.rows_in(0..numbering.layers.len())?;
        let rows: u64 = by_layer.iter().sum();
        // A predicate has about as many facts in the object space as in the subject space.
        let facts = rows
            .min(snapshot.count(&self.predicate, false) + snapshot.count(&self.predicate, true));
        let bytes = 8 * facts as usize + numbering.ids() as usize / 4;
        if bytes > bytes_max || rows > ROWS_MAX || !self.is_worth_scan(rows, keys) {
            return Ok(None);
        }
        let live_bytes_max =
            (LIVE_FACTOR * bytes_max).max(MEMORY_BYTES.min(service.store.cache_bytes() as usize));
        let Some(memory) = service.lists.reserve(MAKING_FACTOR * bytes, live_bytes_max) else {
            return Ok(None);
        };

        let leaves_few =
            |layers: &usize| by_layer[*layers..].iter().sum::<u64>() <= uncovered_max(rows);
        let layers = (1..=by_layer.len()).find(leaves_few).expect("all layers leave nothing");
        let Some([keys, values]) = self.read(0..layers, control)? else { return Ok(None) };
        let Some(adjacency) = Adjacency::unless_stopped(&keys, &values, || control.is_stopped())
        else {
            return Ok(None);
        };
        Ok(Some(Cached {
            adjacency: memory.share(adjacency),
            layers,
            lineage: numbering.layers[layers - 1].lineage,
            rows,
            changes: Mutex::new(Changes { versions: [at.index; 2], keys: Vec::new(), spent: 0 }),
        }))
    }

    /// The lists with their corrections; none if these are not possible, or do not pay for so many
    /// keys.
    fn corrected(
        &self,
        cached: &Cached,
        keys: usize,
        control: &Control,
    ) -> Result<Option<Indexed>> {
        let layers = &self.data.numbering.layers;
        if layers.get(cached.layers - 1).is_none_or(|last| last.lineage != cached.lineage) {
            return Ok(None);
        }
        let others = cached.layers..layers.len();
        let uncovered: u64 = self.rows_in(others.clone())?.iter().sum();
        let work_max = (keys as u64).saturating_mul(ROWS_PER_KEY);
        if uncovered > work_max.min(2 * uncovered_max(cached.rows)) {
            return Ok(None);
        }

        let mut changes = cached.changes.lock().expect("no holder panics");
        let is_worn = changes.spent > cached.rows && self.is_worth_scan(cached.rows, keys);
        let steps_max = (work_max.min(cached.rows) / ROWS_PER_KEY).max(CHANGED_MIN);
        if is_worn || !self.catch_up(&mut changes, cached.layers, steps_max)? {
            return Ok(None);
        }
        changes.spent += changes.keys.len().min(keys) as u64 * ROWS_PER_KEY;
        let changed = changes.keys.clone();
        drop(changes);

        let Some([keys, values]) = self.read(others, control)? else { return Ok(None) };
        let Adjacency { keys: ranks, lists } = &*cached.adjacency;
        let numbers = ranks.find(&keys);
        // With merged graphs, a triple may be in both.
        let is_new = |row: &usize| lists.get(numbers[*row]).binary_search(&values[*row]).is_err();
        let added = (0..keys.len()).filter(is_new).map(|row| [keys[row], values[row]]).collect();
        Ok(Some(Indexed {
            adjacency: cached.adjacency.clone(),
            added,
            changed,
            centres: self.data.centre_ids()?,
        }))
    }

    /// Extends the changes of so many first layers to the query's version. Returns false if that
    /// takes too many steps.
    fn catch_up(&self, changes: &mut Changes, layers: usize, steps_max: u64) -> Result<bool> {
        let ViewData { numbering, snapshot, at, .. } = self.data;
        let [first, last] = changes.versions;
        let nearest = at.index.clamp(first, last);
        let mut terms = Vec::new();
        if !self.data.is_unchanged(nearest, || AccessPath::Predicate(self.predicate).hash()) {
            let (after, until) = (nearest.min(at.index), nearest.max(at.index));
            if until > snapshot.progress().applied {
                // The lists are newer than anything that the snapshot knows.
                return Ok(false);
            }

            let prefix = if self.route.order == Order::Posg { &[self.predicate][..] } else { &[] };
            let has_layer =
                &|layer: &_| numbering.position(layer).is_some_and(|position| position < layers);
            let searched = Searched { order: self.route.order, prefix, has_layer };
            let Some(changed) = between(snapshot, searched, [after, until], steps_max)? else {
                return Ok(false);
            };
            let own = changed.iter().flatten().filter(|fact| fact.predicate == self.predicate);
            terms.extend(own.map(|fact| if self.inverse { fact.object } else { fact.subject }));
        }
        changes.keys.extend(numbering.search(&terms)?.into_iter().flatten());
        changes.keys.sort_unstable();
        changes.keys.dedup();
        changes.versions = [first.min(at.index), last.max(at.index)];
        Ok(true)
    }

    /// The rows that a scan would read in each of some layers.
    fn rows_in(&self, layers: Range<usize>) -> Result<Vec<u64>> {
        let Route { order, keys, length, .. } = &self.route;
        let prefix = self.data.numbering.term_ids(&keys[0][..*length])?;
        let mut rows = Vec::new();
        for layer in &self.data.numbering.layers[layers] {
            let count = |ids: [u32; 4]| layer.segment().count(Table::Live(*order), &ids[..*length]);
            rows.push(layer.segment().local_ids(&prefix)?.map_or(Ok(0), count)?);
        }
        Ok(rows)
    }

    fn is_worth_scan(&self, rows: u64, keys: usize) -> bool {
        rows + u64::from(self.data.numbering.ids()) / 256
            <= (keys as u64).saturating_mul(ROWS_PER_KEY)
    }

    /// The keys and the values of the triples in some layers; none if the query is stopped.
    fn read(&self, layers: Range<usize>, control: &Control) -> Result<Option<[Vec<Id>; 2]>> {
        let mut reader = Reader::new(self.data, &self.route, layers);
        let mut all = [Vec::new(), Vec::new()];
        while let Some(page) = reader.next_page()? {
            if control.is_stopped() {
                return Ok(None);
            }
            all.iter_mut().zip(self.pairs(page)).for_each(|(all, more)| all.extend(more));
        }
        Ok(Some(all))
    }

    fn pairs(&self, [subjects, _, objects, _]: Facts) -> [Vec<Id>; 2] {
        if self.inverse { [objects, subjects] } else { [subjects, objects] }
    }
}

/// The rows that lists of so many rows may leave to the corrections. Short lists leave a larger
/// fraction.
fn uncovered_max(rows: u64) -> u64 {
    (rows / UNCOVERED_ONE_IN).max(rows.isqrt())
}
