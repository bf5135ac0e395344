//! Turns the times and answers of one cluster into figures.
//!
//! No failure counts in Beam's favour. A query that fails in Beam counts with the time limit, and one that fails in
//! Virtuoso is left out of the means.

use super::template::Template;
use crate::figures::Figures;
use crate::query::geometric_mean;

const VIRTUOSO: &str = "Virtuoso";
/// A query is listed as slow if it takes more than this many times Virtuoso's time.
const RATIO_MAX: f64 = 2.0;
/// A query that takes less than this is never listed as slow.
const NEGLIGIBLE_MS: f64 = 2.0;

/// One template on one cluster, beside Virtuoso.
#[derive(Clone)]
pub struct Comparison<'a> {
    pub template: &'a Template,
    /// This is the time limit if Beam has failed.
    pub own_ms: f64,
    pub has_failed: bool,
    /// There is no time if Virtuoso has failed.
    pub virtuoso_ms: Option<f64>,
    /// The answers of Beam and of Virtuoso have so many rows, if neither has failed.
    pub rows: Option<[usize; 2]>,
    pub is_equal: bool,
}

/// Adds all figures of a cluster. Their names begin with `case`.
pub fn add(case: &str, queries: &[Comparison], figures: &mut Figures) {
    for query in queries {
        add_time(format!("{case}: {}", query.template.name), query, figures);
    }
    for group in queries.chunk_by(|a, b| a.template.group == b.template.group) {
        add_mean(format!("{case}: geometric mean, {}", group[0].template.group), group, figures);
    }
    add_mean(format!("{case}: geometric mean"), queries, figures);
    let slow: Vec<_> = queries.iter().filter(|query| is_slow(query)).collect();
    figures.add(format!("{case}: above {RATIO_MAX}"), slow.len() as f64, "queries");
    for query in slow {
        add_time(format!("{case}: {} is above {RATIO_MAX}", query.template.name), query, figures);
    }
    add_answers(case, queries, figures);
}

fn add_time(name: String, query: &Comparison, figures: &mut Figures) {
    figures.add_compared(name, query.own_ms, "ms", query.virtuoso_ms.map(|ms| (VIRTUOSO, ms)), None);
}

fn add_mean(name: String, queries: &[Comparison], figures: &mut Figures) {
    let pairs = queries.iter().filter_map(|query| Some((query.own_ms, query.virtuoso_ms?)));
    let (own, virtuoso): (Vec<_>, Vec<_>) = pairs.unzip();
    if !own.is_empty() {
        figures.add_beside(name, geometric_mean(&own), "ms", (VIRTUOSO, geometric_mean(&virtuoso)));
    }
}

fn is_slow(query: &Comparison) -> bool {
    query.own_ms >= NEGLIGIBLE_MS && query.virtuoso_ms.is_some_and(|ms| query.own_ms > RATIO_MAX * ms)
}

fn add_answers(case: &str, queries: &[Comparison], figures: &mut Figures) {
    let equal = queries.iter().filter(|query| query.is_equal).count();
    figures.add_beside(format!("{case}: equal answers"), equal as f64, "queries", ("all", queries.len() as f64));
    let empty = queries.iter().filter(|query| query.rows == Some([0, 0])).count();
    figures.add(format!("{case}: equal answers without rows"), empty as f64, "queries");
    for query in queries.iter().filter(|query| !query.is_equal) {
        let name = format!("{case}: {}", query.template.name);
        if let Some([own, virtuoso]) = query.rows {
            figures.add_beside(format!("{name} differs"), own as f64, "rows", (VIRTUOSO, virtuoso as f64));
        }
        if query.has_failed {
            figures.add(format!("{name} fails in Beam"), 1.0, "queries");
        }
        if query.virtuoso_ms.is_none() {
            figures.add(format!("{name} fails in Virtuoso"), 1.0, "queries");
        }
    }
}
