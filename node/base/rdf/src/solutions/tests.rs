use super::*;
use oxrdf::{BaseDirection, Literal, NamedNode, Triple};
use sparesults::{QueryResultsFormat, QueryResultsSerializer};

fn metered(body: &[u8], meter: &mut dyn FnMut(usize) -> ControlFlow<()>) -> Result<Vec<Row>> {
    let document = Document { body, media_type: "", base: "http://example.org/sparql", number: 1 };
    read(&document, &[Variable::new_unchecked("x")], meter)
}

fn terms(body: &[u8]) -> Result<Vec<Term>> {
    Ok(metered(body, &mut |_| ControlFlow::Continue(()))?.into_iter().flatten().flatten().collect())
}

/// The terms in both formats. The library writes invalid terms as they are.
fn written(terms: &[Term]) -> [Vec<u8>; 2] {
    [QueryResultsFormat::Json, QueryResultsFormat::Xml].map(|format| {
        let variables = ["other", "x"].map(Variable::new_unchecked);
        let serializer = QueryResultsSerializer::from_format(format);
        let mut writer =
            serializer.serialize_solutions_to_writer(Vec::new(), variables.to_vec()).unwrap();
        for term in terms {
            writer.serialize(variables.iter().map(|variable| (variable, term))).unwrap();
        }
        // The library does not escape a carriage return, which XML reads as the end of a line.
        String::from_utf8(writer.finish().unwrap()).unwrap().replace('\r', "&#13;").into_bytes()
    })
}

fn nested(depth: usize) -> Term {
    let iri = || NamedNode::new_unchecked("x:a&b");
    (0..depth).fold(iri().into(), |inner: Term, _| Triple::new(iri(), iri(), inner).into())
}

#[test]
fn valid_terms_come_back_and_no_beginning_of_a_document_is_a_result() {
    let all = [
        Literal::from(" <a> & \"b\"\r\n😀 ").into(),
        Literal::from("").into(),
        Literal::from(7).into(),
        Literal::new_directional_language_tagged_literal_unchecked("a", "ar", BaseDirection::Rtl)
            .into(),
        nested(1),
    ];
    for body in written(&all) {
        assert_eq!(terms(&body).unwrap(), all);
        assert!((0..body.len()).all(|end| terms(&body[..end]).is_err()));
    }
    for (depth, is_read) in
        [(beam_wire::term::DEPTH_MAX, true), (beam_wire::term::DEPTH_MAX + 1, false)]
    {
        assert_eq!(written(&[nested(depth)]).map(|body| terms(&body).is_ok()), [is_read; 2]);
    }
    assert!(terms(br#"{"head":{},"boolean":true}"#).is_err());
    assert!(terms(b"<sparql><head/><boolean>true</boolean></sparql>").is_err());
}

#[test]
fn xml_has_the_line_ends_and_references_of_its_standard_and_errors_say_what_is_wrong() {
    let literal = |content: &str| {
        let binding = format!("<binding name='x'><literal>{content}</literal></binding>");
        terms(format!("<sparql><results><result>{binding}</result></results></sparql>").as_bytes())
    };
    let read = literal("a\r\nb&#xD;&lt;<![CDATA[&lt;\r]]>").unwrap();
    assert_eq!(read, [Literal::from("a\nb\r<&lt;\n").into()]);

    for (content, expected) in [("&nbsp;", "nbsp"), ("a</other>", "</other>")] {
        let error = literal(content).unwrap_err().to_string();
        assert!(error.contains(expected), "{error}");
    }
}

#[test]
fn odd_terms_get_a_spelling_that_can_be_printed() {
    let iri = |text| Term::from(NamedNode::new_unchecked(text));
    let blank = |label| Term::from(oxrdf::BlankNode::new_unchecked(label));
    let tagged = |tag| Term::from(Literal::new_language_tagged_literal_unchecked("a", tag));
    let typed =
        |datatype| Term::from(Literal::new_typed_literal("a", NamedNode::new_unchecked(datatype)));
    let (odd, expected): (Vec<_>, Vec<_>) = [
        (blank("nodeID://b1"), "_:s0000000000000001x0"),
        (blank("a b"), "_:s0000000000000001x1"),
        (blank("nodeID://b1"), "_:s0000000000000001x0"),
        (iri("x:a b> }"), "<x:a%20b%3E%20%7D>"),
        (iri("x:100%#[é]#"), "<x:100%25#%5Bé%5D%23>"),
        (iri("x://host:port"), "<x:%2F%2Fhost%3Aport>"),
        (iri("relative"), "<http://example.org/relative>"),
        (iri("1:a"), "<http://example.org/1:a>"),
        (iri(""), "<http://example.org/sparql>"),
        (tagged("zh-classical"), "\"a\"@zh-classical"),
        (tagged("en_US ."), "\"a\"@en-us"),
        (tagged("419"), "\"a\"@und-419"),
        (tagged(""), "\"a\""),
        (typed("x:a b"), "\"a\"^^<x:a%20b>"),
        (typed(oxrdf::vocab::rdf::LANG_STRING.as_str()), "\"a\""),
    ]
    .into_iter()
    .unzip();
    for body in written(&odd) {
        assert_eq!(Vec::from_iter(terms(&body).unwrap().iter().map(Term::to_string)), expected);
    }
}

#[test]
fn the_meter_sees_rows_before_the_head_and_can_stop_in_the_head() {
    let rows = vec![format!(r#"{{"x":{{"value":"{}","type":"literal"}}}}"#, "a".repeat(1000)); 100]
        .join(",");
    let late_head = format!(r#"{{"results":{{"bindings":[{rows}]}},"head":{{"vars":["x"]}}}}"#);
    let mut total = 0;
    let found = metered(late_head.as_bytes(), &mut |bytes| {
        total += bytes;
        ControlFlow::Continue(())
    });
    assert_eq!(found.unwrap().len(), 100);
    assert!((100_000..130_000).contains(&total), "{total}");

    let json = format!(r#"{{"head":{{"vars":[{}"#, r#""v","#.repeat(100));
    let xml = format!("<sparql><head>{}", "<variable name='v'/>".repeat(100));
    for head in [json, xml] {
        let mut calls = 0..50;
        let mut meter =
            |_| calls.next().map_or(ControlFlow::Break(()), |_| ControlFlow::Continue(()));
        assert_eq!(metered(head.as_bytes(), &mut meter), Err(SolutionsError::Stopped));
    }
}
