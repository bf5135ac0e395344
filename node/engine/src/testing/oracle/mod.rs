//! For tests: spareval over all facts, with Beam's operations on values.

mod dataset;
mod marks;
mod order;
mod rewrite;
mod triples;

use beam_sparql::algebra::Query;
use beam_wire::message::api::Shape;
use dataset::Local;
use oxrdf::{Dataset, GraphName, Term};
use rewrite::Rewrite;
use spareval::{QueryEvaluator, QueryResults};
use std::collections::HashSet;

/// The graphs of FROM must be merged into the default graph already.
pub fn evaluate(query: &Query, dataset: &Dataset) -> (Shape, Vec<Vec<Option<Term>>>) {
    // Bottom-up, as the standard defines it.
    let (mut query, mut rewrite) = (query.clone(), Rewrite::new(QueryEvaluator::new().without_optimizations()));
    rewrite.pattern(&mut query.pattern);
    let query = beam_sparql::oracle::query(&query);
    let mut prepared = rewrite.evaluator.prepare(&query);
    prepared.dataset_mut().set_default_graph(vec![GraphName::DefaultGraph]);
    match prepared.execute(&Local::new(dataset)).unwrap() {
        QueryResults::Boolean(answer) => (Shape::Boolean(answer), Vec::new()),
        QueryResults::Solutions(rows) => {
            let variables = rows.variables().iter().map(|variable| variable.as_str().into()).collect();
            (Shape::Solutions { variables }, rows.map(|row| row.unwrap().values().to_vec()).collect())
        }
        QueryResults::Graph(triples) => {
            let triples: HashSet<_> = triples.map(Result::unwrap).collect();
            let row = |t: oxrdf::Triple| vec![Some(t.subject.into()), Some(t.predicate.into()), Some(t.object)];
            (Shape::Graph, triples.into_iter().map(row).collect())
        }
    }
}
