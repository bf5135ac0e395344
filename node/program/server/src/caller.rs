//! The connections of a program that calls nodes directly and serves no calls itself, such as an
//! administrator's command.

use beam_wire::env::Env;
use beam_wire::message::hello::Hello;
use beam_wire::quic::{Endpoint, Incoming, Peers, Service};
use beam_wire::{CallError, Code};
use futures::future::{BoxFuture, FutureExt};
use std::sync::Arc;

/// Connections from an endpoint, in the name of its certificate.
pub fn peers(env: &Env, endpoint: Endpoint) -> Peers {
    let hello = Hello::of(&endpoint.tls().identity, env.random_u64());
    Peers::start(env.clone(), endpoint, Arc::new(Caller(hello)))
}

struct Caller(Hello);

impl Service for Caller {
    fn hello(&self) -> Hello {
        self.0.clone()
    }

    fn serve(&self, _: Incoming) -> BoxFuture<'static, Result<(), CallError>> {
        let refusal = CallError::never(Code::UnknownKind, "this is a client and serves no calls");
        futures::future::ready(Err(refusal)).boxed()
    }
}
