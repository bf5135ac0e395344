use crate::read::{Allowance, Options, Quad, ReadError};
use crate::write::BinaryRdf;
use beam_wire::term::{DEPTH_MAX, Term};
use std::io::Cursor;

/// The header of version 2, which has 14 bytes.
const HEADER: &[u8] = b"BRDF\0\0\0\x02\x05UTF-8";
const IRI: &[u8] = b"\x01\x03a:b";

fn read_within(bytes: Vec<u8>, allowance: Allowance) -> Result<Vec<Quad>, ReadError> {
    let options = Options { keeps_labels: true, ..Options::default() };
    options.read_body(Cursor::new(bytes), "body", None, 1, allowance)?.collect()
}

fn read(parts: &[&[u8]]) -> Result<Vec<Quad>, ReadError> {
    read_within(parts.concat(), Allowance::new(u64::MAX, 0))
}

fn iri() -> Term {
    Term::Iri("a:b".into())
}

#[test]
fn version_1_returns_every_kind_of_term_and_no_part_of_a_document_passes_for_a_whole_one() {
    let objects = [
        Term::Blank("b-1".into()),
        Term::string("\0 ä 🦀"),
        Term::Literal { lexical: "01".into(), datatype: "a:type".into() },
        Term::LangLiteral { lexical: String::new(), language: "de-at".into(), direction: None },
        Term::Triple(Box::new([iri(), iri(), Term::Triple(Box::new([iri(), iri(), iri()]))])),
    ];
    let graphs = [None, Some(iri()), Some(Term::Blank("g".into()))].into_iter().cycle();
    // After any other predicate, a triple is one of RDF-star.
    let reifies = Term::Iri(format!("{}reifies", crate::prefixes::RDF));
    let quad = |(object, graph)| Quad { fact: [iri(), reifies.clone(), object], graph };
    let quads = Vec::from_iter(objects.into_iter().zip(graphs).map(quad));

    let mut document = BinaryRdf::start(Vec::new(), [("a".to_owned(), "a:".to_owned())]).unwrap();
    quads.iter().for_each(|quad| document.write(&quad.fact, quad.graph.as_ref()).unwrap());
    let bytes = document.finish().unwrap();
    assert_eq!(read(&[&bytes]), Ok(quads));
    for length in 5..bytes.len() {
        assert!(read(&[&bytes[..length]]).unwrap_err().message.contains("cut off"), "{length}");
    }
}

#[test]
fn version_2_has_numbers_of_any_length_which_may_be_declared_again() {
    let long = "x".repeat(200);
    let statement: &[u8] = b"\x01\x02\x03a b\x06\x00\x06\xff\xff\xff\xff\x07\x00";
    let declare: &[u8] = b"\x03\xff\xff\xff\xff\x07";
    let first = [declare, b"\x03\xc8\x01", long.as_bytes(), statement].concat();
    let second = [declare, b"\x04\x02\xc3\xa4\x05de-AT", statement].concat();
    let quads = read(&[HEADER, b"\x02\x02hi\x03\x00", IRI, &first, &second, b"\x7f"]).unwrap();

    let german =
        Term::LangLiteral { lexical: "ä".into(), language: "de-at".into(), direction: None };
    let quad = |object| Quad {
        fact: [Term::Blank(crate::label::from_foreign("a b")), iri(), object],
        graph: None,
    };
    assert_eq!(quads, [Term::string(long), german].map(quad));
    assert_eq!(read(&[HEADER, b"\x7f"]), Ok(Vec::new()));
}

#[test]
fn an_error_names_the_offset_of_its_record() {
    let deep = [b"\x07", IRI, IRI].concat().repeat(DEPTH_MAX + 1);
    let table: [(&[&[u8]], &str); 15] = [
        (&[b"BRDF\0\0\0\x03"], "byte 0: the document has version 3"),
        (&[b"BRDF\0\0\0\x02\x06KOI8-R"], "byte 0: the charset is \"KOI8-R\""),
        (&[b"BRDF\0\0\0\x01\x02\xff\xff\xff\xff"], "byte 8: a length or a number is negative"),
        (&[b"BRDF\0\0\0\x01\x02\x7f\xff\xff\xff"], "byte 8: a string has the length 2147483647"),
        (&[b"BRDF\0\0\0\x01\x02\0\0\0\x01\xd8\0"], "byte 8: a string has half of a surrogate pair"),
        (&[HEADER, b"\x02\x00\x09"], "byte 16: 9 is no kind of record"),
        (&[HEADER, b"\x02\x01\xff"], "byte 14: a string is not valid"),
        (&[HEADER, b"\x02\x80\x80\x80\x80\x80\x00"], "more than 5 bytes"),
        (&[HEADER, b"\x01\x06\x05"], "the value 5 is used before it is declared"),
        (&[HEADER, b"\x01\x01\x01a"], "invalid IRI \"a\""),
        (
            &[HEADER, b"\x01", IRI, IRI, b"\x01\x03a:%\x00\x7f"],
            "byte 14: \"a:%\" is not a valid IRI",
        ),
        (&[HEADER, b"\x01\x03\x00", IRI, IRI], "a literal cannot be a subject"),
        (&[HEADER, b"\x01", IRI, IRI, b"\x00"], "only the graph of a statement may be null"),
        (&[HEADER, b"\x03\x00", &deep], "nested deeper"),
        (&[HEADER, b"\x7f", HEADER], "byte 14: more bytes follow the end"),
    ];
    for (parts, expected) in table {
        let error = read(parts).unwrap_err();
        assert!(error.message.contains(expected), "{expected}: {error}");
    }
}

#[test]
fn declarations_and_references_stay_within_the_allowance() {
    let nested = [b"\x03\x00\x07", IRI, IRI, b"\x06\x00"].concat().repeat(DEPTH_MAX + 1);
    assert!(
        read(&[HEADER, b"\x03\x00", IRI, &nested]).unwrap_err().message.contains("nested deeper")
    );

    let megabyte = |number: u8| [&[3, number, 3, 0x80, 0x80, 0x40][..], &[b'x'; 1 << 20]].concat();
    let again = [HEADER, &megabyte(0).repeat(9), b"\x7f"].concat();
    let different = [HEADER, &Vec::from_iter((0..9).flat_map(megabyte)), b"\x7f"].concat();
    let long = [b"\x03\x00\x03\x80\x80\x04", &[b'x'; 1 << 16][..]].concat();
    let copied = [HEADER, &long, &b"\x03\x01\x06\x00".repeat(20_000), b"\x7f"].concat();
    for (bytes, is_exceeded) in [(again, false), (different, true), (copied, true)] {
        let allowance = Allowance::new(u64::MAX, 8 << 20);
        assert_eq!(read_within(bytes, allowance.clone()).is_err(), is_exceeded);
        assert_eq!(allowance.is_exceeded(), is_exceeded);
    }
}
