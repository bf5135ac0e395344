//! The values of literals: comparison, arithmetic, casts, dates and aggregates.
//!
//! spareval has the functions of texts. It would compute with literals as well, but it has integers of 64 bits, knows no dates without a
//! time, and forgets the lexical form of every literal that it reads. So these operations are defined here:
//!
//! - numbers are exact and of any size ([`number`]), up to [`number::DIGITS_MAX`] digits;
//! - all datatypes of XML Schema for dates, times and durations are compared, cast and added ([`time`]);
//! - STR, DATATYPE, sameTerm and results see each literal as it is stored ([`marks`]);
//! - ORDER BY, MIN and MAX sort all terms by one total order ([`compare`]).
//!
//! An operation that has no result, such as `1 / 0` or `"a" < 1`, is an error of SPARQL: the variable stays unbound, and a FILTER drops the
//! row. Nothing here fails the query.

mod aggregate;
mod call;
mod cast;
mod compare;
pub mod marks;
mod number;
#[cfg(test)]
mod tests;
mod time;
pub mod tree;
mod value;

pub use aggregate::{Accumulator, Aggregate};
pub use call::{List, Operation, one, two};
pub use compare::append_sort_key;
#[cfg(test)]
pub use compare::sort_key;
pub use number::Number;
pub use value::{Operand, Value};
