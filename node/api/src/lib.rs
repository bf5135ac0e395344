//! Answers clients: appends their writes to the log, and answers their queries with facts from views.
//!
//! An api node holds no data. It learns from DNS which log nodes and views there are, and from the views what they serve and
//! how far they have applied the log. A query reads one version ([`version`]). A view runs it, or it becomes questions: pieces, facts and terms
//! ([`lookup`]), and each question is asked of the views that serve its points ([`fanout`]): of another replica when one fails or is slow.
//! A write becomes one entry of the log ([`transact`], [`update`]), or several if it is large ([`bulk`]), and any view can say whether it
//! was committed ([`committed`]).
//! [`watch`] streams the changes of each version, [`graph`] a whole graph.
//!
//! What it promises:
//! - an answer is complete and of one version, which it names. When a part fails on all views, the whole query fails;
//! - a write is acknowledged when it is in the log and every view will commit it, and not before;
//! - slow views are hidden by hedges, which add 5 % to the requests at most, and the slower request is cancelled at once;
//! - a request under which two nodes were lost goes to no third ([`exposure`]), and a [quarantined](beam_quarantine) one to none;
//! - work beyond its capacity is refused at once with `Overloaded` ([`admit`]), and so are writes that the views could not follow
//!   ([`version`]).
//!
//! Api nodes also truncate the log, as far as [`beam_control::truncation`] allows ([`truncate`]).
//!
//! What it never does: it needs no disk, it does not decide the order of writes, and it knows of a view's state only what that reports.

mod admit;

mod bulk;
mod committed;
mod graph;
mod health;
mod metrics;
mod query;
mod serve;
mod status;
mod transact;
mod truncate;
mod update;
mod version;
mod watch;

use admit::{Admission, AdmitOptions, Limit};
use beam_control::truncation::TruncateOptions;
use beam_engine::Limits;
use beam_fanout::Fanout;
use beam_fanout::exposure::Requests;
use beam_fanout::lookup::{self, TermCache};
use beam_quarantine::Guard;
use beam_remote::log::{Appender, RemoteLog};
use beam_remote::view::RemoteViews;
use beam_wire::Name;
use beam_wire::env::{Env, Task};
use beam_wire::quic::{Directory, Peers};
use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use tokio::time::Instant;
use version::latest::Latest;
use version::progress::Progress;
use version::resolve::find_tail;

/// Concurrent inquiries about requests: each of them asks up to all views. The loss of a node causes one for each request that it had hedged.
const INQUIRIES_MAX: usize = 64;

/// What an api node may use, and how it treats slow views.
#[derive(Clone, Debug)]
pub struct ApiOptions {
    /// How much work it takes at once.
    pub admit: AdmitOptions,
    /// Ask another view when one is slow, and eject views that fail or stay slow.
    pub hedging: bool,
    /// The size of the term cache, in bytes.
    pub term_cache_bytes: usize,
    /// What one query may use.
    pub limits: Limits,
    /// How much of the log is retained.
    pub truncate: TruncateOptions,
}

impl ApiOptions {
    /// With all defaults, in this cluster.
    pub fn new(truncate: TruncateOptions) -> Self {
        let (admit, limits) = (AdmitOptions::default(), Limits::default());
        Self { admit, hedging: true, term_cache_bytes: 64 << 20, limits, truncate }
    }
}

/// The api role of a node.
pub struct ApiRole {
    env: Env,
    options: ApiOptions,
    node: Name,
    datacenter: Name,
    peers: Peers,
    directory: Directory,
    log: RemoteLog,
    latest: Latest,
    watchers: Limit,
    graph_readers: Limit,
    log_searches: Limit,
    status_calls: Limit,
    inquiries: Limit,
    metrics: metrics::Collector,
    appender: Appender,
    views: RemoteViews,
    fanout: Fanout<RemoteViews>,
    terms: TermCache,
    estimates: lookup::Estimates,
    harmless: lookup::HarmlessPieces,
    queries: query::Registry,
    requests: Arc<Requests>,
    guard: Guard,
    admission: Admission,
    progress: Progress,
    /// Whether the command format in force has large transactions. It is never undone.
    bulk_in_force: AtomicBool,
    started: Instant,
    _truncation: Task,
}

impl ApiRole {
    /// Starts to follow the views that DNS names. Calls can be served at once; the first ones wait a moment for the views. From time to
    /// time the node checks whether the log can be truncated.
    pub fn start(
        env: &Env,
        options: ApiOptions,
        (node, datacenter): (Name, Name),
        guard: Guard,
        peers: Peers,
        directory: Directory,
        log: RemoteLog,
    ) -> Arc<ApiRole> {
        let views = RemoteViews::for_queries(env, peers.clone(), directory.clone(), datacenter.clone());
        let truncation =
            truncate::truncate_regularly(env.clone(), log.clone(), views.clone(), options.truncate.clone());
        Arc::new(ApiRole {
            _truncation: env.tasks().serve("api.truncate", truncation),
            env: env.clone(),
            datacenter,
            requests: Requests::new(env, peers.clone(), directory.clone(), guard.clone()),
            guard,
            peers,
            directory,
            graph_readers: graph::limit(),
            metrics: metrics::Collector::default(),
            appender: log.appender(),
            watchers: watch::limit(),
            log_searches: committed::limit(),
            status_calls: status::limit(),
            inquiries: Limit::new(INQUIRIES_MAX, "inquiries about requests already run on this node", 250),
            latest: Latest::new(env, find_tail(env.clone(), log.clone())),
            log,
            fanout: Fanout::new(env.clone(), views.clone(), options.hedging).on(node.clone()),
            node,
            views,
            terms: TermCache::new(options.term_cache_bytes),
            estimates: lookup::Estimates::default(),
            harmless: lookup::HarmlessPieces::default(),
            queries: query::Registry::new(env),
            admission: Admission::new(env, options.admit.clone()),
            progress: Progress::default(),
            bulk_in_force: AtomicBool::new(false),
            started: env.now(),
            options,
        })
    }
}
