//! A leader and its helpers.
//!
//! A team gets any idle core while no other team is short of helpers. Otherwise each team has an
//! equal share of the cores, and the helpers beyond that leave after their current step.

use crate::{Cores, Counted, Shared, lock};
use rayon_core::Scope;
use std::sync::Mutex;
use std::sync::atomic::AtomicUsize;
use std::sync::atomic::Ordering::Relaxed;

/// What a helper repeats. It returns false if there was nothing to do, and the helper then leaves.
type HelperJob<'a> = &'a (dyn Fn() -> bool + Sync);

impl Cores {
    /// Runs `leader` on this thread, and returns once all its helpers have left, too.
    ///
    /// The leader gets a function with which it asks for so many further helpers. It must not
    /// depend on any of them. A panic propagates to the caller.
    pub fn lead<T>(&self, step: HelperJob<'_>, leader: impl FnOnce(&dyn Fn(usize)) -> T) -> T {
        let with_pool = self.0.as_deref().filter(|cores| cores.count > 1 && !cores.is_helper());
        let Some((cores, pool)) = with_pool.and_then(|cores| Some((cores, cores.pool()?))) else {
            return leader(&|_| {});
        };
        let _counted = Counted::of(&cores.teams);
        let team = Team { cores, step, helpers: AtomicUsize::new(0), shortage: Mutex::new(None) };
        pool.in_place_scope(|scope| leader(&|wanted| team.recruit(scope, wanted)))
    }
}

struct Team<'a> {
    cores: &'a Shared,
    step: HelperJob<'a>,
    helpers: AtomicUsize,
    /// Counts the team among those that are short of helpers.
    shortage: Mutex<Option<Counted<'a>>>,
}

impl Team<'_> {
    fn recruit<'s>(&'s self, scope: &Scope<'s>, mut wanted: usize) {
        while wanted > 0
            && !self.must_give_way(1)
            && let Some(core) = self.take_idle_core()
        {
            let member = Counted::of(&self.helpers);
            scope.spawn(move |_| {
                while !self.must_leave() && (self.step)() {}
                drop((member, core));
            });
            wanted -= 1;
        }
        let is_short = wanted > 0 && self.threads() < self.share();
        *lock(&self.shortage) = is_short.then(|| Counted::of(&self.cores.short_teams));
    }

    fn take_idle_core(&self) -> Option<Counted<'_>> {
        let one_more =
            |helpers: usize| (helpers < self.cores.cores_for_helpers()).then_some(helpers + 1);
        self.cores
            .helpers
            .try_update(Relaxed, Relaxed, one_more)
            .ok()
            .map(|_| Counted(&self.cores.helpers))
    }

    fn must_leave(&self) -> bool {
        self.cores.helpers.load(Relaxed) > self.cores.cores_for_helpers() || self.must_give_way(0)
    }

    /// Whether it would have more than its share with so many further helpers, while another team
    /// has less.
    fn must_give_way(&self, further: usize) -> bool {
        self.cores.short_teams.load(Relaxed) > 0 && self.threads() + further > self.share()
    }

    fn threads(&self) -> usize {
        1 + self.helpers.load(Relaxed)
    }

    /// The threads that each team has if all want more.
    fn share(&self) -> usize {
        1 + self.cores.cores_for_helpers() / self.cores.teams.load(Relaxed).max(1)
    }
}
