//! The traits with those methods of the SDK's types that only Beam's own programs call.
//!
//! The SDK does not export them, so they may change in any release.

pub use crate::EnvInternals;
pub use crate::sizes::SizesInternals;
pub use crate::tasks::TasksInternals;
