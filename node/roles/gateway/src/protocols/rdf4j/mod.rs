//! The RDF4J protocol, which the clients of RDF4J and GraphDB speak. A repository is a database.
//!
//! [`path`] makes its URLs. [`repositories`] lists, creates and drops databases, by a [`config`].
//! [`operation`] has queries and updates, [`statements`] reads and writes facts by a [`selection`]
//! or from a body with [`facts`], [`namespaces`] has the prefixes, and [`transaction`] runs the
//! same requests as the steps of an open transaction. [`graphdb`] has the routes that only GraphDB
//! has.
//!
//! The protocol differs from the other routes as its clients expect:
//! - the default graph of a query is the union of all graphs, and a delete that names no graph
//!   deletes from all graphs;
//! - `infer=true` is sent with every request, so it means "as the database is set";
//! - a text has RDF4J's [dialect](beam_engine::Peer::Rdf4j), and a few prefixes need no
//!   declaration;
//! - errors are plain text, unless the request accepts problem documents.
//!
//! The gateway keeps no state of a transaction. Its URL has the key, which is a secret: no record,
//! trace or log has it.

mod config;
mod facts;
pub mod graphdb;
pub mod namespaces;
pub mod operation;
mod own_prefixes;
mod path;
pub mod repositories;
pub mod selection;
pub mod statements;
pub mod transaction;
mod window;

pub use operation::base_iri;
pub use own_prefixes::OwnPrefixes;
pub use path::without_secret;
pub use transaction::WriteStep;
pub use window::Window;

use crate::http::body::{Incoming, Response, whole};
use crate::http::problem::Problem;
use crate::pipeline::exchange::Exchange;
use crate::routes::Errors;

/// The version of the protocol that has PREPARE and the settings of transactions.
const PROTOCOL_VERSION: &str = "12";

pub async fn protocol() -> Result<Response, Problem> {
    Ok(text(PROTOCOL_VERSION.to_owned()))
}

pub fn unknown() -> Problem {
    Problem::not_found(
        "a repository has only statements, size, contexts, namespaces, rdf-graphs, config, health \
         and transactions",
    )
}

/// A DELETE that ignored the parameters or the facts in its body would remove everything.
async fn check_no_body(exchange: &Exchange<'_>, body: Incoming) -> Result<(), Problem> {
    if exchange.has_content(body).await? {
        return Err(Problem::invalid(
            "a DELETE takes no body: put `subj`, `pred`, `obj` and `context` into the URL, or \
             delete facts in a transaction. Nothing was changed",
        ));
    }
    Ok(())
}

/// Whether a request is one of this protocol.
pub fn serves(exchange: &Exchange<'_>) -> bool {
    exchange.route.family.errors == Errors::Rdf4j
}

/// One value as a response. It has no line break, which Java's client would take for a part of the
/// value.
fn text(value: String) -> Response {
    whole("text/plain; charset=utf-8", value)
}
