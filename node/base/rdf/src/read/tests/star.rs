//! RDF-star gets the same reifiers from every syntax, and RDF 1.2 keeps its own.

use super::*;
use crate::read::patch::{Changes, PatchReader};
use base64::Engine;
use std::collections::BTreeSet;

const REIFIES: &str = "<http://www.w3.org/1999/02/22-rdf-syntax-ns#reifies>";

/// The IRI as RDF4J makes it.
fn encoded(triple: &str) -> String {
    format!("<urn:rdf4j:triple:{}>", base64::engine::general_purpose::URL_SAFE.encode(triple))
}

fn named(name: &str, text: &str, options: &Options) -> (Vec<Quad>, Vec<String>) {
    let quads = options
        .read_body(
            io::Cursor::new(text.to_owned()),
            name,
            None,
            1,
            Allowance::new(u64::MAX, 1 << 30),
        )
        .unwrap();
    let progress = quads.progress();
    (
        quads.map(|quad| quad.unwrap_or_else(|error| panic!("{error}"))).collect(),
        progress.warnings(),
    )
}

fn lines(quads: &[Quad]) -> BTreeSet<String> {
    quads.iter().map(|quad| convert::to_quad(quad).unwrap().to_string()).collect()
}

fn patched(text: &str) -> Vec<(bool, Quad)> {
    let mut changes = Changes::new(1 << 20);
    PatchReader::new(io::Cursor::new(text.to_owned()), "patch")
        .unwrap()
        .read_all(&mut changes)
        .unwrap();
    changes
        .net()
        .unwrap()
        .map(Result::unwrap)
        .map(|row| (row.inserted, Quad { fact: row.fact, graph: row.graph }))
        .collect()
}

#[test]
fn a_quoted_triple_has_one_reifier_in_every_syntax() {
    let (inner, outer) = (
        encoded(r#"<<_:b <urn:p> "é>>">>"#),
        encoded(r#"<<<<_:b <urn:p> "é>>">> <urn:by> <urn:w>>>"#),
    );
    let expected = BTreeSet::from([
        format!("{inner} <urn:by> <urn:w>"),
        format!("<urn:x> <urn:doubts> {outer}"),
        format!(r#"{inner} {REIFIES} <<( _:b <urn:p> "é>>" )>>"#),
        format!("{outer} {REIFIES} <<( {inner} <urn:by> <urn:w> )>>"),
    ]);
    let star = r#"<< _:b <urn:p> "\u00e9>>" >> <urn:by> <urn:w> .
<urn:x> <urn:doubts> <<<<_:b <urn:p> "é>>">> <urn:by> <urn:w>>> .
"#;
    let other_spelling =
        encoded(r#"<< _:b <urn:p> "é>>"^^<http://www.w3.org/2001/XMLSchema#string> >>"#);
    let plain = format!("{other_spelling} <urn:by> <urn:w> .\n<urn:x> <urn:doubts> {outer} .\n");
    let options = Options { keeps_labels: true, ..Options::default() };
    for (name, text) in [
        ("a.nt", star),
        ("a.nq", star),
        ("a.ttls", star),
        ("a.trigs", star),
        ("a.nt", &plain),
        ("a.ttl", &plain),
    ] {
        let (quads, warnings) = named(name, text, &options);
        assert_eq!(
            (lines(&quads), quads.len(), warnings.len()),
            (expected.clone(), 4, 0),
            "{name}: {text}"
        );
    }
    for text in [star, &plain] {
        let rows = patched(&String::from_iter(text.lines().map(|line| format!("A {line}\n"))));
        assert_eq!(lines(&Vec::from_iter(rows.into_iter().map(|(_, quad)| quad))), expected);
    }
}

#[test]
fn the_blank_nodes_of_a_quoted_triple_are_those_of_its_file() {
    let text = "_:b <urn:p> [] {| <urn:by> 1 |} . << [] <urn:p> _:b >> <urn:by> 2 .";
    let (quads, _) = named("a.ttls", text, &Options::default());
    let stated = &quads.iter().find(|quad| quad.fact[1] == Term::Iri("urn:p".into())).unwrap().fact;
    let annotated = quads.iter().filter(|quad| quad.fact[1] == Term::Iri("urn:by".into()));
    let [first, second] =
        &Vec::from_iter(annotated.map(|quad| crate::star::quoted(&quad.fact[0]).unwrap()))[..]
    else {
        panic!()
    };
    assert!(
        first == stated && second[2] == stated[0] && second[0] != stated[2] && quads.len() == 5,
        "{quads:?}"
    );

    // An export that is loaded with new labels has the same shape.
    let exported = String::from_iter(lines(&quads).iter().map(|line| format!("{line} .\n")));
    let (again, _) = named("a.nt", &exported, &Options::default());
    assert!(
        lines(&again).is_disjoint(&lines(&quads))
            && crate::isomorphism::tests::are_equal(&again, &quads)
    );
}

#[test]
fn rdf_1_2_keeps_a_reifier_for_each_mention_with_a_warning() {
    let text = "<< <urn:a> <urn:p> 1 >> <urn:by> 1 .\n<< <urn:a> <urn:p> 1 >> <urn:by> 2 .\n";
    let read = |text: &str, is_rdf_star| {
        let (quads, warnings) =
            named("a.ttl", text, &Options { is_rdf_star, ..Options::default() });
        (BTreeSet::from_iter(quads.iter().map(|quad| &quad.fact[0])).len(), warnings.len())
    };
    assert_eq!([read(text, false), read(text, true)], [(2, 1), (1, 0)]);
    assert_eq!(
        [false, true].map(|is_rdf_star| read(&format!("VERSION \"1.2\"\n{text}"), is_rdf_star)),
        [(2, 0); 2]
    );
    let triple_term = "<urn:s> <urn:p> <<( <urn:a> <urn:p> <urn:b> )>>";
    assert_eq!(
        lines(&named("a.nt", &format!("{triple_term} .\n"), &Options::default()).0),
        [triple_term.to_owned()].into()
    );
}

#[test]
fn deleting_an_annotation_leaves_the_link_for_the_others() {
    let row = "<< <urn:a> <urn:p> <urn:b> >> <urn:by> <urn:w> <urn:g> .\n";
    let (added, deleted) = (patched(&format!("A {row}")), patched(&format!("D {row}")));
    assert_eq!((added.len(), &deleted), (2, &vec![(false, added[1].1.clone())]));
    assert_eq!(
        named("-", row, &Options { is_for_deleting: true, ..Options::default() }).0,
        [deleted[0].1.clone()]
    );

    // Release 0.2.0 has stored a quoted object as a triple term.
    let deleted = patched("D <urn:s> <urn:p> << <urn:a> <urn:p> <urn:b> >> .\n");
    assert!(matches!(
        &deleted[..],
        [(false, old), (false, new)]
            if matches!(old.fact[2], Term::Triple(_)) && old != new
    ));
}

#[test]
fn invalid_rdf_star_is_an_error_with_its_place() {
    let deep = format!(
        "{}<urn:a>{} <urn:p> <urn:o> .",
        "<< ".repeat(17),
        " <urn:p> <urn:o> >>".repeat(17)
    );
    for (line, column, reason) in [
        ("<< <urn:a> <urn:p> >> <urn:p> <urn:o> .", 20, "is expected here"),
        ("<< \"a\" <urn:p> <urn:o> >> <urn:p> <urn:o> .", 23, "subject"),
        ("<< <urn:a|b> <urn:p> <urn:o> >> <urn:p> <urn:o> .", 1, "odd-terms"),
        (&deep, 49, "deeper than 16"),
    ] {
        let (_, at, message) = fault(line, Format::NTriples);
        assert!(at == column && message.contains(reason), "{line}: {at} {message}");
    }
    let odd = format!("{} <urn:p> <urn:o> .\n", encoded("<<<urn:100%> <urn:p> <urn:o>>>"));
    assert!(quads(odd, Format::NTriples).unwrap_err().message.contains("in a quoted triple"));
    assert!(
        fault(r#"{"@id": {"@id": "urn:a", "urn:p": 1}, "urn:q": 2}"#, Format::JsonLd)
            .2
            .contains("JSON-LD-star")
    );
}
