//! A call to a view, from connecting to the last reply.

use super::table::Shared;
use beam_wire::message::Call;
use beam_wire::quic::{Caller, Lane};
use beam_wire::{CallError, Code, Name};
use std::sync::Arc;
use tokio::time::Instant;

/// How far a call is.
pub(super) enum Answering<C: Call> {
    Asking { shared: Arc<Shared>, node: Name, lane: Lane, request: C, deadline: Instant },
    Reading(Caller<C>),
    Ended,
}

impl<C: Call> Answering<C> {
    pub async fn next(self) -> Result<Option<(C::Reply, Self)>, CallError> {
        let mut caller = match self {
            Answering::Asking { shared, node, lane, request, deadline } => {
                let unnamed = || CallError::elsewhere(Code::Unavailable, format!("DNS no longer names view {node}"));
                let target = shared.target(&node).ok_or_else(unnamed)?;
                let peer = shared.peers.peer(&target, lane).await?;
                shared.peers.call(&peer, &request, deadline).await?
            }
            Answering::Reading(caller) => caller,
            Answering::Ended => return Ok(None),
        };
        let reply = caller.next().await?;
        Ok(reply.map(|reply| (reply, Answering::Reading(caller))))
    }
}
