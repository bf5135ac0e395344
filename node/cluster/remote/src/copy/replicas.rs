//! Selects the views that can be copied from, by the status that they report. Makes no calls.

use crate::view::View;
use beam_wire::message::view::Served;
use beam_wire::{LogIndex, Name, Point, Range};

/// Applying this many facts takes seconds, however few entries they are in.
const FACTS_WORTH_COPYING: u64 = 250_000;

/// Views that a copy may come from: they answer, are not being bootstrapped themselves, and the
/// log, which begins at `first`, continues from their position.
pub fn usable(table: &[View], first: LogIndex) -> Vec<View> {
    let has_data =
        |view: &&View| view.status.state.answers() && view.status.checkpoint > LogIndex(0);
    table
        .iter()
        .filter(has_data)
        .filter(|view| view.status.applied.next() >= first)
        .cloned()
        .collect()
}

/// The usable views that have a verdict checkpoint from which the log continues.
pub fn with_checkpoint(usable: &[View], first: LogIndex) -> impl Iterator<Item = &View> {
    usable.iter().filter(move |view| view.status.checkpoint.next() >= first)
}

/// Whether views hold all of these ranges, and one has applied more than `entries` entries or has
/// many facts: copying is then faster than reading the log.
pub fn are_ahead(table: &[View], serves: &[Served], entries: u64) -> bool {
    let usable = usable(table, LogIndex(0));
    hold_all(&usable, serves)
        && usable
            .iter()
            .any(|view| view.status.applied.0 > entries || view.status.facts > FACTS_WORTH_COPYING)
}

/// Whether all of these ranges can be copied, and the log, which begins at `first`, continues from
/// the copy.
pub fn can_bootstrap(table: &[View], serves: &[Served], first: LogIndex) -> bool {
    let usable = usable(table, first);
    hold_all(&usable, serves) && with_checkpoint(&usable, first).next().is_some()
}

/// Whether these views together hold all of these ranges.
pub fn hold_all(usable: &[View], serves: &[Served]) -> bool {
    serves.iter().all(|served| parts(*served, usable).is_some())
}

/// Whether one view holds all of a range.
pub fn holds(view: &View, served: Served) -> bool {
    let mut same_space = view.status.serves.iter().filter(|s| s.space == served.space);
    same_space.any(|s| s.range.intersect(&served.range) == Some(served.range))
}

/// Splits a range so that each part is held by one view. None if no view holds some point of it.
pub fn parts(served: Served, usable: &[View]) -> Option<Vec<Served>> {
    let space = served.space;
    let held =
        || usable.iter().flat_map(|view| &view.status.serves).filter(move |s| s.space == space);
    let mut parts = Vec::new();
    let mut first = served.range.first;
    loop {
        let reach = held().filter(|s| s.range.contains(first)).map(|s| s.range.last).max()?;
        let last = reach.min(served.range.last);
        parts.push(Served { space, range: Range { first, last } });
        if last == served.range.last {
            return Some(parts);
        }
        first = Point(last.0 + 1);
    }
}

/// The views whose image a node can copy, best first: they hold exactly its ranges. Those of other
/// datacenters count only if the own one does not have the data in any partitioning.
pub fn with_image(table: &[View], node: &Name, serves: &[Served], first: LogIndex) -> Vec<View> {
    let (usable, at_home) = (usable(table, first), are_at_home(table, serves, first));
    let same = with_checkpoint(&usable, first)
        .filter(|view| view.status.serves == serves && view.home == at_home);
    let mut sources: Vec<View> = same.filter(|view| view.node != *node).cloned().collect();
    sources.sort_by_cached_key(|view| tie_break(node, &view.node));
    sources
}

/// Whether the views of the own datacenter have these ranges, in any partitioning.
pub fn are_at_home(table: &[View], serves: &[Served], first: LogIndex) -> bool {
    hold_all(&usable(table, first).into_iter().filter(|view| view.home).collect::<Vec<_>>(), serves)
}

/// Orders views differently for each copying node, but always in the same way for one node.
pub fn tie_break(node: &Name, view: &Name) -> [u8; 32] {
    blake3::hash(format!("{node} {view}").as_bytes()).into()
}
