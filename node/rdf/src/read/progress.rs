//! What other threads may know of a file while it is read.

use std::io::{self, Read};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::Relaxed};

/// How much of a file was read, and what was found.
#[derive(Clone, Debug, Default)]
pub struct Progress(Arc<Inner>);

#[derive(Debug, Default)]
struct Inner {
    bytes: AtomicU64,
    has_relative_iris: AtomicBool,
}

impl Progress {
    /// Bytes read so far, before decompression.
    pub fn bytes(&self) -> u64 {
        self.0.bytes.load(Relaxed)
    }

    /// Whether IRIs were relative to the file's own URL.
    pub fn has_relative_iris(&self) -> bool {
        self.0.has_relative_iris.load(Relaxed)
    }

    pub(super) fn found_relative_iris(&self) {
        self.0.has_relative_iris.store(true, Relaxed);
    }

    pub(super) fn count<R: Read>(&self, input: R) -> Counting<R> {
        Counting { input, progress: self.clone() }
    }
}

pub(super) struct Counting<R> {
    input: R,
    progress: Progress,
}

impl<R: Read> Read for Counting<R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let count = self.input.read(buffer)?;
        self.progress.0.bytes.fetch_add(count as u64, Relaxed);
        Ok(count)
    }
}
