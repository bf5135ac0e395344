//! What several commands print.

pub mod changes;
pub mod closed_pipe;
pub mod hints;
pub mod logging;
pub mod plan;
pub mod progress;
pub mod results;
pub mod shapes;
pub mod table;
