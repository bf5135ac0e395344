//! Prints only whole change sets, each followed by its place. Fuseki applies the rows of an
//! unfinished one, and rdflib those of an aborted one, so a change set waits here until its end has
//! arrived.

use crate::output::logging::note;
use crate::process::signals::StopSignals;
use anyhow::{Context, Result};
use beam_client::{Place, Version};
use beam_rdf::read::patch::{BEGIN, COMMIT};
use beam_wire::env::{Env, Task};
use std::io::{self, Seek, Write};
use std::sync::Arc;
use std::time::Duration;
use tempfile::SpooledTempFile;
use tokio::sync::{Mutex, watch};
use tokio::time::Instant;

/// A larger change set waits in a temporary file.
const IN_MEMORY_BYTES_MAX: usize = 4 << 20;

/// While nothing matches, the place is printed so often, so that the last one in a file does not
/// grow too old.
const QUIET_PLACE_EVERY: Duration = Duration::from_secs(60);

/// How long a signal waits for a change set that is being printed.
const PRINTED_WITHIN: Duration = Duration::from_secs(5);

/// The standard output of `beam changes`.
pub struct ChangeOutput {
    env: Env,
    staged: SpooledTempFile,
    /// All changes up to here are printed.
    place: watch::Sender<Option<Place>>,
    /// The last place in the output, and when it was printed.
    printed: Option<(Place, Instant)>,
    /// Locked during each write. After a signal, it stays locked until the process ends.
    printing: Arc<Mutex<Printing>>,
    _signals: Task,
}

#[derive(Default)]
struct Printing {
    has_block: bool,
}

impl ChangeOutput {
    /// From now on, Ctrl-C and SIGTERM complete the output, name the place at which to resume, run
    /// `cleanup`, and end the process.
    pub fn start(
        env: &Env,
        cleanup: impl Future<Output = ()> + Send + 'static,
    ) -> Result<ChangeOutput> {
        let (place, printed) = watch::channel(None);
        let printing = Arc::new(Mutex::new(Printing::default()));
        let (clock, lock) = (env.clone(), printing.clone());
        let interrupted = async move {
            let guard = clock.timeout(PRINTED_WITHIN, lock.lock_owned()).await;
            if guard.is_err() {
                note(format_args!(
                    "warning: the output may end within a transaction, because its reader is too \
                     slow"
                ));
            }
            let place = *printed.borrow();
            if let Some(place) =
                place.filter(|_| guard.as_ref().is_ok_and(|printing| !printing.has_block))
                && let Err(error) = writeln!(io::stdout(), "{BEGIN}\n{COMMIT}\n# place {place}")
            {
                note(format_args!("warning: cannot end the output: {error}"));
            }
            say_where_to_resume(place);
            cleanup.await;
            guard
        };
        // In a task of its own, since the command may be blocked in writing.
        let _signals =
            env.tasks().serve("cli.signals", StopSignals::listen()?.end_process_after(interrupted));
        let staged = SpooledTempFile::new(IN_MEMORY_BYTES_MAX);
        Ok(ChangeOutput { env: env.clone(), staged, place, printed: None, printing, _signals })
    }

    /// The place up to which all changes are printed.
    pub fn place(&self) -> Option<Place> {
        *self.place.borrow()
    }

    /// For a feed that cannot continue at its place: the command then does not say to resume there.
    pub fn forget_place(&mut self) {
        self.place.send_replace(None);
    }

    /// Whether all changes up to a version are printed. False without a version.
    pub fn has_reached(&self, until: Option<Version>) -> bool {
        self.place().zip(until).is_some_and(|(place, until)| place.version >= until)
    }

    /// Keeps some text until [`ChangeOutput::print`].
    pub fn stage(&mut self, text: &[u8]) -> Result<()> {
        self.staged
            .write_all(text)
            .context("cannot keep a large transaction in a temporary file: make room in TMPDIR")
    }

    pub fn discard(&mut self) {
        self.staged = SpooledTempFile::new(IN_MEMORY_BYTES_MAX);
    }

    /// Prints the staged text, which must have all changes up to a place.
    pub async fn print(&mut self, place: Place) -> Result<()> {
        let printing = self.printing.clone();
        let mut printing = printing.lock().await;
        let has_changes = self.staged.stream_position()? > 0;
        let is_outdated = |(printed, at): (Place, Instant)| {
            printed != place && self.env.now() - at >= QUIET_PLACE_EVERY
        };
        if has_changes || self.printed.is_none_or(is_outdated) {
            self.write(place)?;
        }
        printing.has_block |= has_changes;
        self.place.send_replace(Some(place));
        Ok(())
    }

    /// Ends the output, and returns the outcome of the command.
    pub async fn finish(&mut self, outcome: Result<()>) -> Result<()> {
        let printing = self.printing.clone();
        let mut printing = printing.lock().await;
        self.discard();
        if let (Ok(()), Some(place)) = (&outcome, self.place()) {
            // A patch without a transaction counts as cut off.
            let lacks_block = !std::mem::replace(&mut printing.has_block, true);
            if lacks_block {
                self.stage(format!("{BEGIN}\n{COMMIT}\n").as_bytes())?;
            }
            if lacks_block || self.printed.is_none_or(|(printed, _)| printed != place) {
                self.write(place)?;
            }
        }
        // Whatever has closed the pipe may not have applied all that was written.
        if !outcome.as_ref().is_err_and(crate::exit::is_broken_pipe) {
            say_where_to_resume(self.place());
        }
        outcome
    }

    fn write(&mut self, place: Place) -> Result<()> {
        self.stage(format!("# place {place}\n").as_bytes())?;
        self.staged.rewind()?;
        let mut stdout = io::stdout().lock();
        io::copy(&mut self.staged, &mut stdout)?;
        stdout.flush()?;

        self.discard();
        self.printed = Some((place, self.env.now()));
        Ok(())
    }
}

fn say_where_to_resume(place: Option<Place>) {
    if let Some(place) = place {
        note(format_args!(
            "All changes up to version {} are printed. Resume with --after {place}",
            place.version
        ));
    }
}
