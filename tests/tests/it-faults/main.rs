//! Tests of whole clusters under faults of the log, its disks and its network.

mod cuts;
mod health;
mod log;
mod survivors;
