//! The queries as which version 0.1.0 sends a validation and a check of the axioms.

use crate::own::own_statement;
use crate::{Term, TermId};

/// A CONSTRUCT with the shapes in its template. The terms must be valid.
pub fn validation_text(shapes: &[[Term; 3]], graph: Option<&str>) -> String {
    let template = String::from_iter(shapes.iter().map(|triple| triple_text(triple) + " .\n"));
    let from = graph.map(|graph| format!("FROM <{graph}>")).unwrap_or_default();
    format!("CONSTRUCT {{\n{template}}} {from} WHERE {{}}")
}

/// A query that reads the default graph.
pub fn axioms_text() -> String {
    own_statement("ASK { ?s ?p ?o }")
}

fn triple_text(triple: &[Term; 3]) -> String {
    triple.each_ref().map(text).join(" ")
}

/// A valid term in SPARQL.
fn text(term: &Term) -> String {
    let quoted = |text: &str| {
        format!(
            "\"{}\"",
            text.replace('\\', "\\\\")
                .replace('"', "\\\"")
                .replace('\n', "\\n")
                .replace('\r', "\\r")
        )
    };
    match term {
        Term::Iri(iri) => format!("<{iri}>"),
        Term::Blank(label)
            if label.bytes().all(|byte| byte.is_ascii_alphanumeric() || byte == b'_') =>
        {
            format!("_:{label}")
        }
        Term::Blank(_) => format!("_:b{:x}", TermId::of(term).point().0),
        Term::Literal { lexical, datatype } => format!("{}^^<{datatype}>", quoted(lexical)),
        Term::LangLiteral { lexical, language, direction } => {
            let direction =
                direction.map(|own| format!("--{own:?}").to_lowercase()).unwrap_or_default();
            format!("{}@{language}{direction}", quoted(lexical))
        }
        Term::Triple(triple) => format!("<<( {} )>>", triple_text(triple)),
    }
}
