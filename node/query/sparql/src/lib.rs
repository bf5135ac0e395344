//! Beam's parser of SPARQL 1.1 and 1.2. It turns a text into [`algebra`], or explains the first
//! mistake in it.
//!
//! ```
//! use beam_sparql::{Options, algebra::Form, parse_query};
//!
//! let query = parse_query("SELECT * { ?s ?p ?o }", &Options::default()).unwrap();
//! assert_eq!(query.form, Form::Select);
//!
//! let error = parse_query("SELECT * { ?s ?p ?o FILTR(?o) }", &Options::default()).unwrap_err();
//! assert!(
//!     error
//!         .to_string()
//!         .starts_with("line 1, column 21: `FILTR` is not a keyword: did you mean FILTER?")
//! );
//! ```
//!
//! The text may come from anyone, and it reaches every replica. So the parser promises:
//!
//! - **Linear time and memory.** It descends recursively, looks one token ahead and never goes
//!   back. What a text abbreviates (prefixes, the base, repeated subjects) may grow by a constant
//!   factor only.
//! - **Flat lists stay flat.** Operands of `||`, `&&` and `+`, branches of UNION and the parts of a
//!   group are vectors. A tree is as deep as its brackets, times a small constant, and brackets
//!   nest [`DEPTH_MAX`] deep at most. So code that walks a tree may recurse.
//! - **A budget.** It reserves memory before it allocates, and reports its work, so that the caller
//!   can stop it.
//!
//! It knows nothing of what Beam can evaluate: SERVICE, LOAD and unknown functions are parsed. The
//! names and arities of functions come from the table in `beam-functions`.

#![deny(missing_docs)]

pub mod algebra;
mod dialect;
mod error;
mod language;
mod location;
#[cfg(feature = "oracle")]
pub mod oracle;
mod parser;
mod prefixes;
mod print;
mod tokens;
mod walk;
pub mod words;

pub use dialect::{Dialect, Peer, stored_blanks};
pub use error::Error;
pub use language::shows_tags;
pub use parser::{DEPTH_MAX, Options, STAR_VERSION, has_reifier_prefix, parse_query, parse_update};
pub use prefixes::{PrefixUse, prefix_use};
pub use tokens::{LABEL_SERVICE, calls_out, missing_variable};
pub use walk::Child;
