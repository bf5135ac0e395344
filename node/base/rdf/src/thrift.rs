//! RDF Thrift, in which Jena's client for Fuseki sends and receives graphs and results: a sequence
//! of structs in Thrift's compact protocol.
//!
//! A struct is a list of fields that ends with a zero. A field begins with one byte, whose upper
//! half is the difference between its number and that of the field before it, and whose lower half
//! is its type. A union is a struct with one field.

/// The types of fields.
pub mod kind {
    pub const I32: u8 = 5;
    pub const I64: u8 = 6;
    pub const DOUBLE: u8 = 7;
    pub const STRING: u8 = 8;
    pub const LIST: u8 = 9;
    pub const STRUCT: u8 = 12;
}

/// The fields of the union for one record of a graph.
pub mod row {
    pub const PREFIX: u8 = 1;
    pub const TRIPLE: u8 = 2;
    pub const QUAD: u8 = 3;
}

/// The fields of the union for a term.
pub mod term {
    pub const IRI: u8 = 1;
    pub const BLANK: u8 = 2;
    pub const LITERAL: u8 = 3;
    pub const PREFIXED_NAME: u8 = 4;
    pub const UNBOUND: u8 = 7;
    pub const TRIPLE: u8 = 9;
    pub const INTEGER: u8 = 10;
    pub const DOUBLE: u8 = 11;
    pub const DECIMAL: u8 = 12;
}

/// The fields of a literal.
pub mod literal {
    pub const LEXICAL: u8 = 1;
    pub const LANGUAGE: u8 = 2;
    pub const DATATYPE: u8 = 3;
    pub const PREFIXED_DATATYPE: u8 = 4;
    pub const DIRECTION: u8 = 5;
}

/// Ends a struct.
pub const STOP: u8 = 0;
