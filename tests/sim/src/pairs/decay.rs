//! Damage in old data, which only a scan or a copy reads.

use super::{Pair, log_of};
use crate::check::log::LogSlot;
use crate::scenario::Kind;
use crate::site::Machine;
use anyhow::{Context, Result, bail, ensure};
use beam_disk::Disk;
use beam_disk::sim::SimDisk;
use beam_wire::Role;
use beam_wire::message::log::Entry;
use std::rc::Rc;

/// So many bytes of an entry find it in a segment.
const SAMPLE_BYTES: usize = 32;

/// A damaged file.
pub struct Decay {
    machine: Rc<Machine>,
    role: Role,
    file: String,
    /// The content on the disk, whatever the page cache has.
    content: Vec<u8>,
}

impl Pair<'_> {
    /// Damages one of the old entries in the log of a machine.
    pub(super) fn decay_entry(&self, machine: &Rc<Machine>) -> Result<()> {
        // The last ones may be in the open segment, or in the cache.
        let version = self.chance.pick(&self.old_entries.borrow()[..2]);
        // A log that is short of room is truncated early.
        if log_of(machine).is_some_and(|log| log.first > version.index) {
            return Ok(());
        }
        let served = self.site.recorder.logs.borrow().step(version);
        let Some(LogSlot::Entry(Entry::Data { body, .. })) = served else {
            bail!("no reader has got the entry {version}");
        };
        let disk = machine.log_disk(self.site).context("a voter has a log")?;
        // An entry of this size begins a run, whose first page has its first bytes.
        let sample = &body[1000..][..SAMPLE_BYTES];
        for file in disk.list()?.into_iter().rev().filter(|name| name.starts_with("segment-")) {
            let content = disk.bytes(&file)?;
            // redb may have left earlier copies of the page.
            let windows = (0..).zip(content.windows(SAMPLE_BYTES));
            let places = Vec::from_iter(windows.filter(|(_, at)| *at == sample).map(|(at, _)| at));
            if !places.is_empty() {
                self.note(format!("entry {version} decays in {file} of {}", machine.name));
                self.harm.note_decayed_entry(&machine.name, version.index);
                return self.decay(machine, Role::Log, &disk, file, &places);
            }
        }
        bail!("no segment of {} has the entry {version}", machine.name)
    }

    /// Damages the largest segment of the victim's view.
    pub(super) fn decay_segment(&self) -> Result<()> {
        let view = self.victim.progress().views.pop().context("the victim has no view")?;
        let disk = self.victim.disks_of_view(self.site, view.number).pop();
        let disk = disk.context("the view has no files")?;
        let durable = disk.copy();
        let mut segments = Vec::new();
        for file in disk.list()?.into_iter().filter(|name| name.ends_with(".segment")) {
            // A segment that is being written has no durable name yet.
            segments.push((durable.len(&file).unwrap_or(0), file));
        }
        let (bytes, file) = segments.into_iter().max().context("the view has no segment")?;
        self.note(format!("{file} of {} decays", self.victim.name));
        self.harm.note_decayed_view(&self.victim.name);
        self.decay(&self.victim, Role::View, &disk, file, &[bytes / 2])
    }

    /// Flips a bit at these places. After a failed sync, the page cache still has the right bytes.
    fn decay(
        &self,
        machine: &Rc<Machine>,
        role: Role,
        disk: &SimDisk,
        file: String,
        places: &[u64],
    ) -> Result<()> {
        self.site.recorder.note_damage(&machine.name, role);
        let intact = disk.bytes(&file)?;
        for &at in places {
            disk.flip(&file, at, 1)?;
        }
        if self.event.kind == Kind::FailedSync {
            let opened = disk.open(&file)?;
            opened.write(0, &intact)?;
            disk.fail_syncs(true);
            ensure!(opened.sync_data().is_err(), "the simulated disk has not failed");
            disk.fail_syncs(false);
        }
        let content = disk.copy().bytes(&file)?;
        self.decays.borrow_mut().push(Decay { machine: machine.clone(), role, file, content });
        Ok(())
    }

    /// The machines that still use a damaged file.
    pub(super) fn decayed_machines(&self) -> Vec<Rc<Machine>> {
        let is_in_use = |decay: &&Decay| {
            let disks = decay.machine.disks_of(self.site, decay.role);
            let mut contents = disks.iter().filter_map(|disk| disk.copy().bytes(&decay.file).ok());
            contents.any(|content| content == decay.content)
        };
        self.decays.borrow().iter().filter(is_in_use).map(|decay| decay.machine.clone()).collect()
    }

    pub(super) fn has_decay(&self) -> bool {
        !self.decayed_machines().is_empty()
    }
}
