//! Says why a statement has found nothing: the default graph is empty, or spatial relations compare no geometries.
//!
//! A hint goes to stderr, and never changes the result or the exit code.

use super::Visible;
use crate::cli::database::option_in_hints;
use crate::cli::query::Query;
use crate::cli::remote::{self, Gateway};
use beam_client::{Client, Position, Statement, Version};
use beam_engine::Written;
use beam_rdf::readable::readable;

/// Where the statement was typed, which decides how the union of all graphs is switched on.
#[derive(Clone, Copy)]
pub enum Caller {
    Command,
    Shell,
}

/// An update deletes from the default graph alone, even if its WHERE reads all graphs.
const HOW_TO_DELETE: &str = "  To delete from a named graph, name it: DELETE WHERE { GRAPH ?g { ... } }";

/// Warns of a comparison that is never true.
pub fn about_tags(written: &Written<'_>) {
    written.warning_about_tags().into_iter().for_each(|warning| eprintln!("warning: {warning}"));
}

/// Explains an empty result.
pub async fn after_query(query: &Query<'_>, version: Version, caller: Caller) {
    print_about_relations(query.client, query.written, version).await;
    if query.written.reads_default_graph() {
        print(query.client, query.written, &query.statement, version, &how_to_read(caller)).await;
    }
}

/// Explains an update that has changed nothing.
pub async fn after_update(
    client: &Client,
    written: &Written<'_>,
    statement: &Statement,
    version: Version,
    caller: Caller,
) {
    print_about_relations(client, written, version).await;
    if written.deletes_from_default_graph() {
        print(client, written, &statement.clone().union_default_graph(false), version, HOW_TO_DELETE).await;
    } else if written.reads_default_graph() {
        print(client, written, statement, version, &how_to_read(caller)).await;
    }
}

/// Explains an empty result, or an update that has changed nothing, through a gateway. `at` names the version.
pub async fn through_gateway(gateway: &Gateway, written: &Written<'_>, visible: Visible, at: &str) {
    if written.names_spatial_relation() {
        print_if_relations_are_off(remote::has_spatial_relations(gateway, at).await);
    }
    let (visible, remedy) = if written.deletes_from_default_graph() {
        (Visible { union_default_graph: Some(false), ..visible }, HOW_TO_DELETE.to_owned())
    } else if written.reads_default_graph() {
        (visible, how_to_read(Caller::Command))
    } else {
        return;
    };
    match remote::where_facts_are(gateway, visible, at).await {
        Ok(Some(elsewhere)) => eprintln!("The default graph is empty, but {elsewhere}\n{remedy}"),
        Ok(None) => {}
        Err(error) => tracing::debug!("cannot find out whether named graphs have facts: {error}"),
    }
}

async fn print_about_relations(client: &Client, written: &Written<'_>, version: Version) {
    if written.names_spatial_relation() {
        let settings = client.settings(Position::Exact(version)).await;
        print_if_relations_are_off(settings.map(|settings| settings.spatial_relations).map_err(Into::into));
    }
}

fn print_if_relations_are_off(are_on: anyhow::Result<bool>) {
    match are_on {
        Ok(true) => {}
        Ok(false) => eprintln!(
            "Relations such as geo:sfWithin match only stored facts, because the setting spatial-relations is off.\n  \
             To compare geometries:       beam config set spatial-relations true{}",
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
        &format!("  To make that the default:    beam config set union-default-graph true{}", option_in_hints()),
    ]
    .join("\n")
}

async fn print(client: &Client, written: &Written<'_>, statement: &Statement, version: Version, remedy: &str) {
    match client.where_facts_are(statement, version).await {
        Ok(Some(elsewhere)) => {
            let names: Vec<String> =
                elsewhere.largest.iter().map(|graph| readable(graph, written.prefixes())).collect();
            let others = if elsewhere.graphs > names.len() as u64 { ", ..." } else { "" };
            eprintln!("The default graph is empty, but {elsewhere}: {}{others}\n{remedy}", names.join(", "));
        }
        Ok(None) => {}
        Err(error) => tracing::debug!("cannot find out whether named graphs have facts: {error}"),
    }
}
