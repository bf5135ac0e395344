//! Finds the queries that end nodes or make them hang, and refuses them.
//!
//! A node knows at every moment which queries its threads are computing ([`running`]), and keeps
//! that in a file which outlives its process ([`journal`]). What it finds there at its next start
//! was running when it crashed. A [`watchdog`] finds computations that do not stop. Either is an
//! *incident* of that query. Nodes pass incidents on to one another ([`list`]), and a query with
//! two of them is quarantined until an administrator allows it again ([`suspects`]). The way in is
//! [`start`], which gives the roles their [`Guard`].
//!
//! A node is also killed for reasons that have nothing to do with its queries. So these are not
//! held against a query:
//! - a clean stop, or a restart of the machine;
//! - a crash while the query only waited, for a thread, a view or its reader;
//! - a crash within seconds after the node has completed the same text for another request, unless
//!   the query was in a long step;
//! - any crash after which the query has run to its end.
//!
//! Beam's own statements have no incidents at all.
//!
//! What is left out: a query is known by its exact [`fingerprint`], and an innocent one that shares
//! two crashes with a guilty one is quarantined with it. How many nodes one request may reach is
//! decided by api nodes and the SDK.

mod fingerprint;
mod journal;
mod list;
mod running;
pub mod suspects;
mod watchdog;

pub use fingerprint::{in_database, query_text, request_text, update_text};
pub use list::Quarantine;
pub use running::{Running, Steps, Thread, Work};
pub use watchdog::{HUNG_AFTER, WatchOptions};

use beam_wire::Name;
use beam_wire::env::Env;
use beam_wire::message::contain::Incident;
use journal::Journal;
use std::path::Path;
use std::sync::Arc;

/// What the roles of a node share. The default refuses and records nothing.
#[derive(Clone, Debug, Default)]
pub struct Guard {
    /// The queries that it refuses.
    pub quarantine: Arc<Quarantine>,
    /// The queries that it runs.
    pub running: Running,
}

/// Reads what a node knew when it ended, and starts to watch its queries. `data` is its data
/// directory. Without `watch`, as in a simulation, the node has no incidents of its own. Neither
/// has one that cannot write its journal, but it serves all the same.
pub async fn start(
    env: &Env,
    node: &Name,
    data: Option<&Path>,
    watch: Option<WatchOptions>,
) -> Guard {
    let quarantine = Quarantine::open(env, data);
    let Some(watch) = watch else { return Guard { quarantine, running: Running::default() } };
    let path = watch.directory.join("running");
    let mut ended = Vec::new();
    if let Some(crash) = journal::read(&path) {
        for entry in crash.entries {
            let id = entry.query.fingerprint;
            tracing::warn!(
                "node {node} ended while it ran query {id:016x}: {:?}",
                entry.query.beginning
            );
            let incident =
                Incident { id: crash.process, node: node.clone(), at: crash.at, is_hang: false };
            quarantine.record(entry.query, incident, env.unix_time());
            ended.push(entry.trace);
        }
        // Before the journal is emptied.
        quarantine.save(env).await;
    }
    let journal = Journal::create(env, &path).inspect_err(|error| {
        tracing::warn!(
            "cannot write {}, so a query that ends this node will not be known: {error}",
            path.display()
        );
    });
    let running = Running::new(journal.ok(), ended);
    if let Err(error) = watchdog::start(env, node.clone(), watch, &running, quarantine.clone()) {
        tracing::warn!("cannot start the watchdog of queries: {error}");
    }
    Guard { quarantine, running }
}
