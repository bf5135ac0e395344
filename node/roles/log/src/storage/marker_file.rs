//! Small files beside the log that hold one value: complete and durable, or absent.
//!
//! ```text
//!  0        1          9
//!  +--------+----------+------------------+
//!  | format | checksum | postcard value   |
//!  +--------+----------+------------------+
//! ```
//!
//! The checksum is the first 8 bytes of BLAKE3 of the value. Any later format keeps this header,
//! and hashes its format byte before the value. Only a file with such a checksum is that of a newer
//! release: all others with an unknown format byte are damaged.

use super::error::StoreError;
use super::reserve_file::drawing_on_reserve;
use beam_disk::Disk;
use beam_wire::codec;
use serde::{Serialize, de::DeserializeOwned};

/// The size of the header: the format byte, then the checksum.
const HEADER_BYTES: usize = 9;

pub struct MarkerFile {
    pub name: &'static str,
    /// The name of the file until it is durable.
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
        let corrupt = |why: String| StoreError::Corrupt {
            file: self.name.into(),
            why: format!("{why}{}", self.if_damaged),
        };
        let file = disk.open(self.name)?;
        let mut bytes = vec![0; file.len()? as usize];
        file.read(0, &mut bytes)?;
        file.close()?;
        let Some((header, value)) = bytes.split_at_checked(HEADER_BYTES) else {
            return Err(corrupt("its header is incomplete".into()));
        };
        let format = header[0];
        let stored_checksum = &header[1..];
        if format > self.format && stored_checksum == checksum(&[&[format], value].concat()) {
            return Err(StoreError::UnknownFormat {
                file: self.name.into(),
                found: format.into(),
                known: self.format.into(),
            });
        }
        if format != self.format {
            return Err(corrupt("its format byte is damaged".into()));
        }
        if stored_checksum != checksum(value) {
            return Err(corrupt("checksum mismatch".into()));
        }
        codec::decode(value).map(Some).map_err(|e| corrupt(e.to_string()))
    }

    /// Replaces the value. It is durable on return (on a simulated disk, once [`Disk::settled`]
    /// returns).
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
        Ok(disk.replace(self.temporary_name, self.name)?)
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

    const FILE: MarkerFile =
        MarkerFile { name: "marker", temporary_name: "marker.new", format: 1, if_damaged: "" };

    #[test]
    fn no_damage_passes_for_a_newer_format() {
        let folder = tempfile::tempdir().unwrap();
        let (disk, path) = (Directory::open(folder.path()).unwrap(), folder.path().join(FILE.name));
        FILE.write(&disk, &7u64).unwrap();
        let intact = std::fs::read(&path).unwrap();
        let read = |bytes: &[u8]| {
            std::fs::write(&path, bytes).unwrap();
            FILE.read::<u64>(&disk)
        };
        let flipped = |bits: &[usize]| {
            let mut bytes = intact.clone();
            bits.iter().for_each(|bit| bytes[bit / 8] ^= 1 << (bit % 8));
            bytes
        };
        let bits = intact.len() * 8;
        let one_bit = (0..bits).map(|bit| flipped(&[bit]));
        let format_and_another = (8..bits).map(|bit| flipped(&[1, bit]));
        let blank = [0, 0xff].map(|byte| vec![byte; intact.len()]);
        for damaged in one_bit.chain(format_and_another).chain(blank) {
            assert!(matches!(read(&damaged), Err(StoreError::Corrupt { .. })), "{damaged:?}");
        }
        let newer = [&[2][..], &checksum(&[2, 7]), &[7]].concat();
        assert!(matches!(read(&newer), Err(StoreError::UnknownFormat { found: 2, .. })));
    }
}
