//! Shows the progress of a load on stderr.

use super::logging::note;
use crate::options::database::option_in_hints;
use beam_client_core::LoadId;
use beam_load::Observer;
use indicatif::{ProgressBar, ProgressStyle};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

/// Draws a bar for each step if stderr is a terminal, and prints notes above it.
pub struct Terminal(Mutex<ProgressBar>);

impl Terminal {
    pub fn shared() -> Arc<dyn Observer> {
        Arc::new(Terminal(Mutex::new(ProgressBar::hidden())))
    }

    fn bar(&self) -> MutexGuard<'_, ProgressBar> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Observer for Terminal {
    fn note(&self, line: &str) {
        self.bar().suspend(|| note(line));
    }

    fn begin_step(&self, title: &str, bytes: Option<u64>) {
        *self.bar() = progress_bar(bytes, title);
    }

    fn set_bytes(&self, bytes: u64) {
        self.bar().set_position(bytes);
    }

    fn set_state(&self, state: String) {
        self.bar().set_message(state);
    }

    fn end_step(&self) {
        std::mem::replace(&mut *self.bar(), ProgressBar::hidden()).finish_and_clear();
    }
}

/// A bar for so many bytes, or else a spinner.
pub fn progress_bar(size: Option<u64>, name: &str) -> ProgressBar {
    let bar = match size {
        Some(size) => ProgressBar::new(size),
        None => ProgressBar::new_spinner(),
    };
    let template = match size {
        Some(_) => "{prefix} {wide_bar} {percent}%  {msg}  {eta} left",
        None => "{prefix} {spinner} {msg}  {elapsed}",
    };
    bar.set_style(ProgressStyle::with_template(template).expect("a valid template"));
    bar.set_prefix(name.to_owned());
    bar.enable_steady_tick(Duration::from_millis(200));
    bar
}

pub fn say_how_to_undo(load: Option<LoadId>) {
    if let Some(load) = load {
        note(format_args!("to undo this load: {}", revert_command(load)));
    }
}

pub fn revert_command(load: LoadId) -> String {
    format!("beam revert {load}{}", option_in_hints())
}
