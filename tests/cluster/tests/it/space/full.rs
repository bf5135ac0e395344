//! Inserts are refused before a disk or a quota is full, and all that makes room goes on.

use super::{TEXT_BYTES, ensure_readable, fact, graph, insert, refusal, run, run_with, used_bytes};
use anyhow::{Context, Result, bail, ensure};
use beam_client::{Builder, Client, Position, Term};
use beam_tests::layouts::logs_and_va;
use beam_tests::{SimCluster, amount, eventually, iri, name, noise, seconds};
use beam_wire::Role;
use beam_wire::message::vitals::ApiReady;
use beam_wire::settings::SETTINGS_GRAPH;

const DISK_BYTES: u64 = 8 << 20;

/// Gives these views small disks.
async fn shrink(cluster: &SimCluster, is_small: fn(&str) -> bool) {
    for view in cluster.names(Role::View).iter().filter(|view| is_small(view.as_str())) {
        cluster.set_view_disk_size(view, Some(DISK_BYTES));
    }
    cluster.sleep(seconds(7)).await;
}

/// Inserts until that is still refused after the views have merged their files. Returns how many
/// facts were taken, and the message.
async fn fill(client: &Client) -> Result<(u64, String)> {
    for number in 0..4 * DISK_BYTES / TEXT_BYTES as u64 {
        if insert(client, number).await.is_ok() {
            continue;
        }
        client.env().sleep(seconds(10)).await;
        if let refused @ Err(_) = insert(client, number).await {
            return Ok((number, refusal(refused)?));
        }
    }
    bail!("no insert was refused")
}

async fn inserts_resume(client: &Client) -> Result<()> {
    let inserts = async || Ok(insert(client, u64::MAX).await);
    eventually("inserts resume")
        .within(seconds(60))
        .every_ms(1000)
        .sees(inserts, Result::is_ok)
        .await??;
    Ok(())
}

#[test]
fn full_views_refuse_inserts_until_something_is_removed() {
    let removals = [
        (1, "DROP GRAPH <urn:graph>"),
        (2, "DELETE WHERE { GRAPH ?g { ?s <urn:text> ?o } }"),
        (3, ""),
    ];
    for (seed, removal) in removals.into_iter().take(amount(1, 3)) {
        run(seed, async |cluster, admin| {
            admin.create_database("tenant").await?;
            let tenant = admin.database("tenant");
            shrink(&cluster, |_| true).await;

            let (_, message) = fill(&tenant).await?;
            ensure!(
                message.contains("view-va-") && message.contains("drop a graph or a database"),
                "{message}"
            );
            cluster.sleep(seconds(3)).await;
            ensure!(
                used_bytes(&cluster) > DISK_BYTES / 2,
                "refused at {} bytes",
                used_bytes(&cluster)
            );
            ensure_readable(&admin).await?;
            admin.check_ready(ApiReady::Read(Position::Latest)).await?;

            match removal {
                "" => drop(admin.drop_database("tenant").await?),
                update => drop(tenant.update(update).await?),
            }
            inserts_resume(&admin).await.context(removal)?;
            admin.check_ready(ApiReady::Write).await?;
            let freed =
                eventually(format!("all replicas free the space: {removal}")).within(seconds(30));
            freed
                .sees(async || Ok(used_bytes(&cluster)), |used_bytes| *used_bytes < DISK_BYTES / 2)
                .await?;
            Ok(())
        });
    }
}

#[test]
fn a_transaction_that_is_larger_than_the_disks_is_refused_and_leaves_nothing() {
    run(4, async |cluster, admin| {
        shrink(&cluster, |_| true).await;
        let upload = async {
            let mut bulk = admin.bulk().await?;
            for number in 0..4 * DISK_BYTES / TEXT_BYTES as u64 {
                bulk.insert(fact(number), graph()).await?;
            }
            bulk.commit().await
        };
        refusal(upload.await)?;
        ensure_readable(&admin).await?;

        inserts_resume(&admin).await?;
        cluster.sleep(seconds(30)).await;
        ensure!(used_bytes(&cluster) < DISK_BYTES / 8, "{} bytes are left", used_bytes(&cluster));
        Ok(())
    });
}

#[test]
fn inserts_go_on_while_each_partition_has_a_replica_with_room() {
    run(5, async |cluster, admin| {
        shrink(&cluster, |view| view.ends_with('a')).await;
        for number in 0..3 * DISK_BYTES / TEXT_BYTES as u64 {
            insert(&admin, number).await?;
        }
        ensure_readable(&admin).await
    });
}

#[test]
fn a_quota_limits_only_its_database_and_only_inserts() {
    const QUOTA_BYTES: u64 = 1 << 20;
    run(6, async |_cluster, admin| {
        admin.create_database("tenant").await?;
        let tenant = admin.database("tenant");
        tenant.set_quota(Some(QUOTA_BYTES)).await?;

        let (taken, message) = fill(&tenant).await?;
        ensure!(message.contains("`beam config set quota SIZE --database tenant`"), "{message}");
        let taken_bytes = taken * TEXT_BYTES as u64;
        ensure!(
            (QUOTA_BYTES / 4..QUOTA_BYTES * 2).contains(&taken_bytes),
            "{taken_bytes} bytes were taken"
        );
        insert(&admin, 0).await?;

        let mut deletes = Builder::new();
        (0..taken).try_for_each(|number| deletes.delete(fact(number), graph()))?;
        tenant.write(deletes).await?;
        inserts_resume(&tenant).await?;

        fill(&tenant).await?;
        tenant.set_quota(None).await?;
        insert(&tenant, u64::MAX - 1).await?;
        Ok(())
    });
}

#[test]
fn a_log_that_is_short_of_room_is_truncated_on_a_quiet_cluster() {
    run_with(9, logs_and_va, async |cluster, admin| {
        let mut bulk = admin.bulk().await?;
        for number in 0..DISK_BYTES / TEXT_BYTES as u64 {
            bulk.insert(fact(number), graph()).await?;
        }
        bulk.commit().await?;
        cluster.sleep(seconds(120)).await;

        let disks =
            Vec::from_iter(cluster.names(Role::Log).iter().map(|node| cluster.log_disk(node)));
        let used_bytes = || disks.iter().map(|disk| disk.used()).max().unwrap_or_default();
        let before = used_bytes();
        disks.iter().for_each(|disk| disk.set_size(Some(before / 5 * 6)));

        let returns = eventually("the log gives room back").within(seconds(15));
        returns
            .sees(async || Ok(used_bytes()), |used_bytes| used_bytes + DISK_BYTES / 4 < before)
            .await?;
        ensure_readable(&admin).await
    });
}

/// Another program has filled the disks, so the views apply nothing.
#[test]
fn the_checks_fail_while_no_view_reaches_the_latest_version() {
    run(7, async |cluster, admin| {
        let (client, views) = (admin.within(seconds(2)), cluster.names(Role::View));
        views.iter().for_each(|view| cluster.set_view_disk_full(view, true));
        let is_behind = async || {
            let _taken_or_not = insert(&client, cluster.env().random_u64()).await;
            Ok(ensure_readable(&admin).await.is_err())
        };
        eventually("the views have stopped")
            .within(seconds(60))
            .sees(is_behind, |is_behind| *is_behind)
            .await?;

        client.version_of(Position::Latest).await?;
        client.check_ready(ApiReady::Read(Position::Recent)).await?;
        ensure!(client.check_ready(ApiReady::Read(Position::Latest)).await.is_err());
        ensure!(client.check_ready(ApiReady::Write).await.is_err());

        views.iter().for_each(|view| cluster.set_view_disk_full(view, false));
        inserts_resume(&client).await?;
        Ok(admin.check_ready(ApiReady::Write).await?)
    });
}

#[test]
fn a_full_quota_passes_long_deletes_and_repeated_writes_but_no_mass_of_settings() {
    run(8, async |_cluster, admin| {
        let (mut long_insert, mut long_delete) = (Builder::new(), Builder::new());
        // The texts differ only at their ends, so their other pieces are equal.
        let long_fact =
            |end| [iri("urn:a"), iri("urn:text"), Term::string(noise(1, 3_000_000) + end)];
        long_insert.insert(long_fact("a"), None)?;
        long_delete.delete(long_fact("a"), None)?;
        admin.write(long_insert.clone()).await?;
        let (at, id) = admin.new_id().await?;
        let mut small = Builder::new();
        small.insert(fact(0), graph())?;
        let small = small.build(at.epoch, id, at.index, Vec::new());
        let first = admin.transact(small.clone(), true).await?.version;

        admin.set_quota(Some(1000)).await?;
        fill(&admin).await?;
        ensure!(admin.transact(small, true).await?.version == first);

        let mut settings = Builder::new();
        settings.insert(fact(1), Some(iri(SETTINGS_GRAPH)))?;
        refusal(admin.write(settings).await)?;

        let mut bulk = admin.bulk().await?;
        bulk.delete(long_fact("b"), None).await?;
        bulk.delete(long_fact("c"), None).await?;
        bulk.commit().await?;
        admin.write(long_delete).await?;
        refusal(admin.write(long_insert).await).map(drop)
    });
}

#[test]
fn the_uncommitted_parts_of_one_user_leave_room_to_another() {
    run(9, async |cluster, admin| {
        shrink(&cluster, |_| true).await;
        let [greedy, other] = ["greedy", "other"].map(|user| admin.on_behalf_of(name(user)));
        let mut bulk = greedy.bulk().await?;
        let sending = async {
            for number in 0..DISK_BYTES / TEXT_BYTES as u64 {
                bulk.insert(fact(number), graph()).await?;
                if number % 5 == 4 {
                    bulk.flush().await?;
                    cluster.sleep(seconds(2)).await;
                }
            }
            Ok(())
        };
        let message = refusal(sending.await)?;
        ensure!(message.contains("the uncommitted transactions of `greedy`"), "{message}");
        Ok(insert(&other, u64::MAX).await?)
    });
}
