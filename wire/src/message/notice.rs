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
pub struct Noticed<R, N = UnusableGeometries> {
    /// The reply.
    pub reply: R,
    /// The notice; none if there is nothing to note, or the request has not asked.
    pub notice: Option<N>,
}

impl<R: Serialize + DeserializeOwned, N: Serialize + DeserializeOwned> Noticed<R, N> {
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
    pub fn decode(bytes: &[u8]) -> Result<Noticed<R, N>, DecodeError> {
        let (reply, rest) = codec::take(bytes)?;
        Ok(Noticed { reply, notice: (!rest.is_empty()).then(|| codec::decode(rest)).transpose()? })
    }
}

/// What an update has left out.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Omissions {
    /// The values that its spatial functions could not use.
    pub unusable: Option<UnusableGeometries>,
    /// Some keys of JSON-LD that LOAD has dropped, because no context defines them.
    pub ignored_keys: Vec<String>,
}

impl Omissions {
    /// Without keys, these are the bytes of a [`Noticed`] reply. The keys follow its notice, whose
    /// count may then be 0.
    pub fn encode_after(self, reply: &impl Serialize) -> Vec<u8> {
        let nothing = || UnusableGeometries { count: 0, example: String::new() };
        match (self.unusable, &self.ignored_keys[..]) {
            (None, []) => codec::encode(reply),
            (Some(unusable), []) => codec::encode(&(reply, unusable)),
            (unusable, keys) => codec::encode(&(reply, unusable.unwrap_or_else(nothing), keys)),
        }
    }

    /// The inverse of [`Omissions::encode_after`].
    ///
    /// # Errors
    /// If the bytes are malformed.
    pub fn decode<R: DeserializeOwned>(bytes: &[u8]) -> Result<(R, Omissions), DecodeError> {
        let (reply, rest) = codec::take(bytes)?;
        if rest.is_empty() {
            return Ok((reply, Omissions::default()));
        }
        let Noticed { reply: unusable, notice: keys } = Noticed::decode(rest)?;
        let unusable = Some(unusable).filter(|own: &UnusableGeometries| own.count > 0);
        Ok((reply, Omissions { unusable, ignored_keys: keys.unwrap_or_default() }))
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
