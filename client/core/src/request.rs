//! The queries and updates that a client has under way, so that it can answer when an api node
//! claims a further node for one.

use crate::client::lock;
use crate::exposure::Exposure;
use beam_wire::Name;
use beam_wire::env::Env;
use beam_wire::failure::Panics;
use beam_wire::message::contain::{ClaimReply, ClientClaim};
use beam_wire::quic::TraceContext;
use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard};

/// Trace id, span and a serial number: an application may send several requests within one span.
type Key = (u128, u64, u64);

/// All requests of a client.
#[derive(Default)]
pub(crate) struct Requests {
    under_way: Mutex<BTreeMap<Key, Arc<Mutex<Exposure>>>>,
    next_serial: AtomicU64,
}

/// One query or update, with all its retries and hedges.
pub(crate) struct Request {
    /// All its calls have this context, by which nodes know it.
    pub(crate) trace: TraceContext,
    pub(crate) panics: Panics,
    key: Key,
    exposure: Arc<Mutex<Exposure>>,
    requests: Arc<Requests>,
}

impl Requests {
    /// A new request, which belongs to the current trace if there is one.
    pub(crate) fn begin(self: &Arc<Self>, env: &Env) -> Request {
        let trace = TraceContext::current()
            .unwrap_or_else(|| TraceContext { trace: env.random_u128(), span: 0 });
        let key = (trace.trace, trace.span, self.next_serial.fetch_add(1, Ordering::Relaxed));
        let exposure = Arc::<Mutex<Exposure>>::default();
        lock(&self.under_way).insert(key, exposure.clone());
        Request { trace, panics: Panics::default(), key, exposure, requests: self.clone() }
    }

    /// Decides on the claim of an api node. One for a request that is over must wait, until it
    /// learns that.
    pub(crate) fn claim(&self, api: &Name, claim: &ClientClaim) -> ClaimReply {
        let ClientClaim { trace, span, running, lost } = claim;
        let under_way = lock(&self.under_way);
        let mut of_span = under_way.range((*trace, *span, 0)..=(*trace, *span, u64::MAX));
        of_span
            .find_map(|(_, exposure)| lock(exposure).claim(api, running, lost))
            .unwrap_or(ClaimReply::Wait)
    }
}

impl Request {
    pub(crate) fn exposure(&self) -> MutexGuard<'_, Exposure> {
        lock(&self.exposure)
    }
}

impl Drop for Request {
    fn drop(&mut self) {
        lock(&self.requests.under_way).remove(&self.key);
    }
}
