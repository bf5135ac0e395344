//! The environment of a node or client: the items of `beam-env`, and the [resolver](dns) that knows
//! a topology.

pub mod dns;

pub use beam_env::off_network;
#[cfg(feature = "sim")]
pub use beam_env::sim;
pub use beam_env::{
    Control, Dns, DnsError, Env, HostError, Size, Sizes, Sockets, SrvAnswer, SrvTarget, Task,
    TaskExit, Tasks, UdpSockets, Watched,
};
pub use beam_env::{SHARDS, Sharded};
pub use beam_env::{files, sockets, tasks, text, wan};
