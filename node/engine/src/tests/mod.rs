//! Whole queries and updates over facts in memory.

mod axioms;
mod expressions;
mod extremes;
mod geometries;
mod paths;
mod rewrites;
mod shapes;
mod stories;
mod values;
