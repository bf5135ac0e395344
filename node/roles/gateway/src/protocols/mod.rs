//! The protocols. They translate requests for the [pipeline](crate::pipeline), and its results into
//! their responses.

pub mod bindings;
pub mod changes;
pub mod configuration;
pub mod description;
pub mod fuseki;
pub mod patch;
pub mod rdf4j;
pub mod shacl;
pub mod sparql;
pub mod store;
pub mod tags;
