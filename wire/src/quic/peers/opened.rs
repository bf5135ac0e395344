//! The connections that each identity has opened to this endpoint, and their limit.
//!
//! At the limit, new ones are refused rather than old ones closed: these have calls under way, and
//! their owners would connect again at once. A connection whose process was killed counts until it
//! times out, a few seconds later.

use crate::identity::Identity;
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard};

/// The connections of one endpoint.
pub(super) struct Opened {
    /// For each identity.
    max: usize,
    each: Mutex<BTreeMap<Identity, usize>>,
}

/// An open connection. It no longer counts when this is dropped.
pub(super) struct Counted {
    opened: Arc<Opened>,
    identity: Identity,
}

impl Opened {
    pub fn new(max: usize) -> Self {
        Self { max, each: Mutex::default() }
    }

    /// Counts a connection. None if this identity has as many as it may have.
    pub fn count(self: &Arc<Self>, identity: &Identity) -> Option<Counted> {
        let mut each = self.each();
        let own = each.entry(identity.clone()).or_default();
        if *own >= self.max {
            return None;
        }
        *own += 1;
        Some(Counted { opened: self.clone(), identity: identity.clone() })
    }

    fn each(&self) -> MutexGuard<'_, BTreeMap<Identity, usize>> {
        self.each.lock().expect("counting does not panic")
    }
}

impl Drop for Counted {
    fn drop(&mut self) {
        let mut each = self.opened.each();
        if let Some(own) = each.get_mut(&self.identity) {
            *own -= 1;
            if *own == 0 {
                each.remove(&self.identity);
            }
        }
    }
}
