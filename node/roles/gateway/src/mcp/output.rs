//! The text of a result: its version, the prefixes that it uses, and tables whose terms can be
//! pasted into SPARQL.

use super::labels::Labels;
use crate::pipeline::write::CommittedWrite;
use beam_rdf::prefixes::Prefixes;
use beam_rdf::readable::is_invisible;
use beam_wire::Version;
use beam_wire::term::{Direction, Term, XSD, XSD_STRING};
use std::collections::BTreeMap;
use std::fmt::Write as _;

/// The rows of all tables of one result.
pub const ROWS_MAX: usize = 200;

const BYTES_MAX: usize = 32 << 10;

/// The part of [`BYTES_MAX`] that is kept for the version and the last sentences.
const RESERVED_BYTES: usize = 512;

/// A longer literal is cut, so that it does not crowd out the other rows.
const LITERAL_BYTES_MAX: usize = 8 << 10;

/// A result that is being written. After the first line that does not fit, it takes no other.
pub struct Output<'a> {
    version: Version,
    prefixes: &'a Prefixes,
    labels: &'a Labels,
    /// The prefixes that the lines use, with their namespaces.
    declared: BTreeMap<&'a str, &'a str>,
    lines: String,
    /// The size of the lines and the declarations.
    bytes: usize,
    rows: usize,
    reached: Option<Limit>,
    has_cut_literal: bool,
}

/// What a tool returns.
pub struct Finished {
    /// Set by a tool that has written.
    pub written: Option<CommittedWrite>,
    pub text: String,
    /// The version that was read or written.
    pub version: Version,
}

/// A value in a row.
#[derive(Clone, Copy)]
pub enum Cell<'c> {
    /// An unbound one is empty.
    Term(Option<&'c Term>),
    /// Terms with commas between them.
    Terms(&'c [Term]),
    Text(&'c str),
}

#[derive(Clone, Copy)]
enum Limit {
    Rows,
    Bytes,
}

/// A line that is not yet known to fit.
#[derive(Default)]
struct Line<'a> {
    text: String,
    /// The prefixes that no earlier line uses.
    declared: BTreeMap<&'a str, &'a str>,
    has_cut_literal: bool,
}

impl<'a> Output<'a> {
    pub fn new(version: Version, prefixes: &'a Prefixes, labels: &'a Labels) -> Output<'a> {
        Output {
            version,
            prefixes,
            labels,
            declared: BTreeMap::new(),
            lines: String::new(),
            bytes: RESERVED_BYTES,
            rows: 0,
            reached: None,
            has_cut_literal: false,
        }
    }

    pub fn rows(&self) -> usize {
        self.rows
    }

    /// Whether a line was left out.
    pub fn is_full(&self) -> bool {
        self.reached.is_some()
    }

    /// Adds a sentence, or the names of columns.
    pub fn say(&mut self, text: impl Into<String>) {
        self.add(Line { text: text.into(), ..Line::default() });
    }

    /// Adds a line that does not count as a row, with spaces between its cells.
    pub fn say_with_terms(&mut self, cells: &[Cell<'_>]) {
        self.add(self.line(cells.iter().copied(), ' '));
    }

    /// Adds a row, with tabs between its cells.
    pub fn row<'c>(&mut self, cells: impl IntoIterator<Item = Cell<'c>>) {
        if self.rows == ROWS_MAX {
            self.reached.get_or_insert(Limit::Rows);
        }
        self.add(self.line(cells, '\t'));
        self.rows += usize::from(!self.is_full());
    }

    /// Declares a prefix that no line needs, if there is room for it.
    pub fn declare(&mut self, name: &'a str, namespace: &'a str) {
        let bytes = self.bytes + declaration_bytes(name, namespace);
        if bytes <= BYTES_MAX && !self.declared.contains_key(name) {
            self.declared.insert(name, namespace);
            self.bytes = bytes;
        }
    }

    /// The whole text. `advice` says how to get what a limit has left out.
    pub fn finish(self, advice: &str) -> Finished {
        let mut text = String::with_capacity(self.bytes);
        text += &format!("Version {}\n", self.version);
        for (name, namespace) in self.declared {
            text.extend(["PREFIX ", name, ": <", namespace, ">\n"]);
        }
        text += &self.lines;

        if self.has_cut_literal {
            text += "\nThe literals that are followed by … are truncated at 8 KiB. Read the rest \
                     with SUBSTR.\n";
        }
        let limit = match self.reached {
            None => return Finished { text, version: self.version, written: None },
            Some(Limit::Rows) => format!("{ROWS_MAX} rows"),
            Some(Limit::Bytes) => format!("{} KiB, after {} rows", BYTES_MAX >> 10, self.rows),
        };
        text += &format!(
            "\nThis result is truncated: it stops at {limit}, and there are more. {advice}\n"
        );
        Finished { text, version: self.version, written: None }
    }

    fn add(&mut self, line: Line<'a>) {
        let declarations =
            line.declared.iter().map(|(name, namespace)| declaration_bytes(name, namespace));
        let bytes = self.bytes + line.text.len() + 1 + declarations.sum::<usize>();
        if bytes > BYTES_MAX {
            self.reached.get_or_insert(Limit::Bytes);
        }
        if self.is_full() {
            return;
        }

        self.bytes = bytes;
        self.lines.extend([&line.text, "\n"]);
        self.declared.extend(line.declared);
        self.has_cut_literal |= line.has_cut_literal;
    }

    fn line<'c>(&self, cells: impl IntoIterator<Item = Cell<'c>>, separator: char) -> Line<'a> {
        let mut line = Line::default();
        for (column, cell) in cells.into_iter().enumerate() {
            if line.text.len() > BYTES_MAX {
                break;
            }
            line.text.extend((column > 0).then_some(separator));
            let terms = match cell {
                Cell::Term(term) => term.map_or(&[][..], std::slice::from_ref),
                Cell::Terms(terms) => terms,
                Cell::Text(text) => {
                    line.text += text;
                    continue;
                }
            };
            for (place, term) in terms.iter().enumerate() {
                line.text += if place > 0 { ", " } else { "" };
                self.write_term(term, &mut line);
                self.write_label(term, &mut line);
            }
        }
        line
    }

    fn write_term(&self, term: &Term, line: &mut Line<'a>) {
        match term {
            Term::Iri(iri) => self.write_iri(iri, line),
            Term::Blank(label) => line.text.extend(["_:", label]),
            Term::Literal { lexical, datatype } if is_bare(lexical, datatype) => {
                line.text += lexical
            }
            Term::Literal { lexical, datatype } => {
                line.write_string(lexical);
                if datatype != XSD_STRING {
                    line.text += "^^";
                    self.write_iri(datatype, line);
                }
            }
            Term::LangLiteral { lexical, language, direction } => {
                line.write_string(lexical);
                line.text.extend(["@", language]);
                line.text += match direction {
                    None => "",
                    Some(Direction::Ltr) => "--ltr",
                    Some(Direction::Rtl) => "--rtl",
                };
            }
            Term::Triple(parts) => {
                line.text += "<<(";
                for part in parts.iter() {
                    line.text.push(' ');
                    self.write_term(part, line);
                }
                line.text += " )>>";
            }
        }
    }

    fn write_iri(&self, iri: &str, line: &mut Line<'a>) {
        let Some(short) = self.prefixes.shorten(iri) else {
            return line.text.extend(["<", iri, ">"]);
        };
        let name = short.split(':').next().unwrap_or_default();
        if !self.declared.contains_key(name) {
            line.declared.extend(self.prefixes.iter().find(|(own, _)| *own == name));
        }
        line.text += &short;
    }

    /// Leaves out a label that only repeats the end of its IRI.
    fn write_label(&self, term: &Term, line: &mut Line<'a>) {
        let Term::Iri(iri) = term else { return };
        let end = iri.rsplit(['/', '#', ':']).next().unwrap_or_default();
        if let Some(label) = self.labels.get(iri).filter(|label| !label.eq_ignore_ascii_case(end)) {
            line.text += " (";
            line.write_string(label);
            line.text += ")";
        }
    }
}

impl Line<'_> {
    /// Writes a text in quotes, on one line, with escapes for what a reader would not see.
    fn write_string(&mut self, text: &str) {
        let shown = beginning(text, LITERAL_BYTES_MAX);
        self.text.push('"');
        for c in shown.chars() {
            match c {
                '"' | '\\' => self.text.extend(['\\', c]),
                '\n' => self.text += "\\n",
                '\r' => self.text += "\\r",
                '\t' => self.text += "\\t",
                _ if is_invisible(c) => {
                    write!(self.text, "\\u{:04X}", u32::from(c)).expect("a string takes it")
                }
                _ => self.text.push(c),
            }
        }
        self.text.push('"');

        if shown.len() < text.len() {
            self.text.push('…');
            self.has_cut_literal = true;
        }
    }
}

/// Frees the part of a literal that no result shows. What remains is still long enough to be marked
/// as cut.
pub fn shorten(term: &mut Term) {
    match term {
        Term::Literal { lexical, .. } | Term::LangLiteral { lexical, .. } => {
            lexical.truncate(beginning(lexical, LITERAL_BYTES_MAX + size_of::<char>()).len());
            lexical.shrink_to_fit();
        }
        Term::Triple(parts) => parts.iter_mut().for_each(shorten),
        Term::Iri(_) | Term::Blank(_) => {}
    }
}

/// As many whole characters of a text as fit into so many bytes.
pub fn beginning(text: &str, bytes_max: usize) -> &str {
    let end = (0..=bytes_max.min(text.len())).rfind(|end| text.is_char_boundary(*end));
    &text[..end.unwrap_or(0)]
}

fn declaration_bytes(name: &str, namespace: &str) -> usize {
    "PREFIX : <>\n".len() + name.len() + namespace.len()
}

/// Whether SPARQL reads this lexical form without quotes as a literal of this datatype.
fn is_bare(lexical: &str, datatype: &str) -> bool {
    let is_digits = |text: &str| !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_digit());
    let unsigned = lexical.strip_prefix('-').unwrap_or(lexical);
    match datatype.strip_prefix(XSD) {
        _ if lexical.len() > LITERAL_BYTES_MAX => false,
        Some("boolean") => matches!(lexical, "true" | "false"),
        Some("integer") => is_digits(unsigned),
        Some("decimal") => unsigned
            .split_once('.')
            .is_some_and(|(whole, rest)| is_digits(whole) && is_digits(rest)),
        _ => false,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use beam_wire::{Epoch, LogIndex};

    fn table(terms: impl IntoIterator<Item = Term>) -> String {
        let (prefixes, labels) =
            (Prefixes::common(), Labels::from([("urn:q1".to_owned(), "One\n".to_owned())]));
        let mut output =
            Output::new(Version { epoch: Epoch(1), index: LogIndex(7) }, &prefixes, &labels);
        terms.into_iter().for_each(|term| output.row([Cell::Term(Some(&term))]));
        output.finish("Ask for less.").text
    }

    #[test]
    fn terms_are_sparql_and_only_their_prefixes_are_declared() {
        let typed = |lexical: &str, name| Term::Literal {
            lexical: lexical.into(),
            datatype: format!("{XSD}{name}"),
        };
        let name = Term::Iri("http://xmlns.com/foaf/0.1/name".into());
        let terms = [
            typed("-42", "integer"),
            typed("4.", "decimal"),
            Term::string("a\t\"b\"\\\n\u{202E}"),
            Term::Iri("urn:q1".into()),
            Term::Triple(Box::new([Term::Blank("b".into()), name, typed("true", "boolean")])),
        ];
        let expected = r#"Version 1.7
PREFIX foaf: <http://xmlns.com/foaf/0.1/>
PREFIX xsd: <http://www.w3.org/2001/XMLSchema#>
-42
"4."^^xsd:decimal
"a\t\"b\"\\\n\u202E"
<urn:q1> ("One\n")
<<( _:b foaf:name true )>>
"#;
        assert_eq!(table(terms), expected);
    }

    #[test]
    fn a_result_says_so_if_and_only_if_something_is_missing() {
        let repeated = |text: String, rows| table(vec![Term::string(text); rows]);
        assert!(!repeated("a".into(), ROWS_MAX).contains("truncated"));
        assert!(repeated("a".into(), ROWS_MAX + 1).contains("it stops at 200 rows"));

        let mut long = Term::string("é".repeat(LITERAL_BYTES_MAX));
        shorten(&mut long);
        assert!(table([long]).contains("é\"…\n\nThe literals"));

        for bytes in [163, 1000, 9000] {
            let text = repeated("x".repeat(bytes), ROWS_MAX);
            assert!(
                text.len() <= BYTES_MAX && text.contains("it stops at 32 KiB"),
                "{bytes}: {}",
                text.len()
            );
        }
    }
}
