//! Tests of the log's durability. Each one names the failure that it prevents.

mod crash;
mod damage;
mod full_disk;
mod journal;
mod lost_files;
mod machine;
mod members;
mod messages;
mod model;
mod rebuild;
mod search;
mod snapshot;
mod startup;
mod store;
mod suite;

use super::storage::error::StoreError;
use super::storage::format::record::BLOCK_BYTES;
use super::storage::options::StoreOptions;
use super::storage::store::LogStore;
use super::types::{Entry, IoFlushed, LogCommand, LogId, LogNode, LogTypes, Membership, Vote};
use beam_disk::Disk;
use beam_disk::sim::{SimDisk, SimDiskOptions};
use beam_wire::Name;
use beam_wire::env::Env;
use openraft::EntryPayload;
use openraft::storage::RaftLogStorage;
use openraft::type_config::TypeConfigExt;
use openraft::vote::leader_id_adv::LeaderId;
use std::collections::{BTreeMap, BTreeSet};
use std::future::Future;
use std::io;
use std::sync::Arc;

/// Runs in an environment with the machine's clock and disk.
fn run<T>(test: impl Future<Output = T>) -> T {
    LogTypes::run(test)
}

/// Small enough that a handful of entries makes several segments, and leaves the cache. Without a
/// journal.
fn options() -> StoreOptions {
    let usual = StoreOptions::new(name("test"));
    StoreOptions {
        segment_bytes: 400,
        journal_bytes: 0,
        cache_bytes: 600,
        reserve_bytes: 0,
        ..usual
    }
}

fn disk() -> SimDisk {
    SimDisk::new(&Env::current(), SimDiskOptions::default())
}

async fn open(disk: &(impl Disk + Clone)) -> Result<LogStore, StoreError> {
    LogStore::open(&Env::current(), Arc::new(disk.clone()), options()).await
}

/// In a process that the next crash ends, with a journal of this many blocks.
async fn open_with_journal(disk: &SimDisk, blocks: u64) -> Result<LogStore, StoreError> {
    let options = StoreOptions { journal_bytes: blocks * BLOCK_BYTES as u64, ..options() };
    LogStore::open(&Env::current(), Arc::new(disk.boot()), options).await
}

pub(crate) fn name(text: &str) -> Name {
    Name::new(text).unwrap()
}

pub(crate) fn node(node: &str) -> LogNode {
    LogNode { node: name(node), datacenter: name("va") }
}

/// The voters `a` and `b`, with the ids 1 and 2.
pub(crate) fn two_voters() -> Membership {
    Membership::new(vec![[1, 2].into()], BTreeMap::from([(1, node("a")), (2, node("b"))])).unwrap()
}

pub(crate) fn hex(bytes: &[u8]) -> String {
    bytes.iter().map(|b| format!("{b:02x}")).collect()
}

fn id(term: u64, index: u64) -> LogId {
    LogId::new(LeaderId { term, node_id: 7 }, index)
}

fn vote(term: u64) -> Vote {
    Vote { leader_id: LeaderId { term, node_id: 7 }, committed: true }
}

/// An entry with 100 bytes of body that identify it.
fn data(term: u64, index: u64) -> Entry {
    let origin = beam_wire::Origin { node: "a".parse().unwrap(), boot: term, sequence: index };
    let mut body = vec![term as u8; 100];
    body[..8].copy_from_slice(&index.to_le_bytes());
    Entry {
        log_id: id(term, index),
        payload: EntryPayload::Normal(LogCommand::Data { origin, body: body.into() }),
    }
}

fn members(term: u64, index: u64, voters: &[u64]) -> Entry {
    Entry { log_id: id(term, index), payload: EntryPayload::Membership(membership(voters)) }
}

fn membership(voters: &[u64]) -> Membership {
    let nodes: BTreeMap<u64, LogNode> =
        voters.iter().map(|id| (*id, node(&format!("n{id}")))).collect();
    Membership::new(vec![BTreeSet::from_iter(voters.iter().copied())], nodes).unwrap()
}

/// Appends, and waits until the flush is reported.
async fn append(
    store: &mut LogStore,
    entries: impl IntoIterator<Item = Entry> + Send,
) -> io::Result<()> {
    let flushed = append_only(store, entries).await?;
    flushed.await.map_err(io::Error::other)?
}

/// Appends. The returned receiver reports the flush.
async fn append_only(
    store: &mut LogStore,
    entries: impl IntoIterator<Item = Entry> + Send,
) -> io::Result<tokio::sync::oneshot::Receiver<io::Result<()>>> {
    let (flushed, is_flushed) = LogTypes::oneshot();
    let entries: Vec<Entry> = entries.into_iter().collect();
    store.append(entries, IoFlushed::signal(flushed)).await?;
    Ok(is_flushed)
}

async fn all(store: &LogStore) -> Vec<Entry> {
    use openraft::storage::RaftLogReader;
    store.clone().try_get_log_entries(..).await.unwrap()
}

/// Checks the last entries of the leaders, of which openraft asks at each start.
async fn check_leaders(store: &LogStore, entries: &[Entry]) {
    use openraft::storage::RaftLogReader;
    let (Some(first), Some(last)) = (entries.first(), entries.last()) else { return };
    let found = store.clone().get_key_log_ids(first.log_id..=last.log_id).await.unwrap();
    let leaders = entries.chunk_by(|a, b| a.log_id.leader_id == b.log_id.leader_id);
    assert_eq!(found, Vec::from_iter(leaders.map(|of_one| of_one.last().unwrap().log_id)));
}

fn indexes(entries: &[Entry]) -> Vec<u64> {
    entries.iter().map(|e| e.log_id.index).collect()
}
