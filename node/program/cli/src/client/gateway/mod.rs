//! A database that is reached through a gateway, with `--url` and a token.
//!
//! The commands print what they print over QUIC, because only terms and numbers come from the
//! gateway. A result that breaks off is a failure. Each write has an idempotency key. No redirect
//! is followed, so the token reaches only the server that the user has named.

mod address;
mod changes;
mod database;
mod failure;
mod load;
mod patches;
mod plan;
mod requests;
mod results;
mod statements;
mod upload;

pub use address::{GatewayArgs, Given, authorities, check_is_private};
pub use requests::Gateway;

use address::GatewayAddress;
use failure::Failure;
use requests::{Request, json, version_of};
