//! Tests of the parser through its public items. The W3C's suites run with the engine, in
//! `beam-node`.

mod limits;
mod mistakes;
mod oracle;
