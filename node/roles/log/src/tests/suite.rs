//! openraft's own test suite for log storage.

use super::{node, options, run};
use crate::consensus::machine::Machine;
use crate::storage::store::LogStore;
use crate::types::{LogNode, LogTypes};
use beam_disk::sim::{SimDisk, SimDiskOptions};
use beam_disk::{Directory, Disk};
use beam_wire::env::Env;
use openraft::StorageError;
use openraft::testing::log::{StoreBuilder, Suite};
use std::sync::Arc;
use std::time::Duration;

/// The suite needs default nodes.
impl Default for LogNode {
    fn default() -> Self {
        node("made-up")
    }
}

struct OnDirectory;
struct InMemory;

type Built<G> = Result<(G, LogStore, Machine), StorageError<LogTypes>>;

async fn build<G>(guard: G, disk: impl Disk) -> Built<G> {
    let store = LogStore::open(&Env::current(), Arc::new(disk), options()).await.unwrap();
    let machine = Machine::new(store.clone(), Arc::new(|_| {}));
    Ok((guard, store, machine))
}

impl StoreBuilder<LogTypes, LogStore, Machine, tempfile::TempDir> for OnDirectory {
    async fn build(&self) -> Built<tempfile::TempDir> {
        let dir = tempfile::tempdir().unwrap();
        let disk = Directory::open(dir.path()).unwrap();
        build(dir, disk).await
    }
}

impl StoreBuilder<LogTypes, LogStore, Machine, ()> for InMemory {
    async fn build(&self) -> Built<()> {
        let slow = SimDiskOptions { sync: Duration::from_micros(100), ..Default::default() };
        build((), SimDisk::new(&Env::current(), slow)).await
    }
}

#[test]
fn openraft_accepts_a_log_in_a_directory() {
    run(Suite::test_all(OnDirectory)).unwrap();
}

#[test]
fn openraft_accepts_a_log_on_a_simulated_disk() {
    run(Suite::test_all(InMemory)).unwrap();
}
