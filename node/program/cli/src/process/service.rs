//! A process as a service: what it tells systemd, and its limits. Without systemd, nothing is sent.

use beam_wire::Name;
use beam_wire::env::{Env, Task, Watched};
use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};
use sd_notify::NotifyState;
use std::path::PathBuf;
use std::sync::Arc;

/// Reports that the process serves.
pub fn ready() {
    notify(NotifyState::Ready);
}

/// Reports that all files are loaded, and where the database is. The Python client waits for this.
pub fn prepared(url: &str) {
    notify(NotifyState::Custom(&format!("X_BEAM_URL={url}")));
}

/// Reports that it has begun to stop.
pub fn stopping() {
    notify(NotifyState::Stopping);
}

/// Feeds the watchdog, if there is one. That ends when the threads that serve requests hang, or the
/// node has a reason why it `needs_restart`. Other nodes play no part in it: a restart does not
/// bring them back.
pub fn watchdog(env: &Env, needs_restart: Arc<Watched<Option<String>>>) -> Option<Task> {
    let (limit, clock) = (sd_notify::watchdog_enabled()?, env.clone());
    Some(env.tasks().serve("service.watchdog", async move {
        loop {
            if needs_restart.read(Option::is_none) {
                notify(NotifyState::Watchdog);
            }
            clock.sleep(limit / 3).await;
        }
    }))
}

/// The directory in memory that systemd keeps for a node across its restarts. Writing there never
/// waits for a disk.
pub fn runtime_directory(node: &Name) -> Option<PathBuf> {
    // Another one was inherited from a service that may run several nodes.
    std::env::var_os("RUNTIME_DIRECTORY")
        .map(PathBuf::from)
        .filter(|directory| directory.ends_with(node.as_str()))
}

fn notify(state: NotifyState<'_>) {
    if let Err(error) = sd_notify::notify(&[state]) {
        tracing::warn!("cannot notify systemd: {error}");
    }
}

/// Raises the limit of open files as far as allowed. The usual limit is 1,024, but an HTTP
/// connection takes two, and a view at least one for each database.
pub fn allow_many_files() {
    let limit = getrlimit(Resource::Nofile);
    if let Err(error) = setrlimit(Resource::Nofile, Rlimit { current: limit.maximum, ..limit }) {
        tracing::info!("the limit of open files stays as it is: {error}");
    }
}
