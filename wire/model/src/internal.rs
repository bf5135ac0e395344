//! The traits with those methods of the SDK's types that only Beam's own programs call.
//!
//! The SDK does not export them, so they may change in any release.

pub use crate::command::AccessPathInternals;
pub use crate::command::BuilderInternals;
pub use crate::command::BulkInternals;
pub use crate::fact::FactInternals;
pub use crate::fact::PatternInternals;
pub use crate::failure::CallErrorInternals;
pub use crate::settings::IsolationInternals;
pub use crate::settings::RulesetInternals;
