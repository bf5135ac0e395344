//! Typed calls to views, and a live table of all views that DNS names.
//!
//! [`RemoteViews`] stays connected with each view and follows its reports: what it serves, and how
//! far it has applied the log. It also records what only the caller can measure: requests in
//! flight, and latencies ([`Record`]). The caller chooses which view to ask.

mod call;
mod follow;
mod places;
mod record;
mod table;

pub use places::places;
pub use record::{Asking, Record, Waiting};
pub use table::RemoteViews;

use beam_wire::message::Call;
use beam_wire::message::tagged::Encoded;
use beam_wire::message::view::ViewStatusReply;
use beam_wire::{CallError, Name, codec};
use bytes::Bytes;
use futures::future::BoxFuture;
use futures::stream::{BoxStream, StreamExt};
use std::sync::Arc;
use tokio::time::Instant;

/// The views that can be asked, and calls to them. Over the network, or in memory in tests.
pub trait Views: Send + Sync + 'static {
    /// All views that are connected and have reported their state, by the names of their nodes. If
    /// a node has several views, it passes each call to the one that can answer.
    fn table(&self) -> Arc<[View]>;

    /// The view of a node, if it is in the table.
    fn find(&self, node: &Name) -> Option<View> {
        self.table().iter().find(|view| view.node == *node).cloned()
    }

    /// Whether there is such a view, connected or not.
    fn names(&self, node: &Name) -> bool {
        self.find(node).is_some()
    }

    /// Waits until the table differs from what it was at the call.
    fn changed(&self) -> BoxFuture<'_, ()>;

    /// Calls a view's node. Dropping the stream cancels the call at once.
    fn call_encoded(
        &self,
        view: &View,
        asking: Asking,
        request: Encoded,
        deadline: Instant,
    ) -> EncodedReplies;

    /// As [`Views::call_encoded`], with the types of a call.
    fn call<C: Call>(
        &self,
        view: &View,
        asking: Asking,
        request: C,
        deadline: Instant,
    ) -> BoxStream<'static, Result<C::Reply, CallError>>
    where
        Self: Sized,
    {
        let replies = self.call_encoded(view, asking, Encoded::of(&request), deadline);
        replies.map(|reply| Ok(codec::decode(&reply?)?)).boxed()
    }
}

/// The replies of a call. An error ends them.
pub type EncodedReplies = BoxStream<'static, Result<Bytes, CallError>>;

impl Views for Arc<dyn Views> {
    fn table(&self) -> Arc<[View]> {
        (**self).table()
    }

    fn names(&self, node: &Name) -> bool {
        (**self).names(node)
    }

    fn changed(&self) -> BoxFuture<'_, ()> {
        (**self).changed()
    }

    fn call_encoded(
        &self,
        view: &View,
        asking: Asking,
        request: Encoded,
        deadline: Instant,
    ) -> EncodedReplies {
        (**self).call_encoded(view, asking, request, deadline)
    }
}

/// A view as it is known now. A node may hold several.
#[derive(Clone)]
pub struct View {
    /// The name of its node.
    pub node: Name,
    /// The datacenter of the view.
    pub datacenter: Name,
    /// Whether the view is in the caller's datacenter.
    pub home: bool,
    /// The priority in the view's SRV record: views of its datacenter with a lower value are asked
    /// first (RFC 2782).
    pub priority: u16,
    /// The weight in the view's SRV record: its share of requests.
    pub weight: u16,
    /// What it reported last.
    pub status: Arc<ViewStatusReply>,
    /// What the caller has measured.
    pub record: Arc<Record>,
}
