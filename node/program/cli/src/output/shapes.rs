//! What `beam load`, `beam validate` and `beam export` say about shapes.

use anyhow::Result;
use beam_client::{Client, Position, SHAPES_GRAPH, Statement, Term};
use beam_load::Summary;
use beam_load::plural::count;
use beam_shacl::{ShapesSummary, Usage};
use beam_wire::own::own_statement;
use beam_wire::shacl::{SH, shown};
use std::collections::{BTreeMap, BTreeSet};

/// So many graphs or shapes are named in one sentence.
const NAMED_MAX: usize = 5;

/// Where shapes are from.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Origin {
    Files,
    Database,
}

pub async fn stored(client: &Client, position: Position) -> Result<Vec<[Term; 3]>> {
    triples_of(client, &Term::Iri(SHAPES_GRAPH.into()), position).await
}

async fn triples_of(client: &Client, graph: &Term, position: Position) -> Result<Vec<[Term; 3]>> {
    Ok(client.graph(Some(graph), position).await?.all().await?.triples)
}

/// Says how many shapes are in force, what is skipped, and what has no effect. The same follows for
/// each graph that they link to.
pub async fn describe(
    client: &Client,
    shapes: &[[Term; 3]],
    origin: Origin,
    position: Position,
) -> Result<()> {
    let link = Term::Iri(format!("{SH}shapesGraph"));
    let mut links: BTreeMap<_, Vec<_>> = BTreeMap::new();
    for [data, _, graph] in shapes.iter().filter(|triple| triple[1] == link) {
        match (data, graph) {
            (Term::Iri(_), Term::Iri(_)) => links.entry(graph).or_default().push(shown(data)),
            _ => eprintln!(
                "warning: sh:shapesGraph has no effect in {}: name both graphs by IRIs",
                shown(data)
            ),
        }
    }

    let usage = if origin == Origin::Database { Usage::Stored } else { Usage::OneValidation };
    let scope = links
        .remove(&Term::Iri(SHAPES_GRAPH.into()))
        .map(|graphs| format!(" for {}", some_of(&graphs)));
    if scope.is_some() || shapes.iter().any(|triple| triple[1] != link) {
        print(ShapesSummary::of(shapes, usage, client.env())?, &scope.unwrap_or_default(), origin);
    }
    for (graph, data) in links {
        let summary =
            ShapesSummary::of(&triples_of(client, graph, position).await?, usage, client.env())?;
        print(summary, &format!(" from {} for {}", shown(graph), some_of(&data)), origin);
    }
    Ok(())
}

fn print(summary: ShapesSummary, scope: &str, origin: Origin) {
    for warning in summary.all_warnings() {
        eprintln!("warning: {warning}");
    }
    let ShapesSummary { in_force, with_targets, slow, .. } = summary;
    if origin == Origin::Database && !slow.is_empty() {
        eprintln!(
            "warning: some writes check all targets of the shape {}, because a pattern of its \
             query is not connected with $this",
            some_of(&slow)
        );
    }
    match in_force {
        0 => {
            eprintln!("warning: 0 shapes in force{scope}: none has a target, so any data conforms")
        }
        _ => eprintln!(
            "{} in force{scope}, {with_targets} with targets",
            count(in_force as u64, "shape")
        ),
    }
}

fn some_of(names: &[String]) -> String {
    match names.split_at_checked(NAMED_MAX) {
        Some((first, rest @ [_, ..])) => format!("{} and {} more", first.join(", "), rest.len()),
        _ => names.join(", "),
    }
}

/// Says what a load has done to the shapes.
pub async fn after_load(client: &Client, load: &Summary) -> Result<()> {
    if !load.graphs.is_empty() {
        describe_if_changed(client, &load.graphs).await?;
    }
    if load.is_applied {
        warn_of_stray_links(client).await?;
    }
    Ok(())
}

/// Describes the stored shapes if a load into some graphs has changed them.
async fn describe_if_changed(client: &Client, graphs: &BTreeSet<Term>) -> Result<()> {
    let linked = format!(
        "SELECT DISTINCT ?graph {{ GRAPH <{SHAPES_GRAPH}> {{ ?data <{SH}shapesGraph> ?graph }} }}"
    );
    let is_changed = graphs.contains(&Term::Iri(SHAPES_GRAPH.into())) || {
        let rows = client.query_all(&own_statement(&linked), Position::Latest).await?.rows;
        rows.iter().flatten().flatten().any(|graph| graphs.contains(graph))
    };
    if is_changed {
        describe(
            client,
            &stored(client, Position::Latest).await?,
            Origin::Database,
            Position::Latest,
        )
        .await?;
    }
    Ok(())
}

/// Warns of links that are only data, as in a dump of RDF4J.
async fn warn_of_stray_links(client: &Client) -> Result<()> {
    let link = format!("?data <{SH}shapesGraph> ?graph");
    if has_match(
        client,
        &format!("{link} FILTER NOT EXISTS {{ GRAPH <{SHAPES_GRAPH}> {{ {link} }} }}"),
        Position::Recent,
    )
    .await?
    {
        eprintln!(
            "warning: the data has an sh:shapesGraph, which has no effect until an admin copies \
             it into <{SHAPES_GRAPH}>"
        );
    }
    Ok(())
}

async fn has_match(client: &Client, pattern: &str, position: Position) -> Result<bool> {
    let ask = Statement::new(own_statement(&format!("ASK {{ {pattern} }}")))
        .union_default_graph(true)
        .infer(false);
    Ok(client.query_statement(&ask, position).await?.boolean() == Some(true))
}
