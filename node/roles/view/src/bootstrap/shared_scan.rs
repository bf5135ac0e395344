//! One scan of this view's data, shared by all views that copy from it.
//!
//! A subscriber joins at the current position of the scan, says which keys it lacks, and leaves
//! when it has them all. Keys that the scan has already passed are sent in the next round. Each
//! subscriber has a small buffer. While that is full, the scan skips the subscriber, which gets the
//! missed keys in a later round. So a slow subscriber delays no other.
//!
//! The scan runs while there are subscribers, and skips keys that none of them lacks. It reads in
//! slices of a few milliseconds, each from a snapshot of its own, so that it never keeps old data
//! on the disk. The rate limit counts bytes read even if few of them are sent, so that look-ups
//! stay fast. The databases that have subscribers take turns.

use super::slice::{Slice, Wanted, wire_bytes};
use crate::error::ViewError;
use crate::refusal::Refusal;
use crate::status::SharedStatus;
use beam_store::{StorageError, Store};
use beam_wire::env::Env;
use beam_wire::message::view::{CopyChunk, KeyInterval};
use beam_wire::{DatabaseId, Range, Space};
use bytes::Bytes;
use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;
use tokio::sync::{Notify, mpsc};
use tokio::time::Instant;

/// Slices buffered for each subscriber while they wait for the network: some 2 MB.
const BUFFER_SLICES: usize = 4;

/// The scans of one view, one for each space. Cheap to clone.
#[derive(Clone)]
pub struct SharedScan {
    shared: Arc<Shared>,
}

struct Shared {
    env: Env,
    store: Store,
    status: Arc<SharedStatus>,
    scans: [SpaceScan; 3],
    bytes_per_second: Option<u64>,
    /// When the next slice may be read.
    due: Mutex<Instant>,
    /// Slices that were read.
    slices: AtomicU64,
}

/// The scan of one space.
struct SpaceScan {
    state: Mutex<State>,
    /// Notified when a subscriber joins, leaves, or has space in its buffer again.
    changed: Notify,
}

#[derive(Default)]
struct State {
    subscribers: Vec<Subscriber>,
    next_id: u64,
    running: bool,
}

struct Subscriber {
    id: u64,
    database: DatabaseId,
    wanted: Wanted,
    buffer: mpsc::Sender<Records>,
}

/// The records of a slice that one subscriber gets.
type Records = Result<Vec<CopyChunk>, Refusal>;

/// The receiving end of a subscriber. Dropping it unsubscribes.
pub struct Subscription {
    shared: Arc<Shared>,
    space: Space,
    buffer: mpsc::Receiver<Records>,
}

impl SharedScan {
    /// The scan is idle until there is a subscriber. It reads at most `bytes_per_second`, and sends
    /// at most as many to all subscribers together.
    pub fn new(
        env: Env,
        store: Store,
        status: Arc<SharedStatus>,
        bytes_per_second: Option<u64>,
    ) -> SharedScan {
        let due = Mutex::new(env.now());
        let scans =
            Space::ALL.map(|_| SpaceScan { state: Mutex::default(), changed: Notify::new() });
        SharedScan {
            shared: Arc::new(Shared {
                env,
                store,
                status,
                scans,
                bytes_per_second,
                due,
                slices: AtomicU64::new(0),
            }),
        }
    }

    /// Adds a subscriber. The view must hold what is wanted, and have applied the version.
    pub fn subscribe(&self, database: DatabaseId, space: Space, wanted: Wanted) -> Subscription {
        let (sender, receiver) = mpsc::channel(BUFFER_SLICES);
        let scan = self.shared.scan(space);
        let starts = {
            let mut state = scan.state();
            let id = state.next_id;
            state.next_id += 1;
            state.subscribers.push(Subscriber { id, database, wanted, buffer: sender });
            !std::mem::replace(&mut state.running, true)
        };
        if starts {
            self.shared
                .env
                .tasks()
                .serve("view.shared_scan", run(self.shared.clone(), space))
                .detach();
        }
        scan.changed.notify_one();
        Subscription { shared: self.shared.clone(), space, buffer: receiver }
    }

    /// Counts bytes that are sent beside the scan towards its rate limit, and waits until that
    /// allows more.
    pub async fn pace(&self, bytes: u64) {
        self.shared.pace(bytes).await;
    }

    /// The number of slices read so far. Many subscribers need hardly more than one does.
    #[cfg(test)]
    pub fn slices(&self) -> u64 {
        self.shared.slices.load(Ordering::Relaxed)
    }

    /// Has the same effect as a panic in the task of the scan.
    #[cfg(test)]
    pub(super) fn abort(&self, space: Space) {
        let scan = self.shared.scan(space);
        scan.state().running = true;
        drop(Running { scan, finished: false });
    }
}

impl Subscription {
    /// The next records; none once everything was sent.
    pub async fn next(&mut self) -> Result<Option<Vec<CopyChunk>>, Refusal> {
        let next = self.buffer.recv().await.transpose();
        self.shared.scan(self.space).changed.notify_one();
        next
    }
}

impl Drop for Subscription {
    fn drop(&mut self) {
        self.buffer.close();
        self.shared.scan(self.space).changed.notify_one();
    }
}

impl Shared {
    fn scan(&self, space: Space) -> &SpaceScan {
        &self.scans[space as usize]
    }

    /// Waits until the rate limit allows the next read, after `bytes` were read or sent.
    async fn pace(&self, bytes: u64) {
        let Some(rate) = self.bytes_per_second else { return };
        let due = {
            let mut due = self.due.lock().expect("nothing panics while it holds this");
            *due = (*due).max(self.env.now()) + Duration::from_secs_f64(bytes as f64 / rate as f64);
            *due
        };
        self.env.sleep_until(due).await;
    }
}

/// Where the scan of a space is.
#[derive(Default)]
struct Position {
    /// The database that was read last, or is read now.
    database: DatabaseId,
    /// The next key of each database that is read in part.
    keys: BTreeMap<DatabaseId, Bytes>,
}

/// What the scan does next.
enum Next {
    /// Read this interval, for the subscribers that have space in their buffers: their ids, and
    /// what they want.
    Read(KeyInterval, Vec<(u64, Wanted)>),
    /// All buffers are full.
    Wait,
    /// There are no subscribers. A new one starts the scan again.
    Finish,
}

impl SpaceScan {
    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().expect("nothing panics while it holds this")
    }

    /// What to read next: in the next database, from its position on, or else from the start.
    fn next(&self, position: &mut Position) -> Next {
        let mut state = self.state();
        state.subscribers.retain(|subscriber| {
            !subscriber.buffer.is_closed() && !subscriber.wanted.keys.is_empty()
        });
        if state.subscribers.is_empty() {
            state.running = false;
            return Next::Finish;
        }
        let mut ready: Vec<&Subscriber> =
            state.subscribers.iter().filter(|s| s.buffer.capacity() > 0).collect();
        let in_turn =
            ready.iter().map(|s| s.database).min_by_key(|next| (*next <= position.database, *next));
        position.database = in_turn.unwrap_or(position.database);
        ready.retain(|subscriber| subscriber.database == position.database);

        let key = position.keys.get(&position.database).map_or(&[][..], |key| key);
        let lowest = |from: &[u8]| {
            ready.iter().filter_map(|subscriber| subscriber.wanted.keys.next_from(from)).min()
        };
        let Some(from) = lowest(key).or_else(|| lowest(&[])) else { return Next::Wait };
        // Read until no subscriber that wants this key wants the keys after it.
        let here = KeyInterval { from: from.clone(), to: None };
        let ends = ready.iter().map(|subscriber| subscriber.wanted.keys.within(&here));
        let ends: Option<Vec<Bytes>> =
            ends.flatten().filter(|i| i.from == from).map(|i| i.to).collect();
        let window = KeyInterval { from, to: ends.and_then(|ends| ends.into_iter().max()) };
        Next::Read(
            window,
            ready.iter().map(|subscriber| (subscriber.id, subscriber.wanted.clone())).collect(),
        )
    }

    /// Sends each subscriber its records of a slice.
    fn send(&self, records: Vec<(u64, Records)>) {
        let mut state = self.state();
        for (id, records) in records {
            let Some(at) = state.subscribers.iter().position(|subscriber| subscriber.id == id)
            else {
                continue;
            };
            let subscriber = &mut state.subscribers[at];
            for done in records.iter().flatten().filter_map(|chunk| chunk.done.as_ref()) {
                subscriber.wanted.keys.remove(done);
            }
            let failed = records.is_err();
            // This fails if the subscriber has left, which does no harm.
            let _ = subscriber.buffer.try_send(records);
            if failed {
                state.subscribers.remove(at);
            }
        }
    }
}

/// Cleans up if the task of the scan panics: the present subscribers get an error and copy from
/// other replicas, and the next subscriber starts the scan again.
struct Running<'a> {
    scan: &'a SpaceScan,
    finished: bool,
}

impl Drop for Running<'_> {
    fn drop(&mut self) {
        if self.finished {
            return;
        }
        let mut state = self.scan.state();
        state.running = false;
        for subscriber in state.subscribers.drain(..) {
            // If the buffer is full, the subscriber instead sees that the stream ends while keys
            // are missing.
            let _ = subscriber.buffer.try_send(Err(Refusal::ScanAborted));
        }
    }
}

/// Scans while there are subscribers.
async fn run(shared: Arc<Shared>, space: Space) {
    let scan = shared.scan(space);
    let mut running = Running { scan, finished: false };
    let mut position = Position::default();
    loop {
        let (window, subscribers) = match scan.next(&mut position) {
            Next::Read(window, subscribers) => (window, subscribers),
            Next::Wait => {
                scan.changed.notified().await;
                continue;
            }
            Next::Finish => {
                running.finished = true;
                return;
            }
        };
        let store = shared.store.of(position.database);
        let ids: Vec<u64> = subscribers.iter().map(|(id, _)| *id).collect();
        let read =
            shared.env.blocking_aside(move || read(&store, space, window, subscribers)).await;
        let Read { next, records, bytes } = match read {
            Ok(read) => read,
            Err(error) => {
                let error = Arc::new(ViewError::from(error));
                scan.send(
                    ids.into_iter().map(|id| (id, Err(Refusal::Failed(error.clone())))).collect(),
                );
                shared.status.fail(error);
                continue;
            }
        };
        shared.slices.fetch_add(1, Ordering::Relaxed);
        match next {
            Some(key) => position.keys.insert(position.database, key),
            None => position.keys.remove(&position.database),
        };
        scan.send(records);
        shared.pace(bytes).await;
    }
}

/// The result of reading a slice.
struct Read {
    /// Where the next slice begins; none at the end of the space.
    next: Option<Bytes>,
    /// The records for each subscriber that wants any of them.
    records: Vec<(u64, Records)>,
    /// Bytes that were read, or sent to all subscribers together, whichever is more.
    bytes: u64,
}

/// Reads a slice, and selects the records for each subscriber.
fn read(
    store: &Store,
    space: Space,
    window: KeyInterval,
    subscribers: Vec<(u64, Wanted)>,
) -> Result<Read, StorageError> {
    let ranges = subscribers.iter().map(|(_, wanted)| wanted.range);
    let points =
        ranges.reduce(|a, b| Range { first: a.first.min(b.first), last: a.last.max(b.last) });
    let slice = Slice::read(
        &store.snapshot(),
        space,
        window.from,
        window.to,
        points.unwrap_or(Range::ALL),
    )?;
    let mut sent = 0;
    let records = subscribers.into_iter().map(|(id, wanted)| {
        if slice.oldest > wanted.at {
            return (id, Err(Refusal::TooOld { at: wanted.at, oldest: slice.oldest }));
        }
        let chunks = slice.chunks(&wanted, store.sizes());
        sent += chunks.iter().map(wire_bytes).sum::<u64>();
        (id, Ok(chunks))
    });
    let records = records
        .filter(|(_, records)| records.as_ref().map_or(true, |chunks| !chunks.is_empty()))
        .collect();
    Ok(Read { next: slice.of.to.clone(), records, bytes: sent.max(slice.wire_bytes()) })
}
