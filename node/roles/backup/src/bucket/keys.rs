//! The keys that encrypt a backup. A key file has 32 random bytes as 64 hexadecimal digits.

use super::BucketError;
use beam_wire::env::Env;
use beam_wire::env::files::{directory_of, sync_directory};
use beam_wire::env::text::read_text;
use std::fs::{self, OpenOptions};
use std::io::Write;
use std::os::unix::fs::OpenOptionsExt;
use std::path::Path;

/// An object names its keys in one byte. A few are enough for a change of keys, and for one in a
/// safe.
const KEYS_MAX: usize = 8;

/// Identifies a key, and does not reveal it.
pub type KeyId = [u8; 8];

/// The id of a key as messages show it.
pub fn key_name(id: &KeyId) -> String {
    format!("{:016x}", u64::from_be_bytes(*id))
}

/// New objects can be read with each of these keys. Without any, they are not encrypted.
#[derive(Clone, Default)]
pub struct Keys(pub(super) Vec<Key>);

#[derive(Clone)]
pub(super) struct Key(pub [u8; 32]);

impl Keys {
    /// Reads key files.
    pub fn read(files: &[impl AsRef<Path>]) -> Result<Keys, BucketError> {
        if files.len() > KEYS_MAX {
            return Err(BucketError::Settings(format!(
                "{} keys are too many: the limit is {KEYS_MAX}",
                files.len()
            )));
        }
        let keys = files.iter().map(|file| Key::read(file.as_ref()).map_err(BucketError::Settings));
        keys.collect::<Result<_, _>>().map(Keys)
    }

    /// These keys.
    pub fn of(keys: &[[u8; 32]]) -> Keys {
        Keys(keys.iter().copied().map(Key).collect())
    }

    /// Writes a new key to a file that only its owner can read. An existing file is never replaced.
    pub fn create(env: &Env, file: &Path) -> Result<(), BucketError> {
        let text = format!("{}\n", blake3::Hash::from(env.random::<32>()));
        let created = OpenOptions::new().write(true).create_new(true).mode(0o600).open(file);
        let written = created.and_then(|mut new| {
            let synced = new
                .write_all(text.as_bytes())
                .and_then(|()| new.sync_all())
                .and_then(|()| sync_directory(directory_of(file)));
            // The file would pass for a key until the next reboot, and its backups would be lost.
            synced.or_else(|why| fs::remove_file(file).and(Err(why)))
        });
        written.map_err(|why| {
            BucketError::Settings(format!("cannot create {}: {why}", file.display()))
        })
    }

    /// The ids of the keys, ascending.
    pub fn ids(&self) -> Vec<KeyId> {
        let mut ids: Vec<KeyId> = self.0.iter().map(Key::id).collect();
        ids.sort_unstable();
        ids.dedup();
        ids
    }
}

impl Key {
    fn read(file: &Path) -> Result<Key, String> {
        let text = read_text(file)
            .map_err(|why| format!("cannot read the key {}: {why}", file.display()))?;
        let digits = String::from_iter(text.split_whitespace());
        let key = blake3::Hash::from_hex(digits).map_err(|_| {
            format!(
                "{} is no key: a key has 64 hexadecimal digits. `beam backup key FILE` creates one",
                file.display()
            )
        })?;
        Ok(Key(key.into()))
    }

    pub fn id(&self) -> KeyId {
        let derived = blake3::derive_key("Beam backup 1 key id", &self.0);
        *derived.first_chunk().expect("a hash is longer than an id")
    }
}
