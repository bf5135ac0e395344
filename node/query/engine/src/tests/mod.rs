//! Whole queries and updates over facts in memory.

mod axioms;
mod expressions;
mod extensions;
mod extremes;
mod geometries;
mod paths;
mod rewrites;
mod stories;
mod values;
