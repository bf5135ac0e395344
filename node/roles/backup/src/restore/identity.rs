//! The epoch and the identity of a restored log.

use beam_wire::env::Env;
use beam_wire::message::log::{LogIdentity, LogProveReply};
use beam_wire::{Epoch, codec};
use std::time::Duration;

/// A restored log skips at least this many epochs, which is more than two recoveries after the
/// backup may have added.
const EPOCHS_SKIPPED: u64 = 1 << 21;

/// What a restored database is to the one that was backed up.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Relation {
    /// The database has the same identity, so it can continue the backup.
    Successor,
    /// The database has a new identity, so the backup refuses its writers.
    Copy,
}

impl Relation {
    /// The identity of a log that is restored into `epoch`. Backups of the first release do not
    /// know the `original`.
    ///
    /// The identity of a copy is derived, not drawn, so that its views can check which backup their
    /// log comes from.
    pub(crate) fn identity(
        self,
        original: Option<LogIdentity>,
        epoch: Epoch,
    ) -> Option<LogIdentity> {
        match self {
            Relation::Successor => original,
            Relation::Copy => {
                let hash = blake3::hash(&codec::encode(&("copy", original, epoch)));
                let number = hash.as_bytes().first_chunk().expect("a hash has 32 bytes");
                Some(LogIdentity(u64::from_le_bytes(*number)))
            }
        }
    }
}

/// Whether a log has the identity `original`, or that of one of its copies.
pub(crate) fn descends_from(log: &LogProveReply, original: LogIdentity) -> bool {
    let identity = log.lineage.map(|lineage| lineage.log);
    let is_copy = log
        .epochs
        .iter()
        .any(|start| Relation::Copy.identity(Some(original), start.epoch) == identity);
    identity == Some(original) || is_copy
}

/// The epoch of a log that is restored from a backup with this newest epoch.
///
/// Two restores need not know of each other, so only the clock can order them: the epoch is the
/// Unix time in microseconds. That stays below 2^53, up to which JSON and Prometheus are exact. The
/// last three digits are drawn, because some clocks tick only each millisecond.
pub(crate) fn new_epoch_after(env: &Env, newest: Epoch) -> Epoch {
    epoch_at(env.unix_time(), env.random_below(1000) as u64, newest)
}

fn epoch_at(now: Duration, drawn: u64, newest: Epoch) -> Epoch {
    let now_ms = now.as_millis() as u64;
    let by_clock = now_ms * 1000 + drawn;
    if by_clock > newest.0 {
        return Epoch(by_clock);
    }

    // This clock or that of an earlier restore is wrong. Restores with this clock still ascend.
    Epoch(newest.0 + EPOCHS_SKIPPED + now_ms)
}

#[cfg(test)]
mod tests {
    use super::*;

    const NOW: Duration = Duration::from_secs(1_800_000_000);

    #[test]
    fn a_later_restore_gets_a_higher_epoch_even_if_the_backup_is_from_the_future() {
        let next_year = epoch_at(NOW + Duration::from_secs(365 * 86_400), 0, Epoch(1));
        for newest in [Epoch(1), Epoch(2_809_528), next_year] {
            let earlier = epoch_at(NOW, 999, newest);
            let later = epoch_at(NOW + Duration::from_millis(1), 0, newest);
            assert!(newest.0 + EPOCHS_SKIPPED < earlier.0, "{earlier} after {newest}");
            assert!(earlier < later && later.0 < 1 << 53, "{later} after {earlier}");
        }
    }

    #[test]
    fn a_later_restore_of_an_older_backup_gets_a_higher_epoch() {
        let first = epoch_at(NOW, 0, Epoch(1));
        let second = epoch_at(NOW + Duration::from_secs(1), 0, first);
        assert!(second < epoch_at(NOW + Duration::from_secs(2), 0, Epoch(1)));
    }
}
