//! Asks all views for their checksums.

use super::compare::{self, Finding, Unverified, ViewChecksums, compare};
use beam_remote::view::{Asking, RemoteViews, View, Views};
use beam_wire::env::Env;
use beam_wire::message::view::{ViewVerify, ViewVerifyReply};
use beam_wire::{CallError, Code, LogIndex, Name, Version};
use futures::StreamExt;
use futures::future::join_all;
use std::time::Duration;
use tokio::time::Instant;

/// How long views that DNS names may take to report their state.
const STATUS_TIMEOUT: Duration = Duration::from_secs(5);
/// Time until what differs is compared again.
const RECHECK_AFTER: Duration = Duration::from_secs(1);
/// Attempts with newer indexes, if one was already too old for a view that applies fast.
const ATTEMPTS: u32 = 5;
/// Pause before a view whose connection broke is asked again.
const RECONNECT_PAUSE: Duration = Duration::from_millis(300);

/// The result of a comparison.
#[derive(Clone, Debug)]
pub struct Report {
    /// The version at which views were compared; none if no view has applied anything.
    pub at: Option<Version>,
    /// The views that were compared: (node, datacenter), by datacenter.
    pub compared: Vec<(Name, Name)>,
    /// The views that were not compared, and why.
    pub missing: Vec<(Name, CallError)>,
    /// What differs.
    pub findings: Vec<Finding>,
    /// What could not be compared with another replica.
    pub unverified: Vec<Unverified>,
    /// The number of live facts, if all ranges were reported.
    pub facts: Option<u64>,
    /// Records that a scan has read from disks.
    pub records: u64,
}

impl Report {
    /// Whether nothing differs.
    pub fn all_agree(&self) -> bool {
        self.findings.is_empty()
    }
}

/// Asks all views and compares their checksums. With `scan`, each reads all of its data first.
pub async fn verify(env: &Env, views: &RemoteViews, scan: bool, deadline: Instant) -> Report {
    let unreachable = await_status(env, views).await;
    let first = compare_once(env, views, scan, &unreachable, deadline).await;
    // A scan is not repeated: a view that finds itself damaged is right.
    if first.findings.iter().all(|finding| finding.is_damage()) {
        return first;
    }
    env.sleep(RECHECK_AFTER).await;
    let second = compare_once(env, views, false, &unreachable, deadline).await;
    let still_differs = |finding: &Finding| {
        let responded = |node: &&Name| second.compared.iter().any(|(other, _)| other == *node);
        let is_refuted =
            finding.wrong.iter().all(|node| responded(&node)) && finding.between.iter().filter(responded).count() > 1;
        finding.needs_scan() || !is_refuted || second.findings.iter().any(|other| other.same_place(finding))
    };
    let findings = first.findings.iter().filter(|finding| still_differs(finding)).cloned().collect();
    Report { findings, ..first }
}

/// Waits until every view that DNS names has reported its state, or time is up. Returns the views that have not.
async fn await_status(env: &Env, views: &RemoteViews) -> Vec<(Name, CallError)> {
    let until = env.now() + STATUS_TIMEOUT;
    loop {
        let changed = views.changed();
        let all = views.all();
        let unreachable: Vec<_> = all
            .iter()
            .filter_map(|(address, status)| Some((address.node.clone(), status.as_ref().err()?.clone())))
            .collect();
        if !all.is_empty() && unreachable.is_empty() || env.timeout_at(until, changed).await.is_err() {
            return unreachable;
        }
    }
}

async fn compare_once(
    env: &Env,
    views: &RemoteViews,
    scan: bool,
    unreachable: &[(Name, CallError)],
    deadline: Instant,
) -> Report {
    let mut attempt = 0;
    loop {
        attempt += 1;
        let table = views.table();
        let newest = |view: &View| Some(Version { epoch: view.status.epoch?, index: view.status.applied });
        let Some(at) = table.iter().filter_map(newest).max() else {
            let empty = || CallError::elsewhere(Code::Unavailable, "it has applied nothing yet");
            let missing = table.iter().map(|view| (view.node.clone(), empty())).chain(unreachable.iter().cloned());
            return report(None, Vec::new(), missing.collect());
        };
        // Older deleted versions are no longer complete everywhere, and more are pruned while views read their disks.
        let oldest = table.iter().map(|view| view.status.oldest).max().unwrap_or(LogIndex(0));
        let after = newer_half(oldest, at.index);
        let scan = scan.then_some(after);
        let asked = table.iter().map(|view| ask(env, views, view, at, scan, deadline));
        let answers: Vec<_> = join_all(asked).await;
        let is_outdated = |answer: &Result<ViewVerifyReply, CallError>| matches!(answer, Err(e) if e.code == Code::TooOld || e.code == Code::WrongEpoch);
        if attempt < ATTEMPTS && answers.iter().any(is_outdated) {
            env.sleep(Duration::from_millis(100)).await;
            continue;
        }
        let (mut reported, mut missing) = (Vec::new(), unreachable.to_vec());
        for (view, answer) in table.iter().cloned().zip(answers) {
            match answer {
                Ok(reply) => {
                    reported.push(ViewChecksums { node: view.node, datacenter: view.datacenter, reply, after });
                }
                Err(error) => missing.push((view.node, error)),
            }
        }
        missing.sort_by(|a, b| a.0.cmp(&b.0));
        missing.dedup_by(|a, b| a.0 == b.0);
        return report(Some(at), reported, missing);
    }
}

/// Half-way from the oldest version to the newest.
pub fn newer_half(oldest: LogIndex, newest: LogIndex) -> LogIndex {
    LogIndex(oldest.0 + newest.0.saturating_sub(oldest.0) / 2)
}

fn report(at: Option<Version>, reported: Vec<ViewChecksums>, missing: Vec<(Name, CallError)>) -> Report {
    let compare::Comparison { mut findings, unverified, facts } = compare(&reported);
    // A view that reports damage has read its own data.
    let (damaged, missing): (Vec<_>, Vec<_>) = missing.into_iter().partition(|(_, e)| e.code == Code::Storage);
    findings.splice(0..0, damaged.into_iter().map(|(node, error)| Finding::damage(node, error.message)));
    let records = reported.iter().filter_map(|view| Some(view.reply.scanned.as_ref()?.records)).sum();
    let mut compared: Vec<_> = reported.into_iter().map(|view| (view.node, view.datacenter)).collect();
    compared.sort_by(|a, b| (&a.1, &a.0).cmp(&(&b.1, &b.0)));
    Report { at, compared, missing, findings, unverified, facts, records }
}

/// Asks a view. If it has restarted since the last call, its connection is broken: then it is asked again.
async fn ask(
    env: &Env,
    views: &RemoteViews,
    view: &View,
    at: Version,
    scan: Option<LogIndex>,
    deadline: Instant,
) -> Result<ViewVerifyReply, CallError> {
    let request = ViewVerify { serves: view.status.serves.clone(), at, scan };
    let mut attempt = 0;
    loop {
        attempt += 1;
        let answer = views.call(view, Asking::Copy, request.clone(), deadline).next().await;
        match answer {
            Some(Err(error)) if error.code == Code::Disconnected && attempt < ATTEMPTS => {
                env.sleep(RECONNECT_PAUSE).await;
            }
            Some(answer) => return answer,
            None => return Err(CallError::elsewhere(Code::Internal, "it ended the call without an answer")),
        }
    }
}
