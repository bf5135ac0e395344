//! Readers change no meaning in silence.

use crate::read::{Allowance, Format, OddTerms, Options, PeerFormat};
use std::io::Cursor;

/// The objects, or the first error.
fn objects(bytes: impl AsRef<[u8]>, options: Options) -> String {
    let options = Options { base: Some("http://b.example/f".into()), ..options };
    let (body, allowance) =
        (Cursor::new(bytes.as_ref().to_vec()), Allowance::new(u64::MAX, 8 << 20));
    let quads = options.read_body(body, "body", options.format, 1, allowance).unwrap();
    let texts = quads.map(|quad| Ok(crate::write::text(&quad?.fact[2]).unwrap()));
    let texts = texts.collect::<Result<Vec<_>, crate::read::ReadError>>();
    let text = texts.map_or_else(|error| error.to_string(), |texts| texts.join(" "));
    text.replace("http://www.w3.org/2001/XMLSchema#", "")
}

fn of(format: Format) -> Options {
    Options { format: Some(format), ..Options::default() }
}

fn of_peer(format: PeerFormat) -> Options {
    Options { peer_format: Some(format), ..Options::default() }
}

fn in_xml(property: &str) -> String {
    format!(
        "<r:RDF xmlns:r='http://www.w3.org/1999/02/22-rdf-syntax-ns#' xmlns:e='e:'>\
         <r:Description r:about='e:s'>{property}</r:Description></r:RDF>"
    )
}

#[test]
fn lines_may_declare_their_version() {
    for format in [Format::NTriples, Format::NQuads] {
        let read = |lines| objects(format!("VERSION \"1.2\" # new\n{lines} .\n"), of(format));
        assert_eq!(read("<a:a> <a:b> \"c\"@en--ltr"), "\"c\"@en--ltr");
        assert!(read("<< <a:a> <a:b> <a:c> >> <a:p> <a:o>").contains("remove the line VERSION"));
    }
    assert_eq!(
        objects("VERSION \"1.2\"\n<a:a> <a:b> <a:c> <a:g> .\n", Options::default()),
        "<a:c>"
    );
}

#[test]
fn thrift_has_triple_terms_unless_it_is_said_to_be_rdf_star() {
    let iri: &[u8] = b"\x1c\x1c\x18\x03a:b\0\0";
    let triple: &[u8] = &[b"\x1c\x9c", iri, iri, iri, b"\0\0"].concat();
    let [as_object, as_subject] = [[iri, iri, triple], [triple, iri, iri]]
        .map(|row| [b"\x2c", &row.concat()[..], b"\0\0"].concat());
    let star = || Options { is_rdf_star: true, ..of_peer(PeerFormat::Thrift) };

    assert_eq!(objects(&as_object, of_peer(PeerFormat::Thrift)), "<<( <a:b> <a:b> <a:b> )>>");
    assert!(objects(&as_subject, of_peer(PeerFormat::Thrift)).contains("the option rdf-star"));
    assert!(objects(&as_object, star()).contains("<urn:rdf4j:triple:"));
}

#[test]
fn xml_does_not_vanish_into_a_string() {
    let read = |property| objects(in_xml(property), of(Format::RdfXml));
    assert!(
        read("<e:p r:parseType='collection'><e:T r:about='e:a'/></e:p>").contains("is unknown")
    );
    assert!(read("<e:p r:parseType='Literal' r:datatype='e:int'>12</e:p>").contains("datatype"));
    assert!(read("<e:p r:datatype='e:int'><e:T r:about='e:a'/></e:p>").contains("and no node"));
}

#[test]
fn a_space_before_an_iri_gets_the_same_repair_in_xml() {
    let options = Options { odd_terms: OddTerms::Repair, ..of(Format::RdfXml) };
    let read = objects(in_xml("<e:p r:resource=' http://e.example/o'/>"), options);
    assert_eq!(read, "<http://e.example/o>");
}

#[test]
fn numbers_of_json_get_their_usual_forms() {
    let values = r#"{"a:s": {"a:p": [{"type": "literal", "value": 5, "datatype": "a:t"},
        {"type": "literal", "value": 5}, {"type": "literal", "value": true}]}}"#;
    let read = objects(values, of_peer(PeerFormat::RdfJson));
    assert_eq!(read, r#""5"^^<a:t> "5"^^<integer> "true"^^<boolean>"#);

    let read = objects(r#"{"@id": "a:s", "a:p": 48.856613999999997}"#, of(Format::JsonLd));
    assert_eq!(read, r#""4.8856614E1"^^<double>"#);
}
