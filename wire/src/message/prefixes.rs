//! The call that stores prefixes.

use super::api::CountedOutcome;
use crate::TransactionId;
use serde::{Deserialize, Serialize};

/// Stores those prefixes whose names have no meaning in the database yet. Unlike other changes of
/// the settings, any writer may.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ApiAddPrefixes {
    /// The idempotency key.
    pub id: TransactionId,
    /// Names and namespaces, at most [`PREFIXES_MAX`](crate::settings::PREFIXES_MAX).
    pub prefixes: Vec<(String, String)>,
}

call!(ApiAddPrefixes -> CountedOutcome);
