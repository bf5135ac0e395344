//! The facts that a request names by a pattern and by graphs, and the SPARQL that reads or deletes
//! them.
//!
//! The terms of the pattern are bound variables, and never a part of the text. Only the checked
//! IRIs of graphs are.

use super::path::repository_url;
use crate::http::problem::Problem;
use crate::pipeline::exchange::Exchange;
use crate::protocols::bindings;
use beam_client::{DEFAULT_GRAPH, Statement};
use beam_rdf::convert::check_iri;
use beam_wire::Term;
use beam_wire::message::scope::GRAPHS_MAX;
use beam_wire::own::own_statement;
use std::collections::BTreeSet;

/// The names under which clients know the stored default graph.
const DEFAULT_GRAPHS: [&str; 3] = [
    DEFAULT_GRAPH,
    "http://rdf4j.org/schema/rdf4j#nil",
    "http://www.openrdf.org/schema/sesame#nil",
];

/// The parameters of a pattern, and their variables.
const PLACES: [(&str, &str); 3] = [("subj", "s"), ("pred", "p"), ("obj", "o")];

/// Some facts of the database. The default is all of them, without the settings and the shapes.
#[derive(Default, Hash)]
pub struct Selection {
    /// Subject, predicate and object; none matches any term.
    pub pattern: [Option<Term>; 3],
    /// The selected graphs, where none stands for the default graph. If the set is empty, all
    /// graphs are meant.
    pub graphs: BTreeSet<Option<Term>>,
}

/// Reads the selection of a request.
pub type Select = fn(&Exchange<'_>) -> Result<Selection, Problem>;

impl Selection {
    /// All facts, whatever the request says.
    pub fn of_all(_: &Exchange<'_>) -> Result<Selection, Problem> {
        Ok(Selection::default())
    }

    /// By the parameters `subj`, `pred`, `obj` and `context`.
    pub fn of_parameters(exchange: &Exchange<'_>) -> Result<Selection, Problem> {
        let mut selection = Selection::default();
        for (place, (name, _)) in selection.pattern.iter_mut().zip(PLACES) {
            *place = exchange.parameters.one(name)?.map(|text| term(name, text)).transpose()?;
        }
        for list in exchange.parameters.all("context") {
            // rdflib joins several IRIs by commas. No IRI has an angle bracket, so this cannot
            // divide one.
            for text in list.replace(">,<", ">\0<").split('\0') {
                selection.graphs.insert(graph(text)?);
                if selection.graphs.len() > GRAPHS_MAX {
                    return Err(Problem::invalid(format!(
                        "a request has at most {GRAPHS_MAX} contexts: send fewer"
                    )));
                }
            }
        }
        Ok(selection)
    }

    /// The graph of a URL below `rdf-graphs`: at `service` by its parameters, and elsewhere the URL
    /// itself.
    pub fn of_graph_store(exchange: &Exchange<'_>) -> Result<Selection, Problem> {
        let is_service = exchange.path().trim_end_matches('/') == "/rdf-graphs/service";
        let iri = match (
            is_service,
            exchange.parameters.one("graph")?,
            exchange.parameters.flag("default")?,
        ) {
            (true, Some(iri), None) => iri.to_owned(),
            (true, None, Some(_)) => DEFAULT_GRAPH.to_owned(),
            (false, None, None) => repository_url(exchange, exchange.database) + exchange.path(),
            _ => {
                let ways =
                    "rdf-graphs/service?graph=IRI, rdf-graphs/service?default or rdf-graphs/NAME";
                return Err(Problem::invalid(format!("name one graph: {ways}")));
            }
        };
        check_iri(&iri).map_err(Problem::invalid)?;
        Ok(Selection { graphs: [stored_graph(Term::Iri(iri))].into(), ..Selection::default() })
    }

    /// Whether it has neither a subject nor an object, and so may be a large part of the database.
    pub fn is_broad(&self) -> bool {
        matches!(self.pattern, [None, _, None])
    }

    /// Whether it has all facts of its graphs.
    pub fn is_whole(&self) -> bool {
        self.pattern.iter().all(Option::is_none)
    }

    /// A query for the subject, the predicate, the object and the graph of each fact.
    pub fn facts(&self, exchange: &Exchange<'_>) -> Statement {
        let in_graph = |name: Option<String>| match name {
            None => "{ ?s ?p ?o }".to_owned(),
            Some(name) if self.graphs.is_empty() => format!("{{ GRAPH {name} {{ ?s ?p ?o }} }}"),
            Some(name) => format!("{{ GRAPH {name} {{ ?s ?p ?o }} BIND({name} AS ?g) }}"),
        };
        let branches = Vec::from_iter(self.graph_names().map(in_graph));
        self.statement(exchange, &format!("SELECT ?s ?p ?o ?g {{ {} }}", branches.join(" UNION ")))
    }

    /// A query for the number of stated facts.
    pub fn count(&self, exchange: &Exchange<'_>) -> Statement {
        let branches = Vec::from_iter(self.graph_names().map(|name| group(name.as_deref())));
        self.statement(
            exchange,
            &format!("SELECT (COUNT(*) AS ?n) {{ {} }}", branches.join(" UNION ")),
        )
        .infer(false)
    }

    /// A query for the names of all graphs.
    pub fn named_graphs(&self, exchange: &Exchange<'_>) -> Statement {
        self.statement(exchange, "SELECT DISTINCT ?contextID { GRAPH ?contextID { ?s ?p ?o } }")
            .infer(false)
    }

    /// An update that deletes the facts. Each of its operations is a clear or has one triple
    /// pattern, so it may have any size.
    pub fn deletion(&self, exchange: &Exchange<'_>) -> Statement {
        // Other facts may mention a quoted triple that loses its annotations, so its link stays.
        let is_quoted = self.pattern[0].as_ref().and_then(beam_rdf::star::quoted).is_some();
        let version = if is_quoted { "VERSION \"rdf-star\" " } else { "" };
        if self.graphs.is_empty() {
            let text = if self.is_whole() { "CLEAR ALL" } else { "DELETE WHERE { ?s ?p ?o }" };
            return self
                .statement(exchange, &[version, text].concat())
                .infer(false)
                .union_default_graph(true)
                .delete_from_all_graphs(true);
        }
        let operation = |(graph, name): (&Option<Term>, Option<String>)| match graph {
            None if self.is_whole() => "CLEAR DEFAULT".to_owned(),
            Some(Term::Iri(iri)) if self.is_whole() => format!("CLEAR GRAPH <{iri}>"),
            _ => format!("DELETE WHERE {}", group(name.as_deref())),
        };
        let operations = Vec::from_iter(self.graphs.iter().zip(self.graph_names()).map(operation));
        self.statement(exchange, &[version, &operations.join(" ; ")].concat()).infer(false)
    }

    /// What follows GRAPH for each graph; none for the default graph.
    fn graph_names(&self) -> impl Iterator<Item = Option<String>> {
        let all = self.graphs.is_empty().then(|| [None, Some("?g".to_owned())]);
        let listed =
            self.graphs.iter().enumerate().map(|(number, graph)| match graph.as_ref()? {
                Term::Iri(iri) => Some(format!("<{iri}>")),
                _ => Some(format!("?g{number}")),
            });
        all.into_iter().flatten().chain(listed)
    }

    /// A text with the terms of the selection and the caller's rights. Its default graph is the
    /// stored one.
    fn statement(&self, exchange: &Exchange<'_>, text: &str) -> Statement {
        let mut statement = Statement::new(own_statement(text)).union_default_graph(false);
        for (term, (_, variable)) in self.pattern.iter().zip(PLACES) {
            if let Some(term) = term {
                statement = statement.bind(variable, term.clone());
            }
        }
        for (number, graph) in self.graphs.iter().enumerate() {
            if let Some(blank @ Term::Blank(_)) = graph {
                statement = statement.bind(&format!("g{number}"), blank.clone());
            }
        }
        // An IRI may look like a SERVICE clause to the SDK, which would then not hedge the request.
        exchange.caller.own(statement.forbid_federation())
    }
}

/// The pattern of the facts in one graph.
fn group(graph: Option<&str>) -> String {
    graph.map_or_else(
        || "{ ?s ?p ?o }".to_owned(),
        |name| format!("{{ GRAPH {name} {{ ?s ?p ?o }} }}"),
    )
}

/// The graph that a name stands for; none for the default graph.
pub fn stored_graph(name: Term) -> Option<Term> {
    Some(name)
        .filter(|name| !matches!(name, Term::Iri(iri) if DEFAULT_GRAPHS.contains(&iri.as_str())))
}

/// The graph of a `context`. GraphDB's client puts angle brackets around `null`, too.
fn graph(text: &str) -> Result<Option<Term>, Problem> {
    if matches!(text, "null" | "<null>") {
        return Ok(None);
    }
    let name = term("context", text)?;
    name.can_be_graph().map_err(|error| Problem::invalid(format!("`context`: {error}")))?;
    Ok(stored_graph(name))
}

fn term(parameter: &str, text: &str) -> Result<Term, Problem> {
    bindings::term(text).map_err(|problem| Problem::invalid(format!("`{parameter}`: {problem}")))
}
