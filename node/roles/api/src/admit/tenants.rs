//! Keeps one tenant, such as a token of a gateway, from taking all slots of an api node.

use beam_wire::Name;
use futures::future::OptionFuture;
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, PoisonError, Weak};
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

/// The tenants that have queries or updates on this node.
pub(super) struct Tenants {
    slots_each: usize,
    slots: Mutex<BTreeMap<Name, Weak<Semaphore>>>,
}

impl Tenants {
    /// A tenant's quota is three quarters of the slots. A smaller quota would slow a cluster that
    /// has only one tenant.
    pub(super) fn new(running_max: usize) -> Tenants {
        Tenants { slots_each: (running_max * 3 / 4).max(1), slots: Mutex::default() }
    }

    pub(super) fn slots_each(&self) -> usize {
        self.slots_each
    }

    /// Waits until the tenant is below its quota, and takes one of its permits.
    pub(super) async fn enter(&self, tenant: &Name) -> OwnedSemaphorePermit {
        self.slots_of(tenant).acquire_owned().await.expect("the semaphore is never closed")
    }

    fn slots_of(&self, tenant: &Name) -> Arc<Semaphore> {
        let mut all = self.slots.lock().unwrap_or_else(PoisonError::into_inner);
        all.get(tenant).and_then(Weak::upgrade).unwrap_or_else(|| {
            all.retain(|_, slots| slots.strong_count() > 0);
            let slots = Arc::new(Semaphore::new(self.slots_each));
            all.insert(tenant.clone(), Arc::downgrade(&slots));
            slots
        })
    }
}

/// A semaphore of which one tenant can hold only its quota of permits. Callers get their permits in
/// the order of their arrival.
pub(crate) struct FairSemaphore {
    tenants: Tenants,
    all: Arc<Semaphore>,
}

/// A permit of a [`FairSemaphore`]. Dropping it returns the permit.
pub(crate) struct FairPermit {
    _permit: OwnedSemaphorePermit,
    _tenant_permit: Option<OwnedSemaphorePermit>,
}

impl FairSemaphore {
    pub fn new(count: usize) -> FairSemaphore {
        FairSemaphore { tenants: Tenants::new(count), all: Arc::new(Semaphore::new(count)) }
    }

    pub async fn enter(&self, tenant: Option<&Name>) -> FairPermit {
        let _tenant_permit =
            OptionFuture::from(tenant.map(|tenant| self.tenants.enter(tenant))).await;
        FairPermit {
            _permit: self.all.clone().acquire_owned().await.expect("the semaphore is never closed"),
            _tenant_permit,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use futures::FutureExt;

    #[test]
    fn a_tenant_leaves_permits_to_the_others() {
        let semaphore = FairSemaphore::new(8);
        let take_all = |tenant: &str| {
            let tenant = Name::new(tenant).unwrap();
            Vec::from_iter(std::iter::from_fn(|| semaphore.enter(Some(&tenant)).now_or_never()))
        };
        let taken = ["greedy", "other"].map(take_all);
        assert_eq!(taken.map(|own| own.len()), [6, 2]);
    }
}
