//! The HTTP gateway: SPARQL 1.1 Protocol, Graph Store Protocol, the web page and metrics. It is a client of the SDK.
//!
//! The way in is [`gateway::start`]. A request passes [`server`] (connections), [`site`] (Host, Origin, CORS), [`access`] (token, role,
//! limits), and then the handler of its [`route`]: [`sparql`], [`store`], [`rdf4j`], [`changes`], [`mcp`], [`datasets`], [`page`] or [`monitor`].
//! Writes are committed by [`mod@write`]. Results leave through
//! [`results`] and [`deliver`], errors as a [`problem`]. [`health`] and [`drain`] serve load balancers.
//!
//! What it promises:
//! - a result is of one version, which it names. One that is not complete never ends like one that is;
//! - a write with an idempotency key is applied once, and one with a precondition only if that holds at its commit;
//! - a token reaches only its databases, and cannot tell whether others exist or have had their names ([`creation`]);
//! - one token gets only a [`share`] of what is scarce;
//! - memory does not grow with a result or an upload, but one statement or JSON-LD document is parsed whole (up to 256 MiB);
//! - a request whose client has left is dropped, which cancels its calls to the cluster;
//! - it listens beyond loopback only with tokens, and with TLS or a proxy;
//! - pages of other sites can use it only as anonymous callers, who read the present.
//!
//! What it never does: it keeps no data of its own, and it does not change the text of a query, apart from declaring the prefixes that
//! [`rdf4j`] takes for granted. Api nodes enforce the rights on graphs.

pub mod access;
mod archived;
mod audit;
mod bindings;
mod body;
mod changes;
mod connection;
mod creation;
mod datasets;
mod deliver;
mod description;
pub mod drain;
mod encoding;
mod exchange;
pub mod gateway;
mod health;
mod key;
mod known;
mod label_properties;
pub mod login;
pub mod mcp;
mod memory;
mod monitor;
mod negotiate;
pub mod page;
mod parameters;
mod patch;
mod precondition;
mod problem;
mod rdf4j;
mod results;
mod rights;
mod route;
pub mod scrape;
pub mod server;
mod shacl;
mod share;
pub mod site;
mod sparql;
mod store;
mod tag;
pub mod tls;
pub mod tokens;
mod upload;
mod version;
mod write;
