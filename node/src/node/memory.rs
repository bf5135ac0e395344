//! The default sizes of a node's caches, from the memory of its machine or its container.

use std::fs::read_to_string;
use std::ops::RangeInclusive;
use std::path::Path;

/// The caches take this fraction of the memory. Merges may take as much again, and queries and the page cache the rest.
const CACHE_ONE_IN: u64 = 4;
const CACHE_BYTES_MIN: u64 = 32 << 20;
/// An api node's cache of terms has this fraction of the cache of a view.
const TERM_CACHE_ONE_IN: u64 = 4;
/// Queries wait while it grows, which would take too long beyond the larger size.
const TERM_CACHE_BYTES: RangeInclusive<u64> = 64 << 20..=512 << 20;

/// The cache for each of so many views on one machine; none if the system does not tell its memory as Linux does.
/// `root` is the directory that has `proc` and `sys`.
pub fn cache_bytes(root: &Path, views: usize) -> Option<u64> {
    let memory = group_limits(root).into_iter().chain(machine_bytes(root)).min()?;
    Some((memory / CACHE_ONE_IN / views.max(1) as u64).max(CACHE_BYTES_MIN))
}

/// The cache of terms of an api node, on a machine whose views would have a cache of so many bytes.
pub fn term_cache_bytes(view_cache_bytes: u64) -> usize {
    (view_cache_bytes / TERM_CACHE_ONE_IN).clamp(*TERM_CACHE_BYTES.start(), *TERM_CACHE_BYTES.end()) as usize
}

fn machine_bytes(root: &Path) -> Option<u64> {
    let report = read_to_string(root.join("proc/meminfo")).ok()?;
    let total = report.lines().find_map(|line| line.strip_prefix("MemTotal:"))?;
    Some(total.split_whitespace().next()?.parse::<u64>().ok()? << 10)
}

/// The limits of the process's control group, and of those around it. Containers and systemd's `MemoryMax` set them.
fn group_limits(root: &Path) -> Vec<u64> {
    let mut limits = Vec::new();
    for line in read_to_string(root.join("proc/self/cgroup")).unwrap_or_default().lines() {
        let (mount, files, group): (_, &[&str], _) = match line.splitn(3, ':').collect::<Vec<_>>()[..] {
            [_, "", group] => ("sys/fs/cgroup", &["memory.max", "memory.high"], group),
            [_, "memory", group] => ("sys/fs/cgroup/memory", &["memory.limit_in_bytes"], group),
            _ => continue,
        };
        for group in Path::new(group.trim_start_matches('/')).ancestors() {
            let texts = files.iter().filter_map(|file| read_to_string(root.join(mount).join(group).join(file)).ok());
            // A group without a limit has the word `max`.
            limits.extend(texts.filter_map(|text| text.trim().parse::<u64>().ok()));
        }
    }
    limits
}

#[cfg(test)]
mod tests {
    use super::*;

    fn cache_mib(views: usize, files: &[(&str, &str)]) -> Option<u64> {
        let root = tempfile::tempdir().unwrap();
        for (path, text) in files {
            let path = root.path().join(path);
            std::fs::create_dir_all(path.parent().unwrap()).unwrap();
            std::fs::write(path, text).unwrap();
        }
        cache_bytes(root.path(), views).map(|bytes| bytes >> 20)
    }

    #[test]
    fn the_cache_is_a_quarter_of_the_lowest_limit() {
        let machine = ("proc/meminfo", "MemTotal:       16777216 kB\nMemFree: 5 kB\n");
        assert_eq!(cache_mib(1, &[]), None);
        assert_eq!(cache_mib(1, &[machine]), Some(4096));
        assert_eq!(cache_mib(4, &[machine]), Some(1024));

        let service = ("proc/self/cgroup", "0::/system.slice/beam.service\n");
        let unlimited = ("sys/fs/cgroup/system.slice/beam.service/memory.max", "max\n");
        let slice = ("sys/fs/cgroup/system.slice/memory.max", "2147483648\n");
        assert_eq!(cache_mib(1, &[machine, service, unlimited]), Some(4096));
        assert_eq!(cache_mib(1, &[machine, service, unlimited, slice]), Some(512));

        let container = ("proc/self/cgroup", "5:cpu:/docker/a\n4:memory:/docker/a\n");
        let limit = ("sys/fs/cgroup/memory/memory.limit_in_bytes", "1073741824\n");
        assert_eq!(cache_mib(1, &[machine, container, limit]), Some(256));
    }

    #[test]
    fn the_cache_of_terms_follows_within_its_bounds() {
        assert_eq!([32, 1024, 4096].map(|mib| term_cache_bytes(mib << 20) >> 20), [64, 256, 512]);
    }
}
