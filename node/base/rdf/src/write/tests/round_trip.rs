//! Generated awkward terms go through each format. They come back the same from an independent
//! reader and from Beam's own, or the writer refuses them for a reason that the format's
//! specification gives.

use super::independent::{self, Row};
use super::*;
use crate::prefixes::RDF;
use crate::read::{Options, Quad};
use beam_wire::env::sim::seeds;
use beam_wire::term::{Direction, XSD};
use rand::rngs::StdRng;
use rand::seq::IndexedRandom;
use rand::{RngExt, SeedableRng};
use std::collections::BTreeMap;

const NAMESPACES: [&str; 9] = [
    "http://example.org/",
    "http://example.org/a,b/é#",
    "http://example.org/x/../?q='1'&r=",
    "http://example.org/GO_",
    "urn:x:",
    "geo:",
    "http://www.w3.org/2000/xmlns/",
    "http://www.w3.org/XML/1998/namespace",
    RDF,
];
const PREFIXES: [&str; 12] =
    ["", "ex", "a", "base", "geo", "urn", "rdf", "its", "xml", "j.0", "é", "1x"];
const IRI_PIECES: [&str; 24] = [
    "a", "type", "li", "nil", "42", "0", "_", "-", ".", ",", ";", "'", "(", ")", "&", "=", "%2C",
    "/", ":", "@", "~", "é", "日本", "😀",
];
const TEXT_PIECES: [&str; 36] = [
    "a", " ", "  ", "\t", "\n", "\r", "\r\n", "\"", "\"\"\"", "'", "\\", "\\n", "\\u0041", ",",
    ";", "<", ">", "&", "&amp;", "&#13;", "]]>", "<!--", "=", "@", "#", "_:b", "^^", "é",
    "e\u{301}", "😀", "\u{7f}", "\u{85}", "\u{a0}", "\u{2028}", "\u{feff}", "\u{fffd}",
];
/// XML 1.0 cannot have these.
const CONTROLS: [char; 5] = ['\0', '\u{8}', '\u{c}', '\u{1b}', '\u{ffff}'];
const VALUES: [&str; 14] = [
    "0", "-0", "007", "+1", "-12", "1.", ".5", "1.50", "1e3", "-1.0E-3", "INF", "true", "TRUE", "",
];
const DATATYPES: [&str; 5] = ["integer", "decimal", "double", "boolean", "date"];
const LABELS: [&str; 6] = ["b", "0", "4dd7f169-1", "a.b", "_", "0123456789abcdef0123"];

/// Draws terms.
struct Terms(StdRng);

impl Terms {
    fn one_of(&mut self, texts: &[&'static str]) -> &'static str {
        texts.choose(&mut self.0).unwrap()
    }

    fn some_of(&mut self, pieces: &[&'static str], max: usize) -> String {
        (0..self.0.random_range(0..=max)).map(|_| self.one_of(pieces)).collect()
    }

    fn iri(&mut self) -> String {
        format!("{}{}", self.one_of(&NAMESPACES), self.some_of(&IRI_PIECES, 3))
    }

    fn text(&mut self) -> String {
        let control = self.0.random_bool(0.02).then(|| *CONTROLS.choose(&mut self.0).unwrap());
        self.some_of(&TEXT_PIECES, 4).chars().chain(control).collect()
    }

    fn node(&mut self) -> Term {
        if self.0.random_bool(0.3) {
            Term::Blank(self.one_of(&LABELS).into())
        } else {
            Term::Iri(self.iri())
        }
    }

    fn term(&mut self) -> Term {
        match self.0.random_range(0..12) {
            0..3 => self.node(),
            3..6 => Term::string(self.text()),
            6 => Term::Literal { lexical: self.text(), datatype: self.iri() },
            7 | 8 => {
                let datatype = format!("{XSD}{}", self.one_of(&DATATYPES));
                Term::Literal { lexical: self.one_of(&VALUES).into(), datatype }
            }
            9 | 10 => Term::LangLiteral {
                lexical: self.text(),
                language: self.one_of(&["en", "zh-hant-tw"]).into(),
                direction: *[None, None, Some(Direction::Ltr), Some(Direction::Rtl)]
                    .choose(&mut self.0)
                    .unwrap(),
            },
            _ => Term::Triple(Box::new([self.node(), Term::Iri(self.iri()), self.term()])),
        }
    }

    /// Facts that often share their graph, subject or predicate with the one before.
    fn quads(&mut self) -> Vec<Quad> {
        let graphs = [None, None, Some(self.node()), Some(self.node())];
        let subjects = [self.node(), self.node()];
        let predicates = [self.iri(), self.iri() + "p", format!("{RDF}type")].map(Term::Iri);
        let mut quads = Vec::new();
        for _ in 0..self.0.random_range(0..6) {
            let graph = graphs.choose(&mut self.0).unwrap();
            let subject = subjects.choose(&mut self.0).unwrap();
            for _ in 0..self.0.random_range(1..5) {
                let predicate = predicates.choose(&mut self.0).unwrap();
                quads.push(Quad {
                    fact: [subject.clone(), predicate.clone(), self.term()],
                    graph: graph.clone(),
                });
            }
        }
        quads
    }

    fn prefixes(&mut self) -> BTreeMap<String, String> {
        (0..self.0.random_range(0..8))
            .map(|_| (self.one_of(&PREFIXES).into(), self.one_of(&NAMESPACES).into()))
            .collect()
    }
}

fn has_controls(term: &Term) -> bool {
    match term {
        Term::Literal { lexical, .. } | Term::LangLiteral { lexical, .. } => {
            lexical.contains(CONTROLS)
        }
        Term::Triple(parts) => parts.iter().any(has_controls),
        Term::Iri(_) | Term::Blank(_) => false,
    }
}

/// Whether the format has a way to write the fact.
fn is_expressible(format: Format, [_, predicate, object]: &[Term; 3]) -> bool {
    match (format, predicate, object) {
        (Format::JsonLd, _, Term::Triple(_)) => false,
        (Format::RdfXml, Term::Iri(iri), _) => {
            let is_inner_expressible =
                !matches!(object, Term::Triple(parts) if !is_expressible(format, parts));
            has_xml_name(iri) && !has_controls(object) && is_inner_expressible
        }
        _ => true,
    }
}

/// Whether an IRI ends with a name that all editions of XML 1.0 allow for a property.
fn has_xml_name(iri: &str) -> bool {
    let is_name = |name: &str| {
        !name.contains([':', '/', '😀'])
            && roxmltree::Document::parse(&format!("<{name}/>")).is_ok()
    };
    let mut splits = iri.char_indices().map(|(at, _)| iri.split_at(at));
    let is_reserved = |namespace: &str| NAMESPACES[6..8].contains(&namespace);
    iri != format!("{RDF}li")
        && splits.any(|(namespace, name)| !is_reserved(namespace) && is_name(name))
}

fn written(
    format: Format,
    quads: &[Quad],
    prefixes: BTreeMap<String, String>,
) -> Result<String, WriteError> {
    let mut document = Document::new(format, Vec::new());
    document.set_prefixes(
        prefixes,
        if quads.len().is_multiple_of(2) { Declare::All } else { Declare::Used },
    );
    quads.iter().try_for_each(|quad| document.write(quad.fact.each_ref(), quad.graph.as_ref()))?;
    Ok(String::from_utf8(document.finish()?).unwrap())
}

/// Sorted, and without the bytes that writer and reader have put in front of each label.
fn comparable(mut quads: Vec<Quad>, added_bytes: usize) -> Vec<Quad> {
    fn restore(term: &mut Term, added_bytes: usize) {
        match term {
            Term::Blank(label) => *label = label.split_off(added_bytes),
            Term::Triple(parts) => parts.iter_mut().for_each(|part| restore(part, added_bytes)),
            _ => {}
        }
    }
    let terms = quads.iter_mut().flat_map(|quad| quad.fact.iter_mut().chain(&mut quad.graph));
    terms.for_each(|term| restore(term, added_bytes));
    quads.sort_unstable();
    quads
}

fn read_by_beam(format: Format, text: &str) -> Vec<Quad> {
    let options = Options { base: Some("http://example.org/base".into()), ..Options::default() };
    let allowance = crate::read::Allowance::new(u64::MAX, 64 << 20);
    let quads = options
        .read_body(io::Cursor::new(text.to_owned()), "written", format, 1, allowance)
        .unwrap();
    quads.map(|quad| quad.unwrap_or_else(|error| panic!("{error}\n{text}"))).collect()
}

#[test]
fn facts_come_back_from_every_syntax() {
    for seed in seeds(0..200) {
        let mut terms = Terms(StdRng::seed_from_u64(seed));
        let (all, prefixes) = (terms.quads(), terms.prefixes());
        for format in Format::NAMES.map(|name| Format::from_name(name).unwrap()) {
            let has_graphs = matches!(format, Format::NQuads | Format::TriG | Format::JsonLd);
            let quads = all
                .iter()
                .cloned()
                .map(|quad| Quad { graph: quad.graph.filter(|_| has_graphs), ..quad });
            let (quads, others): (Vec<_>, Vec<_>) =
                quads.partition(|quad| is_expressible(format, &quad.fact));
            for quad in others.chunks(1) {
                let refused = written(format, quad, prefixes.clone());
                assert!(matches!(refused, Err(WriteError::Row(_))), "{quad:?}: {refused:?}");
            }
            let text = written(format, &quads, prefixes.clone()).unwrap();
            let (expected, letter) = (comparable(quads, 0), usize::from(format == Format::RdfXml));
            assert_eq!(comparable(independent::quads(format, &text), letter), expected, "{text}");
            assert_eq!(comparable(read_by_beam(format, &text), 16 + letter), expected, "{text}");
        }
    }
}

fn written_rows(
    format: RowFormat,
    variables: &[String],
    rows: &[Row],
) -> Result<String, WriteError> {
    let mut output = Rows::start(format, Vec::new(), variables)?;
    output.write(rows)?;
    Ok(String::from_utf8(output.finish()?).unwrap())
}

/// What the specification puts into a cell of CSV.
fn value(term: &Term, is_inner: bool) -> String {
    match term {
        Term::Iri(iri) => iri.clone(),
        Term::Blank(label) => format!("_:{label}"),
        Term::Literal { lexical, .. } | Term::LangLiteral { lexical, .. } => match is_inner {
            true => format!("\"{}\"", lexical.replace('"', "\"\"")),
            false => lexical.clone(),
        },
        Term::Triple(parts) => {
            format!("<<( {} )>>", parts.each_ref().map(|part| value(part, true)).join(" "))
        }
    }
}

#[test]
fn rows_come_back_from_every_result_format() {
    for seed in seeds(0..200) {
        let mut terms = Terms(StdRng::seed_from_u64(seed));
        let variables = &["a", "é", "1"].map(String::from)[..terms.0.random_range(1..=3)];
        let mut row =
            |_| variables.iter().map(|_| terms.0.random_bool(0.8).then(|| terms.term())).collect();
        let rows: Vec<Row> = (0..8).map(&mut row).collect();
        let written = |format, rows: &[Row]| written_rows(format, variables, rows);

        assert_eq!(
            independent::json_rows(&written(RowFormat::Json, &rows).unwrap(), variables),
            rows
        );
        assert_eq!(
            independent::tsv_rows(&written(RowFormat::Tsv, &rows).unwrap(), variables),
            rows
        );

        let cell =
            |term: &Option<Term>| term.as_ref().map_or(String::new(), |term| value(term, false));
        let mut cells = vec![variables.to_vec()];
        cells.extend(rows.iter().map(|row| row.iter().map(cell).collect()));
        assert_eq!(independent::csv_cells(&written(RowFormat::Csv, &rows).unwrap()), cells);
        let for_people = independent::csv_cells(&written(RowFormat::Spreadsheet, &rows).unwrap());
        assert_eq!(for_people.len(), cells.len());
        for (found, cell) in for_people.concat().iter().zip(cells.concat()) {
            assert!(found.replace('\'', "") == cell.replace('\'', ""), "{found:?} for {cell:?}");
            assert!(
                !found.split([';', '\n']).any(|piece| piece.trim_start().starts_with(['=', '@'])),
                "{found:?}"
            );
        }

        let (refused, rows): (Vec<_>, Vec<_>) =
            rows.into_iter().partition(|row| row.iter().flatten().any(has_controls));
        assert!(
            refused
                .chunks(1)
                .all(|row| matches!(written(RowFormat::Xml, row), Err(WriteError::Row(_))))
        );
        assert_eq!(
            independent::xml_rows(&written(RowFormat::Xml, &rows).unwrap(), variables),
            rows
        );
    }
}
