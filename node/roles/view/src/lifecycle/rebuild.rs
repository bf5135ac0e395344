//! Finds what a view can be rebuilt from when its data is damaged, or when the log was truncated
//! beyond what it needs: the log, if a node still has all of it, or replicas. While there is
//! neither, the view keeps its data.
//!
//! Views that were cut off from the log together also lag together. Each still answers for earlier
//! versions, but none can replace another. So only those replicas count from whose position the log
//! continues.

use super::options::ClusterContext;
use super::retained::RetainedLog;
use crate::status::SharedStatus;
use beam_remote::copy::replicas;
use beam_remote::view::{View, Views};
use beam_wire::env::Env;
use beam_wire::message::repairs::Action;
use beam_wire::message::view::{Served, ViewState};
use beam_wire::{LogIndex, Name};
use std::fmt;
use std::time::Duration;

/// Pause between two checks.
const PAUSE: Duration = Duration::from_secs(1);
/// Minimum interval between repeated log lines.
const REPORT_EVERY: Duration = Duration::from_secs(60);

/// Why a view must be rebuilt.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RebuildCause {
    /// The view's data is damaged.
    Damaged,
    /// The log node that it follows no longer has the next entry.
    LogTruncated,
}

/// What a view can continue from.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum RebuildSource {
    /// This log node still has all entries that it needs.
    Log(Name),
    /// Replicas hold all of its ranges.
    Replicas,
}

/// Why a view can't be rebuilt yet.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Blocked {
    cause: RebuildCause,
    /// The first entry that the view needs from the log.
    from: LogIndex,
    /// The first entry of the log; none if too few log nodes answer.
    log_begins: Option<LogIndex>,
}

impl fmt::Display for Blocked {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self.cause {
            RebuildCause::Damaged => "this view is damaged",
            RebuildCause::LogTruncated => "the log was truncated beyond what this view needs",
        })?;
        write!(
            f,
            ", and it cannot be rebuilt yet: no log node has all entries from {} on, and ",
            self.from
        )?;
        match self.log_begins {
            Some(first) => write!(
                f,
                "no replicas hold all of its ranges up to entry {first}, where the log begins"
            )?,
            None => f.write_str("too few log nodes answer to know where the log begins")?,
        }
        f.write_str(
            ". Start other views of these ranges, or restore a backup. The view's files are kept \
             until then",
        )
    }
}

/// Waits until a log node has all entries from `from` on, or replicas can replace the view, and
/// until a rebuild is permitted.
pub async fn wait_for_source(
    env: &Env,
    cluster: &ClusterContext,
    status: &SharedStatus,
    from: LogIndex,
    cause: RebuildCause,
    reason: &str,
) -> RebuildSource {
    let views = cluster.views(env);
    // At first no view has reported its state yet.
    let mut report_at = env.now() + PAUSE;
    loop {
        let log = RetainedLog::ask(env, &cluster.log, status.epoch()).await;
        let of_replicas =
            || can_replicas_replace(&views.table(), &cluster.node, status.serves(), &log);
        let source = log
            .node_with(from)
            .cloned()
            .map(RebuildSource::Log)
            .or_else(|| of_replicas().then_some(RebuildSource::Replicas));
        if let Some(RebuildSource::Log(_)) = source {
            // If reading from that node fails, the view is back here at once. The pause prevents a
            // busy loop.
            env.sleep(PAUSE).await;
        }
        let obstacle = match source {
            // The view keeps its data.
            Some(source @ RebuildSource::Log(_)) if cause == RebuildCause::LogTruncated => {
                return source;
            }
            // It has none yet.
            Some(source) if cause == RebuildCause::LogTruncated && status.epoch().is_none() => {
                return source;
            }
            Some(source) => {
                match cluster.log.begin_repair(&cluster.node, Action::RebuildView, reason).await {
                    Ok(()) => return source,
                    Err(withheld) => format!("this view is not rebuilt yet: {withheld}"),
                }
            }
            None => Blocked { cause, from, log_begins: log.first }.to_string(),
        };
        if env.now() >= report_at {
            tracing::error!("{obstacle}");
            report_at = env.now() + REPORT_EVERY;
        }
        // Not on each change of the table: views report their state many times a second.
        env.sleep(PAUSE).await;
    }
}

/// Whether the view of these ranges on this node may discard its data: others serve all of it, and
/// the log continues from their position.
pub(super) fn can_replicas_replace(
    table: &[View],
    node: &Name,
    serves: &[Served],
    log: &RetainedLog,
) -> bool {
    let Some(first) = log.first else { return false };
    // A draining view is about to go, perhaps with its disk.
    let stays =
        |view: &&View| view.status.state == ViewState::Serving && view.status.epoch == log.epoch;
    let is_other = |view: &&View| view.node != *node || view.status.serves != serves;
    let others: Vec<View> = table.iter().filter(stays).filter(is_other).cloned().collect();
    replicas::can_bootstrap(&others, serves, first)
}

#[cfg(test)]
mod tests {
    use super::*;
    use beam_remote::testing::view;
    use beam_wire::{Epoch, Range, Space};

    /// A view that holds a part of the subject space, with its applied index and the index of its
    /// verdict checkpoint.
    fn other(name: &str, range: Range, applied: u64, checkpoint: u64) -> View {
        let mut view = view(name, &[(Space::Subject, range)], applied);
        view.set(|status| status.checkpoint = LogIndex(checkpoint));
        view
    }

    #[test]
    fn only_replicas_that_the_log_continues_from_replace_a_view() {
        let half = Range::partition(0, 2);
        let serves = [Served { space: Space::Subject, range: half }];
        let changed = |change: fn(&mut beam_wire::message::view::ViewStatusReply)| {
            let mut view = other("twin", half, 120, 110);
            view.set(change);
            view
        };
        let cases = [
            ("there is no other view", vec![], false),
            ("one has followed the log", vec![other("twin", half, 120, 110)], true),
            ("one lags as this one does", vec![other("twin", half, 80, 70)], false),
            ("one could not restart", vec![other("twin", half, 120, 70)], false),
            (
                "another has a checkpoint",
                vec![other("twin", half, 120, 70), other("x", Range::partition(1, 2), 120, 110)],
                true,
            ),
            (
                "two of another partitioning, one of which lags",
                vec![
                    other("a", Range::partition(0, 3), 120, 110),
                    other("b", Range::partition(1, 3), 98, 98),
                ],
                false,
            ),
            (
                "two of another partitioning, which have followed the log",
                vec![
                    other("a", Range::partition(0, 3), 120, 110),
                    other("b", Range::partition(1, 3), 99, 98),
                ],
                true,
            ),
            ("another view of this node", vec![other("me", Range::ALL, 120, 110)], true),
            ("it drains", vec![changed(|status| status.state = ViewState::Draining)], false),
            (
                "it is of an epoch before a recovery",
                vec![changed(|status| status.epoch = Some(Epoch(0)))],
                false,
            ),
        ];
        let log = |first| {
            let mut log = RetainedLog::default();
            (log.epoch, log.first) = (Some(Epoch(1)), first);
            log
        };
        let node = "me".parse().unwrap();
        for (what, others, replaced) in cases {
            // The view itself never counts, however many entries it has applied.
            let table = [others, vec![other("me", half, 150, 150)]].concat();
            let can_replace = |first| can_replicas_replace(&table, &node, &serves, &log(first));
            assert_eq!(can_replace(Some(LogIndex(100))), replaced, "{what}");
            assert!(!can_replace(None), "{what}, and it is unknown where the log begins");
        }
    }

    #[test]
    fn an_operator_reads_why_a_view_waits() {
        let blocked = Blocked {
            cause: RebuildCause::Damaged,
            from: LogIndex(1),
            log_begins: Some(LogIndex(90)),
        };
        let says =
            |blocked: Blocked, what: &str| assert!(blocked.to_string().contains(what), "{blocked}");
        says(blocked, "this view is damaged");
        says(blocked, "up to entry 90");
        says(Blocked { log_begins: None, ..blocked }, "too few log nodes answer");
        says(Blocked { cause: RebuildCause::LogTruncated, ..blocked }, "the log was truncated");
    }
}
