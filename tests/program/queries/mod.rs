//! Queries on clusters in this process, with tiny sizes.

mod bindings;
mod blank_nodes;
mod collation;
mod confined;
mod differential;
mod inference;
mod limits;
mod live;
mod owl_rl;
mod panics;
mod partitioned;
mod rows;
mod search;
mod shapes;
mod shapes_generated;
mod split;
mod sums;
mod sweeps;
mod threads;
mod union;
mod w3c;
mod wordings;
