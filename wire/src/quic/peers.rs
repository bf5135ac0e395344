//! The connection pool of an endpoint: opens, accepts, reuses and closes connections, and serves
//! the calls on them.

mod handshake;
mod handshake_slots;
mod hosts;
mod lifetime;
mod neighbour;
mod opened;
mod outages;

pub(super) use lifetime::Lifetime;
pub use neighbour::OwnNode;
pub(super) use neighbour::{Neighbour, Start};

use super::frame::{Budget, FrameReader, FrameWriter, reason};
use super::peer::{Refusal, certificate};
use super::serve::dispatch;
use super::{CallOptions, Caller, Directory, Endpoint, Lane, Peer, PeerInfo, Service};
use crate::database::Grant;
use crate::env::{Env, Watched};
use crate::error::{CallError, Code};
use crate::identity::{Identity, Role};
use crate::ids::Name;
use crate::message::Call;
use crate::message::support::Support;
use crate::topology::Address;
use crossbeam_utils::sync::{ShardedLock, ShardedLockReadGuard, ShardedLockWriteGuard};
use futures::FutureExt;
use futures::future::{BoxFuture, Shared};
use futures::stream::{FuturesUnordered, StreamExt};
use handshake_slots::{Admission, HandshakeSlot, HandshakeSlots};
use hosts::{Fallback, Hosts};
use opened::{Counted, Opened};
use outages::Outages;
use quinn::{Connection, VarInt};
use std::collections::BTreeMap;
use std::net::{IpAddr, SocketAddr};
use std::sync::{Arc, Weak};
use std::time::Duration;
use tokio::sync::{Semaphore, oneshot};
use tokio::time::Instant;

/// The timeout for connecting to one address, with the handshake: two round trips, and one lost
/// packet.
const DIAL_TIMEOUT: Duration = Duration::from_secs(2);

/// How long an address is tried alone before the next one is tried as well (RFC 8305, section 5).
const NEXT_ADDRESS_AFTER: Duration = Duration::from_millis(250);

/// The timeout for the handshake of an incoming connection.
const GREETING_TIMEOUT: Duration = Duration::from_secs(3);

/// After a failed connection attempt, further ones to the same target fail immediately for this
/// long.
const DIAL_PAUSE: Duration = Duration::from_millis(200);

/// How long a connection waits for a slot if others from the same address have taken all that it
/// may have, and how often it tries: a burst of honest clients behind one address is over sooner.
const PLACE_TIMEOUT: Duration = Duration::from_secs(1);
const PLACE_INTERVAL: Duration = Duration::from_millis(50);

/// How many connections may wait for that. Further ones are refused.
const WAITING_MAX: usize = 128;

/// How often the wall clock is compared with the end of a connection. The monotonic clock stands
/// still while a machine sleeps.
const CLOCK_INTERVAL: Duration = Duration::from_secs(30);

/// The calls of a connection that begin together. If they are brief, they end before more begin:
/// their data then stays in the processor's caches, and the caller handles their replies while the
/// next ones run.
const CALLS_TOGETHER: usize = 16;

/// The target of a connection. The certificate of the peer must match it.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Target {
    /// The name of the node; none for any node at these addresses.
    pub node: Option<Name>,
    /// The datacenter of the node; none for any.
    pub datacenter: Option<Name>,
    /// A role that it must have; none for any. Without it, whoever controls DNS and has the key of
    /// any node could answer in place of the log.
    pub role: Option<Role>,
    /// The addresses to try, in this order but alternating between IPv6 and IPv4. The next one is
    /// tried when one has failed, or after 250 ms. A host name is resolved for each connection
    /// attempt.
    pub addresses: Vec<Address>,
}

/// All connections of one endpoint, outgoing and incoming. Clones share them.
#[derive(Clone)]
pub struct Peers {
    inner: Arc<Inner>,
}

struct Inner {
    env: Env,
    endpoint: Endpoint,
    service: Arc<dyn Service>,
    slots: Arc<HandshakeSlots>,
    waiting: Arc<Semaphore>,
    opened: Arc<Opened>,
    /// Each call reads it, so each thread has a lock of its own for that.
    state: ShardedLock<State>,
}

#[derive(Default)]
struct State {
    next: u64,
    /// Oldest first.
    connections: BTreeMap<u64, Peer>,
    /// The connections of each node, oldest first.
    nodes: BTreeMap<Name, Vec<Peer>>,
    dials: BTreeMap<DialKey, Dial>,
    hosts: Hosts,
    /// See [`Peers::report_failures_to`].
    failed_dials: Arc<Watched<()>>,
    /// See [`Peers::log_failures`].
    outages: Option<Outages>,
    /// See [`Peers::share_process_with`].
    own_node: Option<OwnNode>,
    /// The memory for incomplete requests of each connected peer.
    budgets: BTreeMap<Identity, Weak<Budget>>,
}

type DialKey = (Target, Lane);

enum Dial {
    Underway(Shared<BoxFuture<'static, Result<Peer, CallError>>>),
    Failed { until: Instant, error: CallError },
}

impl Peers {
    /// Starts the pool. It accepts connections if the endpoint has a server configuration.
    pub fn start(env: Env, endpoint: Endpoint, service: Arc<dyn Service>) -> Peers {
        let (slots, waiting) = (Arc::default(), Arc::new(Semaphore::new(WAITING_MAX)));
        let opened = Arc::new(Opened::new(endpoint.connections_max()));
        let inner =
            Inner { env, endpoint, service, slots, waiting, opened, state: ShardedLock::default() };
        let peers = Peers { inner: Arc::new(inner) };
        // The task ends when the endpoint is closed, or with its environment.
        peers.inner.env.tasks().serve("quic.accept", peers.clone().accept()).detach();
        peers
    }

    /// From now on, a failed connection attempt makes this directory ask DNS again: the address may
    /// be wrong, or other nodes may have taken over.
    pub fn report_failures_to(&self, directory: &Directory) {
        self.inner.state().failed_dials = directory.failed_dials();
    }

    /// Returns a connection to the target: an existing one, or a new one. Concurrent callers share
    /// one connection attempt, which takes at most 2 s per address, and 5 s to resolve a host name.
    ///
    /// # Errors
    /// If no address leads to the target. For 200 ms after a failure, further calls fail
    /// immediately with the same error.
    pub async fn peer(&self, target: &Target, lane: Lane) -> Result<Peer, CallError> {
        let found = self.inner.read().find(target, lane);
        if let Some(peer) = found {
            if peer.lifetime().take_attempt(self.inner.env.unix_time()) {
                self.replace(target.clone(), lane, Some(peer.lifetime().ends()));
            }
            return Ok(peer);
        }

        let dial = {
            let mut state = self.inner.state();
            // Another caller may have connected meanwhile.
            if let Some(peer) = state.find(target, lane) {
                return Ok(peer);
            }
            let key = (target.clone(), lane);
            match state.dials.get(&key) {
                Some(Dial::Underway(dial)) => dial.clone(),
                Some(Dial::Failed { until, error }) if self.inner.env.now() < *until => {
                    return Err(error.clone());
                }
                _ => {
                    let dial = self.start_dial(key.clone());
                    state.dials.insert(key, Dial::Underway(dial.clone()));
                    dial
                }
            }
        };
        dial.await
    }

    /// [`Peer::call`] with a deadline.
    ///
    /// # Errors
    /// As [`Peer::call`].
    pub async fn call<C: Call>(
        &self,
        peer: &Peer,
        request: &C,
        deadline: Instant,
    ) -> Result<Caller<C>, CallError> {
        peer.call(request, CallOptions { deadline: Some(deadline) }).await
    }

    /// The peers of all current connections.
    pub fn connections(&self) -> Vec<PeerInfo> {
        self.inner.state().connections.values().map(|peer| peer.info().clone()).collect()
    }

    /// The connection on which a call has arrived, to call back; none if it is gone. `caller` is
    /// [`Incoming::peer`](super::Incoming::peer).
    pub fn connection_of(&self, caller: &Arc<PeerInfo>) -> Option<Peer> {
        self.inner
            .state()
            .connections
            .values()
            .find(|peer| Arc::ptr_eq(peer.shared_info(), caller))
            .cloned()
    }

    /// The newest open connection to each node, for calls.
    pub fn nodes(&self) -> Vec<Peer> {
        let state = self.inner.state();
        let usable = |peer: &&Peer| peer.info().lane == Lane::Calls && !peer.is_closed();
        state.nodes.values().filter_map(|same| same.iter().rev().find(usable).cloned()).collect()
    }

    /// The endpoint.
    pub fn endpoint(&self) -> &Endpoint {
        &self.inner.endpoint
    }

    /// Connects in a separate task, so that it continues for other callers if the first one is
    /// cancelled.
    fn start_dial(&self, key: DialKey) -> Shared<BoxFuture<'static, Result<Peer, CallError>>> {
        let (done, outcome) = oneshot::channel();
        let peers = self.clone();
        let task = async move {
            let dialled = peers.dial(&key.0, key.1, None).await;
            peers.log_dial(&key.0, &dialled);
            let mut state = peers.inner.state();
            let now = peers.inner.env.now();
            state
                .dials
                .retain(|_, dial| !matches!(dial, Dial::Failed { until, .. } if *until <= now));
            match &dialled {
                Ok(_) => state.dials.remove(&key),
                Err(error) => {
                    state.failed_dials.update(|()| {});
                    state
                        .dials
                        .insert(key, Dial::Failed { until: now + DIAL_PAUSE, error: error.clone() })
                }
            };
            drop(state);
            // All callers may have been cancelled.
            let _ = done.send(dialled);
        };
        self.inner.env.tasks().serve("quic.dial", task).detach();
        let stopped = || CallError::elsewhere(Code::Unavailable, "the node is shutting down");
        outcome.map(move |outcome| outcome.unwrap_or_else(|_| Err(stopped()))).boxed().shared()
    }

    fn log_dial(&self, target: &Target, dialled: &Result<Peer, CallError>) {
        let Some(node) = &target.node else { return };
        let is_logged = self.inner.state().outages.as_mut().is_some_and(|outages| match dialled {
            Ok(_) => outages.connected(node),
            Err(_) => outages.failed(node, self.inner.env.now()),
        });
        match dialled {
            _ if !is_logged => {}
            // `beam` prints the events of this target whatever the log level.
            Ok(_) => tracing::info!(target: "beam::process", "connected to {node} again"),
            Err(error) => tracing::warn!("{}", error.message),
        }
    }

    /// Replaces the connection of a client that has a new certificate, even if the connection is
    /// idle. Nodes would otherwise report that the client's certificate was not renewed.
    fn show_new_certificate(&self, old: &Peer) {
        let PeerInfo { hello, remote, lane, .. } = old.info();
        let target = Target {
            node: Some(hello.name.clone()),
            datacenter: None,
            role: None,
            addresses: vec![Address::Ip(*remote)],
        };
        let newest = self.inner.state().find(&target, *lane);
        if newest.is_some_and(|newest| Arc::ptr_eq(newest.shared_info(), old.shared_info())) {
            self.replace(target, *lane, None);
        }
    }

    /// Opens a further connection; with `after`, only if it lasts longer than that. New calls use
    /// it as soon as it is open, and those under way stay where they are.
    fn replace(&self, target: Target, lane: Lane, after: Option<Duration>) {
        let peers = self.clone();
        let task = async move {
            if let Err(e) = peers.dial(&target, lane, after).await {
                tracing::debug!("a connection is not replaced yet: {e}");
            }
        };
        self.inner.env.tasks().serve("quic.replace", task).detach();
    }

    async fn dial(
        &self,
        target: &Target,
        lane: Lane,
        after: Option<Duration>,
    ) -> Result<Peer, CallError> {
        let name = || target.node.as_ref().map_or("a node".to_owned(), Name::to_string);
        let env = &self.inner.env;
        let dial = |address: SocketAddr| async move {
            let dialled =
                env.timeout(DIAL_TIMEOUT, self.dial_address(target, lane, address, after)).await;
            (
                address,
                dialled
                    .unwrap_or_else(|_| Err(CallError::elsewhere(Code::Unavailable, "timed out"))),
            )
        };
        let hosts = self.inner.state().hosts.clone();
        let resolved = hosts.resolve(env, &target.addresses, Fallback::LastKnown).await;
        let mut failures = resolved.failures.clone();
        let mut denied = !resolved.addresses.is_empty();
        let mut left = alternating(&resolved.addresses).into_iter();
        // Dropping those that are slower closes their connections.
        let mut dials: FuturesUnordered<_> = left.next().into_iter().map(dial).collect();
        while !dials.is_empty() {
            let wait = if left.len() == 0 { DIAL_TIMEOUT * 2 } else { NEXT_ADDRESS_AFTER };
            match env.timeout(wait, dials.next()).await {
                Ok(Some((_, Ok(peer)))) => return Ok(peer),
                Ok(Some((address, Err(failure)))) => {
                    denied &= failure.code == Code::Denied;
                    failures.push(format!("{}: {failure}", resolved.describe(address)));
                }
                Ok(None) | Err(_) => {}
            }
            dials.extend(left.next().map(dial));
        }
        if failures.is_empty() {
            return Err(CallError::elsewhere(
                Code::Unavailable,
                format!("{} has no known address", name()),
            ));
        }
        let code = if denied { Code::Denied } else { Code::Unavailable };
        Err(CallError::elsewhere(
            code,
            format!("cannot connect to {}: {}", name(), failures.join("; ")),
        ))
    }

    async fn accept(self) {
        while let Some(incoming) = self.inner.endpoint.accept().await {
            let from = incoming.remote_address();
            match self
                .inner
                .slots
                .admit(from.ip(), incoming.remote_address_validated() || !incoming.may_retry())
            {
                Admission::Accept(slot) => {
                    let handshake = self.clone().shake(incoming, slot);
                    self.inner.env.tasks().serve("quic.welcome", handshake).detach();
                }
                Admission::Validate => {
                    if let Err(e) = incoming.retry() {
                        tracing::debug!("cannot send a QUIC Retry: {e}");
                    }
                }
                Admission::Refuse => match self.inner.waiting.clone().try_acquire_owned() {
                    Ok(waiting) => {
                        let peers = self.clone();
                        let handshake = async move {
                            match peers.await_place(from.ip()).await {
                                Some(slot) => {
                                    drop(waiting);
                                    peers.shake(incoming, slot).await
                                }
                                None => incoming.refuse(),
                            }
                        };
                        self.inner.env.tasks().serve("quic.welcome", handshake).detach();
                    }
                    Err(_) => incoming.refuse(),
                },
            }
        }
    }

    async fn await_place(&self, from: IpAddr) -> Option<HandshakeSlot> {
        let until = self.inner.env.now() + PLACE_TIMEOUT;
        while self.inner.env.now() < until {
            self.inner.env.sleep(PLACE_INTERVAL).await;
            if let Admission::Accept(slot) = self.inner.slots.admit(from, true) {
                return Some(slot);
            }
        }
        None
    }

    async fn shake(self, incoming: quinn::Incoming, _place: HandshakeSlot) {
        let from = incoming.remote_address();
        match self.inner.env.timeout(GREETING_TIMEOUT, self.welcome(incoming)).await {
            Ok(Ok(_)) => {}
            Ok(Err(e)) => tracing::info!("rejected a connection from {from}: {e}"),
            Err(_) => tracing::info!("rejected a connection from {from}: the handshake timed out"),
        }
    }

    /// Adds a connection to the pool, and serves its calls until it ends, or until the certificate
    /// of either side ends. An incoming one is counted until then.
    fn admit(
        &self,
        connection: Connection,
        info: PeerInfo,
        grant: Grant,
        support: Support,
        our_end: Duration,
        counted: Option<Counted>,
    ) -> Peer {
        let env = &self.inner.env;
        let lifetime = Lifetime::new(env.unix_time(), info.not_after.min(our_end));
        let mut peer = Peer::new(env.clone(), connection, info, grant, support, lifetime);
        peer.neighbour = self.neighbour(&peer);
        let id = self.inner.state().insert(peer.clone());
        let peers = self.clone();
        let served = peer.clone();
        let task = async move {
            let _counted = counted;
            tokio::select! {
                biased;
                () = peers.serve(&served) => {}
                () = peers.inner.endpoint.watch_losses(served.connection()) => {}
                (code, why) = peers.invalid(&served, our_end) => {
                    served.connection().close(code, why.as_bytes())
                }
            }
            peers.inner.state().remove(id);
        };
        env.tasks().serve("quic.connection", task).detach();
        peer
    }

    /// Waits until a certificate of the connection is no longer valid, and returns the reason.
    async fn invalid(&self, peer: &Peer, our_end: Duration) -> (VarInt, String) {
        let Inner { env, endpoint, .. } = &*self.inner;
        let mut seen = endpoint.changes().version();
        let our_grant = endpoint.grant();
        let certificate = match certificate(peer.connection()) {
            Ok(certificate) => certificate,
            Err(refusal) => return (reason::REFUSED, refusal.to_string()),
        };
        // The handshake may have ended just before a change.
        let mut is_changed = true;
        loop {
            let left = peer.lifetime().ends().saturating_sub(env.unix_time());
            if left.is_zero() {
                return (reason::EXPIRED, "a certificate has expired".into());
            }
            if is_changed && let Err(why) = endpoint.check(&certificate, peer.info().dialled) {
                return (reason::REVOKED, why);
            }
            tokio::select! {
                biased;
                () = endpoint.changes().changed_since(seen) => {
                    seen = endpoint.changes().version();
                    let (identity, new_end) = endpoint.certified();
                    let is_other_certificate = new_end > our_end || endpoint.grant() != our_grant;
                    if identity.client_role().is_some() && is_other_certificate {
                        self.show_new_certificate(peer);
                    } else if new_end > peer.lifetime().ends() {
                        peer.lifetime().renewed(env.unix_time());
                    }
                    is_changed = true;
                }
                () = env.sleep(left.min(CLOCK_INTERVAL)) => is_changed = false,
            }
        }
    }

    async fn serve(&self, peer: &Peer) {
        let budget = self.inner.state().budget(&peer.info().identity);
        let release = peer.support().release();
        loop {
            for _ in 0..CALLS_TOGETHER {
                let Ok((send, receive)) = peer.connection().accept_bi().await else { return };
                self.dispatch(
                    peer,
                    FrameWriter::of_replies(send, release),
                    FrameReader::of_requests(receive, budget.clone()),
                );
            }
            beam_env::runtime::let_brief_tasks_end(&self.inner.env).await;
        }
    }

    fn dispatch(&self, peer: &Peer, writer: FrameWriter, reader: FrameReader) {
        let Inner { env, service, .. } = &*self.inner;
        let call = dispatch(
            env.clone(),
            service.clone(),
            peer.shared_info().clone(),
            peer.grant().clone(),
            writer,
            reader,
        );
        env.tasks().serve("quic.call", call).detach();
    }

    /// From now on, logs a warning with the reason when attempts to connect to a node have failed
    /// for 3 s. The warning is repeated every 10 minutes, and the end of the outage is logged, too.
    pub fn log_failures(&self) {
        self.inner.state().outages.get_or_insert_default();
    }

    /// Checks that a node answers at one of the target's addresses. [`Peers::peer`] does not show
    /// that, because it also returns a connection to an address that the node had before.
    ///
    /// # Errors
    /// If no node answers there, or another one; or if its host name cannot be resolved now.
    pub async fn check_address(&self, target: &Target) -> Result<(), CallError> {
        let any_node = Target {
            node: None,
            datacenter: None,
            role: None,
            addresses: self.resolve(target).await?.into_iter().map(Address::Ip).collect(),
        };
        let peer = self.peer(&any_node, Lane::Calls).await?;
        let PeerInfo { identity, remote, .. } = peer.info();
        let other_node = |refusal: Refusal| {
            CallError::elsewhere(Code::Unavailable, format!("{remote}: {refusal}"))
        };
        target.check(identity).map_err(other_node)
    }

    /// The addresses of a target, with the IP addresses that its host names have now.
    ///
    /// # Errors
    /// If a host name cannot be resolved.
    pub async fn resolve(&self, target: &Target) -> Result<Vec<SocketAddr>, CallError> {
        let hosts = self.inner.state().hosts.clone();
        let resolved = hosts.resolve(&self.inner.env, &target.addresses, Fallback::None).await;
        match resolved.failures.is_empty() {
            true => Ok(resolved.addresses),
            false => Err(CallError::elsewhere(Code::Unavailable, resolved.failures.join("; "))),
        }
    }

    /// All connections of clients.
    pub fn clients(&self) -> Vec<Peer> {
        let is_client = |peer: &&Peer| peer.info().identity.client_role().is_some();
        self.inner.state().connections.values().filter(is_client).cloned().collect()
    }
}

/// IPv6 and IPv4 addresses in turn, so that a broken network of one kind costs one attempt (RFC
/// 8305, section 4).
fn alternating(addresses: &[SocketAddr]) -> Vec<SocketAddr> {
    let (six, four): (Vec<SocketAddr>, Vec<SocketAddr>) =
        addresses.iter().partition(|address| address.is_ipv6());
    let turns = six.len().max(four.len());
    (0..turns).flat_map(|turn| six.get(turn).into_iter().chain(four.get(turn))).copied().collect()
}

impl Inner {
    fn state(&self) -> ShardedLockWriteGuard<'_, State> {
        self.state.write().expect("no panic while the state is locked")
    }

    fn read(&self) -> ShardedLockReadGuard<'_, State> {
        self.state.read().expect("no panic while the state is locked")
    }

    /// See [`State::budget`].
    fn budget(&self, peer: &Identity) -> Arc<Budget> {
        let known = self.read().budgets.get(peer).and_then(Weak::upgrade);
        known.unwrap_or_else(|| self.state().budget(peer))
    }
}

impl Target {
    /// Checks that the certificate of a peer matches the target.
    fn check(&self, identity: &Identity) -> Result<(), Refusal> {
        let other = |wanted: String| Err(Refusal::Other { found: identity.to_string(), wanted });
        let Identity::Node { datacenter, node, .. } = identity else {
            return other("a node".into());
        };
        match (&self.node, &self.datacenter) {
            (Some(name), _) if name != node => other(format!("node {name}")),
            (_, Some(name)) if name != datacenter => other(format!("in datacenter {name}")),
            _ => match self.role {
                Some(role) if !identity.has_role(role) => {
                    other(format!("a node with the role {role}"))
                }
                _ => Ok(()),
            },
        }
    }

    /// Whether a connection leads to the node itself, and not to a tool that uses the node's
    /// certificate and serves no calls: either it is outgoing, or it comes from the listen port of
    /// the node. The IP address may differ from that in DNS, if the node has several or is behind a
    /// router.
    fn is_at(&self, info: &PeerInfo) -> bool {
        info.dialled || self.addresses.iter().any(|address| address.port() == info.remote.port())
    }
}

impl State {
    /// The newest open connection: after a restart of the peer, older ones are dead but may not
    /// have timed out yet.
    fn find(&self, target: &Target, lane: Lane) -> Option<Peer> {
        let fits = |peer: &&Peer| {
            peer.info().lane == lane
                && !peer.is_closed()
                && target.check(&peer.info().identity).is_ok()
        };
        match &target.node {
            Some(node) => {
                let itself = |peer: &&Peer| target.is_at(peer.info());
                self.nodes.get(node)?.iter().rev().filter(itself).find(fits).cloned()
            }
            None => {
                let there = |peer: &&Peer| {
                    target.addresses.iter().any(|at| self.hosts.leads_to(at, peer.info().remote))
                };
                self.connections.values().rev().filter(there).find(fits).cloned()
            }
        }
    }

    /// The memory for incomplete requests of a peer, which all its connections share.
    fn budget(&mut self, peer: &Identity) -> Arc<Budget> {
        if let Some(budget) = self.budgets.get(peer).and_then(Weak::upgrade) {
            return budget;
        }
        self.budgets.retain(|_, budget| budget.strong_count() > 0);
        let budget = Arc::new(Budget::default());
        self.budgets.insert(peer.clone(), Arc::downgrade(&budget));
        budget
    }

    fn insert(&mut self, peer: Peer) -> u64 {
        let id = self.next;
        self.next += 1;
        if let Identity::Node { node, .. } = &peer.info().identity {
            let same = self.nodes.entry(node.clone()).or_default();
            // A new process at the same address means that the old one is gone. A tool that uses
            // the node's certificate has another address, and replaces nothing.
            let gone = |old: &&Peer| {
                old.info().remote == peer.info().remote
                    && old.info().hello.boot != peer.info().hello.boot
            };
            for old in same.iter().filter(gone) {
                old.connection().close(reason::REPLACED, b"the node has restarted");
            }
            same.push(peer.clone());
        }
        self.connections.insert(id, peer);
        id
    }

    fn remove(&mut self, id: u64) {
        let Some(peer) = self.connections.remove(&id) else { return };
        let Identity::Node { node, .. } = &peer.info().identity else { return };
        if let Some(same) = self.nodes.get_mut(node) {
            same.retain(|other| other.connection().stable_id() != peer.connection().stable_id());
            if same.is_empty() {
                self.nodes.remove(node);
            }
        }
    }
}
