//! The limit of the text of a query or an update. Only requests with such a text may be larger than
//! a usual frame.

use crate::codec;
use crate::error::{CallError, Code};
use crate::message::Kind;
use crate::message::open::Opened;

/// The maximum size of a query or an update, in bytes: 16 MiB of data, and what is around it.
pub const TEXT_BYTES_MAX: usize = 17 << 20;

/// A query or an update exceeds [`TEXT_BYTES_MAX`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "the text exceeds the limit of {} MiB: split it, or use `beam load` for data",
    TEXT_BYTES_MAX >> 20
)]
pub struct TextTooLong;

impl TextTooLong {
    /// Checks the size of a text, in bytes.
    ///
    /// # Errors
    /// If it exceeds the limit.
    pub fn check(bytes: usize) -> Result<(), TextTooLong> {
        if bytes > TEXT_BYTES_MAX { Err(TextTooLong) } else { Ok(()) }
    }
}

impl From<TextTooLong> for CallError {
    fn from(error: TextTooLong) -> CallError {
        CallError::never(Code::TooLarge, error.to_string())
    }
}

/// The size of the text in an encoded request, in bytes; 0 if it has none. The text is at the
/// beginning of its request.
pub(crate) fn text_bytes(kind: Option<Kind>, request: &[u8]) -> usize {
    use Kind::*;
    match kind {
        Some(ApiModify) => codec::take_borrowed::<&[u8]>(request).map_or(0, |(text, _)| text.len()),
        Some(ApiEvaluate | ApiPlan) => match codec::take_borrowed::<LongBody<'_>>(request) {
            Ok((LongBody::Sparql(text) | LongBody::Validate(text), _)) => text.len(),
            Err(_) => 0,
        },
        Some(ApiStep) => match codec::take_borrowed::<(Opened, Option<&[u8]>)>(request) {
            Ok(((_, Some(text)), _)) => text.len(),
            _ => 0,
        },
        _ => 0,
    }
}

/// The beginning of a [`QueryBody`](crate::message::request::QueryBody) that may be long.
#[derive(serde::Deserialize)]
enum LongBody<'a> {
    Sparql(&'a [u8]),
    Validate(&'a [u8]),
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::message::Call;
    use crate::message::request::{ApiEvaluate, ApiModify, QueryBody, Validation};
    use crate::{LogIndex, Position, TransactionId};

    fn found<C: Call>(request: C) -> usize {
        text_bytes(Some(C::KIND), &codec::encode(&request))
    }

    #[test]
    fn the_text_is_found_in_every_request_that_has_one() {
        let (sparql, position) = (|| " ".repeat(300), Position::Latest);
        let id = TransactionId { born: LogIndex(1), random: 2 };
        assert_eq!(found(ApiModify { sparql: sparql(), id, options: Default::default() }), 300);
        let validation = QueryBody::Validate(Validation { shapes: sparql().into(), graph: None });
        for body in [QueryBody::Sparql(sparql()), validation, QueryBody::CheckAxioms] {
            assert_eq!(
                body.content().len(),
                found(ApiEvaluate { body, position, options: Default::default() })
            );
        }
        assert_eq!(text_bytes(Some(Kind::ApiTransact), &codec::encode(&sparql())), 0);
    }
}
