//! Work of which a gateway does only so much at once, and the quotas of it that one database and
//! one token get.

use crate::access::Account;
use std::sync::Arc;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

/// A kind of work that is scarce.
#[derive(Clone, Copy)]
pub enum Work {
    /// Takes one of the threads that may block.
    Upload,
    /// The read of a whole graph. An api node runs 16 for all gateways together.
    Download,
    /// The download of a graph with few facts, once the other slots are taken. Its terms may still
    /// be long.
    SmallDownload,
    /// A query or an update above 1 MiB. It holds its text several times, and an api node takes no
    /// more of the longest from one gateway.
    LongText,
    /// Parsing SPARQL to explain a mistake. The memory of all such parses suffices for four of the
    /// largest.
    Parse,
    /// A list of transactions, a difference, a revert, or the search for a key. An api node runs 16
    /// for all gateways.
    History,
    /// A stream or a page of changes. An api node serves 256 for all gateways, and each may buffer
    /// 2 MiB from there.
    Feed,
}

impl Work {
    const ALL: [Work; 7] = [
        Work::Upload,
        Work::Download,
        Work::SmallDownload,
        Work::LongText,
        Work::Parse,
        Work::History,
        Work::Feed,
    ];

    /// How many run at once on a gateway that has enough memory.
    pub fn in_all(self) -> usize {
        match self {
            Work::Upload | Work::Download | Work::SmallDownload | Work::Parse | Work::History => 80,
            Work::Feed => 160,
            Work::LongText => 5,
        }
    }

    /// How many of them one token may run.
    fn for_each_token(self) -> usize {
        match self {
            Work::Upload | Work::Feed => 16,
            Work::Download | Work::History => 4,
            Work::SmallDownload | Work::LongText | Work::Parse => 2,
        }
    }

    /// For messages.
    pub fn plural(self) -> &'static str {
        match self {
            Work::Upload => "uploads",
            Work::Download => "downloads of graphs",
            Work::SmallDownload => "further downloads of small graphs",
            Work::LongText => "texts above 1 MiB",
            Work::Parse => "checks of syntax",
            Work::History => "requests about the history",
            Work::Feed => "change feeds",
        }
    }
}

/// The slots for each kind of work, of a gateway, a database, a token or an address.
pub struct Quotas {
    slots: [usize; Work::ALL.len()],
    free: [Arc<Semaphore>; Work::ALL.len()],
}

impl Quotas {
    pub fn new(slots: impl Fn(Work) -> usize) -> Quotas {
        let slots = Work::ALL.map(slots);
        Quotas { slots, free: slots.map(|count| Arc::new(Semaphore::new(count))) }
    }

    /// The part of a gateway's slots that one database gets. A fifth is left to the others.
    pub fn for_database(&self) -> Quotas {
        Quotas::new(|work| (self.slots(work) * 4 / 5).max(1))
    }

    /// The part of a database's slots that one token gets.
    pub fn for_token(&self) -> Quotas {
        Quotas::new(|work| (self.slots(work) * 2 / 3).clamp(1, work.for_each_token()))
    }

    /// How many slots there are.
    pub fn slots(&self, work: Work) -> usize {
        self.slots[work as usize]
    }

    /// Waits for a slot.
    pub async fn enter(&self, work: Work) -> OwnedSemaphorePermit {
        self.free[work as usize].clone().acquire_owned().await.expect("it is never closed")
    }
}

/// Counts work against its caller, its database and its gateway while this exists.
pub struct Permit {
    pub _slots: Vec<OwnedSemaphorePermit>,
    /// Quotas last only as long as their accounts.
    pub _accounts: [Arc<Account>; 2],
}
