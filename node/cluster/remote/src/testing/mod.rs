//! What the tests of this crate and of those above it share.

pub mod stories;

use crate::view::{Record, View};
use beam_wire::message::view::{Served, ViewState, ViewStatusReply};
use beam_wire::{Epoch, LogIndex, Name, Range, Space};
use std::sync::Arc;

/// The report of a view that serves this in epoch 1, and has applied all entries up to an index.
pub fn status(serves: Vec<Served>, applied: u64) -> ViewStatusReply {
    ViewStatusReply {
        epoch: Some(Epoch(1)),
        serves,
        state: ViewState::Serving,
        oldest: LogIndex(0),
        applied: LogIndex(applied),
        durable: LogIndex(applied),
        checkpoint: LogIndex(0),
        committed: LogIndex(applied),
        facts: 0,
        window: 1000,
        calls: 0,
    }
}

/// A view of our datacenter with that [`status`].
pub fn view(name: &str, serves: &[(Space, Range)], applied: u64) -> View {
    let status =
        status(serves.iter().map(|&(space, range)| Served { space, range }).collect(), applied);
    let (node, datacenter) = (Name::new(name).unwrap(), Name::new("va").unwrap());
    let (status, record) = (Arc::new(status), Arc::new(Record::new(true)));
    View { node, datacenter, home: true, priority: 0, weight: 10, status, record }
}

impl View {
    /// Changes what it reports.
    pub fn set(&mut self, change: impl FnOnce(&mut ViewStatusReply)) {
        change(Arc::make_mut(&mut self.status));
    }
}
