//! The threads that run the tasks of a process. `TOKIO_WORKER_THREADS` overrides their number.

use beam_wire::Role;
use std::num::NonZero;
use std::time::Duration;
use tokio::runtime::{Builder, Runtime};

/// How long a process whose nodes have stopped waits for its threads. One that runs a hung query
/// never ends.
const THREADS_END_WITHIN: Duration = Duration::from_secs(5);

/// What a process does.
#[derive(Clone, Copy)]
pub enum Process<'a> {
    Command,
    Gateway,
    Node(&'a [Role]),
}

impl Process<'_> {
    pub fn runtime(self) -> anyhow::Result<Runtime> {
        let mut builder = Builder::new_multi_thread();
        if std::env::var_os("TOKIO_WORKER_THREADS").is_none() {
            builder.worker_threads(
                self.workers(std::thread::available_parallelism().map_or(1, NonZero::get)),
            );
        }
        Ok(builder.enable_all().thread_stack_size(beam_engine::STACK_BYTES).build()?)
    }

    /// Runs nodes until they have stopped.
    pub fn serve(self, nodes: impl Future<Output = anyhow::Result<()>>) -> anyhow::Result<()> {
        let runtime = self.runtime()?;
        let outcome = runtime.block_on(nodes);
        runtime.shutdown_timeout(THREADS_END_WITHIN);
        outcome
    }

    fn workers(self, cores: usize) -> usize {
        match self {
            // The steps of an append follow one another, so few threads pass them on faster. The
            // other cores are for the disk.
            Process::Node([Role::Log]) => cores.div_ceil(2),
            // Joins at an api node must not keep a log node from sending its heartbeats.
            Process::Node(roles) if roles.contains(&Role::Log) => cores,
            Process::Node([Role::Api]) | Process::Command => cores,
            // Reading, applying and parsing uploads have threads of their own. On two cores, waking
            // a second worker costs more than a small query gains by it.
            Process::Node(_) | Process::Gateway => (cores - 1).max(1),
        }
    }
}

/// The runtime of a command.
pub fn runtime() -> anyhow::Result<Runtime> {
    Process::Command.runtime()
}

#[cfg(test)]
mod tests {
    use super::*;
    use Role::{Api, Log, View};

    #[test]
    fn processes_with_other_threads_leave_cores_for_them() {
        let workers = |process: Process<'_>| [1, 2, 16].map(|cores| process.workers(cores));
        assert_eq!(workers(Process::Node(&[Log])), [1, 1, 8]);
        assert_eq!(
            [Process::Node(&[View]), Process::Node(&[View, Api]), Process::Gateway].map(workers),
            [[1, 1, 15]; 3]
        );
        assert_eq!(
            [Process::Node(&[Api]), Process::Node(&[Log, Api]), Process::Command].map(workers),
            [[1, 2, 16]; 3]
        );
    }
}
