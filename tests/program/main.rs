//! The tests that run the program `beam`, or its nodes in this process.

mod backup;
mod cli;
mod contain;
mod exact;
mod http;
mod queries;
