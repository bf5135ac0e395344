//! The status and the metrics show a restore that is under way.

use crate::continuous::run;
use anyhow::{Result, bail, ensure};
use beam_backup::bucket::memory::Memory;
use beam_backup::bucket::{Bucket, Keys, Objects, Page, RequestError, Sent};
use beam_backup::continuous::catalog::Goal;
use beam_control::health::{Cause, Finding, Health, Restoring, Severity};
use beam_control::telemetry::metrics::of_cluster;
use beam_control::telemetry::prometheus::Exposition;
use beam_server::node::{BackupUse, FromBackup};
use beam_tests::backups::URL;
use beam_tests::layouts::{single_node, smallest_healthy};
use beam_tests::seconds;
use beam_wire::Role;
use beam_wire::env::Env;
use bytes::Bytes;
use futures::future::BoxFuture;
use futures::stream::{self, BoxStream, StreamExt, TryStreamExt};
use std::sync::Arc;

/// A store that takes 40 s for each part of a base, and sends it a byte at a time.
struct SlowParts {
    env: Env,
    store: Arc<Memory>,
}

impl Objects for SlowParts {
    fn get<'a>(&'a self, name: &'a str, from: u64) -> BoxStream<'a, Result<Bytes, RequestError>> {
        let pieces = self.store.get(name, from);
        if !name.starts_with("segments/") {
            return pieces;
        }
        let pause = seconds(40) / self.store.objects()[name].len() as u32;
        let slowly = move |byte| async move {
            self.env.sleep(pause).await;
            Ok(Bytes::from(vec![byte]))
        };
        pieces.map_ok(move |piece| stream::iter(piece).then(slowly)).try_flatten().boxed()
    }

    fn put<'a>(
        &'a self,
        name: &'a str,
        bytes: Bytes,
        sent: Sent,
    ) -> BoxFuture<'a, Result<(), RequestError>> {
        self.store.put(name, bytes, sent)
    }

    fn list<'a>(
        &'a self,
        folder: &'a str,
        after: Option<&'a str>,
        token: Option<String>,
    ) -> BoxFuture<'a, Result<Page, RequestError>> {
        self.store.list(folder, after, token)
    }

    fn delete<'a>(&'a self, names: &'a mut Vec<String>) -> BoxFuture<'a, Result<(), RequestError>> {
        self.store.delete(names)
    }
}

/// The state of each node that restores. Fails if there is any other finding.
fn states(health: &Health) -> Result<Vec<&Restoring>> {
    let states = health.findings.iter().map(|finding| match finding {
        Finding {
            severity: Severity::Unavailable,
            cause: Cause::Restoring { state, .. },
            remedy: None,
        } => Ok(state),
        other => bail!("a misleading finding: {other}"),
    });
    states.collect()
}

#[test]
fn a_cluster_that_waits_for_its_bucket_says_only_that() {
    run(smallest_healthy, async |mut story| {
        story.cluster.lose_everything(|_| {}).await?;
        story.store.fail(100);
        story.cluster.start_from(&story.store, BackupUse::Restore(Goal::Latest)).await?;
        story.env.sleep(seconds(20)).await;

        let health = story.health().await?;
        let states = states(&health)?;
        assert_eq!(states.len(), 5, "one log node and four views: {states:?}");
        ensure!(
            beam_control::health::restore_progress(states[0])
                .starts_with("restoring its log; it waits: cannot list"),
            "{states:?}"
        );
        Ok(())
    });
}

#[test]
fn a_view_reports_the_bytes_of_its_base() {
    run(single_node, async |mut story| {
        story.write(25).await?;
        story.add_base().await?;
        let objects = story.store.objects().clone();
        let parts = objects.iter().filter(|(name, _)| name.starts_with("segments/"));
        let total_bytes: u64 = parts.map(|(_, bytes)| bytes.len() as u64).sum();

        story.cluster.lose_everything(|_| {}).await?;
        let slow = Arc::new(SlowParts { env: story.env.clone(), store: story.store.clone() });
        let bucket = Bucket::new(URL, slow, Keys::of(&[[7; 32]]));
        story.cluster.backup = Some(FromBackup { bucket, usage: BackupUse::Copy(Goal::Latest) });
        story.cluster.start_node("log-va").await?;
        story.env.sleep(seconds(15)).await;

        let health = story.health().await?;
        let [state] = states(&health)?[..] else { bail!("{:?}", health.findings) };
        assert_eq!(
            (state.role, state.total_bytes, &state.obstacle),
            (Role::View, total_bytes, &None)
        );
        ensure!((total_bytes / 5..total_bytes).contains(&state.done_bytes), "{state:?}");

        let mut metrics = Exposition::new(&story.cluster.topology.cluster);
        of_cluster(&mut metrics, Some(&health));
        let metrics = metrics.to_string();
        for (metric, value) in [
            ("beam_restore_done_bytes{", state.done_bytes),
            ("beam_restore_size_bytes{", total_bytes),
        ] {
            let end = format!("role=\"view\"}} {value}");
            ensure!(
                metrics.lines().any(|line| line.starts_with(metric) && line.ends_with(&end)),
                "{metrics}"
            );
        }
        story.has(25).await
    });
}
