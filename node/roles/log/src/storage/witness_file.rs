//! The file `witness`: what the other members of the log are known to have had on their disks.

use super::error::StoreError;
use super::marker_file::MarkerFile;
use beam_disk::Disk;
use beam_wire::message::log::Promised;
use std::collections::BTreeMap;

const FILE: MarkerFile =
    MarkerFile { name: "witness", temporary_name: "witness.new", format: 1, if_damaged: "" };

/// The highest vote and committed index that each other member is known to have had, by its Raft
/// id.
pub type Remembered = BTreeMap<u64, Promised>;

/// Reads the file. Nothing is remembered if it is absent.
pub fn read(disk: &dyn Disk) -> Result<Remembered, StoreError> {
    Ok(FILE.read(disk)?.unwrap_or_default())
}

/// Replaces the file. It is durable on return.
pub fn write(disk: &dyn Disk, remembered: &Remembered) -> Result<(), StoreError> {
    FILE.write(disk, remembered)
}

#[cfg(test)]
mod tests {
    use super::*;
    use beam_disk::Directory;
    use beam_wire::ids::LogIndex;

    /// These bytes are on disks. A change needs a new format number.
    #[test]
    fn the_encoding_is_stable() {
        let directory = tempfile::tempdir().unwrap();
        let disk = Directory::open(directory.path()).unwrap();
        assert_eq!(read(&disk).unwrap(), Remembered::new());
        // A crash has left this behind.
        std::fs::write(directory.path().join(FILE.temporary_name), [7; 100]).unwrap();
        let remembered = Remembered::from([(
            300,
            Promised { vote: Some((4, 9)), committed: Some(LogIndex(5)) },
        )]);
        write(&disk, &remembered).unwrap();
        let bytes = std::fs::read(directory.path().join(FILE.name)).unwrap();
        assert_eq!((bytes[0], &bytes[9..]), (1, &[1, 0xac, 2, 1, 4, 9, 1, 5][..]));
        assert_eq!(read(&disk).unwrap(), remembered);
    }
}
