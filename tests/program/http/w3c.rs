//! The W3C's tests of the SPARQL Protocol, the Graph Store Protocol and service descriptions.
//! `BEAM_W3C` names their folder.

use crate::processes::{Expect, Home, Reply, Server};
use beam_engine::testing::w3c::suite;
use oxrdf::dataset::CanonicalizationAlgorithm;
use oxrdf::{Graph, Term, Triple};
use oxrdfio::{RdfFormat, RdfParser};
use sparesults::{
    QueryResultsFormat, QueryResultsParser, SliceQueryResultsParserOutput as Results,
};
use std::path::Path;

const BASE: &str = "http://w3c.test/";

fn parse(media_type: &str, text: &[u8]) -> impl Iterator<Item = Triple> {
    let parser = RdfParser::from_format(RdfFormat::from_media_type(media_type).unwrap())
        .with_base_iri(BASE)
        .unwrap();
    parser.for_slice(text).map(|quad| quad.unwrap().into())
}

/// Properties and classes are known by their local names.
struct Manifest(Vec<Triple>);

fn local(iri: &str) -> &str {
    iri.rsplit(['#', '/']).next().unwrap()
}

fn text(term: &Term) -> &str {
    match term {
        Term::Literal(literal) => literal.value(),
        Term::NamedNode(iri) => local(iri.as_str()),
        _ => "",
    }
}

impl Manifest {
    fn all(&self, subject: &Term, property: &str) -> Vec<&Term> {
        let fits = |triple: &&Triple| {
            subject.as_ref() == triple.subject.as_ref().into()
                && local(triple.predicate.as_str()) == property
        };
        self.0.iter().filter(fits).map(|triple| &triple.object).collect()
    }

    fn one(&self, subject: &Term, property: &str) -> Option<&Term> {
        self.all(subject, property).pop()
    }

    fn text(&self, subject: &Term, property: &str) -> &str {
        self.one(subject, property).map_or("", text)
    }

    fn list(&self, subject: &Term, property: &str) -> Vec<&Term> {
        std::iter::successors(self.one(subject, property), |cell| self.one(cell, "rest"))
            .filter_map(|cell| self.one(cell, "first"))
            .collect()
    }

    fn run(&self, beam: &Server, folder: &Path, test: &Term) {
        beam.update("DROP ALL").expect(204);
        for data in self.all(test, "graphData") {
            let content = std::fs::read(folder.join(self.text(data, "graph"))).unwrap();
            beam.put(&format!("graph={}", self.text(data, "label")), content).expect(201);
        }
        let (steps, mut location) =
            (self.list(self.one(test, "action").unwrap(), "requests"), String::new());
        assert!(!steps.is_empty());
        for step in steps {
            let path = self
                .text(step, "absolutePath")
                .replacen("/gsp", "/store", 1)
                .replace("$LOCATION$", &location);
            let mut request = beam.request(self.text(step, "methodName").parse().unwrap(), &path);
            for header in self.list(step, "headers") {
                request =
                    request.header(self.text(header, "fieldName"), self.text(header, "fieldValue"));
            }
            if let Some(body) = self.one(step, "body") {
                request = request.body(
                    match (self.text(body, "characterEncoding"), self.text(body, "chars")) {
                        ("UTF-16", chars) => {
                            chars.encode_utf16().flat_map(u16::to_be_bytes).collect()
                        }
                        (_, chars) => chars.as_bytes().to_vec(),
                    },
                );
            }
            let reply = request.reply();
            self.check(self.one(step, "resp").unwrap(), &reply);
            reply.header("location").clone_into(&mut location);
        }
    }

    fn check(&self, expected: &Term, reply: &Reply) {
        let name = reqwest::StatusCode::from_u16(reply.status)
            .unwrap()
            .canonical_reason()
            .unwrap()
            .replace(' ', "");
        let class = format!("StatusCode{}xx", reply.status / 100);
        let allowed = self.all(expected, "expectedStatus");
        assert!(
            allowed.iter().any(|status| text(status) == name || text(status) == class),
            "{name}: {}",
            reply.text()
        );
        for header in self.list(expected, "headers") {
            assert_eq!(
                reply.header(self.text(header, "fieldName")),
                self.text(header, "fieldValue")
            );
        }
        let media_type = reply.header("content-type");
        let graph = |text: &[u8]| {
            let mut graph = Graph::from_iter(parse(media_type, text));
            graph.canonicalize(CanonicalizationAlgorithm::Unstable);
            graph
        };
        if let Some(body) = self.one(expected, "body") {
            assert_eq!(graph(&reply.body), graph(self.text(body, "chars").as_bytes()));
        }
        let results = || {
            QueryResultsParser::from_format(
                QueryResultsFormat::from_media_type(media_type).unwrap(),
            )
            .for_slice(&reply.body)
            .unwrap()
        };
        match self.text(expected, "expectedFormat") {
            "RDF" => drop(graph(&reply.body)),
            "tabular" => assert!(matches!(results(), Results::Solutions(_))),
            "boolean" => assert!(matches!(
                results(),
                Results::Boolean(value)
                    if self.text(expected, "expectedBoolean") != (!value).to_string()
            )),
            other => assert_eq!(other, ""),
        }
    }
}

#[test]
fn the_protocol_and_graph_store_suites_pass() {
    let Some(root) = suite("w3c", "sparql11") else { return };
    let home = Home::small();
    let (beam, mut passed) = (home.dev(), 0);
    for file in [
        "protocol/manifest.ttl",
        "graph-store-protocol/manifest-direct.ttl",
        "graph-store-protocol/manifest-indirect.ttl",
    ] {
        let file = root.join(file);
        let manifest = Manifest(parse("text/turtle", &std::fs::read(&file).unwrap()).collect());
        for test in
            manifest.0.iter().filter(|triple| text(&triple.object).ends_with("ProtocolTest"))
        {
            println!("{}", test.subject);
            manifest.run(&beam, file.parent().unwrap(), &test.subject.clone().into());
            passed += 1;
        }
    }
    assert!(passed >= 48, "{passed} tests");
}

#[test]
fn the_service_description_names_the_public_endpoint() {
    let home = Home::small();
    let (_cluster, beam) = (home.dev(), home.gateway("--url https://data.test/beam"));
    let reply = beam
        .get("/sparql")
        .header("accept", "application/rdf+xml")
        .header("host", "data.test")
        .expect(200);
    let description = Manifest(parse(reply.header("content-type"), &reply.body).collect());
    let service: Term = description.0[0].subject.clone().into();
    assert_eq!(description.text(&service, "type"), "Service");
    assert_eq!(
        description.one(&service, "endpoint").unwrap().to_string(),
        "<https://data.test/beam/sparql>"
    );
    assert_eq!(description.all(&service, "resultFormat").len(), 10);
}
