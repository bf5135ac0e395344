//! The options that several commands have, and how their values are read.

pub mod audit;
pub mod bindings;
pub mod confirm;
pub mod consent;
pub mod database;
pub mod duration;
pub mod from_backup;
pub mod iri;
pub mod json;
pub mod literals;
pub mod odd_terms;
pub mod past;
pub mod reading;
pub mod report;
pub mod sparql;
