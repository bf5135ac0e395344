//! Readers that share no code with Beam's writers and readers. They follow the specifications, and
//! panic at what those do not allow.

use beam_wire::term::{Direction, Term, XSD_STRING};
use rio_api::model as rio;
use rio_api::parser::{QuadsParser, TriplesParser};
use rio_turtle::{NQuadsParser, NTriplesParser, TriGParser, TurtleError, TurtleParser};
use roxmltree::{Document, NS_XML_URI, Node};
use serde_json::Value;

use crate::format::Format;
use crate::read::Quad;

const RDF: &str = "http://www.w3.org/1999/02/22-rdf-syntax-ns#";
const ITS: &str = "http://www.w3.org/2005/11/its";
const RESULTS: &str = "http://www.w3.org/2005/sparql-results#";

pub type Row = Vec<Option<Term>>;

pub fn quads(format: Format, text: &str) -> Vec<Quad> {
    let older = with_syntax_of_rdf_star(text);
    let older = older.as_bytes();
    match format {
        Format::NTriples => rio_triples(NTriplesParser::new(older)),
        Format::Turtle => rio_triples(TurtleParser::new(older, None)),
        Format::NQuads => rio_quads(NQuadsParser::new(older)),
        Format::TriG => rio_quads(TriGParser::new(older, None)),
        Format::RdfXml => rdf_xml(text),
        Format::JsonLd => json_ld(&serde_json::from_str(text).unwrap(), None),
    }
}

/// Rio predates RDF 1.2: its triple terms have no parentheses, and a direction must pass as a part
/// of the language tag. The generated texts have none of these sequences.
fn with_syntax_of_rdf_star(text: &str) -> String {
    text.replace("<<( ", "<< ")
        .replace(" )>>", " >>")
        .replace("--ltr", "-x-ltr")
        .replace("--rtl", "-x-rtl")
}

fn rio_triples(mut parser: impl TriplesParser<Error = TurtleError>) -> Vec<Quad> {
    let mut found = Vec::new();
    let parsed = parser.parse_all(&mut |triple| {
        found.push(Quad { fact: rio_fact(triple), graph: None });
        Ok::<_, TurtleError>(())
    });
    parsed.unwrap();
    found
}

fn rio_quads(mut parser: impl QuadsParser<Error = TurtleError>) -> Vec<Quad> {
    let mut found = Vec::new();
    let parsed = parser.parse_all(&mut |rio::Quad { subject, predicate, object, graph_name }| {
        let graph = graph_name.map(|graph| match graph {
            rio::GraphName::NamedNode(node) => rio_term(node.into()),
            rio::GraphName::BlankNode(node) => rio_term(node.into()),
        });
        found.push(Quad { fact: rio_fact(rio::Triple { subject, predicate, object }), graph });
        Ok::<_, TurtleError>(())
    });
    parsed.unwrap();
    found
}

fn rio_fact(triple: rio::Triple<'_>) -> [Term; 3] {
    [triple.subject.into(), triple.predicate.into(), triple.object].map(rio_term)
}

fn rio_term(term: rio::Term<'_>) -> Term {
    match term {
        rio::Term::NamedNode(node) => Term::Iri(node.iri.into()),
        rio::Term::BlankNode(node) => Term::Blank(node.id.into()),
        rio::Term::Literal(rio::Literal::Simple { value }) => Term::string(value),
        rio::Term::Literal(rio::Literal::Typed { value, datatype }) => {
            literal(value, Some(datatype.iri), None, None)
        }
        rio::Term::Literal(rio::Literal::LanguageTaggedString { value, language }) => {
            let (language, direction) =
                language.split_once("-x-").map_or((language, None), |(l, d)| (l, Some(d)));
            literal(value, None, Some(language), direction)
        }
        rio::Term::Triple(triple) => Term::Triple(Box::new(rio_fact(*triple))),
    }
}

fn literal(
    lexical: &str,
    datatype: Option<&str>,
    language: Option<&str>,
    direction: Option<&str>,
) -> Term {
    let direction = direction.map(|direction| match direction {
        "ltr" => Direction::Ltr,
        "rtl" => Direction::Rtl,
        other => panic!("{other} is no direction"),
    });
    match language {
        Some(language) => {
            Term::LangLiteral { lexical: lexical.into(), language: language.into(), direction }
        }
        None => Term::Literal {
            lexical: lexical.into(),
            datatype: datatype.unwrap_or(XSD_STRING).into(),
        },
    }
}

fn elements<'a, 't>(node: Node<'a, 't>) -> impl Iterator<Item = Node<'a, 't>> {
    node.children().filter(Node::is_element)
}

fn xml_literal(element: Node<'_, '_>, datatype: Option<&str>) -> Term {
    let (language, direction) =
        (element.attribute((NS_XML_URI, "lang")), element.attribute((ITS, "dir")));
    literal(element.text().unwrap_or_default(), datatype, language, direction)
}

fn rdf_xml(text: &str) -> Vec<Quad> {
    let document = Document::parse(text).unwrap();
    assert!(document.root_element().has_tag_name((RDF, "RDF")));
    elements(document.root_element())
        .flat_map(description)
        .map(|fact| Quad { fact, graph: None })
        .collect()
}

fn description(element: Node<'_, '_>) -> Vec<[Term; 3]> {
    assert!(element.has_tag_name((RDF, "Description")));
    let subject = xml_node(element, "about").unwrap();
    let fact = |property: Node<'_, '_>| {
        let name = property.tag_name();
        let object = match property.attribute((RDF, "parseType")) {
            Some("Triple") => {
                Term::Triple(Box::new(description(elements(property).next().unwrap()).remove(0)))
            }
            _ => xml_node(property, "resource")
                .unwrap_or_else(|| xml_literal(property, property.attribute((RDF, "datatype")))),
        };
        [
            subject.clone(),
            Term::Iri(format!("{}{}", name.namespace().unwrap(), name.name())),
            object,
        ]
    };
    elements(element).map(fact).collect()
}

fn xml_node(element: Node<'_, '_>, iri_attribute: &str) -> Option<Term> {
    let Some(id) = element.attribute((RDF, "nodeID")) else {
        return element.attribute((RDF, iri_attribute)).map(|iri| Term::Iri(iri.into()));
    };
    assert!(Document::parse(&format!("<{id}/>")).is_ok(), "{id} is no name in XML");
    Some(Term::Blank(id.into()))
}

/// Reads the expanded form.
fn json_ld(nodes: &Value, graph: Option<&Term>) -> Vec<Quad> {
    let node = |id: &str| {
        id.strip_prefix("_:")
            .map_or_else(|| Term::Iri(id.into()), |label| Term::Blank(label.into()))
    };
    let object = |value: &Value| match value["@value"].as_str() {
        Some(text) => literal(
            text,
            value["@type"].as_str(),
            value["@language"].as_str(),
            value["@direction"].as_str(),
        ),
        None => node(value["@id"].as_str().unwrap()),
    };
    let mut found = Vec::new();
    for entries in nodes.as_array().unwrap() {
        let subject = node(entries["@id"].as_str().unwrap());
        for (key, values) in entries.as_object().unwrap() {
            match key.as_str() {
                "@id" => {}
                "@graph" => found.extend(json_ld(values, Some(&subject))),
                key => found.extend(values.as_array().unwrap().iter().map(|value| Quad {
                    fact: [subject.clone(), Term::Iri(key.into()), object(value)],
                    graph: graph.cloned(),
                })),
            }
        }
    }
    found
}

/// The header and the cells. Lines without any character are skipped, as by most readers.
pub fn csv_cells(text: &str) -> Vec<Vec<String>> {
    let mut reader = ::csv::ReaderBuilder::new().has_headers(false).from_reader(text.as_bytes());
    reader.records().map(|record| record.unwrap().iter().map(str::to_owned).collect()).collect()
}

pub fn tsv_rows(text: &str, variables: &[String]) -> Vec<Row> {
    let mut lines = text.lines();
    assert_eq!(lines.next().unwrap(), format!("?{}", variables.join("\t?")));
    let term = |cell: &str| {
        let [_, _, object] = quads(Format::Turtle, &format!("<x:s> <x:p> {cell} .")).remove(0).fact;
        object
    };
    lines
        .map(|line| line.split('\t').map(|cell| (!cell.is_empty()).then(|| term(cell))).collect())
        .collect()
}

pub fn json_rows(text: &str, variables: &[String]) -> Vec<Row> {
    let document: Value = serde_json::from_str(text).unwrap();
    assert_eq!(document["head"]["vars"], Value::from(variables));
    let row =
        |bindings: &Value| variables.iter().map(|name| bindings.get(name).map(json_term)).collect();
    document["results"]["bindings"].as_array().unwrap().iter().map(row).collect()
}

fn json_term(term: &Value) -> Term {
    let text = |key: &str| term[key].as_str();
    match text("type").unwrap() {
        "uri" => Term::Iri(text("value").unwrap().into()),
        "bnode" => Term::Blank(text("value").unwrap().into()),
        "literal" => {
            literal(text("value").unwrap(), text("datatype"), text("xml:lang"), text("its:dir"))
        }
        "triple" => Term::Triple(Box::new(
            ["subject", "predicate", "object"].map(|key| json_term(&term["value"][key])),
        )),
        other => panic!("{other} is no type of term"),
    }
}

pub fn xml_rows(text: &str, variables: &[String]) -> Vec<Row> {
    let document = Document::parse(text).unwrap();
    let row = |result: Node<'_, '_>| {
        let binding = |name: &String| {
            elements(result).find(|binding| binding.attribute("name") == Some(name.as_str()))
        };
        variables.iter().map(|name| binding(name).map(xml_term)).collect()
    };
    document.descendants().filter(|node| node.has_tag_name((RESULTS, "result"))).map(row).collect()
}

/// The term within an element.
fn xml_term(outer: Node<'_, '_>) -> Term {
    let element = elements(outer).next().unwrap();
    match element.tag_name().name() {
        "uri" => Term::Iri(element.text().unwrap().into()),
        "bnode" => Term::Blank(element.text().unwrap().into()),
        "literal" => xml_literal(element, element.attribute("datatype")),
        "triple" => Term::Triple(Box::new(
            elements(element).map(xml_term).collect::<Vec<_>>().try_into().unwrap(),
        )),
        other => panic!("{other} is no type of term"),
    }
}
