//! The functions, operators and aggregates of SPARQL, and the values that they compute with.
//!
//! A function is one entry in a table ([`by_keyword`], [`by_iri`], [`all`]): its name, its arity, a
//! line for the manual, and its implementation. A query [prepares](Function::prepare) each use of
//! it once, and [evaluates](Call::evaluate) that for each row.
//!
//! Every computation asks a [`Budget`] before it allocates and before it works, so a query can be
//! stopped in the middle of any function. No computed term is larger than [`TERM_BYTES_MAX`].
//!
//! An operation that has no result, such as `1 / 0` or `"a" < 1`, is [`Error::Type`]: the variable
//! stays unbound, and a FILTER drops the row. All other errors fail the query.
//!
//! Nothing here reads a clock, draws a random number, or knows of rows and variables.

mod budget;
mod function;
mod kernel;
mod library;
mod regex;
mod table;
#[cfg(test)]
mod tests;
mod values;

pub use budget::{
    Budget, Context, Error, Stopped, TERM_BYTES_MAX, TRIPLE_DEPTH_MAX, Unlimited, Unusable,
};
pub use function::{Arguments, Call, Function, Name, Volatility};
pub use kernel::{Kernel, Rewrite, Test};
pub use library::spatial::{
    Lent, Reach, SpatialAggregate, SpatialCall, constant_geometry, geometry_of,
};
pub use library::texts::language_matches;
pub use regex::compare_matchers;
pub use table::{all, by_iri, by_keyword, manual};
pub use values::{
    Accumulator, Aggregate, Cell, FloatSum, List, Number, Operand, Operator, Spread, Statistic,
    Value, Width, append_sort_key, binary, check_served, minus, plus, sort_key, term_bytes,
};

pub use beam_rdf::star::PREFIX as REIFIER_PREFIX;
pub use library::star::{QUOTE, UNQUOTE, reifier};

/// The IRI of the function for [`usual_case`].
pub const USUAL_CASE: &str = "urn:beam:function:language-case";

/// A language tag in the case of RFC 5646, section 2.1.1: regions in capitals, and scripts with a
/// first one, as in `zh-Hant-TW`.
pub fn usual_case(tag: &str) -> String {
    let mut tag = tag.to_ascii_lowercase();
    let lengths = Vec::from_iter(tag.split('-').map(str::len));
    let mut at = 0;
    // What follows a single letter is an extension or private.
    for length in lengths.into_iter().take_while(|length| *length != 1) {
        let capitals = match length {
            2 if at > 0 => 2,
            4 if at > 0 => 1,
            _ => 0,
        };
        tag.get_mut(at..at + capitals).into_iter().for_each(str::make_ascii_uppercase);
        at += length + 1;
    }
    tag
}
