//! JSON-LD. The whole document must fit into memory, because its meaning can depend on its end.

use super::text::{Place, Text};
use super::unnamed::Unnamed;
use super::{Found, Invalid, PART_BYTES_MAX, Parser, check, too_large, without_place};
use oxrdfio::{JsonLdProfileSet, LoadedDocument, RdfFormat, RdfParser};
use std::error::Error;
use std::io::Read;
use std::path::PathBuf;

/// The nesting of objects and arrays. The parser recurses, and buffers each level.
const DEPTH_MAX: usize = 128;

pub(super) struct JsonLd {
    text: Text,
    base: Option<String>,
    /// Where contexts may be, if the document is a file.
    directory: Option<PathBuf>,
}

impl JsonLd {
    pub(super) fn new(base: Option<String>, directory: Option<PathBuf>, text: Box<dyn Read + Send>) -> JsonLd {
        JsonLd { text: Text::new(text), base, directory }
    }

    fn parse(&self, text: &[u8]) -> Result<Vec<Found>, Invalid> {
        check_depth(text)?;
        let parser = RdfParser::from_format(RdfFormat::JsonLd { profile: JsonLdProfileSet::empty() });
        let based = match &self.base {
            Some(base) => parser.with_base_iri(base).map_err(|error| Invalid::fatal(None, error.to_string()))?,
            None => parser,
        };
        let directory = self.directory.clone();
        let parser = based.for_slice(text).with_document_loader(move |url| context(url, directory.as_ref()));
        let (mut quads, mut invalid) = (Vec::new(), Vec::new());
        for quad in parser {
            match quad {
                Ok(quad) => match check(quad) {
                    Ok(quad) => quads.push(quad),
                    Err(message) => invalid.push(message),
                },
                Err(error) => {
                    let message = without_place(&error.to_string()).to_owned();
                    match error.location() {
                        // This is no JSON from here on.
                        Some(at) => {
                            let place = Place { line: at.start.line + 1, column: at.start.column + 1 };
                            return Err(Invalid::fatal(Some(place), message));
                        }
                        None => invalid.push(message),
                    }
                }
            }
        }
        Unnamed::default().number(&mut quads, text);
        let invalid = invalid.into_iter().map(|message| Err(Invalid::somewhere(message)));
        Ok(invalid.chain(quads.into_iter().map(Ok)).collect())
    }
}

fn check_depth(text: &[u8]) -> Result<(), Invalid> {
    let (mut bytes, mut depth, mut in_string) = (text.iter().enumerate(), 0_usize, false);
    while let Some((at, byte)) = bytes.next() {
        match (byte, in_string) {
            (b'\\', true) => _ = bytes.next(),
            (b'"', _) => in_string = !in_string,
            (b'{' | b'[', false) => depth += 1,
            (b'}' | b']', false) => depth = depth.saturating_sub(1),
            _ => {}
        }
        if depth > DEPTH_MAX {
            let message = format!("objects and arrays nest deeper than {DEPTH_MAX} levels: flatten the document");
            return Err(Invalid::fatal(Some(Place::START.after(&text[..at])), message));
        }
    }
    Ok(())
}

/// Reads a context that the document refers to. Beam opens no connections for it.
fn context(url: &str, directory: Option<&PathBuf>) -> Result<LoadedDocument, Box<dyn Error + Send + Sync>> {
    let directory = directory.ok_or("contexts are not fetched: write the context into the document")?;
    let file = url::Url::parse(url).ok().filter(|url| url.scheme() == "file").and_then(|url| url.to_file_path().ok());
    let Some(file) = file.filter(|file| file.starts_with(directory)) else {
        return Err(
            "only contexts beside the document are read: save it there, and refer to it by its file name".into()
        );
    };
    let content = std::fs::read(&file)?;
    Ok(LoadedDocument { url: url.into(), content, format: RdfFormat::JsonLd { profile: JsonLdProfileSet::empty() } })
}

impl Parser for JsonLd {
    fn next(&mut self) -> Result<Option<Vec<Found>>, Invalid> {
        self.text.fill(PART_BYTES_MAX + 1);
        let count = self.text.bytes().len();
        if self.text.has_failed() || count == 0 {
            return self.text.end();
        }
        if count > PART_BYTES_MAX {
            return Err(Invalid::fatal(None, format!("{}: convert it to N-Quads", too_large("JSON-LD document"))));
        }
        let text = self.text.take(count);
        self.parse(&text).map(Some)
    }
}
