//! HTTP itself: connections, bodies, parameters, formats, and errors.

pub mod body;
pub mod connection;
pub mod deliver;
pub mod encoding;
pub mod negotiate;
pub mod notice;
pub mod owner;
pub mod parameters;
pub mod problem;
pub mod results;
pub mod tag;
