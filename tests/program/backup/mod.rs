//! Backups and restores as docs/recover/ shows them, with real processes.

mod databases;
mod fail_over;
mod formats;
mod jobs;
mod life;
mod private;
mod recover;
mod restore;
mod single_node;
