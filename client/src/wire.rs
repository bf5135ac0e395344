//! The data model, the transport and the messages on which the SDK rests.
//!
//! These are the modules that version 0.1.0 has exported. Newer internals of the protocol are not part of the SDK.

#[doc(hidden)]
pub use beam_wire::probe;
pub use beam_wire::{
    CallError, ClientRole, Code, Epoch, Fact, Identity, LogIndex, Name, Origin, Point, Position, Range, Retry, Role,
    SetHash, Space, Term, TermId, Timestamp, TransactionId, Version,
};
#[allow(deprecated, reason = "released programs use the old name")]
pub use beam_wire::{Sum, sum};
pub use beam_wire::{
    codec, command, env, error, fact, identity, ids, quic, resilience, set_hash, settings, shacl, space, term, text,
    time, topology,
};

/// The calls of version 0.1.0, which every later node serves.
pub mod message {
    pub use beam_wire::message::{Call, Kind};
    pub use beam_wire::message::{
        allow, api, backup, condition, contain, fragment, health, hello, history, log, metrics, node, options, query,
        raft, scope, search, view,
    };
}
