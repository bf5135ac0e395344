//! JSON-LD loses nothing without a word.

use super::*;

/// The number of facts, the errors that can be skipped, and the keys that were ignored.
fn read_all(text: &str) -> (usize, Vec<String>, Vec<String>) {
    let options = Options { base: Some("http://base/".into()), ..Options::default() };
    let input = io::Cursor::new(text.to_owned());
    let quads = read_with(&options, input, Format::JsonLd).unwrap();
    let progress = quads.progress();
    let (facts, errors): (Vec<_>, Vec<_>) = quads.partition(Result::is_ok);
    let errors = errors
        .into_iter()
        .map(Result::unwrap_err)
        .inspect(|error| assert!(error.skipped.is_some(), "{error}"));
    (facts.len(), errors.map(|error| error.to_string()).collect(), progress.ignored_keys())
}

#[track_caller]
fn assert_begin(errors: &[String], beginnings: &[&str]) {
    let fit = errors.iter().zip(beginnings).all(|(error, beginning)| error.starts_with(beginning));
    assert!(fit && errors.len() == beginnings.len(), "{errors:#?}");
}

#[test]
fn ill_formed_terms_are_errors_with_their_place() {
    let text = r#"{"@context": {"x": "http://x/"}, "@graph": [
{"@id": "urn:a b", "urn:p": 1},
{"@id": "urn:a", "urn:p": {"@value": "v", "@language": "en_US"}},
{"@id": "urn:a", "urn:p": [{"@id": "http:\/\/x\/c d"}, "valid"]},
{"@id": "urn:a", "x:e f": {"@id": "urn:b", "urn:p": "valid"}},
{"@id": "urn:a", "@type": "g h", "_:p": 1},
{"@id": "urn:a", "urn:p": {"@value": "v", "@type": "urn:i j"}},
{"@id": "urn:k l", "@graph": {"@id": "urn:a", "urn:p": 1}}]}"#;
    let (facts, errors, _) = read_all(text);
    assert_eq!(facts, 2);
    assert_begin(
        &errors,
        &[
            r#"data:2:9: "urn:a b" is not a valid IRI"#,
            r#"data:3:56: "en_us" is not a valid language tag"#,
            r#"data:4:36: "http://x/c d" is"#,
            r#"data:5:18: "http://x/e f" is"#,
            r#"data:6:27: "http://base/g h" is"#,
            r#"data:6:34: "_:p" is"#,
            r#"data:7:52: "urn:i j" is"#,
            r#"data:8:9: "urn:k l" is"#,
        ],
    );
    let error = quads(r##"{"@id": "#me", "urn:p": 1}"##, Format::JsonLd).unwrap_err();
    assert!(error.message.contains("--base IRI"), "{error}");
}

#[test]
fn what_is_not_json_ld_has_the_place_of_its_node() {
    let nodes: Vec<_> = (0..20).map(|n| format!(r#"{{"@id": "urn:a", "urn:p": {n}}}"#)).collect();
    let nodes = nodes.join(",\r\n");
    let text = format!(
        "{{\"@context\": {{\"@version\": 3}}, \"@graph\": [{nodes},\n  {{\"@id\": 1}},\n{nodes}]}}"
    );
    let (facts, errors, _) = read_all(&text);
    assert_eq!(facts, 40);
    assert_begin(
        &errors,
        &[
            "data:1:27: the only supported @version",
            "data:21:11: the value of @id must be a string",
        ],
    );
}

#[test]
fn undefined_keys_are_ignored_with_all_below_them_and_named() {
    let text = r#"{"@context": {"quiet": null}, "@id": "urn:a", "urn:p": 1, "note": "x", "quiet": {"@id": "urn:b"}, "@Type": "urn:T",
        "meta": {"@type": "urn:T", "urn:p": [{"urn:q": {"@list": [1]}}], "inner": 1}}"#;
    assert_eq!(read_all(text), (1, vec![], ["@Type", "meta", "note"].map(String::from).to_vec()));
    let (_, errors, _) =
        read_all("{\"@id\": \"urn:a\", \"urn:p\": 1,\n\"knows\": {\"@id\": \"urn:b\"}}");
    assert_begin(
        &errors,
        &[r#"data:2:1: no context defines the key "knows", so the link to <urn:b>"#],
    );
}

#[test]
fn any_label_is_a_blank_node_of_its_own() {
    let text = r#"{"@id": "urn:a", "urn:p": [{}, {"@id": "_:-1"}, {"@id": "_:.-1"}, {"@id": "_:"}, {"@id": "_:a b"}]}"#;
    let objects = quads(text, Format::JsonLd).unwrap().into_iter().map(|quad| quad.fact[2].clone());
    let objects: std::collections::BTreeSet<Term> = objects.collect();
    assert!(objects.len() == 5 && objects.iter().all(|term| term.check().is_ok()), "{objects:?}");
}

#[test]
fn json_without_facts_is_an_error_unless_it_says_that_its_graph_is_empty() {
    let upload = |text: &str| -> Result<Vec<Quad>, ReadError> {
        let (input, allowance) =
            (io::Cursor::new(text.to_owned()), Allowance::new(u64::MAX, 8 << 20));
        Options::default().read_body(input, "body", Format::JsonLd, 1, allowance)?.collect()
    };
    let context = r#"{"@context": {"a": "urn:a"}}"#;
    let with_type = r#"{"error": {"details": [{"@type": "http://example.org/ErrorInfo"}]}}"#;
    let others = [
        r#"{"error": "not found"}"#,
        r#"[{"a": 1}, {"a": 2}]"#,
        r#"{"@id": "urn:a"}"#,
        r#"{"@graph": [], "error": 1}"#,
    ];
    for text in ["", " \n", "{}", "[{}]", "null", "42", "\"text\"", "[1, 2]", context, with_type]
        .into_iter()
        .chain(others)
    {
        let error = upload(text).expect_err(text);
        assert!(
            error.skipped.is_none() && error.message.ends_with("written as []"),
            "{text}: {error}"
        );
    }
    for text in [
        "[]",
        r#"{"@graph": []}"#,
        r#"{"@context": {}, "@graph": []}"#,
        r#"[{"@id": "urn:g", "@graph": []}]"#,
    ] {
        assert_eq!(upload(text), Ok(vec![]), "{text}");
    }
    // A directory may have the context beside its documents.
    let mut file = read(io::Cursor::new(context), "context.jsonld", Format::JsonLd, 1).unwrap();
    assert!(file.next().is_none() && file.progress().is_only_context());
}

fn facts_of(text: &str) -> Vec<String> {
    facts(text, Format::JsonLd).unwrap_or_else(|error| panic!("{error}"))
}

#[test]
fn references_lose_their_dot_segments_as_in_turtle() {
    let json = r#"{"@context": {"@base": "http://a.example/x/../y/"}, "@id": "j", "urn:p": [{"@id": "//b.example/c/../d"}, {"@id": "urn:./k"}]}"#;
    let expected = [
        "<http://a.example/y/j> <urn:p> <http://b.example/d>",
        "<http://a.example/y/j> <urn:p> <urn:./k>",
    ];
    assert_eq!(facts_of(json), expected);
    let turtle = "@base <http://a.example/x/../y/> . <j> <urn:p> <//b.example/c/../d>, <urn:./k> .";
    assert_eq!(facts(turtle, Format::Turtle).unwrap(), expected);
}

#[test]
fn the_context_of_a_type_holds_in_an_index_map_but_not_in_another_node() {
    let text = r#"{"@context": {"@vocab": "urn:outer:", "map": {"@container": "@index"}, "T": {"@context": {"p": "urn:inner"}}},
        "@id": "urn:a", "@type": "T", "map": {"key": {"@id": "urn:b", "p": 1}}, "other": {"@id": "urn:c", "p": 1}}"#;
    let starts = |start: &str| facts_of(text).iter().any(|fact| fact.starts_with(start));
    assert!(
        starts("<urn:b> <urn:inner>") && starts("<urn:c> <urn:outer:p>"),
        "{:?}",
        facts_of(text)
    );
}

#[test]
fn integers_keep_all_their_digits_and_doubles_those_that_count() {
    let text = r#"{"@id": "urn:a", "urn:p": [12345678901234567890, 1.50, 1.0e2, -0, 1e21, 0.1234567890123456789, -25e-4]}"#;
    let values = Vec::from_iter(
        facts_of(text)
            .iter()
            .map(|fact| fact[16..].replace("^^<http://www.w3.org/2001/XMLSchema#", " ")),
    );
    let expected = [
        r#""-2.5E-3" double>"#,
        r#""0" integer>"#,
        r#""1.0E21" double>"#,
        r#""1.2345678901234568E-1" double>"#,
        r#""1.5E0" double>"#,
        r#""100" integer>"#,
        r#""12345678901234567890" integer>"#,
    ];
    assert_eq!(values, expected);
}

#[test]
fn a_protected_term_is_redefined_only_by_the_context_of_a_property() {
    let read = |node: &str| {
        let context = r#"{"@protected": true, "p": "urn:p", "open": {"@id": "urn:open", "@context": {"p": "urn:q"}}}"#;
        read_all(&format!(r#"{{"@context": {context}, "urn:in": {node}}}"#)).1
    };
    assert!(
        read(r#"{"open": {"p": 1}}"#).is_empty()
            && read(r#"{"@context": {"p": "urn:p"}, "p": 1}"#).is_empty()
    );
    assert!(read(r#"{"@context": {"p": "urn:q"}, "p": 1}"#)[0].contains("is protected"));
    assert!(read(r#"{"@context": null, "urn:p": 1}"#)[0].contains("protected terms"));
}

#[test]
fn names_that_look_like_keywords_and_lists_without_a_property_are_reported() {
    let text = r#"{"@context": {"link": {"@id": "urn:link", "@type": "@id"}, "id": "@id"}, "@graph": [
        {"@id": "urn:a", "link": "@alice", "@type": "@Person", "urn:handle": "@text"},
        {"id": "@me", "urn:p": {"@value": 1, "@type": "@json"}},
        {"@list": [{"@id": "urn:b", "urn:p": 2}]}]}"#;
    assert_eq!(read_all(text).2, ["@Person", "@alice", "@list", "@me"]);
}

#[test]
fn nested_arrays_are_no_empty_graph() {
    let mut quads =
        crate::read::read(io::Cursor::new("[[], []]"), "data", Format::JsonLd, 1).unwrap();
    assert!(quads.next().unwrap().unwrap_err().to_string().contains("holds no RDF"));
}
