//! The request that the running task works for.

use serde::{Deserialize, Serialize};

/// The trace context: it correlates the calls that several nodes make for one request.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct TraceContext {
    /// The id of the original request; zero if there is none.
    pub trace: u128,
    /// The span of the caller; zero if there is none.
    pub span: u64,
}

tokio::task_local! {
    static TRACE: TraceContext;
}

impl TraceContext {
    /// Runs `work` within this trace and span: all calls that it makes name them, and so do the
    /// calls that these cause.
    pub fn scope<F: Future>(self, work: F) -> impl Future<Output = F::Output> {
        TRACE.scope(self, work)
    }

    /// The context of the running handler or [scope](TraceContext::scope), which its own calls
    /// propagate.
    pub fn current() -> Option<TraceContext> {
        TRACE.try_get().ok()
    }
}
