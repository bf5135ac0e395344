//! The HTTP gateway: SPARQL 1.1 Protocol, Graph Store Protocol, the web page and metrics. It is a
//! client of the SDK.
//!
//! The way in is [`gateway::start`]. A request passes [`server`] (connections), and finds its row
//! among the [`routes`]. The [`pipeline`] admits it by [`site`] (Host, Origin, CORS) and [`access`]
//! (token, role, limits). Its handler is one of the [`protocols`], [`mcp`], [`page`] or
//! [`monitor`], and reads or writes through the pipeline. [`health`] and [`drain`] serve load
//! balancers.
//!
//! What it promises:
//! - a result is of one version, which it names. One that is not complete never ends like one that
//!   is;
//! - a write with an idempotency key is applied once, and one with a precondition only if that
//!   holds at its commit;
//! - a token reaches only its databases, and cannot tell whether others exist or have had their
//!   names;
//! - one token and one database each get only a [`quota`] of what is scarce;
//! - a request ends within two seconds when its caller loses its rights, and no commit begins after
//!   that;
//! - memory does not grow with a result or an upload, but one statement or JSON-LD document is
//!   parsed whole (up to 256 MiB);
//! - a request whose client has left is dropped, which cancels its calls to the cluster;
//! - it listens beyond loopback only with tokens, and with TLS or a proxy;
//! - pages of other sites can use it only as anonymous callers, who read the present.
//!
//! What it never does: it keeps no data of its own, and it does not change the text of a query,
//! apart from declaring the prefixes that RDF4J takes for granted. Api nodes enforce the rights on
//! graphs.

pub mod access;
pub mod drain;
pub mod gateway;
mod health;
mod http;
mod label_properties;
pub mod login;
pub mod mcp;
mod memory;
mod monitor;
pub mod page;
mod pipeline;
mod protocols;
mod quota;
mod rights;
pub mod routes;
pub mod scrape;
pub mod server;
pub mod settings;
pub mod site;
pub mod tls;
pub mod tokens;
