//! The stamp of a transaction: when it was appended, and by whom.
//!
//! ```text
//!  0        2    3          11
//!  +--------+----+----------+-----------------+-----------------------------+
//!  | format | 02 | time     | writer          | the body of the transaction |
//!  | 03 00  |    | u64, LE  | postcard        |                             |
//!  +--------+----+----------+-----------------+-----------------------------+
//! ```
//!
//! With 03 in the place of 02, a [`Fence`] in postcard follows the writer.
//!
//! An api node puts the stamp before a body, and the leader of the log sets its time. The stamp is
//! a part of the entry, so it stays the same in every copy, backup and restore of the log.

use super::STAMP_FORMAT;
use crate::codec;
use crate::ids::{LogIndex, Name};
use crate::time::Timestamp;
use bytes::Bytes;
use serde::{Deserialize, Serialize};
use std::fmt;

/// In the place where other bodies name their compression, it has a 2.
const HEAD: [u8; 3] = [STAMP_FORMAT.to_le_bytes()[0], STAMP_FORMAT.to_le_bytes()[1], 2];

const FENCED_HEAD: [u8; 3] = [HEAD[0], HEAD[1], 3];
const NO_TIME: Timestamp = Timestamp(0);

/// When a transaction was appended, and by whom.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Stamp {
    /// By the clock of the log's leader.
    pub time: Timestamp,
    /// Who sent it.
    pub writer: Writer,
}

/// What keeps a transaction from committing under other SHACL shapes than those that it was
/// validated with.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Fence {
    /// The transaction was validated with the shapes at this index. Views reject it if a marked
    /// transaction was committed later.
    pub checked_at: LogIndex,
    /// Whether the transaction may change the shapes.
    pub is_marked: bool,
}

impl Fence {
    /// A transaction with this fence is never committed. Its verdict shows whether anything else
    /// stands against it.
    pub const NEVER: Fence = Fence { checked_at: LogIndex(u64::MAX), is_marked: false };

    /// Returns the fence of a body, or the default if it has none.
    pub fn of(body: &[u8]) -> Fence {
        Some(body)
            .filter(|body| body.starts_with(&FENCED_HEAD))
            .and_then(parts)
            .map(|(_, fence, _)| fence)
            .unwrap_or_default()
    }

    /// Whether it lets the entry at `index` pass. `marked` is the last marked transaction that was
    /// committed.
    pub fn admits(self, marked: LogIndex, index: LogIndex) -> bool {
        (marked..index).contains(&self.checked_at)
    }
}

fn parts(body: &[u8]) -> Option<(Stamp, Fence, &[u8])> {
    let (head, rest) =
        body.split_first_chunk().filter(|(head, _)| [HEAD, FENCED_HEAD].contains(head))?;
    let (time, rest) = rest.split_first_chunk()?;
    let (writer, rest) = codec::take(rest).ok()?;
    let (fence, rest) =
        if *head == HEAD { (Fence::default(), rest) } else { codec::take(rest).ok()? };
    Some((Stamp { time: Timestamp(u64::from_le_bytes(*time)), writer }, fence, rest))
}

/// The sender of a transaction.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Writer {
    /// The name in the certificate of the client.
    pub client: Name,
    /// The user for whom that client says it writes. A gateway names the token.
    pub user: Option<Name>,
}

impl fmt::Display for Writer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.user {
            Some(user) => write!(f, "{user} via {}", self.client),
            None => self.client.fmt(f),
        }
    }
}

impl Stamp {
    /// A stamp whose time the log is to set.
    pub fn untimed(writer: Writer) -> Stamp {
        Stamp { time: NO_TIME, writer }
    }

    /// The body of a transaction with this stamp before it.
    pub fn put_on(&self, body: &[u8]) -> Bytes {
        self.put_with(Fence::default(), body)
    }

    /// The same with a fence.
    pub fn put_with(&self, fence: Fence, body: &[u8]) -> Bytes {
        let (head, fence) = if fence == Fence::default() {
            (HEAD, Vec::new())
        } else {
            (FENCED_HEAD, codec::encode(&fence))
        };
        [&head[..], &self.time.0.to_le_bytes(), &codec::encode(&self.writer), &fence, body]
            .concat()
            .into()
    }

    /// The stamp of a body, and the rest. None if it has no valid stamp.
    pub fn split(body: &[u8]) -> Option<(Stamp, &[u8])> {
        parts(body).map(|(stamp, _, rest)| (stamp, rest))
    }

    /// A body without its stamp, if it has one.
    pub fn strip(body: &[u8]) -> &[u8] {
        Stamp::split(body).map_or(body, |(_, rest)| rest)
    }

    /// The time in the stamp of a body.
    pub fn time_of(body: &[u8]) -> Option<Timestamp> {
        Stamp::split(body).map(|(stamp, _)| stamp.time)
    }

    /// The same body with a time, if it has a stamp without one. Any other body stays as it is.
    pub fn with_time(body: &Bytes, time: Timestamp) -> Bytes {
        match parts(body) {
            Some((stamp, fence, rest)) if stamp.time == NO_TIME => {
                Stamp { time, ..stamp }.put_with(fence, rest)
            }
            _ => body.clone(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::command::{Builder, Command, PartBuilder};
    use crate::ids::{Epoch, LogIndex, TransactionId};

    const ID: TransactionId = TransactionId { born: LogIndex(7), random: 1 };

    fn stamp() -> Stamp {
        Stamp {
            time: Timestamp(258),
            writer: Writer { client: "g".parse().unwrap(), user: "ann".parse().ok() },
        }
    }

    fn transaction() -> Command {
        Command::Transact(Builder::new().build(Epoch(1), ID, LogIndex(7), vec![]))
    }

    #[test]
    fn a_stamped_body_is_the_same_command_in_format_3() {
        let plain = transaction().encode();
        let stamped = stamp().put_on(&plain);
        assert_eq!(
            stamped[..stamped.len() - plain.len()],
            *b"\x03\0\x02\x02\x01\0\0\0\0\0\0\x01g\x01\x03ann"
        );
        assert_eq!(Stamp::split(&stamped), Some((stamp(), &plain[..])));
        assert_eq!(
            (Command::format_of(&stamped), Command::decode(&stamped)),
            (Ok(3), Ok(transaction()))
        );

        let later =
            Stamp::with_time(&Stamp::untimed(stamp().writer).put_on(&plain), Timestamp(999));
        assert_eq!(
            (Stamp::time_of(&later), Stamp::strip(&later)),
            (Some(Timestamp(999)), &plain[..])
        );
        assert_eq!(Stamp::with_time(&plain, Timestamp(999)), plain);
        assert_eq!(Stamp::with_time(&stamped, Timestamp(999)), stamped);
    }

    /// Log nodes check who may propose an upgrade, so a stamp must not hide one.
    #[test]
    fn only_a_transaction_has_a_stamp_and_only_one() {
        let stamped = stamp().put_on(&transaction().encode());
        let part = Command::Part(PartBuilder::new().build(ID));
        for inner in [Command::Upgrade(3).encode(), part.encode(), stamped.clone(), Bytes::new()] {
            assert!(Command::decode(&stamp().put_on(&inner)).is_err(), "{inner:?}");
        }
        for length in 0..stamped.len() {
            assert!(Command::decode(&stamped[..length]).is_err(), "{length} bytes");
        }
    }
}
