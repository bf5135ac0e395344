//! Compares the checksums of a view with those of its replicas, on a schedule.
//!
//! Each view judges only itself. If most replicas agree and it differs, it stops answering and is
//! rebuilt, as if it were damaged. Without a majority it goes on, and reports the difference. The
//! checksums are kept up to date by every write, so a comparison reads no facts.

use crate::error::ViewError;
use crate::lifecycle::options::ClusterContext;
use crate::status::SharedStatus;
use beam_control::verify::compare::{Finding, What};
use beam_control::verify::verify;
use beam_remote::copy::replicas;
use beam_remote::view::{View, Views};
use beam_wire::env::Env;
use beam_wire::message::view::ViewState;
use beam_wire::topology::COMPARE_EVERY;
use beam_wire::{LogIndex, Name};
use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

/// How long replicas may take to return their checksums.
const COMPARE_WITHIN: Duration = Duration::from_secs(60);
/// How often the interval is read again.
const LOOK_EVERY: Duration = Duration::from_secs(5);

/// Never returns.
pub async fn compare_regularly(env: Env, cluster: ClusterContext, status: Arc<SharedStatus>) {
    let interval = || {
        let topology = cluster.directory.topology();
        topology.and_then(|live| live.get().view.compare_every).unwrap_or(COMPARE_EVERY)
    };
    // Replicas that have started together take different turns.
    let share = 0.75 + env.random_below(250) as f64 / 1000.0;
    let mut compared = env.now();
    loop {
        env.sleep(LOOK_EVERY).await;
        // A fresh copy first has a comparison of its own, which also suspects its source.
        if status.state() != ViewState::Serving {
            compared = env.now();
        } else if env.now() - compared >= interval().mul_f64(share) {
            compare(&env, &cluster, &status).await;
            compared = env.now();
        }
    }
}

async fn compare(env: &Env, cluster: &ClusterContext, status: &SharedStatus) {
    let (views, rebuilds) = (cluster.views(env), status.vitals().rebuilds);
    let report = verify(env, &views, false, env.now() + COMPARE_WITHIN).await;
    if status.vitals().rebuilds != rebuilds {
        return;
    }

    let is_own = |finding: &&Finding| {
        matches!(finding.what, What::Live | What::Verdicts)
            && finding.between.contains(&cluster.node)
    };
    let findings = Vec::from_iter(report.findings.iter().filter(is_own));
    let suspects = BTreeSet::from_iter(report.findings.iter().flat_map(|finding| &finding.wrong));
    let trusted: Vec<View> =
        views.table().iter().filter(|view| !suspects.contains(&view.node)).cloned().collect();
    let outvoted = findings.iter().find(|finding| finding.outvotes(&cluster.node, status.serves()));
    // If all views of a range are outvoted in their verdicts, they are still its only copies.
    if let Some(finding) =
        outvoted.filter(|_| replicas::can_bootstrap(&trusted, status.serves(), LogIndex(0)))
    {
        status.vitals().differing.clear();
        return status.fail(ViewError::Outvoted((*finding).clone()));
    }

    let undecided = findings
        .iter()
        .filter(|finding| finding.wrong.is_empty() || finding.wrong.contains(&cluster.node));
    let mut others = BTreeSet::<Name>::new();
    for finding in undecided {
        tracing::error!(
            "this view differs from replicas, and a person must decide which is right: {finding}"
        );
        others.extend(finding.contradicting(&cluster.node).cloned());
    }
    status.vitals().differing = others.into_iter().collect();
}
