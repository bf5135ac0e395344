//! Calls within one node: between its roles, and from a gateway in its process.
//!
//! Both sides make a QUIC connection as any others do, so their certificates are checked, expire
//! and can be revoked. Only the frames of the calls then go through memory, to the same dispatcher.
//! They end when that connection does.
//!
//! A call begins on the thread of its caller, and gets a task only if it has to wait, or if its
//! caller [may hedge it](Peer::for_hedged_calls).

use super::{Inner, Peers};
use crate::env::Env;
use crate::quic::frame::{FrameReader, FrameWriter};
use crate::quic::peer::Peer;
use crate::quic::serve::dispatch;
use crate::quic::stream::{Input, Output, in_memory};
use futures::future::BoxFuture;
use std::sync::{Arc, Mutex, OnceLock, Weak};

/// The node that runs in the process of a gateway. Clones share it.
#[derive(Clone, Default)]
pub struct OwnNode(Arc<Mutex<Weak<Inner>>>);

impl OwnNode {
    /// Names the pool of the node, after each of its starts.
    pub fn set(&self, peers: &Peers) {
        *self.0.lock().expect("no holder panics") = Arc::downgrade(&peers.inner);
    }

    fn get(&self) -> Option<Arc<Inner>> {
        self.0.lock().expect("no holder panics").upgrade()
    }
}

/// The other end of a connection, in this process.
pub(in crate::quic) struct Neighbour {
    pool: Weak<Inner>,
    /// The number of the connection in that pool, once it was found there.
    number: OnceLock<u64>,
}

/// Where a call begins to be served.
#[derive(Clone, Copy)]
pub(in crate::quic) enum Start {
    OnCaller,
    InTask,
}

/// The side of a call that serves it.
pub(in crate::quic) struct Callee {
    env: Env,
    serving: BoxFuture<'static, ()>,
}

impl Callee {
    /// Begins to serve the call, whose request has been written.
    pub fn start(self, start: Start) {
        match start {
            Start::OnCaller => self.env.tasks().serve_at_once("quic.call", self.serving),
            Start::InTask => self.env.tasks().serve("quic.call", self.serving).detach(),
        }
    }
}

impl Peers {
    /// Returns a new peer as a neighbour in this process, or none if it is another node.
    pub(super) fn neighbour(&self, peer: &Peer) -> Option<Arc<Neighbour>> {
        let own_node = self.inner.state().own_node.clone();
        let pool = own_node.map_or_else(|| Some(self.inner.clone()), |node| node.get())?;
        let is_that_node = peer.info().identity == pool.endpoint.certified().0
            && peer.info().hello.boot == pool.service.hello().boot;
        is_that_node
            .then(|| Arc::new(Neighbour { pool: Arc::downgrade(&pool), number: OnceLock::new() }))
    }

    /// From now on, the calls to a node stay in memory.
    pub fn share_process_with(&self, node: OwnNode) {
        self.inner.state().own_node = Some(node);
    }
}

impl Neighbour {
    /// The caller's streams of a new call, and its other side. None unless both ends have the
    /// connection open.
    pub fn open(&self, near: &Peer) -> Option<((Output, Input), Callee)> {
        let pool = self.pool.upgrade()?;
        let far = self.far_end(&pool, near).filter(|far| !far.is_closed() && !near.is_closed())?;
        let (requests, served_requests) = in_memory();
        let (served_replies, replies) = in_memory();

        let writer = FrameWriter::of_replies(served_replies, far.support().release());
        let reader = FrameReader::of_requests(served_requests, pool.budget(&far.info().identity));
        let call = dispatch(
            pool.env.clone(),
            pool.service.clone(),
            far.shared_info().clone(),
            far.grant().clone(),
            writer,
            reader,
        );
        let serving = async move {
            tokio::select! {
                biased;
                () = call => {}
                () = far.closed() => {}
            }
        };
        Some(((requests, replies), Callee { env: pool.env.clone(), serving: Box::pin(serving) }))
    }

    fn far_end(&self, pool: &Inner, near: &Peer) -> Option<Peer> {
        let state = pool.read();
        if let Some(number) = self.number.get() {
            return state.connections.get(number).cloned();
        }
        let secret = session_secret(near)?;
        let is_far_end = |far: &Peer| {
            far.info().dialled != near.info().dialled && session_secret(far) == Some(secret)
        };
        let (number, far) = state.connections.iter().rev().find(|(_, far)| is_far_end(far))?;
        self.number.get_or_init(|| *number);
        Some(far.clone())
    }
}

/// What only the two ends of one connection have in common (RFC 5705).
fn session_secret(peer: &Peer) -> Option<[u8; 16]> {
    let mut secret = [0; 16];
    peer.connection().export_keying_material(&mut secret, b"beam neighbour", &[]).ok()?;
    Some(secret)
}
