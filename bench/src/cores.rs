//! Separate CPU cores for nodes and clients, so that generating load does not slow down the nodes.
//!
//! Child processes and threads inherit the CPU affinity of the thread that starts them.

use anyhow::Result;
use rustix::thread::{CpuSet, sched_getaffinity, sched_setaffinity};

/// The assignment of cores.
pub struct Cores {
    nodes: CpuSet,
    callers: CpuSet,
}

impl Cores {
    /// Half of the usable cores for callers, the rest for nodes. None if there is only one core.
    pub fn apart() -> Result<Option<Cores>> {
        let all = sched_getaffinity(None)?;
        let mut cores = Cores { nodes: all, callers: CpuSet::new() };
        for core in
            (0..CpuSet::MAX_CPU).filter(|core| all.is_set(*core)).take(all.count() as usize / 2)
        {
            cores.nodes.unset(core);
            cores.callers.set(core);
        }
        Ok((cores.callers.count() > 0).then_some(cores))
    }

    /// The number of cores for nodes, and for callers.
    pub fn counts(&self) -> (u32, u32) {
        (self.nodes.count(), self.callers.count())
    }

    /// Binds this thread, and what it starts from now on, to the callers' cores.
    pub fn become_caller(&self) -> Result<()> {
        Ok(sched_setaffinity(None, &self.callers)?)
    }

    /// Starts a node on the nodes' cores, from a caller's thread.
    pub fn start_node<T>(&self, start: impl FnOnce() -> T) -> Result<T> {
        sched_setaffinity(None, &self.nodes)?;
        let started = start();
        self.become_caller()?;
        Ok(started)
    }
}

/// The number of cores that this thread may use.
pub fn usable() -> Result<u32> {
    Ok(sched_getaffinity(None)?.count())
}

/// Starts something that is bound to the last usable core.
pub fn on_one_core<T>(start: impl FnOnce() -> T) -> Result<T> {
    let (all, mut one) = (sched_getaffinity(None)?, CpuSet::new());
    (0..CpuSet::MAX_CPU).rfind(|core| all.is_set(*core)).into_iter().for_each(|core| one.set(core));
    sched_setaffinity(None, &one)?;
    let started = start();
    sched_setaffinity(None, &all)?;
    Ok(started)
}
