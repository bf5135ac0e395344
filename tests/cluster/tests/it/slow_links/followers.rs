//! A follower that has fallen behind while a load fills its link.

use super::{BATCH_BYTES, DATACENTERS, LimitedLinks, load, mbit, run};
use anyhow::{Result, ensure};
use beam_tests::{ms, seconds};
use std::time::Duration;

impl LimitedLinks {
    /// The log node of `ie` sends and receives nothing for a while, which begins soon.
    async fn pause_follower(&self, pause: Duration) -> Result<()> {
        self.env.sleep(seconds(1)).await;
        self.cluster.world.net().stall(self.cluster.address("log-ie"), pause);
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
    run(21, async |story| {
        story.limit_links(mbit(20));
        let afterwards = async {
            story.pause_follower(seconds(2)).await?;
            story.env.sleep(seconds(12)).await;
            story.beside_small_calls(&["ie"], story.env.sleep(seconds(5))).await
        };
        let (time, ((), slowest)) = tokio::try_join!(story.time_load(56), afterwards)?;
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
    run(22, async |story| {
        DATACENTERS.iter().for_each(|from| story.limit_uplink(from, Some(mbit(20))));
        let loading = story.beside_small_calls(&DATACENTERS, story.time_load(24));
        let ((time, slowest), ()) = tokio::try_join!(loading, story.pause_follower(seconds(2)))?;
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
    run(23, async |story| {
        story.limit_links(mbit(20));
        for (from, to) in story.directions("va", "ie") {
            story.cluster.world.net().limit_shared(from, to, mbit(4), 99);
        }
        let time = story.time_load(40).await?;
        ensure!(time < 1.5, "{time:.2} times as long");
        Ok(())
    });
}
