//! Limits input that others send: a small compressed body may hold gigabytes, and its sender may
//! leave at any time.

use std::io::{self, BufRead, Read};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::Relaxed};

/// The text that a parser holds is at most this fraction of its memory, which leaves room for the
/// facts.
const HELD_ONE_IN: u64 = 8;

/// Parsers read ahead and return facts in batches, so they need this much for any document.
const MEMORY_BYTES_MIN: u64 = 8 << 20;

/// What some documents may use: bytes after decompression, and memory while they are parsed. Clones
/// share it.
#[derive(Clone, Debug)]
pub struct Allowance {
    bytes_max: u64,
    /// The limit on memory; none for the user's own files, whose limit depends on their size.
    memory_bytes: Option<u64>,
    held_bytes_max: u64,
    state: Arc<State>,
}

#[derive(Debug, Default)]
struct State {
    used: AtomicU64,
    /// What was used when the last fact was taken.
    released: AtomicU64,
    is_exceeded: AtomicBool,
    is_cancelled: AtomicBool,
}

impl Allowance {
    /// Nothing is used yet. Less memory than 8 MiB counts as that much.
    pub fn new(bytes_max: u64, memory_bytes: u64) -> Allowance {
        Allowance {
            bytes_max,
            memory_bytes: Some(memory_bytes.max(MEMORY_BYTES_MIN)),
            ..Allowance::of_file()
        }
    }

    /// Also limits the text that a parser may read before it returns a fact, to an eighth of the
    /// memory.
    pub fn holding_little_text(self) -> Allowance {
        Allowance {
            held_bytes_max: self.memory_bytes.map_or(u64::MAX, |bytes| bytes / HELD_ONE_IN),
            ..self
        }
    }

    pub(super) fn of_file() -> Allowance {
        Allowance {
            bytes_max: u64::MAX,
            memory_bytes: None,
            held_bytes_max: u64::MAX,
            state: Arc::default(),
        }
    }

    /// The text that a parser may read before it returns a fact: a statement, or a JSON-LD
    /// document.
    pub fn held_bytes_max(&self) -> u64 {
        self.held_bytes_max
    }

    /// Notes that the parser has returned a fact. A limit that was exceeded stays so.
    pub fn release(&self) {
        if !self.holds_too_much() {
            self.state.released.store(self.used(), Relaxed);
        }
    }

    /// Whether reading has failed because the parser held too much text.
    pub fn holds_too_much(&self) -> bool {
        self.used() - self.state.released.load(Relaxed) > self.held_bytes_max()
    }

    /// The bytes so far: more than allowed if reading has failed for that reason.
    pub fn used(&self) -> u64 {
        self.state.used.load(Relaxed)
    }

    /// Whether an error was returned because parsing needs too much memory or work. The text may be
    /// valid.
    pub fn is_exceeded(&self) -> bool {
        self.state.is_exceeded.load(Relaxed)
    }

    /// Makes the parser stop with an error, from any thread.
    pub fn cancel(&self) {
        self.state.is_cancelled.store(true, Relaxed);
    }

    /// Whether [`Allowance::cancel`] was called.
    pub fn is_cancelled(&self) -> bool {
        self.state.is_cancelled.load(Relaxed)
    }

    pub(super) fn note_exceeded(&self) {
        self.state.is_exceeded.store(true, Relaxed);
    }

    pub(super) fn bytes_max(&self) -> u64 {
        self.bytes_max
    }

    pub(super) fn memory_bytes(&self) -> Option<u64> {
        self.memory_bytes
    }

    /// Counts the bytes of a text, and fails above the limits.
    pub(super) fn limit<R: Read>(&self, text: R) -> Limited<R> {
        Limited { text, allowance: self.clone() }
    }

    /// Makes each read fail after [`Allowance::cancel`]. That stops a library which returns nothing
    /// for a long time.
    pub(super) fn until_cancelled<R>(&self, input: R) -> UntilCancelled<R> {
        UntilCancelled { input, allowance: self.clone() }
    }
}

pub(super) struct Limited<R> {
    text: R,
    allowance: Allowance,
}

impl<R: Read> Read for Limited<R> {
    fn read(&mut self, into: &mut [u8]) -> io::Result<usize> {
        let count = self.text.read(into)?;
        self.allowance.state.used.fetch_add(count as u64, Relaxed);
        if self.allowance.used() > self.allowance.bytes_max || self.allowance.holds_too_much() {
            Err(io::ErrorKind::FileTooLarge.into())
        } else {
            Ok(count)
        }
    }
}

pub(super) struct UntilCancelled<R> {
    input: R,
    allowance: Allowance,
}

impl<R> UntilCancelled<R> {
    fn check(&self) -> io::Result<()> {
        if self.allowance.is_cancelled() {
            Err(io::Error::other("parsing was cancelled"))
        } else {
            Ok(())
        }
    }
}

impl<R: Read> Read for UntilCancelled<R> {
    fn read(&mut self, into: &mut [u8]) -> io::Result<usize> {
        self.check()?;
        self.input.read(into)
    }
}

impl<R: BufRead> BufRead for UntilCancelled<R> {
    fn fill_buf(&mut self) -> io::Result<&[u8]> {
        self.check()?;
        self.input.fill_buf()
    }

    fn consume(&mut self, count: usize) {
        self.input.consume(count);
    }
}
