//! Facts that change again and again.
//!
//! The engine keeps every version of a row in memory until it writes a table, and a scan across such a row walks all of
//! them: 36 ms after 100,000 changes of one fact. A look-up of a single key finds the newest version at once. So a fact
//! that was deleted [`Size::HotDeletions`] times recently becomes *hot*: its rows in all orders contain only a mark and stay
//! unchanged. Whether it is live, and since when, is stored in one separate row, which is only ever read by its whole
//! key.
//!
//! ```text
//! live key    as for other facts                                 value: empty
//! hot key     subject(17) predicate(17) object(17) [graph(17)]   value: live(1) or gone(0), since(LEB128)
//! ```
//!
//! A change then writes one row instead of two or three. A fact that has not changed for a whole history becomes an
//! ordinary fact again.

use super::error::StorageError;
use beam_segments::keys;
use beam_segments::keys::{Key, Order};
use beam_wire::env::{Size, Sizes};
use beam_wire::{Fact, LogIndex};

/// Facts that are counted at the same time: 64 KiB.
const SLOTS: usize = 4096;

/// How a fact's rows are written.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Heat {
    /// In every order.
    Cold,
    /// It becomes hot: marks in every order, and the separate row.
    Rising,
    /// Only the separate row.
    Hot,
}

/// The current state of a fact.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Found {
    /// The index at which it was inserted; none if it is not live.
    pub live: Option<LogIndex>,
    /// Whether it is hot.
    pub hot: bool,
}

/// Reads the separate row of a hot fact: the index of its insertion; none if it is not live.
pub(super) fn inserted(row: Option<&[u8]>) -> Result<Option<LogIndex>, StorageError> {
    let (live, since) = read(row.ok_or_else(|| StorageError::Damaged("a hot fact has no row of its own".into()))?)?;
    Ok(live.then_some(since))
}

pub(super) fn key(fact: &Fact) -> Key {
    Key::live(Order::Spog, fact)
}

pub(super) fn write(live: bool, since: LogIndex) -> Vec<u8> {
    let (index, length) = keys::write_index(since);
    [&[u8::from(live)], &index[..length]].concat()
}

/// Whether the fact is live, and the index of the change that made it so.
pub(super) fn read(value: &[u8]) -> Result<(bool, LogIndex), StorageError> {
    match value.split_first() {
        Some((live @ (0 | 1), since)) => Ok((*live == 1, keys::read_index(since)?)),
        _ => Err(StorageError::Damaged("the row of a hot fact is invalid".into())),
    }
}

/// Finds facts that are deleted often, in bounded memory.
///
/// Each slot counts one fact. A deletion of another fact with the same slot first reduces that count. So it finds each
/// fact that is deleted more often than all others of its slot together.
pub struct DeletionCounter {
    slots: Vec<(u64, u32)>,
}

impl DeletionCounter {
    /// All counts are 0.
    pub fn new() -> DeletionCounter {
        DeletionCounter { slots: vec![(0, 0); SLOTS] }
    }

    /// Counts a deletion of the fact with this hash. Returns whether the fact becomes hot.
    pub fn count(&mut self, hash: u64, sizes: &Sizes) -> bool {
        let (fact, count) = &mut self.slots[hash as usize % SLOTS];
        if *count == 0 {
            *fact = hash;
        }
        if *fact != hash {
            *count -= 1;
            return false;
        }
        *count += 1;
        let rises = sizes.is_reached(Size::HotDeletions, *count as usize);
        if rises {
            *count = 0;
        }
        rises
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// If this test has to change, views can no longer read their disks.
    #[test]
    fn golden_bytes() {
        assert_eq!(write(true, LogIndex(300)), [1, 0xac, 2]);
        assert_eq!(write(false, LogIndex(300)), [0, 0xac, 2]);
        assert_eq!(read(&[1, 0xac, 2]).unwrap(), (true, LogIndex(300)));
        assert!([&[][..], &[1], &[2, 1], &[1, 0xac]].into_iter().all(|value| read(value).is_err()));
    }

    #[test]
    fn only_facts_deleted_often_become_hot() {
        const HOT_AT: u32 = 3;
        let sizes = Sizes::tiny().with(Size::HotDeletions, HOT_AT as usize);
        let mut deletions = DeletionCounter::new();
        let rises: Vec<u32> = (1..=2 * HOT_AT).filter(|_| deletions.count(7, &sizes)).collect();
        assert_eq!(rises, [HOT_AT, 2 * HOT_AT]);
        // Five facts with the same slot, in turn.
        let mut deletions = DeletionCounter::new();
        assert!((0..100 * u64::from(HOT_AT)).all(|i| !deletions.count(i % 5 * SLOTS as u64, &sizes)));
    }
}
