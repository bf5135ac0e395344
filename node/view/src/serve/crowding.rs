//! Keeps the long queries of one tenant, such as a token, from crowding the others off the cores.
//!
//! A tenant computes on all cores but one at the usual priority. Its further slices run at a low one, so they use only idle time.

use beam_wire::Name;
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, PoisonError, Weak};
use std::time::Duration;

/// A query is long once it has run for this time.
pub const LONG: Duration = Duration::from_millis(100);

/// The slices of long queries that run at the usual priority. Each holds a reference to its tenant's entry.
pub struct Crowding {
    cores_each: usize,
    tenants: Mutex<BTreeMap<Name, Weak<()>>>,
}

impl Crowding {
    pub fn new(cores: usize) -> Crowding {
        Crowding { cores_each: cores.saturating_sub(1).max(1), tenants: Mutex::default() }
    }

    /// Counts a slice until the result is dropped. None if its tenant has its share.
    pub fn enter(&self, tenant: &Name) -> Option<Arc<()>> {
        let mut tenants = self.tenants.lock().unwrap_or_else(PoisonError::into_inner);
        tenants.retain(|_, slices| slices.strong_count() > 0);
        let own = tenants.get(tenant).and_then(Weak::upgrade).unwrap_or_default();
        tenants.insert(tenant.clone(), Arc::downgrade(&own));
        (Arc::strong_count(&own) <= self.cores_each).then_some(own)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_tenant_leaves_one_core() {
        let crowding = Crowding::new(3);
        let enter = |tenant: &str| crowding.enter(&Name::new(tenant).unwrap());
        let slices = ["greedy", "greedy", "greedy", "other"].map(enter);
        assert_eq!(slices.each_ref().map(Option::is_some), [true, true, false, true]);
        drop(slices);
        assert!(enter("greedy").is_some());
    }
}
