//! Lets a client know that an update has failed before it wrote anything.
//!
//! After a timeout or a panic, a client must otherwise assume that its update may be committed.

use beam_wire::env::Env;
use beam_wire::{CallError, Code};
use futures::FutureExt;
use futures::future::BoxFuture;
use std::panic::AssertUnwindSafe;
use tokio::time::Instant;

/// Runs a step of an update of which the log has nothing that can commit. `until` must leave time for the reply.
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
