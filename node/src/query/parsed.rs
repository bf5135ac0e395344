//! Keeps the algebra of short texts that come again: the pieces of a query, and the queries of applications. Plans and results are not kept.

use super::{Query, QueryError, parse, written};
use beam_wire::message::scope::Dataset;
use quick_cache::sync::Cache;
use std::sync::{Arc, LazyLock};

/// With prefixes, the algebra can grow with the square of its text.
const TEXT_BYTES_MAX: usize = 2048;
const TEXTS_MAX: usize = 128;

/// Shorter queries are mostly look-ups that differ each time.
const QUERY_BYTES_MIN: usize = 256;

/// By text and base IRI.
type Parsed = LazyLock<Cache<(String, Option<String>), Arc<Query>>>;

static QUERIES: Parsed = LazyLock::new(|| Cache::new(TEXTS_MAX));
static PIECES: Parsed = LazyLock::new(|| Cache::new(TEXTS_MAX));

/// As [`parse_query`](super::parse_query), with the dataset of the request, if it has one.
pub fn parse_cached(sparql: &str, base: Option<&str>, dataset: Option<&Dataset>) -> Result<Arc<Query>, QueryError> {
    let mut query = match sparql.len() {
        ..QUERY_BYTES_MIN => Arc::new(written::parse_query(sparql, base)?),
        _ => cached(&QUERIES, sparql, base, written::parse_query)?,
    };
    if let Some(dataset) = dataset {
        Arc::make_mut(&mut query).set_dataset(dataset)?;
    }
    Ok(query)
}

/// Parses the text of a piece.
pub fn parse_piece(sparql: &str) -> Result<Arc<Query>, QueryError> {
    cached(&PIECES, sparql, None, parse::parse_query)
}

fn cached(
    cache: &Parsed,
    sparql: &str,
    base: Option<&str>,
    parse: fn(&str, Option<&str>) -> Result<Query, QueryError>,
) -> Result<Arc<Query>, QueryError> {
    let parse = || parse(sparql, base).map(Arc::new);
    if sparql.len() + base.map_or(0, str::len) > TEXT_BYTES_MAX {
        return parse();
    }
    cache.get_or_insert_with(&(sparql.into(), base.map(Into::into)), parse)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_base_and_the_dataset_of_one_request_do_not_reach_another() {
        let text = format!("{:QUERY_BYTES_MIN$}", "ASK { <s> ?p ?o }");
        let dataset = Dataset { default: vec!["urn:g".into()], named: Vec::new() };
        for base in ["http://a/", "http://b/", "http://a/"].map(Some) {
            let plain = written::parse_query(&text, base).unwrap();
            assert_ne!(*parse_cached(&text, base, Some(&dataset)).unwrap(), plain);
            assert_eq!(*parse_cached(&text, base, None).unwrap(), plain);
        }
    }
}
