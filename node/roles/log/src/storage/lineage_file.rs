//! The file `lineage`: which log this directory has, and whether it continues a version that only
//! views had.

use super::error::StoreError;
use super::marker_file::MarkerFile;
use beam_disk::Disk;
use beam_wire::message::log::Lineage;

const FILE: MarkerFile = MarkerFile {
    name: "lineage",
    temporary_name: "lineage.new",
    format: 1,
    if_damaged: ". If you remove the file, the node learns its content from the other log nodes",
};

/// Reads the lineage, or returns none if the node has not learned it yet.
pub fn read(disk: &dyn Disk) -> Result<Option<Lineage>, StoreError> {
    FILE.read(disk)
}

/// Replaces the lineage. It is durable on return (on a simulated disk, once [`Disk::settled`]
/// returns).
pub fn write(disk: &dyn Disk, lineage: &Lineage) -> Result<(), StoreError> {
    FILE.write(disk, lineage)
}

/// Removes the file, if there is one.
pub fn remove(disk: &dyn Disk) -> Result<(), StoreError> {
    if disk.list()?.iter().any(|name| name == FILE.name) { FILE.remove(disk) } else { Ok(()) }
}
