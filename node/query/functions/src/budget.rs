//! What a computation may use, and how it can fail.

use oxiri::Iri;
use oxrdf::BlankNode;
use std::time::Duration;

/// The size of a computed term: a little more than the largest that can be stored, so that every
/// stored text can be worked on.
pub const TERM_BYTES_MAX: usize = 49 << 20;

/// How deep triple terms can be nested. Deeper ones can be neither stored nor sent.
pub const TRIPLE_DEPTH_MAX: usize = 64;

/// The bytes of a text that are worked on between two calls of [`Budget::work`]: 2 ms for the
/// slowest functions.
const CHUNK_BYTES: usize = 64 << 10;

/// The memory and the time of a query.
pub trait Budget {
    /// Called before that much is allocated for results, scratch space or compiled patterns. It may
    /// be released when the call of this crate returns, except for what
    /// [`Function::prepare`](crate::Function::prepare) and [`List::new`](crate::List::new) reserve.
    fn reserve(&self, bytes: usize) -> Result<(), Stopped>;

    /// Called before that much work is done; a step is about a nanosecond. Long loops call it every
    /// few milliseconds. A call that it stops leaves nothing behind, and can be repeated.
    fn work(&self, steps: usize) -> Result<(), Stopped>;

    /// The size of a table that only saves time. Several threads may each have a few of them.
    fn shortcut_bytes(&self) -> usize {
        usize::MAX
    }

    /// Learns of a value that a spatial function cannot use. Unless it stops the query, the row
    /// gets an error of SPARQL.
    fn note_unusable(&self, _: Unusable) -> Result<(), Stopped> {
        Ok(())
    }
}

/// A value that a spatial function cannot use.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Unusable {
    /// A hash of the value, by which it is counted once.
    pub key: u64,
    /// The reason, and the beginning of the value.
    pub message: String,
    /// The value is a geometry by the standards, and the limit is Beam's.
    pub is_valid: bool,
}

/// A [`Budget`] has refused, and knows why.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Stopped;

/// A [`Budget`] that allows everything.
#[derive(Clone, Copy, Debug)]
pub struct Unlimited;

impl Budget for Unlimited {
    fn reserve(&self, _: usize) -> Result<(), Stopped> {
        Ok(())
    }

    fn work(&self, _: usize) -> Result<(), Stopped> {
        Ok(())
    }
}

/// What functions need to know of their query.
pub trait Context: Budget {
    /// The Unix time, which is the same during the whole query.
    fn now(&self) -> Duration;
    /// The IRI against which `IRI` resolves relative ones.
    fn base_iri(&self) -> Option<&Iri<String>>;
    /// New random bytes.
    fn random(&self) -> [u8; 16];
    /// A blank node that occurs nowhere else.
    fn new_blank(&self) -> BlankNode;
}

/// Why a computation has no result.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Error {
    /// An error of SPARQL, which leaves a variable unbound. The query goes on.
    #[error("the expression has no value")]
    Type,
    /// The [`Budget`] has refused.
    #[error("the computation was stopped")]
    Stopped,
    /// A constant argument is invalid, or an argument is valid and not supported. The query fails
    /// with this reason.
    #[error("{0}")]
    Refused(String),
    /// A pattern or a computed term is beyond a limit. The query fails with this reason.
    #[error("{0}")]
    TooLarge(String),
}

impl From<Stopped> for Error {
    fn from(_: Stopped) -> Self {
        Error::Stopped
    }
}

/// Turns a missing value into an error of SPARQL.
pub trait OrTypeError<T> {
    fn or_type_error(self) -> Result<T, Error>;
}

impl<T> OrTypeError<T> for Option<T> {
    #[inline]
    fn or_type_error(self) -> Result<T, Error> {
        self.ok_or(Error::Type)
    }
}

/// Refuses a term of more than [`TERM_BYTES_MAX`].
pub fn check_term(bytes: usize) -> Result<(), Error> {
    if bytes <= TERM_BYTES_MAX {
        return Ok(());
    }
    let limit = TERM_BYTES_MAX >> 20;
    Err(Error::TooLarge(format!(
        "a computed term would be larger than the limit of {limit} MiB; compute it in parts"
    )))
}

/// Reserves the memory of a new term, if it is not too large.
pub fn reserve_term(bytes: usize, budget: &dyn Budget) -> Result<(), Error> {
    check_term(bytes)?;
    Ok(budget.reserve(bytes)?)
}

/// Appends to the text of a new term. Memory is reserved before the text grows.
#[inline]
pub fn append(text: &mut String, more: &str, budget: &dyn Budget) -> Result<(), Error> {
    if more.len() > text.capacity() - text.len() {
        make_room(text, more.len(), budget)?;
    }
    text.push_str(more);
    Ok(())
}

/// Lets the text of a new term hold that many more bytes. It grows by half at least, so that
/// appending takes linear time.
pub fn make_room(text: &mut String, more: usize, budget: &dyn Budget) -> Result<(), Error> {
    let needed = text.len().saturating_add(more);
    check_term(needed)?;
    if needed > text.capacity() {
        let capacity = needed.max(text.capacity() * 3 / 2).min(TERM_BYTES_MAX);
        budget.reserve(capacity - text.capacity())?;
        text.reserve_exact(capacity - text.len());
    }
    Ok(())
}

/// The parts of a text, with their offsets. The work for each part is asked for before it is
/// returned.
pub fn chunks<'t>(
    text: &'t str,
    steps_per_byte: usize,
    budget: &'t dyn Budget,
) -> impl Iterator<Item = Result<(usize, &'t str), Stopped>> {
    let mut next = 0;
    std::iter::from_fn(move || {
        let start = next;
        next = (start + CHUNK_BYTES..text.len())
            .find(|end| text.is_char_boundary(*end))
            .unwrap_or(text.len());
        let chunk = &text[start..next];
        (!chunk.is_empty())
            .then(|| budget.work(chunk.len() * steps_per_byte).map(|()| (start, chunk)))
    })
}
