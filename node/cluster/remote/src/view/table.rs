//! The live table of all views that DNS names.

use super::EncodedReplies;
use super::call::call;
use super::follow::follow_all;
use super::record::{Asking, Record, Waiting};
use super::{View, Views};
use beam_wire::env::{Env, Task};
use beam_wire::message::tagged::Encoded;
use beam_wire::message::view::{ViewLoad, ViewLoadReply, ViewStatusReply};
use beam_wire::quic::{Directory, Lane, NodeAddress, Peers, Target};
use beam_wire::{CallError, Code, Name};
use futures::future::BoxFuture;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, MutexGuard};
use tokio::sync::Notify;
use tokio::time::Instant;

/// All views that DNS names, over the network. Clones share one table.
#[derive(Clone)]
pub struct RemoteViews {
    shared: Arc<Shared>,
    _following: Arc<Task>,
}

pub(super) struct Shared {
    pub env: Env,
    pub peers: Peers,
    pub directory: Directory,
    pub datacenter: Name,
    state: Mutex<State>,
    changed: Notify,
}

#[derive(Default)]
struct State {
    nodes: BTreeMap<Name, ViewNode>,
    /// The table, cached until something changes. Every call reads it, some several times.
    table: Option<Arc<[View]>>,
}

/// What a view node reports of each of its views, or why that is not known.
pub(super) type Reported = Result<Vec<Arc<ViewStatusReply>>, CallError>;

/// A view node that DNS names.
struct ViewNode {
    address: NodeAddress,
    record: Arc<Record>,
    views: Reported,
}

impl RemoteViews {
    /// Starts to follow every view that DNS names, now and later. `datacenter` is the caller's own.
    pub fn start(env: &Env, peers: Peers, directory: Directory, datacenter: Name) -> RemoteViews {
        let (state, changed) = (Mutex::default(), Notify::new());
        let shared =
            Arc::new(Shared { env: env.clone(), peers, directory, datacenter, state, changed });
        let following = env.tasks().serve("views.find", follow_all(shared.clone()));
        RemoteViews { shared, _following: Arc::new(following) }
    }

    /// Every view that DNS names, by datacenter and name, and what it reported last or why nothing
    /// is known. A node with several views is listed once for each.
    pub fn all(&self) -> Vec<(NodeAddress, Result<Arc<ViewStatusReply>, CallError>)> {
        let state = self.shared.state();
        let each = |known: &ViewNode| match &known.views {
            Ok(views) => {
                views.iter().map(|status| (known.address.clone(), Ok(status.clone()))).collect()
            }
            Err(error) => vec![(known.address.clone(), Err(error.clone()))],
        };
        let mut all: Vec<_> = state.nodes.values().flat_map(each).collect();
        all.sort_by(|(a, _), (b, _)| (&a.datacenter, &a.node).cmp(&(&b.datacenter, &b.node)));
        all
    }

    /// The load of a view node.
    pub async fn load(
        &self,
        address: &NodeAddress,
        deadline: Instant,
    ) -> Result<ViewLoadReply, CallError> {
        let peer = self.shared.peers.peer(&address.target(), Lane::Calls).await?;
        peer.ask(&ViewLoad, deadline).await
    }
}

impl Views for RemoteViews {
    fn table(&self) -> Arc<[View]> {
        let State { nodes, table } = &mut *self.shared.state();
        let views =
            || nodes.iter().flat_map(|(node, known)| known.table(node, &self.shared.datacenter));
        table.get_or_insert_with(|| views().collect()).clone()
    }

    fn names(&self, node: &Name) -> bool {
        self.shared.state().nodes.contains_key(node)
    }

    fn changed(&self) -> BoxFuture<'_, ()> {
        // Listening begins here, not when the future is first polled.
        let mut changed = Box::pin(self.shared.changed.notified());
        changed.as_mut().enable();
        changed
    }

    fn call_encoded(
        &self,
        view: &View,
        asking: Asking,
        request: Encoded,
        deadline: Instant,
    ) -> EncodedReplies {
        let waiting = Waiting::start(&self.shared.env, view, asking);
        // Bulk copies must not delay requests that a client waits for.
        let lane = if asking == Asking::Copy { Lane::Bulk } else { Lane::Calls };
        call(self.shared.clone(), view.node.clone(), lane, request, deadline, waiting)
    }
}

impl Shared {
    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().expect("no holder panics")
    }

    pub fn record(&self, node: &Name) -> Option<Arc<Record>> {
        self.state().nodes.get(node).map(|known| known.record.clone())
    }

    pub fn has_several_nodes(&self) -> bool {
        self.state().nodes.len() > 1
    }

    /// Where to connect to a view node.
    pub fn target(&self, node: &Name) -> Option<Target> {
        self.state().nodes.get(node).map(|known| known.address.target())
    }

    /// Takes over the view nodes that DNS names now. Returns those that are new.
    pub fn update_nodes(
        &self,
        named: BTreeMap<Name, NodeAddress>,
    ) -> (Vec<NodeAddress>, BTreeSet<Name>) {
        let mut state = self.state();
        state.table = None;
        state.nodes.retain(|node, known| named.get(node) == Some(&known.address));
        let kept: BTreeSet<Name> = state.nodes.keys().cloned().collect();
        let new: Vec<NodeAddress> =
            named.into_values().filter(|address| !kept.contains(&address.node)).collect();
        for address in &new {
            let record = Arc::new(Record::new(address.datacenter == self.datacenter));
            let views = Err(CallError::later(Code::Unavailable, 500, "not connected yet"));
            state
                .nodes
                .insert(address.node.clone(), ViewNode { address: address.clone(), record, views });
        }
        drop(state);
        self.changed.notify_waiters();
        (new, kept)
    }

    /// A view node has reported its state, or can no longer be followed.
    pub fn update(&self, node: &Name, views: Reported) {
        let State { nodes, table } = &mut *self.state();
        if let Some(known) = nodes.get_mut(node) {
            *table = None;
            if let (Ok(_), Err(error)) = (&known.views, &views) {
                tracing::info!(view = %node, %error, "connection to a view lost");
            }
            known.views = views;
        }
        self.changed.notify_waiters();
    }
}

impl ViewNode {
    fn table(&self, node: &Name, datacenter: &Name) -> impl Iterator<Item = View> {
        let home = self.address.datacenter == *datacenter;
        self.views.iter().flatten().map(move |status| View {
            node: node.clone(),
            datacenter: self.address.datacenter.clone(),
            home,
            priority: self.address.priority,
            weight: self.address.weight,
            status: status.clone(),
            record: self.record.clone(),
        })
    }
}
