//! Views retain a configured number of versions. Reads of older ones fail at once, and the error
//! names the oldest readable version.

use anyhow::{Context, Result, ensure};
use beam_client::{Client, ClientError, LogIndex, Position, Version};
use beam_tests::layouts::one_replica;
use beam_tests::{SimCluster, ms, seconds, simulate};
use beam_wire::Code;
use beam_wire::topology::Topology;
use std::collections::BTreeMap;
use std::time::Duration;

/// Versions that views retain at least.
const HISTORY: u64 = 24;
/// An immediate refusal takes one round trip to the api node.
const AT_ONCE: Duration = ms(50);

/// The value of the counter at a version.
async fn counter(client: &Client, at: Version) -> Result<String> {
    let answer =
        client.query_all("SELECT ?n { <urn:counter> <urn:says> ?n }", Position::Exact(at)).await?;
    ensure!(answer.version == at, "asked at {at}, answered at {}", answer.version);
    Ok(format!("{:?}", answer.rows))
}

#[test]
fn every_retained_version_is_readable_and_older_ones_name_the_oldest() {
    simulate(41, async |world| {
        let change = |topology: &mut Topology| {
            one_replica(topology);
            topology.view.history = Some(HISTORY);
        };
        let mut cluster = SimCluster::start_with(world, change).await?;
        let env = cluster.env();
        let clients = cluster.clients().await?;
        let near = clients.values().next().context("a client")?;
        let mut said: BTreeMap<LogIndex, String> = BTreeMap::new();
        let mut last = None;
        for n in 0..3 * HISTORY {
            let count = format!(
                "DELETE {{ <urn:counter> <urn:says> ?n }} INSERT {{ <urn:counter> <urn:says> \
                     {n} }} WHERE {{ OPTIONAL {{ <urn:counter> <urn:says> ?n }} }}"
            );
            let version = near.update(&count).await?.version;
            said.insert(version.index, counter(near, version).await?);
            last = Some(version);
        }
        let last = last.context("something was written")?;
        ensure!(
            said.values().collect::<std::collections::BTreeSet<_>>().len() as u64 == 3 * HISTORY
        );
        // Views drop old versions with their next write.
        env.sleep(seconds(2)).await;
        for (datacenter, client) in &clients {
            for (index, expected) in said.range(LogIndex(last.index.0 - HISTORY)..) {
                let at = Version { index: *index, ..last };
                let found =
                    counter(client, at).await.with_context(|| format!("{at} in {datacenter}"))?;
                ensure!(
                    found == *expected,
                    "{datacenter} has {found} at {at}, expected {expected}"
                );
            }
            let first = Version { index: *said.keys().next().context("there is a first")?, ..last };
            let asked = env.now();
            let refused = counter(client, first).await.err();
            let refused =
                refused.with_context(|| format!("{first} is still readable in {datacenter}"))?;
            let error: ClientError = refused.downcast()?;
            ensure!(
                error.code() == Some(Code::TooOld) && !error.is_retryable(),
                "{datacenter}: {error}"
            );
            ensure!(
                env.now() - asked < AT_ONCE,
                "{datacenter}: the refusal took {:?}",
                env.now() - asked
            );
            let message = error.to_string();
            let named = message.rsplit('.').next().and_then(|index| index.parse().ok());
            let oldest = LogIndex(
                named.with_context(|| format!("the error names no oldest version: {message}"))?,
            );
            ensure!(oldest.0 <= last.index.0 - HISTORY && oldest > first.index, "{message}");
            let (_, expected) =
                said.range(..=oldest).next_back().context("a value before the oldest version")?;
            let found = counter(client, Version { index: oldest, ..last }).await?;
            ensure!(
                found == *expected,
                "the oldest version, {oldest}, has {found}, expected {expected}"
            );
        }
        Ok(())
    });
}
