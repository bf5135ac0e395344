//! How tests and benchmarks start a cluster, and wait for it.
//!
//! [`TopologyBuilder`] makes the topology. One of three runners starts it:
//!
//! | runner | the nodes run | time |
//! | --- | --- | --- |
//! | `beam_tests::SimCluster` | in one thread, with simulated networks and disks | virtual |
//! | [`beam_server::local::Local`] | in this process, on loopback | real |
//! | [`Processes`] | as processes of a given program, on loopback | real |
//!
//! [`Home`] is the directory in which that program runs, also as `beam dev`, which is `Local` in a
//! [`Process`]. [`eventually`] waits in either kind of time.

mod home;
pub mod output;
mod process;
mod processes;
mod sizes;
mod skip;
mod topology;

pub use beam_eventually::{Eventually, eventually};
pub use home::Home;
pub use process::Process;
pub use processes::Processes;
pub use sizes::SIZES_OF_REQUESTS;
pub use skip::skip;
pub use topology::{TopologyBuilder, name, partition, serves_of, to_toml};
