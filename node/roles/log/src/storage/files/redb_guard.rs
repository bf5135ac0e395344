//! Calls into redb on files that may be damaged.
//!
//! redb verifies checksums when it repairs a file, and trusts them otherwise. On a damaged file it
//! may then return an error, read beyond the end, or panic. All of these are reported as
//! [`StoreError::Corrupt`].

use crate::storage::error::StoreError;
use std::any::Any;
use std::io;
use std::panic::{AssertUnwindSafe, catch_unwind};

/// Adds the file's name to an error of redb.
pub trait At<T> {
    fn at(self, file: &str) -> Result<T, StoreError>;
}

impl<T, E: Into<redb::Error>> At<T> for Result<T, E> {
    fn at(self, file: &str) -> Result<T, StoreError> {
        self.map_err(|e| StoreError::database(file, e.into()))
    }
}

/// Calls redb. If this returns [`StoreError::Corrupt`], the database must not be used any more.
pub fn guarded<T>(
    file: &str,
    call: impl FnOnce() -> Result<T, StoreError>,
) -> Result<T, StoreError> {
    let damaged = |why: String| {
        Err(StoreError::Corrupt {
            file: file.to_owned(),
            why: format!("its structure is damaged ({why})"),
        })
    };
    match catch_unwind(AssertUnwindSafe(call)) {
        Ok(Err(StoreError::Database { source: redb::Error::Corrupted(why), .. })) => damaged(why),
        Ok(Err(StoreError::Database { source: redb::Error::Io(e), .. }))
            if is_beyond_the_end(&e) =>
        {
            damaged(e.to_string())
        }
        Ok(Err(StoreError::Database {
            source: source @ redb::Error::TableDoesNotExist(_),
            ..
        })) => damaged(source.to_string()),
        Ok(result) => result,
        Err(panic) => damaged(message(&*panic).to_owned()),
    }
}

fn is_beyond_the_end(e: &io::Error) -> bool {
    matches!(
        e.kind(),
        io::ErrorKind::UnexpectedEof | io::ErrorKind::InvalidData | io::ErrorKind::InvalidInput
    )
}

fn message(panic: &(dyn Any + Send)) -> &str {
    let text = panic.downcast_ref::<&str>().copied();
    text.or_else(|| panic.downcast_ref::<String>().map(String::as_str)).unwrap_or("redb panicked")
}
