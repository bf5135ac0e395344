//! Looks up facts by patterns.

use super::in_range;
use crate::{Question, Topic, ranges_of};
use beam_remote::view::Asking;
use beam_wire::fact::Pattern;
use beam_wire::message::view::{LookupChunk, ViewLookup};
use beam_wire::{CallError, Code, Fact, Point, Range, Space, TermId, Version};
use std::collections::BTreeSet;

/// Patterns, grouped by how they are looked up: by subject, else by object, else with a scan of the
/// whole subject space.
///
/// A fact that several patterns match counts for the first of them, in this order, so that each
/// fact is found once.
#[derive(Default)]
pub(super) struct Keys {
    /// Ascending by points.
    subjects: Vec<(Point, Pattern)>,
    /// Ascending by points.
    objects: Vec<(Point, Pattern)>,
    scans: Vec<Pattern>,
}

/// Patterns of one kind, which are asked for together.
pub(super) struct Lookup<'a> {
    keys: &'a Keys,
    kind: Kind,
    at: Version,
    wanted: Vec<Range>,
    limit: usize,
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Kind {
    Subjects,
    Objects,
    Scans,
}

impl Keys {
    pub(super) fn sort(patterns: Vec<Pattern>) -> Keys {
        let mut keys = Keys::default();
        for pattern in patterns {
            match (pattern.subject, pattern.object) {
                (Some(subject), _) => keys.subjects.push((subject.point(), pattern)),
                (None, Some(object)) => keys.objects.push((object.point(), pattern)),
                (None, None) => keys.scans.push(pattern),
            }
        }
        for sorted in [&mut keys.subjects, &mut keys.objects] {
            sorted.sort_unstable();
            sorted.dedup();
        }
        keys.scans.sort_unstable();
        keys.scans.dedup();
        keys
    }

    /// The patterns that find in the subject space what some referrals stand for.
    pub(super) fn referred(&self, referrals: &[Fact]) -> Vec<Pattern> {
        let of_referral = |referral| {
            self.objects.iter().filter_map(move |(_, pattern)| pattern.referred(referral))
        };
        BTreeSet::from_iter(referrals.iter().flat_map(of_referral)).into_iter().collect()
    }

    /// Distinct patterns that go to the whole subject space.
    pub(super) fn scans(patterns: &[Pattern]) -> Keys {
        Keys { scans: patterns.to_vec(), ..Keys::default() }
    }

    pub(super) fn questions(&self, at: Version, limit: usize) -> Vec<Lookup<'_>> {
        let points = |keys: &[(Point, Pattern)]| ranges_of(keys.iter().map(|(point, _)| *point));
        let everywhere = if self.scans.is_empty() { Vec::new() } else { vec![Range::ALL] };
        let kinds = [
            (Kind::Subjects, points(&self.subjects)),
            (Kind::Objects, points(&self.objects)),
            (Kind::Scans, everywhere),
        ];
        let asked = kinds.into_iter().filter(|(_, wanted)| !wanted.is_empty());
        asked.map(|(kind, wanted)| Lookup { keys: self, kind, at, wanted, limit }).collect()
    }

    /// Whether a kind that comes before this one finds the fact too.
    fn found_before(&self, kind: Kind, fact: &Fact) -> bool {
        let at = |keys: &[(Point, Pattern)], term: TermId| {
            let point = || Range { first: term.point(), last: term.point() };
            !keys.is_empty()
                && in_range(keys, point(), |(point, _)| *point).iter().any(|(_, p)| p.matches(fact))
        };
        kind > Kind::Subjects && at(&self.subjects, fact.subject)
            || kind > Kind::Objects && at(&self.objects, fact.object)
    }
}

impl Question for Lookup<'_> {
    type Call = ViewLookup;
    type Found = Fact;

    fn topic(&self) -> Topic<'_> {
        let (asking, space) = match self.kind {
            Kind::Subjects => (Asking::Keys, Space::Subject),
            Kind::Objects => (Asking::Keys, Space::Object),
            Kind::Scans => (Asking::Scan, Space::Subject),
        };
        Topic { asking, at: self.at, space: Some(space), wanted: &self.wanted }
    }

    fn limit(&self) -> usize {
        self.limit
    }

    fn request(&self, range: Range) -> ViewLookup {
        let keys = |keys| {
            in_range(keys, range, |(point, _)| *point).iter().map(|(_, pattern)| *pattern).collect()
        };
        let (space, patterns) = match self.kind {
            Kind::Subjects => (Space::Subject, keys(&self.keys.subjects)),
            Kind::Objects => (Space::Object, keys(&self.keys.objects)),
            Kind::Scans => (Space::Subject, self.keys.scans.clone()),
        };
        ViewLookup { at: self.at, space, range, patterns }
    }

    fn take(&self, request: &ViewLookup, reply: LookupChunk) -> Result<Vec<Fact>, CallError> {
        let mut facts = Vec::with_capacity(reply.facts.len());
        for (number, fact) in reply.facts {
            let number = number as usize;
            if self.kind == Kind::Objects && fact.is_referral() {
                facts.push(fact);
                continue;
            }
            let Some(pattern) = request.patterns.get(number).filter(|p| p.matches(&fact)) else {
                let message = format!("the view sent a fact that does not match pattern {number}");
                return Err(CallError::elsewhere(Code::Internal, message));
            };
            // Patterns are sorted, so those of the same key are adjacent.
            let mut before = request.patterns[..number].iter().rev();
            let found_here = match self.kind {
                Kind::Subjects => {
                    before.take_while(|p| p.subject == pattern.subject).any(|p| p.matches(&fact))
                }
                Kind::Objects => {
                    before.take_while(|p| p.object == pattern.object).any(|p| p.matches(&fact))
                }
                Kind::Scans => before.any(|p| p.matches(&fact)),
            };
            if !found_here && !self.keys.found_before(self.kind, &fact) {
                facts.push(fact);
            }
        }
        Ok(facts)
    }
}
