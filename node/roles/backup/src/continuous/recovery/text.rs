//! What a recovery says about backups, for operators.

use super::{BackupCopy, BackupState, RecoveryRefused};
use std::fmt::{self, Display, Formatter};

impl Display for BackupCopy {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        let url = &self.url;
        write!(f, "The backup {url} ")?;
        match &self.state {
            BackupState::Covered { newest } => {
                write!(f, "ends at version {newest}, which the recovery keeps.")
            }
            BackupState::Ahead { newest, last } => {
                write!(
                    f,
                    "ends at version {newest}, but a recovery would lose the entries after {last}."
                )
            }
            BackupState::Unproved { newest, committed } => write!(
                f,
                "ends at version {newest}, but the log is known to be committed only up to entry \
                 {committed}. Its later entries may not be the archived ones."
            ),
            BackupState::Diverged { newest, kept } => write!(
                f,
                "ends at version {newest}, which is not in the known history of these nodes. They \
                 have version {kept}. A restore or a recovery has parted the two, and each may \
                 have writes that the other lacks."
            ),
            BackupState::NotRestorable { newest } => write!(
                f,
                "ends at version {newest}, which a recovery would not keep. That version cannot \
                 be restored either, because no base leads to it."
            ),
            BackupState::Unreadable { why } => write!(f, "cannot be used: {why}."),
            BackupState::Ignored => write!(
                f,
                "is ignored. If it has later entries, the recovery loses those archived writes, \
                 and its writer is refused until you run `beam backup {url} --take-over` once."
            ),
        }
    }
}

impl Display for RecoveryRefused {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        let BackupCopy { url, state } = &self.0;
        writeln!(
            f,
            "nothing was changed, because a recovery could lose writes that are archived in {url}."
        )?;

        match state {
            BackupState::Unreadable { .. } => writeln!(
                f,
                "That backup cannot be used. Check its URL and the credentials, and run this \
                 again. If the backup has another URL or path here, name that with --backup, and \
                 the old one with --without-backup."
            )?,
            BackupState::Diverged { .. } => writeln!(
                f,
                "If another cluster has taken over from this one, keep using that cluster, and \
                 leave this one stopped."
            )?,
            BackupState::NotRestorable { .. } => writeln!(
                f,
                "If `beam backup list {url}` shows a later version than the nodes have, restore \
                 that one: start all nodes in empty directories with `--restore-from {url} --to \
                 VERSION`."
            )?,
            _ => {}
        }
        if let Some(newest) = state.version_to_restore() {
            writeln!(
                f,
                "To continue from the backup, restore it. If it is encrypted, add --key FILE to \
                 each command.\n  1. Check that `beam backup list {url}` shows version \
                 {newest}.\n  2. Stop all nodes, and move their data directories away.\n  3. \
                 Replace the lost nodes, or remove them from topology.toml: a restore waits for \
                 all log nodes.\n  4. Start every node with `--restore-from {url}`, and without \
                 --to.\n  5. Start a writer, unless one still runs: `beam backup {url} --follow`."
            )?;
        }

        write!(
            f,
            "To give up what only the backup has, run this again with `--without-backup {url}`. \
             Its writer then needs --take-over"
        )
    }
}
