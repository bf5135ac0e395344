use super::*;
use std::io::Write;

mod archives;
mod contexts;
mod conversions;
mod generated;
mod invalid;
mod jsonld;
mod limits;
mod peers;
mod repairs;
mod star;
mod xml;

/// As [`read`], with tiny limits.
pub(crate) fn read_tiny(
    input: impl Read + Send + 'static,
    file: &str,
    format: Format,
    load: u64,
) -> Result<Quads, ReadError> {
    let options = Options { format: Some(format), sizes: Sizes::tiny(), ..Options::default() };
    options.read(Input::Stream(Box::new(input)), file, Origin::Stream, Labels::new(load.into()))
}

fn read_with(
    options: &Options,
    input: impl Read + Send + 'static,
    format: Format,
) -> Result<Quads, ReadError> {
    let options = Options { format: Some(format), ..options.clone() };
    options.read(Input::Stream(Box::new(input)), "data", Origin::Stream, Labels::new(1.into()))
}

pub(crate) fn tiny(size: Size) -> usize {
    Sizes::tiny().get(size)
}

fn quads(text: impl Into<Vec<u8>>, format: Format) -> Result<Vec<Quad>, ReadError> {
    read_tiny(io::Cursor::new(text.into()), "data", format, 0xabc)?.collect()
}

/// As text, sorted, without labels of blank nodes.
fn facts(text: impl Into<Vec<u8>>, format: Format) -> Result<Vec<String>, ReadError> {
    let term = |term: &Term| match term {
        Term::Blank(_) => "[]".to_owned(),
        term => convert::to_oxrdf(term).unwrap().to_string(),
    };
    let fact =
        |quad: Quad| quad.fact.iter().chain(&quad.graph).map(term).collect::<Vec<_>>().join(" ");
    let mut facts: Vec<String> = quads(text, format)?.into_iter().map(fact).collect();
    facts.sort_unstable();
    Ok(facts)
}

#[track_caller]
fn fault(text: &str, format: Format) -> (u64, u64, String) {
    let error = quads(text, format).unwrap_err();
    let (line, column) = (error.line.unwrap(), error.column.unwrap());
    assert!(error.to_string().starts_with(&format!("data:{line}:{column}: ")), "{error}");
    (line, column, error.message)
}

const NT: &str = "<http://a/s> <http://a/p> \"v\" .\n<http://a/s> <http://a/p> _:b .\n";

#[test]
fn every_format_is_read() {
    let ttl = "@prefix a: <http://a/> . a:s a:p \"v\", _:b .";
    let trig = "@prefix a: <http://a/> . { a:s a:p \"v\", _:b . }";
    let xml = r#"<rdf:RDF xmlns:rdf="http://www.w3.org/1999/02/22-rdf-syntax-ns#" xmlns:a="http://a/">
        <rdf:Description rdf:about="http://a/s"><a:p>v</a:p><a:p rdf:nodeID="b"/></rdf:Description></rdf:RDF>"#;
    let expected = quads(NT, Format::NTriples).unwrap();
    assert_eq!(expected.len(), 2);
    assert_eq!(expected[1].fact[2], Term::Blank("0000000000000abcb".into()));
    let json = r#"{"@context": {"a": "http://a/"}, "@id": "a:s", "a:p": ["v", {"@id": "_:b"}]}"#;
    for (text, format) in [
        (NT, Format::NQuads),
        (ttl, Format::Turtle),
        (trig, Format::TriG),
        (xml, Format::RdfXml),
        (json, Format::JsonLd),
    ] {
        assert_eq!(quads(text, format).as_ref(), Ok(&expected), "{format:?}");
    }
}

#[test]
fn graphs_are_read() {
    let quads = quads("<http://a/s> <http://a/p> \"v\" <http://a/g> .", Format::NQuads).unwrap();
    assert_eq!(quads[0].graph, Some(Term::Iri("http://a/g".into())));
}

#[test]
fn rdf_1_2_is_read() {
    let text = "<x:s> <x:p> <<( _:s <x:p> \"v\"@en--ltr )>> .\n<x:s> <x:p> \"V\"@EN-GB .";
    let quads = quads(text, Format::NTriples).unwrap();
    let Term::Triple(parts) = &quads[0].fact[2] else { panic!("{quads:?}") };
    assert_eq!(parts[0], Term::Blank("0000000000000abcs".into()));
    assert!(quads.iter().all(|quad| quad.fact.iter().all(|term| term.check().is_ok())));
}

#[test]
fn nesting_that_would_exhaust_the_stack_is_a_fault() {
    for depth in [64, 65, 2000, 50_000] {
        let text = format!(
            "{}<x:s> <x:p> <x:o>{} .",
            "<x:s> <x:p> <<( ".repeat(depth),
            " )>>".repeat(depth)
        );
        let read = quads(text, Format::NTriples);
        assert_eq!(read.is_ok(), depth <= 64, "{depth}");
        assert!(depth <= 64 || read.unwrap_err().message.contains("nested deeper than 64"));
    }
}

#[test]
fn compressed_files_are_recognised_by_their_bytes() {
    let mut gz = flate2::write::GzEncoder::new(Vec::new(), flate2::Compression::fast());
    gz.write_all(NT.as_bytes()).unwrap();
    let gz = gz.finish().unwrap();
    let zst = zstd::stream::encode_all(NT.as_bytes(), 1).unwrap();
    let mut bz2 = bzip2::write::BzEncoder::new(Vec::new(), bzip2::Compression::fast());
    bz2.write_all(NT.as_bytes()).unwrap();
    let bz2 = bz2.finish().unwrap();
    let expected = quads(NT, Format::NTriples);
    for file in [gz, zst, bz2, XZ.to_vec()] {
        assert_eq!(quads(file.clone(), Format::NTriples), expected);
        // Files of several members are read to the end of the last.
        assert_eq!(quads(file.repeat(2), Format::NTriples).unwrap().len(), 4);
        let error = quads(&file[..file.len() / 2], Format::NTriples).unwrap_err();
        assert!(error.skipped.is_none(), "{error}");
    }
    assert!(
        quads("PK\u{3}\u{4}...", Format::NTriples).unwrap_err().message.contains("zip archive")
    );
}

#[test]
fn a_file_that_was_cut_is_read_as_far_as_possible() {
    let text: String = (0..100_000_u64)
        .map(|n| format!("<x:s> <x:p> <x:{}> .\n", n * 48271 % 2_147_483_647))
        .collect();
    let whole = zstd::stream::encode_all(text.as_bytes(), 1).unwrap();
    let mut quads =
        read(io::Cursor::new(whole[..whole.len() / 2].to_vec()), "data", Format::NTriples, 1)
            .unwrap();
    assert!(quads.by_ref().take(20_000).all(|quad| quad.is_ok()));
    let error = quads.find_map(Result::err).unwrap();
    assert!(error.message.starts_with("reading failed") && error.skipped.is_none(), "{error}");
    assert!(quads.next().is_none());
}

/// [`NT`] as `xz` compresses it.
const XZ: &[u8] =
    b"\xfd7zXZ\0\0\x04\xe6\xd6\xb4F\x02\0!\x01\x10\0\0\0\xa8p\x8e\x86\xe0\0?\0#]\0\x1e\x1a\n\x87k\x8a\xe2\xeb\x90\
    \x9a\x15\xd1\x8a\x86\xfb\x0eg\xa7uojD\xf7m\xd8\\\xf8,p'\xcf=\x90\x82\0\0\0Q\xa7\xee\xbd\xef\x90\xb9:\0\x01?@\
    \x87\xde\x84\x0e\x1f\xb6\xf3}\x01\0\0\0\0\x04YZ";

#[test]
fn empty_and_tiny_files_are_read() {
    assert_eq!(quads("", Format::NTriples), Ok(vec![]));
    assert_eq!(quads("#", Format::NTriples), Ok(vec![]));
}

#[test]
fn faults_have_their_place() {
    let broken = format!("{NT}<http://a/s> <http://a/p> oops .\n{NT}");
    assert_eq!(fault(&broken, Format::NTriples).0, 3);
    assert_eq!(fault(&broken, Format::NQuads).0, 3);
    let (line, column, message) = fault("<x:s> <x:p>\n  \"é\" , é\"x .", Format::Turtle);
    assert_eq!((line, column), (2, 9), "{message}");
    assert!(!message.is_empty() && !message.contains("line"), "{message}");
    assert_eq!(fault("<x:g> {\n <x:s> <x:p> <x:o> .\n <x:s> \"p\" <x:o> }", Format::TriG).0, 3);
    let xml = "<?xml version=\"1.0\"?>\n\
        <rdf:RDF xmlns:rdf=\"http://www.w3.org/1999/02/22-rdf-syntax-ns#\">\n  \
        <rdf:Description rdf:about=\"é\"\n  /></rdf:RDF>";
    assert_eq!(fault(xml, Format::RdfXml).0, 3);
    let xml = "<rdf:RDF xmlns:rdf=\"http://www.w3.org/1999/02/22-rdf-syntax-ns#\">\n\n \
               <rdf:li></b></rdf:RDF>";
    assert_eq!(fault(xml, Format::RdfXml).0, 3);
}

#[test]
fn only_invalid_bytes_are_blamed_on_the_encoding() {
    let json = quads(*b"{\"@id\": \"x:s\", \"x:p\": \"caf\xe9\"}", Format::JsonLd).unwrap_err();
    assert!(json.message.contains("--encoding windows-1252"), "{json}");
    let xml = quads(*b"<rdf:RDF xmlns:rdf=\"caf\xe9\"/>", Format::RdfXml).unwrap_err();
    assert!(xml.message.contains("--encoding windows-1252"), "{xml}");

    let prefix = quads("UTF-8:s <x:p> 1 .", Format::Turtle).unwrap_err();
    assert!(prefix.message.contains("prefix UTF-8"), "{prefix}");
}

#[test]
fn other_encodings_must_be_named() {
    let bytes = b"<x:s> <x:p> \"caf\xe9\" .\n";
    for format in [Format::NTriples, Format::Turtle] {
        let error = quads(*bytes, format).unwrap_err();
        assert!(error.message.contains("--encoding windows-1252"), "{error}");
        let options =
            Options { encoding: Encoding::from_name("windows-1252"), ..Options::default() };
        let mut quads = read_with(&options, io::Cursor::new(bytes), format).unwrap();
        assert_eq!(quads.next().unwrap().unwrap().fact[2], Term::string("café"));
    }
}

#[test]
fn labels_of_two_loads_and_of_other_scripts_stay_apart() {
    let text = "_:b <x:p> _:é .\n_:bc3a9 <x:p> _:c3a9 .\n";
    let load = |load| -> Vec<Term> {
        let quads = read(io::Cursor::new(text), "data", Format::NTriples, load).unwrap();
        quads
            .flat_map(|quad| quad.unwrap().fact)
            .filter(|term| matches!(term, Term::Blank(_)))
            .collect()
    };
    let mut all = [load(1), load(2)].concat();
    assert!(all.iter().all(|term| term.check().is_ok()), "{all:?}");
    all.sort();
    all.dedup();
    assert_eq!(all.len(), 8);
}

#[test]
fn files_that_cannot_be_opened_say_why() {
    let error = open(Path::new("/no/such/file.nt"), None, 1).err().unwrap();
    assert!(error.to_string().starts_with("/no/such/file.nt: "), "{error}");
    let error = open(Path::new("/dev/null"), None, 1).err().unwrap();
    assert!(error.message.contains("--format (nt, nq, ttl, trig, rdf, jsonld)"), "{error}");
    let error = open(Path::new("/"), Some(Format::Turtle), 1).err().unwrap();
    assert!(error.message.contains("directory"), "{error}");
}

#[test]
fn progress_counts_the_bytes_on_disk() {
    let mut file = tempfile::Builder::new().suffix(".nt").tempfile().unwrap();
    file.write_all(NT.as_bytes()).unwrap();
    let mut quads = open(file.path(), None, 1).unwrap();
    let progress = quads.progress();
    assert_eq!(quads.size_bytes(), Some(NT.len() as u64));
    assert_eq!(quads.by_ref().count(), 2);
    assert_eq!(progress.bytes(), NT.len() as u64);
}

#[test]
fn byte_order_marks_and_utf_16_are_read_in_every_format() {
    let documents = [
        ("<urn:a> <urn:p> \"é\" .\n", Format::NTriples),
        ("@prefix : <urn:> . :a :p \"é\" .", Format::Turtle),
        (
            "<?xml version=\"1.0\" encoding=\"UTF-16\"?><r:RDF \
             xmlns:r=\"http://www.w3.org/1999/02/22-rdf-syntax-ns#\" xmlns:e=\"urn:\">\
             <r:Description r:about=\"urn:a\"><e:p>é</e:p></r:Description></r:RDF>",
            Format::RdfXml,
        ),
        ("{\"@id\": \"urn:a\", \"urn:p\": \"é\"}", Format::JsonLd),
    ];
    for (text, format) in documents {
        let expected = Ok(vec!["<urn:a> <urn:p> \"é\"".to_owned()]);
        let marked = format!("\u{feff}{text}");
        let utf_16 =
            |text: &str| text.encode_utf16().flat_map(u16::to_le_bytes).collect::<Vec<u8>>();
        for bytes in [marked.clone().into_bytes(), utf_16(&marked)] {
            assert_eq!(facts(bytes, format), expected, "{format:?}");
        }
    }
    // Files that were joined.
    let joined = format!("{NT}\u{feff}{NT}");
    assert_eq!(quads(joined, Format::NTriples).unwrap().len(), 4);
}

#[test]
fn relative_iris_belong_to_the_file_or_to_the_base() {
    let home = tempfile::tempdir().unwrap();
    std::fs::create_dir(home.path().join("my data")).unwrap();
    let directory = home.path().join("my data/../my data");
    let json = r##"{"@context": "context.jsonld", "@id": "#me", "name": "A"}"##;
    std::fs::write(directory.join("context.jsonld"), r#"{"@context": {"name": "urn:name"}}"#)
        .unwrap();
    let xml = "<r:RDF xmlns:r=\"http://www.w3.org/1999/02/22-rdf-syntax-ns#\" \
               xmlns:e=\"urn:\"><r:Description r:about=\"#me\" e:name=\"A\"/></r:RDF>";
    for (name, text) in
        [("card.ttl", "<#me> <urn:name> 'A' ."), ("card.rdf", xml), ("card.jsonld", json)]
    {
        let path = directory.join(name);
        std::fs::write(&path, text).unwrap();
        let subject = |options: &Options| {
            let mut quads = options.open(&path, Some(1)).unwrap();
            let quad = quads.next().unwrap().unwrap_or_else(|error| panic!("{error}"));
            assert_eq!(quads.progress().has_relative_iris(), options.base.is_none());
            let Term::Iri(iri) = &quad.fact[0] else { panic!("{quad:?}") };
            iri.clone()
        };
        let own = subject(&Options::default());
        assert!(
            own.starts_with("file:///") && own.ends_with(&format!("/my%20data/{name}#me")),
            "{own}"
        );
        assert!(!own.contains(".."), "{own}");
        if name != "card.jsonld" {
            let based =
                Options { base: Some("http://example.org/card".into()), ..Options::default() };
            assert_eq!(subject(&based), "http://example.org/card#me");
        }
    }
    let error = quads("<#me> <urn:name> 'A' .", Format::Turtle).unwrap_err();
    assert!(error.message.contains("--base IRI"), "{error}");
    let wrong = Options { base: Some("card".into()), ..Options::default() }
        .open(&directory.join("card.ttl"), None);
    assert!(wrong.err().unwrap().message.contains("the base IRI is invalid"));
}

#[test]
fn facts_without_a_graph_go_where_the_caller_wants() {
    let mut file = tempfile::Builder::new().suffix(".nq").tempfile().unwrap();
    file.write_all(b"<x:s> <x:p> <x:o> .\n<x:s> <x:p> <x:o> <x:g> .\n<x:s> <x:p> <x:o> <urn:x-arq:DefaultGraph> .")
        .unwrap();
    let graph = |name: &str| Some(Term::Iri(name.into()));
    let options = Options { graph: graph("x:default"), ..Options::default() };
    let graphs: Vec<_> =
        options.open(file.path(), Some(1)).unwrap().map(|quad| quad.unwrap().graph).collect();
    assert_eq!(graphs, [graph("x:default"), graph("x:g"), graph("x:default")]);
}

#[test]
fn a_file_that_is_read_again_has_the_same_blank_nodes() {
    let home = tempfile::tempdir().unwrap();
    let text = "[] <x:p> [ <x:p> _:b ], ( 1 _:a123456789abcdef01 ) .\n".repeat(3)
        + &"# comment\n".repeat(PART_BYTES / 5)
        + "[] <x:p> [] .";
    let read = |name: &str, text: &str, graph: Option<&str>| -> Vec<Quad> {
        std::fs::write(home.path().join(name), text).unwrap();
        let graph = graph.map(|graph| Term::Iri(graph.into()));
        let options = Options { graph, ..Options::default() };
        options.open(&home.path().join(name), None).unwrap().map(|quad| quad.unwrap()).collect()
    };
    let first = read("a.ttl", &text, None);
    assert_eq!(first, read("b.ttl", &text, None));
    let nodes = |quads: &[Quad]| -> std::collections::BTreeSet<Term> {
        quads
            .iter()
            .flat_map(|quad| &quad.fact)
            .filter(|term| matches!(term, Term::Blank(_)))
            .cloned()
            .collect()
    };
    // Each statement has a subject, an object and two nodes of a list.
    let nodes_of_first = nodes(&first);
    assert_eq!(nodes_of_first.len(), 3 * 4 + 2 + 2);
    assert!(nodes_of_first.iter().all(|term| term.check().is_ok()), "{nodes_of_first:?}");
    for other in [read("a.ttl", &format!("{text} "), None), read("a.ttl", &text, Some("x:g"))] {
        assert!(nodes(&other).is_disjoint(&nodes_of_first));
    }
}

#[test]
fn the_prefixes_of_a_file_are_found_within_bounds() {
    let prefixes = |text: String, format| -> Vec<String> {
        let mut quads = read(io::Cursor::new(text), "data", format, 1).unwrap();
        quads.by_ref().for_each(|quad| drop(quad.unwrap()));
        quads
            .progress()
            .prefixes()
            .iter()
            .map(|(name, namespace)| format!("{name}: {namespace}"))
            .collect()
    };
    let long = format!("urn:{}:", "x".repeat(600));
    let turtle = format!(
        "BASE <http://a/> @prefix : <d#> . PREFIX yso-meta: <m/> PREFIX long: <{long}> :s :p :o ."
    );
    let expected = [": http://a/d#", "yso-meta: http://a/m/"];
    assert_eq!(prefixes(turtle.clone(), Format::Turtle), expected);
    assert_eq!(prefixes(turtle, Format::TriG), expected);
    let rdf = "r: http://www.w3.org/1999/02/22-rdf-syntax-ns#";
    let xml = format!(
        r#"<!DOCTYPE r [<!ENTITY a "http://a/">]><r:RDF xmlns:r="{}" xmlns="&a;d#" xmlns:_x="urn:x:" xmlns:long="{long}">
        <A xmlns:in="&a;in#"><p xmlns="urn:p:" r:parseType="Literal"><h:b xmlns:h="urn:h"/></p></A></r:RDF>"#,
        &rdf[3..]
    );
    assert_eq!(prefixes(xml, Format::RdfXml), [": http://a/d#", "in: http://a/in#", rdf]);
    let json = r#"[{"@context": {"a": "http://a/", "b": "a:b/", "go": {"@id": "http://a/GO_", "@prefix": true}, "p": "a:p"}, "p": 1}]"#;
    assert_eq!(
        prefixes(json.into(), Format::JsonLd),
        ["a: http://a/", "b: http://a/b/", "go: http://a/GO_"]
    );
    let many = (0..1000).map(|n| format!("PREFIX p{n}: <urn:{n}:>\n")).collect();
    assert_eq!(prefixes(many, Format::Turtle).len(), 256);
}
