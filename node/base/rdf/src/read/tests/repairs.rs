//! Odd terms are repaired in the same way in every format.

use super::*;
use std::sync::mpsc::channel;

const XML: &str = "xmlns:r='http://www.w3.org/1999/02/22-rdf-syntax-ns#' xmlns:e='urn:'";

/// The objects of the facts, and the reports.
fn repaired(text: &str, format: Format) -> (Vec<String>, Vec<String>) {
    let (sender, reports) = channel();
    let repairs =
        Repairs::new(move |repair| sender.send(repair.to_string()).map_err(io::Error::other));
    let options = Options { odd_terms: OddTerms::Repair, repairs, ..Options::default() };
    let quads = read_with(&options, io::Cursor::new(text.to_owned()), format).unwrap();
    let object = |quad: Quad| crate::write::text(&quad.fact[2]).unwrap();
    let objects =
        quads.map(|quad| object(quad.unwrap_or_else(|error| panic!("{error}")))).collect();
    (objects, reports.try_iter().collect())
}

#[test]
fn odd_terms_get_one_spelling_in_all_formats_and_are_reported_with_their_lines() {
    let lines = "<urn:s> <urn:p> <http://c.example/a|b c\u{FFFD}> .\n<urn:s> <urn:p> \
                 \"x\"@zh-classical .\n<urn:s> <urn:p> \"\\uD83D\\uDE00\\uD83D\" .\n";
    let xml = format!(
        "<r:Description {XML}><e:p r:resource='http://c.example/a|b c\u{FFFD}'/>\n<e:p \
         xml:lang='zh_classical'>x</e:p>\n<e:p>&#xD83D;&#xDE00;&#xD83D;</e:p></r:Description>"
    );
    let json = "{\"urn:p\": [{\"@id\": \"http://c.example/a|b c\u{FFFD}\"},\n{\"@value\": \"x\", \
                \"@language\": \"zh-classical\"},\n\"\\uD83D\\uDE00\\uD83D\"]}";
    for (text, format) in [
        (lines, Format::NTriples),
        (lines, Format::Turtle),
        (&xml, Format::RdfXml),
        (json, Format::JsonLd),
    ] {
        let (objects, reports) = repaired(text, format);
        assert_eq!(
            objects,
            ["<http://c.example/a%7Cb%20c%EF%BF%BD>", "\"x\"@zh-x-classica-l", "\"😀\u{FFFD}\""],
            "{format:?}"
        );
        let reports_line =
            |line| reports.iter().any(|report| report.starts_with(&format!("data:{line}:")));
        assert!(
            (1..=3).all(reports_line) && reports[0].contains("by <http://c.example/a%7Cb"),
            "{format:?}: {reports:#?}"
        );
    }
    for (text, format) in
        [(lines, Format::NTriples), (lines, Format::Turtle), (&xml, Format::RdfXml)]
    {
        assert!(
            quads(text, format).unwrap_err().message.contains("odd-terms to repair"),
            "{format:?}"
        );
    }
}

#[test]
fn terms_that_the_grammar_forbids_are_repaired_too() {
    let table = [
        ("\"x\"@en_US", "\"x\"@en-us"),
        ("\"\\\"@a_b\"@en-", "\"\\\"@a_b\"@en"),
        ("\"x\"@123", "\"x\"@und-x-123"),
        ("\"x\"@ar_EG--rtl", "\"x\"@ar-eg--rtl"),
        ("\"x\"@", "\"x\""),
        ("< http://c.example/a >", "<http://c.example/a>"),
        ("<http://c.example/a\\b>", "<http://c.example/a%5Cb>"),
    ];
    for (format, (odd, expected)) in [Format::NTriples, Format::Turtle]
        .into_iter()
        .flat_map(|format| table.map(|row| (format, row)))
    {
        let (objects, reports) =
            repaired(&format!("<urn:s> <urn:p> {odd} . # it's \"x\"@a_b\n"), format);
        assert_eq!((objects, reports.len()), (vec![expected.to_owned()], 1), "{odd} {reports:?}");
    }
}

#[test]
fn the_error_of_a_statement_is_the_one_that_cannot_be_repaired() {
    let options = Options { odd_terms: OddTerms::Repair, ..Options::default() };
    let text = io::Cursor::new("<urn:a|b> <urn:p> 1 ;\n<urn:r> oops .");
    assert_eq!(
        read_with(&options, text, Format::Turtle).unwrap().next().unwrap().unwrap_err().line,
        Some(2)
    );
}

#[test]
fn an_odd_namespace_is_repaired_once_for_all_its_names() {
    let (objects, reports) = repaired(
        "@prefix p: <http://c.example/a|b/> .\n<urn:s> <urn:p> p:c .\n<urn:s> <urn:p> p:d .",
        Format::Turtle,
    );
    assert_eq!(
        (objects, reports.len()),
        (["c", "d"].map(|name| format!("<http://c.example/a%7Cb/{name}>")).to_vec(), 1)
    );
}

#[test]
fn a_label_that_is_no_name_still_names_one_node() {
    let text = format!(
        "<r:Description {XML}><e:p r:nodeID='1'/><e:p r:nodeID='1'/><e:p r:nodeID='-1'/><e:p \
         e:q=''/></r:Description>"
    );
    let (objects, reports) = repaired(&text, Format::RdfXml);
    let nodes = std::collections::BTreeSet::from_iter(
        objects.iter().filter(|object| object.starts_with("_:")),
    );
    assert_eq!((nodes.len(), reports.len()), (3, 3), "{objects:?}");
}

#[test]
fn a_relative_iri_and_a_broken_statement_are_no_odd_terms() {
    let options = Options { odd_terms: OddTerms::Repair, ..Options::default() };
    for text in ["<s> <urn:p> <urn:o> .\n", "<urn:s> <urn:p> <urn:a|b> <urn:c> <urn:d> .\n"] {
        for format in [Format::NTriples, Format::Turtle] {
            assert!(
                read_with(&options, io::Cursor::new(text), format)
                    .unwrap()
                    .all(|quad| quad.is_err()),
                "{text}"
            );
        }
    }
}
