//! The bytes of RDF4J's binary RDF, which its reader and its writer share.
//!
//! A document is [`MAGIC`], the version in four bytes, and records up to [`record::END`]. Version 2
//! has the name of a charset after the version. A record or a value is one byte for its kind,
//! followed by its parts.
//!
//! | version | a number | a string |
//! | --- | --- | --- |
//! | 1 | four bytes, big-endian | the number of UTF-16 code units, and these units, big-endian |
//! | 2 | unsigned LEB128 | the number of bytes, and these bytes |

/// What a document begins with.
pub const MAGIC: &[u8; 4] = b"BRDF";

/// The kinds of records.
pub mod record {
    /// A prefix and its namespace, as two strings.
    pub const NAMESPACE: u8 = 0;
    /// Four values: subject, predicate, object and graph.
    pub const STATEMENT: u8 = 1;
    /// A string.
    pub const COMMENT: u8 = 2;
    /// A number and the value that it stands for from now on. A later declaration may use the
    /// number again.
    pub const DECLARATION: u8 = 3;
    pub const END: u8 = 127;
}

/// The kinds of values.
pub mod value {
    /// The default graph.
    pub const NULL: u8 = 0;
    pub const IRI: u8 = 1;
    pub const BLANK: u8 = 2;
    pub const STRING: u8 = 3;
    /// A text and its language tag.
    pub const LANGUAGE_STRING: u8 = 4;
    /// A text and the IRI of its datatype.
    pub const TYPED_LITERAL: u8 = 5;
    /// The number of a declared value.
    pub const REFERENCE: u8 = 6;
    /// Three values.
    pub const TRIPLE: u8 = 7;
}
