//! What an error can say beyond its code: that a node has panicked, that an update has written
//! nothing, or that a cluster is fenced.
//!
//! These are words in the message, because a node of an earlier release can decode neither a new
//! code nor a new field.

use crate::{CallError, Code};
use std::sync::atomic::{AtomicBool, Ordering};

const HANDLER: &str = "the handler of ";
const PANICKED: &str = " panicked";
const UNWRITTEN: &str = " before it wrote anything";
const FENCED: &str = "this cluster is fenced, and refuses writes";

/// Methods of [`CallError`] that are not part of the SDK.
#[easy_ext::ext(CallErrorInternals)]
pub impl CallError {
    /// The refusal of a write by a cluster that has a successor.
    fn fenced(why: impl std::fmt::Display) -> CallError {
        CallError::never(Code::Unsupported, format!("{FENCED}, because {why}"))
    }

    /// Whether the error is [`CallError::fenced`]. An earlier attempt at the same write may have
    /// come before the fence.
    fn is_fenced(&self) -> bool {
        self.code == Code::Unsupported && self.message.starts_with(FENCED)
    }

    /// The error of a handler that has panicked. Another node has other files, and may succeed.
    fn panicked(call: impl std::fmt::Display) -> CallError {
        CallError::elsewhere(Code::Internal, format!("{HANDLER}{call}{PANICKED}"))
    }

    /// Whether a node has panicked under the call.
    fn is_panic(&self) -> bool {
        self.code == Code::Internal
            && self.message.contains(HANDLER)
            && self.message.contains(PANICKED)
    }

    /// Whether the request was given up after its second panic.
    fn is_repeated_panic(&self) -> bool {
        self.is_panic() && !self.is_retryable()
    }

    /// Adds that a panic or a timeout has ended an update before its api node sent a change to the
    /// log.
    fn unwritten(self) -> CallError {
        CallError { message: self.message + UNWRITTEN, ..self }
    }

    /// Whether the error is [`CallError::unwritten`].
    fn is_unwritten(&self) -> bool {
        matches!(self.code, Code::Internal | Code::Deadline) && self.message.ends_with(UNWRITTEN)
    }
}

/// Counts the panics under one request. One may be the fault of a node, but a second one is that of
/// the request.
#[derive(Debug, Default)]
pub struct Panics {
    has_panicked: AtomicBool,
}

impl Panics {
    /// Takes the error of an attempt. Returns a permanent error for the second panic, and else the
    /// same error.
    pub fn count(&self, error: CallError) -> CallError {
        let is_new_panic = error.is_panic() && error.is_retryable();
        if !is_new_panic || !self.has_panicked.swap(true, Ordering::Relaxed) {
            return error;
        }
        let message = format!(
            "the request panicked twice, so it is not tried again: {error}. That is a bug in \
             Beam. The log output of the nodes names its place, and another wording of the \
             request may avoid it"
        );
        CallError::never(Code::Internal, message)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_second_panic_ends_a_request() {
        let panics = Panics::default();
        let other = CallError::elsewhere(Code::Internal, "the view found 1 of 2");
        let of_earlier_release =
            CallError::elsewhere(Code::Internal, "the handler of ViewNext panicked");
        for error in [other.clone(), of_earlier_release, other] {
            assert_eq!(panics.count(error.clone()), error);
        }

        let last = panics.count(CallError::panicked("ViewQuery"));
        assert!(last.is_repeated_panic());
        assert_eq!(panics.count(last.clone()), last);
    }
}
