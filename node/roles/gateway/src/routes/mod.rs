//! What a route is. Each is a row of one [`table`], and [`crate::pipeline::admit`] does all that a
//! row says before its handler runs.
//!
//! The routes for data exist twice: at the root for the database `default`, and below `/db/NAME`
//! for any database. There they have Fuseki's endpoints beside them, and `/db/$` has Fuseki's
//! administration. So `/db` is the base URL of a Fuseki.

mod address;
pub mod examples;
pub(crate) mod parameters;
mod table;

pub(crate) use address::Address;

use crate::gateway::Gateway;
use crate::http::body::{Incoming, Response};
use crate::http::problem::Problem;
use crate::pipeline::exchange::Exchange;
use crate::quota::Work;
use crate::rights::Right;
use beam_engine::Peer;
use futures::future::BoxFuture;
use hyper::Method;
use hyper::http::request::Parts;
use parameters::{Names, Unknown};

/// One row.
#[derive(Clone, Copy)]
pub(crate) struct Route {
    pub family: &'static Family,
    mount: Mount,
    /// The path below the mount. A `*` at its end stands for any rest.
    path: &'static str,
    /// As in the header `Allow`; empty for any method.
    methods: &'static str,
    /// Tells rows with the same path and method apart.
    when: Option<fn(&Parts) -> bool>,
    pub handler: Handler,
    pub effect: Effect,
    pub about: About,
    /// The parameters that it knows.
    pub parameters: &'static [Names],
    pub unknown: Unknown,
    /// Anonymous callers may use it, within their rights.
    pub is_public: bool,
    pub right: Option<Right>,
    /// A request of this route holds a place for this work until it responds.
    pub work: Option<Work>,
    /// A request of this route counts among those that a caller runs at once.
    pub is_counted: bool,
    /// The rest of the URL, the media type and the body of a request that it serves.
    example: [&'static str; 3],
}

/// What the routes of one protocol have in common.
pub(crate) struct Family {
    /// The name in metrics and traces, which is the same for all databases.
    pub name: &'static str,
    pub is_traced: bool,
    pub errors: Errors,
}

/// The form of errors.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Errors {
    /// Problem documents. A violation of the shapes is a report in RDF, if the request accepts
    /// that.
    ProblemsOrReports,
    Problems,
    /// Plain text, unless the request accepts problem documents.
    Rdf4j,
    /// The refusal of an unknown caller says where to sign in.
    Mcp,
}

/// What the path of a route begins with.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Mount {
    Root,
    /// `/db/NAME`.
    Dataset,
    /// Both of those.
    Database,
    /// `/db/$`.
    Administration,
    /// `/repositories/NAME`.
    Repository,
    /// `/rest/repositories/NAME`.
    GraphDb,
}

pub(crate) type Answering<'a> = BoxFuture<'a, Result<Response, Problem>>;

/// What answers a request, and which checks come before that.
#[derive(Clone, Copy)]
pub(crate) enum Handler {
    /// No checks come first: load balancers send no Host, or one of their own.
    Probe(for<'a> fn(&'a Gateway, &'a Parts) -> Answering<'a>),
    /// The check of Host comes first. Other sites may link to the page, which has no data.
    File(fn(&Gateway, &Parts) -> Result<Response, Problem>),
    /// The checks of Host and Origin come first. The handler gets the URL of the gateway.
    SignIn(for<'a> fn(&'a Gateway, &'a Parts, Incoming, &'a str) -> Answering<'a>),
    /// All of them, with those of the caller.
    Caller(ForCaller),
}

type ForCaller = for<'a, 'g> fn(&'a mut Exchange<'g>, Incoming) -> Answering<'a>;

/// What a route does to the database, and so what `If-Match`, `Idempotency-Key` and
/// `Prefer: archived` mean to it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Effect {
    /// The route reads a version, and honours preconditions. The other two headers ask nothing of a
    /// read.
    Reads,
    /// The route changes nothing and has no ETag, so it refuses `If-Match`.
    Reports,
    /// The route honours all three headers, or refuses those that its kind of change cannot honour.
    Writes,
    /// The route honours `Prefer: archived`, and refuses preconditions and keys.
    WritesPlainly,
    /// The route changes something that has no version, such as an open transaction. It refuses
    /// preconditions and keys.
    Steps,
    /// The same for a step that writes. If it fails, its transaction is rolled back.
    WritesInTransaction,
}

/// What a request is about.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum About {
    /// The database that the URL names, or else `default`. The calls of its handler show whether
    /// that exists.
    Database,
    /// The same, but its handler reads no data.
    UnreadDatabase,
    /// The caller or the cluster. It needs no right to `default`.
    Cluster,
    /// A database that a parameter or a form names with `dbName`.
    NewDatabase,
}

impl Route {
    /// A route that needs a token, and is about a database.
    const fn new(
        family: &'static Family,
        mount: Mount,
        (methods, path): (&'static str, &'static str),
        effect: Effect,
        serve: ForCaller,
    ) -> Route {
        let unknown = match effect {
            Effect::Writes | Effect::WritesPlainly | Effect::WritesInTransaction => {
                Unknown::Refused
            }
            Effect::Reads | Effect::Reports | Effect::Steps => Unknown::IgnoredIfHarmless,
        };
        let parameters: &[Names] = match effect {
            Effect::Reads => &[parameters::VERSION, parameters::FORMAT],
            _ => &[],
        };
        Route {
            mount,
            methods,
            effect,
            parameters,
            unknown,
            ..Route::open(family, path, Handler::Caller(serve))
        }
    }

    /// A route at the root that needs no caller.
    const fn open(family: &'static Family, path: &'static str, handler: Handler) -> Route {
        Route {
            family,
            mount: Mount::Root,
            path,
            methods: "",
            when: None,
            handler,
            effect: Effect::Reports,
            about: About::Database,
            parameters: &[],
            unknown: Unknown::IgnoredIfHarmless,
            is_public: false,
            right: None,
            work: None,
            is_counted: true,
            example: [""; 3],
        }
    }

    const fn at(self, mount: Mount) -> Route {
        Route { mount, ..self }
    }

    const fn when(self, holds: fn(&Parts) -> bool) -> Route {
        Route { when: Some(holds), ..self }
    }

    const fn about(self, about: About) -> Route {
        Route { about, ..self }
    }

    const fn knows(self, parameters: &'static [Names]) -> Route {
        Route { parameters, ..self }
    }

    /// For a route that changes nothing, and whose clients add no parameters of their own.
    const fn knows_only(self, parameters: &'static [Names]) -> Route {
        Route { parameters, unknown: Unknown::Refused, ..self }
    }

    /// For queries and updates. The check is repeated when the body has shown which one it is.
    const fn takes_sparql(self) -> Route {
        Route {
            parameters: parameters::QUERY_OR_UPDATE,
            unknown: Unknown::IgnoredIfHarmless,
            ..self
        }
    }

    const fn public(self) -> Route {
        Route { is_public: true, ..self }
    }

    const fn needs(self, right: Right) -> Route {
        Route { right: Some(right), ..self }
    }

    const fn takes(self, work: Work) -> Route {
        Route { work: Some(work), ..self }
    }

    /// For feeds, which have places of their own, and for what a busy caller needs to see and to
    /// cancel its requests.
    const fn uncounted(self) -> Route {
        Route { is_counted: false, ..self }
    }

    /// `rest` replaces the `*` of the path, or follows the path.
    const fn example(self, rest: &'static str, [media_type, body]: [&'static str; 2]) -> Route {
        Route { example: [rest, media_type, body], ..self }
    }

    /// Returns the path of the route below the database, with a `*` for the part that varies.
    pub fn pattern(&self) -> &'static str {
        self.path
    }

    /// The store whose URL it has. `/sparql` and `/shacl` are Fuseki's only below `/db/NAME`.
    pub fn peer(&self, names_database: bool) -> Option<Peer> {
        match self.mount {
            Mount::Dataset => Some(Peer::Fuseki),
            Mount::Database if names_database && matches!(self.path, "/sparql" | "/shacl") => {
                Some(Peer::Fuseki)
            }
            Mount::Repository => Some(Peer::Rdf4j),
            _ => None,
        }
    }

    fn has_path(&self, path: &str) -> bool {
        match self.path.strip_suffix('*') {
            Some(beginning) => path.starts_with(beginning),
            None => path.trim_end_matches('/') == self.path,
        }
    }

    fn has_method(&self, method: &Method) -> bool {
        self.methods.is_empty() || self.methods.split(", ").any(|name| name == method)
    }
}
