//! The Model Context Protocol (MCP): tools with which an assistant explores a database, and changes
//! it where that is allowed.
//!
//! A request is one JSON-RPC message, and its response is plain JSON. [`serve`] reads it,
//! [`message`] checks it, and [`tools`] runs it. The tools [`schema`], [`search`], [`describe`] and
//! [`query`] ask through a [`reader`], and write an [`output`]. [`update`] commits. [`sign_in`]
//! tells a client where it gets a token.
//!
//! What it promises:
//! - every tool is made of ordinary queries with the caller's rights and limits, and one call reads
//!   one version;
//! - an argument never becomes a part of a SPARQL text, unless it is that text;
//! - a result has at most 200 rows and 32 KiB, and says so if there is more. A result with an error
//!   has no rows.
//!
//! What it never does: it keeps no session, sends no events, and calls no other server.

mod describe;
mod labels;
mod local_names;
mod message;
mod output;
mod query;
mod reader;
mod schema;
mod search;
mod serve;
pub(crate) mod sign_in;
mod tools;
mod update;

pub use serve::Mcp;
pub(crate) use serve::serve;
