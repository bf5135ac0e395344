//! Text as UTF-8, whatever encoding the file has.
//!
//! A byte-order mark decides. Without one, it is the encoding that the caller names, or the one
//! that an XML file declares, or UTF-8.

use super::compression::peek;
use encoding_rs::{DecoderResult, UTF_8, UTF_16BE, UTF_16LE};
use std::io::{self, BufRead, BufReader, Read};
use std::ops::Range;

/// An encoding of text.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Encoding(&'static encoding_rs::Encoding);

impl Encoding {
    /// The encoding of this name, as web pages and XML files write it: `windows-1252`,
    /// `iso-8859-15`, `shift_jis`.
    pub fn from_name(name: &str) -> Option<Encoding> {
        encoding_rs::Encoding::for_label(name.as_bytes()).map(Encoding)
    }
}

/// An XML declaration is shorter.
const DECLARATION_BYTES_MAX: u64 = 1024;

/// Returns the text without its byte-order mark.
pub(super) fn decoded(
    input: impl BufRead + Send + 'static,
    named: Option<Encoding>,
    is_xml: bool,
) -> io::Result<Box<dyn Read + Send>> {
    let (first, input) = peek(input, DECLARATION_BYTES_MAX)?;
    // One mark of UTF-32 begins like that of UTF-16.
    if matches!(first[..], [0xff, 0xfe, 0, 0, ..] | [0, 0, 0xfe, 0xff, ..]) {
        return Err(io::Error::other(
            "this is UTF-32: convert it to UTF-8, for example with iconv",
        ));
    }
    let (encoding, mark) = match encoding_rs::Encoding::for_bom(&first) {
        Some(marked) => marked,
        None => match (named, declared(&first).filter(|_| is_xml)) {
            (Some(named), _) => (named.0, 0),
            (None, Some(name)) => (of_declaration(&name)?, 0),
            (None, None) => (UTF_8, 0),
        },
    };
    let mut input = BufReader::with_capacity(super::BUFFER_BYTES, input);
    io::copy(&mut input.by_ref().take(mark as u64), &mut io::sink())?;
    if encoding == UTF_8 {
        return Ok(Box::new(input));
    }
    let decoder = encoding.new_decoder_without_bom_handling();
    let text = vec![0; super::BUFFER_BYTES].into();
    Ok(Box::new(Decoded { input, decoder, text, ready: 0..0, ended: false, invalid: false }))
}

/// The encoding in `<?xml version="1.0" encoding="…"?>`.
fn declared(first: &[u8]) -> Option<String> {
    let declaration = first.strip_prefix(b"<?xml")?;
    let end = declaration.windows(2).position(|two| two == b"?>")?;
    let text = String::from_utf8_lossy(&declaration[..end]).into_owned();
    let (_, value) = text.split_once("encoding")?;
    let value = value.trim_start().strip_prefix('=')?.trim_start();
    let quote = value.chars().next().filter(|c| matches!(c, '"' | '\''))?;
    Some(value[1..].split(quote).next()?.to_owned())
}

fn of_declaration(name: &str) -> io::Result<&'static encoding_rs::Encoding> {
    match Encoding::from_name(name) {
        // The declaration itself was readable as ASCII, so the program that wrote it was wrong: XML
        // from .NET often says so.
        Some(Encoding(encoding)) if encoding == UTF_16LE || encoding == UTF_16BE => Ok(UTF_8),
        Some(Encoding(encoding)) => Ok(encoding),
        None => Err(io::Error::other(format!(
            "the encoding {name:?} is unknown: convert the file to UTF-8"
        ))),
    }
}

struct Decoded<R> {
    input: R,
    decoder: encoding_rs::Decoder,
    text: Box<[u8]>,
    /// What of `text` was not returned yet.
    ready: Range<usize>,
    ended: bool,
    /// Invalid bytes follow.
    invalid: bool,
}

impl<R: BufRead> Read for Decoded<R> {
    fn read(&mut self, out: &mut [u8]) -> io::Result<usize> {
        while self.ready.is_empty() && !self.ended {
            if self.invalid {
                let name = self.decoder.encoding().name();
                return Err(io::Error::new(
                    io::ErrorKind::InvalidData,
                    format!("these bytes are not valid {name}"),
                ));
            }
            let bytes = self.input.fill_buf()?;
            let last = bytes.is_empty();
            let (result, read, written) =
                self.decoder.decode_to_utf8_without_replacement(bytes, &mut self.text, last);
            self.input.consume(read);
            self.ready = 0..written;
            match result {
                DecoderResult::InputEmpty => self.ended = last,
                DecoderResult::OutputFull => {}
                DecoderResult::Malformed(..) => self.invalid = true,
            }
        }
        let count = self.ready.len().min(out.len());
        out[..count].copy_from_slice(&self.text[self.ready.start..self.ready.start + count]);
        self.ready.start += count;
        Ok(count)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::io::Cursor;

    fn text(bytes: &[u8], named: Option<&str>, is_xml: bool) -> Result<String, String> {
        let named = named.map(|name| Encoding::from_name(name).expect(name));
        let mut text = String::new();
        let mut input =
            decoded(Cursor::new(bytes.to_vec()), named, is_xml).map_err(|e| e.to_string())?;
        input.read_to_string(&mut text).map_err(|e| e.to_string())?;
        Ok(text)
    }

    fn utf_16(text: &str, bytes: fn(u16) -> [u8; 2]) -> Vec<u8> {
        text.encode_utf16().flat_map(bytes).collect()
    }

    const LINE: &str = "<x:s> <x:p> \"café 😀\" .\n";

    #[test]
    fn marks_are_no_text_and_name_the_encoding() {
        let marked = format!("\u{feff}{LINE}");
        for bytes in [
            marked.clone().into_bytes(),
            utf_16(&marked, u16::to_le_bytes),
            utf_16(&marked, u16::to_be_bytes),
        ] {
            assert_eq!(text(&bytes, None, false).as_deref(), Ok(LINE));
            assert_eq!(
                text(&bytes, Some("latin1"), true).as_deref(),
                Ok(LINE),
                "the mark is certain"
            );
        }
        assert_eq!(text(b"\xef\xbb\xbf", None, false).as_deref(), Ok(""));
        assert!(text(b"\xff\xfe\0\0<\0\0\0", None, false).unwrap_err().contains("UTF-32"));
    }

    #[test]
    fn utf_16_without_a_mark_is_named() {
        let bytes = utf_16(LINE, u16::to_le_bytes);
        assert_eq!(text(&bytes, Some("utf-16le"), false).as_deref(), Ok(LINE));
        let cut = text(&bytes[..11], Some("utf-16le"), false);
        assert!(cut.unwrap_err().contains("not valid UTF-16LE"));
    }

    #[test]
    fn xml_declares_its_encoding() {
        let xml = |name: &str, e: &[u8]| {
            [b"<?xml version='1.0' encoding = '", name.as_bytes(), b"'?><a>", e, b"</a>"].concat()
        };
        let value = |bytes: &[u8]| {
            text(bytes, None, true).map(|text| text.split(['<', '>']).nth(4).unwrap().to_owned())
        };
        assert_eq!(value(&xml("ISO-8859-1", b"\xe9")).as_deref(), Ok("é"));
        assert_eq!(value(&xml("Windows-1251", b"\xe9")).as_deref(), Ok("й"));
        assert_eq!(value(&xml("utf-16", "é".as_bytes())).as_deref(), Ok("é"));
        assert!(value(&xml("ebcdic", b"\xe9")).unwrap_err().contains("\"ebcdic\" is unknown"));
        assert_eq!(text(b"\xe9", Some("latin1"), false).as_deref(), Ok("é"));
        let turtle = b"<?xml encoding='latin1'?> \xc3\xa9";
        assert!(text(turtle, None, false).unwrap().ends_with('é'), "only XML declares an encoding");
    }
}
