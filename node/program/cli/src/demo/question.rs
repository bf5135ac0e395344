//! The questions that the demo asks, and their answers as a few lines of text.

use anyhow::Result;
use beam_client::{Client, Row};
use beam_rdf::prefixes::Prefixes;
use beam_rdf::readable::readable;
use beam_wire::{Position, Term};
use unicode_width::UnicodeWidthStr;

/// The lines of an answer. What does not fit is counted.
const LINES_MAX: usize = 4;
/// The columns that the last line keeps free for `and 1234 more`.
const COUNT_WIDTH: usize = 14;

/// A question in words and in SPARQL.
pub struct Question {
    /// With its question mark.
    pub text: String,
    /// A SELECT whose rows have an order.
    pub sparql: String,
    /// How a row is written.
    pub style: Style,
}

/// How a row is written in an answer.
#[derive(Clone, Copy)]
pub enum Style {
    /// A name, and a detail if the row has one: `Austria (Vienna)`.
    Names,
    /// Terms as a table shows them: `foaf:name Ada@en`.
    Terms,
}

impl Question {
    /// A question that fits any data: the facts of one resource. None if no subject is an IRI.
    pub async fn about_any_subject(
        client: &Client,
        prefixes: &Prefixes,
    ) -> Result<Option<Question>> {
        let anywhere = |triple: &str| format!("{{ {triple} }} UNION {{ GRAPH ?g {{ {triple} }} }}");
        let find = format!("SELECT ?s {{ {} FILTER (isIRI(?s)) }} LIMIT 1", anywhere("?s ?p ?o"));
        let found = client.query_all(&find, Position::Latest).await?.rows;
        let Some(subject @ Term::Iri(iri)) = found.iter().flatten().flatten().next() else {
            return Ok(None);
        };
        Ok(Some(Question {
            text: format!("What does the file say about {}?", readable(subject, prefixes)),
            sparql: format!(
                "SELECT DISTINCT ?p ?o {{ {} }} ORDER BY ?p ?o",
                anywhere(&format!("<{iri}> ?p ?o"))
            ),
            style: Style::Terms,
        }))
    }

    /// The rows as a list, in lines of at most this width.
    pub fn answer(&self, rows: &[Row], prefixes: &Prefixes, width: usize) -> Vec<String> {
        let items: Vec<String> = rows.iter().map(|row| self.style.write(row, prefixes)).collect();
        list(&items, width)
    }
}

impl Style {
    fn write(self, row: &Row, prefixes: &Prefixes) -> String {
        let text = |term: &Term| match (self, term) {
            (Style::Names, Term::Literal { lexical, .. } | Term::LangLiteral { lexical, .. }) => {
                lexical.clone()
            }
            _ => readable(term, prefixes),
        };
        let texts: Vec<String> = row.iter().flatten().map(text).collect();
        match (self, texts.as_slice()) {
            (Style::Names, [name, detail]) => format!("{name} ({detail})"),
            _ => texts.join(" "),
        }
    }
}

/// Items with commas between them. No item is split between two lines.
fn list(items: &[String], width: usize) -> Vec<String> {
    let mut lines = vec![String::new()];
    for (done, item) in items.iter().enumerate() {
        let is_last = done + 1 == items.len();
        let item = shortened(item, width - COUNT_WIDTH - 1) + if is_last { "" } else { "," };
        let is_on_last_line = lines.len() == LINES_MAX;
        let room = if is_on_last_line && !is_last { width - COUNT_WIDTH } else { width };
        let line = lines.last_mut().expect("there is a line");
        if line.is_empty() {
            *line = item;
        } else if line.width() + 1 + item.width() <= room {
            *line += &format!(" {item}");
        } else if is_on_last_line {
            *line += &format!(" and {} more", items.len() - done);
            break;
        } else {
            lines.push(item);
        }
    }
    lines
}

/// The text, or its beginning and an ellipsis if it is wider.
fn shortened(text: &str, width: usize) -> String {
    if text.width() <= width {
        return text.to_owned();
    }
    let ends = text.char_indices().map(|(at, _)| at);
    let end = ends.take_while(|end| text[..*end].width() < width).last().unwrap_or(0);
    format!("{}…", &text[..end])
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_long_answer_is_cut_and_counts_the_rest() {
        let numbers: Vec<String> = (1001..=1100).map(|number| number.to_string()).collect();
        assert_eq!(list(&numbers[..2], 30), ["1001, 1002"]);
        assert_eq!(
            list(&numbers, 30)[2..],
            ["1011, 1012, 1013, 1014, 1015,", "1016, 1017, and 83 more"]
        );
        assert_eq!(list(&["日本語".repeat(100), "x".into()], 30), ["日本語日本語日…, x"]);
    }

    #[test]
    fn texts_of_a_file_cannot_control_the_terminal() {
        let row = vec![
            Some(Term::Iri("http://xmlns.com/foaf/0.1/name".into())),
            Some(Term::string("a\u{1b}[2J\n")),
        ];
        assert_eq!(Style::Terms.write(&row, &Prefixes::common()), r#"foaf:name "a\u001B[2J\n""#);
    }
}
