//! Lets a client know that an update has failed before it wrote anything.
//!
//! After a timeout or a panic, a client must otherwise assume that its update may be committed.

use beam_wire::env::Env;
use beam_wire::{CallError, Code};
use futures::FutureExt;
use futures::future::BoxFuture;
use std::panic::AssertUnwindSafe;
use std::time::Duration;
use tokio::time::Instant;

/// The time that a step leaves for the reply: a round trip around the world, and a busy node's pause.
const REPLY_WITHIN: Duration = Duration::from_millis(500);

/// When a step that begins now is given up. It gets at least nine tenths of the time that is left.
pub(crate) fn end_of_step(env: &Env, deadline: Instant) -> Instant {
    deadline - REPLY_WITHIN.min(deadline.saturating_duration_since(env.now()) / 10)
}

/// Runs a step of an update of which the log has nothing that can commit. `until` is from [`end_of_step`].
pub(crate) async fn before_writing<T>(
    env: &Env,
    until: Instant,
    step: BoxFuture<'_, Result<T, CallError>>,
) -> Result<T, CallError> {
    let outcome = match env.timeout_at(until, AssertUnwindSafe(step).catch_unwind()).await {
        Ok(Ok(outcome)) => outcome,
        Ok(Err(panic)) => {
            env.tasks().caught("the handler of an update", &*panic);
            Err(CallError::panicked("an update"))
        }
        Err(_) => Err(CallError::elsewhere(Code::Deadline, "the update reached its time limit")),
    };
    outcome.map_err(|error| {
        let leaves_doubt = error.code == Code::Deadline || (error.is_panic() && error.is_retryable());
        if leaves_doubt { error.unwritten() } else { error }
    })
}
