//! How far a load is. That is kept on disk, so that the same job resumes there.

use crate::job::{Job, Observer};
use crate::plural::count;
use crate::record::{Begun, FilesHash, Record, RecordFile};
use anyhow::{Result, anyhow};
use beam_client::{Client, Version};
use beam_client_core::{LoadId, NamedLoad, Proof};
use beam_rdf::batch::FactPosition;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;
use tokio::time::Instant;

/// What is loaded within this time before a SIGKILL is loaded again.
const SAVE_EVERY: Duration = Duration::from_secs(1);

pub struct Journal {
    /// The file of the record; none if the load can't go on after an interruption.
    file: Option<RecordFile>,
    record: Record,
    files_hash: FilesHash,
    /// When the next commit is saved. The first one is saved at once, so that the rest of a load
    /// gets its name.
    save_at: Instant,
    observer: Arc<dyn Observer>,
}

impl Journal {
    pub fn new(job: &Job, now: Instant) -> Journal {
        // A pipe can't be read again.
        let can_resume = job
            .files
            .iter()
            .all(|file| std::fs::metadata(file).is_ok_and(|metadata| metadata.is_file()));
        Journal {
            file: if can_resume { job.settings.record.clone() } else { None },
            record: Record::default(),
            files_hash: FilesHash::default(),
            save_at: now,
            observer: job.observer.clone(),
        }
    }

    /// Continues an interrupted load, unless the database has lost it. Fails if the files that it
    /// has loaded have changed.
    pub async fn resume(&mut self, client: &Client, files: &[PathBuf]) -> Result<()> {
        let found = match self.file.as_ref().map(RecordFile::read) {
            None | Some(Ok(None)) => return Ok(()),
            Some(Ok(Some(found))) => found,
            Some(Err(error)) => {
                self.observer.note(&format!(
                    "warning: the record of an interrupted load can't be read ({error}): loading \
                     everything"
                ));
                return Ok(());
            }
        };
        if !found.is_in(client).await? {
            self.observer.note(
                "an interrupted load can't go on, because its facts are not in the database: \
                 loading everything",
            );
        } else {
            self.record = found;
            if !self.record.begins(files) {
                return Err(self.refusal("files have changed since an interrupted load took them"));
            }
            self.observer.note(&format!(
                "going on after {}, which an interrupted load has loaded (--restart loads all)",
                self.so_far()
            ));
        }
        Ok(())
    }

    /// Whether a later command finds this record.
    pub fn can_go_on(&self) -> bool {
        self.file.is_some()
    }

    /// The number of files that are loaded.
    pub fn files(&self) -> usize {
        self.record.files
    }

    /// The number of facts of the next file that are loaded, and their hash; none at the beginning
    /// of a file.
    pub fn place(&self) -> Option<(u64, String)> {
        Some((self.record.facts, self.record.facts_hash.clone())).filter(|(facts, _)| *facts > 0)
    }

    /// The number in the labels of the next file's blank nodes, if some of them may be loaded.
    pub fn file_number(&self) -> Option<u64> {
        self.record.file_number
    }

    /// The proof of all that is loaded.
    pub fn proof(&self) -> Option<Proof> {
        self.record.proof()
    }

    /// The name of the load in the history.
    pub fn load(&self) -> Option<LoadId> {
        self.record.load
    }

    /// Takes the name and the proof of the load.
    pub fn set_load(&mut self, load: &NamedLoad) {
        self.record.load = load.id();
        self.record.proof = load.proof();
    }

    /// All facts of the file before `mark` are loaded.
    pub fn reach(
        &mut self,
        path: &Path,
        mark: &FactPosition,
        version: Option<Version>,
        file_number: Option<u64>,
        now: Instant,
    ) {
        self.record.reach(mark, version);
        self.record.file_number = file_number;
        if self.record.begun.is_none() && file_number.is_some() {
            self.record.begun = mark.node.clone().and_then(|node| Begun::new(path, node));
        }
        if now >= self.save_at {
            self.save_at = now + SAVE_EVERY;
            self.save();
        }
    }

    /// The first files are loaded. That is saved with a later commit, or when the load stops.
    pub fn complete(&mut self, files: &[PathBuf]) {
        if files.len() <= self.record.files {
            return;
        }
        if self.file.is_some() {
            let noted = self.record.complete(files, &mut self.files_hash);
            self.check(noted);
        }
        // Also without a record on disk, the next file must not be searched for the place of this
        // one.
        self.record.restart_file();
        self.record.files = files.len();
    }

    /// Whether the same job has loaded all facts of the load so far.
    pub fn has_whole_load(&self) -> bool {
        !self.record.has_other_files
    }

    /// The interrupted load is undone.
    pub fn restart(&mut self) {
        (self.record, self.files_hash) = Default::default();
        if let Some(file) = &self.file {
            let removed = file.remove();
            self.check(removed);
        }
    }

    /// To go on would leave old facts beside the new ones, and their blank nodes twice.
    pub fn refusal(&self, why: &str) -> anyhow::Error {
        let undo = self.load().map(|load| format!(", which `beam revert {load}` removes"));
        anyhow!(
            "{why}. The database still has the old facts{}. To load everything beside what the \
             database has then, run `beam load` with --restart",
            undo.unwrap_or_default()
        )
    }

    /// Forgets the files that are loaded, because the next command will leave them out. Returns
    /// their number.
    pub fn hand_over_files(&mut self) -> usize {
        (self.record.files_hash, self.files_hash) = Default::default();
        self.record.has_other_files |= self.record.files > 0;
        std::mem::take(&mut self.record.files)
    }

    pub fn save(&mut self) {
        if let Some(file) = self.file.as_ref().filter(|_| self.record.version.is_some()) {
            let written = file.write(&self.record);
            self.check(written);
        }
    }

    /// Everything is loaded.
    pub fn end(&mut self) {
        if let Some(file) = self.file.take() {
            let removed = file.remove();
            self.check(removed);
        }
    }

    /// The load doesn't need the record, so an error is only a warning.
    fn check(&mut self, done: io::Result<()>) {
        if let Err(error) = done {
            self.observer.note(&format!(
                "warning: after an interruption, this load will not go on where it was: {error}"
            ));
            self.file = None;
        }
    }

    /// What is loaded.
    pub fn so_far(&self) -> String {
        let Record { files, facts, .. } = self.record;
        match files {
            0 => count(facts, "fact"),
            _ => format!(
                "{} and {} of the next one",
                count(files as u64, "file"),
                count(facts, "fact")
            ),
        }
    }

    /// What happens when the command is run again.
    pub fn how_to_go_on(&self) -> &'static str {
        match (&self.file, self.record.files as u64 + self.record.facts) {
            (_, 0) => "",
            (Some(_), _) => ". Run the same command again: it goes on from there",
            (None, _) => ". What was loaded stays in the database",
        }
    }
}

/// The shell drops a load at Ctrl-C.
impl Drop for Journal {
    fn drop(&mut self) {
        self.save();
    }
}
