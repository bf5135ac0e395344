//! Which archived writes a restore may skip.
//!
//! The flags of a restore tend to stay in a unit file, and apply again after the next disaster. So
//! an operator's consent names what is given up, and does not extend to anything that is written
//! later.

use crate::continuous::ContinuousError;
use beam_wire::command::Command;
use beam_wire::message::log::Entry;
use beam_wire::{Epoch, Version};

/// What the caller of a restore has agreed to.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Consent {
    /// All writes after the goal may be skipped.
    Full,
    /// The goal comes from flags, which may be those of an earlier restore.
    Flags {
        /// The value of `--discard-epoch`.
        discard_epoch: Option<Epoch>,
        /// The goal was given as a duration before now, so it names another version at each
        /// restore.
        is_relative: bool,
    },
}

/// What a goal gives of a backup, and what it skips.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Extent {
    /// The version of the goal.
    pub version: Version,
    /// The newest entry of the backup.
    pub newest: Version,
    /// The newest epoch that has writes of its own, and that began after the goal or beside it.
    pub skipped: Option<Epoch>,
}

impl Consent {
    /// Fails, with the flags that work, unless the consent covers what is skipped.
    pub(crate) fn check(self, url: &str, extent: Extent) -> Result<(), ContinuousError> {
        let Consent::Flags { discard_epoch, is_relative } = self else { return Ok(()) };
        let Extent { version, newest, skipped } = extent;
        let may_be_left_over = is_relative && newest.epoch > Epoch(1) && version != newest;
        let why = match skipped {
            Some(epoch) if discard_epoch != Some(epoch) => format!(
                "--to names version {version}, but the database has lived on in epoch {epoch}, \
                 and {url} has its writes up to version {newest}"
            ),
            None if may_be_left_over => format!(
                "a relative --to may be left over from an earlier restore. It now names version \
                 {version}, but {url} has writes up to version {newest}"
            ),
            _ => return Ok(()),
        };
        Err(ContinuousError::NotRestorable(format!(
            "{why}. To restore them too, remove --to (or BEAM_RESTORE_TO). To give them up, start \
             with {}. To look at the past, add --copy",
            self.flags_for(extent)
        )))
    }

    /// The flags that restore exactly this extent.
    pub(crate) fn flags_for(self, extent: Extent) -> String {
        match extent.skipped.filter(|_| self != Consent::Full) {
            Some(epoch) => format!("--to {} --discard-epoch {epoch}", extent.version),
            None => format!("--to {}", extent.version),
        }
    }
}

/// Whether an entry may have changed the data. Those that begin an epoch or a format do not.
pub(crate) fn is_write(entry: &Entry) -> bool {
    match entry {
        Entry::Skip => false,
        Entry::Data { body, .. } => {
            !matches!(Command::decode(body), Ok(Command::Begin(_) | Command::Upgrade(_)))
        }
    }
}
