//! The program as users run it: a real cluster on this machine, SIGKILL, and invalid input. Every
//! failure names the cause, the place and what to do, and has its exit code.

mod databases;
mod datacenters;
mod defaults;
mod demo;
mod dev;
mod files;
mod growing;
mod history;
mod iris;
mod machines;
mod parquet;
mod published;
mod queries;
mod remote;
mod renewal;
mod repairs;
mod reports;
mod serve;
mod shapes;
mod turns;
