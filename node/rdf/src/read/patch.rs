//! Patches: the inserts and deletes of one transaction as text, in a subset of the RDF Patch format.
//!
//! ```text
//! TX .
//! D _:b1 <urn:city> "Cork" <urn:people> .
//! A _:b1 <urn:city> "Oslo" <urn:people> .
//! TC .
//! ```
//!
//! A line of N-Quads follows each `A` and `D`. Labels name the blank nodes of the database, and are kept. The last row
//! shows that the file is complete.
//!
//! Missing: prefixes, and several transactions in one file.

use super::lines::parse_line;
use super::{Allowance, Quad, ReadError, compression, encoding, failure, too_large};
use crate::write::text;
use beam_wire::env::{Size, Sizes};
use beam_wire::message::api::FactChange;
use beam_wire::term::TermError;
use beam_wire::{Term, codec};
use oxrdfio::{RdfFormat, RdfParser};
use std::collections::HashSet;
use std::io::{BufRead, BufReader, Read};

/// The first row of a patch.
pub const BEGIN: &str = "TX .";
/// The last row of a patch.
pub const COMMIT: &str = "TC .";

/// The row of a change, without a line end.
///
/// # Errors
/// If the fact is not valid RDF.
pub fn row(change: &FactChange) -> Result<String, TermError> {
    let code = if change.inserted { 'A' } else { 'D' };
    let terms: Vec<String> = change.fact.iter().chain(&change.graph).map(text).collect::<Result<_, _>>()?;
    Ok(format!("{code} {} .", terms.join(" ")))
}

/// Reads the changes of a patch.
pub struct PatchReader {
    file: String,
    input: BufReader<Box<dyn Read + Send>>,
    /// The number of the line that was read last.
    line: u64,
    stage: Stage,
    /// The hashes of the inserted facts. A transaction applies its deletes first, so no later row may delete one.
    inserted: HashSet<[u8; 16]>,
    sizes: Sizes,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Stage {
    Header,
    Changes,
    Committed,
}

impl PatchReader {
    /// Reads from an input, which may be compressed. `file` is its name for messages.
    ///
    /// # Errors
    /// If the first bytes cannot be read.
    pub fn new(input: impl Read + Send + 'static, file: &str) -> Result<PatchReader, ReadError> {
        let decoded = compression::decompressed(input, &Allowance::of_file())
            .and_then(|bytes| encoding::decoded(BufReader::new(bytes), None, false))
            .map_err(|error| failure(file, error.to_string()))?;
        Ok(PatchReader {
            file: file.to_owned(),
            input: BufReader::new(decoded),
            line: 0,
            stage: Stage::Header,
            inserted: HashSet::new(),
            sizes: Sizes::default(),
        })
    }

    /// The next change; none at the end of a complete patch.
    ///
    /// # Errors
    /// If a row is invalid, or the input ends before [`COMMIT`]. No change of such a patch may be committed.
    pub fn next_change(&mut self) -> Result<Option<FactChange>, ReadError> {
        while let Some(line) = self.next_line()? {
            match (self.stage, line.trim_ascii()) {
                (_, [] | [b'#', ..]) | (Stage::Header, [b'H', b' ', ..]) => {}
                (Stage::Header, row) if row == BEGIN.as_bytes() => self.stage = Stage::Changes,
                (Stage::Changes, row) if row == COMMIT.as_bytes() => self.stage = Stage::Committed,
                (Stage::Changes, [code @ (b'A' | b'D'), b' ' | b'\t', quad @ ..]) => {
                    return self.change(*code == b'A', quad).map(Some);
                }
                (Stage::Header, _) => return Err(self.error(format!("a patch begins with the line `{BEGIN}`"))),
                (Stage::Changes, _) => return Err(self.error(format!("expected `A FACT`, `D FACT` or `{COMMIT}`"))),
                (Stage::Committed, _) => {
                    return Err(self.error(format!("a patch ends with `{COMMIT}`: put the rest into another file")));
                }
            }
        }
        if self.stage != Stage::Committed {
            return Err(failure(&self.file, format!("the patch is incomplete: it lacks its last line, `{COMMIT}`")));
        }
        Ok(None)
    }

    fn next_line(&mut self) -> Result<Option<Vec<u8>>, ReadError> {
        let limit = self.sizes.get(Size::FilePartBytes);
        let mut line = Vec::new();
        self.line += 1;
        match self.input.by_ref().take(limit as u64).read_until(b'\n', &mut line) {
            Ok(0) => Ok(None),
            Ok(bytes) if bytes == limit => Err(self.error(too_large("line", &self.sizes))),
            Ok(_) => Ok(Some(line)),
            Err(error) => Err(self.error(format!("reading failed: {error}"))),
        }
    }

    fn change(&mut self, inserted: bool, quad: &[u8]) -> Result<FactChange, ReadError> {
        // A database may hold IRIs and language tags that a strict parser refuses.
        let parser = RdfParser::from_format(RdfFormat::NQuads).lenient();
        let quads = parse_line(&parser, quad, &self.sizes).map_err(|(_, message)| self.error(message))?;
        let Ok([Quad { fact, graph }]) = <[Quad; 1]>::try_from(quads) else {
            return Err(self.error("a row has exactly one fact".into()));
        };
        fact.iter().chain(&graph).try_for_each(Term::check).map_err(|error| self.error(error.to_string()))?;

        let hash = *blake3::hash(&codec::encode(&(&fact, &graph))).as_bytes().first_chunk().expect("it has 32 bytes");
        if inserted {
            self.inserted.insert(hash);
        } else if self.inserted.contains(&hash) {
            return Err(self.error("this row deletes a fact that an earlier row inserts: remove that row".into()));
        }
        Ok(FactChange { inserted, fact, graph })
    }

    fn error(&self, message: String) -> ReadError {
        ReadError { line: Some(self.line), ..failure(&self.file, message) }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(patch: &str) -> Result<Vec<FactChange>, ReadError> {
        let mut reader = PatchReader::new(std::io::Cursor::new(patch.to_owned()), "p")?;
        std::iter::from_fn(|| reader.next_change().transpose()).collect()
    }

    #[test]
    fn every_kind_of_term_is_read_as_it_was_written() {
        let iri = |text: &str| Term::Iri(text.into());
        let blank = |label: &str| Term::Blank(label.into());
        let objects = [
            blank("00ab"),
            blank("a123456789abcdef0123456789abcdef"),
            blank("0000000000000abc.c3a9-1"),
            iri("http://example.org/100%/[é]"),
            Term::string("\"\\\r\nTC .\n\0\u{2028} # "),
            Term::Literal { lexical: "007".into(), datatype: "http://www.w3.org/2001/XMLSchema#integer".into() },
            Term::LangLiteral { lexical: "x".into(), language: "a-b".into(), direction: None },
            Term::Triple(Box::new([blank("b"), iri("urn:p"), blank("c")])),
        ];
        for object in objects {
            for (inserted, graph) in [(true, None), (false, Some(iri("urn:g"))), (true, Some(blank("g")))] {
                let change = FactChange { inserted, fact: [blank("s"), iri("urn:p"), object.clone()], graph };
                let patch = format!("# a comment\r\n{BEGIN}\r\n\n{}\r\n{COMMIT}", row(&change).unwrap());
                assert_eq!(read(&patch), Ok(vec![change]));
            }
        }
    }

    #[test]
    fn an_invalid_or_incomplete_patch_is_refused_with_its_line() {
        for (patch, expected) in [
            ("", "p: the patch is incomplete"),
            ("TX .\nA <x:s> <x:p> <x:o> .\n", "p: the patch is incomplete"),
            ("<x:s> <x:p> <x:o> .", "p:1: a patch begins"),
            ("TX .\nTA .", "p:2: expected `A FACT`"),
            ("TX .\nA <x:s> <x:p>\nTC .", "p:2: "),
            ("TX .\nA <s> <x:p> <x:o> .\nTC .", "p:2: "),
            ("TX .\nA # nothing\nTC .", "p:2: a row has exactly one fact"),
            ("TX .\nA _:s <x:p> <x:o> .\nD _:s  <x:p> <x:o> .\nTC .", "p:3: this row deletes"),
            ("TX .\nTC .\nTX .", "p:3: a patch ends"),
        ] {
            let error = read(patch).unwrap_err().to_string();
            assert!(error.starts_with(expected), "{patch}: {error}");
        }
    }
}
