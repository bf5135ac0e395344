//! The traits with those methods of the SDK's types that only Beam's own programs call.
//!
//! The SDK does not export them, so they may change in any release.

pub use crate::backup::BackupCalls;
pub use crate::client::ClientInternals;
pub use crate::contexts::ContextCalls;
pub use crate::databases::CatalogCalls;
pub use crate::error::ClientErrorInternals;
pub use crate::history::HistoryCalls;
pub use crate::load::FileLoadCalls;
pub use crate::named_load::NamedLoadCalls;
pub use crate::not_undone::NotUndoneCalls;
pub use crate::open::OpenTransactionInternals;
pub use crate::proof::ProofCalls;
pub use crate::query::StatusCalls;
pub use crate::revert::RevertCalls;
pub use crate::running::RunningCalls;
pub use crate::source::SourceCalls;
pub use crate::statement::StatementInternals;
