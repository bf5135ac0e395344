//! Limits the text of input that others send: a small compressed body may hold gigabytes.

use std::io::{self, BufRead, BufReader, Read};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

/// How many bytes some documents may have after decompression: together, and between two facts. Clones share it.
#[derive(Clone, Debug)]
pub struct Allowance {
    bytes_max: u64,
    held_bytes_max: u64,
    used: Arc<AtomicU64>,
    /// What was used when the last fact was taken.
    released: Arc<AtomicU64>,
}

impl Allowance {
    /// Nothing is used yet.
    pub fn new(bytes_max: u64) -> Allowance {
        Allowance { bytes_max, held_bytes_max: u64::MAX, used: Arc::default(), released: Arc::default() }
    }

    /// Also limits the text that a parser holds before it returns a fact: a statement, or a JSON-LD document.
    pub fn holding(self, held_bytes_max: u64) -> Allowance {
        Allowance { held_bytes_max, ..self }
    }

    /// Notes that the parser has returned a fact. A limit that was exceeded stays so.
    pub fn release(&self) {
        if !self.holds_too_much() {
            self.released.store(self.used(), Ordering::Relaxed);
        }
    }

    /// Whether reading has failed because the parser held too much.
    pub fn holds_too_much(&self) -> bool {
        self.used() - self.released.load(Ordering::Relaxed) > self.held_bytes_max
    }

    /// The bytes so far: more than allowed if reading has failed for that reason.
    pub fn used(&self) -> u64 {
        self.used.load(Ordering::Relaxed)
    }

    pub(super) fn limit(self, text: Box<dyn BufRead + Send>) -> Box<dyn BufRead + Send> {
        Box::new(BufReader::new(Limited { text, allowance: self }))
    }
}

struct Limited {
    text: Box<dyn BufRead + Send>,
    allowance: Allowance,
}

impl Read for Limited {
    fn read(&mut self, into: &mut [u8]) -> io::Result<usize> {
        let count = self.text.read(into)?;
        self.allowance.used.fetch_add(count as u64, Ordering::Relaxed);
        if self.allowance.used() > self.allowance.bytes_max || self.allowance.holds_too_much() {
            Err(io::ErrorKind::FileTooLarge.into())
        } else {
            Ok(count)
        }
    }
}
