//! Reads a plain assembler of Fuseki: one service with the usual endpoints, and a dataset that only
//! stores facts.
//!
//! An assembler can build any Java object. So all that the service refers to must be known, and
//! anything else is refused.

use super::datasets::SERVICES;
use crate::http::problem::Problem;
use crate::protocols::configuration::unsupported;
use beam_wire::Term;
use std::collections::BTreeMap;

/// The vocabularies of assemblers, with their usual prefixes.
const NAMESPACES: [(&str, &str); 6] = [
    ("fuseki", "http://jena.apache.org/fuseki#"),
    ("ja", "http://jena.hpl.hp.com/2005/11/Assembler#"),
    ("tdb", "http://jena.hpl.hp.com/2008/tdb#"),
    ("tdb", "http://jena.apache.org/2016/tdb#"),
    ("rdf", "http://www.w3.org/1999/02/22-rdf-syntax-ns#"),
    ("rdfs", "http://www.w3.org/2000/01/rdf-schema#"),
];

const PLAIN_DATASETS: [&str; 5] =
    ["ja:MemoryDataset", "ja:DatasetTxnMem", "ja:RDFDataset", "tdb:DatasetTDB", "tdb:DatasetTDB2"];

/// The older way to declare an endpoint, and its operation.
const SHORT_FORMS: [(&str, &str); 6] = [
    ("fuseki:serviceQuery", "query"),
    ("fuseki:serviceUpdate", "update"),
    ("fuseki:serviceReadWriteGraphStore", "gsp-rw"),
    ("fuseki:serviceReadGraphStore", "gsp-r"),
    ("fuseki:serviceUpload", "upload"),
    ("fuseki:serviceShacl", "shacl"),
];

const REMEDY: &str = "remove it, and see docs/applications/peers.md for what takes its place";

/// What Beam takes from an assembler.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct Service {
    pub name: String,
    pub is_union: bool,
    /// The operation and the name of each.
    endpoints: Vec<(String, String)>,
}

/// The properties of each subject, by their short names.
struct Graph<'t>(BTreeMap<&'t Term, Vec<(String, &'t Term)>>);

pub fn read(triples: &[[Term; 3]]) -> Result<Service, Problem> {
    let mut graph = Graph(BTreeMap::new());
    triples.iter().for_each(|[subject, predicate, object]| {
        graph.0.entry(subject).or_default().push((text(predicate), object))
    });
    let mut services = graph.0.keys().filter(|node| graph.value(node, "fuseki:dataset").is_some());
    let (Some(node), None) = (services.next(), services.next()) else {
        return Err(Problem::invalid(
            "the assembler must have exactly one service with a fuseki:dataset. Nothing was \
             created",
        ));
    };

    let mut service = Service::default();
    for (property, value) in graph.properties(node) {
        match (property, SHORT_FORMS.iter().find(|(name, _)| *name == property)) {
            (_, Some((_, operation))) => service.add_endpoint(operation, &text(value)),
            ("fuseki:name", _) => service.name = text(value),
            ("fuseki:endpoint", _) => graph.endpoint(value, &mut service)?,
            ("fuseki:dataset", _) => graph.dataset(value, &mut service)?,
            ("rdf:type", _) => {}
            _ => return Err(unsupported(property, REMEDY)),
        }
    }
    service.check_endpoints().map(|()| service)
}

impl Service {
    fn add_endpoint(&mut self, operation: &str, name: &str) {
        self.endpoints
            .push((operation.trim_start_matches("fuseki:").replace('_', "-"), name.to_owned()));
    }

    fn check_endpoints(&self) -> Result<(), Problem> {
        let writes =
            |operation: &str| matches!(operation, "update" | "gsp-rw" | "upload" | "patch");
        if !self.endpoints.iter().any(|(operation, _)| writes(operation)) {
            let remedy =
                "add an endpoint for updates, and give its users tokens of the role reader";
            return Err(unsupported("a service that only reads", remedy));
        }

        for (operation, name) in &self.endpoints {
            // A URL that Beam lets write must not be one that the assembler lets only read.
            let also_writes =
                operation == "gsp-r" && self.endpoints.contains(&("gsp-rw".into(), name.clone()));
            let is_served = SERVICES
                .iter()
                .any(|(own, _, names)| own == operation && names.contains(&name.as_str()));
            if !is_served && !also_writes {
                return Err(unsupported(
                    &format!("{operation} at /{name}"),
                    "use the names that /db/$/datasets lists",
                ));
            }
        }
        Ok(())
    }
}

impl<'t> Graph<'t> {
    fn endpoint(&self, node: &Term, service: &mut Service) -> Result<(), Problem> {
        self.only(node, &["rdf:type", "fuseki:operation", "fuseki:name"])?;
        let [operation, name] = ["fuseki:operation", "fuseki:name"]
            .map(|property| self.value(node, property).unwrap_or_default());
        service.add_endpoint(&operation, &name);
        Ok(())
    }

    fn dataset(&self, node: &Term, service: &mut Service) -> Result<(), Problem> {
        let is_true = |value: Option<String>| matches!(value.as_deref(), Some("true" | "1"));
        let mut types = self
            .properties(node)
            .filter(|(property, _)| *property == "rdf:type")
            .map(|(_, class)| text(class));
        if let Some(class) = types.find(|class| !PLAIN_DATASETS.contains(&class.as_str())) {
            return Err(unsupported(&class, REMEDY));
        }
        self.only(node, &["rdf:type", "tdb:location", "tdb:unionDefaultGraph", "ja:context"])?;
        service.is_union = is_true(self.value(node, "tdb:unionDefaultGraph"));

        for (_, setting) in self.properties(node).filter(|(property, _)| *property == "ja:context")
        {
            match self.value(setting, "ja:cxtName").unwrap_or_default() {
                name if name.ends_with("unionDefaultGraph") => {
                    service.is_union = is_true(self.value(setting, "ja:cxtValue"))
                }
                name => return Err(unsupported(&name, REMEDY)),
            }
        }
        Ok(())
    }

    fn only(&self, node: &Term, known: &[&str]) -> Result<(), Problem> {
        let unknown = self.properties(node).find(|(property, _)| !known.contains(property));
        unknown.map_or(Ok(()), |(property, _)| Err(unsupported(property, REMEDY)))
    }

    /// Returns the properties of a node that are not only for people.
    fn properties(&self, node: &Term) -> impl Iterator<Item = (&str, &'t Term)> {
        let all = self
            .0
            .get(node)
            .into_iter()
            .flatten()
            .map(|(property, value)| (property.as_str(), *value));
        all.filter(|(property, _)| !matches!(*property, "rdfs:label" | "rdfs:comment"))
    }

    fn value(&self, node: &Term, wanted: &str) -> Option<String> {
        self.properties(node)
            .find(|(property, _)| *property == wanted)
            .map(|(_, value)| text(value))
    }
}

/// The text of a literal, or an IRI with its prefix.
fn text(term: &Term) -> String {
    match term {
        Term::Iri(iri) => {
            let short = |(prefix, namespace): &(&str, &str)| {
                Some(format!("{prefix}:{}", iri.strip_prefix(namespace)?))
            };
            NAMESPACES.iter().find_map(short).unwrap_or_else(|| iri.clone())
        }
        Term::Literal { lexical, .. } | Term::LangLiteral { lexical, .. } => lexical.clone(),
        _ => String::new(),
    }
}
