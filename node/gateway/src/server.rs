//! Connections: TCP, TLS, HTTP/1.1 and HTTP/2, and how each of them ends.

use super::body::{Request, Response};
use super::tls::Tls;
use super::tokens::Credential;
use beam_wire::env::{Env, Task};
use futures::future::{BoxFuture, FutureExt, NeverError};
use futures::stream::FuturesUnordered;
use http_body_util::combinators::BoxBody;
use http_body_util::{BodyExt, BodyStream, StreamBody};
use hyper::body::{Body, Incoming};
use hyper_util::rt::TokioIo;
use hyper_util::server::conn::auto;
use std::convert::Infallible;
use std::io;
use std::net::SocketAddr;
use std::pin::pin;
use std::sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError};
use std::time::Duration;
use tokio::io::{AsyncRead, AsyncWrite, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::{Semaphore, watch};
use tokio::time::Instant;

/// Further connections wait in the queue of the operating system.
const CONNECTIONS_MAX: u32 = 16_384;
/// The time for the handshake and the first request that is admitted.
const FIRST_REQUEST_WITHIN: Duration = Duration::from_secs(10);
/// How long a connection stays open after the time limit of its requests: longer than load balancers keep idle ones.
const KEEP_ALIVE: Duration = Duration::from_secs(75);
/// How long running requests may take once their connection is to close.
const CLOSE_WITHIN: Duration = Duration::from_secs(10);
/// How long the rest of a refused body is discarded. A socket that is closed with unread data is reset, and the response is lost.
const LINGER: Duration = Duration::from_secs(2);
/// What one frame of HTTP/2 carries.
const FRAME_BYTES: u64 = 16 << 10;
/// The pause after `accept` has failed, mostly for lack of file descriptors.
const ACCEPT_PAUSE: Duration = Duration::from_secs(1);
/// The headers of HTTP/2, with the URL: about what HTTP/1.1 allows for a query in it.
const HEADER_BYTES_MAX: u32 = 80 << 10;

/// Answers requests.
pub(super) type Handler = dyn Fn(Request, Arc<Connection>) -> BoxFuture<'static, Response> + Send + Sync;

/// What the requests of a connection share.
pub(super) struct Connection {
    /// The verified certificate of the client.
    pub certificate: Option<Credential>,
    /// The host that its first request has named.
    pub host: OnceLock<url::Url>,
    /// When it is closed, also if its client neither sends nor reads.
    expires: Mutex<Instant>,
}

impl Connection {
    /// Keeps it open for a request that may take until then.
    pub fn keep_until(&self, deadline: Instant) {
        let mut expires = self.expires();
        *expires = (*expires).max(deadline + KEEP_ALIVE);
    }

    fn expires(&self) -> MutexGuard<'_, Instant> {
        self.expires.lock().unwrap_or_else(PoisonError::into_inner)
    }

    async fn expired(&self, env: &Env) {
        loop {
            let expires = *self.expires();
            if expires <= env.now() {
                return;
            }
            env.sleep_until(expires).await;
        }
    }
}

/// A running server. It stops when it is dropped.
pub struct Server {
    url: String,
    places: Arc<Semaphore>,
    /// Dropping it closes all connections.
    running: watch::Sender<()>,
    tasks: Vec<Task>,
}

impl Server {
    pub(super) async fn start(
        env: &Env,
        address: SocketAddr,
        tls: Option<Arc<Tls>>,
        handler: Arc<Handler>,
    ) -> io::Result<Server> {
        let listener = TcpListener::bind(address).await?;
        let url = format!("{}://{}", if tls.is_some() { "https" } else { "http" }, listener.local_addr()?);
        let (places, (running, stop)) = (Arc::new(Semaphore::new(CONNECTIONS_MAX as usize)), watch::channel(()));
        let mut tasks = Vec::from_iter(tls.clone().map(|tls| env.tasks().serve("http.tls", tls.follow(env.clone()))));
        let serving = Serving { env: env.clone(), tls, handler, stop };
        tasks.push(env.tasks().serve("http.accept", serving.accept(listener, places.clone())));
        Ok(Server { url, places, running, tasks })
    }

    /// Where it listens, without a slash at the end.
    pub fn url(&self) -> &str {
        &self.url
    }

    /// Accepts nothing more, and waits up to 10 s for the requests that are running.
    pub async fn stop(self) {
        drop((self.tasks, self.running));
        drop(self.places.acquire_many(CONNECTIONS_MAX).await.expect("it is never closed"));
    }
}

#[derive(Clone)]
struct Serving {
    env: Env,
    tls: Option<Arc<Tls>>,
    handler: Arc<Handler>,
    stop: watch::Receiver<()>,
}

impl Serving {
    async fn accept(self, listener: TcpListener, places: Arc<Semaphore>) {
        loop {
            let place = places.clone().acquire_owned().await.expect("it is never closed");
            match listener.accept().await {
                Ok((socket, from)) => {
                    let serving = self.clone().serve(socket).map(move |ended| {
                        drop(place);
                        ended.unwrap_or_else(|error| tracing::debug!("the connection from {from} failed: {error}"));
                    });
                    self.env.tasks().serve("http.connection", serving).detach();
                }
                Err(error) if error.kind() == io::ErrorKind::ConnectionAborted => {}
                Err(error) => {
                    tracing::warn!("cannot accept HTTP connections: {error}. Check `ulimit -n`");
                    self.env.sleep(ACCEPT_PAUSE).await;
                }
            }
        }
    }

    async fn serve(mut self, socket: TcpStream) -> io::Result<()> {
        socket.set_nodelay(true)?;
        // hyper closes its socket without reading the rest.
        let socket = socket.into_std()?;
        let (twin, socket) = (socket.try_clone()?, TcpStream::from_std(socket)?);
        let expires = self.env.now() + FIRST_REQUEST_WITHIN;
        let mut connection = Connection { certificate: None, host: OnceLock::new(), expires: Mutex::new(expires) };
        match &self.tls {
            None => self.speak(socket, connection).await?,
            Some(tls) => {
                let stream = self.env.timeout_at(expires, tls.acceptor().accept(socket)).await??;
                let presented = stream.get_ref().1.peer_certificates().and_then(<[_]>::first);
                connection.certificate = presented.map(|der| Credential::of_certificate(der));
                self.speak(stream, connection).await?;
            }
        }
        let mut socket = TcpStream::from_std(twin)?;
        socket.shutdown().await?;
        self.env.timeout(LINGER, tokio::io::copy(&mut socket, &mut tokio::io::sink())).await??;
        Ok(())
    }

    async fn speak(
        &mut self,
        stream: impl AsyncRead + AsyncWrite + Unpin + Send + 'static,
        connection: Connection,
    ) -> io::Result<()> {
        let connection = Arc::new(connection);
        let service =
            Answering { env: self.env.clone(), handler: self.handler.clone(), connection: connection.clone() };
        let mut builder = auto::Builder::new(Spawner(self.env.clone()));
        builder.http2().max_header_list_size(HEADER_BYTES_MAX);
        let mut speaking = pin!(builder.serve_connection(TokioIo::new(stream), service));
        let closing = async {
            tokio::select! { biased;
                () = connection.expired(&self.env) => {}
                _ = self.stop.changed() => {}
            }
        };
        // In a set, it is only polled after its own events, and not at each step of a request.
        let mut closing = FuturesUnordered::from_iter([closing]);
        tokio::select! { biased;
            ended = &mut speaking => return ended.map_err(io::Error::other),
            _ = futures::StreamExt::next(&mut closing) => {}
        }
        speaking.as_mut().graceful_shutdown();
        self.env.timeout(CLOSE_WITHIN, speaking).await?.map_err(io::Error::other)
    }
}

/// Passes the requests of one connection to the handler.
struct Answering {
    env: Env,
    handler: Arc<Handler>,
    connection: Arc<Connection>,
}

impl hyper::service::Service<hyper::Request<Incoming>> for Answering {
    type Response = Response;
    type Error = Infallible;
    type Future = NeverError<BoxFuture<'static, Response>>;

    fn call(&self, request: hyper::Request<Incoming>) -> Self::Future {
        let is_small = matches!(request.body().size_hint().exact(), Some(1..=FRAME_BYTES));
        if request.version() != hyper::Version::HTTP_2 || !is_small || request.headers().contains_key("expect") {
            return (self.handler)(request.map(BoxBody::new), self.connection.clone()).never_error();
        }
        // A response before the end of its request resets the stream, and curl 7 then loses the response. Small bodies are awaited.
        let (env, handler, connection) = (self.env.clone(), self.handler.clone(), self.connection.clone());
        let answer = async move {
            let (head, mut body) = request.into_parts();
            let first = env.timeout(LINGER, body.frame()).await.ok().flatten();
            let frames = futures::StreamExt::chain(futures::stream::iter(first), BodyStream::new(body));
            handler(Request::from_parts(head, BoxBody::new(StreamBody::new(frames))), connection).await
        };
        FutureExt::boxed(answer).never_error()
    }
}

/// Runs the streams of HTTP/2.
#[derive(Clone)]
struct Spawner(Env);

impl<F: Future<Output = ()> + Send + 'static> hyper::rt::Executor<F> for Spawner {
    fn execute(&self, stream: F) {
        self.0.tasks().serve("http.stream", stream).detach();
    }
}
