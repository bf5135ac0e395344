//! Who makes a request, and how much they may use.

use super::body::header;
use super::problem::Problem;
use super::share::{Shares, Work};
use super::tokens::{self, Credential, Token, TokensError};
use base64::prelude::{BASE64_STANDARD, Engine};
use beam_client::GraphSet;
use beam_wire::env::{Env, Task};
use beam_wire::{ClientRole, Code, Name};
use hyper::header::{AUTHORIZATION, WWW_AUTHENTICATE};
use hyper::{HeaderMap, StatusCode};
use std::collections::HashMap;
use std::num::NonZero;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, AtomicU64, Ordering};
use std::time::Duration;
use tokio::sync::watch;

/// How soon a change of the tokens holds.
const READ_EVERY: Duration = Duration::from_secs(1);

/// What one token may use on one gateway. Without tokens, all clients share them.
#[derive(Clone, Copy, Debug)]
pub struct Limits {
    /// Requests at once. The default, 256, is the length of an api node's queue.
    pub queries: u32,
    /// The time of a query or an update.
    pub timeout: Duration,
    /// The time in which a whole graph is read or written.
    pub transfer_timeout: Duration,
    /// The memory of a query; none for the limit of the api node, which always holds.
    pub memory_bytes: Option<u64>,
    /// The size of a body, before and after decompression. Also that of all results that wait in temporary files.
    pub body_bytes: u64,
}

impl Default for Limits {
    fn default() -> Limits {
        let (timeout, transfer_timeout) = (Duration::from_secs(30), Duration::from_secs(3600));
        Limits { queries: 256, timeout, transfer_timeout, memory_bytes: None, body_bytes: 1 << 30 }
    }
}

impl Limits {
    /// The time for views to reach their verdict on an upload, even at a thousand facts a second.
    pub(super) fn commit_timeout(&self, facts: u64) -> Duration {
        (self.timeout + Duration::from_millis(facts)).min(self.transfer_timeout)
    }
}

/// The sender of a request.
pub(super) struct Caller {
    /// None if the gateway has no tokens.
    pub token: Option<Name>,
    pub role: ClientRole,
    pub read: Option<GraphSet>,
    pub write: Option<GraphSet>,
    pub federate: bool,
    pub monitor: bool,
    pub limits: Limits,
    usage: Arc<Usage>,
}

/// What a caller uses now.
#[derive(Default)]
struct Usage {
    requests: AtomicU32,
    spooled_bytes: AtomicU64,
    /// None if there are no other callers.
    shares: Option<Shares>,
}

/// Counts a request as running while this exists.
pub(super) struct Slot(Arc<Usage>);

impl Drop for Slot {
    fn drop(&mut self) {
        self.0.requests.fetch_sub(1, Ordering::Relaxed);
    }
}

/// Counts a result in a temporary file while this exists.
pub(super) struct Spooled {
    usage: Arc<Usage>,
    bytes: u64,
    bytes_max: u64,
}

impl Spooled {
    pub fn bytes(&self) -> u64 {
        self.bytes
    }

    /// Fails if the caller's files would exceed their limit.
    pub fn add(&mut self, bytes: u64) -> Result<(), Problem> {
        self.bytes += bytes;
        let all_bytes = self.usage.spooled_bytes.fetch_add(bytes, Ordering::Relaxed) + bytes;
        if all_bytes <= self.bytes_max {
            return Ok(());
        }
        let detail = format!(
            "results for HTTP/1.0 may have {} bytes at once (--body-mib). HTTP/1.1 has no such limit: in nginx, set \
             `proxy_http_version 1.1`",
            self.bytes_max
        );
        Err(if self.bytes > self.bytes_max {
            Problem::of_code(Code::TooLarge, detail)
        } else {
            Problem::too_many(detail)
        })
    }
}

impl Drop for Spooled {
    fn drop(&mut self) {
        self.usage.spooled_bytes.fetch_sub(self.bytes, Ordering::Relaxed);
    }
}

impl Caller {
    fn of(token: Token, defaults: Limits, usage: Arc<Usage>) -> Caller {
        let Token { name, role, read, write, federate, monitor, limits: own, .. } = token;
        let duration = |ms: NonZero<u32>| Duration::from_millis(ms.get().into());
        let limits = Limits {
            queries: own.queries.map_or(defaults.queries, NonZero::get),
            timeout: own.timeout_ms.map_or(defaults.timeout, duration),
            transfer_timeout: own.transfer_timeout_ms.map_or(defaults.transfer_timeout, duration),
            memory_bytes: own.memory_bytes.map(NonZero::get).or(defaults.memory_bytes),
            body_bytes: own.body_bytes.map_or(defaults.body_bytes, NonZero::get),
        };
        Caller { token: Some(name), role, read, write, federate, monitor, limits, usage }
    }

    /// Admits a request, or refuses it at once.
    pub fn enter(&self) -> Result<Slot, Problem> {
        let running = self.usage.requests.fetch_add(1, Ordering::Relaxed);
        let slot = Slot(self.usage.clone());
        if running < self.limits.queries {
            return Ok(slot);
        }
        Err(Problem::too_many(format!("{self} runs at most {} at once. Retry when one has ended", self.limits.queries)))
    }

    /// Its share of scarce work; none if all of that is its own.
    pub fn shares(&self) -> Option<&Shares> {
        self.usage.shares.as_ref()
    }

    /// Begins to count a temporary file.
    pub fn spool(&self) -> Spooled {
        Spooled { usage: self.usage.clone(), bytes: 0, bytes_max: self.limits.body_bytes }
    }
}

impl std::fmt::Display for Caller {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match &self.token {
            Some(name) => write!(f, "the token {name}"),
            None => f.write_str("this gateway"),
        }
    }
}

type Callers = HashMap<Credential, Arc<Caller>>;

/// Knows all callers.
pub(super) enum Access {
    Open(Arc<Caller>),
    Tokens {
        /// None while the file is unusable: it may revoke a token, so all are refused.
        callers: watch::Receiver<Option<Callers>>,
        _reading: Task,
    },
}

impl Access {
    /// Follows a file of tokens. Without one, every request may do everything.
    pub fn start(env: &Env, file: Option<PathBuf>, limits: Limits) -> Result<Access, TokensError> {
        let Some(file) = file else {
            let role = ClientRole::Admin;
            return Ok(Access::Open(Arc::new(Caller {
                token: None,
                role,
                read: None,
                write: None,
                federate: true,
                monitor: false,
                limits,
                usage: Arc::default(),
            })));
        };
        let (sender, callers) = watch::channel(Some(callers_of(tokens::read(&file)?, limits, None)));
        Ok(Access::Tokens {
            callers,
            _reading: env.tasks().serve("http.tokens", follow(env.clone(), file, limits, sender)),
        })
    }

    /// Fails while all requests are refused.
    pub fn check(&self) -> Result<(), Problem> {
        match self {
            Access::Tokens { callers, .. } if callers.borrow().is_none() => Err(unusable()),
            _ => Ok(()),
        }
    }

    /// The caller with the token in these headers, or else with this certificate.
    pub fn identify(&self, headers: &HeaderMap, certificate: Option<&Credential>) -> Result<Arc<Caller>, Problem> {
        let callers = match self {
            Access::Open(caller) => return Ok(caller.clone()),
            Access::Tokens { callers, .. } => callers.borrow(),
        };
        let callers = callers.as_ref().ok_or_else(unusable)?;
        let (caller, otherwise) = match (header(headers, AUTHORIZATION), certificate) {
            (Some(value), _) => {
                (secret_in(value).and_then(|secret| callers.get(&secret)), "the token is unknown or revoked")
            }
            (None, Some(certificate)) => (callers.get(certificate), "the client certificate is unknown or revoked"),
            (None, None) => (None, "a token is needed, in the header `Authorization: Bearer TOKEN`"),
        };
        caller.cloned().ok_or_else(|| {
            let detail = format!("{otherwise}. An operator makes one with `beam token create`");
            let problem = Problem::new(StatusCode::UNAUTHORIZED, "unauthenticated", detail);
            // For Basic, browsers would open a dialog over the page that asks. Jena 4 fails on a header that begins with Bearer.
            let is_page = headers.contains_key("x-requested-with");
            problem.with(
                WWW_AUTHENTICATE,
                if is_page { r#"Bearer realm="beam""# } else { r#"Basic realm="beam", Bearer realm="beam""# },
            )
        })
    }
}

fn unusable() -> Problem {
    Problem::of_code(Code::Unavailable, "the gateway cannot read its tokens: see its log")
}

/// A bearer token, or the password of any user: many clients know only that.
fn secret_in(authorization: &str) -> Option<Credential> {
    let (scheme, value) = authorization.split_once(' ')?;
    if scheme.eq_ignore_ascii_case("basic") {
        let pair = BASE64_STANDARD.decode(value.trim()).ok()?;
        return pair.splitn(2, |byte| *byte == b':').nth(1).map(Credential::of_secret);
    }
    scheme.eq_ignore_ascii_case("bearer").then(|| Credential::of_secret(value.trim().as_bytes()))
}

async fn follow(env: Env, file: PathBuf, limits: Limits, callers: watch::Sender<Option<Callers>>) {
    let mut failures = 0_u64;
    loop {
        env.sleep(READ_EVERY).await;
        let file = file.clone();
        let read = env.blocking(move || tokens::read(&file)).await;
        failures = if read.is_ok() { 0 } else { failures + 1 };
        match read {
            Ok(tokens) => callers.send_modify(|callers| *callers = Some(callers_of(tokens, limits, callers.as_ref()))),
            // The first time, a copy may be under way.
            Err(error) if failures == 2 => {
                tracing::error!("all tokens are refused: {error}");
                callers.send_replace(None);
            }
            Err(_) => {}
        }
    }
}

/// Requests that are running go on counting.
fn callers_of(tokens: Vec<Token>, limits: Limits, before: Option<&Callers>) -> Callers {
    let caller = |token: Token| {
        let usage = before.and_then(|before| before.get(&token.credential)).map(|caller| caller.usage.clone());
        let new = || Arc::new(Usage { shares: Some(Shares::new(Work::for_each_token)), ..Usage::default() });
        (token.credential.clone(), Arc::new(Caller::of(token, limits, usage.unwrap_or_else(new))))
    };
    tokens.into_iter().map(caller).collect()
}
