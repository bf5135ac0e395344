//! Follows `topology.toml` while a process runs, and logs what each change has done.

use super::{LiveTopology, Reloaded, read};
use crate::env::Env;
use crate::env::text::read_text;
use crate::ids::Name;
use crate::message::config::UnappliedTopology;
use futures::{Stream, StreamExt};
use std::path::PathBuf;
use std::pin::pin;
use std::time::Duration;

/// How often the file is read. A change counts once two reads agree, because a file that is half
/// written may be valid.
const READ_EVERY: Duration = Duration::from_millis(500);

/// The file from which a running process has its topology.
pub struct TopologyFile {
    /// Where it is.
    pub path: PathBuf,
    /// The topology of the process.
    pub topology: LiveTopology,
    /// The nodes of the process; none for a client.
    pub own: Vec<Name>,
}

/// The text of the file, or why it cannot be read.
type Content = Result<String, String>;

impl TopologyFile {
    /// Takes over each change of the file within a second, and at once for each item of `requests`.
    /// A file that is missing or invalid is logged, and changes nothing. Never returns.
    pub async fn follow(self, env: Env, requests: impl Stream<Item = ()>) {
        let mut requests = pin!(requests.chain(futures::stream::pending()));
        let (mut last, mut taken): (Option<Content>, Option<Content>) = (None, None);
        loop {
            let is_requested = env.timeout(READ_EVERY, requests.next()).await.is_ok();
            let path = self.path.clone();
            let content =
                env.blocking(move || read_text(&path).map_err(|error| error.to_string())).await;
            let is_new = last.as_ref() == Some(&content) && taken != last;
            if is_requested || is_new {
                if let Err(why) = self.take_over(&content, is_requested) {
                    tracing::warn!(
                        "{} is not reloaded, and the topology stays as it was: {why}",
                        self.path.display()
                    );
                    self.topology.set_unapplied(Some(UnappliedTopology::Refused(why)));
                }
                taken = Some(content.clone());
            }
            last = Some(content);
        }
    }

    fn take_over(&self, content: &Content, is_requested: bool) -> Result<(), String> {
        let name = self.path.display().to_string();
        let file = read::parse(content.as_ref()?, &name).map_err(|error| error.to_string())?;
        let running = self.topology.get();
        let Reloaded { topology, changes, need_restart } =
            running.reload(&file, &self.own).map_err(|why| why.to_string())?;
        if topology != *running {
            self.topology.set(topology);
        }
        // `beam` prints the events of this target whatever the log level.
        match &changes[..] {
            [] if is_requested && need_restart.is_empty() => {
                tracing::info!(
                    target: "beam::process",
                    "{name} is reloaded: no node or datacenter has changed"
                );
            }
            [] => {}
            _ => {
                tracing::info!(
                    target: "beam::process",
                    "{name} is reloaded: {}",
                    changes.join("; ")
                )
            }
        }
        if !need_restart.is_empty() {
            tracing::warn!(
                "these settings of {name} take effect when this process restarts: {}",
                need_restart.join(", ")
            );
        }

        let deferred: Vec<String> = need_restart.into_iter().map(String::from).collect();
        self.topology
            .set_unapplied((!deferred.is_empty()).then_some(UnappliedTopology::Deferred(deferred)));
        Ok(())
    }
}
