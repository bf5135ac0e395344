//! How soon spares make a cluster healthy again, and what the comparison of replicas costs a view.

use crate::cluster::{PATIENCE, send_at_rate};
use crate::facts::terms;
use crate::figures::Figures;
use crate::operator;
use crate::usage::{cpu_seconds, wait_for_rest};
use anyhow::{Result, ensure};
use beam_client::{Client, ClientError, batches};
use beam_testbed::{Processes, TopologyBuilder, eventually, name, to_toml};
use beam_wire::Role;
use futures::stream;
use serde_json::Value;
use std::cell::Cell;
use std::time::Duration;

#[derive(clap::Args)]
pub struct Args {
    /// Facts in each view
    #[arg(long, default_value_t = 500_000)]
    facts: u64,
    /// Duration of each measurement of CPU time
    #[arg(long, default_value_t = 30, value_name = "SECONDS")]
    seconds: u64,
}

const SPARE_AFTER: Duration = Duration::from_secs(10);
/// A view looks this often whether a comparison is due, so no setting makes them more frequent.
const SHORTEST_INTERVAL: Duration = Duration::from_secs(5);
const WRITES_A_SECOND: f64 = 20.0;
const HEALTHY_WITHIN: Duration = Duration::from_secs(600);

pub fn run(args: Args) -> Result<Figures> {
    let runtime = tokio::runtime::Builder::new_multi_thread().enable_all().build()?;
    runtime.block_on(async {
        let mut processes = start().await?;
        let client = operator::client(&processes, PATIENCE).await?;
        let facts =
            stream::iter((0..args.facts).map(|number| Ok::<_, ClientError>((terms(number), None))));
        client.load(batches(facts, 5000), 2, |_| ()).await?;

        let mut figures = Figures::new("repairs");
        comparisons(&processes, Duration::from_secs(args.seconds), &mut figures).await?;
        for (what, node) in [("the leader", "log-a"), ("a view", "a-2")] {
            let took = replacement(&mut processes, &client, node).await?.as_secs_f64();
            let floor = ("spare_after", SPARE_AFTER.as_secs_f64());
            figures.add_beside(format!("from the death of {what} until HEALTHY"), took, "s", floor);
        }
        Ok(figures)
    })
}

/// Three datacenters with a voter and two views each. The first has a spare of each kind.
async fn start() -> Result<Processes> {
    let mut builder = TopologyBuilder::new(&["a", "b", "c"]).everywhere("log", &[Role::Log]);
    for datacenter in ["a", "b", "c"] {
        builder = builder.node(&format!("{datacenter}-1"), datacenter, &[Role::View, Role::Api]);
        builder = builder.node(&format!("{datacenter}-2"), datacenter, &[Role::View]);
    }
    let builder =
        builder.node("spare-log", "a", &[Role::Log]).spare("spare-view", "a").with(|topology| {
            topology.log.preferred = Some(name("a"));
            topology.view.spare_after = Some(SPARE_AFTER);
        });

    let mut processes =
        Processes::prepare(std::env::current_exe()?, builder.build_on_loopback()?).await?;
    compare_every(&processes, Duration::from_secs(24 * 3600))?;
    for node in processes.topology.nodes.clone() {
        processes.run(&node.name)?;
    }
    until_healthy(&processes, None).await?;
    Ok(processes)
}

/// Writes the topology, which the nodes reload.
fn compare_every(processes: &Processes, interval: Duration) -> Result<()> {
    let text = to_toml(&processes.topology)?
        .replace("name = \"spare-log\"\n", "name = \"spare-log\"\nspare = true\n")
        .replace("[view]\n", &format!("[view]\ncompare_every = \"{}s\"\n", interval.as_secs()));
    Ok(std::fs::write(processes.home.path().join("topology.toml"), text)?)
}

async fn until_healthy(processes: &Processes, replaced: Option<&str>) -> Result<()> {
    let status = async || {
        let mut command = processes.home.command(&["status", "--output", "json"]);
        let output = processes.env.blocking(move || command.output()).await?;
        Ok(serde_json::from_slice::<Value>(&output.stdout)?)
    };
    let is_repaired = |status: &Value| {
        let names = |node| {
            status["replaced"].as_array().is_some_and(|all| all.iter().any(|one| one == node))
        };
        status["health"] == "healthy" && replaced.is_none_or(names)
    };
    eventually("it is healthy")
        .within(HEALTHY_WITHIN)
        .every_ms(500)
        .sees(status, is_repaired)
        .await
        .map(drop)
}

/// The CPU time of one view while all six compare themselves, scaled to the default interval.
async fn comparisons(processes: &Processes, time: Duration, figures: &mut Figures) -> Result<()> {
    let view = processes.process(&name("b-2"))?;
    let share_of_a_core = async |interval| {
        compare_every(processes, interval)?;
        processes.env.sleep(SHORTEST_INTERVAL).await;
        let before = cpu_seconds(view)?;
        processes.env.sleep(time).await;
        anyhow::Ok((cpu_seconds(view)? - before) / time.as_secs_f64())
    };
    wait_for_rest(view).await?;
    let idle = share_of_a_core(Duration::from_secs(24 * 3600)).await?;
    let comparing = share_of_a_core(SHORTEST_INTERVAL).await?;
    let default = beam_wire::topology::COMPARE_EVERY;
    compare_every(processes, default)?;

    let round_ms = (comparing - idle) * SHORTEST_INTERVAL.as_secs_f64() * 1e3;
    let idle_ms = ("the idle view in one interval", idle * default.as_secs_f64() * 1e3);
    figures.add_beside("CPU time of a view for one round of comparisons", round_ms, "ms", idle_ms);
    Ok(())
}

/// Kills a node while a client writes. Returns the time until the cluster is healthy without it.
async fn replacement(processes: &mut Processes, client: &Client, node: &str) -> Result<Duration> {
    until_healthy(processes, None).await?;
    let (env, is_over) = (processes.env.clone(), Cell::new(false));
    let write = || client.update("INSERT DATA { [] <urn:written> true }");
    let mut failed = Vec::new();
    let writing = send_at_rate(
        &env,
        WRITES_A_SECOND,
        |_| !is_over.get(),
        write,
        |outcome, _| {
            failed.extend(outcome.err());
            Ok(())
        },
    );
    let replacing = async {
        env.sleep(Duration::from_secs(1)).await;
        let (died, killed) = (env.now(), processes.kill(&name(node)));
        let healthy = killed.and(until_healthy(processes, Some(node)).await);
        is_over.set(true);
        healthy.map(|()| env.now() - died)
    };

    let (written, took) = futures::join!(writing, replacing);
    ensure!(
        failed.is_empty(),
        "{} writes have failed, the first with: {}",
        failed.len(),
        failed[0]
    );
    written.and(took)
}
