//! Text that was read and not parsed yet.

use super::{Invalid, PART_BYTES};
use std::io::{self, Read};

/// A place in a text.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct LineAndColumn {
    /// Counted from 1.
    pub line: u64,
    /// In characters, counted from 1.
    pub column: u64,
}

impl LineAndColumn {
    pub(super) const START: LineAndColumn = LineAndColumn { line: 1, column: 1 };

    /// The place after this text. As for the parsers, `\n`, `\r\n` and `\r` end a line. After a
    /// `\r` at the end, `\n` is expected.
    pub(super) fn after(self, text: &[u8]) -> LineAndColumn {
        let feeds = memchr::memchr_iter(b'\n', text).count();
        let returns = match memchr::memchr(b'\r', text).is_some() {
            true => text.windows(2).filter(|two| two[0] == b'\r' && two[1] != b'\n').count(),
            false => 0,
        };
        let last = text.iter().rposition(|c| matches!(c, b'\n' | b'\r'));
        // Continuation bytes of UTF-8 are no characters.
        let characters =
            text[last.map_or(0, |at| at + 1)..].iter().filter(|c| !matches!(c, 0x80..0xc0)).count()
                as u64;
        let column = if last.is_some() { 1 } else { self.column };
        LineAndColumn { line: self.line + (feeds + returns) as u64, column: column + characters }
    }

    /// The place of a byte of a text. That byte shows whether a `\r` before it has ended a line.
    pub(super) fn at(self, text: &[u8], offset: usize) -> LineAndColumn {
        let (before, rest) = text.split_at(offset);
        let place = self.after(before);
        let has_ended = before.ends_with(b"\r") && rest.first().is_some_and(|next| *next != b'\n');
        LineAndColumn { line: place.line + u64::from(has_ended), ..place }
    }
}

/// The text from the place where parsing goes on.
pub(super) struct Text {
    input: Box<dyn Read + Send>,
    buffer: Vec<u8>,
    /// How much of the buffer was passed.
    passed: usize,
    /// The place of the first byte that was not passed.
    place: LineAndColumn,
    ended: bool,
    failed: Option<io::Error>,
}

impl Text {
    pub(super) fn new(input: Box<dyn Read + Send>) -> Text {
        Text {
            input,
            buffer: Vec::new(),
            passed: 0,
            place: LineAndColumn::START,
            ended: false,
            failed: None,
        }
    }

    /// Reads until `count` bytes are here, or there are no more.
    pub(super) fn fill(&mut self, count: usize) {
        while !self.ended && self.bytes().len() < count {
            self.buffer.drain(..std::mem::take(&mut self.passed));
            let missing = (count - self.buffer.len()) as u64;
            match self.input.by_ref().take(missing).read_to_end(&mut self.buffer) {
                Ok(read) => self.ended = (read as u64) < missing,
                // What was read before the error can be used.
                Err(error) => (self.ended, self.failed) = (true, Some(error)),
            }
        }
    }

    pub(super) fn bytes(&self) -> &[u8] {
        &self.buffer[self.passed..]
    }

    pub(super) fn into_bytes(mut self) -> Vec<u8> {
        self.buffer.drain(..self.passed);
        self.buffer
    }

    pub(super) fn place(&self) -> LineAndColumn {
        self.place
    }

    /// Whether nothing follows.
    pub(super) fn has_ended(&self) -> bool {
        self.ended
    }

    /// Whether nothing follows because reading failed: then the last bytes are a part of something.
    pub(super) fn has_failed(&self) -> bool {
        self.failed.is_some()
    }

    /// The end of the file: `None`, or why the rest can't be read.
    pub(super) fn end<T>(&mut self) -> Result<Option<T>, Invalid> {
        match self.failed.take() {
            None => Ok(None),
            Some(error) => {
                let place = self.place.after(self.bytes());
                Err(Invalid::fatal(Some(place), format!("reading failed: {error}")))
            }
        }
    }

    /// Removes the first bytes.
    pub(super) fn pass(&mut self, count: usize) {
        self.place = self.place.at(self.bytes(), count);
        self.passed += count;
    }

    /// Drops text until `end` finds the place to go on. What it has seen before is not given to it
    /// again.
    pub(super) fn skip_until(&mut self, mut end: impl FnMut(&[u8], bool) -> Option<usize>) {
        loop {
            let found = end(self.bytes(), self.ended);
            self.pass(found.unwrap_or(self.bytes().len()));
            if found.is_some() || self.ended {
                return;
            }
            self.fill(PART_BYTES);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lines_are_counted_whatever_ends_them() {
        for text in ["a\nb\ncé", "a\r\nb\r\ncé", "a\rb\rcé", "\n\rcé"] {
            assert_eq!(
                LineAndColumn::START.after(text.as_bytes()),
                LineAndColumn { line: 3, column: 3 },
                "{text:?}"
            );
        }
        assert_eq!(
            LineAndColumn { line: 7, column: 4 }.after(b"ab"),
            LineAndColumn { line: 7, column: 6 }
        );
    }

    #[test]
    fn what_precedes_an_error_can_be_taken() {
        struct Broken;
        impl Read for Broken {
            fn read(&mut self, _: &mut [u8]) -> io::Result<usize> {
                Err(io::Error::other("the disk is gone"))
            }
        }
        let mut text = Text::new(Box::new(b"one\ntwo".chain(Broken)));
        text.fill(100);
        assert!(text.has_ended() && text.has_failed());
        text.pass(4);
        assert_eq!(
            (text.bytes(), text.place()),
            (&b"two"[..], LineAndColumn { line: 2, column: 1 })
        );
        let error = text.end::<()>().unwrap_err();
        assert_eq!(
            (error.place, error.message.as_str()),
            (Some(LineAndColumn { line: 2, column: 4 }), "reading failed: the disk is gone")
        );
    }
}
