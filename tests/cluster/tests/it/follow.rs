//! A view follows the log over a link that loses 20 % of all packets.

use anyhow::{Context, Result, ensure};
use beam_client::{Builder, Client, Term};
use beam_disk::sim::Loss;
use beam_tests::layouts::logs_and_va;
use beam_tests::{SimCluster, iri, ms, name, seconds, simulate};
use beam_wire::env::sim::{Link, SimWorld};
use beam_wire::{LogIndex, Name, Role};
use std::time::Duration;

/// The link to the view: about 25 KB/s get through.
const LATENCY: Duration = ms(65);
const LOSS: f64 = 0.2;

/// A restarted view has many entries to catch up with. It applies each on arrival, not in large
/// batches.
#[test]
fn a_view_behind_a_lossy_link_keeps_applying() {
    simulate(41, async |world| {
        story(world, Entries { count: 60, letters: 48 << 10 }, true, seconds(8)).await
    });
}

/// One entry takes longer to arrive than the view reads from a remote log node before it tries the
/// local one again. The transfer must not start over each time.
#[test]
fn a_large_entry_arrives_over_a_slow_link_from_another_datacenter() {
    simulate(42, async |world| {
        story(world, Entries { count: 2, letters: 890 << 10 }, false, seconds(90)).await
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
    let mut cluster = SimCluster::start_with(world, logs_and_va).await?;
    let env = cluster.env();
    let client = cluster.writer().await?;
    let view = name("view-va-1b");
    for log in cluster.names(Role::Log) {
        cluster.set_link(log, &view, Link { loss: LOSS, ..Link::of(LATENCY) });
    }
    if !has_log {
        cluster.kill_node("log-va", Loss::Unsynced).await;
    }
    cluster.kill_node(&view, Loss::Nothing).await;
    let mut last = LogIndex(0);
    for number in 0..entries.count {
        let letters: String =
            (0..entries.letters / 16).map(|_| format!("{:016x}", env.random_u64())).collect();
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
        env.sleep(ms(250)).await;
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
    ensure!(took > entries.count as u32 * ms(500), "the link was too fast for this test: {took:?}");
    Ok(())
}

/// The last entry that a view has applied, as an api node reports it.
async fn position(client: &Client, view: &Name) -> Result<LogIndex> {
    let status = client.status().await?;
    let said =
        status.views.into_iter().find(|said| said.node == *view).context("DNS names the view")?;
    Ok(said.status.map_or(LogIndex(0), |status| status.applied))
}
