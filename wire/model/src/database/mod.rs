//! The databases of a cluster: their names, their ids, and the catalog that lists them.
//!
//! All databases share one log, so versions count for the whole cluster. Clients name a database.
//! Entries and views know it by its id, which a later database of the same name does not get. An
//! [`Envelope`] says which database an entry is for.

mod catalog;
mod envelope;
mod grant;

pub use catalog::{Catalog, DATABASES_MAX, DROPS_KEPT, Database};
pub use envelope::{Envelope, Erasure, bare};
pub use grant::{Grant, Principal, PrincipalError};

use crate::error::{CallError, Code};
use serde::{Deserialize, Serialize};
use smol_str::SmolStr;
use std::fmt;
use std::str::FromStr;

/// The command format that has envelopes. Until it is in force, a cluster has only the database
/// `default`.
pub const DATABASES_FORMAT: u16 = 4;

const NAME_BYTES_MAX: usize = 128;
const DEFAULT_NAME: &str = "default";

/// Identifies a database. It is random, because a log index could return after a recovery.
#[derive(
    Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize,
)]
pub struct DatabaseId(pub u64);

impl DatabaseId {
    /// The id of the database `default`, which always exists.
    pub const DEFAULT: DatabaseId = DatabaseId(0);

    /// Whether it is [`DatabaseId::DEFAULT`].
    pub fn is_default(self) -> bool {
        self == DatabaseId::DEFAULT
    }
}

impl fmt::Display for DatabaseId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:016x}", self.0)
    }
}

/// The name of a database: 1 to 128 characters out of `A-Z`, `a-z`, `0-9`, `_`, `.` and `-`, of
/// which the first is a letter or a digit. Upper and lower case differ. The default value is
/// `default`.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(try_from = "SmolStr")]
pub struct DatabaseName(SmolStr);

/// The text is not a valid [`DatabaseName`].
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "invalid database name {text:?}: use 1 to {NAME_BYTES_MAX} characters of A-Z, a-z, 0-9, '_', \
     '.' and '-', and begin with a letter or a digit"
)]
pub struct DatabaseNameError {
    /// The rejected text.
    pub text: String,
}

impl DatabaseName {
    /// The text of the name.
    pub fn as_str(&self) -> &str {
        &self.0
    }

    /// Whether it is `default`.
    pub fn is_default(&self) -> bool {
        self.0 == DEFAULT_NAME
    }

    /// The error for a database that does not exist. A caller without rights to it gets the same
    /// one.
    pub fn not_found(&self) -> CallError {
        let message = format!(
            "there is no database `{self}`: `beam database list` shows the databases that you may \
             use"
        );
        self.missing(message)
    }

    /// The error for a database that a version does not have. The message names the database.
    pub fn missing(&self, message: String) -> CallError {
        CallError::never(Code::NoDatabase, message)
            .with_problem(crate::Problem::MissingDatabase(self.clone().into()))
    }
}

impl Default for DatabaseName {
    fn default() -> DatabaseName {
        DatabaseName(SmolStr::new_static(DEFAULT_NAME))
    }
}

impl TryFrom<SmolStr> for DatabaseName {
    type Error = DatabaseNameError;

    fn try_from(text: SmolStr) -> Result<DatabaseName, DatabaseNameError> {
        let is_allowed = |byte: u8| byte.is_ascii_alphanumeric() || b"_.-".contains(&byte);
        let begins_well = text.starts_with(|first: char| first.is_ascii_alphanumeric());
        if begins_well && text.len() <= NAME_BYTES_MAX && text.bytes().all(is_allowed) {
            return Ok(DatabaseName(text));
        }
        Err(DatabaseNameError { text: text.into() })
    }
}

impl FromStr for DatabaseName {
    type Err = DatabaseNameError;

    fn from_str(text: &str) -> Result<DatabaseName, DatabaseNameError> {
        SmolStr::new(text).try_into()
    }
}

impl fmt::Display for DatabaseName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(&self.0)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::codec;

    #[test]
    fn names_are_checked_when_they_are_parsed_and_decoded() {
        for good in ["a", "Shop_2.test-x", "0", &"x".repeat(128)] {
            let name: DatabaseName = good.parse().unwrap();
            assert_eq!(
                codec::decode::<DatabaseName>(&codec::encode(&name)).unwrap().as_str(),
                good
            );
        }
        for bad in ["", "$", "..", "_a", "-a", "a/b", "a b", "a\n", "ä", &"x".repeat(129)] {
            assert_eq!(bad.parse::<DatabaseName>(), Err(DatabaseNameError { text: bad.into() }));
            assert!(codec::decode::<DatabaseName>(&codec::encode(&bad)).is_err(), "{bad:?}");
        }
    }
}
