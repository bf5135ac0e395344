//! At the edges of SPARQL, an answer is right, or the request fails.

use crate::processes::{Expect, Home, Server};
use reqwest::Method;
use reqwest::blocking::RequestBuilder;

const PREFIXES: &str = "PREFIX : <urn:> PREFIX xsd: <http://www.w3.org/2001/XMLSchema#> \
    PREFIX rdfs: <http://www.w3.org/2000/01/rdf-schema#>";

fn query(beam: &Server, text: &str) -> RequestBuilder {
    beam.query(&format!("{PREFIXES} {text}"))
}

fn update(beam: &Server, text: &str) {
    beam.update(&format!("{PREFIXES} {text}")).expect(204);
}

fn star_query(beam: &Server, text: &str) -> String {
    beam.post("/repositories/default", "application/sparql-query", format!("{PREFIXES} {text}"))
        .rows()
}

fn star_update(beam: &Server, text: &str) {
    let text = format!("{PREFIXES} {text}");
    beam.post("/repositories/default/statements", "application/sparql-update", text).expect(204);
}

#[test]
fn annotations_stay_with_their_quoted_triples_through_variables() {
    let home = Home::small();
    let beam = home.dev();
    let sources = "SELECT ?x { << :a :p :b >> :src ?x }";
    let says = "SELECT ?c { ?c :says << :a :p :b >> }";
    for (facts, change, query, expected) in [
        (
            "GRAPH :g { << :a :p :b >> :src 1 }",
            "INSERT { GRAPH :h { ?t :src ?o } } WHERE { GRAPH :g { ?t :src ?o } } ; DROP GRAPH :g",
            sources,
            "1",
        ),
        (
            "<< :a :p :b >> :src 1 ; :tmp 2",
            "DELETE { ?t ?p ?o } WHERE { ?t :src 1 ; ?p ?o FILTER(?p != :src) }",
            sources,
            "1",
        ),
        (
            "<< :a :p :b >> :src 1 . :c :says << :a :p :b >>",
            "DELETE { ?t ?p ?o } WHERE { ?t :src 1 ; ?p ?o }",
            says,
            "urn:c",
        ),
        (
            "<< :a :p :b >> :src 1",
            "DELETE { ?t :src ?x } WHERE { ?t :src ?x FILTER NOT EXISTS { ?t !:src ?o } }",
            sources,
            "",
        ),
        (":c :says << :a :p :b >>", "DELETE WHERE { << :a :p :b >> ?p ?o }", says, "urn:c"),
        (
            "GRAPH :g { :c :says << << :a :p :b >> :src 1 >> }",
            "DELETE { GRAPH :g { :c ?p ?o } } INSERT { GRAPH :h { :c ?p ?o } } \
             WHERE { GRAPH :g { :c ?p ?o } } ; DROP GRAPH :g",
            "SELECT ?s { :c :says << << ?s :p :b >> :src 1 >> }",
            "urn:a",
        ),
        (
            ":a :p :b",
            "INSERT { ?t :src 1 } WHERE { ?s :p ?o BIND(TRIPLE(?s, :p, ?o) AS ?t) }",
            sources,
            "1",
        ),
        (
            ":a :src 2 . << :a :p :b >> :src 1",
            "DELETE { ?t :src ?x } WHERE { ?t :src ?x FILTER(!isTRIPLE(?t)) }",
            "SELECT ?x { ?t :src ?x }",
            "1",
        ),
    ] {
        star_update(&beam, &format!("CLEAR ALL ; INSERT DATA {{ {facts} }}"));
        star_update(&beam, change);
        assert_eq!(star_query(&beam, query), expected, "{change}");
    }

    star_update(&beam, "INSERT DATA { :c :says << :a :p :b >> }");
    let subject = "subj=%3C%3C%3Curn:a%3E%20%3Curn:p%3E%20%3Curn:b%3E%3E%3E";
    beam.request(Method::DELETE, &format!("/repositories/default/statements?{subject}"))
        .expect(204);
    assert_eq!([sources, says].map(|query| star_query(&beam, query)), ["", "urn:c"]);
}

#[test]
fn a_negated_path_of_rdf_star_finds_other_reifiers_or_is_refused() {
    let home = Home::small();
    let beam = home.dev();
    let mark = |path: &str| format!("INSERT {{ ?r :marked 1 }} WHERE {{ ?r {path} ?o }}");
    let marked = "SELECT ?r { ?r :marked 1 }";
    update(&beam, "INSERT DATA { << :a :p :b ~ :r >> :src 2 }");
    star_update(&beam, &mark("(!:src)+"));
    assert_eq!(star_query(&beam, marked), "urn:r");

    star_update(&beam, "DELETE DATA { :r :marked 1 } ; INSERT DATA { << :a :p :b >> :src 1 }");
    let text = format!("{PREFIXES} {}", mark("!:src"));
    let refusal =
        beam.post("/repositories/default/statements", "application/sparql-update", text).send();
    let message = refusal.unwrap().text().unwrap();
    assert!(message.contains("Add rdf:reifies to the excluded properties"), "{message}");
    star_update(&beam, &mark("!(:src|rdf:reifies)"));
    assert_eq!(star_query(&beam, marked), "");
}

#[test]
fn expressions_of_rdf_star_know_quoted_triples() {
    let home = Home::small();
    let beam = home.dev();
    star_update(&beam, "INSERT DATA { :a :p :b ; :src 2 . << :a :p :b >> :src 1 }");
    for (pattern, expected) in [
        ("BIND(<< :a :p :b >> AS ?t) ?t :src ?x", "1"),
        ("?s :p ?o BIND(<< ?s :p ?o >> AS ?t) ?t :src ?x", "1"),
        ("BIND(<< ?x :p ?o >> AS ?t) ?t :src 1", "urn:a"),
        ("VALUES ?t { << :a :p :b >> :a } ?t :src ?x", "1 2"),
        ("?t :src ?x FILTER(rdf:isTriple(?t))", "1"),
        ("?t :src ?x FILTER(isIRI(?t))", "2"),
        ("?t :src ?x FILTER(isURI(COALESCE(?t)))", "2"),
        ("?t :src ?x FILTER(?t = rdf:Statement(:a, :p, :b))", "1"),
        ("?t :src 1 BIND(OBJECT(?t) AS ?x)", "urn:b"),
        ("BIND(rdf:subject(rdf:subject(<< << :a :p 1 >> :q 2 >>)) AS ?x)", "urn:a"),
        ("?r rdf:reifies ?t FILTER(?t = <<( :a :p :b )>>) BIND(SUBJECT(?t) AS ?x)", "urn:a"),
    ] {
        assert_eq!(star_query(&beam, &format!("SELECT ?x {{ {pattern} }}")), expected, "{pattern}");
    }

    assert_eq!(query(&beam, "SELECT ?x { ?t :src ?x FILTER(isIRI(?t)) }").rows(), "1 2");
    for pattern in ["BIND(<< :a :p :b >> AS ?t)", "VALUES ?t { << :a :p :b >> }"] {
        query(&beam, &format!("ASK {{ {pattern} }}")).refused(400, "VERSION \"rdf-star\"");
    }
    query(&beam, "VERSION '9.9' ASK {}").refused(400, "does not know the version");
}

#[test]
fn a_value_beyond_the_limits_fails_the_query() {
    let home = Home::small();
    let beam = home.dev();
    let (long, half) = ("9".repeat(5000), "9".repeat(3000));
    update(
        &beam,
        &format!(
            "INSERT DATA {{ :a :n 1, -{long} ; :half {half} ; :bad '{long}x'^^xsd:integer, \
             '{long}'^^xsd:int ; :when '99999999999999999-01-01'^^xsd:date }}"
        ),
    );
    for rest in [
        "* { :a :n ?n FILTER(?n < 0) }",
        "* { :a :n ?n FILTER(?n) }",
        "* { :a :n ?n FILTER(?n NOT IN (1, 2)) }",
        "(ABS(?n) AS ?x) { :a :n ?n }",
        "(xsd:integer(STR(?n)) AS ?x) { :a :n ?n }",
        "(SUM(?n) AS ?x) { :a :n ?n }",
        "(MIN(?n) AS ?x) { :a :n ?n }",
        "* { :a :n ?n } ORDER BY ?n LIMIT 1",
        "(COALESCE(?n * ?n, 0) AS ?x) { :a :half ?n }",
    ] {
        let reply = query(&beam, &format!("SELECT {rest}")).reply();
        assert!(
            reply.status >= 400 && reply.text().contains("4096 digits"),
            "{rest}: {:.200}",
            reply.text()
        );
    }
    for test in [
        "?t > '2000-01-01'^^xsd:date",
        "'4000000000000-01-01'^^xsd:date + 'P2000000000000Y'^^xsd:yearMonthDuration",
        "'PT1S'^^xsd:dayTimeDuration * 1e30",
    ] {
        let reply = query(&beam, &format!("ASK {{ :a :when ?t FILTER({test}) }}")).reply();
        assert!(reply.status >= 400 && reply.text().contains("trillion years"), "{}", reply.text());
    }

    let short = "FILTER(STRLEN(STR(?n)) < 100)";
    for guarded in [
        format!("?s :n ?n {short} FILTER(?n > 0)"),
        format!("?s :n ?n FILTER(?n > 0 && ?n < 9) {short}"),
        format!("{{ SELECT ?n {{ ?s :n ?n {short} }} }} FILTER(?n > 0)"),
    ] {
        assert_eq!(query(&beam, &format!("SELECT ?n {{ {guarded} }}")).rows(), "1", "{guarded}");
    }

    assert_eq!(
        query(&beam, "SELECT (STRLEN(STR(?n)) AS ?x) { :a :n ?n FILTER(isNumeric(?n)) }").rows(),
        "1 5001"
    );
    assert_eq!(query(&beam, "SELECT ?n { :a :bad ?n FILTER(?n > 1 / 0 || ?n > 0) }").rows(), "");
}

#[test]
fn a_relation_with_a_literal_names_its_setting() {
    let home = Home::small();
    let beam = home.dev();
    let geo = "PREFIX geo: <http://www.opengis.net/ont/geosparql#>";
    let within = "{ ?x geo:sfWithin 'BOX(0 0,9 9)'^^geo:wktLiteral }";
    beam.query(&format!("{geo} ASK {within}")).refused(400, "spatial-relations");
    beam.update(&format!("{geo} DELETE {{ ?x a ?x }} WHERE {within}"))
        .refused(400, "spatial-relations");
    assert_eq!(beam.query(&format!("{geo} SELECT * {{ ?x geo:sfWithin ?y }}")).rows(), "");
}

#[test]
fn the_label_service_fills_the_gaps_of_an_optional() {
    let home = Home::small();
    let beam = home.dev();
    update(
        &beam,
        "INSERT DATA { :a a :T ; rdfs:label 'Ann'@en . :b a :T ; rdfs:label 'Bo'@en, 'Beau'@fr }",
    );
    let select = |filter: &str| {
        let text = format!(
            "SELECT ?i ?iLabel {{ ?i a :T OPTIONAL {{ ?i rdfs:label ?iLabel FILTER(LANG(?iLabel) = 'fr') }} \
             SERVICE <http://wikiba.se/ontology#label> {{ [] <http://wikiba.se/ontology#language> 'en' }} \
             {filter} }} ORDER BY ?iLabel"
        );
        query(&beam, &text).rows()
    };
    assert_eq!(select(""), "urn:a,Ann urn:b,Beau");
    assert_eq!(select("FILTER(!BOUND(?iLabel))"), "urn:a,");
}

#[test]
fn a_named_text_of_the_label_service_joins_in_any_order() {
    let home = Home::small();
    let beam = home.dev();
    update(&beam, "INSERT DATA { :a a :T ; rdfs:label 'Ann'@en . :b a :T ; rdfs:label 'Bo'@en }");
    let service = "SERVICE <http://wikiba.se/ontology#label> \
                   { [] <http://wikiba.se/ontology#language> 'en' . ?i rdfs:label ?n }";
    for (pattern, expected) in [
        (format!("VALUES ?n {{ 'Ann'@en }} ?i a :T {service}"), "urn:a"),
        (format!("?j rdfs:label ?n . ?i a :T {service}"), "urn:a urn:b"),
        (format!("{service} :b rdfs:label ?n . ?i a :T"), "urn:b"),
        (format!("?i a :T {service} MINUS {{ :a rdfs:label ?n }}"), "urn:b"),
    ] {
        let text = format!("SELECT ?i {{ {pattern} }} ORDER BY ?i");
        assert_eq!(query(&beam, &text).rows(), expected, "{pattern}");
    }
}

#[test]
fn a_wildcard_in_a_transaction_deletes_annotations_and_keeps_the_quoted_triple() {
    let home = Home::small();
    let beam = home.dev();
    star_update(&beam, "INSERT DATA { << :a :p :b >> :src 1 . :c :says << :a :p :b >> }");
    let begun = beam.request(Method::POST, "/repositories/default/transactions").expect(201);
    let location = begun.header("location").to_owned();
    let path = &location[location.find("/repositories").unwrap()..];

    let any = "<http://www.openrdf.org/schema/sesame#wildcard>";
    let put = |action: &str| beam.request(Method::PUT, &format!("{path}?action={action}"));
    put("DELETE")
        .header("content-type", "application/n-triples")
        .body(format!("<< <urn:a> <urn:p> <urn:b> >> {any} {any} .\n"))
        .expect(200);
    put("COMMIT").expect(200);
    assert_eq!(star_query(&beam, "SELECT ?x { ?t :src ?x }"), "");
    assert_eq!(star_query(&beam, "SELECT ?c { ?c :says << :a :p :b >> }"), "urn:c");
}

#[test]
fn a_tag_joins_with_a_stored_string_in_any_case_and_order() {
    let home = Home::small();
    let beam = home.dev();
    update(&beam, "INSERT DATA { :a :p 'colour'@en-GB, 'Farbe'@de . :b :keep 'en-GB' }");
    let tags = ":a :p ?o BIND(LANG(?o) AS ?t)";
    for (pattern, expected) in [
        (format!("{tags} :b :keep ?t"), "colour,en-gb"),
        (format!("{{ SELECT ?o ?t {{ {tags} }} }} :b :keep ?t"), "colour,en-gb"),
        (format!("{tags} OPTIONAL {{ ?b :keep ?t }} FILTER(!BOUND(?b))"), "Farbe,de"),
        (format!("{tags} :b :keep|:also ?t"), "colour,en-gb"),
        (format!("{tags} ?t ^:keep :b"), "colour,en-gb"),
        (
            format!("{{ {tags} }} UNION {{ :z :p ?o BIND(LANG(?o) AS ?t) }} :b :keep ?t"),
            "colour,en-gb",
        ),
        (format!("{tags} FILTER NOT EXISTS {{ :b :keep+ ?t }}"), "Farbe,de"),
        (format!(":b :keep ?t MINUS {{ {tags} }}"), ""),
        (format!(":b :keep ?t FILTER EXISTS {{ {tags} }}"), ",en-GB"),
        (format!(":b :keep ?t {{ {tags} }}"), "colour,en-GB"),
        (format!(":b :keep ?t OPTIONAL {{ {tags} }}"), "colour,en-GB"),
    ] {
        assert_eq!(
            query(&beam, &format!("SELECT ?o ?t {{ {pattern} }}")).rows(),
            expected,
            "{pattern}"
        );
    }
}

#[test]
fn a_report_that_is_cut_says_so() {
    let home = Home::small();
    let beam = home.dev();
    let is_cut = |nodes: usize| {
        let targets = Vec::from_iter((0..nodes).map(|node| node.to_string())).join(", ");
        let shapes = format!(
            "PREFIX sh: <http://www.w3.org/ns/shacl#> [] sh:targetNode {targets} ; sh:hasValue {} .",
            Vec::from_iter((0..50).map(|value| format!("'{value}'"))).join(", ")
        );
        let request = beam.post("/shacl", "text/turtle", shapes);
        request
            .header("accept", "application/n-triples")
            .expect(200)
            .text()
            .contains("urn:beam:truncated")
    };
    assert!(!is_cut(2) && is_cut(2010));
}
