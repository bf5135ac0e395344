//! RDF Thrift and RDF/JSON. The tests with Jena and RDF4J show that these programs agree.

use crate::read::{Allowance, Options, PeerFormat, Quad, ReadError};
use beam_wire::term::DEPTH_MAX;
use std::io::Cursor;

/// A field with a term, which is `<a:b>`.
const IRI: &[u8] = b"\x1c\x1c\x18\x03a:b\0\0";

fn read(format: PeerFormat, bytes: &[u8]) -> Result<Vec<String>, ReadError> {
    let options = Options { peer_format: Some(format), keeps_labels: true, ..Options::default() };
    let quads = options.read_body(
        Cursor::new(bytes.to_vec()),
        "body",
        None,
        1,
        Allowance::new(u64::MAX, 8 << 20),
    )?;
    let text = |quad: Quad| {
        Vec::from_iter(
            quad.fact[2..].iter().chain(&quad.graph).map(|term| crate::write::text(term).unwrap()),
        )
    };
    quads
        .map(|quad| Ok(text(quad?).join(" ").replace("http://www.w3.org/2001/XMLSchema#", "")))
        .collect()
}

/// A row of Thrift with this object.
fn triple(object: &[u8]) -> Vec<u8> {
    [b"\x2c", IRI, IRI, b"\x1c", object, b"\0\0\0"].concat()
}

#[test]
fn thrift_has_numbers_and_prefixed_names() {
    let rows = [
        b"\x1c\x18\x01p\x18\x02a:\0\0".to_vec(),
        triple(b"\x4c\x18\x01p\x18\x01x\0"),
        triple(b"\xa6\x05"),
        triple(&[&b"\xb7"[..], &1.5_f64.to_le_bytes()].concat()),
        triple(b"\xcc\x16\x05\x15\x04\0"),
    ];
    let objects = ["<a:x>", r#""-3"^^<integer>"#, r#""1.5"^^<double>"#, r#""-0.03"^^<decimal>"#];
    assert_eq!(read(PeerFormat::Thrift, &rows.concat()).unwrap(), objects);
    for length in 1..rows[2].len() {
        assert!(
            read(PeerFormat::Thrift, &rows[2][..length]).unwrap_err().message.contains("cut off"),
            "{length}"
        );
    }
}

#[test]
fn an_error_in_thrift_names_the_offset_of_its_row() {
    let deep = [b"\x9c", IRI, IRI, b"\x1c"].concat().repeat(DEPTH_MAX + 1);
    for (object, expected) in [
        (&b"\x1c\x18\xff\xff\xff\xff\x07"[..], "length 2147483647"),
        (b"\x1c\x18\x01\xff\0", "not valid in its charset"),
        (b"\x4c\x18\x01p\x18\x01x\0", "the prefix \"p\" is used before it is declared"),
        (b"\xcc\x16\x05\x15\xfe\x7f\0", "more than 1000 digits"),
        (b"\x5c\x18\x01x\0", "a term of RDF is expected"),
        (&deep, "nested"),
    ] {
        let first = triple(b"\xa6\x05");
        let error = read(PeerFormat::Thrift, &[&first[..], &triple(object)].concat())
            .unwrap_err()
            .to_string();
        assert!(
            error.contains(&format!("byte {}", first.len())) && error.contains(expected),
            "{error}"
        );
    }
}

#[test]
fn a_value_of_rdf_json_is_in_each_of_its_graphs() {
    let document = r#"{"a:s": {"a:p": [{"value": "x", "lang": "en-GB", "type": "literal", "graphs": ["a:g", null, "_:h"]}], "a:q": []}}"#;
    let with_mark = format!("\u{feff}{document}");
    assert_eq!(
        read(PeerFormat::RdfJson, with_mark.as_bytes()).unwrap(),
        [r#""x"@en-gb <a:g>"#, r#""x"@en-gb"#, r#""x"@en-gb _:h"#]
    );
}

#[test]
fn an_error_in_rdf_json_names_its_line_and_column() {
    for (value, column, expected) in [
        (r#"{"type": "literal", "value": []}"#, 30, "one string"),
        (r#"{"type": "uri", "iri": "a:o"}"#, 17, "no key \"iri\""),
        (r#"{"type": "iri", "value": "a:o"}"#, 31, "uri, bnode or literal"),
        (r#"{"type": "uri"}"#, 15, "lacks the key \"value\""),
        ("[[[[", 1, "an object is expected"),
    ] {
        let document = format!("{{\"a:s\": {{\"a:p\": [\n{value}]}}}}");
        let error = read(PeerFormat::RdfJson, document.as_bytes()).unwrap_err().to_string();
        assert!(error.contains(&format!(":2:{column}")) && error.contains(expected), "{error}");
    }
}
