//! Damage and changed keys: what still restores, what the status says, and what a writer repairs.

use super::{fails_with, single, story};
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
use beam_tests::seconds;
use std::time::Duration;

fn flip_a_bit(store: &Memory, name: &str) {
    let mut bytes = store.objects()[name].to_vec();
    bytes[40] ^= 1;
    store.objects().insert(name.to_owned(), bytes.into());
}

#[test]
fn no_record_sign_or_manifest_decides_a_restore() {
    story(single, |mut site| async move {
        site.write(3).await?;
        site.add_base().await?;
        site.restore(Goal::Latest, |_| {}).await?;
        let last = site.write(2).await?;
        Box::pin(update(&site.env, &site.source, &bucket(&site.store), &WriterOptions::default()))
            .await?;

        for name in
            ["epochs/", "owner/", "bases/"].into_iter().flat_map(|folder| site.objects_in(folder))
        {
            let store = site.store.copy();
            flip_a_bit(&store, &name);
            assert_eq!(site.drill_in(&store).await.context(name.clone())?.version, last);
            store.objects().remove(&name);
            assert_eq!(site.drill_in(&store).await.context(name)?.version, last);
        }
        Ok(())
    });
}

#[test]
fn a_writer_replaces_whatever_folder_is_lost() {
    story(single, |mut site| async move {
        let _writer = site.follow();
        for folder in ["segments/", "bases/", "log/", "epochs/", "owner/"] {
            site.write_archived(2).await?;
            site.store.objects().retain(|name, _| !name.starts_with(folder));
            site.env.sleep(seconds(35)).await;
            ensure!(!site.objects_in(folder).is_empty(), "{folder} is not written again");
            assert_eq!(
                Some(&site.drill_in(&site.store).await.context(folder)?.version),
                site.written.last()
            );
            prune(&site.env, &bucket(&site.store), seconds(3600), false).await.context(folder)?;
        }
        site.reconnect().await
    });
}

#[test]
fn a_failed_drill_leads_to_a_base_without_the_damaged_part() {
    story(single, |mut site| async move {
        site.write(25).await?;
        let _writer = site.follow();
        site.archived().await?;
        site.objects_in("segments/").iter().for_each(|part| flip_a_bit(&site.store, part));
        fails_with(site.drill_in(&site.store).await, "is damaged")?;
        site.write_archived(1).await?;
        assert_eq!(site.catalog().await?.bases.len(), 2, "an archived write waits for the repair");
        site.drill_in(&site.store).await?;

        site.write(1).await?;
        site.add_base().await?;
        site.drill_in(&site.store).await?;
        site.reconnect().await
    });
}

#[test]
fn a_drill_that_cannot_run_backs_off_and_is_a_finding() {
    story(single, |mut site| async move {
        let file = tempfile::NamedTempFile::new()?;
        let scratch = Scratch { directory: file.path().into(), ..site.cluster.scratch() };
        let options =
            WriterOptions { drill: Some((seconds(86_400), scratch)), ..WriterOptions::default() };
        let _writer = site.cluster.start_writer(&site.source, &site.store, options);
        site.write_archived(1).await?;
        site.env.sleep(seconds(80)).await;
        site.finds("the drill cannot run").await?;
        // The base has left one pin, and each drill another.
        assert_eq!(site.objects_in("pins/").len(), 3);
        Ok(())
    });
}

#[test]
fn an_added_key_restores_by_itself_and_a_dropped_one_is_no_damage() {
    story(single, |mut site| async move {
        let env = site.env.clone();
        let source = site.source.clone();
        let store = site.store.clone();
        let keys = |keys: &[u8]| Keys::of(&Vec::from_iter(keys.iter().map(|key| [*key; 32])));
        let with = |some: &[u8]| Bucket::new(URL, store.clone(), keys(some));
        let back_up = async |some: &[u8]| {
            Box::pin(update(&env, &source, &with(some), &WriterOptions::default())).await
        };

        site.write(3).await?;
        back_up(&[1]).await?;
        let added_at = site.write(1).await?;
        back_up(&[1]).await?;
        fails_with(back_up(&[7]).await, "another key")?;
        back_up(&[1, 7]).await?;
        assert_eq!(
            Box::pin(drill(&env, &source, &with(&[7]), &site.cluster.scratch())).await?.version,
            added_at
        );

        prune(&env, &with(&[1]), seconds(3600), true)
            .await
            .context("the drill has left a pin of its key")?;

        let last = site.write(2).await?;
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
        assert_eq!(restores(1), [site.written[2].index..=added_at.index]);
        assert_eq!(restores(7), [added_at.index..=last.index]);

        site.restore(Goal::Latest, |_| {}).await?;
        site.has(6).await
    });
}

#[test]
fn an_idle_backup_that_is_uploaded_again_needs_no_older_object() {
    story(single, |mut site| async move {
        site.write(25).await?;
        let options =
            WriterOptions { reupload_after: Some(seconds(70)), ..WriterOptions::default() };
        let writer = site.cluster.start_writer(&site.source, &site.store, options);
        site.archived().await?;
        let older = site.objects_in("");
        site.env.sleep(seconds(90)).await;
        drop(writer);

        prune(&site.env, &bucket(&site.store), Duration::ZERO, false).await?;
        site.store.objects().retain(|name, _| !older.contains(name));
        site.restore(Goal::Latest, |_| {}).await?;
        site.has(25).await
    });
}
