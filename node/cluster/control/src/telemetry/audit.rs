//! The audit file: one line of JSON for each request, written when the request ends.
//!
//! A request never waits for the file. A thread appends the lines in batches, and opens the file
//! anew for each batch, so the file can be rotated at any time. Lines that find no room, in memory
//! or on the disk, are counted, and the next batch says how many.

use beam_wire::Timestamp;
use beam_wire::env::Env;
use serde_json::{Map, Value, json};
use std::fmt::Display;
use std::fs::File;
use std::io::{self, Write};
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Condvar, Mutex, MutexGuard, PoisonError};
use std::time::Duration;
use tokio::time::Instant;

/// The lines that wait for the file: some 50,000 without their texts.
const WAITING_BYTES_MAX: usize = 16 << 20;
/// So much of a query or an update is recorded. Its hash is that of the whole text.
const TEXT_BYTES_MAX: usize = 64 << 10;
/// The pause between two batches. A crash loses the lines of this time.
const PAUSE: Duration = Duration::from_millis(20);
/// How long a process that stops waits for its last lines.
const CLOSE_WITHIN: Duration = Duration::from_secs(5);

/// What is recorded of a query or an update.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Texts {
    /// Only its hash.
    Hashed,
    /// Also its text, which may have personal data.
    Included,
}

/// An open audit file. Dropping it waits for the last lines.
pub struct AuditFile(Audit);

/// Adds lines to an audit file. Clones share it.
#[derive(Clone)]
pub struct Audit(Arc<Shared>);

struct Shared {
    env: Env,
    texts: Texts,
    queue: Mutex<Queue>,
    changed: Condvar,
}

#[derive(Default)]
struct Queue {
    waiting: Vec<u8>,
    lost_lines: u64,
    state: State,
}

#[derive(Clone, Copy, Default, PartialEq, Eq)]
enum State {
    #[default]
    Open,
    Closing,
    Closed,
}

impl AuditFile {
    /// Opens a file to append to. `-` is the standard output.
    ///
    /// # Errors
    /// If the file cannot be opened.
    pub fn open(env: &Env, path: &Path, texts: Texts) -> io::Result<AuditFile> {
        let mut writer =
            Writer { path: path.to_owned(), reported_lines: 0, is_torn: false, is_failing: false };
        writer.open()?;
        let shared = Arc::new(Shared {
            env: env.clone(),
            texts,
            queue: Mutex::default(),
            changed: Condvar::new(),
        });
        let audit = Audit(shared.clone());
        env.tasks().thread("beam-audit", move || writer.run(&shared))?;
        Ok(AuditFile(audit))
    }

    /// The way to add lines.
    pub fn audit(&self) -> Audit {
        self.0.clone()
    }
}

impl Drop for AuditFile {
    fn drop(&mut self) {
        let shared = &self.0.0;
        let mut queue = shared.queue();
        queue.state = State::Closing;
        shared.changed.notify_all();
        let waited = shared
            .changed
            .wait_timeout_while(queue, CLOSE_WITHIN, |queue| queue.state != State::Closed);
        if waited.is_ok_and(|(_, wait)| wait.timed_out()) {
            tracing::error!(
                "the last lines of the audit file are lost, because its disk does not respond"
            );
        }
    }
}

impl Audit {
    /// Begins the line of a request.
    pub fn begin(&self) -> Line {
        Line { audit: self.clone(), began: self.0.env.now(), fields: Mutex::default() }
    }

    /// How many lines could not be written.
    pub fn lost_lines(&self) -> u64 {
        self.0.queue().lost_lines
    }

    fn add(&self, line: &str) {
        let mut queue = self.0.queue();
        if queue.waiting.len() + line.len() > WAITING_BYTES_MAX {
            queue.lost_lines += 1;
            return;
        }
        if queue.waiting.is_empty() {
            self.0.changed.notify_all();
        }
        queue.waiting.extend_from_slice(line.as_bytes());
    }
}

impl Shared {
    fn queue(&self) -> MutexGuard<'_, Queue> {
        self.queue.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn time(&self) -> String {
        Timestamp::from_unix(self.env.unix_time()).to_string()
    }
}

/// The line of one request. It is written when this is dropped, so also if the request is
/// cancelled.
pub struct Line {
    audit: Audit,
    began: Instant,
    fields: Mutex<Map<String, Value>>,
}

impl Line {
    /// Sets a field. Null removes it.
    pub fn set(&self, name: &str, value: impl Into<Value>) {
        let mut fields = self.fields.lock().unwrap_or_else(PoisonError::into_inner);
        match value.into() {
            Value::Null => fields.remove(name),
            value => fields.insert(name.to_owned(), value),
        };
    }

    /// Records a query or an update.
    pub fn set_text(&self, text: &str) {
        self.set_hashed("text", text);
    }

    /// Records bound variables as [`Line::set_text`] does a text: one `$name=TERM` in each line.
    pub fn set_bindings(&self, bindings: impl Iterator<Item = (impl Display, impl Display)>) {
        let lines = Vec::from_iter(bindings.map(|(name, term)| format!("${name}={term}")));
        if !lines.is_empty() {
            self.set_hashed("bindings", &lines.join("\n"));
        }
    }

    /// Records the terms that select facts in the same way: one `name=TERM` in each line.
    pub fn set_terms(&self, terms: impl Iterator<Item = (impl Display, impl Display)>) {
        let lines = Vec::from_iter(terms.map(|(name, term)| format!("{name}={term}")));
        if !lines.is_empty() {
            self.set_hashed("terms", &lines.join("\n"));
        }
    }

    fn set_hashed(&self, key: &str, text: &str) {
        let hash = aws_lc_rs::digest::digest(&aws_lc_rs::digest::SHA256, text.as_bytes());
        self.set(&format!("{key}_sha256"), data_encoding::HEXLOWER.encode(hash.as_ref()));
        if self.audit.0.texts == Texts::Included {
            let beginning =
                (0..=TEXT_BYTES_MAX).rev().find_map(|end| text.get(..end.min(text.len())));
            self.set(key, beginning);
            self.set(&format!("{key}_is_cut"), (text.len() > TEXT_BYTES_MAX).then_some(true));
        }
    }
}

impl Drop for Line {
    fn drop(&mut self) {
        let shared = &self.audit.0;
        self.set("time", shared.time());
        self.set("duration_ms", (shared.env.now() - self.began).as_micros() as f64 / 1e3);
        let fields = std::mem::take(self.fields.get_mut().unwrap_or_else(PoisonError::into_inner));
        self.audit.add(&format!("{}\n", Value::Object(fields)));
    }
}

/// The thread that owns the file.
struct Writer {
    path: PathBuf,
    /// The lost lines that the file mentions.
    reported_lines: u64,
    /// The last write has ended within a line.
    is_torn: bool,
    is_failing: bool,
}

impl Writer {
    fn run(&mut self, shared: &Shared) {
        loop {
            let is_idle =
                |queue: &mut Queue| queue.waiting.is_empty() && queue.state == State::Open;
            let mut queue = shared
                .changed
                .wait_while(shared.queue(), is_idle)
                .unwrap_or_else(PoisonError::into_inner);
            let (batch, lost_lines, state) =
                (std::mem::take(&mut queue.waiting), queue.lost_lines, queue.state);
            drop(queue);

            let mut rest = &batch[..];
            let outcome = self.append(&mut rest, lost_lines, shared);
            shared.queue().lost_lines += rest.iter().filter(|byte| **byte == b'\n').count() as u64;
            if let Err(error) = &outcome
                && !self.is_failing
            {
                tracing::error!(
                    "requests are not recorded, because {} cannot be written: {error}",
                    self.path.display()
                );
            }
            self.is_failing = outcome.is_err();

            if state == State::Closing {
                shared.queue().state = State::Closed;
                return shared.changed.notify_all();
            }
            std::thread::sleep(PAUSE);
        }
    }

    fn open(&self) -> io::Result<Box<dyn Write>> {
        if self.path == Path::new("-") {
            return Ok(Box::new(io::stdout()));
        }
        Ok(Box::new(File::options().append(true).create(true).mode(0o640).open(&self.path)?))
    }

    /// Leaves in `lines` what was not written.
    fn append(&mut self, lines: &mut &[u8], lost_lines: u64, shared: &Shared) -> io::Result<()> {
        let mut file = self.open()?;
        if self.is_torn {
            self.write(&mut file, &mut &b"\n"[..])?;
        }
        if lost_lines > self.reported_lines {
            let notice =
                json!({ "time": shared.time(), "lost_lines": lost_lines - self.reported_lines });
            self.write(&mut file, &mut format!("{notice}\n").as_bytes())?;
            self.reported_lines = lost_lines;
        }
        self.write(&mut file, lines)?;
        file.flush()
    }

    fn write(&mut self, file: &mut dyn Write, rest: &mut &[u8]) -> io::Result<()> {
        while !rest.is_empty() {
            match file.write(rest) {
                Ok(0) => return Err(io::ErrorKind::WriteZero.into()),
                Ok(written) => {
                    self.is_torn = rest[written - 1] != b'\n';
                    *rest = &rest[written..];
                }
                Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
                Err(error) => return Err(error),
            }
        }
        Ok(())
    }
}
