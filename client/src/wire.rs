//! The types of the protocol that the SDK's methods take and return.

pub use beam_wire::{CallError, ClientRole, Code, Fact, Identity, Name, Retry, Role};

/// The clock, sockets, tasks and DNS of a client.
pub mod env {
    pub use beam_wire::env::{Dns, Env};

    /// The resolver of SRV records and host names.
    pub mod dns {
        pub use beam_wire::env::dns::{Resolver, ResolverError};
    }
}

/// The credentials of the transport.
pub mod quic {
    pub use beam_wire::quic::Tls;
}

/// The content of `topology.toml`.
pub mod topology {
    pub use beam_wire::topology::{Address, Node, Topology, TopologyError};
}
