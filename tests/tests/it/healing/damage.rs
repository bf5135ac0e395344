//! A log node with damaged files rebuilds itself.

use super::{Site, findings, two_and_a_witness};
use anyhow::{Context, Result};
use beam_disk::Disk;
use beam_disk::sim::Loss;
use beam_testbed::name;
use beam_tests::{seconds, with_large_stack};
use beam_wire::env::sim::SimWorld;

impl Site {
    /// Restarts `log-or` after a bit of its file `lineage` has flipped.
    async fn damage_log(&mut self) -> Result<()> {
        let node = name("log-or");
        self.cluster.kill_node(&node, Loss::Nothing).await;
        self.cluster.disk(&node).context("its disk")?.flip("lineage", 3, 1)?;
        self.cluster.start_node(&node).await
    }

    /// How many logs `log-or` has set aside.
    fn logs_aside(&self) -> Result<usize> {
        let files = self.cluster.disk(&name("log-or")).context("its disk")?.list()?;
        Ok(files
            .iter()
            .filter(|file| file.starts_with("aside-rebuilt-") && file.ends_with("-meta"))
            .count())
    }
}

#[test]
fn a_damaged_voter_waits_for_a_majority_and_for_the_end_of_a_pause() {
    with_large_stack(|| SimWorld::run(9, waiting));
}

async fn waiting(world: SimWorld) -> Result<()> {
    let mut site = Site::start(world, two_and_a_witness(&[])).await?;
    site.write(2).await?;
    site.cluster.kill_node(&name("log-ie"), Loss::Unsynced).await;
    site.damage_log().await?;
    site.env.sleep(seconds(30)).await;
    assert_eq!(site.logs_aside()?, 0, "its log may be needed for a recovery");

    site.log
        .exchange_repairs(site.log.repairs().await.pause(beam_wire::Timestamp(u64::MAX >> 8)))
        .await;
    site.cluster.start_node(&name("log-ie")).await?;
    site.env.sleep(seconds(30)).await;
    assert_eq!(site.logs_aside()?, 0, "repairs are paused");

    site.pause_repairs(None).await?;
    site.healthy().await?;
    let expected = "rebuild the log of log-or: its log is damaged: lineage: checksum mismatch";
    let repairs = site.repairs().await?;
    assert!(
        matches!(&repairs[..], [only] if only.starts_with(expected)) && site.logs_aside()? == 1,
        "{repairs:?}"
    );
    site.cluster.kill_node(&name("log-va"), Loss::Unsynced).await;
    site.check_facts(&site.client).await
}

#[test]
fn a_node_that_is_damaged_again_and_again_stays_out() {
    with_large_stack(|| SimWorld::run(10, repeating));
}

async fn repeating(world: SimWorld) -> Result<()> {
    let mut site = Site::start(world, two_and_a_witness(&[])).await?;
    for _ in 0..5 {
        site.damage_log().await?;
        site.healthy().await?;
        site.env.sleep(seconds(3)).await;
    }
    site.damage_log().await?;
    site.until("it is given up", |health| {
        findings(health).contains("does not rebuild the log of log-or again")
    })
    .await?;
    site.env.sleep(seconds(30)).await;
    assert_eq!((site.logs_aside()?, site.repairs().await?.len()), (1, 6));

    site.pause_repairs(None).await?;
    site.healthy().await.map(drop)
}
