//! The file `standby`, which a standby keeps in place of a log. A restore or a recovery replaces it
//! by a log.

use super::error::StoreError;
use super::marker_file::MarkerFile;
use beam_disk::Disk;
use serde::Serialize;
use serde::de::DeserializeOwned;

const FILE: MarkerFile =
    MarkerFile { name: "standby", temporary_name: "standby.new", format: 1, if_damaged: "" };

/// Reads the value; none if the file is absent.
pub fn read<T: DeserializeOwned>(disk: &dyn Disk) -> Result<Option<T>, StoreError> {
    FILE.read(disk)
}

/// Replaces the value durably.
pub fn write(disk: &dyn Disk, value: &impl Serialize) -> Result<(), StoreError> {
    FILE.write(disk, value)
}

/// Whether a name is that of this file.
pub(crate) fn has_name(name: &str) -> bool {
    [FILE.name, FILE.temporary_name].contains(&name)
}
