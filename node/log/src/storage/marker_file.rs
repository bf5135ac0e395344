//! Small files beside the log that hold one value: complete and durable, or absent.
//!
//! ```text
//!  0        1          9
//!  +--------+----------+------------------+
//!  | format | checksum | postcard value   |
//!  +--------+----------+------------------+
//! ```
//!
//! The checksum is the first 8 bytes of BLAKE3 of the value. That of any later format must also cover the format byte. So if the
//! checksum of the value alone is right, another format byte is damage.

use super::error::StoreError;
use super::reserve_file::drawing_on_reserve;
use beam_disk::Disk;
use beam_wire::codec;
use redb::StorageBackend;
use serde::{Serialize, de::DeserializeOwned};

/// Format byte, then checksum.
const HEADER_BYTES: usize = 9;

pub struct MarkerFile {
    pub name: &'static str,
    /// Its name until it is durable.
    pub temporary_name: &'static str,
    /// The format that this version writes, and the only one that it reads.
    pub format: u8,
    /// Added to the error if the file is damaged: how to continue.
    pub if_damaged: &'static str,
}

impl MarkerFile {
    /// Reads the value. None if the file is absent.
    pub fn read<T: DeserializeOwned>(&self, disk: &dyn Disk) -> Result<Option<T>, StoreError> {
        if !disk.list()?.iter().any(|name| name == self.name) {
            return Ok(None);
        }
        let corrupt =
            |why: String| StoreError::Corrupt { file: self.name.into(), why: format!("{why}{}", self.if_damaged) };
        let file = disk.open(self.name)?;
        let mut bytes = vec![0; file.len()? as usize];
        file.read(0, &mut bytes)?;
        file.close()?;
        let Some((header, value)) = bytes.split_at_checked(HEADER_BYTES) else {
            return Err(corrupt("its header is incomplete".into()));
        };
        match (header[0] == self.format, header[1..] == checksum(value)) {
            (true, true) => codec::decode(value).map(Some).map_err(|e| corrupt(e.to_string())),
            (true, false) => Err(corrupt("checksum mismatch".into())),
            (false, true) => Err(corrupt("its format byte is damaged".into())),
            (false, false) => {
                let (file, found) = (self.name.into(), header[0].into());
                Err(StoreError::UnknownFormat { file, found, known: self.format.into() })
            }
        }
    }

    /// Replaces the value. It is durable on return (on a simulated disk, once [`Disk::settled`] returns).
    pub fn write<T: Serialize>(&self, disk: &dyn Disk, value: &T) -> Result<(), StoreError> {
        let value = codec::encode(value);
        let bytes = [&[self.format][..], &checksum(&value), &value].concat();
        drawing_on_reserve(disk, || self.replace(disk, &bytes))
    }

    fn replace(&self, disk: &dyn Disk, bytes: &[u8]) -> Result<(), StoreError> {
        let file = disk.create(self.temporary_name)?;
        file.set_len(bytes.len() as u64)?;
        file.write(0, bytes)?;
        file.sync_data()?;
        file.close()?;
        disk.rename(self.temporary_name, self.name)?;
        Ok(disk.sync_dir()?)
    }

    pub fn remove(&self, disk: &dyn Disk) -> Result<(), StoreError> {
        disk.remove(self.name)?;
        Ok(disk.sync_dir()?)
    }
}

fn checksum(value: &[u8]) -> [u8; 8] {
    blake3::hash(value).as_bytes()[..8].try_into().expect("a hash has 32 bytes")
}

#[cfg(test)]
mod tests {
    use super::*;
    use beam_disk::Directory;

    const FILE: MarkerFile = MarkerFile { name: "marker", temporary_name: "marker.new", format: 1, if_damaged: "" };

    #[test]
    fn no_flipped_bit_passes_for_a_newer_format() {
        let folder = tempfile::tempdir().unwrap();
        let (disk, path) = (Directory::open(folder.path()).unwrap(), folder.path().join(FILE.name));
        FILE.write(&disk, &7u64).unwrap();
        let intact = std::fs::read(&path).unwrap();
        let read_with = |flips: &[usize]| {
            let mut bytes = intact.clone();
            flips.iter().for_each(|bit| bytes[bit / 8] ^= 1 << (bit % 8));
            std::fs::write(&path, bytes).unwrap();
            FILE.read::<u64>(&disk)
        };
        for bit in 0..intact.len() * 8 {
            assert!(matches!(read_with(&[bit]), Err(StoreError::Corrupt { .. })), "bit {bit}");
        }
        assert!(matches!(read_with(&[1, 8]), Err(StoreError::UnknownFormat { found: 3, .. })));
    }
}
