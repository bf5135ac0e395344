//! Truncates the log from time to time, as far as [`beam_control::truncation`] allows.
//!
//! Every api node checks at random times. The first to find something to truncate does it;
//! truncating again changes nothing.

use crate::space::Space;
use beam_control::coverage::ViewReport;
use beam_control::truncation::{TruncateOptions, Truncation, decide};
use beam_fanout::Fanout;
use beam_remote::log::RemoteLog;
use beam_remote::view::RemoteViews;
use beam_wire::env::Env;
use beam_wire::message::log::LogInfoReply;
use beam_wire::{CallError, Code, LogIndex};
use futures::future::{join_all, try_join};
use std::sync::Arc;
use std::time::Duration;

/// Mean time between two checks: at full write speed the log grows by a few segments meanwhile.
const INTERVAL: Duration = Duration::from_secs(30);
/// The time between two checks while the disk of a log node is short of room.
const SHORT_INTERVAL: Duration = Duration::from_secs(2);
/// How long a log node may take to report its state.
const INFO_TIMEOUT: Duration = Duration::from_secs(2);
/// How long the log may take to commit a truncation.
const TRUNCATE_TIMEOUT: Duration = Duration::from_secs(10);

/// Checks about every [`INTERVAL`] whether the log can be truncated, and never returns.
pub(super) async fn truncate_regularly(
    env: Env,
    log: RemoteLog,
    views: RemoteViews,
    fanout: Arc<Fanout>,
    space: Arc<Space>,
    options: TruncateOptions,
) {
    loop {
        // With jitter: all api nodes would otherwise ask at once.
        let due = env.now() + INTERVAL.mul_f64(0.5 + env.random_below(1000) as f64 / 1000.0);
        env.sleep(SHORT_INTERVAL).await;
        let _timed_out = env.timeout_at(due, space.until_log_is_short()).await;

        match truncate(&env, &log, &views, &fanout, &space, &options).await {
            Ok(None) => {}
            Ok(Some((before, truncation))) if truncation.despite.is_empty() => {
                tracing::info!(
                    "truncated the log before entry {before}: no view needs these entries"
                );
            }
            Ok(Some((before, truncation))) => {
                tracing::warn!(
                    "truncated the log before entry {before}: {}",
                    truncation.sentence(&options)
                );
            }
            Err(error) => tracing::info!("cannot truncate the log now: {error}"),
        }
    }
}

/// Truncates once, if there is something to truncate. Returns up to where, and why.
async fn truncate(
    env: &Env,
    log: &RemoteLog,
    views: &RemoteViews,
    fanout: &Fanout,
    space: &Space,
    options: &TruncateOptions,
) -> Result<Option<(LogIndex, Truncation)>, CallError> {
    let (nodes, backups) =
        try_join(log_reports(env, log), log.backups(env.now() + INFO_TIMEOUT)).await?;
    let all = views.all();
    let reports = all.iter().filter_map(|(address, status)| {
        let status = status.as_ref().ok()?;
        Some(ViewReport { node: &address.node, datacenter: &address.datacenter, status })
    });
    let topology = log.network().1.topology();
    let options =
        topology.map_or_else(|| options.clone(), |topology| options.in_topology(&topology.get()));
    let options = options
        .with(all.iter().map(|(address, _)| &address.datacenter))
        .with_backups(&backups.backups);
    let options = match space.is_log_short() {
        // Entries that no view and no backup needs are not worth a full disk. No truncation removes
        // the last one.
        true => TruncateOptions {
            keep: None,
            keep_from: None,
            keep_entries: 1,
            min_bytes: 0,
            ..options
        },
        false => TruncateOptions { keep_from: fanout.kept_from(options.keep).await, ..options },
    };
    let Some(truncation) = decide(&options, &reports.collect::<Vec<_>>(), &nodes) else {
        return Ok(None);
    };
    let epoch = nodes.iter().filter_map(|info| info.epoch).max();
    let (Some(before), Some(epoch)) = (truncation.before, epoch) else { return Ok(None) };
    log.discard(epoch, before, env.now() + TRUNCATE_TIMEOUT).await?;
    Ok(Some((before, truncation)))
}

/// The state of every log node that responds: at least one, else an error.
async fn log_reports(env: &Env, log: &RemoteLog) -> Result<Vec<LogInfoReply>, CallError> {
    let deadline = env.now() + INFO_TIMEOUT;
    let nodes = log.nodes();
    let asked = nodes.iter().map(|node| async {
        let timed_out = |_| {
            let message =
                format!("{} did not respond within {} s", node.node, INFO_TIMEOUT.as_secs());
            Err(CallError::elsewhere(Code::Unavailable, message))
        };
        env.timeout_at(deadline, log.info(&node.node, deadline)).await.unwrap_or_else(timed_out)
    });
    let mut reports = Vec::new();
    let mut last = CallError::later(Code::Unavailable, 500, "DNS names no log node");
    for answer in join_all(asked).await {
        match answer {
            Ok(info) => reports.push(info),
            Err(error) => last = error,
        }
    }
    if reports.is_empty() { Err(last) } else { Ok(reports) }
}
