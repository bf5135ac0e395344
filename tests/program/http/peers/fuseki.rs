//! Sends the same requests to a real Fuseki and to Beam. `docs/applications/peers.md` lists the
//! differences that remain.

use super::java::start_fuseki;
use super::requests::Requests;
use super::{FORM, encoded, lines};
use crate::processes::{Expect, Home, Reply, Server};
use reqwest::Method;

const QUERY: &str = "application/sparql-query";
const UPDATE: &str = "application/sparql-update";
const QUADS: &str = "application/n-quads";
const ROWS_OR_QUADS: &str = "text/csv, application/n-quads";

/// TDB2 has faults that generated requests find: its MOVE can lose facts, and its union takes
/// `true` for a repeated `1`.
const IN_MEMORY: &str = r#"PREFIX fuseki: <http://jena.apache.org/fuseki#>
[] a fuseki:Service ; fuseki:name "ds" ; fuseki:dataset [ a <http://jena.hpl.hp.com/2005/11/Assembler#MemoryDataset> ] ;
    fuseki:serviceQuery "sparql", "query" ; fuseki:serviceUpdate "update" ; fuseki:serviceReadWriteGraphStore "data" ."#;

const TRIPLES: &str = "application/n-triples";

/// The method, the path below the dataset, the media type, the body and the accepted types. An
/// empty one is not sent.
type Request<'a> = [&'a str; 5];

/// The servers, each with the path of its dataset.
struct Both([(Server, &'static str); 2]);

impl Both {
    fn start(home: &Home) -> Both {
        let beam = home.dev();
        beam.post("/db/$/datasets", FORM, "dbName=ds").expect(200);
        Both([(beam, "/db/ds"), (start_fuseki(&home.path("fuseki")), "/ds")])
    }

    fn send(&self, [method, path, media_type, body, accepted]: Request<'_>) -> [Reply; 2] {
        self.0.each_ref().map(|(server, dataset)| {
            let request = server
                .request(
                    Method::from_bytes(method.as_bytes()).unwrap(),
                    &format!("{dataset}{path}"),
                )
                .body(body.to_owned());
            let headers = [("content-type", media_type), ("accept", accepted)]
                .into_iter()
                .filter(|(_, value)| !value.is_empty());
            headers.fold(request, |request, (name, value)| request.header(name, value)).reply()
        })
    }

    /// Returns whether both have served the request. Fuseki answers some mistakes with 500, so any
    /// refusal equals any other.
    #[track_caller]
    fn agree(&self, request: Request<'_>) -> bool {
        let [own, expected] = self.send(request).map(|reply| {
            let media_type =
                reply.header("content-type").split(';').next().unwrap_or_default().to_owned();
            let is_update = request[0] != "GET"
                && !request[1].contains("query")
                && !request[1].contains("sparql");
            match reply.status {
                404 => Err(404),
                300.. => Err(400),
                status if is_update => Ok((status, String::new(), Vec::new())),
                status if matches!(&*media_type, QUADS | TRIPLES | "text/csv" | "text/plain") => {
                    Ok((status, media_type, comparable(&reply)))
                }
                status => Ok((status, media_type, Vec::new())),
            }
        });
        assert_eq!(own, expected, "{request:?}");
        own.is_ok()
    }

    #[track_caller]
    fn have_the_same_facts(&self, after: &str) {
        let [own, expected] = self.send(["GET", "/data", "", "", QUADS]).map(|reply| lines(&reply));
        assert_eq!(own, expected, "after {after}");
    }
}

/// Jena writes a head above a boolean in CSV, and a row with one unbound variable in quotes.
fn comparable(reply: &Reply) -> Vec<String> {
    let mut lines = Vec::from_iter(
        lines(reply)
            .into_iter()
            .filter(|line| line != "_askResult")
            .map(|line| line.replace("\"\"", "")),
    );
    lines.sort();
    lines
}

#[test]
#[ignore = ".ci/long clients"]
fn listed_requests_get_the_answers_of_fuseki() {
    let home = Home::small();
    let both = Both::start(&home);
    let select = "SELECT ?s ?o { ?s <urn:p> ?o } ORDER BY ?o";
    let in_url = |more: &str| format!("/sparql?query={}{more}", encoded(select));
    let (form, latin_1) =
        (format!("query={}", encoded(select)), format!("{FORM}; charset=ISO-8859-1"));
    let shapes = "@prefix sh: <http://www.w3.org/ns/shacl#> . [] sh:targetSubjectsOf <urn:p> ; \
                  sh:class <urn:C> .";
    let rdf_json = r#"{"urn:ex:j": {"urn:p": [{"type": "literal", "value": "x", "lang": "de-CH"}, {"type": "bnode", "value": "_:b"}]}}"#;

    let served: &[Request<'_>] = &[
        [
            "PUT",
            "/data?graph=urn:ex:g",
            "text/turtle",
            "<urn:a> <urn:p> 'colour'@en-GB, [ <urn:q> 1 ] .",
            "",
        ],
        [
            "PUT",
            "/data?graph=urn:ex:g",
            "text/turtle",
            "<urn:a> <urn:p> 'colour'@en-GB, [ <urn:q> 2 ] .",
            "",
        ],
        ["POST", "/data?graph=urn:ex:j", "application/rdf+json", rdf_json, ""],
        ["POST", "/data?default", TRIPLES, "<urn:b> <urn:p> <urn:a> .", ""],
        ["POST", "", QUADS, "<urn:b> <urn:p> <urn:a> <urn:ex:h> .", ""],
        ["POST", "/update", "", "INSERT DATA { <urn:c> <urn:p> 3 }", ""],
        [
            "POST",
            "/update",
            &latin_1,
            "update=INSERT+DATA+%7B%3Curn:d%3E+%3Curn:p%3E+'caf%E9'%7D",
            "",
        ],
        [
            "POST",
            "",
            UPDATE,
            "CREATE GRAPH <urn:ex:g> ; COPY SILENT <urn:typo> TO <urn:ex:g> ; \
             DROP GRAPH <urn:typo>",
            "",
        ],
        [
            "POST",
            "/update",
            UPDATE,
            "INSERT DATA { <_:n> <urn:q> 4 } ; INSERT { <urn:n> <urn:r> ?o } WHERE { <_:n> \
             <urn:q> ?o }",
            "",
        ],
        ["POST", "/query", QUERY, "SELECT ?p ?o { <_:n> ?p ?o }", "text/csv"],
        ["POST", &in_url(""), "", "", "text/csv"],
        ["GET", &in_url("&timeout=10,60"), "", "", "text/csv"],
        ["GET", &in_url("&default-graph-uri=urn:ex:h"), "", "", "text/csv"],
        ["GET", &in_url("&output=text"), "", "", ""],
        ["GET", &in_url("&output=xml"), "", "", ""],
        ["POST", "/query", FORM, &form, "text/plain"],
        ["POST", "/query", QUERY, select, "text/html"],
        ["POST", "/query", QUERY, select, "*/*"],
        ["POST", "/query", QUERY, select, "application/sparql-results+thrift"],
        ["POST", "/query", QUERY, "ASK {}", "text/plain"],
        ["POST", "/query", QUERY, "ASK {}", "text/turtle"],
        ["POST", "/query", QUERY, "DESCRIBE <urn:a>", QUADS],
        ["POST", "/query", QUERY, "DESCRIBE <urn:a>", "application/sparql-results+json"],
        ["POST", "/query", QUERY, "DESCRIBE <urn:a>", "application/rdf+thrift"],
        ["POST", "/query", QUERY, "DESCRIBE ?s { GRAPH <urn:ex:h> { ?s ?p ?o } }", QUADS],
        ["POST", "/query", QUERY, "CONSTRUCT WHERE { GRAPH ?g { ?s ?p ?o } }", QUADS],
        [
            "POST",
            "/query",
            QUERY,
            "CONSTRUCT { GRAPH ?g { ?s ?p 1 } ?s ?p 2 } { GRAPH ?g { ?s ?p ?o } }",
            TRIPLES,
        ],
        ["GET", "/data?graph=urn:ex:g", "", "", "application/rdf+json"],
        ["GET", "/data", "", "", "text/html"],
        ["POST", "/shacl?default&target=urn:b", "text/turtle", shapes, ""],
        ["DELETE", "/data?graph=urn:ex:h", "", "", ""],
    ];
    let refused: &[Request<'_>] = &[
        ["POST", "/update", UPDATE, "MOVE <urn:typo> TO <urn:ex:g>", ""],
        [
            "POST",
            "/update",
            UPDATE,
            "INSERT DATA { <urn:e> <urn:p> 5 } ; ADD <urn:typo> TO <urn:ex:g>",
            "",
        ],
        ["POST", "/query", QUERY, "SELECT", ""],
        ["POST", "/query", "", "ASK {}", ""],
        ["GET", &in_url("&output=nonsense"), "", "", ""],
        ["GET", "/data?graph=urn:ex:h", "", "", "text/turtle"],
        ["DELETE", "/data?graph=urn:ex:h", "", "", ""],
        ["PUT", "/data?graph=urn:ex:g", "text/turtle", "<urn:a> <urn:p> .", ""],
    ];
    for (requests, is_served) in [(served, true), (refused, false)] {
        for request in requests {
            assert_eq!(both.agree(*request), is_served, "{request:?}");
            both.have_the_same_facts(&format!("{request:?}"));
        }
    }
}

#[test]
#[ignore = ".ci/long clients"]
fn generated_requests_get_the_answers_of_fuseki() {
    let home = Home::small();
    std::fs::create_dir(home.path("fuseki")).unwrap();
    home.write("fuseki/config.ttl", IN_MEMORY);
    let both = Both::start(&home);
    let mut requests = Requests::new(1);
    for _ in 0..300 {
        let update = requests.update();
        both.agree(["POST", "/update", UPDATE, &update, ""]);
        both.have_the_same_facts(&update);
        for _ in 0..5 {
            assert!(both.agree(["POST", "/query", QUERY, &requests.query(), ROWS_OR_QUADS]));
        }
    }
}
