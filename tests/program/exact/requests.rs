//! Requests with the prefix of the model, and their results in its form.

use crate::in_process::LocalCluster;
use anyhow::Result;
use beam_client::{Builder, ClientError, QueryResult, Shape, Statement};
use beam_engine::testing::canonical::Table;
use beam_engine::testing::convert;
use beam_engine::testing::model::PREFIX;
use beam_rdf::convert::from_quad;
use oxrdf::Quad;

/// Inserts facts in one transaction, and waits until the views have them. So they are a segment of
/// their own.
pub fn insert(cluster: &LocalCluster, quads: &[Quad]) -> Result<()> {
    let mut builder = Builder::new();
    for quad in quads {
        let quad = from_quad(quad.clone())?;
        builder.insert(quad.fact, quad.graph)?;
    }
    cluster.block_on(cluster.client.write(builder))?;
    answer(cluster, "ASK { ?s :none ?o }")?;
    Ok(())
}

pub fn answer(cluster: &LocalCluster, query: &str) -> Result<Table, ClientError> {
    cluster.ask(&statement(query)).map(table)
}

/// All facts, with their graph in the last column.
pub fn all_facts(cluster: &LocalCluster) -> Result<Table, ClientError> {
    let all = statement("SELECT ?s ?p ?o ?g { { ?s ?p ?o } UNION { GRAPH ?g { ?s ?p ?o } } }");
    cluster.ask(&all.union_default_graph(false)).map(table)
}

/// The number of the solutions of a pattern.
pub fn count(cluster: &LocalCluster, pattern: &str) -> Result<usize> {
    let table = answer(cluster, &format!("SELECT (COUNT(*) AS ?count) {{ {pattern} }}"))?;
    let Some(oxrdf::Term::Literal(count)) = &table[0][0] else {
        anyhow::bail!("{table:?} is no count")
    };
    Ok(count.value().parse()?)
}

pub fn statement(text: &str) -> Statement {
    Statement::new(format!("{PREFIX} {text}"))
}

pub fn table(result: QueryResult) -> Table {
    if result.shape == Shape::Boolean(true) {
        return vec![Vec::new()];
    }
    let triples = result.triples.into_iter().map(|triple| triple.map(Some).into());
    convert(&Vec::from_iter(result.rows.into_iter().chain(triples)))
}
