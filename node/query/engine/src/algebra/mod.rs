//! From the text of a request to its algebra. Nothing here depends on any data.

pub mod bindings;
pub mod choices;
pub mod parse;
pub mod rewrite;
