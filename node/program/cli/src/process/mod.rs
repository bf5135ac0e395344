//! What concerns a whole process: its threads, signals and memory, and the nodes that it keeps
//! running.

pub mod allocator;
pub mod local;
pub mod service;
pub mod signals;
pub mod threads;
