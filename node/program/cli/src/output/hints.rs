//! Says why a statement has found nothing: the default graph is empty, or spatial relations compare
//! no geometries.
//!
//! A hint goes to stderr, and never changes the result or the exit code.

use crate::client::{At, Database, Sparql};
use crate::options::database::option_in_hints;

/// Where the statement was typed, which decides how the union of all graphs is switched on.
#[derive(Clone, Copy)]
pub enum Caller {
    Command,
    Shell,
}

/// An update deletes from the default graph alone, even if its WHERE reads all graphs.
const HOW_TO_DELETE: &str =
    "  To delete from a named graph, name it: DELETE WHERE { GRAPH ?g { ... } }";

/// Explains an empty result, or an update that has changed nothing.
pub async fn explain_nothing(
    database: &dyn Database,
    request: &Sparql<'_>,
    at: &At,
    caller: Caller,
) {
    let Sparql { written, statement } = request;
    if written.names_spatial_relation() {
        print_if_relations_are_off(database.has_spatial_relations(at).await);
    }

    let (statement, remedy) = if written.deletes_from_default_graph() {
        (statement.clone().union_default_graph(false), HOW_TO_DELETE.to_owned())
    } else if written.reads_default_graph() {
        (statement.clone(), how_to_read(caller))
    } else {
        return;
    };
    match database.where_facts_are(&statement, at, written.prefixes()).await {
        Ok(Some(elsewhere)) => eprintln!("The default graph is empty, but {elsewhere}\n{remedy}"),
        Ok(None) => {}
        Err(error) => tracing::debug!("cannot find out whether named graphs have facts: {error}"),
    }
}

fn print_if_relations_are_off(are_on: anyhow::Result<bool>) {
    match are_on {
        Ok(true) => {}
        Ok(false) => eprintln!(
            "Relations such as geo:sfWithin match only stored facts, because the setting \
             spatial-relations is off.\n  To compare geometries:       beam config set \
             spatial-relations true{}",
            option_in_hints()
        ),
        Err(error) => tracing::debug!("cannot read the setting spatial-relations: {error}"),
    }
}

fn how_to_read(caller: Caller) -> String {
    let switch = match caller {
        Caller::Command => "--union-default-graph",
        Caller::Shell => ".union on",
    };
    [
        "  To read the named graphs:    GRAPH ?g { ... }",
        &format!("  To read all graphs as one:   {switch}"),
        &format!(
            "  To make that the default:    beam config set union-default-graph true{}",
            option_in_hints()
        ),
    ]
    .join("\n")
}
