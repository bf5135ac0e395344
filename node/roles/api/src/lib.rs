//! Answers clients: appends their writes to the log, and answers their queries with facts from
//! views.
//!
//! An api node holds no data. It learns from DNS which log nodes and views there are, and from the
//! views what they serve and how far they have applied the log. A query reads one version
//! ([`version`]). Either one view runs the whole query, or this node runs it and asks views for
//! fragments, facts and terms ([`source`]). Each such request goes to the views that serve its
//! ranges, and to another replica when one fails or is slow ([`beam_fanout`]). Encoded transactions
//! ([`transact`]), updates ([`update`]), [`open`] transactions and reverts all commit through one
//! pipeline ([`mod@write`]). [`settings`] reads the settings of a database. [`watch`] streams the
//! changes of each version, [`graph`] a whole graph. [`history`] finds versions by their time, says
//! who changed what, and undoes it. [`backups`] waits until a write is archived. [`federation`]
//! calls other servers, and [`indexes`] tells the views which text indexes there are.
//!
//! The way in is [`ApiRole::start`]. [`serve`] hands each call to its operation. Each [`database`]
//! has its own operations, and that module shows which parts they get.
//!
//! What it promises:
//! - an answer is complete and of one version, which it names. When a part fails on all views, the
//!   whole query fails;
//! - a write is acknowledged when it is in the log and every view will commit it, and not before;
//! - nothing of one database shows in an answer about another;
//! - slow views are hidden by hedges, which add 5 % to the requests at most, and the slower request
//!   is cancelled at once;
//! - if two nodes were lost while they ran a request, the request goes to no third node
//!   ([`beam_fanout::exposure`]), and a [quarantined](beam_quarantine) request goes to no node at
//!   all;
//! - work beyond its capacity is refused at once with `Overloaded` ([`admit`]), and writes that the
//!   views could not follow wait ([`version`]);
//! - inserts are refused before a disk is full or a quota is exceeded, and the parts of failed
//!   transactions are freed ([`space`]).
//!
//! Api nodes also truncate the log, as far as [`beam_control::truncation`] allows ([`truncate`]).
//!
//! What it never does: it needs no disk, it does not decide the order of writes, and it knows a
//! view's state only from that view's reports.

mod admit;
mod backups;
mod database;
mod federation;
mod graph;
mod history;
mod indexes;
mod open;
mod query;
mod ready;
mod serve;
mod settings;
mod source;
mod space;
mod status;
mod transact;
mod truncate;
mod update;
mod version;
mod watch;
mod write;

use admit::{Admission, AdmitOptions, Limit};
use beam_control::truncation::TruncateOptions;
use beam_engine::Limits;
use beam_fanout::Fanout;
use beam_fanout::exposure::Requests;
use beam_fanout::lookup::TermCache;
use beam_quarantine::{Guard, Quarantine};
use beam_remote::log::RemoteLog;
use beam_remote::view::RemoteViews;
use beam_wire::Name;
use beam_wire::env::{Env, Task};
use beam_wire::message::api::ApiLoadReply;
use beam_wire::quic::{Directory, Peers};
use beam_wire::topology::LiveTopology;
use std::sync::Arc;

/// The limit on concurrent inquiries, in which a client asks what has become of its request. Each
/// inquiry may ask all views. When a node is lost, each request that it had hedged causes one.
const INQUIRIES_MAX: usize = 64;

/// What an api node may use, and how it treats slow views.
#[derive(Clone, Debug)]
pub struct ApiOptions {
    /// The limits of admission control.
    pub admit: AdmitOptions,
    /// Whether to ask another view when one is slow, and to eject views that fail or stay slow.
    pub hedging: bool,
    /// The size of the term cache, in bytes.
    pub term_cache_bytes: usize,
    /// What one query may use.
    pub limits: Limits,
    /// How much of the log is retained.
    pub truncate: TruncateOptions,
    /// The topology, which has the URLs that SERVICE and LOAD may call.
    pub topology: Option<LiveTopology>,
}

impl ApiOptions {
    /// Returns the default options, with the cluster's rules for truncating the log.
    pub fn new(truncate: TruncateOptions) -> Self {
        let admit = AdmitOptions::default();
        let limits = Limits::default();
        Self { admit, hedging: true, term_cache_bytes: 64 << 20, limits, truncate, topology: None }
    }
}

/// The api role of a node: the operations of each database, and what decides whether a call is
/// admitted.
pub struct ApiRole {
    env: Env,
    databases: Arc<database::Databases>,
    transactions: Arc<open::Transactions>,
    versions: Arc<version::Versions>,
    status: status::Status,
    requests: Arc<Requests>,
    quarantine: Arc<Quarantine>,
    admission: Arc<Admission>,
    backups: backups::BackupCalls,
    status_calls: Limit,
    inquiries: Limit,
    indexes: indexes::Announcer,
    _announcing: Task,
    _polling_tail: Task,
    _sweeping: Task,
    _truncation: Task,
    _watching_space: [Task; 2],
}

impl ApiRole {
    /// Starts to follow the views that DNS names. Calls can be served at once; the first ones wait
    /// a moment for the views. From time to time the node checks whether the log can be truncated.
    pub fn start(
        env: &Env,
        options: ApiOptions,
        (node, datacenter): (Name, Name),
        guard: Guard,
        peers: Peers,
        directory: Directory,
        log: RemoteLog,
    ) -> Arc<ApiRole> {
        let views = RemoteViews::start(env, peers.clone(), directory.clone(), datacenter.clone());
        let quarantine = guard.quarantine.clone();
        let requests = Requests::new(env, peers.clone(), directory.clone(), guard);
        let web_access =
            federation::WebAccess::new(env, options.topology, options.admit.running_max);
        let admission = Arc::new(Admission::new(env, options.admit));
        let fanout =
            Arc::new(Fanout::new(env.clone(), views.clone(), options.hedging).on(node.clone()));
        let log_keep = options.truncate.keep;
        let space = Arc::new(space::Space::new(
            env,
            peers.clone(),
            directory.clone(),
            log.clone(),
            datacenter.clone(),
        ));
        let writes = Arc::new(write::WriteShared::new(
            env,
            node.clone(),
            views.clone(),
            log.clone(),
            space.clone(),
        ));
        let watching_space = [
            env.tasks().serve("api.space", space.clone().poll_regularly()),
            env.tasks().serve("api.uncommitted", writes.sweeper.clone().sweep_regularly()),
        ];
        let truncating = truncate::truncate_regularly(
            env.clone(),
            log.clone(),
            views.clone(),
            fanout.clone(),
            space,
            options.truncate,
        );
        let truncation = env.tasks().serve("api.truncate", truncating);
        let versions = Arc::new(version::Versions::new(
            env,
            datacenter.clone(),
            log.clone(),
            views.clone(),
            admission.clone(),
        ));
        let sources = Arc::new(source::Sources {
            database: Default::default(),
            fanout: fanout.clone(),
            views: views.clone(),
            terms: TermCache::new(options.term_cache_bytes),
            estimates: Default::default(),
            harmless: Default::default(),
            limits: options.limits,
            web_access: Arc::new(web_access),
        });
        let databases = Arc::new(database::Databases::new(database::Common {
            env: env.clone(),
            log: log.clone(),
            log_keep,
            versions: versions.clone(),
            sources,
            requests: requests.clone(),
            registry: Arc::new(query::Registry::new(env, quarantine.clone())),
            writes,
            graph_limit: Arc::new(graph::limit()),
            watch_limit: Arc::new(watch::limit()),
            history_limit: Arc::new(history::limit()),
        }));
        let indexes = indexes::Announcer {
            env: env.clone(),
            versions: versions.clone(),
            databases: databases.clone(),
        };
        let transactions = Arc::new(open::Transactions::new(env, node.clone()));
        Arc::new(ApiRole {
            env: env.clone(),
            databases,
            _sweeping: env
                .tasks()
                .serve("api.transactions", transactions.clone().sweep_regularly()),
            transactions,
            versions: versions.clone(),
            _polling_tail: env.tasks().serve("api.ends", versions.clone().poll_tail_regularly()),
            backups: backups::BackupCalls::new(env, &log),
            status: status::Status {
                env: env.clone(),
                node,
                datacenter,
                peers,
                directory,
                log,
                views,
                versions,
                fanout,
                admission: admission.clone(),
                silent: Default::default(),
            },
            requests,
            quarantine,
            admission,
            status_calls: status::limit(),
            inquiries: Limit::new(
                INQUIRIES_MAX,
                "inquiries about requests already run on this node",
                250,
            ),
            _announcing: env.tasks().serve("api.indexes", indexes.clone().announce_regularly()),
            indexes,
            _truncation: truncation,
            _watching_space: watching_space,
        })
    }

    /// Returns the load counters of this node, without asking any view.
    pub fn own_load(&self) -> ApiLoadReply {
        self.status.own_load()
    }
}
