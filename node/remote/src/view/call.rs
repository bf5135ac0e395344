//! A call to a view, from connecting to the last reply.

use super::record::Waiting;
use super::table::Shared;
use async_fn_stream::try_fn_stream;
use beam_wire::message::Call;
use beam_wire::quic::Lane;
use beam_wire::{CallError, Code, Name};
use futures::stream::BoxStream;
use std::sync::Arc;
use tokio::time::Instant;

/// The replies. An error ends them.
pub(super) fn call<C: Call>(
    shared: Arc<Shared>,
    node: Name,
    lane: Lane,
    request: C,
    deadline: Instant,
    mut waiting: Waiting,
) -> BoxStream<'static, Result<C::Reply, CallError>> {
    Box::pin(try_fn_stream(move |out| async move {
        let unnamed = || CallError::elsewhere(Code::Unavailable, format!("DNS no longer names view {node}"));
        let calling = async {
            let peer = shared.peers.peer(&shared.target(&node).ok_or_else(unnamed)?, lane).await?;
            shared.peers.call(&peer, &request, deadline).await
        };
        let mut caller = calling.await.inspect_err(|_| waiting.failed())?;
        drop(request);
        loop {
            let reply = caller.next().await.inspect_err(|_| waiting.failed())?;
            waiting.answered();
            let Some(reply) = reply else { return Ok(()) };
            out.emit(reply).await;
        }
    }))
}
