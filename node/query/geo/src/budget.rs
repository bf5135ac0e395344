//! What a computation may use, and how it can fail.

/// The memory and the time of a caller.
pub trait Budget {
    /// Called before that much is allocated.
    fn reserve(&self, bytes: usize) -> Result<()>;

    /// Called before that much work is done; a step is about a nanosecond. Long loops call it every
    /// few milliseconds. A call that it stops leaves nothing behind, and can be repeated.
    fn work(&self, steps: usize) -> Result<()>;
}

/// A [`Budget`] that allows everything. The limits of this crate still hold.
#[derive(Clone, Copy, Debug)]
pub struct Unlimited;

impl Budget for Unlimited {
    fn reserve(&self, _: usize) -> Result<()> {
        Ok(())
    }

    fn work(&self, _: usize) -> Result<()> {
        Ok(())
    }
}

/// A [`Budget`] that counts steps, and stops beyond a limit.
#[cfg(test)]
pub(crate) struct Steps {
    pub done: std::cell::Cell<usize>,
    limit: usize,
}

#[cfg(test)]
impl Steps {
    pub fn at_most(limit: usize) -> Steps {
        Steps { done: 0.into(), limit }
    }
}

#[cfg(test)]
impl Budget for Steps {
    fn reserve(&self, _: usize) -> Result<()> {
        Ok(())
    }

    fn work(&self, steps: usize) -> Result<()> {
        self.done.set(self.done.get() + steps);
        if self.done.get() <= self.limit { Ok(()) } else { Err(Error::Stopped) }
    }
}

/// Why a computation has no result.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Error {
    /// A literal is no geometry, or is not valid for its datatype.
    #[error("{0}")]
    Invalid(String),
    /// The operation has no value, as the distance to an empty geometry.
    #[error("the operation has no value")]
    Undefined,
    /// The input is valid, but Beam does not serve it.
    #[error("{0}")]
    Unsupported(String),
    /// A geometry, or the work for it, is beyond a limit.
    #[error("{0}")]
    TooLarge(String),
    /// The [`Budget`] has refused, and knows why.
    #[error("the computation was stopped")]
    Stopped,
}

/// The result of a computation.
pub type Result<T> = std::result::Result<T, Error>;
