//! Asks views for statistics, and keeps them for all queries.

use super::Lookups;
use super::search::{KnownIndexes, MissedIndexes};
use crate::cover::ranges_of;
use crate::{Question, Topic};
use beam_engine::{BATCH_MAX, Schemas};
use beam_remote::view::{Asking, Views};
use beam_wire::env::Size;
use beam_wire::fact::Pattern;
use beam_wire::message::fragment::{ObjectSample, ViewSample};
use beam_wire::message::query::{Estimate, ViewEstimate};
use beam_wire::message::view::{Counts, ViewCount};
use beam_wire::{CallError, DatabaseId, Point, Range, Space, TermId, Version};
use foldhash::HashMap;
use futures::future::try_join;
use std::hash::Hash;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;
use tokio::time::Instant;

const PATTERNS_MAX: usize = 16_384;
/// A sample takes about 4 KiB for each partition.
const SAMPLES_MAX: usize = 512;

/// Views count the facts of all databases together, which hides the growth of a small one. So with
/// several databases, any change of that number outdates statistics of this age.
const SHARED_AGE_MAX: Duration = Duration::from_secs(10);

/// The statistics that views have sent about one database.
#[derive(Default)]
pub struct Estimates {
    /// What inference has read.
    pub(super) schemas: Schemas,
    pub(super) indexes: KnownIndexes,
    shared: Arc<Shared>,
}

/// The statistics of all databases, under one limit.
#[derive(Default)]
struct Shared {
    patterns: StatisticsCache<Pattern, Estimate>,
    samples: StatisticsCache<TermId, Arc<[TermId]>>,
    missed_indexes: MissedIndexes,
    has_several_databases: AtomicBool,
}

type StatisticsCache<K, T> = Mutex<HashMap<(DatabaseId, K), (Learnt, T)>>;

/// When a value was learnt.
#[derive(Clone, Copy)]
struct Learnt {
    /// The number of facts in all views.
    size: u64,
    time: Instant,
}

impl Estimates {
    /// The statistics of a database, within the same memory.
    pub fn of(&self, database: DatabaseId) -> Estimates {
        if !database.is_default() {
            self.note_several_databases();
        }
        Estimates {
            schemas: self.schemas.of(database),
            indexes: KnownIndexes::default(),
            shared: self.shared.clone(),
        }
    }

    /// Notes that the cluster has another database than `default`.
    pub fn note_several_databases(&self) {
        self.shared.has_several_databases.store(true, Ordering::Relaxed);
    }

    /// Frees what is known of a database.
    pub fn forget(&self, database: DatabaseId) {
        self.shared.patterns.lock().expect("no holder panics").retain(|(of, _), _| *of != database);
        self.shared.samples.lock().expect("no holder panics").retain(|(of, _), _| *of != database);
        self.schemas.forget(database);
    }

    /// The searches of all databases that have missed an index.
    pub fn missed_indexes(&self) -> &MissedIndexes {
        &self.shared.missed_indexes
    }
}

impl Lookups<'_> {
    /// The facts of a rare object are counted by its owner alone. All partitions are asked about
    /// anything else.
    pub(super) async fn ask_for_estimates(
        &self,
        patterns: Vec<Pattern>,
    ) -> Result<Vec<Estimate>, CallError> {
        let now = self.learnt_now();
        let known = &self.estimates.shared.patterns;
        let is_new_object = |pattern: &&Pattern| {
            pattern.subject.is_none()
                && pattern.object.is_some()
                && self.current(known, **pattern, now).is_none()
        };
        let objects =
            Vec::from_iter(patterns.iter().filter(is_new_object).take(BATCH_MAX).copied());
        if objects.is_empty() || self.partitions() == 1 {
            return self.ask_all_for_estimates(patterns).await;
        }

        let without_object = |pattern: &Pattern| Pattern { object: None, ..*pattern };
        let others = patterns.iter().filter(|pattern| !objects.contains(pattern)).copied();
        let general =
            self.ask_all_for_estimates(objects.iter().map(without_object).chain(others).collect());
        let limit = self.fanout.sizes().get(Size::RareFacts) as u64;
        let counting = CountByObject::new(self.at, &objects, limit);
        let (general, counted) =
            try_join(general, self.fanout.ask(&counting, self.deadline, &self.tally)).await?;

        let counts = HashMap::from_iter(counted.found);
        for (pattern, estimate) in objects.iter().zip(general) {
            match counts.get(pattern).copied() {
                Some(facts) if facts < limit => {
                    self.keep(known, PATTERNS_MAX, *pattern, (now, Estimate { facts, ..estimate }))
                }
                _ => self.fanout.sizes().note_reached(Size::RareFacts),
            }
        }
        self.ask_all_for_estimates(patterns).await
    }

    async fn ask_all_for_estimates(
        &self,
        patterns: Vec<Pattern>,
    ) -> Result<Vec<Estimate>, CallError> {
        let question = |asked| Statistics { at: self.at, asked };
        self.known_or_asked(
            &self.estimates.shared.patterns,
            PATTERNS_MAX,
            patterns,
            question,
            unite,
        )
        .await
    }

    fn learnt_now(&self) -> Learnt {
        let size = self.fanout.views().table().iter().map(|view| view.status.facts).sum();
        Learnt { size, time: self.fanout.env.now() }
    }

    pub(super) async fn ask_for_samples(
        &self,
        predicates: Vec<TermId>,
    ) -> Result<Vec<Arc<[TermId]>>, CallError> {
        let question = |asked| Samples { at: self.at, asked };
        let unite = |all: Arc<[TermId]>, part: &ObjectSample| {
            all.iter().chain(&part.objects).copied().collect()
        };
        self.known_or_asked(
            &self.estimates.shared.samples,
            SAMPLES_MAX,
            predicates,
            question,
            unite,
        )
        .await
    }

    /// Asks all partitions for what is not known, or was learnt when the database had another size.
    async fn known_or_asked<K: Copy + Eq + Hash, T: Clone + Default, Q: Question>(
        &self,
        known: &StatisticsCache<K, T>,
        known_max: usize,
        keys: Vec<K>,
        question: impl Fn(Vec<K>) -> Q,
        unite: fn(T, &Q::Found) -> T,
    ) -> Result<Vec<T>, CallError> {
        let now = self.learnt_now();
        let current = |key: &K| Some((*key, self.current(known, *key, now)?));
        let mut found: HashMap<K, T> = keys.iter().filter_map(current).collect();
        let unknown: Vec<K> = keys.iter().copied().filter(|key| !found.contains_key(key)).collect();
        for asked in unknown.chunks(BATCH_MAX) {
            let parts =
                self.fanout.ask(&question(asked.to_vec()), self.deadline, &self.tally).await?.found;

            for (i, key) in asked.iter().enumerate() {
                let united = parts.iter().skip(i).step_by(asked.len()).fold(T::default(), unite);
                self.keep(known, known_max, *key, (now, united.clone()));
                found.insert(*key, united);
            }
        }
        Ok(keys.iter().map(|key| found[key].clone()).collect())
    }

    /// What was learnt when the database had about its present size.
    fn current<K: Eq + Hash, T: Clone>(
        &self,
        known: &StatisticsCache<K, T>,
        key: K,
        now: Learnt,
    ) -> Option<T> {
        let known = known.lock().expect("no holder panics");
        let (then, value) = known.get(&(self.fanout.database(), key))?;
        let is_shared = self.estimates.shared.has_several_databases.load(Ordering::Relaxed);
        let is_old = now.time.saturating_duration_since(then.time) >= SHARED_AGE_MAX;
        let tolerance = if is_shared && is_old { 0 } else { now.size / 64 };
        (then.size.abs_diff(now.size) <= tolerance).then(|| value.clone())
    }

    fn keep<K: Eq + Hash, T>(
        &self,
        known: &StatisticsCache<K, T>,
        known_max: usize,
        key: K,
        value: (Learnt, T),
    ) {
        let mut known = known.lock().expect("no holder panics");
        if known.len() >= known_max {
            known.clear();
        }
        known.insert((self.fanout.database(), key), value);
    }
}

/// Partitions have different subjects. They share an object the more likely, the more facts it has.
fn unite(a: Estimate, b: &Estimate) -> Estimate {
    let unshared = a.objects.min(b.objects) as f64 * b.objects as f64
        / b.subjects.max(b.objects).max(1) as f64;
    Estimate {
        facts: a.facts + b.facts,
        subjects: a.subjects + b.subjects,
        objects: a.objects.max(b.objects) + unshared as u64,
    }
}

struct Statistics {
    at: Version,
    asked: Vec<Pattern>,
}

impl Question for Statistics {
    type Call = ViewEstimate;
    type Found = Estimate;

    fn topic(&self) -> Topic<'_> {
        Topic {
            asking: Asking::Count,
            at: self.at,
            space: Some(Space::Subject),
            wanted: &[Range::ALL],
        }
    }

    fn request(&self, range: Range) -> ViewEstimate {
        ViewEstimate { at: self.at, range, patterns: self.asked.clone() }
    }

    fn take(&self, _: &ViewEstimate, estimate: Estimate) -> Result<Vec<Estimate>, CallError> {
        Ok(vec![estimate])
    }
}

struct Samples {
    at: Version,
    asked: Vec<TermId>,
}

impl Question for Samples {
    type Call = ViewSample;
    type Found = ObjectSample;

    fn topic(&self) -> Topic<'_> {
        Topic {
            asking: Asking::Count,
            at: self.at,
            space: Some(Space::Subject),
            wanted: &[Range::ALL],
        }
    }

    fn request(&self, range: Range) -> ViewSample {
        ViewSample { at: self.at, range, predicates: self.asked.clone() }
    }

    fn take(&self, _: &ViewSample, sample: ObjectSample) -> Result<Vec<ObjectSample>, CallError> {
        Ok(vec![sample])
    }
}

/// Counts the facts of some patterns at the owners of their objects, up to a limit.
struct CountByObject {
    at: Version,
    patterns: Vec<(Point, Pattern)>,
    wanted: Vec<Range>,
    limit: u64,
}

impl CountByObject {
    fn new(at: Version, patterns: &[Pattern], limit: u64) -> CountByObject {
        let patterns = Vec::from_iter(
            patterns.iter().filter_map(|pattern| Some((pattern.object?.point(), *pattern))),
        );
        CountByObject {
            at,
            wanted: ranges_of(patterns.iter().map(|(point, _)| *point)),
            patterns,
            limit,
        }
    }
}

impl Question for CountByObject {
    type Call = ViewCount;
    type Found = (Pattern, u64);

    fn topic(&self) -> Topic<'_> {
        Topic {
            asking: Asking::Count,
            at: self.at,
            space: Some(Space::Object),
            wanted: &self.wanted,
        }
    }

    fn request(&self, range: Range) -> ViewCount {
        let in_range = self.patterns.iter().filter(|(point, _)| range.contains(*point));
        let patterns = in_range.map(|(_, pattern)| *pattern).collect();
        ViewCount { at: self.at, space: Space::Object, range, patterns, limit: self.limit }
    }

    fn take(&self, request: &ViewCount, reply: Counts) -> Result<Vec<(Pattern, u64)>, CallError> {
        Ok(request.patterns.iter().copied().zip(reply.counts).collect())
    }
}
