//! Connections: TCP, TLS, HTTP/1.1 and HTTP/2, and how each of them ends.

use crate::drain::Drain;
use crate::http::body::{Request, Response, Watched};
use crate::http::connection::{Connection, Connections, FIRST_REQUEST_WITHIN};
use crate::http::owner;
use crate::site::Users;
use crate::tls::Tls;
use crate::tokens::Credential;
use beam_wire::env::{Env, Task};
use futures::future::{BoxFuture, FutureExt, NeverError};
use futures::stream::FuturesUnordered;
use http_body_util::combinators::BoxBody;
use http_body_util::{BodyExt, BodyStream, StreamBody};
use hyper::body::{Body, Incoming};
use hyper::header::{CONNECTION, CONTENT_LENGTH, HeaderValue};
use hyper_util::rt::TokioIo;
use hyper_util::server::conn::auto;
use std::convert::Infallible;
use std::io;
use std::net::SocketAddr;
use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::time::Duration;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::watch;

/// How long a connection that is to close may take to deliver its last response. Also, how long
/// requests outlive a dropped server.
const CLOSE_WITHIN: Duration = Duration::from_secs(10);
/// How long the rest of a refused body is discarded. A socket that is closed with unread data is
/// reset, and the response is lost. Browsers read the response only after they have sent
/// everything.
const LINGER: Duration = Duration::from_secs(30);
/// How long the next bytes of a body that will not be used are awaited.
const SILENCE_MAX: Duration = Duration::from_secs(2);
/// What one frame of HTTP/2 carries.
const FRAME_BYTES: u64 = 16 << 10;
/// The pause after `accept` has failed, mostly for lack of file descriptors.
const ACCEPT_PAUSE: Duration = Duration::from_secs(1);
/// The headers of HTTP/2, with the URL: about what HTTP/1.1 allows for a query in it.
const HEADER_BYTES_MAX: u32 = 80 << 10;

/// Answers requests.
pub(super) type Handler =
    dyn Fn(Request, Arc<Connection>) -> BoxFuture<'static, Response> + Send + Sync;

/// A running server. It stops when it is dropped, but only [`Server::stop`] drains it.
pub struct Server {
    env: Env,
    url: String,
    connections: Arc<Connections>,
    drain: Arc<Drain>,
    /// A value closes each connection after its requests. Dropping it gives them [`CLOSE_WITHIN`].
    closing: watch::Sender<()>,
    tasks: Vec<Task>,
}

impl Server {
    pub(super) async fn start(
        env: &Env,
        address: SocketAddr,
        tls: Option<Arc<Tls>>,
        users: Users,
        drain: Arc<Drain>,
        handler: Arc<Handler>,
    ) -> io::Result<Server> {
        let listener = TcpListener::from_std(beam_wire::env::sockets::listen_tcp(address)?)?;
        let url = format!(
            "{}://{}",
            if tls.is_some() { "https" } else { "http" },
            listener.local_addr()?
        );
        let connections = Connections::new(env);
        let (closing, stop) = watch::channel(());
        let mut tasks = Vec::from_iter(
            tls.clone().map(|tls| env.tasks().serve("http.tls", tls.follow(env.clone()))),
        );
        let serving = Serving { env: env.clone(), tls, users, handler, stop };
        tasks.push(env.tasks().serve("http.accept", serving.accept(listener, connections.clone())));
        Ok(Server { env: env.clone(), url, connections, drain, closing, tasks })
    }

    /// Where it listens, without a slash at the end.
    pub fn url(&self) -> &str {
        &self.url
    }

    /// Fails its health check, closes its port after the drain delay, and waits for running
    /// requests until the drain timeout.
    pub async fn stop(self) {
        let Server { env, connections, drain, closing, tasks, .. } = self;
        let delay = drain.begin(env.now());
        if !delay.is_zero() {
            tracing::info!(
                "draining: /health fails, and the port closes in {} s",
                delay.as_secs_f64()
            );
            env.sleep(delay).await;
        }
        drop(tasks);
        closing.send_replace(());
        let timeout = drain.options.timeout.as_secs_f64();
        if let running @ 1.. = connections.requests() {
            tracing::info!("waiting up to {timeout} s for running requests: {running}");
        }
        let has_ended = env.timeout(drain.options.timeout, connections.ended()).await.is_ok();
        if !has_ended && let running @ 1.. = connections.requests() {
            tracing::warn!(
                "requests cut off after {timeout} s: {running}. --drain-timeout gives them more \
                 time"
            );
        }
    }
}

#[derive(Clone)]
struct Serving {
    env: Env,
    tls: Option<Arc<Tls>>,
    users: Users,
    handler: Arc<Handler>,
    stop: watch::Receiver<()>,
}

impl Serving {
    async fn accept(self, listener: TcpListener, connections: Arc<Connections>) {
        loop {
            match listener.accept().await {
                Ok((socket, from)) => {
                    let admitted = connections.admit(from.ip().to_canonical()).await;
                    let serving = self.clone().serve(socket, admitted.connection.clone());
                    let until_evicted = async move {
                        tokio::select! { biased;
                            ended = serving => if let Err(error) = ended {
                                tracing::debug!("the connection from {from} failed: {error}");
                            },
                            () = admitted.connection.evicted() => {}
                        }
                        drop(admitted);
                    };
                    self.env.tasks().serve("http.connection", until_evicted).detach();
                }
                Err(error) if error.kind() == io::ErrorKind::ConnectionAborted => {}
                Err(error) => {
                    tracing::warn!("cannot accept HTTP connections: {error}. Check `ulimit -n`");
                    self.env.sleep(ACCEPT_PAUSE).await;
                }
            }
        }
    }

    async fn serve(mut self, socket: TcpStream, connection: Arc<Connection>) -> io::Result<()> {
        socket.set_nodelay(true)?;
        if self.users == Users::Own {
            let (client, server) = (socket.peer_addr()?, socket.local_addr()?);
            connection.is_of_own_user.get_or_init(|| owner::is_own(client, server));
        }
        // hyper closes its socket without reading the rest.
        let socket = socket.into_std()?;
        let (twin, socket) = (socket.try_clone()?, TcpStream::from_std(socket)?);
        match &self.tls {
            None => self.speak(socket, connection).await?,
            Some(tls) => {
                let stream =
                    self.env.timeout(FIRST_REQUEST_WITHIN, tls.acceptor().accept(socket)).await??;
                if let Some(der) = stream.get_ref().1.peer_certificates().and_then(<[_]>::first) {
                    connection.certificate.get_or_init(|| Credential::of_certificate(der));
                }
                self.speak(stream, connection).await?;
            }
        }
        self.env.timeout(LINGER, self.discard(TcpStream::from_std(twin)?)).await?
    }

    async fn speak(
        &mut self,
        stream: impl AsyncRead + AsyncWrite + Unpin + Send + 'static,
        connection: Arc<Connection>,
    ) -> io::Result<()> {
        let service = Answering {
            env: self.env.clone(),
            handler: self.handler.clone(),
            connection: connection.clone(),
        };
        let mut builder = auto::Builder::new(Spawner(self.env.clone()));
        builder.http2().max_header_list_size(HEADER_BYTES_MAX);
        let mut speaking = pin!(builder.serve_connection(TokioIo::new(stream), service));
        let closing = async {
            tokio::select! { biased;
                () = connection.expired() => {}
                _ = self.stop.changed() => {}
            }
        };
        // In a set, it is only polled after its own events, and not at each step of a request.
        let mut closing = FuturesUnordered::from_iter([closing]);
        tokio::select! { biased;
            ended = &mut speaking => return ended.map_err(io::Error::other),
            _ = futures::StreamExt::next(&mut closing) => {}
        }
        drop(closing);
        speaking.as_mut().graceful_shutdown();
        let abandoned = async {
            while self.stop.changed().await.is_ok() {}
            self.env.sleep(CLOSE_WITHIN).await;
        };
        tokio::select! { biased;
            ended = speaking => ended.map_err(io::Error::other),
            () = connection.idle_for(CLOSE_WITHIN) => Err(io::ErrorKind::TimedOut.into()),
            () = abandoned => Err(io::ErrorKind::TimedOut.into()),
        }
    }

    /// Reads what the client still sends.
    async fn discard(&self, mut socket: TcpStream) -> io::Result<()> {
        socket.shutdown().await?;
        let mut unused = vec![0; FRAME_BYTES as usize];
        while self.env.timeout(SILENCE_MAX, socket.read(&mut unused)).await?? > 0 {}
        Ok(())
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
        let busy = self.connection.busy();
        let is_head = request.method() == hyper::Method::HEAD;
        let answering = self.answer(request).map(move |response| {
            drop(busy);
            if is_head { without_body(response) } else { response }
        });
        answering.boxed().never_error()
    }
}

impl Answering {
    fn answer(&self, request: hyper::Request<Incoming>) -> BoxFuture<'static, Response> {
        if request.version() < hyper::Version::HTTP_2 && !request.body().is_end_stream() {
            return self.answer_or_close(request);
        }
        let is_small = matches!(request.body().size_hint().exact(), Some(1..=FRAME_BYTES));
        if request.version() != hyper::Version::HTTP_2
            || !is_small
            || request.headers().contains_key("expect")
        {
            return (self.handler)(request.map(BoxBody::new), self.connection.clone());
        }
        // A response before the end of its request resets the stream, and curl 7 then loses the
        // response. Small bodies are awaited.
        let (env, handler, connection) =
            (self.env.clone(), self.handler.clone(), self.connection.clone());
        Box::pin(async move {
            let (head, mut body) = request.into_parts();
            let first = env.timeout(SILENCE_MAX, body.frame()).await.ok().flatten();
            let frames =
                futures::StreamExt::chain(futures::stream::iter(first), BodyStream::new(body));
            handler(Request::from_parts(head, BoxBody::new(StreamBody::new(frames))), connection)
                .await
        })
    }

    /// In HTTP/1, a body that is not read ends its connection. The response says so, or the client
    /// would send its next request there.
    fn answer_or_close(&self, request: hyper::Request<Incoming>) -> BoxFuture<'static, Response> {
        let is_read = Arc::new(AtomicBool::new(false));
        let request = request.map(|body| BoxBody::new(Watched { body, is_read: is_read.clone() }));
        let answering =
            (self.handler)(request, self.connection.clone()).map(move |mut response| {
                if !is_read.load(Relaxed) {
                    response.headers_mut().insert(CONNECTION, HeaderValue::from_static("close"));
                }
                response
            });
        answering.boxed()
    }
}

/// The response to HEAD. hyper drops the body only in HTTP/1.
fn without_body(mut response: Response) -> Response {
    if let Some(bytes @ 1..) = std::mem::take(response.body_mut()).size_hint().exact() {
        response.headers_mut().insert(CONTENT_LENGTH, bytes.into());
    }
    response
}

/// Runs the streams of HTTP/2.
#[derive(Clone)]
struct Spawner(Env);

impl<F: Future<Output = ()> + Send + 'static> hyper::rt::Executor<F> for Spawner {
    fn execute(&self, stream: F) {
        self.0.tasks().serve("http.stream", stream).detach();
    }
}
