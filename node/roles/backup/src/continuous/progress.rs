//! Tells the log nodes how far a backup is, and learns from them whether another writer does the
//! work.
//!
//! Any number of writers may run. One is *active*, and the others watch its reports. When these
//! stop or lag, one of the others takes over. That is no lease: two active writers outbid each
//! other, until one sees the other and steps back.

use super::ContinuousError;
use super::catalog::Catalog;
use super::writer::{Uploads, WriterOptions};
use beam_remote::log::RemoteLog;
use beam_wire::env::{Env, Watched};
use beam_wire::message::backup::{BackupReport, BackupStatus, DrillReport, Period, REPORT_EVERY};
use beam_wire::message::log::Place;
use beam_wire::message::ownership::{DetailedBackups, Ownership, WriterActivity};
use beam_wire::{LogIndex, Name, Timestamp, Version};
use futures::future::join_all;
use std::collections::{BTreeMap, VecDeque};
use std::convert::Infallible;
use std::time::Duration;
use tokio::time::Instant;

/// A writer whose backup lags by more than this and the time between its uploads is replaced.
const REPLACED_AFTER: Duration = Duration::from_secs(4);
/// How long a log node may take to answer.
const ANSWER_WITHIN: Duration = Duration::from_secs(2);
/// How often the list of log nodes is read again.
const NODES_EVERY: Duration = Duration::from_secs(10);
/// The ends of the log that are remembered: those of ten minutes. Later ones are dropped, so the
/// lag is only overstated.
const ENDS_MAX: usize = 600;

/// What an active writer knows.
pub struct Progress {
    env: Env,
    log: RemoteLog,
    url: String,
    writer: u64,
    /// A writer whose backup lags by more is replaced.
    lag_max: Duration,
    uploads: Uploads,
    pub state: Watched<State>,
}

/// What a writer can fail at, the most urgent first.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Work {
    Entries,
    Bases,
    Drills,
}

pub struct State {
    /// The objects that the writer has listed or written.
    pub catalog: Catalog,
    /// The newest confirmed entry.
    pub place: Option<Place>,
    /// The time of the first base that leads to that entry.
    pub restorable_from: Option<Timestamp>,
    /// The last error of each work that fails, and since when it fails.
    problems: BTreeMap<Work, (String, Instant)>,
    /// The newest ownership that a log node has shown.
    ownership: Option<Ownership>,
    /// An archived erasure that no base has followed yet.
    pub erasure: Option<LogIndex>,
    /// The last drill that a log node knows.
    pub drill: Option<DrillReport>,
    /// The bucket has all entries that were committed at this time.
    complete_at: Instant,
    /// Where the log has ended at some later times.
    ends: VecDeque<(Instant, Version)>,
    /// Another writer does the work.
    is_replaced: bool,
}

impl Progress {
    /// Waits until no other writer keeps the backup up to date.
    pub async fn await_turn(
        env: &Env,
        log: &RemoteLog,
        url: &str,
        writer: u64,
        options: &WriterOptions,
    ) -> Progress {
        let lag_max = REPLACED_AFTER + options.upload_every;
        let mut has_waited = false;
        let known = loop {
            // Without log nodes there is nothing to archive, which the active writer reports.
            let backups = log.backups(env.now() + ANSWER_WITHIN).await.unwrap_or_default().backups;
            let known = backups.into_iter().find(|status| status.report.url == url);
            if !known.as_ref().is_some_and(|status| is_other_at_work(status, writer, lag_max)) {
                break known;
            }
            if !std::mem::replace(&mut has_waited, true) {
                tracing::info!(
                    "another writer keeps {url} up to date: this one takes over when that one \
                     falls behind"
                );
            }
            env.sleep(REPORT_EVERY).await;
        };
        let lag = known.as_ref().map_or(Duration::ZERO, BackupStatus::lag);
        let state = State {
            catalog: Catalog::default(),
            place: None,
            erasure: None,
            restorable_from: None,
            problems: BTreeMap::new(),
            ownership: None,
            drill: known.and_then(|status| status.drill),
            complete_at: env.now().checked_sub(lag).unwrap_or(env.now()),
            ends: VecDeque::new(),
            is_replaced: false,
        };
        Progress {
            env: env.clone(),
            log: log.clone(),
            url: url.to_owned(),
            writer,
            lag_max,
            uploads: options.uploads.clone(),
            state: Watched::new(state),
        }
    }

    /// Sets or clears the problem of some work, and logs that once. Returns for how long the work
    /// has failed.
    pub fn note_problem(&self, work: Work, error: Option<&ContinuousError>) -> Duration {
        let before = self.state.update_silently(|state| state.problems.remove(&work));
        let Some(error) = error else {
            before.inspect(|_| tracing::info!("the backup goes on"));
            return Duration::ZERO;
        };

        let problem = if work == Work::Drills {
            format!("the drill cannot run: {error}")
        } else {
            error.to_string()
        };
        if before.as_ref().is_none_or(|(before, _)| *before != problem) {
            tracing::warn!("{problem}. The writer tries again");
        }
        let since = before.map_or(self.env.now(), |(_, since)| since);
        self.state.update_silently(|state| state.problems.insert(work, (problem, since)));
        self.env.now() - since
    }

    /// Waits until the cluster is not known to own the backup, by a newer value than `known`. Only
    /// a new claim can clear that.
    pub async fn until_disputed_after(&self, known: &Ownership) {
        let is_disputed = |newest: &Ownership| {
            newest.epoch == known.epoch && newest > known && !newest.is_clear()
        };
        while !self
            .state
            .update_silently(|state| state.ownership.take())
            .as_ref()
            .is_some_and(is_disputed)
        {
            self.env.sleep(REPORT_EVERY).await;
        }
    }

    /// Reports to all log nodes, until another writer does the work.
    pub async fn report_until_replaced(&self) {
        let reporting = async {
            loop {
                let nodes = self.log.nodes();
                let reports = join_all(nodes.iter().map(|at| self.report_to(&at.node)));
                // Each node has a loop of its own, so that a silent one delays no other.
                if self.env.timeout(NODES_EVERY, reports).await.is_ok() {
                    self.env.sleep(REPORT_EVERY).await;
                }
            }
        };
        tokio::select! { biased;
            () = self.state.wait_for(|state| state.is_replaced.then_some(())) => {}
            () = reporting => {}
        }
    }

    /// Reports each change at once, because writes may wait for it.
    async fn report_to(&self, node: &Name) -> Infallible {
        loop {
            let (seen, asked) = (self.state.version(), self.env.now());
            match self.log.report_backup(node, self.report(), asked + ANSWER_WITHIN).await {
                Ok(before) => self.learn(before, asked),
                Err(error) if error.is_retryable() => {
                    tracing::debug!("{node} does not take the report: {error}")
                }
                Err(error) => {
                    tracing::warn!(
                        "{node} refuses the report of the backup, and truncation may not wait for \
                         it: {error}"
                    );
                    self.env.sleep(NODES_EVERY).await;
                }
            }
            // A timeout only means that the next report is due.
            let _ = self.env.timeout_at(asked + REPORT_EVERY, self.state.changed_since(seen)).await;
        }
    }

    fn report(&self) -> (BackupReport, Option<Place>, WriterActivity) {
        let (now, unix_now) = (self.env.now(), Timestamp::from_unix(self.env.unix_time()));
        self.state.update_silently(|state| {
            state.settle();
            let lag = now - state.complete_at;
            let period = |from: Timestamp| Period { from, to: unix_now.before(lag).max(from) };
            let problem = state.problems.values().next();
            let report = BackupReport {
                url: self.url.clone(),
                writer: self.writer,
                archived: state.archived(),
                lag,
                restorable: state.restorable_from.map(period),
                problem: problem.map(|(problem, _)| problem.clone()),
            };
            let failing_for = problem.map_or(Duration::ZERO, |(_, since)| now - *since);
            (report, state.place, WriterActivity { failing_for, upload: self.uploads.progress() })
        })
    }

    /// Takes in what a log node knew when it was asked.
    fn learn(&self, before: DetailedBackups, asked: Instant) {
        let known = before.at(&self.url).map(|backup| &backup.status);
        let is_replaced = self.state.update_silently(|state| {
            state.note_end(asked, before.committed);
            state.ownership = state.ownership.take().max(before.ownerships.get(&self.url).cloned());
            let Some(known) = known else { return false };
            let time = |drill: &Option<DrillReport>| drill.as_ref().map(|drill| drill.time);
            if time(&known.drill) > time(&state.drill) {
                state.drill.clone_from(&known.drill);
            }
            let lags = asked.saturating_duration_since(state.complete_at) > self.lag_max;
            is_other_at_work(known, self.writer, self.lag_max)
                && (lags || known.report.writer < self.writer)
        });
        if is_replaced {
            self.state.update(|state| state.is_replaced = true);
        }
    }
}

fn is_other_at_work(status: &BackupStatus, me: u64, lag_max: Duration) -> bool {
    status.report.writer != me && status.report.archived.is_some() && status.lag() <= lag_max
}

impl State {
    pub fn archived(&self) -> Option<Version> {
        self.place.map(|place| place.version)
    }

    /// Notes where the log of a node has ended at a time. A node that lags behind another one says
    /// nothing new.
    fn note_end(&mut self, at: Instant, end: Option<Version>) {
        let Some(end) = end else { return };
        let archived = self.archived();
        let is_full = self.ends.len() >= ENDS_MAX;
        match self.ends.back_mut() {
            Some((last_at, last)) if end == *last => *last_at = at.max(*last_at),
            Some((_, last)) if end < *last || is_full => {}
            None if Some(end) < archived => {}
            _ => self.ends.push_back((at, end)),
        }
        self.settle();
    }

    fn settle(&mut self) {
        while let Some((at, _)) =
            self.ends.front().copied().filter(|(_, end)| Some(*end) <= self.archived())
        {
            self.complete_at = self.complete_at.max(at);
            self.ends.pop_front();
        }
    }
}
