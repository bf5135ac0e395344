//! Fuseki's administration protocol below `/db/$`. Its queries and graphs are those of
//! [`sparql`](super::sparql) and [`store`](super::store).
//!
//! [`datasets`] lists, creates and drops databases, also by an [`assembler`]. [`activity`] has
//! statistics and tasks.

pub mod activity;
mod assembler;
pub mod datasets;
