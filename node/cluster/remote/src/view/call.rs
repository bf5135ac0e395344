//! A call to a view, from connecting to the last reply.

use super::EncodedReplies;
use super::record::Waiting;
use super::table::Shared;
use async_fn_stream::try_fn_stream;
use beam_wire::message::tagged::Encoded;
use beam_wire::quic::Lane;
use beam_wire::{CallError, Code, Name};
use std::sync::Arc;
use tokio::time::Instant;

/// The replies. An error ends them.
pub(super) fn call(
    shared: Arc<Shared>,
    node: Name,
    lane: Lane,
    request: Encoded,
    deadline: Instant,
    mut waiting: Waiting,
) -> EncodedReplies {
    Box::pin(try_fn_stream(move |out| async move {
        let unnamed =
            || CallError::elsewhere(Code::Unavailable, format!("DNS no longer names view {node}"));
        let calling = async {
            let peer = shared.peers.peer(&shared.target(&node).ok_or_else(unnamed)?, lane).await?;
            // A view may read its disk on the thread that serves a call.
            let peer = if shared.has_several_nodes() { peer.for_hedged_calls() } else { peer };
            peer.call_encoded(request, deadline).await
        };
        let mut caller = calling.await.inspect_err(|_| waiting.failed())?;
        loop {
            let reply = caller.receive().await.inspect_err(|_| waiting.failed())?;
            waiting.answered();
            let Some(reply) = reply else { return Ok(()) };
            out.emit(reply).await;
        }
    }))
}
