//! Appends to a log store without Raft.

use anyhow::{Context, Result, anyhow};
use beam_disk::Directory;
use beam_log::storage::options::StoreOptions;
use beam_log::storage::store::LogStore;
use beam_log::types::{Entry, IoFlushed, LogCommand, LogId, LogTypes};
use beam_wire::Origin;
use beam_wire::env::Env;
use bytes::Bytes;
use openraft::EntryPayload;
use openraft::storage::RaftLogStorage;
use openraft::type_config::TypeConfigExt;
use openraft::vote::leader_id_adv::LeaderId;
use std::path::Path;
use std::sync::Arc;

/// A log store with its next index.
pub struct Appended {
    pub store: LogStore,
    /// The term of the next entries.
    pub term: u64,
    next: u64,
    body: Bytes,
    origin: Origin,
}

impl Appended {
    /// Opens the log in a directory, to append bodies of this size.
    pub async fn open(directory: &Path, body_bytes: usize) -> Result<Self> {
        let disk = Arc::new(Directory::open(directory)?);
        let store =
            LogStore::open(&Env::current(), disk, StoreOptions::new("bench".parse()?)).await?;
        let last = store.state().last;
        let (next, term) = last.map_or((0, 1), |last| (last.index + 1, last.leader_id.term));
        let origin = Origin { node: "bench".parse()?, boot: 1, sequence: 0 };
        Ok(Self { store, term, next, body: noise(body_bytes).into(), origin })
    }

    /// Appends entries as one group, and returns when they are on disk.
    pub async fn append(&mut self, count: usize) -> Result<()> {
        let (flushed, is_flushed) = LogTypes::oneshot();
        let entries: Vec<Entry> =
            (self.next..).take(count).map(|index| self.entry(index)).collect();
        self.next += count as u64;
        self.store.append(entries, IoFlushed::signal(flushed)).await?;
        is_flushed
            .await
            .map_err(|_| anyhow!("the log writer has stopped"))?
            .context("the log writer failed")
    }

    fn entry(&self, index: u64) -> Entry {
        let origin = Origin { sequence: index, ..self.origin.clone() };
        let payload = EntryPayload::Normal(LogCommand::Data { origin, body: self.body.clone() });
        Entry { log_id: LogId::new(LeaderId { term: self.term, node_id: 1 }, index), payload }
    }
}

/// Incompressible bytes.
fn noise(bytes: usize) -> Vec<u8> {
    let mut state = 1u64;
    let mut byte = || {
        state = state.wrapping_mul(6364136223846793005).wrapping_add(1442695040888963407);
        (state >> 56) as u8
    };
    (0..bytes).map(|_| byte()).collect()
}
