//! A client fetches the renewals of its certificate from the nodes.

use crate::certificate::{Certificate, Issuer};
use crate::reload::URGENT_INTERVAL;
use crate::{CertError, CredentialFiles, RELOAD_INTERVAL, Renewals};
use beam_wire::env::Env;
use beam_wire::message::node::NodeOwnRenewal;
use beam_wire::quic::{Directory, Lane, Peer, Peers};
use std::time::Duration;

/// How long a node may take to answer.
const FETCH_TIMEOUT: Duration = Duration::from_secs(5);

/// A client asks at least so many times in the time that its certificate has left.
const FETCHES_MIN: u32 = 20;

impl CredentialFiles {
    /// As [`CredentialFiles::keep_current`], for a client that also fetches what
    /// `beam cert renew --publish` has given to the nodes. It uses a renewal only after it has
    /// stored it: otherwise all would look well until the next start, which would fail.
    ///
    /// # Errors
    /// If the files are missing or invalid now.
    pub fn keep_renewed(
        self,
        env: &Env,
        peers: Peers,
        directory: Directory,
    ) -> Result<impl Future<Output = ()> + Send + use<>, CertError> {
        let current = self.clone().keep_current(env, peers.endpoint().clone())?;
        let fetcher = Fetcher { env: env.clone(), files: self, peers, directory };
        Ok(async move {
            tokio::select! { biased;
                () = current => {}
                () = fetcher.run() => {}
            }
        })
    }
}

struct Fetcher {
    env: Env,
    files: CredentialFiles,
    peers: Peers,
    directory: Directory,
}

impl Fetcher {
    /// Asks one node after the other, without end.
    async fn run(&self) {
        let mut reported = String::new();
        for turn in 0..=usize::MAX {
            let left = self.peers.endpoint().tls().not_after.saturating_sub(self.env.unix_time());
            self.env.sleep((left / FETCHES_MIN).clamp(URGENT_INTERVAL, RELOAD_INTERVAL)).await;
            let Some(certificate) = self.fetch(turn).await else { continue };

            let env = self.env.clone();
            let files = self.files.clone();
            let stored = self.env.blocking(move || store(&env, &files, certificate)).await;
            let failure = stored.err().unwrap_or_default();
            if !failure.is_empty() && failure != reported {
                tracing::warn!(
                    "the renewed certificate of {} is not used: {failure}",
                    self.files.name
                );
            }
            reported = failure;
        }
    }

    /// A certificate that is newer than the one in use.
    async fn fetch(&self, turn: usize) -> Option<Vec<u8>> {
        let own = Certificate::of_tls(&self.peers.endpoint().tls())
            .filter(|own| own.issuer == Issuer::Beam)?;
        let node = self.node(&own, turn).await?;
        let request = NodeOwnRenewal { public_key: own.public_key.clone() };
        let reply = node.ask(&request, self.env.now() + FETCH_TIMEOUT).await;
        let found = reply
            .inspect_err(|error| tracing::debug!("no renewal was fetched: {error}"))
            .ok()?
            .certificate?;
        let is_newer =
            Certificate::read(&found[..].into(), "the renewal").ok()?.not_before > own.not_before;
        is_newer.then_some(found)
    }

    /// An idle client may have no connection. It opens one, unless its certificate has expired.
    async fn node(&self, own: &Certificate, turn: usize) -> Option<Peer> {
        if let Some(connected) = in_turn(self.peers.nodes(), turn) {
            return Some(connected);
        }
        if own.not_after < self.env.unix_time() {
            return None;
        }
        let node = in_turn(self.directory.all_nodes(), turn)?;
        self.peers.peer(&node.target(), Lane::Calls).await.ok()
    }
}

fn in_turn<T>(all: Vec<T>, turn: usize) -> Option<T> {
    let at = turn.checked_rem(all.len())?;
    all.into_iter().nth(at)
}

/// The error is a reason for people.
fn store(env: &Env, files: &CredentialFiles, certificate: Vec<u8>) -> Result<(), String> {
    let mut renewals = Renewals::default();
    let added =
        files.load(env).and_then(|credentials| renewals.add(env, &credentials, vec![certificate]));
    if let Some(refusal) = added.map_err(|error| error.to_string())?.first() {
        return Err(refusal.to_string());
    }
    // An expired or revoked certificate must not replace the stored one.
    if renewals == Renewals::default() {
        return Ok(());
    }
    files
        .store(&renewals)
        .map_err(|error| format!("{error}. Set --state or BEAM_STATE to a writable directory"))
}
