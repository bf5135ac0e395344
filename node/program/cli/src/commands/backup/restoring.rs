//! What all backup commands share: their arguments, and how a data directory is created completely
//! or not at all.

use crate::client::connection::Connection;
use crate::options::report::Report;
use anyhow::{Context, Result, ensure};
use beam_disk::private;
use beam_wire::Name;
use std::fs;
use std::path::{Path, PathBuf};

#[derive(clap::Args)]
pub struct BackupArgs {
    /// The directory of the backup; created if it does not exist
    pub directory: PathBuf,
    #[command(flatten)]
    pub report: Report,
    #[command(flatten)]
    pub connection: Connection,
}

#[derive(clap::Args)]
pub struct VerifyArgs {
    /// The directory of the backup
    pub directory: PathBuf,
    #[command(flatten)]
    pub report: Report,
}

#[derive(clap::Args)]
pub struct RestoreArgs {
    /// The directory of the backup
    pub directory: PathBuf,
    /// The last entry to restore; by default all
    #[arg(long, value_name = "INDEX")]
    pub to: Option<u64>,
    /// The topology file of the restored cluster
    #[arg(long, env = "BEAM_TOPOLOGY", default_value = "topology.toml", value_name = "FILE")]
    pub topology: PathBuf,
    /// The node to create data for
    #[arg(long = "name", alias = "node", value_name = "NAME")]
    pub node: Name,
    /// The data directory of that node
    #[arg(long, value_name = "DIR")]
    pub data: PathBuf,
    #[command(flatten)]
    pub report: Report,
}

/// A directory below a node's data directory that is being created. It gets its final name once it
/// is complete.
pub struct Restoring {
    data: PathBuf,
    whole: PathBuf,
    /// The path of the directory until it is complete.
    pub unfinished: PathBuf,
}

impl Restoring {
    /// Fails if the directory exists and is not empty.
    pub fn check(data: &Path, name: &str) -> Result<()> {
        let whole = data.join(name);
        let occupied = fs::read_dir(&whole).is_ok_and(|mut entries| entries.next().is_some());
        ensure!(
            !occupied,
            "{} is not empty: choose another data directory, or move it away",
            whole.display()
        );
        Ok(())
    }

    /// Fails if the directory exists and is not empty.
    pub fn begin(data: &Path, name: &str) -> Result<Restoring> {
        Restoring::check(data, name)?;
        let (whole, unfinished) = (data.join(name), data.join(format!("{name}.restoring")));
        private::create_directory(data)
            .with_context(|| format!("cannot create {}", data.display()))?;
        // Left by an attempt that failed.
        if unfinished.exists() {
            fs::remove_dir_all(&unfinished)
                .with_context(|| format!("cannot remove {}", unfinished.display()))?;
        }
        Ok(Restoring { data: data.to_owned(), whole, unfinished })
    }

    /// Gives the complete directory its final name, durably. Returns its path.
    pub fn end(self) -> Result<PathBuf> {
        let Restoring { data, whole, unfinished } = self;
        if whole.exists() {
            fs::remove_dir(&whole)
                .with_context(|| format!("cannot replace {}", whole.display()))?;
        }
        fs::rename(&unfinished, &whole)
            .with_context(|| format!("cannot rename {}", whole.display()))?;
        fs::File::open(data).and_then(|data| data.sync_all())?;
        Ok(whole)
    }
}
