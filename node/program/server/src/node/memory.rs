//! Divides the memory of a node's machine or container, so that all budgets of its process together
//! stay below that limit.

use beam_engine::{MEMORY_BYTES, pool_bytes};
use beam_wire::Role;
use beam_wire::message::vitals::Ailment;
use beam_wire::topology::{Node, Topology};
use std::fs::read_to_string;
use std::ops::RangeInclusive;
use std::path::Path;

/// This fraction of the limit is in no budget. It covers what the allocator holds back, and what is
/// not counted.
const SLACK_ONE_IN: u64 = 8;
/// What a process and each of its roles take whatever the settings: buffers, queues, recent writes
/// and drafts.
const PROCESS_BYTES: u64 = 48 << 20;
const LOG_BYTES: u64 = 192 << 20;
const VIEW_BYTES: u64 = 96 << 20;

/// A view's cache takes at most this fraction of the memory, so that the rest can hold its files.
const CACHE_ONE_IN: u64 = 4;
const CACHE_BYTES_MIN: u64 = 16 << 20;
/// A view may take so many eighths of its cache: once for reading, once for a merge, and once for
/// adjacency lists.
const VIEW_EIGHTHS: u64 = 24;
/// An api node's cache of terms has this fraction of the cache of a view.
const TERM_CACHE_ONE_IN: u64 = 4;
/// Queries wait while it grows, which would take too long beyond the larger size.
const TERM_CACHE_BYTES: RangeInclusive<u64> = 16 << 20..=512 << 20;
const QUERIES_BYTES_MIN: u64 = 64 << 20;

/// The budgets of one process.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct MemoryPlan {
    /// The cache of a view. The cache of terms follows from it.
    pub cache_bytes: u64,
    /// What the queries of all roles may hold together.
    pub queries_bytes: u64,
    /// The sum of all budgets.
    needed_bytes: u64,
    limit_bytes: u64,
}

impl MemoryPlan {
    /// Returns the plan for a node, or none if the system does not report its memory as Linux does.
    /// `root` is the directory that has `proc` and `sys`.
    pub fn of(root: &Path, topology: &Topology, node: &Node) -> Option<MemoryPlan> {
        MemoryPlan::beside(0, root, topology, node)
    }

    /// The same in a process that needs so many bytes for other work.
    pub(super) fn beside(
        other_bytes: u64,
        root: &Path,
        topology: &Topology,
        node: &Node,
    ) -> Option<MemoryPlan> {
        let limit_bytes = memory_limit_bytes(root)?;
        let views = topology
            .nodes_with(Role::View)
            .filter(|view| view.address().is_on_host_of(&node.address()))
            .count();
        let if_role = |role, bytes: u64| if node.has_role(role) { bytes } else { 0 };
        let mib = |mib: u32| u64::from(mib) << 20;

        let history_bytes = 8 << topology.verdicts.slots_log2;
        let fixed_bytes = PROCESS_BYTES
            + other_bytes
            + if_role(Role::Log, LOG_BYTES)
            + if_role(Role::View, VIEW_BYTES + history_bytes);
        let free_bytes = (limit_bytes - limit_bytes / SLACK_ONE_IN).saturating_sub(fixed_bytes);
        let caches_of = |cache_bytes: u64| {
            if_role(Role::View, cache_bytes / 8 * VIEW_EIGHTHS)
                + if_role(Role::Api, term_cache_bytes(cache_bytes) as u64)
        };

        // Queries get what they want, up to half of the memory. The caches get the rest, and the
        // queries what those leave.
        let one_query_bytes =
            topology.query.memory_mib.map_or(MEMORY_BYTES, |memory_mib| mib(memory_mib) as usize);
        let wanted_bytes = pool_bytes(one_query_bytes) as u64;
        let wanted_bytes = if_role(Role::View, wanted_bytes).max(if_role(Role::Api, wanted_bytes));
        let eighths = if_role(Role::View, VIEW_EIGHTHS) + 8 / TERM_CACHE_ONE_IN;
        let fitting_bytes = (free_bytes - wanted_bytes.min(free_bytes / 2)) / eighths * 8;
        let usual_bytes = fitting_bytes
            .min(limit_bytes / CACHE_ONE_IN / views.max(1) as u64)
            .max(CACHE_BYTES_MIN);
        let cache_bytes =
            topology.view.cache_mib.filter(|_| node.has_role(Role::View)).map_or(usual_bytes, mib);
        let queries_bytes =
            free_bytes.saturating_sub(caches_of(cache_bytes)).max(QUERIES_BYTES_MIN);

        let needed_bytes = fixed_bytes + caches_of(cache_bytes) + queries_bytes.min(wanted_bytes);
        Some(MemoryPlan { cache_bytes, queries_bytes, needed_bytes, limit_bytes })
    }

    /// Set if even the smallest budgets, or those of the settings, exceed the limit.
    pub(super) fn ailment(self) -> Option<Ailment> {
        let MemoryPlan { needed_bytes, limit_bytes, .. } = self;
        (needed_bytes > limit_bytes)
            .then_some(Ailment::TooLittleMemory { needed_bytes, limit_bytes })
    }
}

/// The process in which a gateway runs.
#[derive(Clone, Copy, Debug)]
pub enum GatewayProcess {
    /// In a process of its own.
    Alone,
    /// In the process of a node.
    BesideNode,
}

impl GatewayProcess {
    /// What its budgets may take. None unless a container or a systemd unit limits the process.
    pub fn memory_bytes(self, root: &Path) -> Option<u64> {
        let limit_bytes = group_limits(root)
            .into_iter()
            .min()
            .filter(|limit| Some(*limit) < machine_bytes(root))?;
        Some(match self {
            GatewayProcess::Alone => limit_bytes / 3 * 2,
            GatewayProcess::BesideNode => limit_bytes / 6,
        })
    }
}

/// The cache of terms of an api node, on a machine whose views would have a cache of so many bytes.
pub fn term_cache_bytes(view_cache_bytes: u64) -> usize {
    (view_cache_bytes / TERM_CACHE_ONE_IN).clamp(*TERM_CACHE_BYTES.start(), *TERM_CACHE_BYTES.end())
        as usize
}

/// The lowest limit of the machine and of the process's control groups.
pub fn memory_limit_bytes(root: &Path) -> Option<u64> {
    group_limits(root).into_iter().chain(machine_bytes(root)).min()
}

fn machine_bytes(root: &Path) -> Option<u64> {
    let report = read_to_string(root.join("proc/meminfo")).ok()?;
    let total = report.lines().find_map(|line| line.strip_prefix("MemTotal:"))?;
    Some(total.split_whitespace().next()?.parse::<u64>().ok()? << 10)
}

/// The limits of the process's control group, and of those around it. Containers and systemd's
/// `MemoryMax` set them.
fn group_limits(root: &Path) -> Vec<u64> {
    let mut limits = Vec::new();
    for line in read_to_string(root.join("proc/self/cgroup")).unwrap_or_default().lines() {
        let (mount, files, group): (_, &[&str], _) = match line.splitn(3, ':').collect::<Vec<_>>()[..]
        {
            [_, "", group] => ("sys/fs/cgroup", &["memory.max", "memory.high"], group),
            [_, "memory", group] => ("sys/fs/cgroup/memory", &["memory.limit_in_bytes"], group),
            _ => continue,
        };
        for group in Path::new(group.trim_start_matches('/')).ancestors() {
            let texts = files
                .iter()
                .filter_map(|file| read_to_string(root.join(mount).join(group).join(file)).ok());
            // A group without a limit has the word `max`.
            limits.extend(texts.filter_map(|text| text.trim().parse::<u64>().ok()));
        }
    }
    limits
}

#[cfg(test)]
mod tests {
    use super::*;

    const MACHINE: (&str, &str) = ("proc/meminfo", "MemTotal:       67108864 kB\nMemFree: 5 kB\n");

    /// The plan of a node with these roles, on a system with these files.
    fn plan(roles: &[Role], cache_mib: Option<u32>, files: &[(&str, &str)]) -> Option<MemoryPlan> {
        let root = tempfile::tempdir().unwrap();
        for (path, text) in files {
            let path = root.path().join(path);
            std::fs::create_dir_all(path.parent().unwrap()).unwrap();
            std::fs::write(path, text).unwrap();
        }
        let mut topology =
            beam_testbed::TopologyBuilder::new(&["va"]).node("node", "va", roles).build();
        topology.view.cache_mib = cache_mib;
        MemoryPlan::of(root.path(), &topology, &topology.nodes[0])
    }

    fn in_container(roles: &[Role], cache_mib: Option<u32>, limit_mib: u64) -> MemoryPlan {
        let limit = (limit_mib << 20).to_string();
        plan(
            roles,
            cache_mib,
            &[MACHINE, ("proc/self/cgroup", "0::/\n"), ("sys/fs/cgroup/memory.max", &limit)],
        )
        .unwrap()
    }

    #[test]
    fn the_limit_is_the_lowest_of_the_machine_and_its_groups() {
        let limit_mib = |files: &[(&str, &str)]| {
            plan(&[Role::View], None, files).map(|plan| plan.limit_bytes >> 20)
        };
        assert_eq!(limit_mib(&[]), None);
        assert_eq!(limit_mib(&[MACHINE]), Some(65_536));

        let service = ("proc/self/cgroup", "0::/system.slice/beam.service\n");
        let unlimited = ("sys/fs/cgroup/system.slice/beam.service/memory.max", "max\n");
        let slice = ("sys/fs/cgroup/system.slice/memory.max", "2147483648\n");
        assert_eq!(limit_mib(&[MACHINE, service, unlimited]), Some(65_536));
        assert_eq!(limit_mib(&[MACHINE, service, unlimited, slice]), Some(2048));

        let container = ("proc/self/cgroup", "5:cpu:/docker/a\n4:memory:/docker/a\n");
        let limit = ("sys/fs/cgroup/memory/memory.limit_in_bytes", "1073741824\n");
        assert_eq!(limit_mib(&[MACHINE, container, limit]), Some(1024));
    }

    #[test]
    fn all_budgets_together_stay_below_the_limit() {
        for roles in
            [&[Role::Log][..], &[Role::View], &[Role::Api], &[Role::View, Role::Api], &Role::ALL]
        {
            for limit_mib in [768, 1024, 2048, 8192, 65_536] {
                let plan = in_container(roles, None, limit_mib);
                assert!(plan.needed_bytes <= plan.limit_bytes / 8 * 7, "{roles:?}: {plan:?}");
            }
        }
        let large = in_container(&[Role::View], None, 65_536);
        assert!(
            large.cache_bytes == 16 << 30 && large.queries_bytes >= pool_bytes(MEMORY_BYTES) as u64,
            "{large:?}"
        );
    }

    #[test]
    fn a_limit_that_is_too_small_for_the_settings_is_an_ailment() {
        let is_sick = |cache_mib, limit_mib| {
            in_container(&Role::ALL, cache_mib, limit_mib).ailment().is_some()
        };
        assert_eq!(
            [is_sick(None, 1024), is_sick(Some(512), 1024), is_sick(None, 256)],
            [false, true, true]
        );
    }

    #[test]
    fn the_cache_of_terms_follows_within_its_bounds() {
        assert_eq!([32, 1024, 4096].map(|mib| term_cache_bytes(mib << 20) >> 20), [16, 256, 512]);
    }
}
