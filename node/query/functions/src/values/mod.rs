//! The values of literals: comparison, arithmetic, order and aggregates.
//!
//! - Numbers are exact and of any size, up to [`DIGITS_MAX`] digits.
//! - All datatypes of XML Schema for dates, times and durations are compared and added.
//! - A literal keeps the lexical form in which it was written; only computed ones have a canonical
//!   form.
//! - ORDER BY, MIN and MAX sort all terms by one total order.

mod aggregate;
mod cell;
mod compare;
mod float_sum;
mod limits;
mod list;
mod number;
mod operator;
mod statistics;
mod sum;
mod time;
mod value;

pub use aggregate::{Accumulator, Aggregate};
pub use cell::{Cell, term_bytes};
pub use compare::{append_sort_key, sort_key};
pub use float_sum::{FloatSum, Width};
pub use limits::{check_lexical, check_served, no_result, too_many_digits};
pub use list::List;
pub use number::{DIGIT_STEPS, DIGITS_MAX, Exact, Half, Number};
pub use operator::{Operator, binary, minus, plus};
pub use statistics::{Spread, Statistic};
pub use time::{Duration, Moment};
pub use value::{Operand, Value, XSD, is_in_range};
