//! Keeps the algebra of short texts that come again: plan fragments, and the queries of
//! applications. Plans and results are not kept.

use super::{Query, Text};
use crate::QueryError;
use crate::limits::Limits;
use beam_wire::env::Env;
use quick_cache::sync::Cache;
use std::sync::{Arc, LazyLock};

/// A cache holds at most 128 texts of 2 KiB, with 128 KiB of algebra each: 16 MiB.
const TEXT_BYTES_MAX: usize = 2048;
const ALGEBRA_BYTES_MAX: usize = 128 << 10;
const TEXTS_MAX: usize = 128;

/// Shorter queries are mostly look-ups that differ each time.
const QUERY_BYTES_MIN: usize = 256;

/// Queries by their text and base IRI. Fragments have a cache of their own.
type Parsed = LazyLock<Cache<(String, Option<String>), Arc<Query>>>;

static QUERIES: Parsed = LazyLock::new(|| Cache::new(TEXTS_MAX));
static FRAGMENTS: Parsed = LazyLock::new(|| Cache::new(TEXTS_MAX));

impl Text<'_> {
    /// As [`Text::query`], unless the same text has been parsed lately.
    pub async fn cached_query(self, limits: &Limits, env: &Env) -> Result<Arc<Query>, QueryError> {
        self.cached((self.sparql.len() >= QUERY_BYTES_MIN).then_some(&QUERIES), limits, env).await
    }

    /// Parses the text of a plan fragment.
    pub(crate) async fn fragment(
        self,
        limits: &Limits,
        env: &Env,
    ) -> Result<Arc<Query>, QueryError> {
        self.cached(Some(&FRAGMENTS), limits, env).await
    }

    async fn cached(
        self,
        cache: Option<&Parsed>,
        limits: &Limits,
        env: &Env,
    ) -> Result<Arc<Query>, QueryError> {
        let is_short = self.sparql.len() + self.base.map_or(0, str::len) <= TEXT_BYTES_MAX;
        let Some(cache) =
            cache.filter(|_| is_short && self.dataset.is_none() && self.bindings.is_empty())
        else {
            return self.query(limits, env).await.map(Arc::new);
        };
        let key = (self.sparql.into(), self.base.map(Into::into));
        if let Some(query) = cache.get(&key) {
            return Ok(query);
        }
        let mut query = self.query(limits, env).await?;
        if query.footprint.bytes > ALGEBRA_BYTES_MAX {
            return Ok(Arc::new(query));
        }
        query.footprint.held = None;
        let query = Arc::new(query);
        cache.insert(key, query.clone());
        Ok(query)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::{env, parse_query, run};
    use beam_wire::message::scope::Dataset;

    #[test]
    fn the_base_and_the_dataset_of_one_request_do_not_reach_another() {
        let sparql = &format!("{:QUERY_BYTES_MIN$}", "ASK { <s> ?p ?o }");
        let dataset = Dataset { default: vec!["urn:g".into()], named: Vec::new() };
        for base in ["http://a/", "http://b/", "http://a/"].map(Some) {
            let plain = parse_query(sparql, base).unwrap().algebra;
            let cached = |dataset| {
                run(Text { base, dataset, ..Text::new(sparql) }
                    .cached_query(&Limits::default(), &env()))
                .unwrap()
            };
            assert_ne!(cached(Some(&dataset)).algebra, plain);
            assert_eq!(cached(None).algebra, plain);
        }
    }
}
