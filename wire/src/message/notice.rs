//! The notice that a request has dropped rows, and how it travels.
//!
//! The fields of released replies never change. So if a request asks for it by an option, the
//! notice follows the fields of its last reply: the summary of a query, or the reply to an update
//! or a step. A view sends it behind a list of no rows.

use super::api::QueryReply;
use crate::codec::{self, DecodeError};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

/// So many values are counted at most.
pub const UNUSABLE_COUNT_MAX: u64 = 100_000;

/// The values that the spatial functions of a request could not use.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct UnusableGeometries {
    /// The different values, up to [`UNUSABLE_COUNT_MAX`].
    pub count: u64,
    /// The beginning of one of them, and the reason, in one line.
    pub example: String,
}

/// A reply with the notice that may follow it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Noticed<R> {
    /// The reply.
    pub reply: R,
    /// The notice; none if the request has dropped nothing, or has not asked.
    pub notice: Option<UnusableGeometries>,
}

impl<R: Serialize + DeserializeOwned> Noticed<R> {
    /// Without a notice, these are the bytes of the reply.
    pub fn encode(&self) -> Vec<u8> {
        match &self.notice {
            Some(notice) => codec::encode(&(&self.reply, notice)),
            None => codec::encode(&self.reply),
        }
    }

    /// The inverse of [`Noticed::encode`].
    ///
    /// # Errors
    /// If the bytes are malformed.
    pub fn decode(bytes: &[u8]) -> Result<Noticed<R>, DecodeError> {
        let (reply, rest) = codec::take(bytes)?;
        Ok(Noticed { reply, notice: (!rest.is_empty()).then(|| codec::decode(rest)).transpose()? })
    }
}

impl UnusableGeometries {
    /// The variant and the length of a list of no rows.
    const NO_ROWS: [u8; 2] = [1, 0];

    /// As a view sends it, in the place of rows.
    pub fn into_rows(self) -> Vec<u8> {
        Noticed { reply: QueryReply::Rows(Vec::new()), notice: Some(self) }.encode()
    }

    /// The notice in some encoded rows of a view; none if they are rows.
    ///
    /// # Errors
    /// If the notice is malformed.
    pub fn in_rows(rows: &[u8]) -> Result<Option<UnusableGeometries>, DecodeError> {
        rows.strip_prefix(&Self::NO_ROWS)
            .filter(|rest| !rest.is_empty())
            .map(codec::decode)
            .transpose()
    }
}
