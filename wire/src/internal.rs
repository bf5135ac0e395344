//! The traits with those methods of the SDK's types that only Beam's own programs call.
//!
//! The SDK does not export them, so they may change in any release.

pub use beam_env::internal::*;
pub use beam_model::internal::*;

pub use crate::message::condition::ReceiptInternals;
pub use crate::message::history::SubsetInternals;
pub use crate::message::open::TransactionKeyInternals;
pub use crate::quic::call::CallerInternals;
pub use crate::quic::directory::DirectoryFollowing;
pub use crate::quic::directory::DirectoryInternals;
pub use crate::quic::endpoint::EndpointInternals;
pub use crate::quic::peer::PeerInternals;
pub use crate::quic::peers::PeersInternals;
pub use crate::quic::peers::PeersSharing;
pub use crate::quic::principal::TlsInternals;
pub use crate::quic::serve::HandleInternals;
pub use crate::quic::serve::IncomingInternals;
pub use crate::topology::LiveTopologyInternals;
