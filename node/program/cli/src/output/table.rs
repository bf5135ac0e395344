//! The rows of a query as a table for people.
//!
//! On a terminal, a row takes one line: columns share the width, and longer values are cut, texts
//! at their end, IRIs in their middle, because it is their end that differs. A note says how to see
//! them whole. Elsewhere nothing is cut.

use beam_rdf::prefixes::Prefixes;
use beam_rdf::readable::readable;
use beam_wire::Term;
use std::io::{self, IsTerminal, Write};
use unicode_width::{UnicodeWidthChar, UnicodeWidthStr};

/// A column of a terminal is never narrower, so that something can be read of each; a line may then
/// be wider than the terminal.
const WIDTH_MIN: usize = 8;
/// Outside of a terminal, shorter values are padded to at most this width: one long text would
/// otherwise fill every line with spaces.
const PADDED_MAX: usize = 120;
/// Columns between two values.
const GAP: usize = 2;

/// Rows to print.
pub struct Rows {
    /// The variables, then each row.
    lines: Vec<Vec<String>>,
}

impl Rows {
    /// No rows yet.
    pub fn new(variables: &[String]) -> Rows {
        Rows { lines: vec![variables.iter().map(|name| format!("?{name}")).collect()] }
    }

    /// Adds a row: a term for each variable, or nothing.
    pub fn add(&mut self, row: &[Option<Term>], prefixes: &Prefixes) {
        let text = |term: &Option<Term>| {
            term.as_ref().map_or_else(String::new, |term| readable(term, prefixes))
        };
        self.lines.push(row.iter().map(text).collect());
    }

    /// Prints the table for stdout. Returns a note on what it shows, for stderr.
    pub fn print(&self, out: &mut impl Write) -> io::Result<String> {
        let width = io::stdout().is_terminal().then(terminal_size::terminal_size).flatten();
        self.print_within(width.map(|(width, _)| usize::from(width.0)), out)
    }

    fn print_within(&self, terminal: Option<usize>, out: &mut impl Write) -> io::Result<String> {
        let columns = self.lines[0].len();
        let needed: Vec<usize> = (0..columns)
            .map(|i| self.lines.iter().map(|line| line[i].width()).max().unwrap_or(0))
            .collect();
        let widths = match terminal {
            Some(width) => share(&needed, width.saturating_sub(GAP * columns)),
            None => needed.into_iter().map(|width| width.min(PADDED_MAX)).collect(),
        };
        let mut is_cut = false;
        for line in &self.lines {
            let mut text = String::new();
            for (value, width) in line.iter().zip(&widths) {
                let too_wide = terminal.is_some() && value.width() > *width;
                is_cut |= too_wide;
                let value = if too_wide { cut(value, *width) } else { value.clone() };
                let padding = width.saturating_sub(value.width()) + GAP;
                text += &value;
                text.extend(std::iter::repeat_n(' ', padding));
            }
            writeln!(out, "{}", text.trim_end())?;
        }
        let rows = match self.lines.len() - 1 {
            1 => "1 row".to_owned(),
            count => format!("{count} rows"),
        };
        let advice = "long values are cut to the width of the terminal: --output tsv or | less -S \
                      show them whole";
        Ok(if is_cut { format!("{rows}; {advice}") } else { rows })
    }
}

/// Divides a width among columns: narrow ones get what they need, and the others share the rest.
fn share(needed: &[usize], width: usize) -> Vec<usize> {
    let mut order: Vec<usize> = (0..needed.len()).collect();
    order.sort_by_key(|i| needed[*i]);
    let (mut shares, mut rest) = (vec![0; needed.len()], width);
    for (done, i) in order.into_iter().enumerate() {
        shares[i] = needed[i].min((rest / (needed.len() - done)).max(WIDTH_MIN));
        rest = rest.saturating_sub(shares[i]);
    }
    shares
}

/// A text of at most this width, with an ellipsis where it is cut.
fn cut(text: &str, width: usize) -> String {
    let tail_width = if text.starts_with('<') { width / 2 } else { 0 };
    let tail: String = beginning(text.chars().rev(), tail_width).chars().rev().collect();
    let head = beginning(text.chars(), width.saturating_sub(tail.width() + 1));
    format!("{head}…{tail}")
}

/// As many characters as fit into this width.
fn beginning(chars: impl Iterator<Item = char>, width: usize) -> String {
    let mut used = 0;
    let fits = |c: &char| {
        used += c.width().unwrap_or(0);
        used <= width
    };
    chars.take_while(fits).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn print(rows: &[[&str; 2]], terminal: Option<usize>) -> (Vec<String>, String) {
        let lines = std::iter::once(&["?id", "?text"]).chain(rows);
        let rows = Rows { lines: lines.map(|line| line.map(str::to_owned).to_vec()).collect() };
        let mut out = vec![];
        let note = rows.print_within(terminal, &mut out).unwrap();
        (String::from_utf8(out).unwrap().lines().map(str::to_owned).collect(), note)
    }

    #[test]
    fn columns_are_aligned_also_with_wide_characters() {
        let (lines, note) = print(&[["日本", "1"], ["<urn:a>", "Ada@en"], ["", "x"]], None);
        assert_eq!(lines, ["?id      ?text", "日本     1", "<urn:a>  Ada@en", "         x"]);
        assert_eq!(note, "3 rows");
        assert_eq!(print(&[["1", "x"]], Some(80)).1, "1 row");
    }

    #[test]
    fn wide_values_are_cut_to_the_terminal() {
        let text = "a long text that takes more than its share of the line";
        let iri = "<http://example.org/a/long/path/to/the/resource/42>";
        let rows = [["1", text], [iri, "日本語日本語日本語日本語"]];
        let (lines, note) = print(&rows, Some(44));
        assert!(lines.iter().all(|line| line.width() <= 44), "{lines:?}");
        assert_eq!(lines[1], format!("{:20}  {}…", "1", &text[..19]));
        assert_eq!(lines[2], "<http://e…source/42>  日本語日本語日本語…");
        assert!(
            note.starts_with("2 rows; long values are cut") && note.contains("--output tsv"),
            "{note}"
        );
        let (lines, note) = print(&rows, None);
        assert!(lines[1].ends_with(text) && lines[2].starts_with(iri), "nothing is cut elsewhere");
        assert_eq!(note, "2 rows");
    }

    #[test]
    fn one_long_value_does_not_widen_every_line() {
        let long = "x".repeat(100_000);
        let (lines, _) = print(&[[&long, "1"], ["2", "3"]], None);
        assert_eq!((lines[1].len(), lines[2].len()), (100_003, PADDED_MAX + 3));
    }

    #[test]
    fn narrow_columns_keep_their_width() {
        assert_eq!(share(&[3, 100, 50], 60), [3, 29, 28]);
        assert_eq!(share(&[3, 10], 60), [3, 10]);
        assert_eq!(share(&[100; 4], 10), [WIDTH_MIN; 4], "all can be read");
        assert_eq!(share(&[], 10), [0; 0]);
    }
}
