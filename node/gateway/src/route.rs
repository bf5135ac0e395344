//! Which database and which handler a request is for.
//!
//! The routes for data exist twice: at the root for the database `default`, and below `/db/NAME` for any database. There they have
//! Fuseki's endpoints beside them, and `/db/$` has Fuseki's administration. So `/db` is the base URL of a Fuseki.

use super::body::{self, Request};
use super::{page, rdf4j};
use beam_wire::DatabaseName;
use beam_wire::database::DatabaseNameError;
use percent_encoding::percent_decode_str;

/// What the paths of all databases begin with.
const DATABASES: &str = "/db/";

/// What a request's URL names.
pub struct Address {
    pub route: Route,
    /// None outside of `/db/NAME` and `/repositories/NAME`.
    pub database: Option<Result<DatabaseName, DatabaseNameError>>,
    /// The length of `/db/NAME`, `/db/$` or `/repositories/NAME` in the path, or zero.
    pub prefix_bytes: usize,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Route {
    Sparql(SparqlEndpoint),
    Store(StoreEndpoint),
    Rdf4j(rdf4j::Endpoint),
    Shacl,
    Outcome,
    Changes,
    Mcp,
    /// Where a client of MCP learns how to sign in.
    ResourceMetadata,
    Login,
    Api,
    /// Fuseki's list of datasets, and their creation and deletion.
    Datasets,
    Ping,
    Metrics,
    Health,
    WriteHealth,
    Liveness,
    Page,
}

/// An endpoint of the SPARQL Protocol.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SparqlEndpoint {
    /// `/sparql` takes queries and updates.
    Sparql,
    /// So does `/db/NAME` itself.
    Dataset,
    Query,
    Update,
}

/// An endpoint of the Graph Store Protocol. Those of Fuseki stand for the whole database if the request names no graph.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum StoreEndpoint {
    Store,
    /// `/db/NAME/data`, and `/db/NAME` itself.
    Data,
    /// It only reads.
    Get,
    /// It only adds.
    Upload,
    /// `/db/NAME/patch`, which only takes RDF Patch.
    Patch,
}

impl Address {
    pub fn of(request: &Request) -> Address {
        let path = request.uri().path();
        if let Some(address) = rdf4j::address(path) {
            return address;
        }
        let Some(below) = path.strip_prefix(DATABASES).filter(|below| !below.is_empty()) else {
            return Address { route: Route::at_root(path), database: None, prefix_bytes: 0 };
        };

        let segment = below.split('/').next().unwrap_or_default();
        let prefix_bytes = DATABASES.len() + segment.len();
        let rest = path[prefix_bytes..].trim_end_matches('/');
        let (route, database) = match &*percent_decode_str(segment).decode_utf8_lossy() {
            "$" if rest == "/ping" => (Route::Ping, None),
            "$" => (Route::Datasets, None),
            name => (Route::in_database(rest, request), Some(name.parse())),
        };
        Address { route, database, prefix_bytes }
    }
}

impl Route {
    fn at_root(path: &str) -> Route {
        match path.trim_end_matches('/') {
            "/metrics" => Route::Metrics,
            "/health" => Route::Health,
            "/health/write" => Route::WriteHealth,
            "/health/live" => Route::Liveness,
            path if path.starts_with(super::mcp::sign_in::METADATA) => Route::ResourceMetadata,
            path => Route::of_data(path),
        }
    }

    fn in_database(path: &str, request: &Request) -> Route {
        match path {
            "" if is_sparql(request) => Route::Sparql(SparqlEndpoint::Dataset),
            "/query" => Route::Sparql(SparqlEndpoint::Query),
            "/update" => Route::Sparql(SparqlEndpoint::Update),
            "" | "/data" => Route::Store(StoreEndpoint::Data),
            "/get" => Route::Store(StoreEndpoint::Get),
            "/patch" => Route::Store(StoreEndpoint::Patch),
            "/upload" => Route::Store(StoreEndpoint::Upload),
            path => Route::of_data(path),
        }
    }

    fn of_data(path: &str) -> Route {
        match path {
            "/sparql" => Route::Sparql(SparqlEndpoint::Sparql),
            "/shacl" => Route::Shacl,
            "/outcome" => Route::Outcome,
            "/changes" => Route::Changes,
            "/mcp" => Route::Mcp,
            "/api/login" => Route::Login,
            path if path == "/store" || path.starts_with("/store/") => Route::Store(StoreEndpoint::Store),
            path if path.starts_with("/api/") => Route::Api,
            _ => Route::Page,
        }
    }

    /// Its name in metrics and traces, which is the same for all databases.
    pub fn name(self) -> &'static str {
        match self {
            Route::Sparql(_) => "/sparql",
            Route::Store(_) => "/store",
            Route::Rdf4j(_) => rdf4j::ROUTE,
            Route::Shacl => "/shacl",
            Route::Outcome => "/outcome",
            Route::Changes => "/changes",
            Route::Mcp | Route::ResourceMetadata => "/mcp",
            Route::Login | Route::Api => "/api",
            Route::Datasets | Route::Ping => "/db/$",
            Route::Metrics => "/metrics",
            Route::Health => "/health",
            Route::WriteHealth => "/health/write",
            Route::Liveness => "/health/live",
            Route::Page => "/",
        }
    }

    /// Whether anonymous callers may use a path of this route, within their rights.
    pub fn is_public(self, path: &str) -> bool {
        match self {
            Route::Sparql(_) | Route::Store(_) | Route::Mcp | Route::Datasets => true,
            Route::Rdf4j(endpoint) => endpoint.is_public(),
            Route::Api => page::is_public(path),
            _ => false,
        }
    }

    /// Whether a path of this route is about one database, and not about the caller or the cluster.
    pub fn is_for_database(self, path: &str) -> bool {
        match self {
            Route::Sparql(_) | Route::Store(_) | Route::Mcp | Route::Shacl | Route::Changes | Route::Outcome => true,
            Route::Api => !page::is_for_cluster(path),
            _ => false,
        }
    }
}

/// Whether a request to `/db/NAME` itself is a query or an update. As in Fuseki, all others are for the graph store.
fn is_sparql(request: &Request) -> bool {
    let parameters = url::form_urlencoded::parse(request.uri().query().unwrap_or_default().as_bytes());
    let has = |names: [&str; 2]| parameters.into_iter().any(|(name, _)| names.contains(&&*name));
    match body::media_type(request.headers()).as_ref().map(mime::Mime::essence_str) {
        _ if has(["query", "update"]) => true,
        Some("application/sparql-query" | "application/sparql-update") => true,
        Some("application/x-www-form-urlencoded") => !has(["graph", "default"]),
        _ => false,
    }
}
