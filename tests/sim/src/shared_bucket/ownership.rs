//! Whether a cluster has a right to keep the backup, judged only by what its client has seen and
//! what was done to it.

use beam_wire::env::Env;
use std::cell::Cell;
use std::rc::Rc;
use tokio::time::Instant;

pub struct Standing {
    env: Env,
    disruptions: Cell<u32>,
    /// The time at which the last disruption has ended.
    calm_since: Cell<Instant>,
    last_archived: Cell<Option<Instant>>,
}

/// While this exists, another cluster may rightly become the owner.
pub struct Disruption(Rc<Standing>);

impl Standing {
    pub fn new(env: &Env) -> Rc<Standing> {
        Rc::new(Standing {
            env: env.clone(),
            disruptions: Cell::new(0),
            calm_since: Cell::new(env.now()),
            last_archived: Cell::new(None),
        })
    }

    /// Whether the cluster has archived a write that began after its last disruption.
    pub fn is_live_owner(&self) -> bool {
        !self.is_disrupted() && self.last_archived() > Some(self.calm_since.get())
    }

    pub fn is_disrupted(&self) -> bool {
        self.disruptions.get() > 0
    }

    /// Returns the time at which the newest archived write began.
    pub fn last_archived(&self) -> Option<Instant> {
        self.last_archived.get()
    }

    pub fn set_last_archived(&self, began: Option<Instant>) {
        self.last_archived.set(began);
    }

    pub fn disrupt(self: &Rc<Standing>) -> Disruption {
        self.disruptions.update(|count| count + 1);
        Disruption(self.clone())
    }
}

impl Drop for Disruption {
    fn drop(&mut self) {
        self.0.disruptions.update(|count| count - 1);
        self.0.calm_since.set(self.0.env.now());
    }
}
