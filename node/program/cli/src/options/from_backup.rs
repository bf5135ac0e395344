//! `beam node --restore-from` and `--follow`: their arguments, and whether a data directory fits
//! them.
//!
//! The file `backup.json` in the data directory says what the node was first started with. So the
//! flags may stay in a unit file, and a directory with other data is refused, instead of being
//! taken for a restored one.

use crate::commands::backup::bucket::{BucketArgs, parse_pace};
use crate::output::logging::note;
use anyhow::{Context, Result, bail, ensure};
use beam_backup::bucket::Bucket;
use beam_backup::continuous::catalog::{Catalog, Goal};
use beam_backup::continuous::standby::Limit;
use beam_backup::directory::DirectoryBackup;
use beam_backup::restore::{Backup, Consent};
use beam_disk::{Directory, private};
use beam_log::recovery::restore::Stage;
use beam_server::node::{BackupUse, FromBackup, RestoreKind, RestoreRequest};
use beam_store::StoreOptions;
use beam_view::restore::were_changed;
use beam_wire::env::Env;
use beam_wire::time::{When, parse_duration};
use beam_wire::topology::{Node, Topology};
use beam_wire::{Epoch, LogIndex, Name, Timestamp};
use serde::{Deserialize, Serialize};
use std::fs;
use std::path::Path;
use std::time::Duration;

const FILE: &str = "backup.json";

#[derive(clap::Args)]
#[command(group(clap::ArgGroup::new("backup").args(["restore_from", "follow"])))]
pub struct FromBackupArgs {
    /// Restore the node from a backup if it has no data, or promote a standby; give this to all
    /// nodes
    #[arg(long, env = "BEAM_RESTORE_FROM", value_name = "URL")]
    restore_from: Option<String>,
    /// Restore a test copy with a new identity, which can never write to that backup, instead of
    /// the successor
    #[arg(long, env = "BEAM_RESTORE_COPY", requires = "restore_from", conflicts_with = "follow",
          value_parser = clap::builder::BoolishValueParser::new())]
    copy: bool,
    /// Agree that --to gives up the writes of this newer epoch; the refusal of such a restore names
    /// the epoch
    #[arg(
        long,
        env = "BEAM_DISCARD_EPOCH",
        value_name = "EPOCH",
        requires = "restore_from",
        conflicts_with = "follow"
    )]
    discard_epoch: Option<u64>,
    /// Be a standby: answer queries from a continuous backup, and refuse writes
    #[arg(long, env = "BEAM_FOLLOW", value_name = "URL")]
    follow: Option<String>,
    /// The time or version to restore or to follow to, such as 2026-12-26T14:05Z, -10m or 1.4711;
    /// by default the newest
    #[arg(
        long,
        env = "BEAM_RESTORE_TO",
        value_name = "TIME",
        requires = "backup",
        allow_hyphen_values = true,
        value_parser = |text: &str| text.parse::<When>().map(|when| (text.to_owned(), when))
    )]
    to: Option<(String, When)>,
    /// Keep a standby this far behind, such as 1h
    #[arg(
        long,
        env = "BEAM_DELAY",
        value_name = "DURATION",
        requires = "follow",
        conflicts_with_all = ["to", "restore_from"],
        value_parser = parse_duration
    )]
    delay: Option<Duration>,
    /// How often a standby looks for new writes while the backup changes; by default 500ms
    #[arg(
        long,
        env = "BEAM_POLL_EVERY",
        value_name = "DURATION",
        requires = "follow",
        value_parser = parse_pace
    )]
    poll_every: Option<Duration>,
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
    #[serde(default)]
    is_copy: bool,
}

impl Origin {
    fn has_flags_of(&self, other: &Origin) -> bool {
        self.url == other.url
            && self.to == other.to
            && self.is_standby == other.is_standby
            && self.is_copy == other.is_copy
    }
}

impl FromBackupArgs {
    /// Refuses a restore that a new single node could not make, and changes nothing. Returns the
    /// name of the cluster in the backup; none without the flags.
    pub async fn check_for_new_node(&self, env: &Env) -> Result<Option<Name>> {
        let Some(bucket) = self.open()? else { return Ok(None) };
        let backup = Backup::open(env, &bucket, None).await?;

        if let Some(request) = self.usage(&self.origin(env, &bucket, None)).request() {
            refuse_future(env, request.goal)?;
            request.plan(&backup).await?;
        }
        Ok(backup.cluster().cloned())
    }

    /// What a node does with a backup; none without the flags.
    pub async fn prepare(
        &self,
        env: &Env,
        topology: &Topology,
        node: &Node,
        data: &Path,
    ) -> Result<Option<FromBackup>> {
        let Some(bucket) = self.open()? else { return Ok(None) };
        let path = data.join(FILE);
        let found = read(&path)?;
        let origin = self.origin(env, &bucket, found.as_ref());
        let is_available = match &found {
            Some(found) if found.has_flags_of(&origin) => {
                return Ok(Some(FromBackup { bucket, usage: self.usage(found) }));
            }
            Some(found) if found.is_standby && !self.copy => true,
            Some(_) => !has_data(&topology.cluster, node, data)?,
            None => !has_files(&data.join("log")) && !has_files(&data.join("view")),
        };
        ensure!(is_available, "{}", occupied(data, found.as_ref()));

        let usage = self.usage(&origin);
        match usage.request() {
            Some(request) => check_restore(env, &bucket, topology, request).await?,
            None => self.check_standby(env, &bucket, &topology.cluster, origin.goal).await?,
        }

        let content = serde_json::to_vec_pretty(&origin)?;
        let written =
            private::create_directory(data).and_then(|()| private::write(&path, &content));
        written.with_context(|| format!("cannot write {}", path.display()))?;
        Ok(Some(FromBackup { bucket, usage }))
    }

    fn open(&self) -> Result<Option<Bucket>> {
        let Some(url) = self.restore_from.as_ref().or(self.follow.as_ref()) else {
            return Ok(None);
        };
        let mut bucket = self.bucket.open(url)?;
        if let Some(pace) = self.poll_every {
            bucket = bucket.polled_every(pace);
        }
        ensure!(
            self.follow.is_none() || !DirectoryBackup::is_at(bucket.url()),
            "a standby needs a continuous backup, and {url} is a directory backup. To read it, \
             start with --restore-from {url} --copy"
        );
        Ok(Some(bucket))
    }

    fn origin(&self, env: &Env, bucket: &Bucket, earlier: Option<&Origin>) -> Origin {
        Origin {
            url: bucket.url().to_owned(),
            to: self.to.clone().map(|(text, _)| text),
            goal: self.goal(env),
            is_standby: self.follow.is_some(),
            was_standby: earlier.is_some_and(|earlier| earlier.is_standby),
            is_copy: self.copy,
        }
    }

    fn usage(&self, origin: &Origin) -> BackupUse {
        let goal = origin.goal;
        if origin.is_standby {
            return BackupUse::Follow(self.delay.map_or(Limit::Until(goal), Limit::Delay));
        }
        if origin.is_copy {
            return BackupUse::Copy(goal);
        }

        let kind = if origin.was_standby { RestoreKind::Promotion } else { RestoreKind::Successor };
        let is_relative = matches!(self.to, Some((_, When::Ago(_))));
        let consent = Consent::Flags { discard_epoch: self.discard_epoch.map(Epoch), is_relative };
        BackupUse::Requested(RestoreRequest { kind, goal, consent })
    }

    /// Says what a new standby will get from the backup. Without --to, it may wait for that.
    async fn check_standby(
        &self,
        env: &Env,
        bucket: &Bucket,
        cluster: &Name,
        goal: Goal,
    ) -> Result<()> {
        let catalog = Catalog::of_backup(env, bucket, Some(cluster)).await?;
        if goal != Goal::Latest {
            let point = catalog.find(env, bucket, goal).await?;
            note(format_args!("beam: {} has version {}", bucket.url(), point.version()));
            return Ok(());
        }

        if let Err(gap) = catalog.check_newest() {
            note(format_args!("beam: warning: {gap}"));
        }
        let now = Timestamp::from_unix(env.unix_time());
        let first = self.delay.map_or(goal, |delay| Goal::Time(now.before(delay)));
        if let Err(error) = catalog.find(env, bucket, first).await {
            note(format_args!(
                "beam: this standby answers nothing until the backup is old enough: {error}"
            ));
        }
        Ok(())
    }

    fn goal(&self, env: &Env) -> Goal {
        self.to.as_ref().map_or(Goal::Latest, |(_, when)| {
            Goal::of(*when, Timestamp::from_unix(env.unix_time()))
        })
    }
}

/// Refuses a restore before the directory is changed, if it is certain that the node needs the
/// backup. An empty node of a larger cluster may only have lost its disk, so it starts, and asks
/// its peers first.
async fn check_restore(
    env: &Env,
    bucket: &Bucket,
    topology: &Topology,
    request: RestoreRequest,
) -> Result<()> {
    refuse_future(env, request.goal)?;
    if topology.single_node().is_some() || request.kind == RestoreKind::Promotion {
        request.plan(&Backup::open(env, bucket, Some(&topology.cluster)).await?).await?;
    }
    Ok(())
}

fn refuse_future(env: &Env, goal: Goal) -> Result<()> {
    if let Goal::Time(time) = goal {
        let now = Timestamp::from_unix(env.unix_time());
        ensure!(
            time <= now,
            "--to {time} is in the future: leave it out to restore the newest version"
        );
    }
    Ok(())
}

fn read(path: &Path) -> Result<Option<Origin>> {
    let Some(bytes) =
        private::read(path).with_context(|| format!("cannot read {}", path.display()))?
    else {
        return Ok(None);
    };
    match serde_json::from_slice(&bytes) {
        Ok(origin) => Ok(Some(origin)),
        Err(error) => {
            bail!(
                "{} is damaged ({error}): start the node without a backup, or in an empty \
                 directory",
                path.display()
            )
        }
    }
}

fn has_files(directory: &Path) -> bool {
    fs::read_dir(directory).is_ok_and(|mut files| files.next().is_some())
}

/// Whether a node has got any data. A restore that was refused leaves an empty log and an empty
/// view behind.
fn has_data(cluster: &Name, node: &Node, data: &Path) -> Result<bool> {
    let log = data.join("log");
    if has_files(&log) && Stage::has_log(&Directory::open(&log)?)? {
        return Ok(true);
    }

    let view = data.join("view");
    if !has_files(&view) {
        return Ok(false);
    }
    if were_changed(&view)? {
        return Ok(true);
    }
    let mut serves = node.serves.clone();
    serves.sort_unstable();
    Ok(!serves.is_empty()
        && beam_migrate::open(&view, cluster, &serves, &StoreOptions::default())?
            .progress()
            .applied
            > LogIndex(0))
}

fn occupied(data: &Path, origin: Option<&Origin>) -> String {
    let what = match origin {
        Some(Origin { url, is_standby: true, .. }) => format!("has a standby of {url}"),
        Some(Origin { url, to, is_copy, .. }) => {
            let kind = if *is_copy { "copy" } else { "restore" };
            let to = to.as_ref().map(|to| format!(" to {to}")).unwrap_or_default();
            format!("has a {kind} from {url}{to}")
        }
        None => "has data".to_owned(),
    };
    format!(
        "{} {what}, and nothing is restored over data: move that directory away, or start in an \
         empty one. To run the database that is there, start without --restore-from",
        data.display()
    )
}
