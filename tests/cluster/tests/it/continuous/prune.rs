//! Pruning keeps every kept time restorable.

use super::{BackedUpCluster, run};
use anyhow::{Context, Result, ensure};
use beam_backup::bucket::memory::Memory;
use beam_backup::continuous::catalog::{Catalog, Goal};
use beam_backup::continuous::prune::prune;
use beam_backup::continuous::restore::{ViewTarget, restore_view};
use beam_backup::continuous::verify::verify;
use beam_backup::continuous::writer::WriterOptions;
use beam_tests::backups::bucket;
use beam_tests::layouts::single_node;
use beam_tests::{ms, partition, seconds};
use beam_wire::Timestamp;
use std::sync::Arc;
use std::time::Duration;

impl BackedUpCluster {
    /// Three bases, each followed by twelve small chunks, which are combined. Returns a time after
    /// each base.
    async fn three_days(&mut self) -> Result<[Timestamp; 3]> {
        let options = WriterOptions { combine_every: seconds(12), ..WriterOptions::default() };
        let mut times = [Timestamp(0); 3];
        for time in &mut times {
            self.write(1).await?;
            self.add_base().await?;
            let _writer = self.cluster.start_writer(&self.source, &self.store, options.clone());
            *time = self.moment().await;
            for _ in 0..12 {
                self.write(1).await?;
                self.env.sleep(ms(1100)).await;
            }
            self.env.sleep(seconds(20)).await;
        }
        Ok(times)
    }

    /// Checks that a time can be found, and that all objects that the bucket names can be read.
    async fn can_restore(&self, store: &Arc<Memory>, time: Timestamp) -> Result<()> {
        let bucket = bucket(store);
        let catalog = Catalog::load(&self.env, &bucket).await?;
        let point = catalog.find(&self.env, &bucket, Goal::Time(time)).await?;
        ensure!(
            point.run.last() == self.written.last().context("a write")?.index,
            "there is a gap after {time}"
        );
        let damage = verify(&self.env, &bucket, &catalog, |_, _| {}).await?.damage;
        ensure!(damage.is_empty(), "{damage:?}");
        Ok(())
    }
}

#[test]
fn pruning_that_is_killed_at_any_step_keeps_the_kept_times() {
    run(single_node, async |mut story| {
        let [first, second, _] = story.three_days().await?;
        story.store.objects().insert("log/notes.txt".into(), "not ours".into());
        // The period of an idle database ends at its last write.
        story.env.sleep(seconds(300)).await;
        let keep =
            story.catalog().await?.timeline(&[]).runs[0].time().context("a write")?.since(second);
        let before = story.store.objects().clone();
        let plan = prune(&story.env, &bucket(&story.store), keep, true).await?;
        ensure!(
            plan.bases == 1 && plan.objects > 24 && *story.store.objects() == before,
            "{plan:?}"
        );
        let whole = story.store.copy();
        assert_eq!(prune(&story.env, &bucket(&whole), keep, false).await?, plan);
        ensure!(whole.objects().contains_key("log/notes.txt"));
        ensure!(
            story
                .can_restore(&whole, first)
                .await
                .unwrap_err()
                .to_string()
                .contains("cannot be restored")
        );

        for steps in 0..whole.requests() {
            let store = story.store.copy();
            store.cut_after(Some(steps));
            let is_complete = prune(&story.env, &bucket(&store), keep, false).await.is_ok();
            store.cut_after(None);
            story
                .can_restore(&store, second)
                .await
                .with_context(|| format!("after {steps} steps"))?;
            prune(&story.env, &bucket(&store), keep, false).await?;
            ensure!(*store.objects() == *whole.objects(), "after {steps} steps");
            if is_complete {
                break;
            }
        }
        story.store = whole;
        story.restore(Goal::Time(second), |_| {}).await?;
        story.has(14).await
    });
}

#[test]
fn pruning_deletes_nothing_if_a_kept_base_is_incomplete() {
    run(single_node, async |mut story| {
        story.three_days().await?;
        story.store.objects().retain(|name, _| !name.starts_with("segments/"));
        let before = story.store.objects().clone();
        let error = prune(&story.env, &bucket(&story.store), Duration::ZERO, false)
            .await
            .unwrap_err()
            .to_string();
        ensure!(
            error.contains("nothing was deleted") && *story.store.objects() == before,
            "{error}"
        );
        Ok(())
    });
}

#[test]
fn a_restore_or_a_base_that_races_with_pruning_is_complete_or_refused() {
    run(single_node, async |mut story| {
        story.three_days().await?;
        let (original, oldest) = (story.store.clone(), story.catalog().await?.bases[0]);
        let (scratch, cluster) = (story.cluster.scratch(), story.cluster.topology.cluster.clone());
        let (mut restored, mut refused) = (0, 0);
        for round in 0..30 {
            story.write(1).await?;
            story.store = original.copy();
            let (env, bucket) = (&story.env, bucket(&story.store));
            let directory = scratch.directory.join(round.to_string());
            let target = ViewTarget {
                cluster: cluster.clone(),
                serves: partition(1, 1),
                directory,
                store: scratch.store.clone(),
            };
            let restoring = async {
                env.sleep(ms(round * 20)).await;
                restore_view(env, &bucket, &oldest, &target).await
            };
            let pruning = async {
                prune(env, &bucket, Duration::ZERO, false).await?;
                prune(env, &bucket, Duration::ZERO, false).await
            };
            let (outcome, pruned, based) =
                tokio::join!(Box::pin(restoring), Box::pin(pruning), Box::pin(story.add_base()));
            pruned?;
            based?;
            match outcome.map_err(|error| error.to_string()) {
                Ok(()) => restored += 1,
                Err(error) if error.contains(&oldest.object()) => refused += 1,
                Err(error) => anyhow::bail!("round {round}: {error}"),
            }
            story
                .can_restore(&story.store, story.moment().await)
                .await
                .with_context(|| format!("round {round}"))?;
        }
        ensure!(restored > 3 && refused > 3, "{restored} restored, {refused} refused");
        Ok(())
    });
}
