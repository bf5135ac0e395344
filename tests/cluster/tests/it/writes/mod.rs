//! The same rules hold for a write, whatever route it takes.
//!
//! [`rules`] sends each rule through each of the [`routes`]. [`clears`] empties graphs beside
//! steady writers, and [`replace`] shows that replacing a graph touches only the facts that it
//! changes.

mod clears;
mod graphs;
mod life;
mod loads;
mod long_facts;
mod replace;
mod routes;
mod rules;
mod setup;
mod union;
