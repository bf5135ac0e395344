//! Damage and changed keys: what still restores, what the status says, and what a writer repairs.

use super::run;
use anyhow::{Context, ensure};
use beam_backup::bucket::memory::Memory;
use beam_backup::bucket::{Bucket, Keys};
use beam_backup::continuous::catalog::{Catalog, Goal};
use beam_backup::continuous::drill::{Scratch, drill};
use beam_backup::continuous::keys::periods_by_key;
use beam_backup::continuous::prune::prune;
use beam_backup::continuous::verify::verify;
use beam_backup::continuous::writer::{WriterOptions, update};
use beam_tests::backups::{URL, bucket};
use beam_tests::layouts::single_node;
use beam_tests::{fails_with, seconds};
use std::time::Duration;

fn flip_a_bit(store: &Memory, name: &str) {
    let mut bytes = store.objects()[name].to_vec();
    bytes[40] ^= 1;
    store.objects().insert(name.to_owned(), bytes.into());
}

#[test]
fn no_record_sign_or_manifest_decides_a_restore() {
    run(single_node, async |mut story| {
        story.write(3).await?;
        story.add_base().await?;
        story.restore(Goal::Latest, |_| {}).await?;
        let last = story.write(2).await?;
        story.cluster.update_backup(&story.source, &story.store).await?;

        for name in
            ["epochs/", "owner/", "bases/"].into_iter().flat_map(|folder| story.objects_in(folder))
        {
            let store = story.store.copy();
            flip_a_bit(&store, &name);
            assert_eq!(story.drill_in(&store).await.context(name.clone())?.version, last);
            store.objects().remove(&name);
            assert_eq!(story.drill_in(&store).await.context(name)?.version, last);
        }
        Ok(())
    });
}

#[test]
fn a_writer_replaces_whatever_folder_is_lost() {
    run(single_node, async |mut story| {
        let _writer = story.follow();
        for folder in ["segments/", "bases/", "log/", "epochs/", "owner/"] {
            story.write_archived(2).await?;
            story.store.objects().retain(|name, _| !name.starts_with(folder));
            story.env.sleep(seconds(35)).await;
            ensure!(!story.objects_in(folder).is_empty(), "{folder} is not written again");
            assert_eq!(
                Some(&story.drill_in(&story.store).await.context(folder)?.version),
                story.written.last()
            );
            prune(&story.env, &bucket(&story.store), seconds(3600), false).await.context(folder)?;
        }
        story.reconnect().await
    });
}

#[test]
fn a_failed_drill_leads_to_a_base_without_the_damaged_part() {
    run(single_node, async |mut story| {
        story.write(25).await?;
        let _writer = story.follow();
        story.archived().await?;
        story.objects_in("segments/").iter().for_each(|part| flip_a_bit(&story.store, part));
        fails_with(story.drill_in(&story.store).await, "is damaged")?;
        story.write_archived(1).await?;
        assert_eq!(story.catalog().await?.bases.len(), 2, "an archived write waits for the repair");
        story.drill_in(&story.store).await?;

        story.write(1).await?;
        story.add_base().await?;
        story.drill_in(&story.store).await?;
        story.reconnect().await
    });
}

#[test]
fn a_drill_that_cannot_run_backs_off_and_is_a_finding() {
    run(single_node, async |mut story| {
        let file = tempfile::NamedTempFile::new()?;
        let scratch = Scratch { directory: file.path().into(), ..story.cluster.scratch() };
        let options =
            WriterOptions { drill: Some((seconds(86_400), scratch)), ..WriterOptions::default() };
        let _writer = story.cluster.start_writer(&story.source, &story.store, options);
        story.write_archived(1).await?;
        story.env.sleep(seconds(80)).await;
        story.finds("the drill cannot run").await?;
        // The base has left one pin, and each drill another.
        assert_eq!(story.objects_in("pins/").len(), 3);
        Ok(())
    });
}

#[test]
fn an_added_key_restores_by_itself_and_a_dropped_one_is_no_damage() {
    run(single_node, async |mut story| {
        let env = story.env.clone();
        let source = story.source.clone();
        let store = story.store.clone();
        let keys = |keys: &[u8]| Keys::of(&Vec::from_iter(keys.iter().map(|key| [*key; 32])));
        let with = |some: &[u8]| Bucket::new(URL, store.clone(), keys(some));
        let back_up = async |some: &[u8]| {
            Box::pin(update(&env, &source, &with(some), &WriterOptions::default())).await
        };

        story.write(3).await?;
        back_up(&[1]).await?;
        let added_at = story.write(1).await?;
        back_up(&[1]).await?;
        fails_with(back_up(&[7]).await, "another key")?;
        back_up(&[1, 7]).await?;
        assert_eq!(
            Box::pin(drill(&env, &source, &with(&[7]), &story.cluster.scratch())).await?.version,
            added_at
        );

        prune(&env, &with(&[1]), seconds(3600), true)
            .await
            .context("the drill has left a pin of its key")?;

        let last = story.write(2).await?;
        fails_with(back_up(&[7]).await, "--drop-keys")?;
        let dropping = WriterOptions { drop_keys: true, ..WriterOptions::default() };
        Box::pin(update(&env, &source, &with(&[7]), &dropping)).await?;
        let catalog = Catalog::of_backup(&env, &with(&[1]), None).await?;
        let verified = verify(&env, &with(&[1]), &catalog, |_, _| {}).await?;
        ensure!(verified.damage.is_empty() && verified.of_other_keys > 0, "{verified:?}");
        let by_key = periods_by_key(&env, &with(&[1]), &catalog).await?;
        let restores = |key| {
            Vec::from_iter(
                by_key[&keys(&[key]).ids()[0]].iter().map(|period| period.first..=period.last),
            )
        };
        assert_eq!(restores(1), [story.written[2].index..=added_at.index]);
        assert_eq!(restores(7), [added_at.index..=last.index]);

        story.restore(Goal::Latest, |_| {}).await?;
        story.has(6).await
    });
}

#[test]
fn an_idle_backup_that_is_uploaded_again_needs_no_older_object() {
    run(single_node, async |mut story| {
        story.write(25).await?;
        let options =
            WriterOptions { reupload_after: Some(seconds(70)), ..WriterOptions::default() };
        let writer = story.cluster.start_writer(&story.source, &story.store, options);
        story.archived().await?;
        let older = story.objects_in("");
        story.env.sleep(seconds(90)).await;
        drop(writer);

        prune(&story.env, &bucket(&story.store), Duration::ZERO, false).await?;
        story.store.objects().retain(|name, _| !older.contains(name));
        story.restore(Goal::Latest, |_| {}).await?;
        story.has(25).await
    });
}
