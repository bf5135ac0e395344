//! Asks all views for their checksums.

use super::compare::{self, Finding, Unverified, ViewChecksums, compare};
use beam_remote::view::{Asking, RemoteViews, View, Views};
use beam_wire::env::Env;
use beam_wire::message::repairs::Repairs;
use beam_wire::message::view::{ViewVerify, ViewVerifyReply};
use beam_wire::{CallError, Code, LogIndex, Name, Space, Version};
use futures::StreamExt;
use futures::future::join_all;
use std::collections::BTreeSet;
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

    /// Forgets the missing views that spares have replaced: the cluster is whole without them.
    pub fn leave_out_replaced(&mut self, repairs: &Repairs) {
        self.missing.retain(|(node, _)| !repairs.is_replaced(node, beam_wire::Role::View));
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
    rechecked(first, &second)
}

/// The first report without the differences that the second one has not found again.
///
/// If views are lost in between, a difference of facts stays. One of terms may be that of a fresh
/// copy, so the lost views count as not compared instead.
fn rechecked(mut first: Report, second: &Report) -> Report {
    let responded = |node: &Name| second.compared.iter().any(|(other, _)| other == node);
    let mut lost = BTreeSet::new();
    first.findings.retain(|finding| {
        if finding.needs_scan() || second.findings.iter().any(|other| other.same_place(finding)) {
            return true;
        }
        if finding.wrong.iter().all(responded)
            && finding.between.iter().filter(|node| responded(node)).count() > 1
        {
            return false;
        }
        let is_of_terms = finding.served.is_some_and(|served| served.space == Space::Term);
        if is_of_terms {
            lost.extend(finding.between.iter().filter(|node| !responded(node)).cloned());
        }
        !is_of_terms
    });
    let why = "terms have differed, and it did not respond when they were compared again";
    first.compared.retain(|(node, _)| !lost.contains(node));
    first
        .missing
        .extend(lost.into_iter().map(|node| (node, CallError::elsewhere(Code::Unavailable, why))));
    first
}

/// Waits until every view that DNS names has reported its state, or time is up. Returns the views
/// that have not.
pub(crate) async fn await_status(env: &Env, views: &RemoteViews) -> Vec<(Name, CallError)> {
    let until = env.now() + STATUS_TIMEOUT;
    loop {
        let changed = views.changed();
        let all = views.all();
        let unreachable: Vec<_> = all
            .iter()
            .filter_map(|(address, status)| {
                Some((address.node.clone(), status.as_ref().err()?.clone()))
            })
            .collect();
        if !all.is_empty() && unreachable.is_empty()
            || env.timeout_at(until, changed).await.is_err()
        {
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
        let newest =
            |view: &View| Some(Version { epoch: view.status.epoch?, index: view.status.applied });
        let Some(at) = table.iter().filter_map(newest).max() else {
            let empty = || CallError::elsewhere(Code::Unavailable, "it has applied nothing yet");
            let missing = table
                .iter()
                .map(|view| (view.node.clone(), empty()))
                .chain(unreachable.iter().cloned());
            return report(None, Vec::new(), missing.collect());
        };
        // Older deleted versions are no longer complete everywhere, and more are pruned while views
        // read their disks.
        let oldest = table.iter().map(|view| view.status.oldest).max().unwrap_or(LogIndex(0));
        let after = newer_half(oldest, at.index);
        let scan = scan.then_some(after);
        let asked = table.iter().map(|view| ask(env, views, view, at, scan, deadline));
        let answers: Vec<_> = join_all(asked).await;
        let is_outdated = |answer: &Result<ViewVerifyReply, CallError>| {
            matches!(
                answer,
                Err(e)
                    if e.code == Code::TooOld || e.code == Code::WrongEpoch
            )
        };
        if attempt < ATTEMPTS && answers.iter().any(is_outdated) {
            env.sleep(Duration::from_millis(100)).await;
            continue;
        }
        let (mut reported, mut missing) = (Vec::new(), unreachable.to_vec());
        for (view, answer) in table.iter().cloned().zip(answers) {
            match answer {
                Ok(reply) => {
                    reported.push(ViewChecksums {
                        node: view.node,
                        datacenter: view.datacenter,
                        reply,
                        after,
                    });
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

fn report(
    at: Option<Version>,
    reported: Vec<ViewChecksums>,
    missing: Vec<(Name, CallError)>,
) -> Report {
    let compare::Comparison { mut findings, unverified, facts } = compare(&reported);
    // A view that reports damage has read its own data.
    let (damaged, missing): (Vec<_>, Vec<_>) =
        missing.into_iter().partition(|(_, e)| e.code == Code::Storage);
    findings.splice(
        0..0,
        damaged.into_iter().map(|(node, error)| Finding::damage(node, error.message)),
    );
    let records =
        reported.iter().filter_map(|view| Some(view.reply.scanned.as_ref()?.records)).sum();
    let mut compared: Vec<_> =
        reported.into_iter().map(|view| (view.node, view.datacenter)).collect();
    compared.sort_by(|a, b| (&a.1, &a.0).cmp(&(&b.1, &b.0)));
    Report { at, compared, missing, findings, unverified, facts, records }
}

/// Asks a view. If it has restarted since the last call, its connection is broken: then it is asked
/// again.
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
            None => {
                return Err(CallError::elsewhere(
                    Code::Internal,
                    "it ended the call without an answer",
                ));
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::compare::{Evidence, What};
    use super::*;
    use beam_wire::Range;
    use beam_wire::message::view::Served;

    fn names(nodes: &str) -> Vec<Name> {
        nodes.split_whitespace().map(|node| Name::new(node).unwrap()).collect()
    }

    /// These views were compared, and `c` differs in this space.
    fn compared(nodes: &str, differs_in: Option<Space>) -> Report {
        let finding = |space| Finding {
            what: What::Live,
            served: Some(Served { space, range: Range::partition(0, 1) }),
            wrong: names("c"),
            between: names(nodes),
            evidence: Evidence::Checksums(Vec::new()),
        };
        let compared =
            names(nodes).into_iter().map(|node| (node, Name::new("va").unwrap())).collect();
        Report {
            compared,
            findings: Vec::from_iter(differs_in.map(finding)),
            ..report(None, Vec::new(), Vec::new())
        }
    }

    #[test]
    fn terms_that_cannot_be_compared_again_neither_differ_nor_agree() {
        // The space that differs, the second report, the number of findings, and the views that are
        // not compared.
        for (space, second, findings, missing) in [
            (Space::Term, compared("a b c", Some(Space::Term)), 1, ""),
            (Space::Term, compared("a b c", None), 0, ""),
            (Space::Term, compared("a b", None), 0, "c"),
            (Space::Term, compared("c", None), 0, "a b"),
            (Space::Subject, compared("a b", None), 1, ""),
        ] {
            let report = rechecked(compared("a b c", Some(space)), &second);
            let not_compared = Vec::from_iter(report.missing.into_iter().map(|(node, _)| node));
            assert_eq!(report.compared.len() + not_compared.len(), 3);
            assert_eq!(
                (report.findings.len(), not_compared),
                (findings, names(missing)),
                "{space:?}, {second:?}"
            );
        }
    }
}
