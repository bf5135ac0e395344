//! Which nodes have certificates that were not renewed in time.

use beam_certs::Validity;
use beam_wire::Name;
use beam_wire::env::Env;
use beam_wire::internal::DirectoryInternals;
use beam_wire::quic::{Directory, Lane, Peers};
use futures::future::join_all;
use std::time::Duration;

/// How long a node may take to connect. Others report it if it does not respond.
pub const CONNECT_TIMEOUT: Duration = Duration::from_secs(2);

/// A node whose certificate expires before long.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Expiring {
    /// The node.
    pub node: Name,
    /// Whole days until then.
    pub days: u64,
}

impl Expiring {
    /// Returns the node as expiring if a certificate with this validity should have been renewed by
    /// now, and none otherwise. All times are Unix times.
    pub fn of(
        node: &Name,
        not_before: Duration,
        not_after: Duration,
        now: Duration,
    ) -> Option<Expiring> {
        let validity = Validity { not_before, not_after };
        validity
            .is_overdue(now)
            .then(|| Expiring { node: node.clone(), days: validity.days_left(now) })
    }
}

/// Connects to every node that DNS names, and looks at its certificate. That needs no permission.
/// `peers` must be new: an existing connection shows the certificate that the node had when it was
/// opened.
pub async fn survey(env: &Env, peers: &Peers, directory: &Directory) -> Vec<Expiring> {
    let looking = directory.all_nodes().into_iter().map(|node| async move {
        let peer = env
            .timeout(CONNECT_TIMEOUT, peers.peer(&node.target(), Lane::Calls))
            .await
            .ok()?
            .ok()?;
        let Validity { not_before, not_after } = Validity::of_peer(&peer);
        Expiring::of(&node.node, not_before, not_after, env.unix_time())
    });
    join_all(looking).await.into_iter().flatten().collect()
}
