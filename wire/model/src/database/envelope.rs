//! The envelope of an entry: which database its command is for.
//!
//! ```text
//!  +----------------+--------+----+----------+---------------------------+
//!  | stamp, if any  | format | 04 | envelope | the body of the command   |
//!  |                | 04 00  |    | postcard |                           |
//!  +----------------+--------+----+----------+---------------------------+
//! ```
//!
//! An entry without one is for the database `default`. Only api nodes put an envelope on a
//! transaction, and they refuse a client's body that has one.

use super::{DATABASES_FORMAT, DatabaseId, DatabaseName};
use crate::codec;
use crate::command::{Command, ERASURE, Fence, Stamp};
use bytes::Bytes;
use serde::{Deserialize, Serialize};

/// In the place where other bodies name their compression, it has a 4.
const HEAD: [u8; 3] = [DATABASES_FORMAT.to_le_bytes()[0], DATABASES_FORMAT.to_le_bytes()[1], 4];

/// What an entry does with a database. If the catalog does not allow that, its verdict is
/// [`Fenced`](crate::command::Rejection::Fenced).
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Envelope {
    /// The transaction, or its part, writes to this database.
    In(DatabaseId),
    /// Creates a database. The command is a transaction that writes nothing: it has the id and the
    /// epoch.
    Create(DatabaseId, DatabaseName),
    /// Deletes all facts of a database, and frees its name. The command is as that of `Create`, and
    /// its fence is marked.
    Drop(DatabaseId),
}

impl Envelope {
    /// The envelope of a body, which may have a stamp. A body without one is [`Envelope::In`] the
    /// database `default`.
    pub fn of(body: &[u8]) -> Envelope {
        split(Stamp::strip(body))
            .map_or(Envelope::In(DatabaseId::DEFAULT), |(envelope, _)| envelope)
    }

    /// Whether a body has an envelope.
    pub fn is_on(body: &[u8]) -> bool {
        Stamp::strip(body).starts_with(&HEAD)
    }

    /// The database that it is about.
    pub fn database(&self) -> DatabaseId {
        match self {
            Envelope::In(id) | Envelope::Create(id, _) | Envelope::Drop(id) => *id,
        }
    }

    /// A body in this envelope. The stamp is put on afterwards. A write to `default` stays as it
    /// is.
    pub fn put_on(&self, body: &Bytes) -> Bytes {
        if *self == Envelope::In(DatabaseId::DEFAULT) { body.clone() } else { self.before(body) }
    }

    fn before(&self, body: &[u8]) -> Bytes {
        [&HEAD[..], &codec::encode(self), body].concat().into()
    }

    /// Whether the envelope of a body, if it has one, may hold its command.
    pub(crate) fn fits(body: &[u8], command: &Command) -> bool {
        let Some((envelope, _)) = split(Stamp::strip(body)) else { return true };
        let is_empty =
            matches!(command, Command::Transact(it) if it.terms.is_empty() && it.reads.is_empty());
        match envelope {
            Envelope::In(_) => {
                matches!(
                    command,
                    Command::Transact(_) | Command::Bulk(_) | Command::Part(_) | Command::Piece(_)
                )
            }
            Envelope::Create(id, _) => is_empty && !id.is_default(),
            Envelope::Drop(id) => is_empty && !id.is_default() && Fence::of(body).is_marked,
        }
    }
}

fn split(unstamped: &[u8]) -> Option<(Envelope, &[u8])> {
    codec::take(unstamped.strip_prefix(&HEAD)?).ok()
}

/// A body without its stamp and its envelope.
pub fn bare(body: &[u8]) -> &[u8] {
    let unstamped = Stamp::strip(body);
    split(unstamped).map_or(unstamped, |(_, rest)| rest)
}

/// An entry that makes views give up a history: see [`ERASURE`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Erasure {
    /// The history of all databases.
    All,
    /// The history of one database, which may be dropped. It needs [`DATABASES_FORMAT`].
    Only(DatabaseId),
}

impl Erasure {
    /// Decodes an erasure, or returns none if the body is not one.
    pub fn of(body: &[u8]) -> Option<Erasure> {
        match split(body) {
            Some((Envelope::In(id), ERASURE)) => Some(Erasure::Only(id)),
            _ => (body == ERASURE).then_some(Erasure::All),
        }
    }

    /// The body of its entry.
    pub fn body(self) -> Bytes {
        match self {
            Erasure::All => ERASURE.into(),
            Erasure::Only(id) => Envelope::In(id).before(ERASURE),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::command::{Builder, Writer};
    use crate::ids::{Epoch, LogIndex, TransactionId};

    const SHOP: DatabaseId = DatabaseId(300);

    fn transaction() -> Command {
        let id = TransactionId { born: LogIndex(7), random: 1 };
        Command::Transact(Builder::new().build(Epoch(1), id, LogIndex(7), vec![]))
    }

    fn stamped(body: &[u8], is_marked: bool) -> Bytes {
        let stamp = Stamp::untimed(Writer { client: "g".parse().unwrap(), user: None });
        stamp.put_with(Fence { checked_at: LogIndex(7), is_marked }, body)
    }

    #[test]
    fn an_envelope_stands_between_stamp_and_command() {
        let plain = transaction().encode();
        let wrapped = Envelope::In(SHOP).put_on(&plain);
        assert_eq!(wrapped[..wrapped.len() - plain.len()], *b"\x04\0\x04\0\xac\x02");
        for body in [&wrapped, &stamped(&wrapped, false)] {
            assert_eq!((Envelope::of(body), bare(body)), (Envelope::In(SHOP), &plain[..]));
            assert_eq!(Command::decode(body), Ok(transaction()));
        }
        assert_eq!(Envelope::In(DatabaseId::DEFAULT).put_on(&plain), plain);
    }

    /// Log nodes check who may propose an upgrade, so an envelope must not hide one.
    #[test]
    fn an_envelope_holds_only_what_fits_it() {
        let plain = transaction().encode();
        let wrapped = Envelope::In(SHOP).put_on(&plain);
        for inner in [Command::Upgrade(4).encode(), wrapped, stamped(&plain, false), Bytes::new()] {
            assert!(Command::decode(&Envelope::In(SHOP).put_on(&inner)).is_err(), "{inner:?}");
        }

        let drop = |id, is_marked| {
            Command::decode(&stamped(&Envelope::Drop(id).put_on(&plain), is_marked)).is_ok()
        };
        assert_eq!(
            [drop(SHOP, true), drop(SHOP, false), drop(DatabaseId::DEFAULT, true)],
            [true, false, false]
        );
    }

    #[test]
    fn an_erasure_names_its_database_even_if_that_is_the_default() {
        for erasure in [Erasure::All, Erasure::Only(SHOP), Erasure::Only(DatabaseId::DEFAULT)] {
            assert_eq!(Erasure::of(&erasure.body()), Some(erasure));
            assert!(Command::decode(&erasure.body()).is_err());
        }
        assert_eq!(Erasure::of(&stamped(ERASURE, false)), None);
    }
}
