//! The gateway as users meet it: real processes, real sockets, and the clients that are installed.

#![allow(clippy::disallowed_methods, reason = "these tests run processes, in real time")]

mod access;
mod administration;
mod answers;
mod audit;
mod bindings;
mod callers;
mod changes;
mod cluster;
mod databases;
mod endpoints;
mod external;
mod federation;
mod history;
mod manual;
mod mcp;
mod nodes;
mod notices;
mod other_store;
mod page;
mod patch;
mod peers;
mod protocol;
mod providers;
mod proxies;
mod public;
mod published;
mod rdf4j;
mod routes;
mod settings;
mod shapes;
mod shares;
mod space;
mod store;
mod teams;
mod telemetry;
mod w3c;
mod writes;
