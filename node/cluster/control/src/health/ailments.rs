//! Findings about nodes that respond, and whose disks, links or processes are sick.

use super::finding::{Cause, Finding, Remedy, Severity};
use beam_wire::message::vitals::{Ailment, Vitals};
use beam_wire::{Name, Role};

/// The names of the kinds of ailments, in JSON and in metrics.
pub const KINDS: [&str; 12] = [
    "slow_disk",
    "stalling_disk",
    "unsaved_view",
    "nearly_full",
    "lossy_link",
    "pauses",
    "rebuilds",
    "too_little_memory",
    "replicas_differ",
    "small_buffers",
    "few_open_files",
    "frozen_files",
];

/// One of [`KINDS`].
pub fn kind_of(ailment: &Ailment) -> &'static str {
    match ailment {
        Ailment::SlowDisk { .. } => "slow_disk",
        Ailment::StallingDisk { .. } => "stalling_disk",
        Ailment::UnsavedView(_) => "unsaved_view",
        Ailment::NearlyFull { .. } => "nearly_full",
        Ailment::LossyLink { .. } => "lossy_link",
        Ailment::Pauses(_) => "pauses",
        Ailment::Rebuilds(_) => "rebuilds",
        Ailment::TooLittleMemory { .. } => "too_little_memory",
        Ailment::ReplicasDiffer(_) => "replicas_differ",
        Ailment::SmallBuffers { .. } => "small_buffers",
        Ailment::FewOpenFiles { .. } => "few_open_files",
        Ailment::FrozenFiles => "frozen_files",
    }
}

/// One finding for each ailment that says more than the `other` findings. A lossy link is one
/// finding for all nodes that use it.
pub(super) fn findings(all: &[Vitals], other: &[Finding]) -> Vec<Finding> {
    let is_full = |node: &Name| {
        other.iter().any(|finding| {
            matches!(
                &finding.cause,
                Cause::LogDiskFull { node: full, .. }
                    if full == node
            )
        })
    };
    let mut found: Vec<(Vec<Name>, &Name, &Ailment)> = Vec::new();
    for (vitals, ailment) in
        all.iter().flat_map(|vitals| vitals.ailments.iter().map(move |ailment| (vitals, ailment)))
    {
        if matches!(ailment, Ailment::NearlyFull { role: Role::Log, .. }) && is_full(&vitals.node) {
            continue;
        }
        let is_same_link = |other: &Ailment| {
            matches!(
                (other, ailment),
                (Ailment::LossyLink { to, .. }, Ailment::LossyLink { to: same, .. })
                    if to == same
            )
        };
        match found
            .iter_mut()
            .find(|(_, datacenter, other)| **datacenter == vitals.datacenter && is_same_link(other))
        {
            Some((nodes, ..)) => nodes.push(vitals.node.clone()),
            None => found.push((vec![vitals.node.clone()], &vitals.datacenter, ailment)),
        }
    }
    let finding = |(nodes, datacenter, ailment): (Vec<Name>, &Name, &Ailment)| {
        let remedy = Remedy::Treat { nodes: nodes.clone(), ailment: ailment.clone() };
        Finding {
            severity: severity(ailment),
            cause: Cause::Ailing {
                nodes,
                datacenter: datacenter.clone(),
                ailment: ailment.clone(),
            },
            remedy: Some(remedy),
        }
    };
    found.into_iter().map(finding).collect()
}

/// Most kernels cut the buffers, and a container cannot change that. Upgrades wait for a healthy
/// cluster, so they would never begin. A link that does lose packets is a finding of its own.
fn severity(ailment: &Ailment) -> Severity {
    match ailment {
        Ailment::SmallBuffers { .. } => Severity::Notice,
        _ => Severity::Degraded,
    }
}

fn listed(nodes: &[Name]) -> String {
    Vec::from_iter(nodes.iter().map(Name::as_str)).join(", ")
}

/// What is wrong.
pub(super) fn sentence(nodes: &[Name], datacenter: &Name, ailment: &Ailment) -> String {
    let node = listed(nodes);
    match ailment {
        Ailment::SlowDisk { role, above } => {
            format!(
                "the {role} disk of {node} is slow: most syncs of the last minute took more than \
                 {above:?}"
            )
        }
        Ailment::StallingDisk { role, stalls, above } => {
            format!(
                "the {role} disk of {node} stalls: {stalls} syncs of the last minute took more \
                 than {above:?}"
            )
        }
        Ailment::UnsavedView(unsaved) => {
            format!(
                "the view disk of {node} hangs: the view has saved nothing for {} s",
                unsaved.as_secs()
            )
        }
        Ailment::NearlyFull { role, room } => format!(
            "the {role} disk of {node} is nearly full: {} MiB are free, and {} MiB are its \
             reserve. Inserts are refused when {} nearly full",
            room.free_bytes >> 20,
            room.reserve_bytes.div_ceil(1 << 20),
            if *role == Role::Log {
                "the voters that a quorum needs are"
            } else {
                "all its replicas are"
            },
        ),
        Ailment::LossyLink { to, percent } => {
            format!(
                "the link from datacenter `{datacenter}` to `{to}` loses at least {percent}% of \
                 the packets of {node}"
            )
        }
        Ailment::Pauses(pauses) => {
            format!("the process of {node} has stood still {pauses} times in the last minute")
        }
        Ailment::Rebuilds(rebuilds) => {
            format!(
                "the data of the view on {node} was damaged and rebuilt {rebuilds} times since \
                 the node started"
            )
        }
        Ailment::ReplicasDiffer(others) => {
            format!(
                "the view of {node} differs from {}, and no majority says which is right",
                listed(others)
            )
        }
        Ailment::SmallBuffers { granted_bytes, wanted_bytes } => format!(
            "the kernel gives {node} UDP buffers of {} KiB instead of {} KiB, so bursts lose packets",
            granted_bytes >> 10,
            wanted_bytes >> 10
        ),
        Ailment::FewOpenFiles { open, limit } => {
            format!("{node} has {open} open files, and its limit is {limit}")
        }
        Ailment::FrozenFiles => format!(
            "the pod of {node} is terminating and waits for its turn, so it gets no new \
             certificates, authorities or topology"
        ),
        Ailment::TooLittleMemory { needed_bytes, limit_bytes } => format!(
            "{node} may need {} MiB of memory with its settings, and its limit is {} MiB",
            needed_bytes >> 20,
            limit_bytes >> 20
        ),
    }
}

/// What helps.
pub(super) fn remedy(nodes: &[Name], ailment: &Ailment) -> String {
    let node = listed(nodes);
    match ailment {
        Ailment::SlowDisk { .. } | Ailment::StallingDisk { .. } | Ailment::UnsavedView(_) => {
            format!(
                "check what else uses that disk of {node}, or replace it; the node continues by \
                 itself"
            )
        }
        Ailment::NearlyFull { role: Role::Log, .. } => {
            format!(
                "free space on {node}, or give it a larger disk; the log is truncated as far as \
                 views and backups allow"
            )
        }
        Ailment::NearlyFull { .. } => {
            format!("delete facts, drop a graph or a database, or give {node} a larger disk")
        }
        Ailment::LossyLink { .. } => {
            "check that link for congestion, faulty hardware and a wrong MTU".into()
        }
        Ailment::Pauses(_) => {
            format!("check {node} for swapping, a processor quota, or an overloaded host")
        }
        Ailment::Rebuilds(_) => {
            format!("replace the disk of {node}, or check its memory; then restart the node")
        }
        Ailment::ReplicasDiffer(_) => "run beam verify --scan, which finds a damaged disk; \
                                       otherwise see \"Replicas differ\" in \
                                       docs/operate/repairs.md"
            .into(),
        Ailment::SmallBuffers { wanted_bytes, .. } => format!(
            "run sysctl -w net.core.rmem_max={wanted_bytes} net.core.wmem_max={wanted_bytes} on \
             the host of {node}, and restart the node"
        ),
        Ailment::FewOpenFiles { .. } => {
            format!("raise the limit of {node} with LimitNOFILE or ulimit -n, and restart the node")
        }
        Ailment::FrozenFiles => format!(
            "fix the other findings, so that {node} can stop. Until then, change neither the \
             authority nor the topology"
        ),
        Ailment::TooLittleMemory { .. } => {
            format!("give {node} more memory, or lower [view] cache_mib")
        }
    }
}
