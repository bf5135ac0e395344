//! Compares copied data with all replicas once the view serves, because the source may have had
//! undetected damage.
//!
//! A view's checksums cover what it has applied, and do not show what its disk loses later. But a
//! copy is read from the source's disk. So the checksums of the copy are compared with those of all
//! replicas:
//!
//! - If only this view differs, it stops. The replicas scan their disks, so that a damaged one is
//!   found and rebuilt, too, and this view copies again.
//! - If some replicas differ, but not only this view, all of them scan their disks: several may
//!   have copied from the same damaged view. If one is damaged, this copy may come from it and is
//!   repeated, unless no other replica is left to compare with.
//! - If all agree, the copy is accepted. Until then the store is marked as not compared, and a view
//!   that stops earlier repeats the comparison after its next start.
//!
//! An image brings the checksums of its source along, so the view first scans its own disk.

use crate::error::ViewError;
use crate::lifecycle::options::ClusterContext;
use crate::serve::service::ViewService;
use beam_control::verify::compare::{Finding, What};
use beam_control::verify::verify;
use beam_remote::view::RemoteViews;
use beam_wire::env::Env;
use beam_wire::message::view::{Served, ViewState};
use beam_wire::{LogIndex, Name};
use std::collections::BTreeSet;
use std::sync::{Arc, Mutex};
use std::time::Duration;

/// How long replicas may take to return their checksums.
const COMPARE_WITHIN: Duration = Duration::from_secs(60);
/// After this time, replicas that have not answered are asked again.
const RETRY_AFTER: Duration = Duration::from_secs(10);
/// How long replicas may take to scan their disks: enough for several hundred million facts each,
/// at the rate of a scan.
const SCAN_WITHIN: Duration = Duration::from_secs(3600);

/// The results of comparing this view's copied data since the view started.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum CopyCheck {
    /// No comparison has failed, or a later copy was accepted.
    #[default]
    Clean,
    /// The copy is wrong. Its source may be damaged, so replicas must scan their disks before the
    /// next copy.
    ScanDue,
    /// Replicas have scanned their disks, and the data is copied again.
    CopiedAgain,
}

impl CopyCheck {
    /// Whether replicas must scan their disks. Returns true once, and the caller starts the scans.
    pub fn take_scan(&mut self) -> bool {
        let is_due = *self == CopyCheck::ScanDue;
        if is_due {
            *self = CopyCheck::CopiedAgain;
        }
        is_due
    }
}

/// If the view's data was copied and not compared since, waits until the view serves, and compares
/// it. If the copy is wrong, the view fails, so that it copies again. That happens only once: if
/// the second copy is wrong, too, a third would be no better, and an operator must look.
pub async fn compare(service: ViewService, cluster: ClusterContext, check: Arc<Mutex<CopyCheck>>) {
    let (env, status, store) = (service.env.clone(), service.status.clone(), service.store.clone());
    if !store.awaits_comparison() {
        return;
    }
    loop {
        let version = status.version();
        match status.state() {
            ViewState::Serving => break,
            ViewState::Draining => return,
            ViewState::Booting | ViewState::Damaged => status.changed_since(version).await,
        }
    }
    if store.awaits_scan() && !scan_image(&service, &check).await {
        return;
    }
    let this = Compared {
        env: &env,
        views: cluster.views(&env),
        node: &cluster.node,
        serves: status.serves(),
    };
    let report = verify(&env, &this.views, false, env.now() + COMPARE_WITHIN).await;
    for (node, why) in &report.missing {
        tracing::info!("the copied data could not be compared with {node}: {why}");
    }
    let about_us: Vec<&Finding> =
        report.findings.iter().filter(|finding| this.is_about(finding)).collect();
    let check = || check.lock().expect("no holder panics");
    if let Some(finding) = about_us.iter().find(|finding| finding.wrong.contains(this.node)) {
        let error = ViewError::CopyDiffers((*finding).clone());
        if *check() == CopyCheck::Clean {
            *check() = CopyCheck::ScanDue;
            return status.fail(error);
        }
        tracing::error!("{error}, though it was copied again. Run `beam verify --scan`");
    } else if let Some(finding) = about_us.first() {
        tracing::warn!(
            "replicas differ from this view's copied data: all scan their disks now: {finding}"
        );
        let may_copy_again = *check() == CopyCheck::Clean;
        if let Some(error) = this.after_scan(finding, may_copy_again, &cluster).await {
            *check() = CopyCheck::CopiedAgain;
            return status.fail(error);
        }
        tracing::error!(
            "replicas differ, and it is unknown which one is wrong: {finding}. Run `beam verify \
             --scan`"
        );
        return;
    } else {
        tracing::info!("the copied data agrees with {} replicas", report.compared.len());
        *check() = CopyCheck::Clean;
    }
    // Otherwise the comparison is repeated after the next start.
    if report.missing.is_empty() {
        env.blocking(move || store.note_compared()).await;
    }
}

/// Compares the data of an image with the checksums that came with it. Returns whether they agree.
/// If not, the view has failed, and its source is as damaged.
async fn scan_image(service: &ViewService, check: &Mutex<CopyCheck>) -> bool {
    let set = |next| std::mem::replace(&mut *check.lock().expect("no holder panics"), next);
    // Set before the scan, because a failure of the view ends this task.
    let before = set(CopyCheck::ScanDue);
    while let Err(why) = service.scan(LogIndex(0), LogIndex(0)).await {
        if service.status.damage().is_some() {
            return false;
        }
        tracing::info!("the copied files will be scanned again: {why}");
        service.env.sleep(RETRY_AFTER).await;
    }
    set(before);
    true
}

/// The view that is compared.
struct Compared<'a> {
    env: &'a Env,
    views: RemoteViews,
    node: &'a Name,
    serves: &'a [Served],
}

impl Compared<'_> {
    /// Has all replicas scan their disks. Returns an error if this view must copy again.
    async fn after_scan(
        &self,
        finding: &Finding,
        may_copy_again: bool,
        cluster: &ClusterContext,
    ) -> Option<ViewError> {
        let damaged = scan_replicas(self.env, cluster).await;
        while may_copy_again && !damaged.is_empty() {
            // Damaged replicas no longer answer. If none of the others differs, this copy is kept:
            // it may be the only one left.
            let left = verify(self.env, &self.views, false, self.env.now() + COMPARE_WITHIN).await;
            if let Some(finding) = left.findings.iter().find(|finding| self.is_about(finding)) {
                return Some(ViewError::CopyOfDamaged(finding.clone()));
            }
            let has_answered = |node: &Name| left.compared.iter().any(|(other, _)| other == node);
            if finding.between.iter().all(|node| damaged.contains(node) || has_answered(node)) {
                break;
            }
            self.env.sleep(RETRY_AFTER).await;
        }
        None
    }

    /// Whether a finding concerns ranges that this view holds, and checksums that it has returned.
    fn is_about(&self, finding: &Finding) -> bool {
        let ours = |served: &Served| {
            let holds = |s: &Served| {
                s.space == served.space && s.range.intersect(&served.range) == Some(served.range)
            };
            self.serves.iter().any(holds)
        };
        matches!(finding.what, What::Live | What::Verdicts)
            && finding.between.contains(self.node)
            && finding.served.as_ref().is_none_or(ours)
    }
}

/// Has all replicas scan their disks, and returns the damaged ones. These stop, and are rebuilt.
pub async fn scan_replicas(env: &Env, cluster: &ClusterContext) -> BTreeSet<Name> {
    let report = verify(env, &cluster.views(env), true, env.now() + SCAN_WITHIN).await;
    for finding in &report.findings {
        tracing::error!("all replicas have scanned their disks: {finding}");
    }
    report
        .findings
        .into_iter()
        .filter(Finding::is_damage)
        .flat_map(|finding| finding.wrong)
        .collect()
}
