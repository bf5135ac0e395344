//! Compares answers about the past, and reverts, with the model.

use super::history::Call;
use super::log::LogSlot;
use super::model::Difference;
use super::replay::Replay;
use crate::work::data::Quad;
use beam_client::{FactChange, History, OnConflict, Reverted, Subset, Timestamp, Version};
use beam_wire::command::Stamp;
use beam_wire::message::log::Entry;
use std::collections::BTreeSet;

/// A call about the changes of some facts between two versions.
pub struct Asked {
    pub call: Call,
    pub after: Version,
    pub until: Version,
    pub subset: Subset,
    pub found: Found,
}

pub enum Found {
    Difference(Vec<FactChange>),
    History(History),
    /// The version at a time.
    Version(Timestamp, Version),
    Reverted(OnConflict, Reverted),
}

impl Asked {
    /// The newest version that the answer depends on.
    pub fn version(&self) -> Version {
        match self.found {
            Found::Version(_, version)
            | Found::Reverted(_, Reverted { version: Some(version), .. }) => version,
            _ => self.until,
        }
    }

    /// What is wrong with the answer.
    pub fn mistake(&self, replay: &Replay) -> Option<String> {
        let (after, until) = (self.after.index.0 as usize, self.until.index.0 as usize);
        // No reader has got the entry, because the run has ended early or a recovery has given the
        // entry up.
        let steps = replay.steps.get(..self.version().index.0 as usize)?;
        let differences = match (replay.differences(&self.call.database, self.until), &self.found) {
            (Some(all), _) => &all[..steps.len()],
            // Versions and their times are those of the cluster.
            (None, Found::Version(..)) => &[],
            (None, _) => {
                return Some(format!(
                    "the past up to {} is read, which lacks the database",
                    self.until
                ));
            }
        };
        let (is_right, what) = match &self.found {
            Found::Difference(changes) => {
                let right = self.net(&differences[after..]);
                let is_whole = changes.len() == right.deleted.len() + right.inserted.len();
                (
                    is_whole && Difference::of_changes(changes) == right,
                    format!("the difference is {changes:?}"),
                )
            }
            Found::History(history) => (
                self.is_history(history, steps, differences),
                format!("the history is {history:?}"),
            ),
            Found::Version(time, version) => {
                let is_earlier = |step| stamp(step).is_none_or(|stamp| stamp.time <= *time);
                (steps.iter().all(is_earlier), format!("the version at {time} is {version}"))
            }
            Found::Reverted(_, Reverted { version: None, .. }) => return None,
            Found::Reverted(on_conflict, reverted) => {
                let (revert, later) = differences[until..].split_last()?;
                let database = replay.model.find(&self.call.database, self.until.index.0)?;
                let between = (database, until as u64 + 1)..(database, steps.len() as u64);
                let restated = replay.restated.range(between).flat_map(|(_, facts)| facts);
                let is_right = self.is_revert(
                    revert,
                    &self.net(&differences[after..until]),
                    later,
                    &restated.collect(),
                    *on_conflict,
                );
                (is_right, format!("{reverted:?} with {on_conflict:?} makes {revert:?}"))
            }
        };
        (!is_right).then(|| {
            format!("after {} up to {} in {:?}, {what}", self.after, self.until, self.subset)
        })
    }

    /// What some entries together have done to the subset.
    fn net(&self, differences: &[Difference]) -> Difference {
        let Subset { graph, subject } = &self.subset;
        let is_wanted = |([s, ..], g): &&Quad| {
            (graph.is_none()
                && *g != Some(beam_wire::Term::Iri(beam_client::SETTINGS_GRAPH.into()))
                || g == graph)
                && subject.as_ref().is_none_or(|own| own == s)
        };
        let mut net = Difference::default();
        for Difference { deleted, inserted } in differences {
            net.deleted.extend(
                deleted.iter().filter(is_wanted).filter(|quad| !net.inserted.remove(quad)).cloned(),
            );
            net.inserted.extend(
                inserted.iter().filter(is_wanted).filter(|quad| !net.deleted.remove(quad)).cloned(),
            );
        }
        net
    }

    /// The list may end early, where the history of the views does.
    fn is_history(&self, history: &History, steps: &[LogSlot], differences: &[Difference]) -> bool {
        let effect = |index: usize| (index, self.net(&differences[index - 1..index]));
        let all = (self.after.index.0 as usize + 1..=differences.len()).rev().map(effect);
        let mut right = all.filter(|(_, effect)| *effect != Difference::default());
        history.transactions.iter().all(|listed| {
            right.next().is_some_and(|(index, Difference { deleted, inserted })| {
                let found = (
                    listed.version.index.0 as usize,
                    listed.inserted as usize,
                    listed.deleted as usize,
                );
                let stamped = listed
                    .time
                    .zip(listed.writer.clone())
                    .map(|(time, writer)| Stamp { time, writer });
                found == (index, inserted.len(), deleted.len())
                    && (stamped.is_none() || stamped == stamp(&steps[index - 1]))
            })
        })
    }

    /// A revert undoes nothing else, leaves only values that were written again, and touches none
    /// that conflict unless it is forced.
    fn is_revert(
        &self,
        revert: &Difference,
        undone: &Difference,
        later: &[Difference],
        restated: &BTreeSet<&Quad>,
        on_conflict: OnConflict,
    ) -> bool {
        let property = |([subject, predicate, _], graph): &Quad| {
            (subject.clone(), predicate.clone(), graph.clone())
        };
        let kept = || undone.inserted.iter().filter(|quad| restated.contains(quad));
        let touched: BTreeSet<_> =
            later.iter().flat_map(Difference::quads).chain(kept()).map(property).collect();
        let is_of =
            |difference: &Difference, quad: &Quad| difference.quads().any(|own| own == quad);
        let net_later = self.net(later);
        let conflicts: BTreeSet<_> =
            net_later.quads().filter(|quad| !is_of(undone, quad)).map(property).collect();

        let is_inverse = revert.inserted.is_subset(&undone.deleted)
            && revert.deleted.is_subset(&undone.inserted);
        let is_whole =
            undone.quads().all(|quad| is_of(revert, quad) || touched.contains(&property(quad)));
        let spares_conflicts = revert.quads().all(|quad| !conflicts.contains(&property(quad)))
            && kept().all(|quad| !revert.deleted.contains(quad));
        is_inverse && is_whole && (spares_conflicts || on_conflict == OnConflict::Force)
    }
}

fn stamp(step: &LogSlot) -> Option<Stamp> {
    let LogSlot::Entry(Entry::Data { body, .. }) = step else { return None };
    Stamp::split(body).map(|(stamp, _)| stamp)
}
