//! What all commands of continuous backups share: how a bucket is opened.

use anyhow::{Result, ensure};
use beam_backup::bucket::{Bucket, Credentials, Keys, is_url};
use beam_backup::directory::DirectoryBackup;
use beam_wire::message::log::LogIdentity;
use beam_wire::time::parse_duration;
use std::path::{Path, PathBuf};
use std::time::Duration;

#[derive(clap::Args)]
pub struct BucketArgs {
    /// A file with the key that encrypts a continuous backup; repeat it for several keys
    #[arg(long = "key", env = "BEAM_BACKUP_KEY", value_name = "FILE", value_delimiter = ':')]
    pub keys: Vec<PathBuf>,
    /// Without credentials in the environment, use the identity that the cloud gives this machine
    #[arg(long, env = "BEAM_CLOUD_IDENTITY")]
    cloud_identity: bool,
    /// The log to read, if an earlier release has backed up two clusters at one URL;
    /// `beam backup list` names them
    #[arg(long = "log", id = "chosen_log", value_name = "ID", hide_short_help = true,
          value_parser = |text: &str| u64::from_str_radix(text, 16).map(LogIdentity))]
    log: Option<LogIdentity>,
}

impl BucketArgs {
    pub fn open(&self, url: &str) -> Result<Bucket> {
        let credentials =
            if self.cloud_identity { Credentials::CloudIdentity } else { Credentials::Environment };
        Ok(Bucket::open(url, credentials, Keys::read(&self.keys)?)?.of_log(self.log))
    }

    /// As [`BucketArgs::open`], for a command that adds or deletes objects.
    pub fn open_to_change(&self, url: &str) -> Result<Bucket> {
        ensure!(
            self.log.is_none(),
            "a backup of two databases can only be read: omit --log, and use a new URL"
        );
        self.open(url)
    }
}

/// Whether an argument is a URL, or a directory that has a continuous backup.
pub fn is_continuous(target: &Path) -> bool {
    target.to_str().is_some_and(is_url)
        || ["epochs", "owner", "bases"].iter().any(|folder| target.join(folder).is_dir())
}

/// The path of the directory backup that a `file:` URL names; none for any other target.
pub fn directory_backup_at(target: &Path) -> Option<PathBuf> {
    let url = target.to_str().filter(|text| is_url(text))?;
    let path = Bucket::url_of(url).ok()?;
    DirectoryBackup::is_at(&path).then(|| path.into())
}

/// Parses the time between two looks into a bucket.
pub fn parse_pace(text: &str) -> Result<Duration> {
    let pace = parse_duration(text)?;
    ensure!(
        (Duration::from_millis(100)..=Duration::from_secs(3600)).contains(&pace),
        "choose from 100ms to 1h"
    );
    Ok(pace)
}
