//! Uploads and updates of data as it is published: with contexts elsewhere, odd terms and RDF-star.

use crate::processes::{Expect, Home, Server, succeeds};
use beam_rdf::write::BinaryRdf;
use beam_wire::Term;
use reqwest::Method;
use reqwest::blocking::RequestBuilder;

const OBJECTS: &str = "SELECT ?p ?o { <urn:a> ?p ?o }";
const DOCUMENT: &str = r#"{"@context": "REFERENCE", "@id": "urn:a", "name": "Ada"}"#;
const UPDATE: &str = "application/sparql-update";

fn form(beam: &Server, parameters: &str, files: &[(&str, &str)]) -> RequestBuilder {
    let file = |(name, text): &(&str, &str)| {
        format!(
            "--b\r\nContent-Disposition: form-data; name=f; filename=\"{name}\"\r\n\r\n{text}\r\n"
        )
    };
    let body = String::from_iter(files.iter().map(file)) + "--b--\r\n";
    beam.request(Method::PUT, &format!("/store?default{parameters}"))
        .header("content-type", "multipart/form-data; boundary=b")
        .body(body)
}

#[test]
fn an_upload_finds_its_context_without_a_connection() {
    let home = Home::small();
    let beam = home.dev();
    let referring = |reference| DOCUMENT.replace("REFERENCE", reference);
    let context = |name: &str| format!(r#"{{"@context": {{"name": "{name}"}}}}"#);
    beam.post("/store?default", "application/ld+json", referring("https://schema.org")).expect(204);
    assert_eq!(beam.query(OBJECTS).rows(), "http://schema.org/name,Ada");

    form(
        &beam,
        "",
        &[("data/a.jsonld", &referring("../z.json")), ("z.json", &context("urn:beside"))],
    )
    .expect(204);
    assert_eq!(beam.query(OBJECTS).rows(), "urn:beside,Ada");
    let files = [("a", &*referring("https://e.org/c")), ("copy", &context("urn:copy"))];
    form(&beam, "", &files[..1]).refused(400, "context=https://e.org/c=FILE");
    form(&beam, "&context=https://e.org/c=copy", &files).expect(204);
    form(&beam, "", &[("z.json", &context("urn:only"))]).refused(400, "only a context");
    assert_eq!(beam.query(OBJECTS).rows(), "urn:copy,Ada");

    home.write("c.json", context("urn:stored"));
    succeeds(&home.run("config set context.https://e.org/c c.json"));
    form(&beam, "", &files[..1]).expect(204);
    assert_eq!(beam.query(OBJECTS).rows(), "urn:stored,Ada");

    // A token that may not read the settings gets their contexts, too.
    let token = home.token("narrow --role writer --read urn:g --write urn:g");
    home.write("a.jsonld", files[0].1);
    let gateway = home.gateway("");
    succeeds(&home.run(&format!(
        "load a.jsonld --graph urn:g --url http://{} --token {token}",
        gateway.address()
    )));
    assert_eq!(
        gateway.query("SELECT ?p { GRAPH <urn:g> { ?s ?p ?o } }").bearer_auth(&token).rows(),
        "urn:stored"
    );
}

#[test]
fn the_store_has_the_options_of_a_load_and_reports_what_they_have_done() {
    let home = Home::small();
    let beam = home.dev();
    let text = b"<urn:a> <p> <a|b>, 'caf\xe9', _:n .\noops .".to_vec();
    let post = |options: &str| {
        beam.post(
            &format!("/store?default&base=http://e.org/{options}"),
            "text/plain",
            text.clone(),
        )
    };
    post("&format=ttl&encoding=latin1").refused(400, "odd-terms to repair");
    post("&format=csv").refused(400, "`format` must be one of");
    let report = post("&format=ttl&encoding=latin1&odd-terms=repair&skip-invalid&blank-nodes=keep")
        .expect(200)
        .json();
    assert_eq!([&report["facts"], &report["skipped"], &report["repaired"]], [3, 1, 1], "{report}");
    assert!(report["skipped_parts"][0].as_str().unwrap().starts_with("body:2:"), "{report}");
    assert_eq!(
        beam.query("SELECT ?o { <urn:a> <http://e.org/p> ?o }").rows(),
        "_:n café http://e.org/a%7Cb"
    );

    beam.put("default&skip-invalid", "<html>Not found</html>").refused(400, "no valid fact");
    let patch = |row| {
        beam.post(
            "/store?default&odd-terms=repair",
            "application/rdf-patch",
            format!("{row} <urn:a> <http://e.org/p> <http://e.org/a|b> ."),
        )
    };
    assert_eq!(patch("D").expect(200).json()["repaired"], 1);
    assert_eq!(beam.query("SELECT ?o { <urn:a> <http://e.org/p> ?o }").rows(), "_:n café");
}

#[test]
fn both_protocols_give_a_quoted_triple_the_reifier_that_a_load_gives_it() {
    let home = Home::small();
    let beam = home.dev();
    let annotations = || {
        beam.query(
            "SELECT ?o ?all { << <urn:a> <urn:p> ?o >> <urn:by> <urn:load> ; <urn:by> ?all }",
        )
        .rows()
    };
    let rdf4j = "/repositories/default/statements";
    let by = |source: &str| format!("<< <urn:a> <urn:p> 1 >> <urn:by> <urn:{source}>");
    beam.post("/store?default", "application/x-turtlestar", by("load") + " .").expect(204);
    beam.post(rdf4j, "text/turtle", by("turtle") + " .").expect(204);
    for (path, source) in [
        (rdf4j, "rdf4j"),
        (rdf4j, "rdf4j"),
        ("/sparql?rdf-star", "sparql"),
        ("/sparql", "own-reifier"),
    ] {
        beam.post(path, UPDATE, format!("INSERT DATA {{ {} }}", by(source))).expect(204);
    }
    let one = Term::Literal {
        lexical: "1".into(),
        datatype: "http://www.w3.org/2001/XMLSchema#integer".into(),
    };
    let iri = |iri: &str| Term::Iri(iri.into());
    let mut binary = BinaryRdf::start(Vec::new(), []).unwrap();
    binary
        .write(
            &[
                iri("urn:java"),
                iri("urn:cites"),
                Term::Triple(Box::new([iri("urn:a"), iri("urn:p"), one])),
            ],
            None,
        )
        .unwrap();
    beam.post(rdf4j, "application/x-binary-rdf", binary.finish().unwrap()).expect(204);
    beam.update("INSERT { ?quoted <urn:by> ?who } WHERE { ?who <urn:cites> ?quoted }").expect(204);
    beam.post(
        rdf4j,
        UPDATE,
        "INSERT { ?s ?p ?o {| <urn:by> <urn:template> |} } WHERE { << ?s ?p ?o >> <urn:by> \
         <urn:load> }",
    )
    .expect(204);
    assert_eq!(
        annotations(),
        "1,urn:java 1,urn:load 1,urn:rdf4j 1,urn:sparql 1,urn:template 1,urn:turtle"
    );

    let delete = format!("DELETE DATA {{ {} }}", by("rdf4j"));
    beam.update(&delete).refused(400, "VERSION \"rdf-star\"");
    beam.update(&format!("VERSION \"rdf-star\" {delete}")).expect(204);
    beam.post(rdf4j, UPDATE, "DELETE WHERE { << ?s ?p ?o >> <urn:by> <urn:sparql> }").expect(204);
    beam.post(
        rdf4j,
        UPDATE,
        "DELETE { << ?s ?p ?o >> <urn:by> <urn:template> } WHERE { ?s ?p ?o }",
    )
    .expect(204);
    let quoted = "<<<urn:a> <urn:p> \"1\"^^<http://www.w3.org/2001/XMLSchema#integer>>>";
    let pattern = url::form_urlencoded::Serializer::new(String::new())
        .extend_pairs([("subj", quoted), ("obj", "<urn:java>")])
        .finish();
    beam.request(Method::DELETE, &format!("{rdf4j}?{pattern}")).expect(204);
    assert_eq!(annotations(), "1,urn:load 1,urn:turtle");
}

#[test]
fn an_upload_that_may_be_rdf_star_says_so_unasked() {
    let home = Home::small();
    let beam = home.dev();
    let twice = "<< <urn:a> <urn:p> 1 >> <urn:by> 1 . << <urn:a> <urn:p> 1 >> <urn:by> 2 .";
    assert!(
        beam.post("/store?default", "text/turtle", twice)
            .expect(200)
            .text()
            .contains("the option rdf-star")
    );
}

#[test]
fn a_patch_repairs_a_tag_as_a_load_does() {
    let home = Home::small();
    let beam = home.dev();
    let patch = |path| beam.post(path, "application/rdf-patch", "A <urn:a> <urn:p> \"x\"@en_US .");
    patch("/store?dataset").refused(400, "odd-terms");
    patch("/store?dataset&odd-terms=repair").expect(200);
    assert_eq!(beam.query("SELECT (LANG(?o) AS ?tag) { ?s ?p ?o }").rows(), "en-us");
}
