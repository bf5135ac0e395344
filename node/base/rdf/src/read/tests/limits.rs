//! Short texts that stand for much: each is refused before it is expanded, or read in little
//! memory.

use super::*;

const MEMORY_BYTES: u64 = 8 << 20;
const RDF: &str = "xmlns:r='http://www.w3.org/1999/02/22-rdf-syntax-ns#'";

fn allowance() -> Allowance {
    Allowance::new(u64::MAX, MEMORY_BYTES).holding_little_text()
}

fn body(
    text: impl Into<Vec<u8>>,
    format: Format,
    allowance: &Allowance,
) -> Result<Quads, ReadError> {
    let options =
        Options { base: Some("http://base/".into()), sizes: Sizes::tiny(), ..Options::default() };
    options.read_body(io::Cursor::new(text.into()), "body", format, 1, allowance.clone())
}

/// The number of facts, as the gateway reads them.
fn upload(
    text: impl Into<Vec<u8>>,
    format: Format,
    allowance: &Allowance,
) -> Result<usize, ReadError> {
    body(text, format, allowance)?.try_fold(0, |count, quad| {
        allowance.release();
        quad.map(|_| count + 1)
    })
}

#[track_caller]
fn assert_too_large(name: &str, text: String, format: Format) {
    let allowance = allowance();
    let error = upload(text, format, &allowance).expect_err(name);
    assert!(
        allowance.is_exceeded() && !allowance.holds_too_much(),
        "{name}: {:.200}",
        error.message
    );
    assert!(error.message.contains("N-Quads"), "{name}: {:.200}", error.message);
}

fn long() -> String {
    format!("urn:{}:", "x".repeat(20_000))
}

fn each(count: usize, text: impl Fn(usize) -> String) -> String {
    (0..count).map(text).collect()
}

#[test]
fn turtle_that_expands_beyond_the_memory_is_refused() {
    let (long, prefix) = (long(), format!("@prefix p: <{}> .\n", long()));
    let cases = [
        ("objects", format!("{prefix}<s> <p> {}1 .", "p:a, ".repeat(2000))),
        ("a collection", format!("{prefix}<s> <p> ({}) .", "p:a ".repeat(2000))),
        ("a subject", format!("<{long}> <p> {}1 .", "1, ".repeat(2000))),
        ("a graph", format!("<{long}> {{ <s> {}<p> 1 }}", "<p> 1; ".repeat(2000))),
        ("an annotated literal", format!("<s> <p> '{long}' {} .", "~ ".repeat(2000))),
        ("a base", format!("@base <http://a/{long}/> . <s> <p> {}1 .", "<o>, ".repeat(2000))),
        ("open brackets", format!("{prefix}<s> <p> {}", "[ p:a ".repeat(2000))),
        ("open triples", format!("{prefix}{}", "<< p:a p:a ".repeat(2000))),
        ("short open brackets", format!("<s> <p> {}", "[a".repeat(100_000))),
        (
            "relative prefixes",
            format!("BASE <http://a/{long}/> {}", each(2000, |n| format!("PREFIX p{n}: <>"))),
        ),
        (
            "in statements",
            format!(
                "@base <http://a/{long}/> . {}",
                each(2000, |n| format!("@prefix p{n}: #\n<>. "))
            ),
        ),
        ("a growing base", "base<xxxxxxxxxxxxxxxx/>".repeat(30_000)),
        ("a message", format!("{}:a <p> 1 .", "TOKEN".repeat(10_000))),
    ];
    for (name, text) in cases {
        assert_too_large(name, text, Format::TriG);
    }
}

#[test]
fn a_comment_does_not_hide_the_nesting_of_triple_terms() {
    let text =
        format!("<x:s> <x:p> {}1{} .", "<<( [] a #. \n".repeat(50_000), ")>>".repeat(50_000));
    assert!(quads(text, Format::Turtle).unwrap_err().message.contains("nested deeper than 64"));
    let brackets = format!("<x:s> <x:p> '{}' .", "<<(".repeat(2000));
    assert_eq!(quads(brackets, Format::Turtle).unwrap().len(), 1);
}

#[test]
fn statements_that_fit_one_at_a_time_are_read() {
    let text = format!("@prefix p: <{}> .\n{}", long(), each(1000, |n| format!("p:s p:p {n} .\n")));
    assert_eq!(upload(text, Format::Turtle, &allowance()), Ok(1000));
    let joined = each(5000, |n| {
        format!("@base <http://example.org/documents/{n}> . <> <#p> <#a>, <#b> .\n")
    });
    assert_eq!(upload(joined, Format::Turtle, &allowance()), Ok(10_000));
    assert_eq!(
        upload("<s> <p> (1 2 3 4 5 6 7 8 9).\n".repeat(3000), Format::Turtle, &allowance()),
        Ok(3000 * 19)
    );
}

#[test]
fn a_file_goes_on_after_a_statement_that_needs_too_much_memory() {
    let text = format!(
        "@prefix p: <{}> .\n<x:s> <x:p> {} .\n<x:s> <x:p> 1 .",
        long(),
        "[ p:a ".repeat(100_000)
    );
    let found: Vec<_> = read(io::Cursor::new(text), "data", Format::Turtle, 1).unwrap().collect();
    let [Err(error), Ok(_)] = found.as_slice() else { panic!("{} found", found.len()) };
    assert_eq!(
        (error.line, error.skipped.as_ref().map(String::len)),
        (Some(2), Some(EXCERPT_BYTES))
    );
    assert!(error.message.contains("MiB of memory"), "{error}");
}

#[test]
fn work_is_bounded_by_the_size_of_the_text() {
    let text = format!(
        "@base <http://a/{}/> . {}",
        long().repeat(10),
        "<../a> <../b> <../c> . ".repeat(10_000)
    );
    let error = quads(text, Format::Turtle).unwrap_err();
    assert!(error.message.contains("expands to too much") && error.skipped.is_none(), "{error}");
}

#[test]
fn rdf_xml_that_expands_beyond_the_memory_is_refused() {
    let long = long();
    let document = |root: &str, node: &str, content: String| {
        format!(
            "<r:RDF {RDF} xmlns:e='urn:e:' {root}><r:Description \
             {node}>{content}</r:Description></r:RDF>"
        )
    };
    let (namespace, base) = (format!("xmlns:p='{long}'"), format!("xml:base='http://a/{long}/'"));
    let laughs = each(9, |n| format!("<!ENTITY e{} '{}'>", n + 1, format!("&e{n};").repeat(10)));
    let within = |kind: &str, content: &str| {
        format!("<e:p r:parseType='{kind}'>{}</e:p>", content.repeat(2000))
    };
    let cases = [
        ("attributes", document(&namespace, &each(2000, |n| format!(" p:a{n}=''")), String::new())),
        ("open elements", document(&namespace, "", "<p:a><r:Description>".repeat(2000))),
        ("open bases", document(&base, "", "<e:a xml:base='b/'><r:Description>".repeat(2000))),
        ("a collection", document(&base, "", within("Collection", "<r:Description r:about=''/>"))),
        ("a literal", document(&namespace, "", within("Literal", "<p:b/>"))),
        ("a hidden literal", document(&namespace, "", within("&#76;iteral", "<p:b/>"))),
        (
            "elements in entities",
            format!(
                "<!DOCTYPE r [<!ENTITY e0 '<e:a/>'>{}]>{}",
                laughs,
                document("", "", "&e9;".into())
            ),
        ),
        (
            "defaults",
            format!(
                "<!DOCTYPE r [<!ATTLIST e:a xmlns:p CDATA '{long}'>]>{}",
                document("", "", "<e:a/>".repeat(2000))
            ),
        ),
    ];
    for (name, text) in cases {
        assert_too_large(name, text, Format::RdfXml);
    }
    assert_eq!(
        upload(document(&namespace, "", "<p:a/>".repeat(2000)), Format::RdfXml, &allowance()),
        Ok(2000)
    );
}

#[test]
fn triple_terms_and_tags_of_rdf_xml_have_limits_but_nesting_has_none() {
    let says = |content: String| {
        quads(format!("<r:RDF {RDF} xmlns='urn:e:'>{content}</r:RDF>"), Format::RdfXml)
            .unwrap_err()
            .message
    };
    assert!(
        says("<A r:version='1.2'><p r:parseType='Tripl&#101;'>".repeat(100))
            .contains("deeper than 64")
    );
    assert!(
        says(format!("<!--{}-->", " ".repeat(2 * tiny(Size::FilePartBytes))))
            .contains("comment has more than")
    );
    let list = format!(
        "<r:RDF {RDF} xmlns='urn:e:'>{}{}</r:RDF>",
        "<A><p>".repeat(20_000),
        "</p></A>".repeat(20_000)
    );
    assert_eq!(quads(list, Format::RdfXml).unwrap().len(), 40_000);
}

#[test]
fn json_ld_that_expands_beyond_the_memory_is_refused() {
    let (long, ones) = (long(), format!("[{}1]", "1,".repeat(2000)));
    let node = |context: &str, rest: &str| format!(r#"{{{rest}, "@context": {context}}}"#);
    let terms = |target: &str| each(1000, |n| format!(r#""t{n}": "{target}{n}","#));
    let scoped = format!(r#"{{{} "s": {{"@id": "urn:s", "@context": {{}}}}}}"#, terms("urn:"));
    let property = format!(r#""p": {ones}"#);
    let cases = [
        ("a vocabulary", node(&format!(r#"{{"@vocab": "{long}"}}"#), &property)),
        ("a chain", node(&format!(r#"{{"p": "b:c", "b": "a:b/", "a": "{long}"}}"#), &property)),
        ("terms", node(&format!(r#"{{{} "a": "{long}"}}"#, terms("a:")), r#""t1": 1"#)),
        ("a subject", node("{}", &format!(r#""urn:p": {ones}, "@id": "{long}""#))),
        ("an alias", node(r#"{"id": "@id"}"#, &format!(r#""urn:p": {ones}, "id": "{long}""#))),
        ("a property", node("{}", &format!(r#""{long}": {ones}"#))),
        (
            "many contexts",
            node(&format!("[{}{{}}]", r#"{"@vocab": "xxxxxxxx"},"#.repeat(5000)), &property),
        ),
        (
            "contexts of nodes",
            node(
                &scoped,
                &format!(
                    r#""s": [{}1]"#,
                    format!(r#"{{"@context": [{}{{}}]}},"#, "{},".repeat(20)).repeat(2000)
                ),
            ),
        ),
    ];
    for (name, text) in cases {
        assert_too_large(name, text, Format::JsonLd);
    }
}

#[test]
fn chains_of_json_ld_terms_have_a_limit() {
    let read = |length: usize, last: &str| {
        let chain = each(length, |n| format!(r#""t{n}": "t{}:/","#, n + 1));
        quads(
            format!(r#"{{"@context": {{{chain} "t{length}": "{last}"}}, "t0": 1}}"#),
            Format::JsonLd,
        )
    };
    assert_eq!(read(40, "urn:a/").unwrap().len(), 1);
    for last in ["urn:a/", "t0:/"] {
        assert!(read(20_000, last).unwrap_err().message.contains("defined by one another"));
    }
}

#[test]
fn a_json_ld_document_of_many_nodes_is_read_in_parts() {
    let nodes =
        each(8000, |n| format!(r#"{{"@id": "_:n{n}", "urn:p": [{{}}, {{"@id": "_:n0"}}]}} , "#))
            + "{}";
    let context = r#""@context": {"@vocab": "urn:"}"#;
    let documents = [
        format!("[{nodes}]"),
        format!(r#"{{"@graph": [{nodes}], {context}}}"#),
        format!(r#"{{{context}, "@graph": [{nodes}], "@id": "urn:g"}}"#),
    ];
    for (text, graph) in documents.into_iter().zip([None, None, Some(Term::Iri("urn:g".into()))]) {
        let quads: Vec<Quad> =
            body(text, Format::JsonLd, &allowance()).unwrap().map(Result::unwrap).collect();
        assert!(quads.len() == 16_000 && quads.iter().all(|quad| quad.graph == graph));
        let objects: std::collections::BTreeSet<&Term> =
            quads.iter().map(|quad| &quad.fact[2]).collect();
        assert_eq!(objects.len(), 8001);
    }
    // The object around this graph says something itself, which must not be repeated.
    let described = format!(r#"{{"urn:p": 1, "@graph": [{nodes}]}}"#);
    assert_eq!(quads(described, Format::JsonLd).unwrap().len(), 16_001);
}

#[test]
fn contexts_in_files_count_too() {
    let home = tempfile::tempdir().unwrap();
    let read = |context: String| {
        std::fs::write(home.path().join("context.jsonld"), format!(r#"{{"@context": {context}}}"#))
            .unwrap();
        std::fs::write(
            home.path().join("data.jsonld"),
            r#"{"@context": "context.jsonld", "t0": 1}"#,
        )
        .unwrap();
        open(&home.path().join("data.jsonld"), None, 1).unwrap().collect::<Result<Vec<_>, _>>()
    };
    let chain = each(20_000, |n| format!(r#""t{n}": "t{}:/","#, n + 1));
    assert!(
        read(format!(r#"{{{chain} "a": "urn:"}}"#))
            .unwrap_err()
            .message
            .contains("defined by one another")
    );
    assert!(read(r#"["context.jsonld"]"#.into()).unwrap_err().message.contains("includes itself"));
    assert_eq!(
        read(r#"{"t0": {"@id": "urn:t", "@context": "context.jsonld"}}"#.into()).unwrap().len(),
        1
    );
}

#[test]
fn a_decompressor_has_no_more_memory_than_the_parser() {
    let mut encoder = zstd::Encoder::new(Vec::new(), 1).unwrap();
    encoder.window_log(26).unwrap();
    encoder.write_all(NT.as_bytes()).unwrap();
    encoder.flush().unwrap();
    let (compressed, allowance) = (encoder.finish().unwrap(), allowance());
    assert_eq!(quads(compressed.clone(), Format::NTriples).unwrap().len(), 2);
    let error = upload(compressed, Format::NTriples, &allowance).unwrap_err();
    assert!(allowance.is_exceeded() && error.message.contains("lower level"), "{error}");
}

/// The whole text has arrived when the request ends.
#[test]
fn parsing_stops_when_it_is_cancelled() {
    struct CancelsAtItsEnd(io::Cursor<String>, Allowance);
    impl Read for CancelsAtItsEnd {
        fn read(&mut self, into: &mut [u8]) -> io::Result<usize> {
            self.0.read(into).inspect(|count| _ = (*count == 0).then(|| self.1.cancel()))
        }
    }
    let documents = [
        ("<x:s> <x:p> 1 .".to_owned(), Format::Turtle),
        (format!("<r:RDF {RDF}><r:Seq/></r:RDF>"), Format::RdfXml),
        (r#"{"urn:p": 1}"#.to_owned(), Format::JsonLd),
    ];
    for (text, format) in documents {
        let allowance = allowance();
        let input = CancelsAtItsEnd(io::Cursor::new(text + &" ".repeat(50_000)), allowance.clone());
        let mut quads =
            Options::default().read_body(input, "body", format, 1, allowance.clone()).unwrap();
        let error = quads.next().unwrap().unwrap_err();
        assert!(
            error.message.contains("cancelled") && quads.next().is_none(),
            "{format:?}: {error}"
        );
    }
}
