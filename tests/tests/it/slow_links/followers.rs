//! A follower that has fallen behind while a load fills its link.

use super::{BATCH_BYTES, DATACENTERS, Site, load, mbit, run};
use anyhow::{Context, Result, ensure};
use beam_testbed::name;
use beam_tests::{ms, seconds};
use std::time::Duration;

impl Site {
    /// The log node of `ie` sends and receives nothing for a while, which begins soon.
    async fn pause_follower(&self, pause: Duration) -> Result<()> {
        self.env.sleep(seconds(1)).await;
        let node = self.cluster.topology.node(&name("log-ie")).context("ie has a log node")?;
        self.cluster.world.net().stall(node.bind(), pause);
        self.env.sleep(pause).await;
        Ok(())
    }

    /// The time of a load in `va`, as a multiple of the time of its bytes at 20 Mbit/s.
    async fn time_load(&self, batches: u64) -> Result<f64> {
        let began = self.env.now();
        load(self.client("va"), batches).await?;
        let bytes = batches as f64 * BATCH_BYTES as f64;
        Ok((self.env.now() - began).as_secs_f64() * mbit(20).bytes_per_second as f64 / bytes)
    }
}

#[test]
fn a_follower_that_has_paused_catches_up_during_a_load() {
    run(21, async |site| {
        site.limit_links(mbit(20));
        let afterwards = async {
            site.pause_follower(seconds(2)).await?;
            site.env.sleep(seconds(12)).await;
            site.beside_small_calls(&["ie"], site.env.sleep(seconds(5))).await
        };
        let (time, ((), slowest)) = tokio::try_join!(site.time_load(56), afterwards)?;
        ensure!(
            time < 1.5 && slowest < ms(1200),
            "{time:.2} times as long, and a small call took {slowest:?}"
        );
        Ok(())
    });
}

/// The follower's view reads from another datacenter during the pause, and would go on to take a
/// third of the leader's uplink.
#[test]
fn views_return_to_a_follower_that_has_paused() {
    run(22, async |site| {
        DATACENTERS.iter().for_each(|from| site.limit_uplink(from, Some(mbit(20))));
        let loading = site.beside_small_calls(&DATACENTERS, site.time_load(24));
        let ((time, slowest), ()) = tokio::try_join!(loading, site.pause_follower(seconds(2)))?;
        let time = time?;
        ensure!(
            time < 2.7 && slowest < seconds(5),
            "{time:.2} times as long, and a small call took {slowest:?}"
        );
        Ok(())
    });
}

#[test]
fn a_follower_behind_a_thinner_link_does_not_pace_a_load() {
    run(23, async |site| {
        site.limit_links(mbit(20));
        for (from, to) in site.directions("va", "ie") {
            site.cluster.world.net().limit_shared(from, to, mbit(4), 99);
        }
        let time = site.time_load(40).await?;
        ensure!(time < 1.5, "{time:.2} times as long");
        Ok(())
    });
}
