//! Places in a text, for people: line and column, and the line itself with a marker.

use crate::tokens::is_odd_blank;
use std::ops::Range;
use unicode_width::UnicodeWidthChar;

/// The widest part of a line that is shown on either side of the beginning of a mistake.
const SIDE_MAX: usize = 60;

/// Line and column of a byte, both counted from 1. A column is one character, also a tab. Lines end
/// with LF, CR LF or CR.
pub fn line_column(text: &str, at: usize) -> (usize, usize) {
    let start = line_start(text, at);
    let before = &text.as_bytes()[..start];
    let ends =
        |i: usize| before[i] == b'\n' || before[i] == b'\r' && before.get(i + 1) != Some(&b'\n');
    ((0..before.len()).filter(|i| ends(*i)).count() + 1, text[start..at].chars().count() + 1)
}

fn line_start(text: &str, at: usize) -> usize {
    // Between CR and LF, the line has not ended yet.
    let before = if text[at..].starts_with('\n') { text[..at].strip_suffix('\r') } else { None };
    before.unwrap_or(&text[..at]).rfind(['\n', '\r']).map_or(0, |i| i + 1)
}

/// The line of a mistake, with a marker below. Long lines are cut on both sides. Tabs, control
/// characters and wide characters don't shift the marker.
pub fn excerpt(text: &str, at: &Range<usize>, line: usize) -> String {
    let start = line_start(text, at.start);
    let end = text[at.start..].find(['\n', '\r']).map_or(text.len(), |n| at.start + n);
    let marked = at.end.clamp(at.start, end);
    let (before, width) = visible(text[start..at.start].chars().rev(), SIDE_MAX);
    let before: String = before.chars().rev().collect();
    let (inside, marks) = visible(text[at.start..marked].chars(), SIDE_MAX);
    let (after, _) = visible(text[marked..end].chars(), SIDE_MAX.saturating_sub(marks));
    let gutter = line.to_string().len().max(3);
    let marker = "^".repeat(marks.max(1));
    format!("\n{line:>gutter$} | {before}{inside}{after}\n{:gutter$} | {:width$}{marker}", "", "")
}

/// As much of these characters as is at most this wide, and its width. What a terminal would obey
/// is replaced.
fn visible(chars: impl Iterator<Item = char>, width_max: usize) -> (String, usize) {
    let (mut shown, mut width) = (String::new(), 0);
    for c in chars {
        let (c, times) = match c {
            '\t' => (' ', 4),
            c if is_odd_blank(c) => (' ', 1),
            c if is_invisible(c) => ('\u{FFFD}', 1),
            c => (c, 1),
        };
        // Combining characters have no width.
        if width >= width_max || shown.len() > 16 * SIDE_MAX {
            shown.push('…');
            return (shown, width + 1);
        }
        (0..times).for_each(|_| shown.push(c));
        width += c.width().unwrap_or(0) * times;
    }
    (shown, width)
}

/// Whether a terminal would obey or hide a character: controls, and those that change lines or the
/// direction of writing.
pub fn is_invisible(c: char) -> bool {
    c.is_control() || matches!(c, '\u{2028}'..='\u{202E}' | '\u{2066}'..='\u{2069}')
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lines_and_columns_are_those_of_an_editor() {
        let text = "a\r\nbé日\tx\ry\n\nz";
        let places = [
            ("a", (1, 1)),
            ("\r\n", (1, 2)),
            ("b", (2, 1)),
            ("日", (2, 3)),
            ("\t", (2, 4)),
            ("x", (2, 5)),
            ("y", (3, 1)),
            ("\nz", (4, 1)),
            ("z", (5, 1)),
        ];
        for (part, place) in places {
            let at = text.find(part).unwrap();
            assert_eq!(line_column(text, at), place, "{part:?}");
        }
        assert_eq!(line_column(text, 2), (1, 3), "between CR and LF");
        assert_eq!(line_column(text, text.len()), (5, 2));
    }

    #[test]
    fn the_marker_stands_below_the_mistake() {
        let excerpt = |text: &str, marked: &str| {
            let at = text.find(marked).unwrap();
            excerpt(text, &(at..at + marked.len()), line_column(text, at).0)
        };
        assert_eq!(
            excerpt("ASK {\r\n\t?s oops ?o\r\n}", "oops"),
            "\n  2 |     ?s oops ?o\n    |        ^^^^"
        );
        assert_eq!(excerpt("'日本' oops", "oops"), "\n  1 | '日本' oops\n    |        ^^^^");
        assert_eq!(excerpt("\u{1b}[2J oops", "oops"), "\n  1 | \u{FFFD}[2J oops\n    |      ^^^^");
        assert_eq!(excerpt("one\ntwo", "ne\ntwo"), "\n  1 | one\n    |  ^^");
        assert_eq!(excerpt("x", ""), "\n  1 | x\n    | ^");
        let long = format!("{} oops {}", "a".repeat(500), "b".repeat(500));
        let lines = excerpt(&long, "oops");
        let lines: Vec<&str> = lines.lines().skip(1).collect();
        assert!(
            lines[0].chars().count() < 140
                && lines[0].contains("…aaa")
                && lines[0].ends_with("bbb…"),
            "{lines:?}"
        );
        assert_eq!(
            lines[0].chars().position(|c| c == 'o'),
            lines[1].chars().position(|c| c == '^')
        );
    }
}
