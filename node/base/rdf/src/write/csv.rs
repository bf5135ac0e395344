//! Writes rows as CSV (SPARQL 1.2 Query Results CSV and TSV Formats; RFC 4180). The serializer of
//! the library quotes only literals, and the crate `csv` cannot quote a chosen cell.

use beam_wire::Term;
use std::borrow::Cow;
use std::io::{self, Write};

/// A spreadsheet runs a cell that begins with one of these. Some also take the full-width forms.
const FORMULA_STARTS: [char; 8] = ['=', '+', '-', '@', '＝', '＋', '－', '＠'];

pub(super) struct Csv<W> {
    pub output: W,
    for_spreadsheet: bool,
}

impl<W: Write> Csv<W> {
    /// Writes the header.
    pub(super) fn start(
        mut output: W,
        variables: &[String],
        for_spreadsheet: bool,
    ) -> io::Result<Csv<W>> {
        // Without the byte-order mark, Excel reads the file in the encoding of its locale.
        let mark = if for_spreadsheet { "\u{feff}" } else { "" };
        write!(output, "{mark}{}\r\n", variables.join(","))?;
        Ok(Csv { output, for_spreadsheet })
    }

    pub(super) fn write(&mut self, row: &[Option<Term>]) -> io::Result<()> {
        // In many locales, spreadsheets also split cells at the last two.
        let special: &[u8] = if self.for_spreadsheet { b"\",\r\n;\t" } else { b"\",\r\n" };
        for (column, term) in row.iter().enumerate() {
            let mut cell = term.as_ref().map_or(Cow::Borrowed(""), cell);
            if self.for_spreadsheet {
                cell = without_formulas(&cell).into();
            }
            // Readers skip a line that is empty or blank.
            let is_blank_line = row.len() == 1 && cell.trim().is_empty();
            if is_blank_line || cell.bytes().any(|c| special.contains(&c)) {
                cell = quoted(&cell).into();
            }
            if column > 0 {
                self.output.write_all(b",")?;
            }
            self.output.write_all(cell.as_bytes())?;
        }
        self.output.write_all(b"\r\n")
    }
}

/// The text of a term, before the quoting of the cell.
fn cell(term: &Term) -> Cow<'_, str> {
    match term {
        Term::Iri(text)
        | Term::Literal { lexical: text, .. }
        | Term::LangLiteral { lexical: text, .. } => text.into(),
        Term::Blank(label) => format!("_:{label}").into(),
        Term::Triple(parts) => {
            let [subject, predicate, object] = parts.each_ref().map(|part| match part {
                Term::Literal { lexical, .. } | Term::LangLiteral { lexical, .. } => {
                    quoted(lexical).into()
                }
                part => cell(part),
            });
            format!("<<( {subject} {predicate} {object} )>>").into()
        }
    }
}

fn quoted(text: &str) -> String {
    format!("\"{}\"", text.replace('"', "\"\""))
}

/// The cell with an apostrophe wherever a formula may begin. A spreadsheet that splits lines at
/// semicolons or tabs does not see the quotes of later columns, so a cell may also begin after one
/// of these, or after a line end.
fn without_formulas(cell: &str) -> String {
    const SEPARATORS: [char; 4] = [';', '\t', '\r', '\n'];
    let mut text = String::from(if may_be_formula(cell) { "'" } else { "" });
    for (number, piece) in cell.split_inclusive(SEPARATORS).enumerate() {
        if number > 0 && may_be_formula(piece.trim_end_matches(SEPARATORS).trim_start_matches('"'))
        {
            text.push('\'');
        }
        text += piece;
    }
    text
}

/// Spreadsheets may ignore spaces and control characters at the beginning of a cell.
fn may_be_formula(cell: &str) -> bool {
    let is_number = || cell.parse::<f64>().is_ok() && cell.contains(|c: char| c.is_ascii_digit());
    let visible = cell.trim_start_matches(|c: char| c.is_whitespace() || c.is_control());
    cell.starts_with(['\t', '\r']) || (visible.starts_with(FORMULA_STARTS) && !is_number())
}
