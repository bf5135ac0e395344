//! SPARQL Query Results JSON. Most results have this format, and the library's writer takes several
//! times as long.

use super::WriteError;
use crate::convert;
use beam_wire::term::{Direction, Term};
use oxrdf::vocab::xsd;
use std::io::{self, Write};

pub(super) struct Json<W> {
    output: W,
    /// For each variable, its name as a key.
    keys: Vec<Vec<u8>>,
    has_rows: bool,
}

impl<W: Write> Json<W> {
    pub fn start(mut output: W, names: &[String]) -> io::Result<Json<W>> {
        output.write_all(br#"{"head":{"vars":"#)?;
        serde_json::to_writer(&mut output, names)?;
        output.write_all(br#"},"results":{"bindings":["#)?;

        let key = |name: &String| {
            let mut key = Vec::with_capacity(name.len() + 3);
            write_text(&mut key, name)?;
            key.push(b':');
            Ok(key)
        };
        Ok(Json {
            output,
            keys: names.iter().map(key).collect::<io::Result<_>>()?,
            has_rows: false,
        })
    }

    pub fn write(&mut self, row: &[Option<Term>]) -> Result<(), WriteError> {
        for triple in row.iter().flatten().filter(|term| matches!(term, Term::Triple(_))) {
            convert::to_oxrdf(triple)?;
        }

        let output = &mut self.output;
        output.write_all(if std::mem::replace(&mut self.has_rows, true) { b",{" } else { b"{" })?;
        let bound = self.keys.iter().zip(row).filter_map(|(key, term)| Some((key, term.as_ref()?)));
        for (position, (key, term)) in bound.enumerate() {
            if position > 0 {
                output.write_all(b",")?;
            }
            output.write_all(key)?;
            write_term(output, term)?;
        }
        Ok(output.write_all(b"}")?)
    }

    pub fn finish(mut self) -> io::Result<W> {
        self.output.write_all(b"]}}").map(|()| self.output)
    }
}

fn write_term(output: &mut impl Write, term: &Term) -> io::Result<()> {
    match term {
        Term::Iri(iri) => write_member(output, br#"{"type":"uri","value":"#, iri)?,
        Term::Blank(label) => write_member(output, br#"{"type":"bnode","value":"#, label)?,
        Term::Literal { lexical, datatype } => {
            write_member(output, br#"{"type":"literal","value":"#, lexical)?;
            if datatype != xsd::STRING.as_str() {
                write_member(output, br#","datatype":"#, datatype)?;
            }
        }
        Term::LangLiteral { lexical, language, direction } => {
            write_member(output, br#"{"type":"literal","value":"#, lexical)?;
            write_member(output, br#","xml:lang":"#, language)?;
            match direction {
                Some(Direction::Ltr) => output.write_all(br#","its:dir":"ltr""#)?,
                Some(Direction::Rtl) => output.write_all(br#","its:dir":"rtl""#)?,
                None => {}
            }
        }
        Term::Triple(parts) => {
            let keys: [&[u8]; 3] =
                [br#"{"type":"triple","value":{"subject":"#, br#","predicate":"#, br#","object":"#];
            for (key, part) in keys.into_iter().zip(parts.iter()) {
                output.write_all(key)?;
                write_term(output, part)?;
            }
            output.write_all(b"}")?;
        }
    }
    output.write_all(b"}")
}

#[inline]
fn write_member(output: &mut impl Write, before: &[u8], text: &str) -> io::Result<()> {
    output.write_all(before)?;
    write_text(output, text)
}

fn write_text(output: &mut impl Write, text: &str) -> io::Result<()> {
    // Without an early exit, the compiler tests many bytes at once.
    let needs_escapes = text
        .bytes()
        .fold(false, |any, byte| any | (byte < b' ') | (byte == b'"') | (byte == b'\\'));
    if needs_escapes {
        return Ok(serde_json::to_writer(output, text)?);
    }
    output.write_all(b"\"")?;
    output.write_all(text.as_bytes())?;
    output.write_all(b"\"")
}

#[cfg(test)]
mod tests {
    use super::*;
    use oxrdf::Variable;
    use sparesults::{QueryResultsFormat, QueryResultsSerializer};

    #[test]
    fn the_bytes_are_those_of_the_library() {
        let text = String::from_iter(('\0'..='\u{a0}').chain(['\u{2028}', '\u{1F600}']));
        let typed = |lexical: &str, datatype: &str| Term::Literal {
            lexical: lexical.into(),
            datatype: datatype.into(),
        };
        let tagged =
            |direction| Term::LangLiteral {
                lexical: "é".into(), language: "ar".into(), direction
            };
        let iri = Term::Iri("http://a/é".into());
        let triple =
            |object| Term::Triple(Box::new([Term::Blank("b".into()), iri.clone(), object]));
        let mut terms = vec![
            iri.clone(),
            typed(&text, xsd::STRING.as_str()),
            typed("", "x:t"),
            triple(triple(tagged(None))),
        ];
        terms.extend([Direction::Ltr, Direction::Rtl].map(Some).map(tagged));
        terms.extend(["\"", "\\", "\x1f"].map(|one| typed(one, "x:t")));

        let names = ["a", "é"].map(String::from);
        let variables = names.each_ref().map(Variable::new_unchecked);
        let library = QueryResultsSerializer::from_format(QueryResultsFormat::Json);
        let mut expected =
            library.serialize_solutions_to_writer(Vec::new(), variables.to_vec()).unwrap();
        let mut found = Json::start(Vec::new(), &names).unwrap();
        let rows_of = |term: Term| {
            [
                [Some(term.clone()), None],
                [None, Some(term.clone())],
                [Some(term.clone()), Some(term)],
                [None, None],
            ]
        };
        for row in terms.into_iter().flat_map(rows_of) {
            found.write(&row).unwrap();
            let terms = row
                .each_ref()
                .map(|term| term.as_ref().map(|term| convert::to_oxrdf(term).unwrap()));
            expected
                .serialize(
                    variables
                        .iter()
                        .zip(&terms)
                        .filter_map(|(variable, term)| Some((variable, term.as_ref()?))),
                )
                .unwrap();
        }
        assert_eq!(
            String::from_utf8(found.finish().unwrap()),
            String::from_utf8(expected.finish().unwrap())
        );
    }
}
