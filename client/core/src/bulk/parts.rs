//! The parts of a large transaction: they are sent ahead, kept while the transaction lives, and
//! released if it is given up.

use crate::client::{Client, lock};
use crate::error::ClientError;
use crate::load::{BATCH_PAUSE, PATIENCE, is_temporary};
use beam_wire::command::{Command, PartBuilder, Release};
use beam_wire::env::{Size, Task};
use beam_wire::message::space::RENEW_EVERY;
use beam_wire::{LogIndex, TransactionId};
use bytes::Bytes;
use futures::future::BoxFuture;
use futures::stream::{FuturesOrdered, StreamExt};
use std::collections::BTreeMap;
use std::hash::{DefaultHasher, Hasher};
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::sync::{Arc, Mutex};
use std::time::Duration;

/// Parts that wait for the log: 4 MB.
const PARTS_IN_FLIGHT: usize = 4;
/// How long the parts on their way, and then the release, may take when a transaction is given up.
/// Api nodes release what is left.
const RELEASE_WITHIN: Duration = Duration::from_secs(10);

/// The parts of a transaction that are sent or on their way.
pub(super) struct Parts {
    client: Client,
    id: TransactionId,
    pub builder: PartBuilder,
    sending: FuturesOrdered<BoxFuture<'static, Result<Vec<LogIndex>, ClientError>>>,
    sent: Vec<Vec<LogIndex>>,
    has_sent_inserts: bool,
    /// Set from the first part on.
    lease: Option<Arc<Lease>>,
}

/// Keeps api nodes from taking a transaction for abandoned, and releases its parts at its end.
struct Lease {
    client: Client,
    id: TransactionId,
    entries: Arc<Mutex<Entries>>,
    may_commit: AtomicBool,
    _renewing: Task,
}

/// The entries that a transaction has appended.
///
/// A commit names its parts by their indexes, and views reject it if one of them holds no part of
/// it. But a log that has gone back may give the index of a lost part to a later one.
#[derive(Default)]
struct Entries {
    /// The hashes of their bodies. Equal bodies may rightly share an index.
    hashes: BTreeMap<LogIndex, u64>,
    /// An index that was given to two different bodies.
    reused: Option<LogIndex>,
}

impl Entries {
    fn add(&mut self, index: LogIndex, body: &[u8]) {
        let mut hasher = DefaultHasher::new();
        hasher.write(body);
        let hash = hasher.finish();
        if self.hashes.insert(index, hash).is_some_and(|before| before != hash) {
            self.reused = Some(index);
        }
    }

    /// The index of the newest one.
    fn last(&self) -> Option<LogIndex> {
        self.hashes.keys().next_back().copied()
    }
}

impl Parts {
    pub fn new(client: &Client, id: TransactionId) -> Parts {
        let (client, builder, sending) =
            (client.clone(), PartBuilder::new(), FuturesOrdered::new());
        Parts {
            client,
            id,
            builder,
            sending,
            sent: Vec::new(),
            has_sent_inserts: false,
            lease: None,
        }
    }

    /// The same facts for another commit. No part may be on its way.
    pub fn fork(&self) -> Parts {
        let mut parts = Parts::new(&self.client, self.id);
        (parts.builder, parts.sent, parts.lease) =
            (self.builder.clone(), self.sent.clone(), self.lease.clone());
        parts.has_sent_inserts = self.has_sent_inserts;
        parts
    }

    /// Whether parts were sent, and none of them inserts.
    pub fn only_delete(&self) -> bool {
        !self.sent.is_empty() && !self.has_sent_inserts
    }

    /// Says whether a commit that names the parts may succeed, so that they must stay. Returns what
    /// held before.
    pub fn set_may_commit(&self, may_commit: bool) -> bool {
        self.lease.as_ref().is_some_and(|lease| lease.may_commit.swap(may_commit, Relaxed))
    }

    pub async fn send_if_full(&mut self) -> Result<(), ClientError> {
        let is_full = self.client.env().sizes().is_reached(Size::PartBytes, self.builder.bytes());
        if is_full { self.send().await } else { Ok(()) }
    }

    pub async fn send(&mut self) -> Result<(), ClientError> {
        let part = std::mem::take(&mut self.builder).build(self.id);
        self.has_sent_inserts |= !part.inserts.is_empty();
        let lease = self.lease.get_or_insert_with(|| Lease::begin(&self.client, self.id));
        self.sending.push_back(Box::pin(append(
            self.client.for_part(&part),
            self.id,
            part.into_bodies(),
            lease.entries.clone(),
        )));
        while self.sending.len() >= PARTS_IN_FLIGHT {
            self.received().await?;
        }
        Ok(())
    }

    async fn received(&mut self) -> Result<(), ClientError> {
        if let Some(entries) = self.sending.next().await {
            // An index that has no part makes the views reject a later commit, which would
            // otherwise lack these facts.
            self.sent.push(entries.as_ref().map_or_else(|_| vec![LogIndex(0)], Vec::clone));
            entries?;
        }
        Ok(())
    }

    /// The entries of all parts.
    pub async fn finish(&mut self) -> Result<Vec<Vec<LogIndex>>, ClientError> {
        if !self.builder.is_empty() {
            self.send().await?;
        }
        while !self.sending.is_empty() {
            self.received().await?;
        }
        match self.lease.as_ref().and_then(|lease| lock(&lease.entries).reused) {
            Some(index) => {
                Err(self.client.lost(&format!("the part of this transaction at {index}")).await)
            }
            None => Ok(self.sent.clone()),
        }
    }
}

/// Parts that are on their way would arrive after the release, and stay.
impl Drop for Parts {
    fn drop(&mut self) {
        if self.sending.is_empty() {
            return;
        }
        let lease = self.lease.take();
        let (env, sending) = (self.client.env().clone(), std::mem::take(&mut self.sending));
        let finishing = async move {
            let _timed_out = env.timeout(RELEASE_WITHIN, sending.count()).await;
            drop(lease);
        };
        self.client.env().tasks().serve("client.parts", finishing).detach();
    }
}

impl Lease {
    fn begin(client: &Client, id: TransactionId) -> Arc<Lease> {
        let (client, entries) = (client.for_background(RELEASE_WITHIN), Arc::default());
        let renewing = client
            .env()
            .tasks()
            .serve("client.renew", renew(client.clone(), id, Arc::clone(&entries)));
        Arc::new(Lease { client, id, entries, may_commit: false.into(), _renewing: renewing })
    }
}

impl Drop for Lease {
    fn drop(&mut self) {
        let Some(up_to) = lock(&self.entries).last() else { return };
        if self.may_commit.load(Relaxed) {
            return;
        }
        let (client, id) = (self.client.clone(), self.id);
        let releasing = async move {
            // Api nodes release the parts some minutes later if this fails.
            let _released =
                client.for_one_call().append(id, Release { id, up_to }.body(), false).await;
        };
        self.client.env().tasks().serve("client.release", releasing).detach();
    }
}

/// Appends an empty part whenever there was no other for a while.
async fn renew(client: Client, id: TransactionId, entries: Arc<Mutex<Entries>>) {
    loop {
        let before = lock(&entries).last();
        client.env().sleep(RENEW_EVERY).await;
        if lock(&entries).last() > before {
            continue;
        }
        let empty = Command::Part(PartBuilder::new().build(id)).encode();
        // Several attempts fit into the time after which a transaction counts as abandoned. Its
        // commit would then say so.
        if let Ok(reply) = client.for_one_call().append(id, empty.clone(), false).await {
            lock(&entries).add(reply.version.index, &empty);
        }
    }
}

/// Appends a part, and returns the indexes of its entries. An entry that is in the log twice does
/// no harm.
async fn append(
    client: Client,
    id: TransactionId,
    bodies: Vec<Bytes>,
    entries: Arc<Mutex<Entries>>,
) -> Result<Vec<LogIndex>, ClientError> {
    let (deadline, mut appended) = (client.deadline_after(PATIENCE), Vec::new());
    for body in bodies {
        let version = loop {
            match client.for_one_call().append(id, body.clone(), false).await {
                Err(error)
                    if is_temporary(&error) && client.env().now() + BATCH_PAUSE < deadline =>
                {
                    client.env().sleep(BATCH_PAUSE).await;
                }
                reply => break reply?.version,
            }
        };
        lock(&entries).add(version.index, &body);
        appended.push(version.index);
    }
    Ok(appended)
}
