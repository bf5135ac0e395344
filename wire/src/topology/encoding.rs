//! Reads the text of a topology file, in the encodings that editors and shells save.

use std::io;
use std::path::Path;

/// The text of a file in UTF-8 or UTF-16, without a byte order mark.
///
/// # Errors
/// If the file cannot be read, or has another encoding.
pub fn read_text(path: &Path) -> io::Result<String> {
    decode(&std::fs::read(path)?).map_err(|line| {
        io::Error::new(
            io::ErrorKind::InvalidData,
            format!("line {line} is not UTF-8 or UTF-16: save the file as UTF-8"),
        )
    })
}

/// Fails with the number of the first line that is not text.
fn decode(bytes: &[u8]) -> Result<String, usize> {
    // TOML begins with a character of ASCII, so its zero byte reveals UTF-16 without a mark.
    let text = match bytes {
        [0xFF, 0xFE, ..] | [_, 0, ..] => utf16(bytes, u16::from_le_bytes)?,
        [0xFE, 0xFF, ..] | [0, _, ..] => utf16(bytes, u16::from_be_bytes)?,
        _ => str::from_utf8(bytes)
            .map_err(|error| line_after(&bytes[..error.valid_up_to()]))?
            .to_owned(),
    };
    Ok(text.trim_start_matches('\u{FEFF}').to_owned())
}

fn utf16(bytes: &[u8], unit: fn([u8; 2]) -> u16) -> Result<String, usize> {
    let (pairs, odd_byte) = bytes.as_chunks();
    let mut text = String::new();
    for character in char::decode_utf16(pairs.iter().copied().map(unit)) {
        text.push(character.map_err(|_| line_after(text.as_bytes()))?);
    }
    if odd_byte.is_empty() { Ok(text) } else { Err(line_after(text.as_bytes())) }
}

fn line_after(text: &[u8]) -> usize {
    text.split(|byte| *byte == b'\n').count()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_windows_saves_is_read() {
        let text = "# Zürich 🏔\r\ncluster = \"beam\"\r\n";
        for saved in [text.to_owned(), format!("\u{FEFF}{text}")] {
            let utf16 =
                |unit: fn(u16) -> [u8; 2]| saved.encode_utf16().flat_map(unit).collect::<Vec<u8>>();
            for bytes in
                [saved.clone().into_bytes(), utf16(u16::to_le_bytes), utf16(u16::to_be_bytes)]
            {
                assert_eq!(decode(&bytes).as_deref(), Ok(text));
            }
        }
        assert_eq!(decode(b"a\n# Z\xFCrich"), Err(2));
        assert_eq!(decode(b"\xFF\xFEa\0\n\0b"), Err(2));
        assert_eq!(decode(b"\xFF\xFE\x00\xD8a\0"), Err(1));
    }
}
