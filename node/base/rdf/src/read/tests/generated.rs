//! Generated documents of RDF/XML and JSON-LD, compared with other parsers.

mod jsonld;
mod xml;

use super::*;
use crate::isomorphism::tests::are_equal;
use crate::read::unnamed::Unnamed;
use oxrdfxml::RdfXmlParser;
use std::collections::BTreeSet;
use xml::Writing;

const BASE: &str = "http://base.example/a/b/c?q";

fn read_text(text: &str, format: Format) -> Vec<Quad> {
    let options = Options { base: Some(BASE.into()), ..Options::default() };
    let quads =
        read_with(&options, io::Cursor::new(text.to_owned()), format).and_then(Iterator::collect);
    quads.unwrap_or_else(|error| panic!("{error}\n{text}"))
}

/// Release 0.2.0 has read RDF/XML with that library. So a file that it has loaded gives the same
/// nodes when it is loaded again.
#[test]
fn disguised_rdf_xml_has_the_facts_and_the_labels_that_oxrdfxml_finds_in_its_plain_form() {
    for seed in 0..300 {
        let plain = xml::document(seed, Writing::Plain);
        let triples = RdfXmlParser::new().with_base_iri(BASE).unwrap().for_slice(&plain);
        let quad = |triple: oxrdf::Triple| {
            convert::from_quad(triple.in_graph(oxrdf::GraphName::DefaultGraph)).unwrap()
        };
        let mut expected = Vec::from_iter(
            triples.map(|triple| quad(triple.unwrap_or_else(|error| panic!("{error}\n{plain}")))),
        );
        Unnamed::default().number(&mut expected, plain.as_bytes());
        let labels = Labels::new(1.into());
        expected
            .iter_mut()
            .flat_map(|quad| &mut quad.fact)
            .for_each(|term| labels.rename(term, 0).unwrap());

        let disguised = xml::document(seed, Writing::Disguised);
        assert_eq!(
            BTreeSet::from_iter(read_text(&disguised, Format::RdfXml)),
            BTreeSet::from_iter(expected),
            "{disguised}"
        );
    }
}

/// Jena shares no code with Beam: it reads XML with Xerces, and JSON-LD with Titanium.
#[test]
#[ignore = ".ci/long clients"]
fn generated_documents_have_the_facts_that_jena_finds() {
    const DOCUMENTS: u64 = 3000;
    let home = tempfile::tempdir().unwrap();
    let of_seed = |seed| {
        // Java's parser loses the characters above U+FFFF of an entity.
        let text = xml::document(seed, Writing::ForJena).replace('😀', "字");
        let xml = (format!("{seed}.rdf"), Format::RdfXml, text);
        [xml, (format!("{seed}.jsonld"), Format::JsonLd, jsonld::document(seed))]
    };
    let documents = Vec::from_iter((0..DOCUMENTS).flat_map(of_seed));
    documents
        .iter()
        .for_each(|(name, _, text)| std::fs::write(home.path().join(name), text).unwrap());

    let classes = std::env::var("BEAM_JENA_6").expect("tests/clients/install.sh sets BEAM_JENA_6");
    let program = concat!(env!("CARGO_MANIFEST_DIR"), "/../../../tests/clients/ToNQuads.java");
    let converted = std::process::Command::new("java")
        .args(["-cp", &classes, program, BASE])
        .arg(home.path())
        .output()
        .unwrap();
    assert!(converted.status.success(), "{}", String::from_utf8_lossy(&converted.stderr));

    let (mut facts, mut different) = (0, Vec::new());
    for (name, format, text) in &documents {
        let of_jena = std::fs::read_to_string(home.path().join(format!("{name}.nq"))).unwrap();
        let (own, expected) = (read_text(text, *format), read_text(&of_jena, Format::NQuads));
        facts += own.len();
        if !are_equal(&own, &expected) {
            let lines = |quads: &[Quad]| {
                BTreeSet::from_iter(
                    quads
                        .iter()
                        .map(|quad| without_labels(&convert::to_quad(quad).unwrap().to_string())),
                )
            };
            let (own, expected) = (lines(&own), lines(&expected));
            let [only_own, only_expected] = [&own - &expected, &expected - &own];
            different.push(format!(
                "{name}:\n{text}\nonly Beam: {only_own:#?}\nonly Jena: {only_expected:#?}"
            ));
        }
    }
    different.sort_by_key(String::len);
    assert!(different.is_empty(), "{} documents differ, such as {}", different.len(), different[0]);
    assert!(facts > 50_000, "{facts}");
}

fn without_labels(fact: &str) -> String {
    Vec::from_iter(fact.split(' ').map(|term| if term.starts_with("_:") { "[]" } else { term }))
        .join(" ")
}
