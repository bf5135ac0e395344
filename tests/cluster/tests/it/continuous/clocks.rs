//! With a wrong clock, a restore by time is exact or refused, and pruning keeps what it should.

use super::{BackedUpCluster, run};
use anyhow::{Result, ensure};
use beam_backup::continuous::catalog::Goal;
use beam_backup::continuous::prune::prune;
use beam_backup::continuous::writer::{WriterOptions, update};
use beam_tests::backups::bucket;
use beam_tests::layouts::single_node;
use beam_tests::{fails_with, seconds};
use beam_wire::env::Env;
use beam_wire::{Timestamp, Version};

const MINUTE_MS: i64 = 60_000;
const DAY_MS: i64 = 24 * 60 * MINUTE_MS;

impl BackedUpCluster {
    /// Moves the clock of a machine, and returns its environment.
    fn shift(&self, host: &str, by_ms: i64) -> Env {
        let env = self.cluster.world.env(host);
        self.cluster.world.host(host).shift_clock(by_ms);
        env
    }

    async fn version_at(&self, time: Timestamp) -> Result<Version> {
        Ok(self
            .catalog()
            .await?
            .find(&self.env, &bucket(&self.store), Goal::Time(time))
            .await?
            .version())
    }
}

#[test]
fn the_times_that_a_wrong_clock_obscures_are_refused() {
    for error_ms in [3 * DAY_MS, -30 * MINUTE_MS, MINUTE_MS / 2] {
        run(single_node, async |mut story| {
            let first = story.write(1).await?;
            story.add_base().await?;
            let early = story.moment().await;
            story.write(1).await?;
            let before_the_mistake = story.moment().await;
            story.shift("log-va", error_ms);
            story.write(1).await?;
            story.shift("log-va", -error_ms);
            story.write(2).await?;
            let after_the_mistake = story.moment().await;
            story.add_base().await?;

            fails_with(story.version_at(before_the_mistake).await, "a clock was wrong")?;
            fails_with(story.version_at(after_the_mistake).await, "a clock was wrong")?;
            if error_ms == MINUTE_MS / 2 {
                assert_eq!(story.version_at(early).await?, first);
                story.env.sleep(seconds(60)).await;
                let last = story.write(1).await?;
                story.add_base().await?;
                assert_eq!(story.version_at(story.moment().await).await?, last);
            }
            Ok(())
        });
    }
}

#[test]
fn a_clock_that_is_set_back_while_the_log_is_idle_is_noticed() {
    run(single_node, async |mut story| {
        let _writer = story.follow();
        story.write_archived(1).await?;
        story.env.sleep(seconds(40)).await;
        let before_the_mistake = story.moment().await;
        story.env.sleep(seconds(30)).await;
        story.shift("log-va", -MINUTE_MS);
        story.write_archived(1).await?;
        fails_with(story.version_at(before_the_mistake).await, "a clock was wrong")
    });
}

#[test]
fn a_single_machine_whose_clock_leaps_ahead_prunes_nothing() {
    run(single_node, async |mut story| {
        for leap_ms in [0, 0, 0, 3 * DAY_MS] {
            story.shift("log-va", leap_ms);
            story.write(1).await?;
            story.shift("log-va", -leap_ms);
            story.add_base().await?;
        }
        assert_eq!(
            prune(&story.shift("ahead", 3 * DAY_MS), &bucket(&story.store), seconds(86_400), false)
                .await?
                .bases,
            0
        );
        Ok(())
    });
}

#[test]
fn the_clocks_of_writers_and_of_pruning_decide_nothing() {
    run(single_node, async |mut story| {
        let ahead = story.shift("ahead", 400 * DAY_MS);
        let behind = story.shift("behind", -400 * DAY_MS);
        let bucket = bucket(&story.store);
        for (env, base_every) in [
            (&story.env.clone(), 3),
            (&ahead, 3),
            (&story.env.clone(), 3),
            (&behind, 0),
            (&ahead, 3),
        ] {
            story.write(1).await?;
            let options =
                WriterOptions { base_every: seconds(base_every), ..WriterOptions::default() };
            ensure!(Box::pin(update(env, &story.source, &bucket, &options)).await?.base.is_some());
        }

        for env in [&ahead, &behind, &story.env] {
            assert_eq!(prune(env, &bucket, seconds(35 * 86_400), false).await?.bases, 0);
        }
        assert_eq!(prune(&story.env, &bucket, seconds(0), false).await?.bases, 4);
        assert_eq!(story.drill_in(&story.store).await?.version, story.written[4]);
        Ok(())
    });
}
