//! A view follows the log over a link that loses 20 % of all packets.

use anyhow::{Context, Result, ensure};
use beam_client::{Builder, Client, Term};
use beam_disk::sim::Loss;
use beam_tests::{SimCluster, seconds, with_large_stack};
use beam_wire::env::sim::{Link, SimWorld};
use beam_wire::{LogIndex, Name, Role};
use std::time::Duration;

const PATIENCE: Duration = Duration::from_secs(60);
/// The link to the view: about 25 KB/s get through.
const LATENCY: Duration = Duration::from_millis(65);
const LOSS: f64 = 0.2;

/// A restarted view has many entries to catch up with. It applies each on arrival, not in large
/// batches.
#[test]
fn a_view_behind_a_lossy_link_keeps_applying() {
    with_large_stack(|| {
        SimWorld::run(41, |world| {
            story(world, Entries { count: 60, letters: 48 << 10 }, true, seconds(8))
        })
    });
}

/// One entry takes longer to arrive than the view reads from a remote log node before it tries the
/// local one again. The transfer must not start over each time.
#[test]
fn a_large_entry_arrives_over_a_slow_link_from_another_datacenter() {
    with_large_stack(|| {
        SimWorld::run(42, |world| {
            story(world, Entries { count: 2, letters: 890 << 10 }, false, seconds(90))
        })
    });
}

/// Entries of incompressible text.
struct Entries {
    count: u64,
    letters: usize,
}

/// Writes while a view is down, then starts it, with or without a log node in its datacenter.
async fn story(
    world: SimWorld,
    entries: Entries,
    has_log: bool,
    still_max: Duration,
) -> Result<()> {
    let mut cluster =
        SimCluster::start(world, 0.0, |topology| topology.verdicts.slots_log2 = 12).await?;
    let env = cluster.env();
    let clients = cluster.clients(PATIENCE).await?;
    let home = cluster.topology.datacenters[0].clone();
    let client = clients[&home].clone();
    let view = Name::new("view-va-1b")?;
    let address = cluster.topology.node(&view).context("it is in the topology")?.bind();
    let logs: Vec<_> = cluster.topology.nodes_with(Role::Log).cloned().collect();
    for log in &logs {
        let bad = Link { loss: LOSS, ..Link::of(LATENCY) };
        cluster.world.net().set_link(log.bind(), address, bad);
        if log.datacenter == home && !has_log {
            cluster.kill_node(&log.name, Loss::Unsynced).await;
        }
    }
    cluster.kill_node(&view, Loss::Nothing).await;
    let mut last = LogIndex(0);
    for number in 0..entries.count {
        let letters: String =
            (0..entries.letters / 16).map(|_| format!("{:016x}", env.random_u64())).collect();
        let iri = |text: &str| Term::Iri(text.to_owned());
        let mut facts = Builder::new();
        // A fact may not be as large as an entry.
        let (one, other) = letters.split_at(letters.len() / 2);
        for half in [one, other] {
            facts.insert(
                [iri("urn:load"), iri("urn:p"), Term::string(format!("{number} {half}"))],
                None,
            )?;
        }
        last = client.write(facts).await?.index;
    }
    cluster.start_node(&view).await?;
    let began = env.now();
    let (mut applied, mut moved, mut longest) = (LogIndex(0), began, Duration::ZERO);
    while applied < last {
        env.sleep(Duration::from_millis(250)).await;
        let now = position(&client, &view).await?;
        if now > applied {
            (applied, moved) = (now, env.now());
        }
        longest = longest.max(env.now() - moved);
        ensure!(
            longest < still_max,
            "no progress at {applied} for {longest:?}; the log ends at {last}"
        );
    }
    let took = env.now() - began;
    println!("{last} was applied after {took:?}; longest time without progress: {longest:?}");
    ensure!(
        took > entries.count as u32 * Duration::from_millis(500),
        "the link was too fast for this test: {took:?}"
    );
    Ok(())
}

/// The last entry that a view has applied, as an api node reports it.
async fn position(client: &Client, view: &Name) -> Result<LogIndex> {
    let status = client.status().await?;
    let said =
        status.views.into_iter().find(|said| said.node == *view).context("DNS names the view")?;
    Ok(said.status.map_or(LogIndex(0), |status| status.applied))
}
