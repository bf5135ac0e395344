//! Which version a call reads, and whether the views keep up with the log.
//!
//! [`resolve`] turns a [`Position`](beam_wire::Position) into a version. For `Latest` it asks the
//! log for its *tail*, the newest committed version ([`tail_batcher`]). For other positions it uses
//! what the views report ([`beam_fanout::position`], [`progress`]), and [`max_age`] bounds the age
//! of such a version. [`wait`] lets queries wait for views that are about to apply their version,
//! and [`pressure`] slows or refuses writes when the views fall behind ([`lag`]). After a recovery
//! or a restore, [`epoch`] translates older versions.

mod epoch;
mod identity;
mod lag;
mod max_age;
mod pressure;
mod progress;
pub(super) mod resolve;
mod tail_batcher;
mod tail_cache;
mod wait;

use crate::admit::Admission;
use beam_remote::log::RemoteLog;
use beam_remote::view::RemoteViews;
use beam_wire::env::Env;
use beam_wire::message::age::Tail;
use beam_wire::{CallError, Name};
use futures::future::BoxFuture;
use progress::Progress;
use std::sync::{Arc, Mutex};
use tail_batcher::TailBatcher;
use tail_cache::TailCache;
use tokio::sync::Notify;
use tokio::time::Instant;

/// What this node knows of the versions in the log and in the views.
pub(crate) struct Versions {
    env: Env,
    datacenter: Name,
    log: RemoteLog,
    views: RemoteViews,
    admission: Arc<Admission>,
    /// Tail requests for reads. With `[log] local_reads`, their answers depend on the clocks of the
    /// log nodes.
    latest: TailBatcher,
    /// Tail requests that a quorum of the log confirms.
    confirmed: TailBatcher,
    tail_cache: Mutex<TailCache>,
    /// Wakes the task that polls the tail, when a read has a shorter maximum age than earlier
    /// reads.
    poll_sooner: Notify,
    pub progress: Progress,
    started: Instant,
}

impl Versions {
    pub fn new(
        env: &Env,
        datacenter: Name,
        log: RemoteLog,
        views: RemoteViews,
        admission: Arc<Admission>,
    ) -> Versions {
        let shared =
            |ask: for<'a> fn(&'a RemoteLog, Instant) -> BoxFuture<'a, Result<Tail, CallError>>| {
                let clock = env.clone();
                let log = log.clone();
                TailBatcher::new(env, move || {
                    let log = log.clone();
                    let deadline = clock.now() + resolve::TAIL_TIMEOUT;
                    Box::pin(async move { ask(&log, deadline).await })
                })
            };
        let latest = shared(RemoteLog::tail_for_reads);
        let confirmed =
            shared(|log, deadline| log.noticed_tail(true, deadline)).sharing_errors_with(&latest);
        Versions {
            env: env.clone(),
            datacenter,
            log,
            views,
            admission,
            latest,
            confirmed,
            tail_cache: Mutex::default(),
            poll_sooner: Notify::new(),
            progress: Progress::default(),
            started: env.now(),
        }
    }
}
