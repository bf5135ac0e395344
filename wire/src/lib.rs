//! Beam's network protocol: messages, data model and transport.
//!
//! Start at [`message`], which has every call with its request and replies. [`term`], [`fact`], [`space`] and [`command`] are the
//! data model, [`quic`] is the transport, [`topology`] reads `topology.toml`, and [`env`] provides clock, random numbers, sockets,
//! DNS and tasks, real or simulated. `docs/internals/wire.md` specifies the bytes, and `wire/golden/` has examples of each type.
//!
//! The message modules do not depend on tokio or sockets; `tests/tests/it/tidy.rs` checks that.

#![deny(missing_docs)]

pub mod codec;
pub mod command;
pub mod env;
pub mod error;
pub mod fact;
pub mod failure;
pub mod identity;
pub mod ids;
pub mod message;
pub mod own;
#[doc(hidden)]
pub mod probe;
pub mod quic;
pub mod resilience;
pub mod set_hash;
pub mod settings;
pub mod shacl;
pub mod space;
pub mod term;
pub mod text;
pub mod time;
pub mod topology;

pub use error::{CallError, Code, Retry};
pub use fact::Fact;
pub use identity::{ClientRole, Identity, Role};
pub use ids::{Epoch, LogIndex, Name, Origin, Position, TransactionId, Version};
pub use set_hash::SetHash;
pub use space::{Point, Range, Space};
pub use term::{Term, TermId};
pub use time::Timestamp;

/// The old name of [`SetHash`].
#[deprecated(note = "renamed to `SetHash`")]
pub type Sum = SetHash;

/// The old path of [`SetHash`].
pub mod sum {
    /// The old name of [`crate::SetHash`].
    #[deprecated(note = "renamed to `beam_wire::SetHash`")]
    pub type Sum = crate::SetHash;
}
