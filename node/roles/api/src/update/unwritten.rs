//! Lets a client know that an update has failed before it wrote anything.
//!
//! After a timeout or a panic, a client must otherwise assume that its update may be committed.

use beam_wire::env::Env;
use beam_wire::{CallError, Code, Problem};
use futures::FutureExt;
use futures::future::BoxFuture;
use std::panic::AssertUnwindSafe;
use std::time::Duration;
use tokio::time::Instant;

/// The time that a step leaves for the reply: a round trip around the world, and a busy node's
/// pause.
const REPLY_WITHIN: Duration = Duration::from_millis(500);

/// The deadline of a step that begins now, which leaves time for the reply. The step gets at least
/// nine tenths of the time that is left.
pub(crate) fn end_of_step(env: &Env, deadline: Instant) -> Instant {
    deadline - REPLY_WITHIN.min(deadline.saturating_duration_since(env.now()) / 10)
}

/// Runs a step of an update that has appended nothing which can commit, and marks a timeout or a
/// panic as unwritten. `until` is from [`end_of_step`].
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
        let leaves_doubt =
            error.code == Code::Deadline || (error.is_panic() && error.is_retryable());
        // Such a step appends only parts, which change nothing without their commit.
        let message = match &error.problem {
            Some(Problem::AppendTimedOut(timeout)) => {
                timeout.explain("the update timed out at the log")
            }
            _ => error.message.clone(),
        };
        if leaves_doubt { CallError { message, ..error }.unwritten() } else { error }
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use beam_remote::log::APPEND_TIMED_OUT;
    use beam_wire::env::sim::SimWorld;

    #[test]
    fn a_part_that_times_out_is_not_said_to_commit() {
        let error = SimWorld::run(1, |world| async move {
            let env = world.env("api");
            let timed_out = CallError::elsewhere(Code::Deadline, APPEND_TIMED_OUT)
                .with_problem(Problem::AppendTimedOut(Box::default()));
            let step = async { Err::<(), _>(timed_out) };
            before_writing(&env, env.now() + Duration::from_secs(1), Box::pin(step))
                .await
                .unwrap_err()
        });
        assert_eq!(error.message, "the update timed out at the log before it wrote anything");
        assert!(error.is_unwritten());
    }
}
