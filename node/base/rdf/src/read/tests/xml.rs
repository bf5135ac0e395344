//! RDF/XML as other programs write it.

use super::*;

const RDF: &str = "http://www.w3.org/1999/02/22-rdf-syntax-ns#";

fn document(content: &str) -> String {
    format!(
        "<?xml version=\"1.0\"?>\n<rdf:RDF xmlns:rdf=\"{RDF}\" xmlns:e=\"urn:e:\" \
         xml:lang=\"en\">\n{content}\n</rdf:RDF>\n"
    )
}

fn value(property: &str) -> String {
    let text =
        document(&format!("<rdf:Description rdf:about=\"urn:a\">{property}</rdf:Description>"));
    let facts = facts(text, Format::RdfXml).unwrap_or_else(|error| panic!("{error}"));
    facts
        .iter()
        .map(|fact| fact.strip_prefix("<urn:a> <urn:e:p> ").expect(fact))
        .collect::<Vec<_>>()
        .join(", ")
}

#[test]
fn text_in_pieces_is_one_text() {
    assert_eq!(value("<e:p>a <![CDATA[<b>]]> c</e:p>"), "\"a <b> c\"@en");
    assert_eq!(value("<e:p>a<!-- note -->b<?target?>c</e:p>"), "\"abc\"@en");
    assert_eq!(value("<e:p><![CDATA[a]]><![CDATA[&amp;]]></e:p>"), "\"a&amp;\"@en");
    assert_eq!(value("<e:p>&lt;&#233;&gt;</e:p>"), "\"<é>\"@en");
}

#[test]
fn text_can_have_no_language() {
    assert_eq!(value("<e:p xml:lang=\"\">x</e:p>"), "\"x\"");
    let text = document(
        "<rdf:Description rdf:about=\"urn:a\" xml:lang='' e:p=\"1\"><e:p>2</e:p></rdf:Description>",
    );
    assert_eq!(
        facts(text, Format::RdfXml).unwrap(),
        ["<urn:a> <urn:e:p> \"1\"", "<urn:a> <urn:e:p> \"2\""]
    );
}

#[test]
fn other_encodings_are_read() {
    let latin = b"<?xml version=\"1.0\" encoding=\"ISO-8859-1\"?><r:RDF xmlns:r=\"http://www.w3.org/1999/02/22-rdf-syntax-ns#\" \
        xmlns:e=\"urn:e:\"><r:Description r:about=\"urn:a\"><e:p>caf\xe9</e:p></r:Description></r:RDF>";
    assert_eq!(
        facts(latin.to_vec(), Format::RdfXml),
        Ok(vec!["<urn:a> <urn:e:p> \"café\"".to_owned()])
    );
}

fn with_doctype(declarations: &str, content: &str) -> Result<Vec<String>, String> {
    let text = document(content).replacen('\n', &format!("<!DOCTYPE rdf:RDF [{declarations}]>"), 1);
    let options = Options { base: Some("http://base/x/y".into()), ..Options::default() };
    let quads: Result<Vec<Quad>, _> =
        read_with(&options, io::Cursor::new(text), Format::RdfXml).unwrap().collect();
    let quads = quads.map_err(|error| error.to_string())?;
    Ok(quads.iter().map(|quad| convert::to_quad(quad).unwrap().to_string()).collect())
}

#[test]
fn only_the_first_real_declaration_of_an_entity_counts() {
    for declarations in [
        r#"<!ENTITY b "urn:new:"> <!-- <!ENTITY b "urn:old:"> -->"#,
        r#"<!-- a -> b, it's <!ENTITY b "urn:old:"> ]> --><!ENTITY b 'urn:new:'>"#,
        r#"<!ENTITY b "urn:new:"><!ENTITY b "urn:old:">"#,
        r#"<!ENTITY b "urn:new:"><!ENTITY % b "urn:old:">"#,
        r#"<!ENTITY b "&later;new:"><!ENTITY later "urn:"><!ENTITY c "a > b <!ENTITY b 'urn:old:'>">"#,
        r#"<!ENTITY % all "<!ENTITY b 'urn:new:'>"> %all;"#,
    ] {
        let facts = with_doctype(declarations, r#"<rdf:Description rdf:about="&b;a" e:p="1"/>"#);
        assert_eq!(facts, Ok(vec![r#"<urn:new:a> <urn:e:p> "1"@en"#.to_owned()]), "{declarations}");
    }
}

#[test]
fn a_base_is_relative_to_the_outer_one_and_old_names_need_no_prefix() {
    let content = r#"<rdf:Description xml:base="sub/" about="a" type="T"><e:p xml:base="" resource="../b"/></rdf:Description>"#;
    let expected = [
        format!("<http://base/x/sub/a> <{RDF}type> <http://base/x/sub/T>"),
        "<http://base/x/sub/a> <urn:e:p> <http://base/x/b>".into(),
    ];
    assert_eq!(with_doctype("", content).unwrap(), expected);
}

#[test]
fn external_entities_are_not_read() {
    let home = tempfile::tempdir().unwrap();
    let file = home.path().join("other.xml");
    std::fs::write(&file, "<!ENTITY t 'from the file'>").unwrap();
    let content = "<rdf:Description rdf:about='urn:a'><e:p>&t;</e:p></rdf:Description>";
    for declarations in [
        "<!ENTITY t SYSTEM 'FILE'>",
        "<!ENTITY % f SYSTEM 'FILE'> %f; <!ENTITY t 'perhaps overridden'>",
    ] {
        let error = with_doctype(&declarations.replace("FILE", file.to_str().unwrap()), content)
            .unwrap_err();
        assert!(error.contains("&t;") && error.contains("which Beam does not read"), "{error}");
    }
}

#[test]
fn what_the_grammar_forbids_is_an_error_with_its_reason() {
    for (content, reason) in [
        ("<e:A rdf:resource='urn:a'/>", "a node cannot have the attribute rdf:resource"),
        ("<e:A><e:p rdf:about='urn:a'/></e:A>", "a property cannot have the attribute rdf:about"),
        (
            "<e:A><e:p rdf:parseType='Literal' rdf:resource='urn:a'/></e:A>",
            "cannot have the attribute rdf:resource",
        ),
        ("<e:A><e:p rdf:parseType='Resource' e:q='1'/></e:A>", "cannot have the attribute e:q"),
        ("<e:A><e:p><e:B/><e:C/></e:p></e:A>", "has its value already"),
        ("<e:A><e:p>text<e:B/></e:p></e:A>", "text or a node"),
        ("<e:A rdf:about='urn:a' about='urn:b'/>", "twice"),
        ("<e:A name='a'/>", "namespaces are required"),
        ("<rdf:li/>", "where a node is expected"),
        ("<e:A><e:p>a & b</e:p></e:A>", "write it as &amp;"),
        ("&open;", "ends within a tag or an element"),
        ("<e:A e:p='&loop;'/>", "refers to itself"),
    ] {
        let error =
            with_doctype("<!ENTITY open '<e:A>'><!ENTITY loop '&loop;'>", content).unwrap_err();
        assert!(error.starts_with("data:2:") && error.contains(reason), "{content}: {error}");
    }
}

#[test]
fn triple_terms_and_directions_need_the_version_that_has_them() {
    let content = r#"<rdf:Description rdf:about="urn:a" VERSION xmlns:its="http://www.w3.org/2005/11/its" its:dir="rtl">
        <e:p rdf:parseType="Triple"><rdf:Description rdf:about="urn:s" e:q="1"/></e:p><e:p rdf:annotation="urn:r">2</e:p></rdf:Description>"#;
    let read = |version| with_doctype("", &content.replace("VERSION", version)).unwrap();
    let annotation = |tag| format!(r#"<urn:r> <{RDF}reifies> <<( <urn:a> <urn:e:p> "2"@{tag} )>>"#);
    let triple = r#"<urn:a> <urn:e:p> <<( <urn:s> <urn:e:q> "1"@en--rtl )>>"#;
    assert_eq!(
        read("rdf:version='1.2'"),
        [triple, &annotation("en--rtl"), r#"<urn:a> <urn:e:p> "2"@en--rtl"#]
    );
    assert_eq!(read(""), [&annotation("en"), r#"<urn:a> <urn:e:p> "2"@en"#]);
}

#[test]
fn an_invalid_property_costs_only_itself() {
    let text = document(
        "<rdf:Seq rdf:about=\"urn:a\">\n<rdf:li>1</rdf:li>\n\
         <rdf:li rdf:resource=\"a b\"/><rdf:li>3</rdf:li>\n\
         <e:p><e:Inner>\n\
         <e:q rdf:resource=\"http://x/%%\"/><e:q>4</e:q></e:Inner></e:p>oops</rdf:Seq>\n\
         <rdf:Description rdf:about=\"c d\"><e:p>5</e:p></rdf:Description>\n\
         <rdf:Description rdf:about=\"urn:a\"><e:p>6</e:p></rdf:Description>",
    );
    let (mut values, mut errors) = (Vec::new(), Vec::new());
    let options =
        Options { base: Some("http://base/".into()), sizes: Sizes::tiny(), ..Options::default() };
    let quads = read_with(&options, io::Cursor::new(text), Format::RdfXml).unwrap();
    for quad in quads {
        match quad {
            Ok(Quad {
                fact: [_, Term::Iri(predicate), Term::LangLiteral { lexical, .. }], ..
            }) => {
                values.push(format!("{} {lexical}", predicate.rsplit(['#', ':']).next().unwrap()));
            }
            Ok(_) => {}
            Err(error) => errors.push((error.line.unwrap(), error.skipped.unwrap())),
        }
    }
    values.sort_unstable();
    assert_eq!(values, ["_1 1", "_3 3", "p 6", "q 4"]);
    let skipped = [
        (5, "<rdf:li rdf:resource=\"a b\"/>"),
        (7, "<e:q rdf:resource=\"http://x/%%\"/>"),
        (7, "oops"),
        (8, "<rdf:Description rdf:about=\"c d\"><e:p>5</e:p></rdf:Description>"),
    ];
    assert_eq!(errors, skipped.map(|(line, text)| (line, text.to_owned())));
}

#[test]
fn what_is_no_rdf_xml_is_refused_at_once() {
    let says = |text: &str| {
        let error = quads(text, Format::RdfXml).unwrap_err();
        assert!(error.skipped.is_none(), "{error}");
        error.to_string()
    };
    assert!(says("@prefix a: <http://a/> .").contains("data:1:1: this is no XML"));
    assert!(
        ["", "<?xml version='1.0'?>\n"]
            .map(says)
            .iter()
            .all(|error| error.contains("has no element"))
    );
    assert_eq!(quads(format!("<rdf:RDF xmlns:rdf='{RDF}'/>"), Format::RdfXml), Ok(vec![]));
    assert_eq!(quads("<e:A xmlns:e='urn:e:'/>", Format::RdfXml).unwrap().len(), 1);
    assert!(says("<!DOCTYPE html>\n<html><p>").contains("data:2:1: XML namespaces are required"));
    assert!(says(document("<rdf:Description>").as_str()).contains("expected `</rdf:Description>`"));
    let cut = document("<e:A/>").replace("</rdf:RDF>", "");
    assert!(says(&cut).contains("the file ends before its last end tag"));
    assert!(says(&document("<e:A/>").repeat(2)).contains("another document follows"));
    let deep = document(&"<e:A rdf:version='1.2'><e:p rdf:parseType=\"Triple\">".repeat(2000));
    assert!(says(&deep).contains("nested deeper than 64"));
}

#[test]
fn entities_do_not_grow_without_limit() {
    let read = |levels: usize, uses: usize| {
        let nested: String = (0..levels)
            .map(|n| format!("<!ENTITY e{} \"{}\">", n + 1, format!("&e{n};").repeat(10)))
            .collect();
        let text = document(&format!(
            "<rdf:Description rdf:about=\"urn:a\" e:p=\"{}\"/>",
            format!("&e{levels};").repeat(uses)
        ));
        facts(
            text.replacen('\n', &format!("<!DOCTYPE r [<!ENTITY e0 \"x\">{nested}]>"), 1),
            Format::RdfXml,
        )
    };
    assert_eq!(read(1, 1).unwrap(), ["<urn:a> <urn:e:p> \"xxxxxxxxxx\"@en"]);
    for (levels, uses) in [(9, 1), (4, 1000)] {
        assert!(
            read(levels, uses)
                .unwrap_err()
                .message
                .contains("more than 100 times the size of the text")
        );
    }
}

#[test]
fn line_ends_are_normalised_unless_they_are_references() {
    assert_eq!(value("<e:p>a\r\nb\rc\n\r\r\nd&#13;\ne</e:p>"), r#""a\nb\nc\n\n\nd\r\ne"@en"#);
    assert_eq!(value("<e:p><![CDATA[a\r\nb]]></e:p>"), r#""a\nb"@en"#);
    assert!(
        value("<e:p rdf:parseType='Literal'>a\r\n<b c='d\r\ne'/></e:p>")
            .starts_with(r#""a\n<b c=\"d e\""#)
    );
    let text =
        document("<rdf:Description\r\nrdf:about='urn:a' e:p='a\r\n b\tc&#10;&#9;' xml:lang=''/>");
    assert_eq!(facts(text, Format::RdfXml).unwrap(), [r#"<urn:a> <urn:e:p> "a  b c\n\t""#]);
    let text = format!(
        "<!DOCTYPE r [<!ENTITY t \"a\r\nb\">]>{}",
        document("<rdf:Description><e:p>&t;</e:p></rdf:Description>")
    );
    assert_eq!(facts(text, Format::RdfXml).unwrap(), [r#"[] <urn:e:p> "a\nb"@en"#]);
}

#[test]
fn xml_literals_are_canonical_and_declare_the_namespaces_that_they_use() {
    for (content, canonical) in [
        ("", ""),
        (" a &amp; <![CDATA[<b>]]>&#13;\r\n", " a &amp; &lt;b&gt;&#xD;\n"),
        (
            "<b xml:lang=''>x<br/></b><!-- c --><?t  d?>",
            r#"<b xml:lang="">x<br></br></b><!-- c --><?t d?>"#,
        ),
        (
            "<p xmlns='urn:h'><i/><u xmlns=''/></p>",
            r#"<p xmlns="urn:h"><i></i><u xmlns=""></u></p>"#,
        ),
        (
            "<h:p xmlns:h='urn:h' xmlns:u='urn:u'><h:i/></h:p>",
            r#"<h:p xmlns:h="urn:h"><h:i></h:i></h:p>"#,
        ),
        (
            "<p><e:a/><e:a xmlns:e='urn:o'/></p>",
            r#"<p><e:a xmlns:e="urn:e:"></e:a><e:a xmlns:e="urn:o"></e:a></p>"#,
        ),
        (
            "<p e:a='1' z='\"&#10;' b='>\t&lt;'/>",
            r#"<p xmlns:e="urn:e:" b="> &lt;" z="&quot;&#xA;" e:a="1"></p>"#,
        ),
        (
            "<p rdf:parseType='Resource'/>",
            &format!(r#"<p xmlns:rdf="{RDF}" rdf:parseType="Resource"></p>"#),
        ),
    ] {
        let text = document(&format!(
            "<e:A><e:p rdf:parseType='Literal' xml:lang=''>{content}</e:p></e:A>"
        ));
        let found = quads(text, Format::RdfXml).unwrap_or_else(|error| panic!("{error}"));
        let expected =
            Term::Literal { lexical: canonical.into(), datatype: format!("{RDF}XMLLiteral") };
        assert_eq!((found.len(), &found[1].fact[2]), (2, &expected));
        roxmltree::Document::parse(&format!("<a>{canonical}</a>")).unwrap();
    }
    assert_eq!(value("<e:p rdf:parseType='Literal'/>"), format!("\"\"^^<{RDF}XMLLiteral>"));
}

#[test]
fn an_invalid_xml_literal_costs_only_its_property() {
    let text = document(
        "<rdf:Description>\n<e:p rdf:parseType='Literal'><b>&nbsp;</b></e:p>\n<e:p \
         rdf:parseType='Literal'><u:b/></e:p>\n<e:p>valid</e:p></rdf:Description>",
    );
    let found: Vec<_> = read(io::Cursor::new(text), "data", Format::RdfXml, 1).unwrap().collect();
    let [Err(entity), Err(prefix), Ok(_)] = found.as_slice() else { panic!("{found:?}") };
    assert!(
        entity.line == Some(4) && entity.message.contains("nbsp") && entity.skipped.is_some(),
        "{entity}"
    );
    assert_eq!(prefix.to_string(), "data:5:30: the prefix u: is not declared");
}
