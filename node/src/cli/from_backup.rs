//! `beam node --restore-from` and `--follow`: their arguments, and whether a data directory fits them.
//!
//! The file `backup.json` in the data directory says what the node was first started with. So the flags may stay in a unit file, and a
//! directory with other data is refused, instead of being taken for a restored one.

use super::bucket::BucketArgs;
use super::logging::note;
use crate::node::{BackupUse, FromBackup};
use anyhow::{Context, Result, bail, ensure};
use beam_backup::bucket::Bucket;
use beam_backup::continuous::catalog::{Catalog, Goal};
use beam_backup::continuous::standby::Limit;
use beam_disk::private;
use beam_wire::env::Env;
use beam_wire::time::{When, parse_duration};
use beam_wire::{Name, Timestamp};
use serde::{Deserialize, Serialize};
use std::fs;
use std::path::Path;
use std::time::Duration;

const FILE: &str = "backup.json";

#[derive(clap::Args)]
#[command(group(clap::ArgGroup::new("backup").args(["restore_from", "follow"])))]
pub struct FromBackupArgs {
    /// Restore the node from a continuous backup if it has no data, or promote a standby; give this to all nodes
    #[arg(long, env = "BEAM_RESTORE_FROM", value_name = "URL")]
    restore_from: Option<String>,
    /// Be a standby: answer queries from a continuous backup, and refuse writes
    #[arg(long, env = "BEAM_FOLLOW", value_name = "URL")]
    follow: Option<String>,
    /// The time or version to restore or to follow to, such as 2026-12-26T14:05Z, -10m or 1.4711; by default the newest
    #[arg(long, alias = "until", env = "BEAM_RESTORE_TO", value_name = "TIME", requires = "backup", allow_hyphen_values = true,
          value_parser = |text: &str| text.parse::<When>().map(|when| (text.to_owned(), when)))]
    to: Option<(String, When)>,
    /// Keep a standby this far behind, such as 1h
    #[arg(long, env = "BEAM_DELAY", value_name = "DURATION", requires = "follow", conflicts_with_all = ["to", "restore_from"],
          value_parser = parse_duration)]
    delay: Option<Duration>,
    #[command(flatten)]
    bucket: BucketArgs,
}

/// The content of [`FILE`].
#[derive(Serialize, Deserialize)]
struct Origin {
    url: String,
    /// `--to` as it was given. A time such as -10m is resolved only once.
    to: Option<String>,
    goal: Goal,
    is_standby: bool,
    was_standby: bool,
}

impl FromBackupArgs {
    /// What the node does with a backup; none without the flags. On the first start, it checks that the backup has the goal.
    pub async fn prepare(&self, env: &Env, cluster: &Name, data: &Path) -> Result<Option<FromBackup>> {
        let Some(url) = self.restore_from.as_ref().or(self.follow.as_ref()) else { return Ok(None) };
        let (bucket, is_standby) = (self.bucket.open(url)?, self.follow.is_some());
        let (url, to) = (bucket.url().to_owned(), self.to.clone().map(|(text, _)| text));
        let path = data.join(FILE);
        let origin = match read(&path)? {
            Some(origin) if (&origin.url, &origin.to, origin.is_standby) == (&url, &to, is_standby) => origin,
            found => {
                let was_standby = found.as_ref().is_some_and(|origin| origin.is_standby);
                ensure!(was_standby || !has_data(data), "{}", occupied(data, found.as_ref()));
                let (goal, catalog) = (self.goal(env), Catalog::of_backup(env, &bucket, Some(cluster)).await?);
                self.check_goal(env, &bucket, &catalog, goal).await?;
                let origin = Origin { url, to, goal, is_standby, was_standby };
                let written = private::create_directory(data)
                    .and_then(|()| private::write(&path, &serde_json::to_vec_pretty(&origin)?));
                written.with_context(|| format!("cannot write {}", path.display()))?;
                origin
            }
        };
        let usage = match origin {
            Origin { is_standby: true, goal, .. } => {
                BackupUse::Follow(self.delay.map_or(Limit::Until(goal), Limit::Delay))
            }
            Origin { was_standby: true, goal, .. } => BackupUse::Promote(goal),
            Origin { goal, .. } => BackupUse::Restore(goal),
        };
        Ok(Some(FromBackup { bucket, usage }))
    }

    /// Says what the node will get from the backup. A standby may wait for that.
    async fn check_goal(&self, env: &Env, bucket: &Bucket, catalog: &Catalog, goal: Goal) -> Result<()> {
        let (url, now, is_standby) = (bucket.url(), Timestamp::from_unix(env.unix_time()), self.follow.is_some());
        match (goal, catalog.check_newest()) {
            (Goal::Time(time), _) => {
                ensure!(
                    is_standby || time <= now,
                    "--to {time} is in the future: leave it out to restore the newest version"
                )
            }
            (Goal::Latest, Err(gap)) => note(format_args!("beam: warning: {gap}")),
            _ => {}
        }
        if is_standby && goal == Goal::Latest {
            let first = self.delay.map_or(goal, |delay| Goal::Time(now.before(delay)));
            if let Err(error) = catalog.find(env, bucket, first).await {
                note(format_args!("beam: this standby answers nothing until the backup is old enough: {error}"));
            }
            return Ok(());
        }
        let point = catalog.find(env, bucket, goal).await?;
        let newest = point.run.time().filter(|_| point.index == point.run.last());
        let time = newest.map(|time| format!(", whose last write is of {time}")).unwrap_or_default();
        note(format_args!("beam: {url} has version {}{time}", point.version()));
        Ok(())
    }

    fn goal(&self, env: &Env) -> Goal {
        let Some((_, when)) = &self.to else { return Goal::Latest };
        match (*when, when.time(Timestamp::from_unix(env.unix_time()))) {
            (_, Some(time)) => Goal::Time(time),
            (When::Index(epoch, index), _) => Goal::Index(epoch, index),
            _ => Goal::Latest,
        }
    }
}

fn read(path: &Path) -> Result<Option<Origin>> {
    let Some(bytes) = private::read(path).with_context(|| format!("cannot read {}", path.display()))? else {
        return Ok(None);
    };
    match serde_json::from_slice(&bytes) {
        Ok(origin) => Ok(Some(origin)),
        Err(error) => {
            bail!("{} is damaged ({error}): start the node without a backup, or in an empty directory", path.display())
        }
    }
}

fn has_data(data: &Path) -> bool {
    ["log", "view"].iter().any(|role| fs::read_dir(data.join(role)).is_ok_and(|mut files| files.next().is_some()))
}

fn occupied(data: &Path, origin: Option<&Origin>) -> String {
    let what = match origin {
        Some(Origin { url, to: Some(to), .. }) => format!("has a restore from {url} to {to}"),
        Some(Origin { url, .. }) => format!("has a restore from {url}"),
        None => "has data".to_owned(),
    };
    format!(
        "{} {what}, and nothing is restored over data: move that directory away, or start in an empty one",
        data.display()
    )
}
