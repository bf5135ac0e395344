//! The storage engine while a store is open.

use fjall::config::{BlockSizePolicy, CompressionPolicy, FilterPolicy, PinningPolicy, RestartIntervalPolicy};
use fjall::{CompressionType, Database, KeyspaceCreateOptions};
use std::ops::Deref;
use tokio::runtime::{Handle, RuntimeFlavor};
use tokio::task::block_in_place;

/// The open engine of one store.
pub(super) struct Engine<D = Database>(Option<D>);

impl<D> Engine<D> {
    pub fn new(db: D) -> Self {
        Engine(Some(db))
    }
}

impl<D> Deref for Engine<D> {
    type Target = D;

    fn deref(&self) -> &D {
        self.0.as_ref().expect("it is open until it is dropped")
    }
}

/// Closing waits for a compaction that is under way: 15 s after 1.2 GB were written. The last user of a store is often a task, whose
/// thread has other tasks to run.
impl<D> Drop for Engine<D> {
    fn drop(&mut self) {
        let db = self.0.take();
        match Handle::try_current().map(|runtime| runtime.runtime_flavor()) {
            Ok(RuntimeFlavor::MultiThread) => block_in_place(|| drop(db)),
            _ => drop(db),
        }
    }
}

/// The options of a keyspace of facts. It needs a `filter` if single keys are looked up.
pub(super) fn keyspace_options(memtable_bytes: u64, block_bytes: u32, filter: bool) -> KeyspaceCreateOptions {
    let options = KeyspaceCreateOptions::default()
        .max_memtable_size(memtable_bytes)
        .data_block_size_policy(BlockSizePolicy::all(block_bytes))
        // A look-up reads on from the last full key before it. Compared with an interval of 16, this takes a sixth less time,
        // for 3 % more bytes.
        .data_block_restart_interval_policy(RestartIntervalPolicy::all(4))
        .data_block_compression_policy(CompressionPolicy::all(CompressionType::Lz4));
    match filter {
        // Applying mostly asks for facts that do not exist: then only filters are read. They take 2.5 bytes a row, and stay in
        // memory at every level.
        true => options
            .filter_block_partitioning_policy(PinningPolicy::all(false))
            .filter_block_pinning_policy(PinningPolicy::all(true)),
        false => options.filter_policy(FilterPolicy::disabled()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::sync::mpsc::{Receiver, channel};
    use std::time::Duration;

    /// Closing it waits for another task of the runtime.
    struct Compacting(Receiver<()>);

    impl Drop for Compacting {
        fn drop(&mut self) {
            self.0.recv_timeout(Duration::from_secs(10)).expect("the other tasks go on");
        }
    }

    #[test]
    fn other_tasks_go_on_while_a_store_closes() {
        let runtime = tokio::runtime::Builder::new_multi_thread().worker_threads(1).build().unwrap();
        let other_tasks = runtime.handle().clone();
        let closing = runtime.spawn(async move {
            let (runs, has_run) = channel();
            let engine = Engine::new(Compacting(has_run));
            other_tasks.spawn(async move { runs.send(()) });
            drop(engine);
        });
        runtime.block_on(closing).unwrap();
    }
}
