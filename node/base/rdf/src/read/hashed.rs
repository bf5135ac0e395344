//! A stream whose hash may be needed before its end is read.
//!
//! The rest of the stream then waits in a temporary file. So a stream without blank nodes needs no
//! room on disk.

use std::io::{self, Read, Seek, Write};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

/// A shorter rest stays in memory.
const SPOOLED_BYTES_MAX: usize = 1 << 20;

/// Clones share the stream.
#[derive(Clone)]
pub(super) struct Hashed(Arc<Mutex<State>>);

struct State {
    input: Box<dyn Read + Send>,
    hasher: blake3::Hasher,
}

impl Hashed {
    /// `hasher` has what goes before the stream.
    pub fn new(input: impl Read + Send + 'static, hasher: blake3::Hasher) -> Hashed {
        Hashed(Arc::new(Mutex::new(State { input: Box::new(input), hasher })))
    }

    /// The hash of the whole stream. It may be called once.
    pub fn finish(&self) -> io::Result<blake3::Hash> {
        let mut state = self.state();
        let mut rest = tempfile::spooled_tempfile(SPOOLED_BYTES_MAX);
        let mut buffer = vec![0; super::BUFFER_BYTES];
        loop {
            let count = state.read(&mut buffer)?;
            if count == 0 {
                rest.rewind()?;
                state.input = Box::new(rest);
                return Ok(state.hasher.finalize());
            }
            rest.write_all(&buffer[..count]).map_err(|error| {
                io::Error::other(format!(
                    "its blank nodes are named by its whole content, which cannot be copied into \
                     the temporary directory (TMPDIR): {error}"
                ))
            })?;
        }
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Read for State {
    fn read(&mut self, into: &mut [u8]) -> io::Result<usize> {
        let count = self.input.read(into)?;
        self.hasher.update(&into[..count]);
        Ok(count)
    }
}

impl Read for Hashed {
    fn read(&mut self, into: &mut [u8]) -> io::Result<usize> {
        self.state().read(into)
    }
}
