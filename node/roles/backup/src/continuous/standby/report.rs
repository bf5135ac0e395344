//! What a standby reports: how old its data is, and why that does not advance.

use super::StandbyLog;
use super::serve::RAFT_ID;
use beam_log::types::LogNode;
use beam_wire::message::age::Behind;
use beam_wire::message::backup::{BackupReport, BackupStatus, Backups, Period};
use beam_wire::message::log::{LogInfoReply, LogStatusReply, Member};
use beam_wire::time::display_duration;
use beam_wire::{Timestamp, Version};
use std::fmt::Display;
use std::time::Duration;

/// An idle writer leaves a heartbeat each minute, so this is three missed heartbeats.
const SILENCE_MAX: Duration = Duration::from_secs(180);
/// A look into the bucket that takes longer is reported, although its requests have not failed yet.
const LOOK_MAX: Duration = Duration::from_secs(60);
/// The views may lack the writes of this long, of those that the standby has found.
const BEHIND_MAX: Duration = Duration::from_secs(180);

impl StandbyLog {
    /// The state of the log, as that of a single voter. It keeps no entries, so nothing asks to
    /// truncate it.
    pub fn status(&self) -> LogStatusReply {
        let head = self.state.read(|state| state.head.clone());
        let LogNode { node, datacenter } = self.node.member.clone();
        let last = head.as_ref().map(|head| head.last);
        let info = LogInfoReply {
            node: node.clone(),
            raft_id: RAFT_ID,
            epoch: head.as_ref().map(|head| head.epoch()),
            first: head.as_ref().map(|head| head.first).unwrap_or_default(),
            last,
            committed: last,
            bytes: 0,
            term: 1,
            leader: Some(node.clone()),
            members: vec![Member {
                node,
                datacenter,
                raft_id: RAFT_ID,
                voter: true,
                matched: last,
                lag: None,
            }],
        };
        LogStatusReply {
            info,
            last_term: Some(1),
            epochs: head.map(|head| head.epochs.clone()).unwrap_or_default(),
            drained: Vec::new(),
            free_bytes: None,
            full: false,
            heartbeat_ms: 0,
            lease_ms: 0,
            round_trips: Vec::new(),
            warnings: Vec::from_iter(self.problem().map(|why| {
                beam_wire::Complaint::plain(format!("this standby does not advance: {why}"))
            })),
        }
    }

    /// The backup that it follows, as far as its views have applied that (see [`Backups`]).
    pub(super) fn backups(&self) -> Backups {
        let head = self.state.read(|state| state.head.clone());
        let applied = head.as_ref().and_then(|head| self.applied(head));
        let complete_at = head.as_ref().and_then(|head| head.complete_at(applied?));
        let now = Timestamp::from_unix(self.env.unix_time());
        let report = BackupReport {
            url: self.bucket.url().to_owned(),
            writer: 0,
            archived: applied,
            lag: complete_at.map(|time| now.since(time)).unwrap_or_default(),
            restorable: complete_at.map(|time| Period { from: time, to: time }),
            problem: self.problem(),
        };
        Backups {
            backups: vec![BackupStatus { report, age: Duration::ZERO, drill: None }],
            committed: head.map(|head| head.version()),
        }
    }

    /// How old a version is; without one, the data that the views have now.
    pub(super) fn behind(&self, version: Option<Version>) -> Behind {
        let (head, is_listed) =
            self.state.read(|state| (state.head.clone(), state.point.is_some()));
        let complete_at = head
            .as_ref()
            .and_then(|head| head.complete_at(version.or_else(|| self.applied(head))?));
        let unlisted = || (!is_listed).then(|| format!("it has yet to read {}", self.bucket.url()));
        let is_at_goal = head.is_some_and(|head| head.is_goal);
        Behind::Standby {
            age: complete_at.map(|time| Timestamp::from_unix(self.env.unix_time()).since(time)),
            stopped: if is_at_goal { None } else { self.problem().or_else(unlisted) },
        }
    }

    fn problem(&self) -> Option<String> {
        let found = self.state.read(|state| state.problem.clone());
        found
            .or_else(|| self.deliveries.failure())
            .or_else(|| self.slow_bucket())
            .or_else(|| self.silent_writer())
            .or_else(|| self.lagging_views())
    }

    fn slow_bucket(&self) -> Option<String> {
        let waited = self.env.now() - self.state.read(|state| state.looking_since)?;
        (waited > LOOK_MAX).then(|| {
            format!("it has been waiting for {} for {}", self.bucket.url(), seconds(waited))
        })
    }

    fn silent_writer(&self) -> Option<String> {
        let (head, silence) = self.state.read(|state| (state.head.clone(), state.silence));
        (silence > SILENCE_MAX + self.time_to_notice() && !head?.is_goal).then(|| {
            format!(
                "the writer of {} has been silent for {}. Start it, or promote this standby if \
                 its cluster is lost",
                self.bucket.url(),
                seconds(silence)
            )
        })
    }

    fn lagging_views(&self) -> Option<String> {
        let head = self.state.read(|state| state.head.clone())?;
        let behind =
            head.complete_at(head.version())?.since(head.complete_at(self.applied(&head)?)?);
        (behind > BEHIND_MAX + self.time_to_notice()).then(|| {
            format!(
                "its views are {} behind the backup: check them, and the link to the bucket",
                seconds(behind)
            )
        })
    }

    /// How late a standby with a slow pace sees a heartbeat. Only every third or fourth poll
    /// looks for those.
    fn time_to_notice(&self) -> Duration {
        self.pace() * 4
    }
}

fn seconds(duration: Duration) -> impl Display {
    display_duration(Duration::from_secs(duration.as_secs()))
}
