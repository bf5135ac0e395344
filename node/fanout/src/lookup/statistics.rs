//! Asks views for statistics, and keeps them for all queries.

use super::Lookups;
use crate::{Question, Topic};
use beam_engine::BATCH_MAX;
use beam_remote::view::{Asking, View, Views};
use beam_wire::fact::Pattern;
use beam_wire::message::Kind;
use beam_wire::message::fragment::{ObjectSample, ViewSample};
use beam_wire::message::query::{Estimate, ViewEstimate};
use beam_wire::{CallError, Range, Space, TermId, Version};
use foldhash::HashMap;
use std::hash::Hash;
use std::sync::{Arc, Mutex};

const PATTERNS_MAX: usize = 16_384;
/// A sample takes about 4 KiB for each partition.
const SAMPLES_MAX: usize = 512;

/// The statistics that views have sent.
#[derive(Default)]
pub struct Estimates {
    /// What inference has read.
    pub(super) schemas: beam_engine::Schemas,
    /// The text indexes.
    pub indexes: super::search::KnownIndexes,
    patterns: Known<Pattern, Estimate>,
    samples: Known<TermId, Arc<[TermId]>>,
}

/// Each with the number of facts that all views had then.
type Known<K, T> = Mutex<HashMap<K, (u64, T)>>;

impl Lookups<'_> {
    pub(super) async fn ask_for_estimates(&self, patterns: Vec<Pattern>) -> Result<Vec<Estimate>, CallError> {
        let question = |asked| Statistics { at: self.at, asked };
        self.known_or_asked(&self.estimates.patterns, PATTERNS_MAX, patterns, question, unite).await
    }

    pub(super) async fn ask_for_samples(&self, predicates: Vec<TermId>) -> Result<Vec<Arc<[TermId]>>, CallError> {
        let question = |asked| Samples { at: self.at, asked };
        let unite = |all: Arc<[TermId]>, part: &ObjectSample| all.iter().chain(&part.objects).copied().collect();
        self.known_or_asked(&self.estimates.samples, SAMPLES_MAX, predicates, question, unite).await
    }

    /// Asks all partitions for what is not known, or was learnt when the database had another size.
    async fn known_or_asked<K: Copy + Eq + Hash, T: Clone + Default, Q: Question>(
        &self,
        known: &Known<K, T>,
        known_max: usize,
        keys: Vec<K>,
        question: impl Fn(Vec<K>) -> Q,
        unite: fn(T, &Q::Found) -> T,
    ) -> Result<Vec<T>, CallError> {
        let known = || known.lock().expect("no holder panics");
        let size: u64 = self.fanout.views().table().iter().map(|view| view.status.facts).sum();
        let current = |key: K| known().get(&key).cloned().filter(|(then, _)| then.abs_diff(size) <= size / 64);
        let mut found: HashMap<K, T> = keys.iter().filter_map(|key| Some((*key, current(*key)?.1))).collect();
        let unknown: Vec<K> = keys.iter().copied().filter(|key| !found.contains_key(key)).collect();
        for asked in unknown.chunks(BATCH_MAX) {
            let parts = self.fanout.ask(&question(asked.to_vec()), self.deadline, &self.tally).await?.found;
            let mut known = known();
            if known.len() >= known_max {
                known.clear();
            }
            for (i, key) in asked.iter().enumerate() {
                let united = parts.iter().skip(i).step_by(asked.len()).fold(T::default(), unite);
                known.insert(*key, (size, united.clone()));
                found.insert(*key, united);
            }
        }
        Ok(keys.iter().map(|key| found[key].clone()).collect())
    }
}

/// Partitions have different subjects. They share an object the more likely, the more facts it has.
fn unite(a: Estimate, b: &Estimate) -> Estimate {
    let unshared = a.objects.min(b.objects) as f64 * b.objects as f64 / b.subjects.max(b.objects).max(1) as f64;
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
        Topic { asking: Asking::Count, at: self.at, space: Some(Space::Subject), wanted: &[Range::ALL] }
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
        Topic { asking: Asking::Count, at: self.at, space: Some(Space::Subject), wanted: &[Range::ALL] }
    }

    fn accepts(&self, view: &View) -> bool {
        view.supports(Kind::ViewSample)
    }

    fn request(&self, range: Range) -> ViewSample {
        ViewSample { at: self.at, range, predicates: self.asked.clone() }
    }

    fn take(&self, _: &ViewSample, sample: ObjectSample) -> Result<Vec<ObjectSample>, CallError> {
        Ok(vec![sample])
    }
}
