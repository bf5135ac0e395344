//! Turns the bytes that people have saved into text.

use std::io;
use std::path::Path;

/// Some bytes are neither UTF-8, nor UTF-16 with a byte order mark.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("line {line} is not UTF-8 or UTF-16: save the file as UTF-8")]
pub struct NotText {
    /// The first line with such bytes, counted from 1.
    pub line: usize,
}

/// The text of some bytes, without its byte order mark.
///
/// # Errors
/// If the bytes have another encoding.
pub fn decode(bytes: &[u8]) -> Result<String, NotText> {
    let (text, _, has_errors) = encoding_rs::UTF_8.decode(bytes);
    if has_errors {
        let valid = text.chars().take_while(|c| *c != char::REPLACEMENT_CHARACTER);
        return Err(NotText { line: valid.filter(|c| *c == '\n').count() + 1 });
    }
    Ok(text.into_owned())
}

/// The text of a file, without its byte order mark.
///
/// # Errors
/// If the file cannot be read, or has another encoding.
pub fn read_text(path: &Path) -> io::Result<String> {
    decode(&std::fs::read(path)?).map_err(|error| io::Error::new(io::ErrorKind::InvalidData, error))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_windows_saves_is_read() {
        let text = "# Zürich 🏔\r\ncluster = \"beam\"\r\n";
        let marked = format!("\u{FEFF}{text}");
        let utf_16 = |unit: fn(u16) -> [u8; 2]| marked.encode_utf16().flat_map(unit).collect();
        let saved: [Vec<u8>; 4] = [
            text.into(),
            marked.clone().into(),
            utf_16(u16::to_le_bytes),
            utf_16(u16::to_be_bytes),
        ];
        for bytes in saved {
            assert_eq!(decode(&bytes).as_deref(), Ok(text));
        }
    }

    #[test]
    fn other_bytes_are_refused_with_their_line() {
        assert_eq!(decode(b"a\n# Z\xFCrich"), Err(NotText { line: 2 }));
        assert_eq!(decode(b"\xFF\xFEa\0\n\0b"), Err(NotText { line: 2 }));
        assert_eq!(decode(b"\xFF\xFE\x00\xD8a\0"), Err(NotText { line: 1 }));
    }
}
