//! Dispatches calls by a table.
//!
//! A row of [`dispatch!`](crate::dispatch) names a request, a *stage*, and a handler. The stage
//! does what many calls have in common: it opens the call, finds what it is for, and calls the
//! handler. [`replies`] and [`streams`] are the plain stages, and roles add their own.

use super::{Handle, Incoming};
use crate::CallError;
use crate::message::Call;
use futures::future::BoxFuture;
use std::marker::PhantomData;

/// The work of a handler. It is boxed, because a dispatcher would otherwise be as large as its
/// largest handler.
pub type Answer<'a, T = ()> = BoxFuture<'a, Result<T, CallError>>;

/// What the handler of a call with one reply returns.
pub type Reply<C> = Result<<C as Call>::Reply, CallError>;

/// A call of a known kind, whose request is not decoded yet.
pub struct Unopened<C> {
    /// The call.
    pub call: Incoming,
    request: PhantomData<C>,
}

impl<C: Call> Unopened<C> {
    /// Wraps a call of the kind of `C`.
    pub fn new(call: Incoming) -> Unopened<C> {
        Unopened { call, request: PhantomData }
    }

    /// Decodes the request.
    ///
    /// # Errors
    /// As [`Incoming::open`].
    pub fn open(self) -> Result<Handle<C>, CallError> {
        self.call.open()
    }
}

/// The stage of a handler that returns the one reply.
///
/// # Errors
/// If the request is malformed, the handler fails, or the caller is gone.
pub async fn replies<N, C: Call<Reply: Sync>>(
    node: &N,
    call: Unopened<C>,
    handler: impl for<'a> FnOnce(&'a N, &'a mut Handle<C>) -> Answer<'a, C::Reply>,
) -> Result<(), CallError> {
    let mut call = call.open()?;
    let reply = handler(node, &mut call).await?;
    call.reply(&reply).await
}

/// The stage of a handler that sends its replies itself.
///
/// # Errors
/// If the request is malformed, or the handler fails.
pub async fn streams<'a, N, C: Call>(
    node: &'a N,
    call: Unopened<C>,
    handler: impl FnOnce(&'a N, Handle<C>) -> Answer<'a>,
) -> Result<(), CallError> {
    handler(node, call.open()?).await
}

/// Returns the [`Answer`] to a call, by the row of its kind. The last row gives the answer to any
/// other kind.
///
/// ```text
/// dispatch!(log, call, {
///     LogInfo => replies(info),
///     RaftPipe => streams(replicate),
///     _ => unknown("log nodes", &call),
/// })
/// ```
#[macro_export]
macro_rules! dispatch {
    (
        $node:expr,
        $call:ident,
        { $($request:ident => $stage:ident($handler:expr),)+ _ => $otherwise:expr $(,)? }
    ) => {
        match $call.kind {
            $(<$request as $crate::message::Call>::KIND => {
                let call = $crate::quic::dispatch::Unopened::<$request>::new($call);
                let answer = $stage($node, call, |node, call| Box::pin($handler(node, call)));
                Box::pin(answer) as $crate::quic::dispatch::Answer<'_>
            })+
            _ => $otherwise,
        }
    };
}

/// The answer to a call that a role does not serve. `role` is plural, such as `views`.
pub fn unknown(role: &str, call: &Incoming) -> Answer<'static> {
    let error =
        CallError::never(crate::Code::UnknownKind, format!("{role} do not serve {:?}", call.kind));
    Box::pin(std::future::ready(Err(error)))
}
