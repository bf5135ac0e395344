//! Writes changes as [RDF Patch](https://jena.apache.org/documentation/rdf-patch/).
//!
//! ```text
//! TX .
//! # transaction 1.42
//! D <_:b1> <urn:city> "Cork" <urn:people> .
//! A <_:b1> <urn:city> "Oslo" <urn:people> .
//! TC .
//! ```
//!
//! Terms are written as in N-Quads, with two differences. A blank node is `<_:label>`, because
//! Jena's reader drops the first character of `_:label`. And every character that some reader takes
//! for the end of a line is escaped, so a row is one line for all of them.

use crate::label::to_foreign;
use beam_wire::Version;
use beam_wire::message::api::FactChange;
use beam_wire::term::{Direction, Term, XSD_STRING};
use std::fmt::{Display, Write};

/// Gathers the rows of patches as text. Nothing is allocated for a row.
#[derive(Default)]
pub struct PatchWriter {
    /// The rows so far. The caller takes them from here, and may add its own lines.
    pub text: String,
    line_prefix: &'static str,
}

impl PatchWriter {
    /// A writer that begins each line with a prefix, such as the `data: ` of server-sent events.
    pub fn with_line_prefix(line_prefix: &'static str) -> PatchWriter {
        PatchWriter { text: String::new(), line_prefix }
    }

    /// Begins a transaction.
    pub fn begin(&mut self) {
        self.line("TX .\n");
    }

    /// Begins a change set of a feed, with a comment that has its kind and its version.
    pub fn begin_change_set(&mut self, kind: impl Display, version: Version) {
        self.begin();
        self.comment(format_args!("{kind} {version}"));
    }

    /// Writes a comment, which must have no line break.
    pub fn comment(&mut self, comment: impl Display) {
        self.line("# ");
        writeln!(self.text, "{comment}").expect("strings grow");
    }

    /// Writes the row of a change.
    pub fn row(&mut self, FactChange { inserted, fact, graph }: &FactChange) {
        self.line(if *inserted { "A " } else { "D " });
        for term in fact.iter().chain(graph) {
            self.term(term);
            self.text.push(' ');
        }
        self.text.push_str(".\n");
    }

    /// Ends a transaction.
    pub fn commit(&mut self) {
        self.line("TC .\n");
    }

    /// Ends a transaction whose rows must be discarded.
    pub fn abort(&mut self) {
        self.line("TA .\n");
    }

    fn line(&mut self, beginning: &str) {
        self.text.push_str(self.line_prefix);
        self.text.push_str(beginning);
    }

    fn term(&mut self, term: &Term) {
        match term {
            Term::Iri(iri) => self.iri(iri),
            Term::Blank(label) => self.blank(label),
            Term::Literal { lexical, datatype } => {
                self.string(lexical);
                if datatype != XSD_STRING {
                    self.text.push_str("^^");
                    self.iri(datatype);
                }
            }
            Term::LangLiteral { lexical, language, direction } => {
                self.string(lexical);
                self.text.push('@');
                self.text.push_str(language);
                self.text.push_str(match direction {
                    None => "",
                    Some(Direction::Ltr) => "--ltr",
                    Some(Direction::Rtl) => "--rtl",
                });
            }
            Term::Triple(parts) => {
                self.text.push_str("<<( ");
                for part in &**parts {
                    self.term(part);
                    self.text.push(' ');
                }
                self.text.push_str(")>>");
            }
        }
    }

    /// A valid IRI has no ASCII character that needs an escape.
    fn iri(&mut self, iri: &str) {
        self.text.push('<');
        if iri.is_ascii() {
            self.text.push_str(iri);
        } else {
            iri.chars().for_each(|c| self.character(c, is_invisible(c)));
        }
        self.text.push('>');
    }

    /// The label of another system may have any character.
    fn blank(&mut self, label: &str) {
        self.text.push_str("<_:");
        for c in to_foreign(label).chars() {
            let is_excluded = matches!(c, '<' | '>' | '"' | '{' | '}' | '|' | '^' | '`' | '\\');
            self.character(c, is_excluded || is_invisible(c));
        }
        self.text.push('>');
    }

    fn string(&mut self, lexical: &str) {
        self.text.push('"');
        // Without branches, so that many bytes are compared at once.
        let is_special =
            |byte: u8| !(b' '..=b'~').contains(&byte) | (byte == b'"') | (byte == b'\\');
        if lexical.bytes().fold(false, |any, byte| any | is_special(byte)) {
            lexical.chars().for_each(|c| self.character_of_string(c));
        } else {
            self.text.push_str(lexical);
        }
        self.text.push('"');
    }

    fn character_of_string(&mut self, c: char) {
        match c {
            '"' => self.text.push_str("\\\""),
            '\\' => self.text.push_str("\\\\"),
            '\n' => self.text.push_str("\\n"),
            '\r' => self.text.push_str("\\r"),
            '\t' => self.text.push_str("\\t"),
            _ => self.character(c, c != ' ' && is_invisible(c)),
        }
    }

    /// All characters that need an escape are below U+10000.
    fn character(&mut self, c: char, needs_escape: bool) {
        if needs_escape {
            write!(self.text, "\\u{:04X}", u32::from(c)).expect("strings grow");
        } else {
            self.text.push(c);
        }
    }
}

/// Controls, white space, the byte-order mark, and what is no character. Readers split lines at
/// them, drop them or refuse them.
fn is_invisible(c: char) -> bool {
    c.is_control() || c.is_whitespace() || matches!(c, '\u{FEFF}' | '\u{FFFE}' | '\u{FFFF}')
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::label::from_foreign;

    #[test]
    fn every_term_stays_on_its_line() {
        let iri = |text: &str| Term::Iri(text.into());
        let table = [
            (iri("urn:é\u{2028}\u{a0}"), r"<urn:é\u2028\u00A0>"),
            (Term::Blank("b.1".into()), "<_:b.1>"),
            (Term::Blank(from_foreign("a:b> \n")), r"<_:a:b\u003E\u0020\u000A>"),
            (Term::string("\"\\\r\nTC .\n\nid: 1\t"), r#""\"\\\r\nTC .\n\nid: 1\t""#),
            (
                Term::string("\0\u{b}\u{7f}\u{85}\u{2029} 😀"),
                r#""\u0000\u000B\u007F\u0085\u2029 😀""#,
            ),
            (
                Term::Literal { lexical: "007".into(), datatype: "urn:t".into() },
                r#""007"^^<urn:t>"#,
            ),
            (
                Term::LangLiteral {
                    lexical: "x".into(),
                    language: "ar".into(),
                    direction: Some(Direction::Rtl),
                },
                r#""x"@ar--rtl"#,
            ),
            (
                Term::Triple(Box::new([Term::Blank("b".into()), iri("urn:p"), Term::string("")])),
                r#"<<( <_:b> <urn:p> "" )>>"#,
            ),
        ];
        for (object, expected) in table {
            let mut patch = PatchWriter::with_line_prefix("data: ");
            let fact = [iri("urn:s"), iri("urn:p"), object];
            patch.row(&FactChange { inserted: false, fact, graph: Some(iri("urn:g")) });
            assert_eq!(patch.text, format!("data: D <urn:s> <urn:p> {expected} <urn:g> .\n"));
        }
    }
}
