//! Tests of whole clusters under faults of the log, its disks and its network.
//!
//! They are a program beside `it`, because a simulated cluster keeps some 50 MB until its process ends.

mod cuts;
mod health;
mod log;
mod survivors;
