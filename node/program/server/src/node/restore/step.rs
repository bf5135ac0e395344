//! One step of a restore, that of the log or that of the view: its attempts, and what the node
//! reports meanwhile.

use super::{PAUSE, may_pass};
use crate::node::start::Start;
use beam_backup::continuous::ContinuousError;
use beam_backup::restore::Progress;
use beam_control::health::{Restoring, restore_progress};
use beam_wire::Role;
use beam_wire::env::Watched;
use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;

/// A step that ends within this time prints no progress.
const FIRST_REPORT_AFTER: Duration = Duration::from_secs(2);
/// How often a step prints its progress.
const REPORT_EVERY: Duration = Duration::from_secs(5);

/// A step that is under way.
pub struct RestoreStep {
    role: Role,
    pub progress: Progress,
    /// Why the last attempt has failed, and the progress at that time. The reason holds until the
    /// progress changes.
    failure: Watched<Option<(String, (u64, u64))>>,
}

impl RestoreStep {
    /// From now on, the node reports this step in its status and its metrics.
    pub fn begin(start: &Start, role: Role) -> Arc<RestoreStep> {
        let step = Arc::new(RestoreStep {
            role,
            progress: Progress::default(),
            failure: Watched::default(),
        });
        start.roles.start(|running| running.restore = Some(step.clone()));
        step
    }

    /// The node reports no step any more.
    pub fn end(start: &Start) {
        start.roles.start(|running| running.restore = None);
    }

    /// Repeats an attempt while it fails for a reason that may pass, and prints the progress
    /// meanwhile.
    pub async fn run<F>(
        &self,
        start: &Start,
        attempt: impl Fn() -> F,
    ) -> Result<(), ContinuousError>
    where
        F: Future<Output = Result<(), ContinuousError>>,
    {
        let attempts = async {
            let mut pause = PAUSE;
            loop {
                match Box::pin(attempt()).await {
                    Err(error) if may_pass(&error) => {
                        self.failure.update(|failure| {
                            *failure = Some((error.to_string(), self.progress.bytes()))
                        });
                    }
                    outcome => return outcome,
                }
                start.env.sleep(pause.pause()).await;
            }
        };
        tokio::select! { biased;
            outcome = attempts => outcome,
            never = self.print_progress(start) => match never {},
        }
    }

    pub fn state(&self) -> Restoring {
        let (done_bytes, total_bytes) = self.progress.bytes();
        let failure = self
            .failure
            .read(Clone::clone)
            .filter(|(_, bytes)| *bytes == (done_bytes, total_bytes));
        Restoring {
            role: self.role,
            done_bytes,
            total_bytes,
            obstacle: failure.map(|(why, _)| why),
        }
    }

    async fn print_progress(&self, start: &Start) -> Infallible {
        start.env.sleep(FIRST_REPORT_AFTER).await;
        loop {
            let progress = restore_progress(&self.state());
            tracing::info!(target: "beam::process", "{} is {progress}", start.node.name);
            start.env.sleep(REPORT_EVERY).await;
        }
    }
}
