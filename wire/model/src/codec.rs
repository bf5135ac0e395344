//! Encoding with postcard. Decoding rejects trailing bytes.

use bytes::BytesMut;
use postcard::ser_flavors::Flavor;
use postcard::{DeserializerError, UnexpectedEnd};
use serde::{Deserialize, Serialize, de::DeserializeOwned};
use std::convert::Infallible;

/// The bytes are not a valid message of the expected type.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum DecodeError {
    /// The bytes are truncated, or have a value that is invalid for the type.
    #[error("malformed {what}: {why}")]
    Malformed {
        /// The type that was expected.
        what: &'static str,
        /// The error of the decoder.
        why: String,
    },
    /// The message is complete, but more bytes follow.
    #[error("malformed {what}: {count} trailing bytes")]
    Trailing {
        /// The type that was expected.
        what: &'static str,
        /// The number of trailing bytes.
        count: usize,
    },
}

/// Encodes a message.
pub fn encode<M: Serialize>(message: &M) -> Vec<u8> {
    // Only a `Serialize` of our own that fails, or a sequence of unknown length, can fail here.
    postcard::to_vec(message).expect("our messages serialize")
}

/// Encodes a message, and appends it to `into`.
pub fn append<M: Serialize + ?Sized>(message: &M, into: &mut BytesMut) {
    postcard::serialize_with_flavor(message, Appender(into)).expect("our messages serialize");
}

/// The output of postcard. Its own adapter for `Extend` copies byte by byte, which is slow.
struct Appender<'a>(&'a mut BytesMut);

impl Flavor for Appender<'_> {
    type Output = ();
    type PushError = Infallible;
    type FinalizeError = Infallible;

    #[inline]
    fn try_push(&mut self, byte: u8) -> Result<(), Infallible> {
        self.0.extend_from_slice(&[byte]);
        Ok(())
    }

    #[inline]
    fn try_extend(&mut self, bytes: &[u8]) -> Result<(), Infallible> {
        // Most numbers are this short, and a copy of unknown length is a call.
        match *bytes {
            [a] => self.0.extend_from_slice(&[a]),
            [a, b] => self.0.extend_from_slice(&[a, b]),
            [a, b, c] => self.0.extend_from_slice(&[a, b, c]),
            _ => self.0.extend_from_slice(bytes),
        }
        Ok(())
    }

    fn finalize(self) -> Result<(), Infallible> {
        Ok(())
    }
}

/// Decodes one message.
///
/// # Errors
/// If the bytes are malformed, or more follow the message.
pub fn decode<M: DeserializeOwned>(bytes: &[u8]) -> Result<M, DecodeError> {
    let (message, rest) = take(bytes)?;
    if rest.is_empty() {
        Ok(message)
    } else {
        Err(DecodeError::Trailing { what: short_name::<M>(), count: rest.len() })
    }
}

/// Decodes one message from the start of `bytes`, and returns it with the remaining bytes.
///
/// # Errors
/// If the bytes are malformed.
pub fn take<M: DeserializeOwned>(bytes: &[u8]) -> Result<(M, &[u8]), DecodeError> {
    take_borrowed(bytes)
}

/// As [`take`], for messages that borrow from `bytes`.
///
/// # Errors
/// If the bytes are malformed.
pub fn take_borrowed<'a, M: Deserialize<'a>>(
    bytes: &'a [u8],
) -> Result<(M, &'a [u8]), DecodeError> {
    postcard::take_from_bytes(bytes).map_err(|e| DecodeError::Malformed {
        what: short_name::<M>(),
        why: describe(&e).to_owned(),
    })
}

/// The errors of postcard print only the names of their variants.
fn describe(error: &DeserializerError<UnexpectedEnd, Infallible>) -> &'static str {
    use postcard::DecodeError::{BadUtf8, BadVarint, Pop};
    match error {
        DeserializerError::Decode(Pop(_)) => "the bytes end too early",
        DeserializerError::Decode(BadVarint) => "a number is too large for its field",
        DeserializerError::Decode(BadUtf8) => "a text is not UTF-8",
        _ => "a field has an unknown or invalid value",
    }
}

fn short_name<M>() -> &'static str {
    let name = std::any::type_name::<M>();
    name.rsplit("::").next().unwrap_or(name)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ids::LogIndex;

    #[test]
    fn truncated_and_trailing_bytes_are_rejected() {
        let bytes = encode(&LogIndex(300));
        assert_eq!(decode::<LogIndex>(&bytes), Ok(LogIndex(300)));
        assert_eq!(
            decode::<LogIndex>(&bytes[..1]).unwrap_err().to_string(),
            "malformed LogIndex: the bytes end too early"
        );
        let longer = [bytes.as_slice(), &[0]].concat();
        assert_eq!(
            decode::<LogIndex>(&longer),
            Err(DecodeError::Trailing { what: "LogIndex", count: 1 })
        );
    }

    #[test]
    fn a_huge_length_is_rejected_before_allocation() {
        let mut bytes = encode(&u64::MAX);
        bytes.push(0);
        assert!(matches!(decode::<Vec<u8>>(&bytes), Err(DecodeError::Malformed { .. })));
    }
}
