//! Finds the database that a call names, and gives the call the operations of that database.
//!
//! Each [`Database`] has its own operations, whose requests to views carry its id and whose entries
//! carry its envelope. So an operation cannot reach another database. All databases share the
//! limits of the node, and the memory of its caches ([`Common`]).
//!
//! [`resolve`] turns a name into a database, and [`open`] remembers the result, so that the next
//! call needs no round trip. A drop may outdate the remembered result. Views refuse the id then,
//! and [`serve`] resolves the name again. An operation that needs no view for its answer
//! [confirms](crate::source::Sources::confirm) its database instead. [`list`] answers which
//! databases there are.
//!
//! A database that is not in use takes no memory here. The database `default` needs no catalog, so
//! it also works under command formats that have no databases.

mod list;
mod open;
mod resolve;
mod serve;

pub(crate) use resolve::{WantedDatabase, did_not_exist};
pub(crate) use serve::{ATTEMPTS_MAX, dropped_midway};

use crate::admit::Limit;
use crate::settings::Settings;
use crate::source::Sources;
use crate::version::Versions;
use crate::write::{WriteShared, Writes};
use crate::{graph, history, query, update, watch};
use beam_fanout::exposure::Requests;
use beam_remote::log::RemoteLog;
use beam_wire::database;
use beam_wire::env::Env;
use open::OpenDatabases;
use std::sync::Arc;
use std::time::Duration;

/// The databases of a cluster, as an api node knows them.
pub(crate) struct Databases {
    common: Common,
    pub default: Arc<Database>,
    open: OpenDatabases,
}

/// What the operations of all databases share.
pub(crate) struct Common {
    pub env: Env,
    pub log: RemoteLog,
    /// For how long the log retains entries.
    pub log_keep: Option<Duration>,
    pub versions: Arc<Versions>,
    /// The sources of the database `default`, from which those of other databases are derived.
    pub sources: Arc<Sources>,
    pub requests: Arc<Requests>,
    pub registry: Arc<query::Registry>,
    pub writes: Arc<WriteShared>,
    pub graph_limit: Arc<Limit>,
    pub watch_limit: Arc<Limit>,
    pub history_limit: Arc<Limit>,
}

/// The operations of one database.
pub(crate) struct Database {
    pub sources: Arc<Sources>,
    pub queries: query::Queries,
    pub updates: update::Updates,
    pub writes: Arc<Writes>,
    pub graphs: graph::Graphs,
    pub watches: watch::Watches,
    pub history: history::Past,
}

impl Databases {
    pub fn new(common: Common) -> Databases {
        let default = Arc::new(common.operations(common.sources.clone()));
        Databases { common, default, open: OpenDatabases::default() }
    }
}

impl Common {
    fn database(&self, entry: database::Database) -> Database {
        self.operations(Arc::new(self.sources.of(entry)))
    }

    fn operations(&self, sources: Arc<Sources>) -> Database {
        let Common { env, log, versions, requests, .. } = self;
        let settings = Arc::new(Settings {
            env: env.clone(),
            sources: sources.clone(),
            readings: Default::default(),
        });
        let writes =
            Arc::new(Writes::new(env, versions.clone(), sources.clone(), self.writes.clone()));
        let graph_limit = Arc::new(graph::limit_within(&self.graph_limit));
        Database {
            queries: query::Queries {
                env: env.clone(),
                versions: versions.clone(),
                sources: sources.clone(),
                requests: requests.clone(),
                settings: settings.clone(),
                registry: self.registry.clone(),
                format: writes.format.clone(),
            },
            updates: update::Updates {
                env: env.clone(),
                versions: versions.clone(),
                sources: sources.clone(),
                requests: requests.clone(),
                writes: writes.clone(),
                settings,
            },
            history: history::Past {
                env: env.clone(),
                versions: versions.clone(),
                sources: sources.clone(),
                writes: writes.clone(),
                log: log.clone(),
                log_keep: self.log_keep,
                limit: self.history_limit.clone(),
                own_oldest: Default::default(),
            },
            graphs: graph::Graphs {
                env: env.clone(),
                versions: versions.clone(),
                sources: sources.clone(),
                limit: graph_limit.clone(),
                small_limit: graph::small_limit(),
            },
            watches: watch::Watches {
                env: env.clone(),
                versions: versions.clone(),
                log: log.clone(),
                sources: sources.clone(),
                limit: watch::limit_within(&self.watch_limit),
                graph_limit,
            },
            writes,
            sources,
        }
    }
}

impl Database {
    /// The catalog entry of the database, as it was read.
    fn entry(&self) -> &database::Database {
        &self.sources.database
    }
}
