//! Which machines have an intact copy of each entry and of each range of facts.
//!
//! A role that works has what it has stored. A role that is stopped or out of service still has
//! what it had last, for as long as most of those files are on its disks under any name.

use crate::site::{Machine, Site};
use beam_control::partitions::covers;
use beam_disk::Disk;
use beam_disk::sim::SimDisk;
use beam_wire::message::log::LogInfoReply;
use beam_wire::message::view::Served;
use beam_wire::{LogIndex, Name};
use std::collections::{BTreeMap, BTreeSet};
use std::ops::RangeInclusive;

/// The copies that the machines had at the last look.
#[derive(Default)]
pub struct Copies {
    logs: BTreeMap<Name, LogCopy>,
    views: BTreeMap<Name, ViewCopy>,
    /// The entries that a fault has damaged, by the Raft id of their log.
    decayed: BTreeSet<(u64, LogIndex)>,
    /// The entries before this one were truncated.
    first: LogIndex,
    /// The machines that a fault has taken. No node can know whether they return.
    pub dead: BTreeSet<Name>,
}

struct LogCopy {
    raft_id: u64,
    entries: RangeInclusive<LogIndex>,
    segments: Segments,
}

struct ViewCopy {
    serves: Vec<Served>,
    applied: LogIndex,
    segments: Segments,
}

/// The files that hold a copy.
struct Segments {
    /// The length of each file, by which it is recognized after it was renamed.
    lengths: Vec<u64>,
    are_kept: bool,
}

impl Copies {
    pub fn look(&mut self, site: &Site) {
        for machine in site.machines() {
            self.look_at_log(site, &machine);
            self.look_at_view(site, &machine);
        }
        // A truncation reaches all logs. A single log that begins later has lost its entries.
        let mut firsts = Vec::from_iter(self.logs.values().map(|log| *log.entries.start()));
        firsts.sort();
        if let [.., second_latest, _] = firsts[..] {
            self.first = self.first.max(second_latest);
        }
    }

    fn look_at_log(&mut self, site: &Site, machine: &Machine) {
        let Some(disk) = machine.log_disk(site) else { return };
        let disks = [SimDisk::clone(&disk)];
        let before = self.logs.get_mut(&machine.name);
        let Some(LogInfoReply { raft_id, first, last: Some(mut last), .. }) =
            machine.progress().log
        else {
            if let Some(copy) = before {
                copy.segments.look_for(&disks);
            }
            return;
        };
        // Only a fault takes committed entries from the end of a log.
        if let Some(before) = before.filter(|before| before.raft_id == raft_id) {
            last = last.max(*before.entries.end());
        }
        let segments = Segments::on(&disks, |name| name.starts_with("segment-"));
        self.logs
            .insert(machine.name.clone(), LogCopy { raft_id, entries: first..=last, segments });
    }

    fn look_at_view(&mut self, site: &Site, machine: &Machine) {
        let views = machine.progress().views;
        if let Some(view) = views.into_iter().find(|view| view.status.state.answers()) {
            let disks = machine.disks_of_view(site, view.number);
            let copy = ViewCopy {
                serves: view.status.serves,
                applied: view.status.applied,
                segments: Segments::on(&disks, |name| name.ends_with(".segment")),
            };
            self.views.insert(machine.name.clone(), copy);
        } else if let Some(copy) = self.views.get_mut(&machine.name) {
            copy.segments.look_for(&site.view_disks.kept_below(&machine.view_directory()));
        }
    }

    /// Notes that a fault has damaged an entry in the log of a machine.
    pub fn decay(&mut self, machine: &Name, entry: LogIndex) {
        self.decayed.insert((self.logs[machine].raft_id, entry));
    }

    /// The ranges of all views that have answered.
    pub fn ranges(&self) -> BTreeSet<Served> {
        self.views.values().flat_map(|view| view.serves.iter().copied()).collect()
    }

    /// Counts the entries up to an index that are neither truncated nor intact in any log.
    pub fn missing_entries(&self, committed: LogIndex) -> usize {
        let entries = (self.first.0..=committed.0).map(LogIndex);
        entries.filter(|entry| !self.has_entry(*entry)).count()
    }

    fn has_entry(&self, entry: LogIndex) -> bool {
        self.logs.iter().any(|(machine, log)| {
            let is_intact = log.segments.are_kept && !self.decayed.contains(&(log.raft_id, entry));
            is_intact && log.entries.contains(&entry) && !self.dead.contains(machine)
        })
    }

    /// Whether views have the facts of a range that are in no log any more.
    pub fn has_facts(&self, range: Served) -> bool {
        let usable = self.views.iter().filter(|(machine, view)| {
            let reaches_log = view.applied.next() >= self.first;
            view.segments.are_kept && reaches_log && !self.dead.contains(*machine)
        });
        self.first <= LogIndex(1) || covers(usable.flat_map(|(_, view)| &view.serves), &[range])
    }
}

impl Segments {
    fn on(disks: &[SimDisk], is_segment: impl Fn(&str) -> bool) -> Segments {
        Segments { lengths: lengths(disks, is_segment), are_kept: true }
    }

    /// The newest files may have changed since they were seen, so half of the bytes are enough.
    fn look_for(&mut self, disks: &[SimDisk]) {
        let mut present = lengths(disks, |name| name.contains("segment"));
        let mut kept_bytes = 0;
        for length in &self.lengths {
            if let Some(at) = present.iter().position(|other| other == length) {
                kept_bytes += present.swap_remove(at);
            }
        }
        self.are_kept = 2 * kept_bytes >= self.lengths.iter().sum();
    }
}

fn lengths(disks: &[SimDisk], is_wanted: impl Fn(&str) -> bool) -> Vec<u64> {
    let mut lengths = Vec::new();
    for disk in disks {
        let names = disk.list().expect("a disk has power again right after a cut");
        let wanted = names.iter().filter(|name| is_wanted(name));
        lengths.extend(wanted.map(|name| disk.len(name).expect("the file is listed")));
    }
    lengths
}
