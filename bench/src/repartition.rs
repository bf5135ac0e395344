//! The effect of repartitioning on the [traffic](crate::traffic) of clients.

use crate::cluster::{Cluster, PATIENCE};
use crate::figures::Figures;
use crate::operator::Operator;
use crate::traffic::{self, Begun, Traffic, all_agree};
use anyhow::{Context, Result, bail, ensure};
use beam_control::repartition::{Layout, Nodes, Progress, plan};
use beam_view::ViewOptions;
use beam_wire::{Name, Partitioning, Role};
use std::time::Duration;

#[derive(clap::Args)]
pub struct Args {
    #[command(flatten)]
    traffic: traffic::Args,
    /// Duration of the measurements before and after
    #[arg(long, default_value_t = 20.0, value_name = "SECONDS")]
    seconds: f64,
}

const API: &str = "api-1";
/// The numbers of partitions, in order. The cluster starts with the last one.
const PARTITIONS: [u32; 2] = [3, 2];
/// Replicas of each partition.
const REPLICAS: u32 = 2;
/// Warm-up before each measurement.
const WARM: Duration = Duration::from_secs(3);
/// The longest time without progress: a draining view may wait this long for its last calls.
const STILL_MAX: Duration = Duration::from_secs(90);

pub fn run(args: Args) -> Result<Figures> {
    let at_once = facts_at_once(args.traffic.facts)?;
    let runtime = tokio::runtime::Builder::new_multi_thread().enable_all().build()?;
    runtime.block_on(async {
        let mut cluster = Cluster::prepare(&[(API, Default::default())], false).await?;
        cluster.start().await?;
        let traffic = Traffic::load(&cluster, args.traffic, at_once).await?;
        let (api, mut figures) = (Name::new(API)?, Figures::new("repartition"));
        let refused_before = cluster.load(&api).await?.refused;
        traffic
            .during(
                repartition_and_back(&cluster, Duration::from_secs_f64(args.seconds)),
                &mut figures,
            )
            .await?;
        let refused = cluster.load(&api).await?.refused - refused_before;
        figures.add("refused as overloaded, and retried", refused as f64, "calls");
        all_agree(&cluster, false).await?;
        Ok(figures)
    })
}

/// Facts per transaction, chosen so that the log has enough entries: with a short log, new views
/// read it instead of bootstrapping from replicas.
fn facts_at_once(facts: u64) -> Result<usize> {
    let short = ViewOptions::new(Name::new("bench")?, vec![], "").copy_entries;
    ensure!(
        facts > short,
        "--facts must be above {short}: with fewer, views read the log instead of bootstrapping \
         from replicas"
    );
    Ok((facts / short) as usize)
}

/// Repartitions as `beam views repartition` does. Returns all phases.
async fn repartition_and_back(cluster: &Cluster, calm: Duration) -> Result<Begun> {
    let env = &cluster.env;
    let (peers, directory) = Operator::of(&cluster.processes).nodes(Role::View)?;
    directory.ready(env, PATIENCE).await?;
    let nodes = Nodes { env: env.clone(), peers, directory };
    env.sleep(WARM).await;
    let mut begun = vec![("before".to_owned(), env.now())];
    env.sleep(calm).await;
    for partitions in PARTITIONS {
        repartition(&nodes, partitions, &mut begun)
            .await
            .with_context(|| format!("into {partitions} partitions"))?;
    }
    begun.push(("after".to_owned(), env.now()));
    env.sleep(calm).await;
    Ok(begun)
}

async fn repartition(nodes: &Nodes, partitions: u32, begun: &mut Begun) -> Result<()> {
    let wanted = Layout { partitions: Partitioning::new(partitions, 0)?, replicas: REPLICAS };
    let plan = plan(wanted, &nodes.survey().await);
    if let Some(impossible) = &plan.impossible {
        bail!("{impossible}");
    }
    if let Some(refused) = &plan.refused {
        bail!("{refused}");
    }
    begun.push((format!("into {partitions} partitions: bootstrap"), nodes.env.now()));
    let mut copying = true;
    let on_progress = |progress: &Progress| {
        // Old views are removed once all new ones serve.
        if copying && progress.serving == progress.wanted {
            copying = false;
            begun.push((
                format!("into {partitions} partitions: removal of old views"),
                nodes.env.now(),
            ));
        }
    };
    Ok(nodes.carry_out(wanted, &plan.targets, STILL_MAX, on_progress).await?)
}
