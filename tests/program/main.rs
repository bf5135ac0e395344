//! The tests that run the program `beam`, or its nodes in this process.
//!
//! A test that only sends and expects is a text file in `tests/scripts/`, which [`scripts`] runs.
//! The tests in Rust start their nodes through one of two facades: [`processes`] for the program as
//! users run it, and [`in_process`] for many queries on a cluster with tiny sizes.

#![allow(clippy::disallowed_methods, reason = "these tests run processes, in real time")]

mod in_process;
mod inputs;
mod processes;

mod backup;
mod cli;
mod contain;
mod exact;
mod http;
mod queries;
mod scripts;
