//! Calls other servers for SERVICE and LOAD, within the limits of `[federation]`.
//!
//! A response is received whole, and then parsed on threads that may block. Both its bytes and its
//! rows count against the memory of its request.

use crate::admit::{FairPermit, FairSemaphore};
use async_fn_stream::{TryStreamEmitter, try_fn_stream};
use beam_engine::{Held, Memory, QueryError, Select, Selected, Solutions, Variable};
use beam_rdf::read::{Allowance, Quad};
use beam_rdf::solutions::{self, Document};
use beam_web::{Method, Query, Response, Web, WebError, listed};
use beam_wire::env::Env;
use beam_wire::previous_release::UPSTREAM_FAILURE;
use beam_wire::topology::{Federation, LiveTopology};
use beam_wire::{CallError, Code, Name, Problem, Term};
use futures::future::BoxFuture;
use futures::stream::BoxStream;
use std::collections::BTreeSet;
use std::io::Cursor;
use std::ops::ControlFlow;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::sync::{Arc, Mutex, Weak};
use std::time::Duration;
use tokio::sync::OnceCell;
use tokio::time::Instant;

type Result<T> = std::result::Result<T, QueryError>;

/// A call leaves this fraction of its request's remaining time unused, so that a query can go on
/// after the timeout of a SILENT clause.
const TIME_LEFT: f64 = 0.2;
/// A compressed document may grow by this factor beyond the limit of responses.
const EXPANSION_MAX: u64 = 4;
/// A document is parsed in parts of this size, each of which takes some milliseconds.
const PART_BYTES: usize = 256 << 10;
/// How often a call is repeated when the server asks for a pause.
const RETRIES_MAX: usize = 3;
/// The size limit of a query in a URL. Common servers refuse a request line of 8 KiB, not all of
/// them with 414.
const GET_BYTES_MAX: usize = 7000;

/// The access to other servers, which all requests of an api node share.
pub(crate) struct WebAccess {
    env: Env,
    topology: Option<LiveTopology>,
    current: Mutex<Arc<Allowed>>,
    /// Requests that wait for other servers may take only half of the node's slots.
    permits: FairSemaphore,
}

/// The `[federation]` policy with its own HTTP client, so that no connection outlives a change of
/// the allowed URLs.
#[derive(Default)]
struct Allowed {
    policy: Arc<Federation>,
    web: OnceCell<Web>,
}

impl WebAccess {
    pub fn new(env: &Env, topology: Option<LiveTopology>, slots: usize) -> WebAccess {
        WebAccess {
            env: env.clone(),
            topology,
            current: Mutex::default(),
            permits: FairSemaphore::new(slots.div_ceil(2)),
        }
    }

    /// Waits for a permit for a request that has SERVICE or LOAD, and returns the request's access
    /// to other servers.
    pub async fn enter(
        &self,
        has_right: bool,
        tenant: Option<&Name>,
        deadline: Instant,
    ) -> std::result::Result<Arc<dyn beam_engine::Web>, CallError> {
        let busy = |_| {
            CallError::later(
                Code::Overloaded,
                500,
                "too many requests with SERVICE or LOAD run on this node",
            )
        };
        let permit =
            self.env.timeout_at(deadline, self.permits.enter(tenant)).await.map_err(busy)?;
        let mut current = self.current.lock().expect("no holder panics");
        if let Some(topology) = self
            .topology
            .as_ref()
            .map(LiveTopology::get)
            .filter(|new| new.federation != *current.policy)
        {
            *current = Arc::new(Allowed {
                policy: Arc::new(topology.federation.clone()),
                web: OnceCell::new(),
            });
        }
        Ok(Arc::new(Calls {
            env: self.env.clone(),
            allowed: current.clone(),
            has_right,
            deadline,
            without_post: Mutex::default(),
            ignored_keys: Mutex::default(),
            calls: AtomicU64::new(0),
            bytes: AtomicU64::new(0),
            _permit: permit,
        }))
    }
}

/// The calls of one request, in all its attempts.
struct Calls {
    env: Env,
    allowed: Arc<Allowed>,
    has_right: bool,
    deadline: Instant,
    /// The endpoints that have refused POST.
    without_post: Mutex<BTreeSet<String>>,
    ignored_keys: Mutex<BTreeSet<String>>,
    calls: AtomicU64,
    bytes: AtomicU64,
    _permit: FairPermit,
}

/// A response with all of its body.
struct Received {
    response: Response,
    body: Vec<u8>,
    _held: Held,
}

/// Why a call has no response.
enum FetchError {
    Web(WebError),
    /// The request has reached one of its own limits.
    Limit(QueryError),
}

impl From<FetchError> for QueryError {
    fn from(error: FetchError) -> QueryError {
        match error {
            FetchError::Web(error) => refusal(error),
            FetchError::Limit(error) => error,
        }
    }
}

type Fetched = std::result::Result<Received, FetchError>;

impl beam_engine::Web for Calls {
    fn check(&self, url: &str) -> Result<()> {
        if !self.has_right && !self.allowed.policy.allow.is_empty() {
            let advice = "an operator gives that right with `beam token create --federate`";
            return Err(CallError::never(
                Code::Denied,
                format!("permission denied: this caller may not reach other servers: {advice}"),
            )
            .into());
        }
        listed(&self.allowed.policy, url).map(drop).map_err(refusal)
    }

    fn select<'a>(
        &'a self,
        url: &'a str,
        select: Select,
        memory: Arc<Memory>,
    ) -> BoxFuture<'a, Result<Selected>> {
        Box::pin(async move {
            let received = match self.ask(url, &select, &memory).await {
                Err(FetchError::Web(WebError::TooLarge(why))) => {
                    let advice = "make the clause more selective, bind its variables before it, \
                                  or give it a LIMIT";
                    return Ok(Selected::TooLarge(failure(format!(
                        "{why}. The request cannot be split: {advice}"
                    ))));
                }
                outcome => outcome?,
            };

            // The parser stops when this future is dropped.
            let waiting = Arc::new(());
            let caller = Arc::downgrade(&waiting);
            let number = self.env.random_u64();
            let read = move || received.solutions(&select.variables, number, &memory, &caller);
            self.env.blocking(read).await.map(Selected::Complete)
        })
    }

    fn load<'a>(
        &'a self,
        url: &'a str,
        graph: Option<&'a str>,
        contexts: beam_rdf::read::StoredContexts,
        memory: Arc<Memory>,
    ) -> BoxStream<'a, Result<Vec<Quad>>> {
        Box::pin(try_fn_stream(move |out| async move {
            let Received { response, body, _held } = self.fetch(url, None, &memory).await?;
            let mut options = response.options(url);
            options.graph = graph.map(|iri| Term::Iri(iri.into()));
            options.contexts.stored = Arc::new(contexts);
            let allowance = Allowance::new(
                EXPANSION_MAX * self.allowed.policy.response_bytes,
                memory.max as u64,
            )
            .holding_little_text();
            let _cancel = Cancel(allowance.clone());
            let number = self.env.random_u64();
            let released = allowance.clone();
            let quads = self
                .env
                .blocking(move || {
                    options.read_body(Cursor::new(body), "the document", None, number, allowance)
                })
                .await;
            let sized = move |quad: Quad| {
                released.release();
                (beam_wire::command::Builder::bytes_of(&quad.fact, quad.graph.as_ref()), quad)
            };
            let quads = quads.map_err(failure)?;
            let progress = quads.progress();
            in_parts(&self.env, quads.map(move |quad| quad.map(&sized).map_err(failure)), out)
                .await?;
            self.ignored_keys.lock().expect("no holder panics").extend(progress.ignored_keys());
            Ok(())
        }))
    }

    fn ignored_keys(&self) -> Vec<String> {
        const KEYS_MAX: usize = 20;
        self.ignored_keys.lock().expect("no holder panics").iter().take(KEYS_MAX).cloned().collect()
    }
}

impl Calls {
    /// Sends a query by POST, or by GET if the endpoint refuses that.
    async fn ask(&self, url: &str, select: &Select, memory: &Arc<Memory>) -> Fetched {
        let without_post = || self.without_post.lock().expect("no holder panics");
        let query = Query { text: &select.text, method: Method::Post, rows_max: select.rows_max };
        if !without_post().contains(url) {
            match self.fetch(url, Some(query), memory).await {
                Err(FetchError::Web(WebError::WrongMethod(_))) => without_post().insert(url.into()),
                outcome => return outcome,
            };
        }

        if query.encoded().len() > GET_BYTES_MAX {
            let why = format!(
                "the server refuses POST, and the query has more than the {GET_BYTES_MAX} bytes \
                 of a URL"
            );
            return Err(FetchError::Web(WebError::TooLarge(why)));
        }
        self.fetch(url, Some(Query { method: Method::Get, ..query }), memory).await
    }

    /// Makes a call, and repeats it after each pause that the server asks for and that the request
    /// has time for.
    async fn fetch(&self, url: &str, query: Option<Query<'_>>, memory: &Arc<Memory>) -> Fetched {
        for _ in 0..RETRIES_MAX {
            match self.call(url, query, memory).await {
                Err(FetchError::Web(WebError::Unavailable {
                    retry_after: Some(pause), ..
                })) if pause < self.time_left().min(self.allowed.policy.timeout) => {
                    self.env.sleep(pause).await;
                }
                outcome => return outcome,
            }
        }
        self.call(url, query, memory).await
    }

    fn time_left(&self) -> Duration {
        self.deadline.saturating_duration_since(self.env.now()).mul_f64(1.0 - TIME_LEFT)
    }

    async fn call(&self, url: &str, query: Option<Query<'_>>, memory: &Arc<Memory>) -> Fetched {
        let policy = &self.allowed.policy;
        if self.calls.fetch_add(1, Relaxed) >= policy.calls {
            return Err(FetchError::Limit(QueryError::Limit(format!(
                "it needs more than {} calls; send fewer bindings, or raise [federation] calls",
                policy.calls
            ))));
        }
        let (time, limit) = (policy.timeout, "[federation] timeout_ms")
            .min((self.time_left(), "the timeout of the request"));
        let timed_out = |_| {
            failure(format!(
                "no complete answer within {:.1} s: ask for less, or raise {limit}",
                time.as_secs_f64()
            ))
        };
        self.env
            .timeout(time, self.receive(url, query, memory))
            .await
            .map_err(timed_out)
            .map_err(FetchError::Limit)?
    }

    async fn receive(&self, url: &str, query: Option<Query<'_>>, memory: &Arc<Memory>) -> Fetched {
        let policy = self.allowed.policy.clone();
        let bytes_max = policy.response_bytes;
        let web = self
            .allowed
            .web
            .get_or_try_init(|| self.env.blocking(move || Web::restricted(policy)))
            .await
            .map_err(FetchError::Web)?;
        let mut response = web.request(url, query).await.map_err(FetchError::Web)?;
        let announced = response.bytes().unwrap_or(0);
        let mut held = memory.hold("the responses of other servers");
        let mut body = Vec::new();
        while let Some(chunk) = response.chunk().await.map_err(FetchError::Web)? {
            let received = self.bytes.fetch_add(chunk.len() as u64, Relaxed) + chunk.len() as u64;
            if received.max(announced) > bytes_max {
                return Err(FetchError::Limit(QueryError::Limit(format!(
                    "its responses have more than {} MiB; ask for less, or raise [federation] \
                     response_mib",
                    bytes_max >> 20
                ))));
            }
            let size = (body.len() + chunk.len()).max(announced as usize);
            held.resize(size).map_err(FetchError::Limit)?;
            body.reserve(size - body.len());
            body.extend_from_slice(&chunk);
        }
        Ok(Received { response, body, _held: held })
    }
}

impl Received {
    /// Parses the result of a query, for as long as its rows fit into memory and the caller waits.
    fn solutions(
        self,
        variables: &[Variable],
        number: u64,
        memory: &Arc<Memory>,
        caller: &Weak<()>,
    ) -> Result<Solutions> {
        let media_type = self.response.media_type();
        let base = self.response.endpoint();
        let document = Document { body: &self.body, media_type: &media_type, base: &base, number };

        let mut held = memory.hold("the responses of other servers");
        let mut granted = Ok(());
        let rows = solutions::read(&document, variables, &mut |bytes| {
            if bytes > 0 {
                granted = held.grow(bytes);
            }
            if granted.is_ok() && caller.strong_count() > 0 {
                ControlFlow::Continue(())
            } else {
                ControlFlow::Break(())
            }
        });
        granted?;
        Ok(Solutions { rows: rows.map_err(failure)?, held })
    }
}

impl std::fmt::Debug for Calls {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        self.allowed.policy.fmt(f)
    }
}

/// Stops a parser when its request has ended.
struct Cancel(Allowance);

impl Drop for Cancel {
    fn drop(&mut self) {
        self.0.cancel();
    }
}

/// Pulls items from a parser on a thread that may block, and emits them in parts of about
/// [`PART_BYTES`]. Each item comes with its size in bytes.
async fn in_parts<T: Send + 'static>(
    env: &Env,
    mut items: impl Iterator<Item = Result<(usize, T)>> + Send + 'static,
    out: TryStreamEmitter<Vec<T>, QueryError>,
) -> Result<()> {
    loop {
        let read = move || {
            let mut part = Vec::new();
            let mut bytes = 0;
            while bytes < PART_BYTES {
                let Some((size, item)) = items.next().transpose()? else { return Ok((part, None)) };
                bytes += size_of::<T>() + size;
                part.push(item);
            }
            Ok::<_, QueryError>((part, Some(items)))
        };
        let (part, rest) = env.blocking(read).await?;
        out.emit(part).await;
        let Some(rest) = rest else { return Ok(()) };
        items = rest;
    }
}

fn refusal(error: WebError) -> QueryError {
    match error {
        WebError::Refused(why) => QueryError::Unsupported(why),
        WebError::Unavailable { why, .. } => {
            let error = CallError::never(Code::Rejected, format!("{why}. {UPSTREAM_FAILURE}"));
            error.with_problem(Problem::UpstreamFailure).into()
        }
        WebError::Failed(why) | WebError::WrongMethod(why) | WebError::TooLarge(why) => {
            failure(why)
        }
    }
}

/// The error for a failure of another server. It is not retryable, so that clients do not repeat
/// the request as they would after a failure of this cluster.
fn failure(why: impl ToString) -> QueryError {
    CallError::never(Code::Rejected, why.to_string()).into()
}
