//! Finds what the entries of a span have changed. The indexes of segments and tombstones lead to
//! the facts, so that takes about as long as the changes are large.
//!
//! Two scans meet, both in the order of the facts: one of the versions that the span has inserted,
//! and one of the older versions that it has deleted. Together they give the [`Story`] of each
//! fact. The difference of the two ends of the span, and the effect of each entry, both follow from
//! the stories.

use super::version::{LookupError, check_version};
use beam_segments::{Lifetimes, Order};
use beam_store::{FactVersion, Selection, Snapshot, StorageError, Store, Versions};
use beam_wire::message::view::{
    Changed, DifferenceChunk, EntryEffect, GraphChoice, Span, ViewDifference, ViewEffects,
};
use beam_wire::{Fact, LogIndex, Space, TermId, Version};
use std::collections::BTreeMap;

/// The facts that one slice reads, which takes a few milliseconds.
const SLICE_FACTS: usize = 4096;

/// A look-up of a page of a difference.
pub struct DifferenceLookup {
    stories: Stories,
    inserted: Option<bool>,
    /// The facts that the page still has room for.
    room: u32,
}

impl DifferenceLookup {
    /// Takes a snapshot. The caller has waited until the span is applied, and has checked that the
    /// view holds the range.
    pub fn open(store: &Store, request: ViewDifference) -> Result<DifferenceLookup, LookupError> {
        let ViewDifference { span, inserted, from, limit } = request;
        Ok(DifferenceLookup {
            stories: Stories::open(store, span, from, inserted)?,
            inserted,
            room: limit,
        })
    }

    /// Finds more facts, and says whether the page is complete. Any slice may be empty.
    pub fn slice(&mut self) -> Result<(DifferenceChunk, bool), LookupError> {
        let mut chunk = DifferenceChunk::default();
        for _ in 0..SLICE_FACTS {
            let Some(story) = self.stories.next()? else { return Ok((chunk, true)) };
            let is_wanted =
                |change: &Changed| self.inserted.is_none_or(|inserted| inserted == change.inserted);
            let Some(change) = story.net_change().filter(is_wanted) else { continue };
            if self.room == 0 {
                return Ok((DifferenceChunk { next: Some(change.fact), ..chunk }, true));
            }
            self.room -= 1;
            chunk.changes.push(change);
        }
        Ok((chunk, false))
    }
}

/// Counts what each entry has changed.
pub struct EffectLookup {
    stories: Stories,
    /// The effects of the newest entries so far. An entry that was dropped is older than all of
    /// these, so it never comes back.
    effects: BTreeMap<LogIndex, EntryEffect>,
    limit: usize,
}

impl EffectLookup {
    /// As [`DifferenceLookup::open`].
    pub fn open(
        store: &Store,
        ViewEffects { span, limit }: ViewEffects,
    ) -> Result<EffectLookup, LookupError> {
        let stories = Stories::open(store, span, None, None)?;
        Ok(EffectLookup { stories, effects: BTreeMap::new(), limit: limit as usize })
    }

    /// Counts more facts. After the last one, it returns the effects, oldest first.
    pub fn slice(&mut self) -> Result<Option<Vec<EntryEffect>>, LookupError> {
        for _ in 0..SLICE_FACTS {
            let Some(story) = self.stories.next()? else {
                return Ok(Some(self.effects.values().copied().collect()));
            };
            for &(index, inserted) in story.events {
                let effect = self
                    .effects
                    .entry(index)
                    .or_insert(EntryEffect { index, ..EntryEffect::default() });
                *if inserted { &mut effect.inserted } else { &mut effect.deleted } += 1;
                if self.effects.len() > self.limit {
                    self.effects.pop_first();
                }
            }
        }
        Ok(None)
    }
}

/// What a span has done to one fact.
struct Story<'a> {
    fact: Fact,
    /// The entries that have changed it, oldest first, and whether each has inserted it. Inserts
    /// and deletes alternate.
    events: &'a [(LogIndex, bool)],
}

impl Story<'_> {
    /// Returns the net change of the fact, or none if the fact ends as it began.
    fn net_change(&self) -> Option<Changed> {
        let &(by, inserted) = self.events.last()?;
        (self.events.len() % 2 == 1).then_some(Changed { fact: self.fact, inserted, by })
    }
}

/// The stories of the facts of a span, in ascending order.
struct Stories {
    snapshot: Snapshot,
    span: Span,
    from: Option<Fact>,
    /// Facts after the last insert, or the last delete, are not wanted.
    only: Option<bool>,
    order: Order,
    /// The beginnings of the rows that are still to be read.
    prefixes: std::vec::IntoIter<Vec<TermId>>,
    /// The versions of the current prefix that the span has inserted.
    new: Scan,
    /// The older ones that it has deleted.
    old: Scan,
    events: Vec<(LogIndex, bool)>,
}

impl Stories {
    fn open(
        store: &Store,
        span: Span,
        from: Option<Fact>,
        only: Option<bool>,
    ) -> Result<Stories, LookupError> {
        let snapshot = store.snapshot();
        let progress = snapshot.progress();
        let epoch = progress.rules.as_ref().map(|rules| rules.epoch);
        check_version(
            Version { index: span.after, ..span.at },
            epoch,
            progress.oldest,
            progress.applied,
        )?;
        let is_left = |subject: &&TermId| {
            span.range.contains(subject.point())
                && from.is_none_or(|from| from.subject <= **subject)
        };
        let (order, prefixes) = match (&span.subjects, span.graphs) {
            (Some(subjects), _) => {
                (Order::Spog, subjects.iter().filter(is_left).map(|id| vec![*id]).collect())
            }
            // Within one graph, both orders are the same.
            (None, GraphChoice::Only(graph)) if graph != TermId::DEFAULT_GRAPH => {
                (Order::Gspo, vec![vec![graph]])
            }
            (None, _) => (Order::Spog, vec![Vec::new()]),
        };
        let (new, old, events) = Default::default();
        Ok(Stories {
            snapshot,
            span,
            from,
            only,
            order,
            prefixes: prefixes.into_iter(),
            new,
            old,
            events,
        })
    }

    /// The story of the next fact. That of a fact outside the span's graphs or range has no events,
    /// so each call takes little time.
    fn next(&mut self) -> Result<Option<Story<'_>>, StorageError> {
        let fact = loop {
            match self.next_fact() {
                Some(fact) => break fact,
                None if self.begin_prefix()? => {}
                None => return Ok(None),
            }
        };
        self.events.clear();
        while let Some((_, _, deleted)) = self.old.take_if_of(&fact)? {
            self.events.extend(deleted.map(|deleted| (deleted, false)));
        }
        while let Some((_, inserted, deleted)) = self.new.take_if_of(&fact)? {
            // An entry that clears a graph and inserts the fact again has not changed it.
            if self.events.pop_if(|last| *last == (inserted, false)).is_none() {
                self.events.push((inserted, true));
            }
            self.events.extend(
                deleted
                    .filter(|deleted| *deleted <= self.span.at.index)
                    .map(|deleted| (deleted, false)),
            );
        }
        if !self.span.graphs.contains(&fact.graph)
            || !self.span.range.contains(fact.point(Space::Subject))
        {
            self.events.clear();
        }
        Ok(Some(Story { fact, events: &self.events }))
    }

    fn next_fact(&self) -> Option<Fact> {
        match (self.new.fact(), self.old.fact(), self.only) {
            (None, _, Some(true)) | (_, None, Some(false)) => None,
            (Some(new), Some(old), _) => Some(new.min(old)),
            (new, old, _) => new.or(old),
        }
    }

    /// Begins both scans of the next prefix. False if there is none.
    fn begin_prefix(&mut self) -> Result<bool, StorageError> {
        let Some(prefix) = self.prefixes.next() else { return Ok(false) };
        let (after, at) = (self.span.after, self.span.at.index);
        let scan = |lifetimes| {
            let all = Selection::of(self.order, lifetimes).with_prefix(&prefix);
            let selection =
                self.from.map_or(all, |from| all.beginning_at(self.order.arrange(&from)));
            Scan::of(self.snapshot.versions(&selection)?)
        };
        self.new = scan(Lifetimes { inserted: [after.0 + 1, at.0], ..Lifetimes::ALL })?;
        self.old =
            scan(Lifetimes { inserted: [0, after.0], ..Lifetimes::deleted_between(after, at) })?;
        Ok(true)
    }
}

/// Versions, of which the next one is read already.
#[derive(Default)]
struct Scan(Option<(FactVersion, Versions)>);

impl Scan {
    fn of(mut versions: Versions) -> Result<Scan, StorageError> {
        Ok(Scan(versions.next().transpose()?.map(|first| (first, versions))))
    }

    fn fact(&self) -> Option<Fact> {
        self.0.as_ref().map(|((fact, ..), _)| *fact)
    }

    /// The next version, if it is of this fact.
    fn take_if_of(&mut self, fact: &Fact) -> Result<Option<FactVersion>, StorageError> {
        let Some((version, rest)) = self.0.take_if(|((own, ..), _)| own == fact) else {
            return Ok(None);
        };
        *self = Scan::of(rest)?;
        Ok(Some(version))
    }
}
