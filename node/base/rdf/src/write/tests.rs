use super::*;

mod independent;
mod round_trip;

fn rows(format: RowFormat) -> String {
    let variables = ["a".to_string(), "b".to_string()];
    let mut rows = Rows::start(format, Vec::new(), &variables).unwrap();
    let label =
        Term::LangLiteral { lexical: "a \"b\", c".into(), language: "en".into(), direction: None };
    rows.write(&[vec![Some(Term::Iri("http://a/s".into())), Some(label)]]).unwrap();
    rows.write(&[vec![None, Some(Term::Blank("b1".into()))]]).unwrap();
    String::from_utf8(rows.finish().unwrap()).unwrap()
}

#[test]
fn rows_are_written_in_every_format() {
    assert_eq!(rows(RowFormat::Csv), "a,b\r\nhttp://a/s,\"a \"\"b\"\", c\"\r\n,_:b1\r\n");
    assert_eq!(rows(RowFormat::Tsv), "?a\t?b\n<http://a/s>\t\"a \\\"b\\\", c\"@en\n\t_:b1\n");
    let json: serde_json::Value = serde_json::from_str(&rows(RowFormat::Json)).unwrap();
    assert_eq!(json["head"]["vars"], serde_json::json!(["a", "b"]));
    assert_eq!(json["results"]["bindings"][0]["b"]["xml:lang"], "en");
    assert_eq!(
        json["results"]["bindings"][1],
        serde_json::json!({"b": {"type": "bnode", "value": "b1"}})
    );
    assert!(
        rows(RowFormat::Xml).ends_with("<bnode>b1</bnode></binding></result></results></sparql>")
    );
}

#[test]
fn no_rows_are_an_answer_too() {
    let rows = Rows::start(RowFormat::Json, Vec::new(), &[]).unwrap().finish().unwrap();
    assert!(serde_json::from_slice::<serde_json::Value>(&rows).is_ok());
}

#[test]
fn an_ask_is_written() {
    let json = boolean(RowFormat::Json, Vec::new(), true).unwrap();
    assert_eq!(json, br#"{"head":{},"boolean":true}"#);
}

#[test]
fn rows_that_do_not_fit_their_head_are_refused() {
    let mut rows = Rows::start(RowFormat::Csv, Vec::new(), &["a".to_string()]).unwrap();
    assert!(matches!(rows.write(&[vec![]]), Err(WriteError::Row(_))));
    assert!(matches!(
        Rows::start(RowFormat::Csv, Vec::new(), &["a b".to_string()]),
        Err(WriteError::Row(_))
    ));
}

fn xml(triples: &[[Term; 3]]) -> Result<String, WriteError> {
    let mut output = Triples::start(Format::RdfXml, Vec::new());
    output.write(triples)?;
    Ok(String::from_utf8(output.finish()?).unwrap())
}

#[test]
fn a_carriage_return_is_a_reference_in_xml() {
    let text = Term::string("one\r\ntwo\rthree");
    let mut rows = Rows::start(RowFormat::Xml, Vec::new(), &["a".to_string()]).unwrap();
    rows.write(&[vec![Some(text.clone())]]).unwrap();
    let rows = String::from_utf8(rows.finish().unwrap()).unwrap();
    for written in [rows, xml(&[[Term::Iri("x:s".into()), Term::Iri("x:p".into()), text]]).unwrap()]
    {
        assert!(
            written.contains(">one&#13;\ntwo&#13;three<") && !written.contains('\r'),
            "{written}"
        );
    }
}

#[test]
fn rdf_xml_has_only_names_that_xml_allows() {
    const RDF: &str = "http://www.w3.org/1999/02/22-rdf-syntax-ns#";
    let iri = |text: &str| Term::Iri(text.into());
    let language =
        |direction| Term::LangLiteral { lexical: " <a> ".into(), language: "ar".into(), direction };
    let triples = [
        [iri("x:s?a&b"), iri(&format!("{RDF}type")), iri("http://example.org/id/73211009")],
        [iri("x:s?a&b"), iri("http://a/?a&b=1st.näme"), language(None)],
        [
            iri("x:t"),
            iri("http://www.w3.org/2000/xmlns/ab"),
            language(Some(beam_wire::term::Direction::Rtl)),
        ],
        [
            iri("x:t"),
            iri(&format!("{RDF}_1")),
            Term::Literal { lexical: String::new(), datatype: "x:&".into() },
        ],
        [
            iri("x:t"),
            iri("x:p"),
            Term::Triple(Box::new([iri("x:s"), iri("y:q"), Term::string("")])),
        ],
    ];
    let read = |text: String| -> Vec<[Term; 3]> {
        let quads = crate::read::read(io::Cursor::new(text), "answer", Format::RdfXml, 1).unwrap();
        quads.map(|quad| quad.unwrap().fact).collect()
    };
    let text = xml(&triples).unwrap();
    assert!(
        text.contains(r#"<rdf:type rdf:resource="http://example.org/id/73211009"/>"#),
        "{text}"
    );
    assert_eq!(read(text), triples);
    assert!(read(xml(&[]).unwrap()).is_empty());
    for (property, start) in
        [("x:țară", r#"<ară xmlns="x:ț""#), ("x:județ", r#"<județ xmlns="x:""#)]
    {
        let text = xml(&[[iri("x:s"), iri(property), iri("x:o")]]).unwrap();
        assert!(text.contains(start), "{text}");
    }

    let blank = || Term::Blank("4dd7-1".into());
    let back = read(xml(&[[blank(), iri("x:p"), blank()]]).unwrap());
    assert!(matches!(&back[0], [subject @ Term::Blank(_), _, object] if subject == object));

    for property in ["http://a/42", "http://a/p/", "urn:p:1", &format!("{RDF}li"), "x:\u{FFFF}p"] {
        let within = Term::Triple(Box::new([iri("x:s"), iri(property), iri("x:o")]));
        for triple in [[iri("x:s"), iri(property), iri("x:o")], [iri("x:s"), iri("x:p"), within]] {
            assert!(matches!(xml(&[triple]), Err(WriteError::Row(_))), "{property}");
        }
    }
}

#[test]
fn triples_are_written_and_can_be_read_again() {
    let iri = |text: &str| Term::Iri(text.into());
    let triples = [
        [iri("http://a/s"), iri("http://a/p"), Term::string("one\ntwo")],
        [iri("http://a/s"), iri("http://a/p"), iri("http://a/o")],
    ];
    for format in Format::NAMES.map(|name| Format::from_name(name).unwrap()) {
        let mut output = Triples::start(format, Vec::new());
        triples.chunks(1).for_each(|chunk| output.write(chunk).unwrap());
        let text = output.finish().unwrap();
        let quads = crate::read::read(io::Cursor::new(text), "answer", format, 1).unwrap();
        let back: Vec<_> = quads.map(|quad| quad.unwrap().fact).collect();
        assert_eq!(back, triples, "{format:?}");
    }
    let mut output = Triples::start(Format::NTriples, Vec::new());
    assert!(matches!(
        output.write(&[[Term::string("s"), iri("x:p"), iri("x:o")]]),
        Err(WriteError::Term(_))
    ));
}

fn cells(format: RowFormat, terms: impl IntoIterator<Item = Option<Term>>) -> String {
    let mut rows = Rows::start(format, Vec::new(), &["a".to_string()]).unwrap();
    terms.into_iter().for_each(|term| rows.write(&[vec![term]]).unwrap());
    String::from_utf8(rows.finish().unwrap()).unwrap()
}

#[test]
fn csv_quotes_any_term_and_keeps_empty_rows() {
    let city = Term::Iri("http://dbpedia.org/resource/Washington,_D.C.".into());
    let triple = Term::Triple(Box::new([
        Term::Blank("s".into()),
        Term::Iri("urn:p".into()),
        Term::string("x, y"),
    ]));
    let lines = [
        "a",
        r#""http://dbpedia.org/resource/Washington,_D.C.""#,
        r#""<<( _:s urn:p ""x, y"" )>>""#,
        r#""""#,
        "=1",
        "",
    ];
    assert_eq!(
        cells(RowFormat::Csv, [Some(city), Some(triple), None, Some(Term::string("=1"))]),
        lines.join("\r\n")
    );
}

#[test]
fn formulas_stay_text_and_numbers_stay_numbers_in_a_spreadsheet() {
    let cell = |text: &str| {
        let file = cells(RowFormat::Spreadsheet, [Some(Term::string(text))]);
        independent::csv_cells(file.strip_prefix('\u{feff}').unwrap())[1][0].clone()
    };
    for formula in [
        "=1+1",
        "@SUM(1,1)",
        "=HYPERLINK(\"x\",\"y\")",
        "-1+A1",
        "+A1",
        "-INF",
        " =1",
        "\tx",
        "＝1",
    ] {
        assert_eq!(cell(formula), format!("'{formula}"));
    }
    assert_eq!(cell("x;=1+1;-5\t@y\n=2"), "x;'=1+1;-5\t'@y\n'=2");
    for harmless in ["-5", "+5", "-1.5E-3", "-.5", "a=1", "a;b", "'a"] {
        assert_eq!(cell(harmless), harmless);
    }
}

#[test]
fn the_given_prefixes_are_used_and_none_is_made_up() {
    let yso = |name: &str| Term::Iri(format!("http://www.yso.fi/onto/{name}"));
    let label = Term::Iri("http://www.w3.org/2004/02/skos/core#prefLabel".into());
    let written = |format, triples: &[[Term; 3]]| {
        let prefixes =
            [("yso", "http://www.yso.fi/onto/yso/"), ("late", "urn:late:"), ("dc", "urn:dc:")];
        let mut output = Triples::start(format, Vec::new()).with_prefixes(prefixes);
        output.write(triples).unwrap();
        String::from_utf8(output.finish().unwrap()).unwrap()
    };
    let title = Term::Iri("http://purl.org/dc/elements/1.1/title".into());
    let triples =
        [[yso("yso/p570"), label, yso("yso-meta/A")], [yso("yso/p570"), title, yso("yso/a/b.")]];
    let turtle = "@prefix skos: <http://www.w3.org/2004/02/skos/core#> .\n\
        @prefix yso: <http://www.yso.fi/onto/yso/> .\n\n\
        yso:p570 skos:prefLabel <http://www.yso.fi/onto/yso-meta/A> ;\n\
        \t<http://purl.org/dc/elements/1.1/title> <http://www.yso.fi/onto/yso/a/b.> .\n";
    assert_eq!(written(Format::Turtle, &triples), turtle);
    assert!(written(Format::RdfXml, &triples).contains("<skos:prefLabel "));

    // A namespace that first occurs after the declarations is written in full.
    let mut many: Vec<_> = triples.iter().cycle().take(3000).cloned().collect();
    many.push([yso("yso/p1"), Term::Iri("urn:late:p".into()), Term::string("")]);
    for format in [Format::Turtle, Format::RdfXml] {
        let found = independent::quads(format, &written(format, &many));
        assert!(found.iter().map(|quad| &quad.fact).eq(&many), "{format:?}");
    }
}

#[test]
fn json_ld_refuses_terms_that_its_readers_would_skip() {
    let tagged =
        Term::LangLiteral { lexical: "x".into(), language: "en-a".into(), direction: None };
    for object in [Term::Iri("http://a/100%".into()), tagged] {
        let triple = [Term::Iri("x:s".into()), Term::Iri("x:p".into()), object];
        let error = Triples::start(Format::JsonLd, Vec::new()).write(&[triple]).unwrap_err();
        assert!(error.to_string().contains("would skip a fact"), "{error}");
    }
}

#[test]
fn turtle_quotes_numbers_that_a_reader_would_spell_differently() {
    let is_bare = |(lexical, datatype): (&str, &str)| {
        let number = Term::Literal {
            lexical: lexical.into(),
            datatype: format!("{}{datatype}", beam_wire::term::XSD),
        };
        let mut output = Triples::start(Format::Turtle, Vec::new());
        output.write(&[[Term::Iri("x:s".into()), Term::Iri("x:p".into()), number]]).unwrap();
        !output.finish().unwrap().contains(&b'"')
    };
    assert_eq!(
        [("-5", "integer"), ("1.50", "decimal"), ("true", "boolean")].map(is_bare),
        [true; 3]
    );
    let others =
        [("007", "integer"), ("+1", "integer"), ("0.0000001", "decimal"), ("1e3", "double")];
    assert_eq!(others.map(is_bare), [false; 4]);
}
