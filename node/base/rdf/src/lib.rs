//! RDF and SPARQL result formats: reading files, writing results.
//!
//! The way in is [`read::open`], which reads facts from N-Triples, N-Quads, Turtle, TriG, RDF/XML,
//! JSON-LD and binary RDF, plain, compressed or in zip archives, as a stream. [`batch`] splits the
//! stream into transactions, on all cores. [`mod@write`] writes rows and triples in the SPARQL
//! result formats, [`quads`] facts of any graph, and [`readable`] terms for people. [`prefixes`]
//! has common prefixes, [`mod@format`] the names of formats, and [`convert`] converts between the
//! parsers' terms and Beam's. [`solutions`] reads the results of other servers, [`star`] converts
//! RDF-star, and [`isomorphism`] compares facts without the labels of their blank nodes.
//!
//! An error in a file is reported with file, line and column. It ends the stream, and nothing of
//! its batch is sent, unless the caller asks to skip what is invalid. Blank nodes get new labels,
//! so that `_:b` of two files stays distinct. The same file gives the same facts in the same order:
//! nothing here uses a clock, random numbers or the network.

pub mod batch;
mod binary;
pub mod convert;
pub mod format;
pub mod history;
pub mod isomorphism;
pub mod label;
pub mod prefixes;
pub mod quads;
pub mod read;
pub mod readable;
mod repair;
pub mod solutions;
pub mod star;
pub mod tdb2;
mod thrift;
pub mod write;
