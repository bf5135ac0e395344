//! Whole queries and updates over facts in memory.

mod expressions;
mod extremes;
mod paths;
mod rewrites;
mod stories;
mod values;
