//! Keeps the long queries of one tenant, such as a token, from crowding the others off the cores.
//!
//! A tenant runs one slice for each core. While it wants all cores, its slices have a low priority,
//! so they use only idle time. A low priority alone is not enough: a thread that wakes up still
//! waits for the turns of many busy ones.

use beam_wire::Name;
use beam_wire::env::Env;
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, PoisonError, Weak};
use std::time::Duration;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

/// A query is long once it has run for this time.
pub const LONG: Duration = Duration::from_millis(100);

/// A slice that has waited for so long runs without a core of its tenant. Those that hold them may
/// wait for a disk, or hang.
const WAIT_MAX: Duration = Duration::from_millis(100);

/// The cores of each tenant. Each of its slices that runs or waits holds one reference to them.
pub struct Crowding {
    cores: usize,
    tenants: Mutex<BTreeMap<Name, Weak<Semaphore>>>,
}

/// Lets a slice run until this is dropped.
pub struct CorePermit {
    /// Whether the tenant of the slice wants all cores.
    pub is_crowded: bool,
    _core: Option<OwnedSemaphorePermit>,
}

impl Crowding {
    pub fn new(cores: usize) -> Crowding {
        Crowding { cores, tenants: Mutex::default() }
    }

    /// Waits until a slice of a long query may run.
    pub async fn enter(&self, env: &Env, tenant: &Name) -> CorePermit {
        let cores = self.cores_of(tenant);
        let is_crowded = Arc::strong_count(&cores) >= self.cores.max(2);
        let core = env.timeout(WAIT_MAX, cores.acquire_owned()).await;
        CorePermit { is_crowded, _core: core.ok().map(|core| core.expect("it is never closed")) }
    }

    fn cores_of(&self, tenant: &Name) -> Arc<Semaphore> {
        let mut tenants = self.tenants.lock().unwrap_or_else(PoisonError::into_inner);
        tenants.retain(|_, cores| cores.strong_count() > 0);
        let known = tenants.get(tenant).and_then(Weak::upgrade);
        let cores = known.unwrap_or_else(|| Arc::new(Semaphore::new(self.cores)));
        tenants.insert(tenant.clone(), Arc::downgrade(&cores));
        cores
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use beam_wire::env::sim::SimWorld;

    #[test]
    fn a_tenant_that_wants_all_cores_gives_way_and_waits() {
        SimWorld::run(1, |world| async move {
            let (env, crowding) = (world.env("view"), Crowding::new(3));
            let (began, mut turns, mut found) = (env.now(), Vec::new(), Vec::new());
            for tenant in ["greedy", "greedy", "greedy", "other", "greedy"] {
                let turn = crowding.enter(&env, &Name::new(tenant).unwrap()).await;
                found.push((turn.is_crowded, env.now() - began >= WAIT_MAX));
                turns.push(turn);
            }
            assert_eq!(
                found,
                [(false, false), (false, false), (true, false), (false, false), (true, true)]
            );

            drop(turns);
            assert!(!crowding.enter(&env, &Name::new("greedy").unwrap()).await.is_crowded);
        });
    }
}
