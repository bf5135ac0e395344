//! For how long `beam node` waits for its turn after it was told to stop.

use crate::options::duration;
use crate::output::logging::note;
use crate::process::signals::StopSignals;
use beam_server::node::Node;
use beam_wire::env::{Env, HostError, Task, Watched};
use beam_wire::time::display_duration;
use std::sync::Arc;
use std::time::Duration;

/// A longer time would overflow a deadline.
const TURN_MAX: Duration = Duration::from_secs(u32::MAX as u64);
const LOOK_UP_EVERY: Duration = Duration::from_secs(2);

#[derive(Clone, clap::Args)]
pub struct TurnArgs {
    /// When told to stop, run on until the others keep the quorum and a replica without this node,
    /// for this long at most
    #[arg(long, env = "BEAM_STOP_IN_TURN", value_name = "DURATION", value_parser = duration::parse)]
    stop_in_turn: Option<Duration>,
    /// Let others stop in their turn only when this node has been ready for this long, such as the
    /// time for which DNS caches an address
    #[arg(long, env = "BEAM_SETTLE", value_name = "DURATION", value_parser = duration::parse)]
    settle: Option<Duration>,
    /// Wait for no turn once this name has left DNS, as that of a Service does when the whole
    /// datacenter is uninstalled
    #[arg(long, env = "BEAM_INSTALLED_AS", value_name = "HOST")]
    installed_as: Option<String>,
}

/// The options of a running node.
pub struct Turns {
    env: Env,
    args: TurnArgs,
    /// A name that was never found says nothing by its absence: the node may ask DNS servers that
    /// do not know it.
    was_installed: Arc<Watched<bool>>,
    _looking: Option<Task>,
}

impl TurnArgs {
    pub fn start(&self, env: &Env) -> Turns {
        let was_installed = Arc::new(Watched::new(false));
        let look = |host: String| {
            let (own, was_installed) = (env.clone(), was_installed.clone());
            env.tasks().serve("node.installed", async move {
                while own.dns().host(&host).await.is_err() {
                    own.sleep(LOOK_UP_EVERY).await;
                }
                was_installed.update(|was| *was = true);
            })
        };
        Turns {
            env: env.clone(),
            args: self.clone(),
            _looking: self.installed_as.clone().map(look),
            was_installed,
        }
    }
}

impl Turns {
    pub fn settle(&self) -> Duration {
        self.args.settle.unwrap_or_default()
    }

    /// Returns when a node that was told to stop may do so.
    pub async fn wait(&self, node: &Node, signals: &mut StopSignals) {
        let Some(limit) = self.args.stop_in_turn.map(|limit| limit.min(TURN_MAX)) else { return };
        let most = display_duration(limit);
        note(format_args!(
            "beam: the node stops in its turn, or in {most} at the latest. To stop it now, send a \
             second signal"
        ));
        if let Some(host) = &self.args.installed_as
            && !self.was_installed.read(|was| *was)
        {
            tracing::warn!(
                "this node has never found {host} in DNS, so it would not notice an uninstall: \
                 check --installed-as"
            );
        }

        // The kubelet no longer updates the Secrets and ConfigMaps of a terminating pod.
        if self.args.installed_as.is_some() || std::env::var_os("KUBERNETES_SERVICE_HOST").is_some()
        {
            node.report_frozen_files();
        }

        let why = tokio::select! { biased;
            () = node.wait_for_turn() => return,
            _ = node.ended() => "it cannot run on",
            () = signals.next() => "it has got a second signal",
            () = self.uninstalled() => "the name of --installed-as has left DNS",
            () = self.env.sleep(limit) => "the time of --stop-in-turn has passed",
        };
        tracing::warn!("this node stops out of turn, because {why}");
    }

    async fn uninstalled(&self) {
        let Some(host) = &self.args.installed_as else { return std::future::pending().await };
        self.was_installed.wait_for(|was| was.then_some(())).await;
        while self.env.dns().host(host).await != Err(HostError::NotFound) {
            self.env.sleep(LOOK_UP_EVERY).await;
        }
    }
}
