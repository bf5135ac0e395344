//! Queries, updates and formats, without the peers themselves.

use super::{FORM, encoded, facts, query, update};
use crate::processes::{Expect, Home, succeeds};
use reqwest::Method;

const OWN: &str = "/sparql";
const FUSEKI: &str = "/db/default/sparql";
const RDF4J: &str = "/repositories/default";
const STATEMENTS: &str = "/repositories/default/statements";

#[test]
fn describe_has_the_facts_that_each_peer_returns() {
    let home = Home::small();
    let beam = home.dev();
    let data = "<urn:b> <urn:p> <urn:b> . [ <urn:q> [ <urn:r> <urn:b> ] ] . GRAPH <urn:h> { \
                <urn:b> <urn:p> [ <urn:q> <urn:c> ] }";
    beam.update(&format!("INSERT DATA {{ {data} }}")).expect(204);

    let described = |path, text| facts(query(&beam, path, text));
    let (stored, named) = ("<b> <p> <b> .", "<b> <p> [] . [] <q> <c> .");
    assert_eq!(described(OWN, "DESCRIBE <urn:b>"), stored);
    assert_eq!(described("/db/default/sparql?dialect=beam", "DESCRIBE <urn:b>"), stored);
    assert_eq!(
        facts(query(&beam, FUSEKI, "DESCRIBE <urn:b>").header("user-agent", "beam-rdf")),
        stored
    );
    assert_eq!(described(FUSEKI, "DESCRIBE <urn:b>"), format!("{stored} {named}"));
    assert_eq!(described(FUSEKI, "DESCRIBE <urn:b> FROM NAMED <urn:h>"), named);
    assert_eq!(
        described(RDF4J, "DESCRIBE <urn:b>"),
        format!("{stored} {named} [] <q> [] . [] <r> <b> .")
    );
}

#[test]
fn the_case_of_a_tag_matches_at_a_peer_and_is_a_notice_elsewhere() {
    let home = Home::small();
    let beam = home.dev();
    beam.update("INSERT DATA { <urn:a> <urn:p> 'colour'@en-GB, 'color'@en, 'x'@zh-Hant-x-ab }")
        .expect(204);
    let found = |path, condition: &str| {
        query(
            &beam,
            path,
            &format!(
                "SELECT ?l {{ VALUES ?wanted {{ 'en-GB' }} ?s ?p ?l BIND(LANG(?l) AS ?tag) \
                 FILTER({condition}) }}"
            ),
        )
    };
    let conditions = [
        "LANG(?l) = 'en-GB'",
        "'en-gb' = LANG(?l)",
        "?tag IN ('de', 'en-GB')",
        "STR(LANG(?l)) = ?wanted",
        "?tag = 'en-gb'",
    ];
    let all_match = |path| {
        conditions.iter().for_each(|condition| {
            assert_eq!(found(path, condition).rows(), "colour", "{condition}")
        })
    };
    let tags = |path| {
        let text = "SELECT ?l (LANG(?l) AS ?tag) { ?s ?p ?l FILTER(CONTAINS(LANG(?l), '-')) } \
                    ORDER BY STR(?l)";
        query(&beam, path, text)
            .header("accept", "text/tab-separated-values")
            .expect(200)
            .text()
            .replace(['\t', '\n', '"'], "")
    };

    [OWN, FUSEKI, RDF4J].into_iter().for_each(all_match);
    assert_eq!(tags(FUSEKI), "?l?tagcolour@en-gben-gbx@zh-hant-x-abzh-hant-x-ab");
    let others =
        "DELETE { ?s ?p ?l } WHERE { ?s ?p ?l FILTER(LANG(?l) != 'en-GB' && STR(?l) = 'colour') }";
    succeeds(&home.run(&["update", others]));
    all_match(OWN);

    succeeds(&home.run("config set language-tags usual"));
    for path in [OWN, FUSEKI, RDF4J] {
        assert_eq!(tags(path), "?l?tagcolour@en-GBen-GBx@zh-Hant-x-abzh-Hant-x-ab");
        all_match(path);
    }
    assert_eq!(found(OWN, "STRENDS(?tag, 'GB')").rows(), "colour");
    beam.update("DELETE { ?s ?p ?l } WHERE { ?s ?p ?l FILTER(STRENDS(LANG(?l), 'Hant-x-ab')) }")
        .expect(204);
    assert_eq!(
        facts(beam.get("/store?default")),
        "<a> <p> \"color\"@en . <a> <p> \"colour\"@en-GB ."
    );
}

#[test]
fn a_missing_source_does_not_empty_its_target() {
    let home = Home::small();
    let beam = home.dev();
    let all = || facts(beam.get("/db/default/data"));
    update(
        &beam,
        FUSEKI,
        "INSERT DATA { GRAPH <urn:g> { <urn:a> <urn:p> <urn:b> } } ; CREATE GRAPH <urn:g>",
    )
    .expect(204);
    for verb in ["ADD", "COPY", "MOVE"] {
        update(&beam, FUSEKI, &format!("{verb} <urn:typo> TO <urn:g>"))
            .refused(400, "No such graph: <urn:typo>");
        update(
            &beam,
            FUSEKI,
            &format!("{verb} SILENT <urn:typo> TO <urn:g> ; {verb} SILENT <urn:g> TO <urn:g>"),
        )
        .expect(204);
    }
    update(
        &beam,
        FUSEKI,
        "MOVE SILENT <urn:typo> TO <urn:g> ; MOVE SILENT <urn:g> TO <urn:h> ; MOVE <urn:h> TO \
         <urn:i>",
    )
    .expect(204);
    assert_eq!(all(), "<a> <p> <b> <i> .");
    for path in [OWN, STATEMENTS] {
        let refusal = |text| update(&beam, path, text).expect(400).text();
        assert!(refusal("MOVE <urn:h> TO <urn:i>").contains("No such graph: <urn:h>"));
        assert!(refusal("MOVE DEFAULT TO <urn:i>").contains("the default graph has no facts"));
        update(&beam, path, "COPY SILENT <urn:typo> TO <urn:i>").expect(204);
    }
    assert_eq!(all(), "<a> <p> <b> <i> .");
}

#[test]
fn fuseki_constructs_graphs_and_names_stored_blank_nodes() {
    let home = Home::small();
    let beam = home.dev();
    update(
        &beam,
        FUSEKI,
        "INSERT DATA { <_:a:1> <urn:p> <_:b> . GRAPH <urn:g> { <_:b> <urn:q> <urn:c> } }",
    )
    .expect(204);
    let construct = "CONSTRUCT { GRAPH ?g { ?s ?p ?o } ?o <urn:in> ?g . GRAPH ?none { ?s ?p ?s } \
                     } { GRAPH ?g { ?s ?p ?o } }";
    assert_eq!(facts(query(&beam, FUSEKI, construct)), "<c> <in> <g> . [] <q> <c> <g> .");
    assert_eq!(
        facts(query(&beam, FUSEKI, "CONSTRUCT WHERE { GRAPH ?g { ?s ?p ?o } }")),
        "[] <q> <c> <g> ."
    );
    assert_eq!(
        query(&beam, FUSEKI, construct)
            .header("accept", "application/n-triples")
            .expect(200)
            .text(),
        "<urn:c> <urn:in> <urn:g> .\n"
    );
    query(&beam, OWN, construct).refused(400, "is an extension of Jena");

    for pattern in
        ["<_:a:1> ?p ?o", "?s ?p ?o FILTER(?s = <_:a:1>)", "VALUES ?s { <_:a:1> } ?s ?p ?o"]
    {
        assert_eq!(
            query(&beam, FUSEKI, &format!("SELECT ?o {{ {pattern} }}")).rows(),
            "_:b",
            "{pattern}"
        );
    }
    assert_eq!(
        query(&beam, FUSEKI, "SELECT * { <_:other> ?p ?o }")
            .header("accept", "text/csv")
            .expect(200)
            .text(),
        "p,o\r\n"
    );
    assert_eq!(facts(query(&beam, FUSEKI, "DESCRIBE <_:b>")), "[] <q> <c> .");
    update(
        &beam,
        FUSEKI,
        "DELETE DATA { <_:a:1> <urn:p> <_:b> } ; DELETE WHERE { GRAPH ?g { <_:b> ?p ?o } }",
    )
    .expect(204);
    assert_eq!(facts(beam.get("/db/default/data")), "");
}

#[test]
fn fuseki_takes_lenient_requests() {
    let home = Home::small();
    let beam = home.dev();
    beam.request(Method::POST, "/db/default/update")
        .body("INSERT DATA { <urn:a> <urn:p> 1 }")
        .expect(204);
    let latin_1 = |path| {
        beam.post(
            path,
            &format!("{FORM}; charset=ISO-8859-1"),
            "update=INSERT+DATA+{<urn:b>+<urn:p>+'caf%E9'}",
        )
    };
    latin_1(OWN).refused(400, "not UTF-8");
    latin_1("/db/default/update").expect(200);

    let select = format!("query={}", encoded("SELECT ?s ?o { ?s ?p ?o } ORDER BY ?s"));
    let table = "--------------------\n\
        | s       | o      |\n\
        ====================\n\
        | <urn:a> | 1      |\n\
        | <urn:b> | \"café\" |\n\
        --------------------\n";
    assert_eq!(
        beam.request(Method::POST, &format!("{FUSEKI}?{select}&output=text&timeout=10,60"))
            .expect(200)
            .text(),
        table
    );
    for (text, accepted, sent) in [
        ("SELECT * {}", "text/html", "application/sparql-results+xml"),
        ("ASK {}", "application/sparql-results+thrift", "application/sparql-results+xml"),
        ("DESCRIBE <urn:a>", "application/sparql-results+json", "text/turtle; charset=utf-8"),
    ] {
        assert_eq!(
            query(&beam, FUSEKI, text)
                .header("accept", accepted)
                .expect(200)
                .header("content-type"),
            sent
        );
        query(&beam, OWN, text).header("accept", accepted).expect(406);
    }

    let shapes = "@prefix sh: <http://www.w3.org/ns/shacl#> . [] sh:targetSubjectsOf <urn:p> ; \
                  sh:property [ sh:path <urn:p> ; sh:minLength 2 ] .";
    let report = |target| {
        facts(beam.post(
            &format!("/db/default/shacl?default&target={target}"),
            "text/turtle",
            shapes,
        ))
    };
    assert!(
        report("urn:a").contains("focusNode> <a>")
            && report("urn:a").contains("conforms> \"false\"")
    );
    assert!(
        !report("urn:b").contains("focusNode") && report("urn:b").contains("conforms> \"true\"")
    );
}

#[test]
fn thrift_and_rdf_json_return_what_they_were_sent() {
    let home = Home::small();
    let beam = home.dev();
    let data = r#"<urn:a> <urn:p> 1, "é\n\"", "x"@en-gb, [ <urn:q> <urn:a> ] . GRAPH <urn:g> { <urn:a> <urn:p> 1 }"#;
    beam.update(&format!("INSERT DATA {{ {data} }}")).expect(204);
    let expected = facts(beam.get(STATEMENTS));
    for (path, media_type) in
        [("/db/default/data", "application/rdf+thrift"), (STATEMENTS, "application/rdf+json")]
    {
        let body = beam.get(path).header("accept", media_type).expect(200).body;
        let put = |body: &[u8]| {
            beam.request(Method::PUT, path)
                .header("content-type", media_type)
                .body(body.to_vec())
                .reply()
        };
        assert_eq!(put(&body[..body.len() - 3]).status, 400);
        beam.update("DROP ALL").expect(204);
        assert!(put(&body).status < 300);
        assert_eq!(facts(beam.get(STATEMENTS)), expected, "{media_type}");
    }
}

#[test]
fn rdf4j_has_its_prefixes_its_default_graph_and_the_escapes_of_java() {
    let home = Home::small();
    let beam = home.dev();
    beam.update(
        "INSERT DATA { <urn:a> <urn:p> <urn:😀> . GRAPH <urn:g> { <urn:a> <urn:p> <urn:😀> } }",
    )
    .expect(204);
    assert_eq!(
        query(
            &beam,
            RDF4J,
            "SELECT ('prefix xsd:' AS ?a) (xsd:integer('1') AS ?b) {} # PREFIX xsd: <urn:>"
        )
        .rows(),
        "prefix xsd:,1"
    );
    assert!(
        query(&beam, RDF4J, "ASK { ?s rdf:type oops }")
            .expect(400)
            .text()
            .contains("line 1, column 19")
    );

    update(&beam, STATEMENTS, "DELETE WHERE { GRAPH rdf4j:nil { ?s ?p ?o } }").expect(204);
    let object = encoded(r"<urn:\uD83D\uDE00>");
    assert_eq!(facts(beam.get(&format!("{STATEMENTS}?obj={object}"))), "<a> <p> <😀> <g> .");
}

#[test]
fn rdf4j_finds_the_annotations_of_a_quoted_triple_without_its_link() {
    let home = Home::small();
    let beam = home.dev();
    update(&beam, STATEMENTS, "INSERT DATA { << <urn:a> <urn:p> 1 >> <urn:by> <urn:ann> }")
        .expect(204);
    let text = "SELECT ?p { << ?s <urn:p> 1 >> ?p ?o }";
    assert_eq!(query(&beam, RDF4J, text).rows(), "urn:by");
    assert!(query(&beam, OWN, text).rows().contains("reifies"));
}

#[test]
fn a_whole_graph_has_no_inferred_facts_and_the_default_ruleset_no_blank_classes() {
    let home = Home::small();
    let beam = home.dev();
    let ontology = "<urn:Cat> rdfs:subClassOf <urn:Pet> ; owl:equivalentClass <urn:Felis> . <urn:owns> owl:inverseOf <urn:of> .
        <urn:near> a owl:SymmetricProperty, owl:TransitiveProperty .";
    let data =
        "GRAPH <urn:g> { <urn:tom> a <urn:Cat> ; <urn:of> <urn:ann> ; <urn:near> <urn:bed> }";
    update(&beam, STATEMENTS, &format!("INSERT DATA {{ {ontology} {data} }}")).expect(204);
    let objects = || {
        beam.query(
            "SELECT ?o { GRAPH <urn:g> { { <urn:tom> ?p ?o } UNION { <urn:ann> ?p ?s BIND(?p AS \
             ?o) } } }",
        )
        .rows()
        .replace("urn:", "")
    };
    for (level, expected) in [
        ("rdfs", "Cat Pet ann bed"),
        ("rdfs-plus", "Cat Pet ann bed owns tom"),
        ("owl", "Cat Felis Pet ann bed owns tom"),
    ] {
        succeeds(&home.run(&format!("config set inference {level}")));
        assert_eq!(
            (succeeds(&home.run("config get inference")).trim_end(), objects().as_str()),
            (level, expected)
        );
    }

    let graph = beam.get(&format!("{RDF4J}/rdf-graphs/service?graph=urn:g")).expect(200);
    assert_eq!(
        (graph.header("content-type"), graph.text().contains("urn:g")),
        ("application/n-triples", false)
    );
    for graph in ["rdf-graphs/service?graph=urn:g", "statements?context=%3Curn:g%3E"] {
        assert!(!facts(beam.get(&format!("{RDF4J}/{graph}"))).contains("Pet"), "{graph}");
    }
    assert!(
        facts(beam.get(&format!("{STATEMENTS}?context=%3Curn:g%3E&subj=%3Curn:tom%3E")))
            .contains("Pet")
    );
}

#[test]
fn prepare_checks_the_shapes_and_an_added_file_brings_its_prefixes() {
    let home = Home::small();
    let beam = home.dev();
    let shapes = "@prefix sh: <http://www.w3.org/ns/shacl#> . <urn:S> sh:targetSubjectsOf <urn:p> \
                  ; sh:property [ sh:path <urn:p> ; sh:maxCount 1 ] .";
    beam.put(&format!("graph={}", encoded(beam_client::SHAPES_GRAPH)), shapes).expect(201);

    let transaction = beam.begin("none", "");
    transaction
        .step("ADD")
        .header("content-type", "text/turtle")
        .body("@prefix own: <urn:> . own:a own:p 1 .")
        .expect(200);
    transaction.step("PREPARE").expect(200);
    assert_eq!(transaction.commit(), 200);
    assert_eq!(beam.get(&format!("{RDF4J}/namespaces/own")).expect(200).text(), "urn:");

    let transaction = beam.begin("none", "");
    transaction.update("INSERT DATA { <urn:a> <urn:p> 2 }").expect(204);
    assert!(transaction.step("PREPARE").expect(422).text().contains("MaxCount"));
    assert_eq!(transaction.commit(), 404);
}
