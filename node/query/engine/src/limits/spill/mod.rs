//! What does not fit into memory goes to files without a name. They vanish with the query, or with
//! the process.
//!
//! Groups, DISTINCT and sorts write [`rows`] of ids, within a multiple of the query's memory. A
//! view has the terms of those ids in its segments. An api node has not, so it also writes
//! [`records`] of terms, and the replies of views that it has not read yet. These *buffers* have
//! limits of their own, in memory and on the disk. So the operators of a query have the same room
//! wherever they run.

mod file;
mod records;

pub use file::{Extent, Scratch, ScratchFile, ScratchSpace};
pub use records::{Records, SortedRuns};
