//! The few facts that differ between two versions. With them, counters and cached lists of one
//! version serve another.

use beam_segments::{Lifetimes, Order};
use beam_store::{Layer, ScanStep, Selection, Snapshot, StorageError};
use beam_wire::{Fact, LogIndex, TermId};

/// The rows in which changes are searched.
pub struct Searched<'a> {
    pub order: Order,
    pub prefix: &'a [TermId],
    pub has_layer: &'a dyn Fn(&Layer) -> bool,
}

/// The facts that were inserted after one index and until another, and those that were deleted.
/// None if finding them takes more than so many steps, each of which is a fact or a page without
/// one.
pub fn between(
    snapshot: &Snapshot,
    searched: Searched<'_>,
    [after, until]: [LogIndex; 2],
    mut steps_left: u64,
) -> Result<Option<[Vec<Fact>; 2]>, StorageError> {
    let inserted = Lifetimes { inserted: [after.0 + 1, until.0], ..Lifetimes::ALL };
    let mut changed = [Vec::new(), Vec::new()];
    for (facts, lifetimes) in
        changed.iter_mut().zip([inserted, Lifetimes::deleted_between(after, until)])
    {
        let selection = Selection::of(searched.order, lifetimes).with_prefix(searched.prefix);
        for mut cursor in snapshot.cursors_of(|layer, _| (searched.has_layer)(layer), &selection)? {
            loop {
                match cursor.step()? {
                    ScanStep::End => break,
                    _ if steps_left == 0 => return Ok(None),
                    ScanStep::Found((fact, ..)) => facts.push(fact),
                    ScanStep::Skipped => {}
                }
                steps_left -= 1;
            }
        }
    }
    Ok(Some(changed))
}
