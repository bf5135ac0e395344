//! What is invalid costs only itself.

use super::*;

/// What is read, and for each error its line, and the text that was skipped.
fn read_all(text: &str, format: Format) -> (Vec<String>, Vec<(u64, String)>) {
    let (mut facts, mut errors) = (Vec::new(), Vec::new());
    for quad in read_tiny(io::Cursor::new(text.to_owned()), "data", format, 1).unwrap() {
        match quad {
            Ok(quad) => {
                let terms = quad.fact[2..].iter().chain(&quad.graph);
                facts.push(
                    terms
                        .map(|term| convert::to_oxrdf(term).unwrap().to_string())
                        .collect::<Vec<_>>()
                        .join(" "),
                );
            }
            Err(error) => {
                errors.push((
                    error.line.unwrap(),
                    error.skipped.unwrap_or_else(|| panic!("{}", error.message)),
                ));
            }
        }
    }
    (facts, errors)
}

#[test]
fn lines_with_invalid_terms_are_errors_of_their_own() {
    let invalid = [
        "<urn:b> <urn:p> <http://e.org/w#Crew?v=1#Cmd> .",
        "<urn:b> <urn:p> \"x\"@zh-classical .",
        "<urn:b> <urn:p> <http://e.org/34.7%%> .",
        "<urn:b> <urn:p> <http://e.org/a b> .",
        "<urn:b> <urn:p> \"x\"^^<http://www.w3.org/1999/02/22-rdf-syntax-ns#langString> .",
        "<urn:b> <urn:p> \"x\" <urn:too> <urn:many> .",
        "<urn:b> <urn:p> \"x",
        "<urn:b> <urn:p> \"x\"",
        "oops",
    ];
    for end in ["\n", "\r\n", "\r"] {
        let lines = invalid.iter().flat_map(|line| [*line, end, "<urn:a> <urn:p> \"good\" .", end]);
        let (facts, errors) = read_all(&lines.collect::<String>(), Format::NTriples);
        assert_eq!(facts, vec!["\"good\""; invalid.len()]);
        let expected =
            invalid.iter().enumerate().map(|(n, line)| (2 * n as u64 + 1, (*line).to_owned()));
        assert_eq!(errors, expected.collect::<Vec<_>>(), "{end:?}");
    }
}

#[test]
fn statements_with_invalid_terms_are_errors_of_their_own() {
    let text = "@prefix : <urn:> .\n:a :p 1 ; :q <http://e.org/a b> .\n:a :p 2 .\n:a none:p 3 \
                .\n:a :p \"x .\n:a :p 4 .\n:a :p 5 .\n@prefix : <urn:new:> . :a :p :b .";
    let (facts, errors) = read_all(text, Format::Turtle);
    let integer = |n| format!("\"{n}\"^^<http://www.w3.org/2001/XMLSchema#integer>");
    assert_eq!(facts, [integer(2), integer(5), "<urn:new:b>".to_owned()]);
    let lines: Vec<_> = errors.iter().map(|(line, text)| (*line, text.lines().count())).collect();
    assert_eq!(lines, [(2, 1), (4, 1), (5, 2)]);
}

#[test]
fn facts_stay_in_their_graph_after_an_error() {
    let text = "GRAPH <x:g> {\n <x:s> <x:p> <x:1> .\n oops .\n <x:s> <x:p> <x:2> }\n<x:s> <x:p> \
                <x:3> .\nGRAPH <no iri> { <x:s> <x:p> <x:4> .\n <x:s> <x:p> <x:5> }\n<x:h> { \
                <x:s> <x:p> <x:6> .";
    let (facts, errors) = read_all(text, Format::TriG);
    assert_eq!(facts, ["<x:1> <x:g>", "<x:2> <x:g>", "<x:3>", "<x:6> <x:h>"]);
    assert_eq!(errors.iter().map(|(line, _)| *line).collect::<Vec<_>>(), [3, 6, 8]);
    let (facts, errors) = read_all("<x:g> { <x:s> <x:p> <x:1> }", Format::Turtle);
    assert_eq!((facts.len(), errors.len()), (0, 1), "Turtle has no graphs");
}

#[test]
fn parts_of_any_size_are_read_as_one() {
    let many = (0..PART_BYTES / 10).map(|n| format!("<x:{n}>")).collect::<Vec<_>>();
    let lists = format!("GRAPH <x:g> {{ <x:s> <x:p> {} . <x:s> <x:p> <x:last> }}", many.join(", "));
    let (facts, errors) = read_all(&lists, Format::TriG);
    assert_eq!((facts.len(), errors.len()), (many.len() + 1, 0));
    assert!(facts.iter().all(|fact| fact.ends_with("<x:g>")));
    let statements: String = many.iter().map(|name| format!("<x:s> <x:p> {name} .\n")).collect();
    for format in [Format::TriG, Format::NQuads] {
        let (facts, errors) = read_all(&statements, format);
        assert_eq!((facts.as_slice(), errors.len()), (many.as_slice(), 0));
    }
}

#[test]
fn what_is_too_large_is_skipped() {
    let long = |bytes: usize| format!("<x:s> <x:p> \"{}\" .\n", "x".repeat(bytes));
    let fits = tiny(Size::FileFactBytes) - 200;
    let text = [
        long(1),
        long(tiny(Size::FileFactBytes)),
        long(2),
        long(tiny(Size::FilePartBytes)),
        long(fits),
    ]
    .concat();
    for format in [Format::NTriples, Format::Turtle] {
        let (facts, errors) = read_all(&text, format);
        assert_eq!(
            facts.iter().map(String::len).collect::<Vec<_>>(),
            [3, 4, fits + 2],
            "{format:?}"
        );
        let errors: Vec<_> = errors.into_iter().map(|(line, text)| (line, text.len())).collect();
        assert_eq!(
            errors,
            [(2, long(tiny(Size::FileFactBytes)).len() - 1), (4, EXCERPT_BYTES)],
            "{format:?}"
        );
    }
}

#[test]
fn a_json_document_is_read_up_to_semantic_errors_only() {
    let error = quads("{\"@id\": \"urn:a\",\n \"urn:p\": oops}", Format::JsonLd).unwrap_err();
    assert_eq!((error.line, error.skipped), (Some(2), None));
    let error = quads("{\"@context\": \"https://example.org/\", \"name\": \"A\"}", Format::JsonLd)
        .unwrap_err();
    assert!(
        error.message.contains("https://example.org/") && error.message.contains("not fetched"),
        "{error}"
    );
}

#[test]
fn a_line_that_is_too_long_costs_only_itself_whatever_ends_lines() {
    let long = format!("<x:s> <x:p> \"{}\" .", "x".repeat(tiny(Size::FilePartBytes)));
    for end in ["\n", "\r\n", "\r"] {
        let text =
            ["<x:s> <x:p> <x:1> .", &long, "<x:s> <x:p> <x:2> .", "oops", "<x:s> <x:p> <x:3> ."]
                .join(end);
        let found = read_tiny(io::Cursor::new(text), "data", Format::NTriples, 1).unwrap();
        let lines = Vec::from_iter(found.map(|found| found.err().and_then(|error| error.line)));
        assert_eq!(lines, [None, Some(2), None, Some(4), None], "{end:?}");
    }
}

#[test]
fn errors_have_the_same_place_whatever_ends_lines() {
    let rdf = "xmlns:rdf='http://www.w3.org/1999/02/22-rdf-syntax-ns#'";
    for (format, text) in [
        (Format::Turtle, "<x:s> <x:p> 1 .\n\n<x:s> <x:p> !bad .\n".to_owned()),
        (
            Format::JsonLd,
            "[\n{\"@id\": \"x:s\", \"x:p\": 1},\n{\"@id\": \"x:a b\", \"x:p\": 1}]".to_owned(),
        ),
        (
            Format::RdfXml,
            format!(
                "<rdf:RDF {rdf}>\n\n<rdf:Description rdf:about='x:a b' rdf:value='1'/>\n</rdf:RDF>"
            ),
        ),
    ] {
        let expected = fault(&text, format);
        assert_eq!(expected.0, 3, "{format:?}");
        for end in ["\r\n", "\r"] {
            assert_eq!(
                fault(&text.replace('\n', end), format),
                expected,
                "{format:?} with {end:?}"
            );
        }
    }
}
