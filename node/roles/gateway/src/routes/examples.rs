//! A request for each row, so that one test covers all of them.
//!
//! They expect a database `shop`, with a fact in `<urn:g>`, the prefix `ex` and a text index of
//! `ex:p`. In their URLs, `{version}` stands for the version before its last change,
//! `{transaction}` for the last segment of the URL of an open transaction, and `unknown` for what
//! does not exist.

use super::table::ROUTES;
use super::{About, Handler, Mount, Route};

pub use super::Effect;

/// What a row says of itself.
#[derive(Clone, Debug)]
pub struct Example {
    /// The first method of its row.
    pub method: &'static str,
    /// The path and the query string.
    pub url: String,
    /// Empty without a body.
    pub media_type: &'static str,
    /// The body.
    pub body: &'static str,
    /// What it does to the database.
    pub effect: Effect,
    /// The name of the right that it needs.
    pub right: Option<String>,
    /// Whether anonymous callers may send it.
    pub is_public: bool,
    /// Whether it counts among the requests that a token runs at once.
    pub is_counted: bool,
    /// Whether its URL names the database `shop`.
    pub names_database: bool,
}

/// Returns the examples of all rows that need a caller.
pub fn all() -> Vec<Example> {
    ROUTES
        .iter()
        .filter(|route| matches!(route.handler, Handler::Caller(_)))
        .map(example_of)
        .collect()
}

fn example_of(route: &Route) -> Example {
    let mount = match route.mount {
        Mount::Database if route.about == About::Cluster => "",
        Mount::Root => "",
        Mount::Dataset | Mount::Database => "/db/shop",
        Mount::Administration => "/db/$",
        Mount::Repository => "/repositories/shop",
        Mount::GraphDb => "/rest/repositories/shop",
    };
    let [rest, media_type, body] = route.example;
    let url = [mount, route.path.trim_end_matches('*'), rest].concat();
    Example {
        method: route
            .methods
            .split(", ")
            .next()
            .filter(|method| !method.is_empty())
            .unwrap_or("GET"),
        names_database: url.contains("/shop"),
        url,
        media_type,
        body,
        effect: route.effect,
        right: route.right.map(|right| format!("{right:?}")),
        is_public: route.is_public,
        is_counted: route.is_counted,
    }
}
