//! Rebuilds the log of a node that has lost data: its files are archived or deleted, and the node
//! rejoins as a new member with an empty log, which the others fill. It never votes again under its
//! old Raft id, since it may have lost votes, too.

use super::pending_order;
use crate::storage::error::StoreError;
use crate::storage::files::journal::{JOURNAL, NEW_JOURNAL};
use crate::storage::files::metadata::{METADATA, MetadataFile, NEW_METADATA};
use crate::storage::files::open::has_log;
use crate::storage::files::segment::is_segment_name;
use crate::storage::rejoin_marker;
use crate::storage::rejoin_marker::{FormerIdentity, RejoinMarker};
use beam_disk::Disk;

/// The result of a rebuild.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Rebuilt {
    /// The node's identity in the old log.
    pub former: FormerIdentity,
    /// The new names of the old files; none if they were deleted.
    pub archived: Vec<String>,
    /// The size of the old files.
    pub bytes: u64,
}

/// Archives or deletes the log's files, and leaves the marker that the node has to rejoin. After a
/// crash no log opens in the directory until this function has run again, which the node does when
/// it starts. A pending order of a recovery is withdrawn.
pub fn rebuild(disk: &dyn Disk, delete: bool) -> Result<Rebuilt, StoreError> {
    let names = disk.list()?;
    if names.iter().any(|name| name == pending_order::PENDING) {
        pending_order::remove(disk)?;
    }
    let files: Vec<String> = names.into_iter().filter(|name| is_log_file(name)).collect();
    let former = match rejoin_marker::read(disk) {
        Ok(Some(RejoinMarker::RemovingOldLog(former))) => former,
        // The node has not started since the last rebuild.
        Ok(Some(RejoinMarker::Rejoin(former))) if files.is_empty() => former,
        Ok(None) if files.is_empty() => return Err(StoreError::NoLog),
        Ok(Some(RejoinMarker::Rejoin(_)) | None) | Err(StoreError::Corrupt { .. }) => {
            read_identity(disk)?
        }
        Err(e) => return Err(e),
    };
    rejoin_marker::write(disk, &RejoinMarker::RemovingOldLog(former.clone()))?;
    let prefix = unused_prefix(disk)?;
    let mut archived = Vec::new();
    let mut bytes = 0;
    for file in files {
        if delete {
            disk.remove(&file)?;
            continue;
        }
        bytes += disk.len(&file)?;
        let name = format!("{prefix}{file}");
        disk.rename(&file, &name)?;
        archived.push(name);
    }
    disk.sync_dir()?;
    rejoin_marker::write(disk, &RejoinMarker::Rejoin(former.clone()))?;
    Ok(Rebuilt { former, archived, bytes })
}

fn is_log_file(name: &str) -> bool {
    [METADATA, NEW_METADATA, JOURNAL, NEW_JOURNAL].contains(&name) || is_segment_name(name)
}

/// The node's identity according to the metadata file; unknown if that is damaged or missing.
fn read_identity(disk: &dyn Disk) -> Result<FormerIdentity, StoreError> {
    if !has_log(disk)? {
        return Ok(FormerIdentity::default());
    }
    match MetadataFile::open(disk) {
        Ok((file, metadata)) => {
            file.close()?;
            Ok(FormerIdentity { raft_id: Some(metadata.raft_id), cluster: Some(metadata.cluster) })
        }
        Err(StoreError::Corrupt { .. } | StoreError::Database { .. }) => {
            Ok(FormerIdentity::default())
        }
        Err(e) => Err(e),
    }
}

/// The first `aside-rebuilt-N-` that no file name begins with.
pub(super) fn unused_prefix(disk: &dyn Disk) -> Result<String, StoreError> {
    let names = disk.list()?;
    let prefixes = (1u64..).map(|n| format!("aside-rebuilt-{n}-"));
    let mut unused =
        prefixes.filter(|prefix| !names.iter().any(|name| name.starts_with(prefix.as_str())));
    Ok(unused.next().expect("there are more numbers than files"))
}
