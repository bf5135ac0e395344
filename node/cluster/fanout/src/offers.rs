//! What the connected views offer for a question, and which of them are assigned to its points.

use super::choose::{Candidate, choose};
use super::cover::{Offer, Part, cover, join_parts};
use super::hedge;
use super::part::Asked;
use crate::position;
use beam_remote::view::{Asking, View, Views};
use beam_wire::message::view::ViewState;
use beam_wire::resilience::Ejector;
use beam_wire::{CallError, Code, LogIndex, Name, Range, Space, Version};
use std::collections::BTreeSet;
use std::time::Duration;

/// The hedge delay without hedging.
const NEVER: Duration = Duration::from_secs(3600);

impl Asked<'_> {
    /// Assigns points to views, but to none in `avoid`.
    pub(super) fn assign(
        &self,
        wanted: &[Range],
        avoid: &BTreeSet<Name>,
        ejector: &Ejector,
    ) -> Result<Vec<Part>, CallError> {
        let table = self.fanout.views.table();
        let allowed = table.iter().filter(|v| !avoid.contains(&v.node));
        let offers: Vec<Offer> =
            allowed.flat_map(|v| self.offers(v, ejector.is_ejected(&v.node))).collect();
        let mut below = |n| self.fanout.env.random_below(n);
        let joining = table
            .iter()
            .filter(|view| self.q.joins_ranges() && view.status.serves.len() > Space::ALL.len())
            .collect::<Vec<_>>();

        // A view that has one of its ranges gets the others, too, so that its parts can be joined.
        let mut chosen: Vec<Name> = Vec::new();
        let mut choose_view = |candidates: &[&Candidate]| {
            let is_preferred = |candidate: &Candidate| {
                self.q.prefers() == Some(&candidate.view) && !candidate.ejected
            };
            let again = candidates
                .iter()
                .position(|candidate| chosen.contains(&candidate.view) || is_preferred(candidate));
            let position = again.unwrap_or_else(|| choose(candidates, &mut below));
            let node = &candidates[position].view;
            chosen.extend(joining.iter().any(|view| view.node == *node).then(|| node.clone()));
            position
        };
        let mut parts = cover(wanted, &offers, &mut choose_view).map_err(|uncovered| {
            if let Some(too_old) = self.too_old(wanted, &table) {
                return too_old;
            }
            let space = self
                .topic
                .space
                .map_or(String::new(), |s| format!(" serves {} of the {s} space", uncovered.0));
            let verb = if space.is_empty() { " answers" } else { "" };
            CallError::later(
                Code::Unavailable,
                500,
                format!("no view{verb}{space} at version {}", self.topic.at),
            )
        })?;

        for view in joining {
            let ranges = self.offers(view, false).into_iter().map(|offer| offer.range);
            join_parts(&mut parts, &view.node, ranges.collect());
        }
        Ok(parts)
    }

    /// Refuses a version that no view keeps any more, not even one that has failed. Other views may
    /// keep what one has pruned: views that were bootstrapped from a replica have a shorter
    /// history.
    fn too_old(&self, wanted: &[Range], table: &[View]) -> Option<CallError> {
        let (at, space) = (self.topic.at, self.facts_of()?);
        let oldest =
            position::oldest(table, at.epoch, space, wanted).filter(|oldest| *oldest > at.index)?;
        // The error names a version that any query can read.
        let everywhere = [Space::Subject, Space::Object]
            .map(|s| position::oldest(table, at.epoch, s, &[Range::ALL]));
        let index = everywhere.into_iter().flatten().fold(oldest, LogIndex::max);
        let oldest = Version { index, ..at };
        let message =
            format!("version {at} is no longer kept: the oldest readable version is {oldest}");
        Some(CallError::never(Code::TooOld, message))
    }

    /// The space, if facts are asked for. Terms and verdicts are kept longer than versions, so an
    /// old version does not matter for them.
    fn facts_of(&self) -> Option<Space> {
        self.topic.space.filter(|space| *space != Space::Term)
    }

    /// What a view offers; nothing if it cannot answer at this version.
    pub(super) fn offers(&self, view: &View, ejected: bool) -> Vec<Offer> {
        let (at, status) = (self.topic.at, &view.status);
        let keeps = status.oldest <= at.index || self.facts_of().is_none();
        if status.epoch != Some(at.epoch)
            || !status.state.answers()
            || !keeps
            || !self.q.accepts(view)
        {
            return Vec::new();
        }
        let behind = at.index.0.saturating_sub(status.applied.0);
        let asking = if behind > 0 { Asking::Behind } else { self.topic.asking };
        let is_in_this_process = self.fanout.node.as_ref() == Some(&view.node);
        let candidate = Candidate {
            view: view.node.clone(),
            home: view.home,
            priority: view.priority,
            weight: view.weight,
            behind,
            draining: status.state == ViewState::Draining,
            ejected,
            in_flight: view.record.in_flight(),
            latency: view.record.mean(asking),
            hedge_delay: if self.fanout.hedging {
                view.record.hedge_delay(asking, &hedge::DELAY)
            } else {
                NEVER
            },
            round_trip: if is_in_this_process { Duration::ZERO } else { view.record.round_trip() },
        };
        let ranges: Vec<Range> = match self.topic.space {
            Some(space) => {
                status.serves.iter().filter(|s| s.space == space).map(|s| s.range).collect()
            }
            None => vec![Range::ALL],
        };
        ranges.into_iter().map(|range| Offer { candidate: candidate.clone(), range }).collect()
    }
}
