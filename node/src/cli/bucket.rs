//! What all commands of continuous backups share: how a bucket is opened.

use anyhow::Result;
use beam_backup::bucket::{Bucket, Credentials, Keys, is_url};
use std::path::{Path, PathBuf};

#[derive(clap::Args)]
pub struct BucketArgs {
    /// A file with the key that encrypts a continuous backup; repeat it for several keys
    #[arg(long = "key", env = "BEAM_BACKUP_KEY", value_name = "FILE", value_delimiter = ':')]
    pub keys: Vec<PathBuf>,
    /// Without credentials in the environment, use the identity that the cloud gives this machine
    #[arg(long, env = "BEAM_CLOUD_IDENTITY")]
    cloud_identity: bool,
}

impl BucketArgs {
    pub fn open(&self, url: &str) -> Result<Bucket> {
        let credentials = if self.cloud_identity { Credentials::CloudIdentity } else { Credentials::Environment };
        Ok(Bucket::open(url, credentials, Keys::read(&self.keys)?)?)
    }
}

/// Whether an argument is a URL, or a directory that has a continuous backup.
pub fn is_continuous(target: &Path) -> bool {
    target.to_str().is_some_and(is_url) || target.join("epochs").is_dir()
}
