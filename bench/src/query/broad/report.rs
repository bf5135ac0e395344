//! Turns the times and answers of one cluster into figures.
//!
//! No failure counts in Beam's favour. A query that fails in Beam counts with the time limit, and
//! one that fails in the peer is left out of the means.

use super::template::Template;
use crate::figures::Figures;
use crate::query::geometric_mean;

/// A query is listed as slow if it takes more than this many times the peer's time.
const RATIO_MAX: f64 = 2.0;
/// A query that takes less than this is never listed as slow.
const NEGLIGIBLE_MS: f64 = 2.0;

/// One template on one cluster, beside one peer.
#[derive(Clone)]
pub struct Comparison<'a> {
    pub template: &'a Template,
    /// This is the time limit if Beam has failed.
    pub own_ms: f64,
    pub has_failed: bool,
    /// There is no time if the peer has failed.
    pub peer_ms: Option<f64>,
    /// The answers of Beam and of the peer have so many rows, if neither has failed.
    pub rows: Option<[usize; 2]>,
    pub is_equal: bool,
}

/// Adds all figures of a cluster. Their names begin with `case`.
pub fn add(case: &str, peer: &'static str, queries: &[Comparison], figures: &mut Figures) {
    for query in queries {
        add_time(format!("{case}: {}", query.template.name), peer, query, figures);
    }
    for group in queries.chunk_by(|a, b| a.template.group == b.template.group) {
        add_mean(
            format!("{case}: geometric mean, {}", group[0].template.group),
            peer,
            group,
            figures,
        );
    }
    add_mean(format!("{case}: geometric mean"), peer, queries, figures);
    let slow: Vec<_> = queries.iter().filter(|query| is_slow(query)).collect();
    figures.add(format!("{case}: above {RATIO_MAX} times {peer}"), slow.len() as f64, "queries");
    for query in slow {
        add_time(
            format!("{case}: {} is above {RATIO_MAX}", query.template.name),
            peer,
            query,
            figures,
        );
    }
    add_answers(case, peer, queries, figures);
}

fn add_time(name: String, peer: &'static str, query: &Comparison, figures: &mut Figures) {
    figures.add_compared(name, query.own_ms, "ms", query.peer_ms.map(|ms| (peer, ms)), None);
}

fn add_mean(name: String, peer: &'static str, queries: &[Comparison], figures: &mut Figures) {
    let pairs = queries.iter().filter_map(|query| Some((query.own_ms, query.peer_ms?)));
    let (own, other): (Vec<_>, Vec<_>) = pairs.unzip();
    if !own.is_empty() {
        figures.add_beside(name, geometric_mean(&own), "ms", (peer, geometric_mean(&other)));
    }
}

fn is_slow(query: &Comparison) -> bool {
    query.own_ms >= NEGLIGIBLE_MS && query.peer_ms.is_some_and(|ms| query.own_ms > RATIO_MAX * ms)
}

fn add_answers(case: &str, peer: &'static str, queries: &[Comparison], figures: &mut Figures) {
    let equal = queries.iter().filter(|query| query.is_equal).count();
    figures.add_beside(
        format!("{case}: answers equal to {peer}'s"),
        equal as f64,
        "queries",
        ("all", queries.len() as f64),
    );
    let empty = queries.iter().filter(|query| query.rows == Some([0, 0])).count();
    figures.add(format!("{case}: answers without rows, in {peer} too"), empty as f64, "queries");
    for query in queries.iter().filter(|query| !query.is_equal) {
        let name = format!("{case}: {}", query.template.name);
        if let Some([own, other]) = query.rows {
            figures.add_beside(format!("{name} differs"), own as f64, "rows", (peer, other as f64));
        }
        if query.has_failed {
            figures.add(format!("{name} fails in Beam"), 1.0, "queries");
        }
        if query.peer_ms.is_none() {
            figures.add(format!("{name} fails in {peer}"), 1.0, "queries");
        }
    }
}
