//! Translates between today's calls and those of version 0.1.0, which had a new kind for each new
//! field.
//!
//! `send` turns a request into one that its peer supports, and `receive` turns the request of such
//! a peer into today's. Both translate the replies back, and leave five calls of later versions to
//! `variants`. No other code makes or serves a kind that has been replaced.

mod receive;
mod send;
mod template;
#[cfg(test)]
mod tests;
mod variants;

pub(crate) use receive::to_current;
pub use send::runs_whole_queries;
pub(crate) use send::to_supported;
pub use template::{axioms_text, validation_text};
pub use variants::packs_checkpoints;

use crate::codec::{self, DecodeError};
use crate::message::Call;
use crate::message::tagged::Encoded;
use bytes::Bytes;
use serde::Serialize;

/// Turns one encoded reply into those that the caller expects.
pub(crate) type TranslateReply =
    Box<dyn FnMut(&[u8]) -> Result<Vec<Bytes>, DecodeError> + Send + Sync>;

/// The request that is served in place of another one.
pub(crate) struct Translated {
    pub request: Encoded,
    /// The translation of the replies; none if both calls have the same replies.
    pub replies: Option<TranslateReply>,
}

impl Translated {
    fn to<C: Call>(request: C) -> Translated {
        Translated { request: Encoded::of(&request), replies: None }
    }

    fn with_replies<C: Call, R: IntoIterator<Item: Serialize>>(
        request: C,
        mut translate: impl FnMut(C::Reply) -> R + Send + Sync + 'static,
    ) -> Translated {
        let replies = move |bytes: &[u8]| {
            let replies = translate(codec::decode(bytes)?);
            Ok(replies.into_iter().map(|reply| codec::encode(&reply).into()).collect())
        };
        Translated { request: Encoded::of(&request), replies: Some(Box::new(replies)) }
    }
}
