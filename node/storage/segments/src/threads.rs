//! How writing a file is spread over cores.
//!
//! Work goes in *rounds*: some tasks run on idle cores, and then the writer appends their results
//! in order. So the bytes of a file do not depend on the cores, and a writer holds only one round
//! in memory.

use beam_cores::Cores;

/// More tasks in a round would take much memory, and the writer's own part would not let them gain
/// anything.
const ROUND_TASKS_MAX: usize = 32;

/// Who writes a file. By default, only the calling thread does.
#[derive(Clone, Debug)]
pub struct Threads {
    /// The cores that may help.
    pub cores: Cores,
    /// About how many rows or terms one task takes.
    pub task_rows: usize,
}

impl Default for Threads {
    fn default() -> Threads {
        Threads { cores: Cores::default(), task_rows: 16_384 }
    }
}

impl Threads {
    /// Each core gets several tasks of a round, because they differ in length.
    pub(crate) fn round_tasks(&self) -> usize {
        (4 * self.cores.count()).min(ROUND_TASKS_MAX)
    }
}
