//! The file `running`: the queries that a process is computing now.
//!
//! ```text
//! slot 0:       u32 length | postcard (process: u64, boot id of the machine: String)
//! slot 1, 2, …: u32 length | postcard (trace: u128, query: QueryText)          length 0 if the slot is free
//! ```
//!
//! A slot is one page, which one `pwrite` fills or frees in less than a microsecond. Nothing is
//! synced: the page cache outlives the process. It does not outlive the machine, so a file of
//! another boot is ignored.

use beam_wire::codec;
use beam_wire::env::Env;
use beam_wire::message::contain::QueryText;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use std::fs::{self, File, OpenOptions};
use std::io;
use std::os::unix::fs::{FileExt, OpenOptionsExt};
use std::path::Path;
use std::sync::OnceLock;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, UNIX_EPOCH};

const SLOT_BYTES: usize = 4096;

/// The slots that are allocated at the start, so that they can be written when the disk is full.
/// Steps take them at random, so they are several for each thread of a view.
const SLOTS_ALLOCATED: usize = 96;

/// Identifies this process. The nodes of `beam dev` share it, so its end counts once.
static PROCESS: OnceLock<u64> = OnceLock::new();

/// What a slot holds.
#[derive(Debug, PartialEq, Serialize, Deserialize)]
pub(super) struct Entry {
    pub trace: u128,
    pub query: QueryText,
}

/// What a process has left behind.
pub(super) struct Crash {
    pub process: u64,
    /// The Unix time of its last write.
    pub at: Duration,
    pub entries: Vec<Entry>,
}

/// Reads the crash that a journal records. Returns none if there is no readable journal from this
/// boot of the machine.
pub(super) fn read(path: &Path) -> Option<Crash> {
    let at = fs::metadata(path).ok()?.modified().ok()?.duration_since(UNIX_EPOCH).ok()?;
    let content = fs::read(path).ok()?;
    let mut slots = content.chunks(SLOT_BYTES);
    let (process, boot): (u64, String) = decode(slots.next()?)?;
    (boot == boot_id()).then(|| Crash { process, at, entries: slots.filter_map(decode).collect() })
}

/// The journal of this process.
pub(super) struct Journal {
    file: File,
    has_warned: AtomicBool,
}

impl Journal {
    /// Replaces the file with an empty journal.
    pub fn create(env: &Env, path: &Path) -> io::Result<Journal> {
        let file =
            OpenOptions::new().write(true).create(true).truncate(false).mode(0o600).open(path)?;
        let process = *PROCESS.get_or_init(|| env.random_u64());
        let mut content = encode(&(process, boot_id()));
        content.resize((1 + SLOTS_ALLOCATED) * SLOT_BYTES, 0);
        file.set_len(content.len() as u64)?;
        file.write_all_at(&content, 0)?;
        Ok(Journal { file, has_warned: AtomicBool::new(false) })
    }

    /// `entry` is from [`encode`].
    pub fn fill(&self, slot: usize, entry: &[u8]) {
        self.write(entry, 1 + slot);
    }

    /// Frees a slot and overwrites its text, which may be data that is erased later.
    pub fn free(&self, slot: usize) {
        self.write(&[0; SLOT_BYTES], 1 + slot);
    }

    /// From now on, the end of the process is no fault of a query.
    pub fn close(&self) {
        self.write(&[0; 4], 0);
    }

    fn write(&self, bytes: &[u8], page: usize) {
        if let Err(error) = self.file.write_all_at(bytes, (page * SLOT_BYTES) as u64)
            && !self.has_warned.swap(true, Ordering::Relaxed)
        {
            tracing::warn!(
                "cannot record the running queries, so one that ends this node may not be known: \
                 {error}"
            );
        }
    }
}

/// The content of a slot.
pub(super) fn encode(value: &impl Serialize) -> Vec<u8> {
    let payload = codec::encode(value);
    assert!(4 + payload.len() <= SLOT_BYTES, "texts are shortened before they get here");
    [&(payload.len() as u32).to_le_bytes(), &payload[..]].concat()
}

fn decode<T: DeserializeOwned>(slot: &[u8]) -> Option<T> {
    let (length, rest) = slot.split_first_chunk()?;
    codec::decode(rest.get(..u32::from_le_bytes(*length) as usize)?).ok()
}

/// Empty where the system has none.
fn boot_id() -> String {
    fs::read_to_string("/proc/sys/kernel/random/boot_id").unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::query_text;

    #[test]
    fn a_text_leaves_the_file_with_its_step() {
        let file = tempfile::NamedTempFile::new().unwrap();
        let journal = Journal { file: file.reopen().unwrap(), has_warned: AtomicBool::new(false) };
        let has_text = || fs::read(file.path()).unwrap().windows(6).any(|bytes| bytes == b"secret");
        journal.fill(3, &encode(&Entry { trace: 7, query: query_text("ASK { ?s ?p 'secret' }") }));
        assert!(has_text());
        journal.free(3);
        assert!(!has_text());
    }

    #[test]
    fn a_journal_of_another_boot_is_ignored() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("running");
        let entry = Entry { trace: 7, query: query_text("ASK {}") };
        let left_by = |boot: String| {
            let mut content = encode(&(1_u64, boot));
            content.resize(SLOT_BYTES, 0);
            fs::write(&path, [content, encode(&entry)].concat()).unwrap();
            read(&path).map(|crash| crash.entries)
        };
        assert_eq!(left_by("before the power cut".into()), None);
        assert_eq!(left_by(boot_id()).unwrap(), [entry]);
    }
}
