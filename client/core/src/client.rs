//! The client: its options, and the state that all of its calls share.

use crate::copies::UnsentIds;
use crate::error::{ClientError, ConfigError};
use crate::nodes::ApiNodes;
use crate::pace::Pace;
use crate::request::{Request, Requests};
use beam_certs::CredentialFiles;
use beam_wire::command::Part;
use beam_wire::database::{DatabaseName, DatabaseNameError};
use beam_wire::env::{Env, Task};
use beam_wire::message::Kind;
use beam_wire::message::contain::ClientClaim;
use beam_wire::message::hello::Hello;
use beam_wire::message::request::Bounded;
use beam_wire::quic::{
    Directory, DirectoryOptions, Endpoint, EndpointOptions, Incoming, NodeAddress, Peers, Service,
    Tls,
};
use beam_wire::topology::{LiveTopology, Topology};
use beam_wire::{CallError, Code, Name, Position, Role, Version};
use futures::future::BoxFuture;
use std::net::{Ipv4Addr, Ipv6Addr, SocketAddr};
use std::path::PathBuf;
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;
use tokio::time::Instant;

/// The options of a [`Client`]. [`Client::builder`] creates them from files and environment
/// variables.
#[derive(Clone)]
pub struct ClientOptions {
    zone: String,
    pub(crate) datacenters: Vec<Name>,
    tls: Tls,
    timeout: Duration,
    bind: Option<SocketAddr>,
    directory: DirectoryOptions,
}

impl ClientOptions {
    /// Options for the cluster in a DNS zone. `datacenters` is in order of preference, and `tls`
    /// has the certificate of the client.
    pub fn new(zone: &str, datacenters: Vec<Name>, tls: Tls) -> ClientOptions {
        let timeout = DEFAULT_TIMEOUT;
        let directory = DirectoryOptions::default();
        ClientOptions { zone: zone.to_owned(), datacenters, tls, timeout, bind: None, directory }
    }

    /// Options for the cluster of a topology. Its datacenters are preferred in the order of the
    /// file: see [`ClientOptions::prefer`].
    pub fn of(topology: &Topology, tls: Tls) -> ClientOptions {
        ClientOptions::new(&topology.zone, topology.datacenters.clone(), tls)
    }

    /// Prefers the api nodes of this datacenter. Those of the others are used if they fail.
    pub fn prefer(mut self, datacenter: &Name) -> ClientOptions {
        self.datacenters.retain(|dc| dc != datacenter);
        self.datacenters.insert(0, datacenter.clone());
        self
    }

    /// The timeout of a call, including all retries. The default is 30 s.
    pub fn timeout(mut self, timeout: Duration) -> ClientOptions {
        self.timeout = timeout;
        self
    }

    /// The local UDP address. The default is any address, with an ephemeral port.
    pub fn bind(mut self, address: SocketAddr) -> ClientOptions {
        self.bind = Some(address);
        self
    }

    /// How often the nodes are discovered again by DNS.
    pub fn directory(mut self, options: DirectoryOptions) -> ClientOptions {
        self.directory = options;
        self
    }
}

/// A client of a Beam cluster. It connects to the api nodes when needed, and retries on others when
/// one fails.
///
/// Clones share the connections, so one client per process is enough. Create it with
/// [`Client::open`], [`Client::builder`] or [`Client::connect`]. It uses the database `default`;
/// [`Client::database`] returns a client for another one.
#[derive(Clone)]
pub struct Client {
    inner: Arc<Inner>,
    timeout: Duration,
    /// The greatest age of what this clone reads at `Recent` and `AtLeast`.
    max_age: Option<Duration>,
    /// The size of the query or update that the calls of this clone send.
    pub(crate) text_bytes: usize,
    /// Whether that may have SERVICE or LOAD.
    pub(crate) calls_out: bool,
    /// Whether its writes are the batches of a load, which api nodes hold back on purpose.
    pub(crate) is_loading: bool,
    /// Whether this client sends or commits parts without inserts, which api nodes admit also at a
    /// full disk.
    pub(crate) only_deletes: bool,
    /// Whether its commits are those of a copy that is validated afterwards.
    pub(crate) skips_validation: bool,
    /// The deadline of the call that the calls of this clone belong to.
    ends: Option<Instant>,
    /// The query or update that the calls of this clone belong to.
    request: Option<Arc<Request>>,
    /// The user for whom this clone writes.
    pub(crate) user: Option<Name>,
    /// Whether that user may change the shapes.
    pub(crate) is_user_admin: bool,
    /// The database that the calls of this clone read and write.
    pub(crate) database: Result<DatabaseName, DatabaseNameError>,
}

pub(crate) struct Inner {
    pub(crate) env: Env,
    pub(crate) began: Instant,
    pub(crate) options: ClientOptions,
    endpoint: Endpoint,
    pub(crate) peers: Peers,
    pub(crate) directory: Directory,
    pub(crate) nodes: Mutex<ApiNodes>,
    pub(crate) pace: Mutex<Pace>,
    pub(crate) unsent_ids: Mutex<UnsentIds>,
    requests: Arc<Requests>,
    /// The newest known version, and when it was received. Versions count for all databases.
    newest: Mutex<Option<(Version, Instant)>>,
    /// Watches the certificate. Ends with the client.
    certificate: Mutex<Option<Task>>,
    /// Watches the topology file. Ends with the client.
    pub(crate) topology_file: Mutex<Option<Task>>,
}

/// The default of [`ClientOptions::timeout`].
pub(crate) const DEFAULT_TIMEOUT: Duration = Duration::from_secs(30);

/// The bytes of a result that are fetched before they are read: enough for 35 MB/s from an api node
/// that is 60 ms away.
const RESULT_WINDOW: u32 = 2 << 20;

/// The timeout for discovering the first api node.
const DISCOVERY_TIMEOUT: Duration = Duration::from_secs(10);

/// The maximum age of the version at which ids are created: much less than the window in which the
/// cluster knows ids.
const NEWEST_AGE_MAX: Duration = Duration::from_secs(5);

impl Client {
    /// Creates a client with these options, and discovers the api nodes. [`Client::open`] and
    /// [`Client::builder`] do the same from files.
    ///
    /// # Errors
    /// [`ClientError::Endpoint`] if no UDP socket can be opened or the certificate is unusable;
    /// [`ClientError::NoApiNode`] if no api node is found.
    pub async fn connect(env: Env, options: ClientOptions) -> Result<Client, ClientError> {
        let directory = Directory::start(
            &env,
            &options.zone,
            options.datacenters.clone(),
            &[Role::Api],
            options.directory.clone(),
        );
        directory.ready(&env, DISCOVERY_TIMEOUT.min(options.timeout)).await?;
        let bind =
            options.bind.unwrap_or_else(|| any_address(&directory.nodes_everywhere(Role::Api)));
        let endpoint = Endpoint::open(&env, bind, options.tls.clone(), endpoint_options(&env))?;
        let requests = Arc::<Requests>::default();
        let hello = Hello::of(&options.tls.identity, env.random_u64());
        let service = Arc::new(Claims { hello, requests: requests.clone() });
        let peers = Peers::start(env.clone(), endpoint.clone(), service);
        peers.report_failures_to(&directory);
        let (began, timeout) = (env.now(), options.timeout);
        let (nodes, pace, newest) =
            (Mutex::new(ApiNodes::new(began)), Mutex::new(Pace::new()), Mutex::default());
        let inner = Inner {
            env,
            began,
            options,
            endpoint,
            peers,
            directory,
            nodes,
            pace,
            unsent_ids: Mutex::default(),
            requests,
            newest,
            certificate: Mutex::default(),
            topology_file: Mutex::default(),
        };
        Ok(Client {
            inner: Arc::new(inner),
            timeout,
            max_age: None,
            text_bytes: 0,
            calls_out: false,
            is_loading: false,
            only_deletes: false,
            skips_validation: false,
            ends: None,
            request: None,
            user: None,
            is_user_admin: false,
            database: Ok(DatabaseName::default()),
        })
    }

    /// The same client with another timeout per call, which includes all retries. It shares the
    /// connections.
    ///
    /// ```no_run
    /// use beam_client::Position;
    /// use std::time::Duration;
    /// # async fn example(client: beam_client::Client) -> Result<(), beam_client::ClientError> {
    /// let impatient = client.within(Duration::from_millis(300));
    /// let result = impatient.query_all("ASK { <urn:alice> ?p ?o }", Position::Recent).await?;
    /// # Ok(())
    /// # }
    /// ```
    pub fn within(&self, timeout: Duration) -> Client {
        Client { timeout, ..self.clone() }
    }

    /// The same client with a greatest age for its reads at [`Position::Recent`] and
    /// [`Position::AtLeast`], and for those of its sessions. It shares the connections.
    ///
    /// Such a read sees every write that was acknowledged more than `max_age` before it began. If
    /// the api node cannot tell that, the read waits and fails as one at [`Position::Latest`] does.
    /// An age of two round trips to the leader is enough for local answers.
    ///
    /// ```no_run
    /// use beam_client::Position;
    /// use std::time::Duration;
    /// # async fn example(client: beam_client::Client) -> Result<(), beam_client::ClientError> {
    /// let fresh = client.with_max_age(Duration::from_millis(200));
    /// let result = fresh.query_all("ASK { <urn:alice> ?p ?o }", Position::Recent).await?;
    /// # Ok(())
    /// # }
    /// ```
    pub fn with_max_age(&self, max_age: Duration) -> Client {
        Client { max_age: Some(max_age), ..self.clone() }
    }

    /// The position that a request names for a read of this clone, and the option that allows an
    /// older version.
    pub(crate) fn bounded(&self, position: Position) -> (Position, Option<Bounded>) {
        match (position, self.max_age) {
            (Position::Recent | Position::AtLeast(_), Some(max_age)) => {
                (Position::Latest, Some(Bounded { position, max_age }))
            }
            _ => (position, None),
        }
    }

    /// The same for a request that has no such option.
    pub(crate) async fn fresh_enough(&self, position: Position) -> Result<Position, ClientError> {
        if self.bounded(position).1.is_none() {
            return Ok(position);
        }
        Ok(Position::AtLeast(Box::pin(self.version_to_read(position)).await?.version))
    }

    /// The same client for the writes of one user. The [history](Client::history) names that user
    /// beside the client's certificate. It shares the connections.
    pub fn on_behalf_of(&self, user: Name) -> Client {
        Client { user: Some(user), is_user_admin: false, ..self.clone() }
    }

    /// As [`Client::on_behalf_of`], for a user who is an admin. If the client is an admin too, its
    /// transactions may then change a graph that `sh:shapesGraph` names.
    pub fn on_behalf_of_admin(&self, user: Name) -> Client {
        Client { is_user_admin: true, ..self.on_behalf_of(user) }
    }

    /// A clone for a call that consists of several requests, which share one timeout.
    pub(crate) fn for_one_call(&self) -> Client {
        self.ending(self.deadline())
    }

    /// A clone for the calls that send one query or update. They share a limit to the nodes that
    /// its text may reach.
    pub(crate) fn for_one_request(&self) -> Client {
        let request =
            self.request.clone().unwrap_or_else(|| Arc::new(self.inner.requests.begin(self.env())));
        Client { request: Some(request), ..self.clone() }
    }

    pub(crate) fn request(&self) -> Option<&Request> {
        self.request.as_deref()
    }

    /// A clone whose calls end at this deadline, if not before.
    pub(crate) fn ending(&self, deadline: Instant) -> Client {
        Client { ends: Some(deadline), ..self.clone() }
    }

    /// A clone for the calls that send this text, if it is not too long.
    pub(crate) fn for_text(&self, sparql: &str) -> Result<Client, ClientError> {
        crate::TextTooLong::check(sparql.len())?;
        Ok(Client {
            text_bytes: sparql.len(),
            calls_out: crate::statement::may_call_out(sparql),
            ..self.clone()
        })
    }

    /// As [`Client::for_text`]. The shapes of a validation count as its text.
    pub(crate) fn for_statement(
        &self,
        statement: &crate::Statement,
    ) -> Result<Client, ClientError> {
        let text_bytes = statement.content().len();
        crate::TextTooLong::check(text_bytes)?;
        Ok(Client { text_bytes, ..self.for_text(&statement.sparql)? })
    }

    /// A clone for calls that may outlive the current one, each with this timeout.
    pub(crate) fn for_background(&self, timeout: Duration) -> Client {
        Client { timeout, ends: None, request: None, ..self.clone() }
    }

    /// A clone for the calls that send this part of a large transaction.
    pub(crate) fn for_part(&self, part: &Part) -> Client {
        Client { only_deletes: part.inserts.is_empty(), ..self.for_load() }
    }

    /// A clone for the calls that commit a large transaction.
    pub(crate) fn for_commit(&self, only_deletes: bool) -> Client {
        Client { only_deletes, ..self.for_one_call() }
    }

    /// A clone for the calls that send this command.
    pub(crate) fn for_command(&self, command: &[u8]) -> Client {
        Client { text_bytes: command.len(), ..self.clone() }
    }

    /// A clone for the batches of a load, or the parts of a large transaction.
    pub(crate) fn for_load(&self) -> Client {
        Client { is_loading: true, ..self.clone() }
    }

    /// The deadline of a call that starts now.
    pub(crate) fn deadline(&self) -> Instant {
        self.deadline_after(self.timeout)
    }

    /// The end of a wait that starts now, or of the call that it belongs to if that is sooner.
    pub(crate) fn deadline_after(&self, wait: Duration) -> Instant {
        let own = self.inner.env.now() + wait;
        self.ends.map_or(own, |ends| ends.min(own))
    }

    pub(crate) fn inner(&self) -> &Inner {
        &self.inner
    }

    pub(crate) fn timeout(&self) -> Duration {
        self.timeout
    }

    pub(crate) fn forget_newest(&self) {
        *lock(&self.inner.newest) = None;
    }

    /// The newest known version, if it is recent enough for a new id.
    pub(crate) fn recent_version(&self) -> Option<Version> {
        let now = self.inner.env.now();
        lock(&self.inner.newest)
            .filter(|(_, received)| now - *received < NEWEST_AGE_MAX)
            .map(|(version, _)| version)
    }

    /// The clock and random numbers of the client.
    pub fn env(&self) -> &Env {
        &self.inner.env
    }

    /// Uses each new certificate, root and revocation that is written to a directory, from 30 s
    /// later on, for as long as the client exists. `name` is that of the client's files.
    /// [`Client::open`] and [`crate::ClientBuilder::open`] do so by themselves.
    ///
    /// # Errors
    /// [`ClientError::Config`] if the files are missing or invalid now. Later, the old certificate
    /// stays in use.
    pub fn watch_certificate(
        &self,
        directory: impl Into<PathBuf>,
        name: &str,
    ) -> Result<(), ClientError> {
        let env = self.env();
        let endpoint = self.inner.endpoint.clone();
        let watching = beam_certs::keep_current(env, directory.into(), name, endpoint)
            .map_err(ConfigError::from)?;
        *lock(&self.inner.certificate) = Some(env.tasks().serve("client.certificate", watching));
        Ok(())
    }

    /// Logs a warning with `tracing` when attempts to connect to a node have failed for 3 s, and
    /// then every 10 minutes.
    pub fn log_connection_failures(&self) {
        self.inner.peers.log_failures();
    }

    /// Uses the api nodes of all datacenters that this topology has after each of its changes.
    /// Datacenters that the client's options do not name are tried last. [`Client::open`] and
    /// [`crate::ClientBuilder::open`] follow their topology file by themselves.
    ///
    /// The client keeps its api nodes until one of the changed topology answers.
    pub fn follow_topology(&self, topology: &LiveTopology) {
        self.inner.directory.follow_checked(topology, &self.inner.peers);
    }

    /// The topology that the client follows, as it is now; none if it follows none.
    pub fn topology(&self) -> Option<Arc<Topology>> {
        self.inner.directory.topology().map(|topology| topology.get())
    }

    /// Replaces the certificate, the trusted roots and the revocations. Long-running programs must
    /// do so before their certificate expires, unless they use [`Client::watch_certificate`].
    ///
    /// # Errors
    /// [`ClientError::Endpoint`] if it is unusable, or of another client or role. The old one stays
    /// in use.
    pub fn set_tls(&self, tls: Tls) -> Result<(), ClientError> {
        Ok(self.inner.endpoint.set_tls(tls)?)
    }

    /// When the certificate in use expires, in Unix time.
    pub fn certificate_expiry(&self) -> Duration {
        self.inner.endpoint.tls().not_after
    }

    /// Closes all connections, and waits until the nodes are notified. Calls in progress fail.
    /// Without this call, the connections are closed when the last clone of the client is dropped,
    /// with all of its results and sessions.
    pub async fn close(&self) {
        self.inner.endpoint.close("the client was closed").await;
    }

    /// A query returned this version. Only a linearizable one shows how far the log is.
    pub(crate) fn observe_read(&self, position: Position, version: Version) {
        if position == Position::Latest {
            self.observe(version);
        }
    }

    /// The log has reached this version.
    pub(crate) fn observe(&self, version: Version) {
        let now = self.inner.env.now();
        let mut newest = lock(&self.inner.newest);
        match *newest {
            Some((old, _)) if (old.epoch, old.index) > (version.epoch, version.index) => {}
            _ => *newest = Some((version, now)),
        }
    }

    /// As [`Client::watch_certificate`]. It also fetches the renewals that the cluster has, and
    /// stores them.
    ///
    /// # Errors
    /// As [`Client::watch_certificate`].
    pub fn keep_renewed(&self, files: CredentialFiles) -> Result<(), ClientError> {
        let Inner { env, peers, directory, certificate, .. } = self.inner();
        let renewing =
            files.keep_renewed(env, peers.clone(), directory.clone()).map_err(ConfigError::from)?;
        *lock(certificate) = Some(env.tasks().serve("client.certificate", renewing));
        Ok(())
    }

    /// Keeps its calls to a node of this process in memory. It must be called before the first
    /// call.
    pub fn share_process_with(&self, node: beam_wire::quic::OwnNode) {
        self.inner.peers.share_process_with(node);
    }
}

impl Drop for Inner {
    fn drop(&mut self) {
        self.endpoint.close_now("the client was closed");
    }
}

pub(crate) fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().expect("no panic while it is locked")
}

/// The window of a connection has room for all of its streams, so that results which are not read
/// hold up no other call.
fn endpoint_options(env: &Env) -> EndpointOptions {
    let usual = EndpointOptions::wan(env.random());
    EndpointOptions {
        stream_window: RESULT_WINDOW,
        connection_window: RESULT_WINDOW.saturating_mul(usual.streams_max),
        ..usual
    }
}

/// Any local address from which all nodes can be reached: that of IPv6 reaches IPv4, too.
fn any_address(nodes: &[NodeAddress]) -> SocketAddr {
    let mut addresses = nodes.iter().flat_map(|node| &node.addresses);
    if addresses.any(|address| address.socket().is_none_or(|socket| socket.is_ipv6())) {
        (Ipv6Addr::UNSPECIFIED, 0).into()
    } else {
        (Ipv4Addr::UNSPECIFIED, 0).into()
    }
}

/// Serves the one call that api nodes make to clients.
struct Claims {
    hello: Hello,
    requests: Arc<Requests>,
}

impl Service for Claims {
    fn hello(&self) -> Hello {
        self.hello.clone()
    }

    fn serve(&self, call: Incoming) -> BoxFuture<'static, Result<(), CallError>> {
        let requests = self.requests.clone();
        Box::pin(async move {
            if call.kind != Kind::ClientClaim {
                return Err(CallError::never(
                    Code::UnknownKind,
                    format!("clients do not serve {:?}", call.kind),
                ));
            }
            let mut call = call.open::<ClientClaim>()?;
            let reply = requests.claim(&call.peer.hello.name, &call.request);
            call.reply(&reply).await
        })
    }
}
