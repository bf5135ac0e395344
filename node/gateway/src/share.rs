//! Work of which a gateway does only so much at once, and the share of it that one token gets.

use std::sync::Arc;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

/// A kind of work that is scarce.
#[derive(Clone, Copy)]
pub enum Work {
    /// Takes one of the threads that may block.
    Upload,
    /// The read of a whole graph. An api node runs 16 for all gateways together.
    Download,
    /// A query or an update above 1 MiB. It holds its text several times, and an api node takes no more of the longest from one gateway.
    LongText,
    /// Parsing SPARQL to explain a mistake. The memory of all such parses suffices for four of the largest.
    Parse,
    /// A list of transactions, a difference, a revert, or the search for a key. An api node runs 16 for all gateways.
    History,
    /// A stream or a page of changes. An api node serves 256 for all gateways, and each may buffer 2 MiB from there.
    Feed,
}

impl Work {
    const ALL: [Work; 6] = [Work::Upload, Work::Download, Work::LongText, Work::Parse, Work::History, Work::Feed];

    /// How many run at once on a gateway.
    pub fn in_all(self) -> usize {
        match self {
            Work::Upload | Work::Download | Work::Parse | Work::History => 64,
            Work::Feed => 128,
            Work::LongText => 4,
        }
    }

    /// How many of them one token may run.
    pub fn for_each_token(self) -> usize {
        match self {
            Work::Upload | Work::Feed => 16,
            Work::Download | Work::History => 4,
            Work::LongText | Work::Parse => 2,
        }
    }

    /// For messages.
    pub fn plural(self) -> &'static str {
        match self {
            Work::Upload => "uploads",
            Work::Download => "downloads of graphs",
            Work::LongText => "texts above 1 MiB",
            Work::Parse => "checks of syntax",
            Work::History => "requests about the history",
            Work::Feed => "change feeds",
        }
    }
}

/// The places for each kind of work, of a gateway, a token or an address.
pub struct Shares {
    places: [usize; Work::ALL.len()],
    free: [Arc<Semaphore>; Work::ALL.len()],
}

impl Shares {
    pub fn new(places: impl Fn(Work) -> usize) -> Shares {
        let places = Work::ALL.map(places);
        Shares { places, free: places.map(|count| Arc::new(Semaphore::new(count))) }
    }

    /// How many places there are.
    pub fn places(&self, work: Work) -> usize {
        self.places[work as usize]
    }

    /// Waits for a place.
    pub async fn enter(&self, work: Work) -> OwnedSemaphorePermit {
        self.free[work as usize].clone().acquire_owned().await.expect("it is never closed")
    }
}

/// Counts work against its caller and its gateway while this exists.
pub struct Permit {
    pub _of_caller: Vec<OwnedSemaphorePermit>,
    pub _of_gateway: OwnedSemaphorePermit,
}
