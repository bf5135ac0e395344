//! What the tests of this crate and of those above it share.

pub mod stories;

use crate::view::{Record, View};
use beam_wire::message::view::ViewStatusReply;
use beam_wire::message::view::{Served, ViewState};
use beam_wire::{Epoch, LogIndex, Name, Range, Space};
use std::sync::Arc;

/// A view of our datacenter that serves this in epoch 1, and has applied all entries up to an index.
pub fn view(name: &str, serves: &[(Space, Range)], applied: u64) -> View {
    let status = ViewStatusReply {
        epoch: Some(Epoch(1)),
        serves: serves.iter().map(|(space, range)| Served { space: *space, range: *range }).collect(),
        state: ViewState::Serving,
        oldest: LogIndex(0),
        applied: LogIndex(applied),
        durable: LogIndex(applied),
        checkpoint: LogIndex(0),
        committed: LogIndex(applied),
        facts: 0,
        window: 1000,
        calls: 0,
    };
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
