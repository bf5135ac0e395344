//! The entry that frees the parts of a transaction which will not be committed.
//!
//! Unlike a commit, it does not use up the id. So a writer that was only slow is refused with
//! [`PartMissing`](super::Rejection::PartMissing), and can send its transaction again. Like an
//! [erasure](super::ERASURE), the entry is no [`Command`](super::Command), and its verdict is
//! `Malformed`: readers of the log that look for changes pass over it.

use crate::codec;
use crate::database::bare;
use crate::ids::{LogIndex, TransactionId};
use bytes::Bytes;
use serde::{Deserialize, Serialize};

/// From this format on, views carry out a [`Release`], and the drop of a database frees its parts.
pub const RELEASE_FORMAT: u16 = 5;

/// In the place where other bodies name their compression, it has a 254.
const HEAD: [u8; 3] = [RELEASE_FORMAT.to_le_bytes()[0], RELEASE_FORMAT.to_le_bytes()[1], 254];

/// Frees the parts of a transaction that will not be committed. The envelope of the entry names the
/// database.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Release {
    /// The transaction.
    pub id: TransactionId,
    /// Later parts stay. They are those of another attempt with the same id.
    pub up_to: LogIndex,
}

impl Release {
    /// Decodes a release, or returns none if the body is not one.
    pub fn of(body: &[u8]) -> Option<Release> {
        codec::decode(bare(body).strip_prefix(&HEAD)?).ok()
    }

    /// Returns the body of the release, without a stamp and an envelope.
    pub fn body(self) -> Bytes {
        [&HEAD[..], &codec::encode(&self)].concat().into()
    }
}
