//! Finds the notice in the last line of N-Triples, which a parser skips as a comment.

use std::io::{self, Read};
use std::sync::{Arc, OnceLock};

const START: &str = "# notice: ";

/// No notice is longer.
const TAIL_BYTES: usize = 8 << 10;

/// The same text, and the place that has its notice once it is read to its end.
pub fn noting<R: Read>(text: R) -> (Noting<R>, Arc<OnceLock<String>>) {
    let notice = Arc::new(OnceLock::new());
    (Noting { text, tail: Vec::new(), notice: notice.clone() }, notice)
}

pub struct Noting<R> {
    text: R,
    tail: Vec<u8>,
    notice: Arc<OnceLock<String>>,
}

impl<R: Read> Read for Noting<R> {
    fn read(&mut self, into: &mut [u8]) -> io::Result<usize> {
        let read = self.text.read(into)?;
        self.tail.extend_from_slice(&into[..read]);
        if self.tail.len() > 2 * TAIL_BYTES {
            self.tail.drain(..self.tail.len() - TAIL_BYTES);
        }

        if read == 0
            && let Some(notice) = String::from_utf8_lossy(&self.tail)
                .lines()
                .last()
                .and_then(|line| line.strip_prefix(START))
        {
            self.notice.get_or_init(|| notice.to_owned());
        }
        Ok(read)
    }
}
