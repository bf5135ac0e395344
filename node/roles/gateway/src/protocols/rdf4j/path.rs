//! The URLs of the protocol.

use crate::pipeline::exchange::Exchange;
use beam_wire::DatabaseName;
use std::borrow::Cow;

/// What the paths of all repositories begin with.
const REPOSITORIES: &str = "/repositories/";

/// A path without the key of a transaction, for records. A path that is mistyped before the key
/// loses it, too.
pub fn without_secret(path: &str) -> Cow<'_, str> {
    match path.rsplit_once("/transactions/") {
        Some((before, _)) if path.contains(REPOSITORIES) => {
            format!("{before}/transactions/…").into()
        }
        _ => path.into(),
    }
}

/// Whether a request names its graph as the Graph Store Protocol does, and not by `context`.
pub(super) fn is_graph_store(exchange: &Exchange<'_>) -> bool {
    exchange.path().starts_with("/rdf-graphs/")
}

/// The public URL of a repository.
pub(super) fn repository_url(exchange: &Exchange<'_>, name: &DatabaseName) -> String {
    let base = exchange.base.trim_end_matches('/');
    // Below a repository, the base is that of its database.
    let own = format!("/db/{}", exchange.database);
    let root = base.strip_suffix(&own).filter(|_| exchange.prefix_bytes > 0).unwrap_or(base);
    format!("{root}{REPOSITORIES}{name}")
}
