//! Recovering a simulated cluster from the loss of its majority, as an operator does.

use crate::SimCluster;
use anyhow::Result;
use beam_log::recovery::conduct::{add_voters, carry_out, survey};
use beam_log::recovery::plan::{NoRecovery, Plan, plan};
use beam_wire::{CallError, Epoch, Name, Role};
use futures::future::{Either, select};
use std::pin::pin;
use std::time::Duration;

/// The plan that `beam log recover` shows in a datacenter.
pub async fn plan_recovery(
    cluster: &mut SimCluster,
    from: &Name,
) -> Result<Result<Plan, NoRecovery>> {
    let (env, log) = (cluster.env(), cluster.log(from)?);
    // Time for DNS to name the nodes.
    env.sleep(Duration::from_secs(1)).await;
    let nodes = cluster.names(Role::Log);
    Ok(plan(&cluster.topology.cluster, &survey(&env, &log, &nodes).await))
}

/// Does what `beam log recover --apply` does, and restarts the nodes that request it.
pub async fn apply_plan(
    cluster: &mut SimCluster,
    from: &Name,
    plan: &Plan,
    patience: Duration,
) -> Result<()> {
    let (env, log) = (cluster.env(), cluster.log(from)?);
    env.sleep(Duration::from_secs(1)).await;
    println!("{plan}");
    let mut applying = pin!(async {
        carry_out(&env, &log, plan, env.now() + patience, |step| println!("{step}")).await?;
        add_voters(&env, &log, plan, patience, |step| println!("{step}")).await?;
        Ok::<_, CallError>(())
    });
    loop {
        if let Either::Left((result, _)) =
            select(&mut applying, pin!(env.sleep(Duration::from_millis(20)))).await
        {
            return Ok(result?);
        }
        cluster.restart_requested().await?;
    }
}

/// Plans a recovery as seen from a datacenter, and carries it out. Returns the new epoch.
pub async fn recover(cluster: &mut SimCluster, from: &Name, patience: Duration) -> Result<Epoch> {
    let plan = plan_recovery(cluster, from).await??;
    apply_plan(cluster, from, &plan, patience).await?;
    Ok(plan.epoch)
}
