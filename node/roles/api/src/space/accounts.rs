//! Keeps the uncommitted parts of one user, or of one database, from taking all room on the views.
//!
//! Views report the size of each uncommitted transaction, and its database. Its user is known to
//! each api node that has passed on one of its parts.

use beam_wire::message::space::{Uncommitted, no_room};
use beam_wire::{CallError, DatabaseId, Name, TransactionId};
use std::collections::BTreeMap;
use std::time::Duration;
use tokio::time::Instant;

/// The parts of one user may take three times the free room, which is three quarters of the sum of
/// both. The parts of one database may take seven times the free room, or seven eighths.
const USER_FACTOR: u64 = 3;
const DATABASE_FACTOR: u64 = 7;
/// Views report a part within this time. A transaction that is still not reported after it has
/// ended.
const REPORTED_WITHIN: Duration = Duration::from_secs(60);

/// Names a transaction in all databases.
pub(crate) type Key = (DatabaseId, TransactionId);

/// The user of each transaction with parts, and when the last part came through this node.
#[derive(Default)]
pub(super) struct Accounts(BTreeMap<Key, (Name, Instant)>);

impl Accounts {
    pub fn charge(&mut self, key: Key, user: &Name, now: Instant) {
        self.0.insert(key, (user.clone(), now));
    }

    /// Forgets the transactions that have ended.
    pub fn retain(&mut self, uncommitted: &[Uncommitted], now: Instant) {
        let is_reported =
            |key: &Key| uncommitted.iter().any(|other| (other.database, other.id) == *key);
        self.0.retain(|key, (_, last)| now < *last + REPORTED_WITHIN || is_reported(key));
    }

    /// Refuses a further part of a transaction if the parts of its user or of its database exceed
    /// their limit. `room_bytes` is the room that the views have left for inserts.
    pub fn check(
        &self,
        key: Key,
        uncommitted: &[Uncommitted],
        room_bytes: u64,
    ) -> Result<(), CallError> {
        let user_of = |key: Key| self.0.get(&key).map(|(user, _)| user);
        let exceeds = |factor: u64, is_own: &dyn Fn(&Uncommitted) -> bool| {
            let bytes: u64 =
                uncommitted.iter().filter(|other| is_own(other)).map(|other| other.bytes).sum();
            (bytes > room_bytes.saturating_mul(factor)).then_some(bytes)
        };
        let refuse = |owner: &str, bytes: u64| {
            Err(no_room(format_args!(
                "the uncommitted transactions of {owner} hold {} MiB, and the rest of the disks \
                 is kept for others. Commit or roll back some of them, write in smaller \
                 transactions, or give the views larger disks",
                bytes.div_ceil(1 << 20)
            )))
        };

        if let Some(user) = user_of(key)
            && let Some(bytes) =
                exceeds(USER_FACTOR, &|other| user_of((other.database, other.id)) == Some(user))
        {
            return refuse(&format!("`{user}`"), bytes);
        }
        match exceeds(DATABASE_FACTOR, &|other| other.database == key.0) {
            Some(bytes) => refuse("this database", bytes),
            None => Ok(()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use beam_wire::LogIndex;

    #[test]
    fn a_user_and_a_database_each_leave_room_to_others() {
        beam_wire::env::sim::SimWorld::run(1, |world| async move {
            let key =
                |database, random| (DatabaseId(database), TransactionId::new(LogIndex(1), random));
            let (greedy, neighbour, stranger) = (key(1, 1), key(1, 2), key(2, 3));
            let (mut accounts, now) = (Accounts::default(), world.env("api").now());
            for (key, user) in
                [(greedy, "greedy"), (neighbour, "neighbour"), (stranger, "stranger")]
            {
                accounts.charge(key, &Name::new(user).unwrap(), now);
            }
            let held =
                [Uncommitted { database: greedy.0, id: greedy.1, last: LogIndex(2), bytes: 800 }];
            let admitted = |room_bytes| {
                [greedy, neighbour, stranger]
                    .map(|key| accounts.check(key, &held, room_bytes).is_ok())
            };
            assert_eq!(
                [300, 200, 100].map(admitted),
                [[true; 3], [false, true, true], [false, false, true]]
            );
        });
    }
}
