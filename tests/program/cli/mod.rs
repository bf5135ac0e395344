//! Commands that meet real clusters, signals, sockets and terminals. Tests that only run commands
//! and check their output are scripts in `tests/scripts/commands/`.

mod databases;
mod datacenters;
mod demo;
mod dev;
mod files;
mod growing;
mod machines;
mod parquet;
mod queries;
mod remote;
mod renewal;
mod repairs;
mod serve;
mod stop_order;
