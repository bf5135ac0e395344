//! What an error can say beyond its code: that a node has panicked, that an update has written
//! nothing, or that a cluster is fenced.
//!
//! Each test also looks at the code, because a caller that changes the code of an error takes back
//! what the problem has promised.

use crate::previous_release::{FENCED, HANDLER, PANICKED, UNWRITTEN};
use crate::{CallError, Code, Problem};
use std::sync::atomic::{AtomicBool, Ordering};

impl CallError {
    /// The refusal of a write by a cluster that has a successor.
    pub fn fenced(why: impl std::fmt::Display) -> CallError {
        CallError::never(Code::Unsupported, format!("{FENCED}, because {why}"))
            .with_problem(Problem::Fenced)
    }

    /// Whether the error is [`CallError::fenced`]. An earlier attempt at the same write may have
    /// come before the fence.
    pub fn is_fenced(&self) -> bool {
        self.code == Code::Unsupported && self.is(&Problem::Fenced)
    }

    /// The error of a handler that has panicked. Another node has other files, and may succeed.
    pub fn panicked(call: impl std::fmt::Display) -> CallError {
        CallError::elsewhere(Code::Internal, format!("{HANDLER}{call}{PANICKED}"))
            .with_problem(Problem::Panicked)
    }

    /// Whether a node has panicked under the call.
    pub fn is_panic(&self) -> bool {
        self.code == Code::Internal
            && matches!(
                self.problem,
                Some(Problem::Panicked | Problem::Unwritten { has_panicked: true })
            )
    }

    /// Whether the request was given up after its second panic.
    pub fn is_repeated_panic(&self) -> bool {
        self.is_panic() && !self.is_retryable()
    }

    /// Adds that a panic or a timeout has ended an update before its api node sent a change to the
    /// log.
    pub fn unwritten(self) -> CallError {
        let problem = Some(Problem::Unwritten { has_panicked: self.is_panic() });
        CallError { message: self.message + UNWRITTEN, problem, ..self }
    }

    /// Whether the error is [`CallError::unwritten`].
    pub fn is_unwritten(&self) -> bool {
        matches!(self.code, Code::Internal | Code::Deadline)
            && matches!(self.problem, Some(Problem::Unwritten { .. }))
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
        CallError::never(Code::Internal, message).with_problem(Problem::Panicked)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_second_panic_ends_a_request() {
        let panics = Panics::default();
        let other = CallError::elsewhere(Code::Internal, "the handler of this IRI panicked");
        let reworded = CallError { message: "other words".into(), ..CallError::panicked("a call") };
        for error in [other.clone(), reworded, other] {
            assert_eq!(panics.count(error.clone()), error);
        }

        let last = panics.count(CallError::panicked("ViewEvaluate"));
        assert!(last.is_repeated_panic());
        assert_eq!(panics.count(last.clone()), last);
    }

    #[test]
    fn a_panic_before_a_write_is_still_a_panic() {
        let error = CallError::panicked("an update").unwritten();
        assert!(error.is_panic() && error.is_unwritten());

        let late = CallError::elsewhere(Code::Deadline, "late").unwritten();
        assert!(!late.is_panic() && late.is_unwritten());
    }
}
