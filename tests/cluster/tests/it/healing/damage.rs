//! A log node with damaged files rebuilds itself.

use super::{HealingCluster, two_and_a_witness};
use anyhow::Result;
use beam_disk::Disk;
use beam_disk::sim::Loss;
use beam_tests::{findings, seconds, simulate};
use beam_wire::env::sim::SimWorld;

impl HealingCluster {
    /// Restarts `log-or` after a bit of its file `lineage` has flipped.
    async fn damage_log(&mut self) -> Result<()> {
        self.cluster.kill_node("log-or", Loss::Nothing).await;
        self.cluster.log_disk("log-or").flip("lineage", 3, 1)?;
        self.cluster.start_node("log-or").await
    }

    /// How many logs `log-or` has set aside.
    fn logs_aside(&self) -> Result<usize> {
        let files = self.cluster.log_disk("log-or").list()?;
        Ok(files
            .iter()
            .filter(|file| file.starts_with("aside-rebuilt-") && file.ends_with("-meta"))
            .count())
    }
}

#[test]
fn a_damaged_voter_waits_for_a_majority_and_for_the_end_of_a_pause() {
    simulate(9, waiting);
}

async fn waiting(world: SimWorld) -> Result<()> {
    let mut story = HealingCluster::start(world, two_and_a_witness(&[])).await?;
    story.write(2).await?;
    story.cluster.kill_node("log-ie", Loss::Unsynced).await;
    story.damage_log().await?;
    story.env.sleep(seconds(30)).await;
    assert_eq!(story.logs_aside()?, 0, "its log may be needed for a recovery");

    // Without a majority, the pause reaches only this node.
    story.operator.pause_repairs(seconds(3600)).await.ok();
    story.cluster.start_node("log-ie").await?;
    story.env.sleep(seconds(30)).await;
    assert_eq!(story.logs_aside()?, 0, "repairs are paused");

    story.operator.resume_repairs().await?;
    story.healthy().await?;
    let expected = "rebuild the log of log-or: its log is damaged: lineage: checksum mismatch";
    let repairs = story.repairs().await?;
    assert!(
        matches!(&repairs[..], [only] if only.starts_with(expected)) && story.logs_aside()? == 1,
        "{repairs:?}"
    );
    story.cluster.kill_node("log-va", Loss::Unsynced).await;
    story.check_facts(&story.client).await
}

#[test]
fn a_node_that_is_damaged_again_and_again_stays_out() {
    simulate(10, repeating);
}

async fn repeating(world: SimWorld) -> Result<()> {
    let mut story = HealingCluster::start(world, two_and_a_witness(&[])).await?;
    for _ in 0..5 {
        story.damage_log().await?;
        story.healthy().await?;
        story.env.sleep(seconds(3)).await;
    }
    story.damage_log().await?;
    story
        .until("it is given up", |health| {
            findings(health).contains("does not rebuild the log of log-or again")
        })
        .await?;
    story.env.sleep(seconds(30)).await;
    assert_eq!((story.logs_aside()?, story.repairs().await?.len()), (1, 6));

    story.operator.resume_repairs().await?;
    story.healthy().await.map(drop)
}
