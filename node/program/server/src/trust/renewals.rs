//! The renewed certificates that a node keeps for the whole cluster, and passes on.

use super::{SPREAD_TIMEOUT, Trust};
use beam_certs::{CertError, CredentialFiles, RENEWALS_PER_CALL, Renewals};
use beam_wire::env::Env;
use beam_wire::message::node::{
    NodeOwnRenewal, NodeOwnRenewalReply, NodeRenewals, NodeRenewalsReply,
};
use beam_wire::quic::{Handle, Peer, Peers};
use beam_wire::{CallError, Code, Name};
use futures::future::join_all;
use std::collections::BTreeMap;
use std::time::Duration;
use tokio::time::Instant;

/// A node that has refused certificates gets them again after this time. It may have a new `ca.pem`
/// by then.
const OFFER_AGAIN_AFTER: Duration = Duration::from_secs(60);

/// The renewals of a node. They are on its disk before they are here.
pub(super) struct Stored {
    renewals: Renewals,
    /// Counts the changes.
    version: u64,
}

/// What another node has received.
pub(super) struct Delivery {
    /// The process of the other node.
    boot: u64,
    version: u64,
    again: Option<Instant>,
}

impl Stored {
    pub(super) fn load(files: Option<&CredentialFiles>) -> Stored {
        let renewals = files.map(CredentialFiles::renewals).transpose().unwrap_or_else(|error| {
            tracing::warn!(
                "the stored renewals are ignored, and other nodes will send them again: {error}"
            );
            None
        });
        Stored { renewals: renewals.unwrap_or_default(), version: 0 }
    }
}

impl Trust {
    /// Answers [`NodeRenewals`].
    pub async fn serve_renewals(&self, mut call: Handle<NodeRenewals>) -> Result<(), CallError> {
        let refused =
            self.store(std::mem::take(&mut call.request.certificates)).await.map_err(|error| {
                tracing::error!("renewed certificates cannot be stored: {error}");
                CallError::elsewhere(Code::Internal, error.to_string())
            })?;
        call.reply(&NodeRenewalsReply {
            refused: refused.iter().map(CertError::to_string).collect(),
        })
        .await
    }

    /// Returns why certificates are refused. The task that watches the files takes our own
    /// certificate from the disk.
    async fn store(&self, certificates: Vec<Vec<u8>>) -> Result<Vec<CertError>, CertError> {
        let mut stored = self.renewals.lock().await;
        let env = self.env.clone();
        let credentials = self.credentials().clone();
        let mut renewals = stored.renewals.clone();
        let adding = move || {
            renewals.add(&env, &credentials, certificates).map(|refused| (renewals, refused))
        };
        let (renewals, refused) = self.env.blocking(adding).await?;
        if renewals == stored.renewals {
            return Ok(refused);
        }

        if let Some(files) = self.files.clone() {
            let renewals = renewals.clone();
            self.env.blocking(move || files.store(&renewals)).await?;
        }
        *stored = Stored { renewals, version: stored.version + 1 };
        Ok(refused)
    }

    /// Answers [`NodeOwnRenewal`].
    pub async fn serve_own_renewal(
        &self,
        mut call: Handle<NodeOwnRenewal>,
    ) -> Result<(), CallError> {
        let stored = self.renewals.lock().await;
        let certificate = stored
            .renewals
            .find(&call.peer.identity, &call.request.public_key)
            .map(|der| der.to_vec());
        drop(stored);
        call.reply(&NodeOwnRenewalReply { certificate }).await
    }

    /// Gives the renewals to the connected nodes that lack them. A node that has restarted gets
    /// them again.
    pub(super) async fn spread_renewals(
        &self,
        peers: &Peers,
        delivered: &mut BTreeMap<Name, Delivery>,
    ) {
        let stored = self.renewals.lock().await;
        let version = stored.version;
        let now = self.env.now();
        let mut lacking = peers.nodes();
        lacking.retain(|peer| {
            let hello = &peer.info().hello;
            let Some(last) = delivered.get(&hello.name) else { return true };
            (last.boot, last.version) != (hello.boot, version)
                || last.again.is_some_and(|again| again <= now)
        });
        if lacking.is_empty() {
            return;
        }
        let certificates = stored.renewals.certificates();
        drop(stored);

        let answers =
            join_all(lacking.iter().map(|peer| deliver_renewals(&self.env, peer, &certificates)))
                .await;
        for (peer, answer) in lacking.iter().zip(answers) {
            let hello = &peer.info().hello;
            let again = match answer {
                Ok(refused) => refused.first().map(|why| {
                    tracing::debug!("{} has refused a renewed certificate: {why}", hello.name);
                    now + OFFER_AGAIN_AFTER
                }),
                // A tool that uses the certificate of a node.
                Err(error) if error.code == Code::UnknownKind => None,
                Err(error) => {
                    tracing::debug!(
                        "{} has not received the renewed certificates yet: {error}",
                        hello.name
                    );
                    continue;
                }
            };
            delivered.insert(hello.name.clone(), Delivery { boot: hello.boot, version, again });
        }
    }
}

/// Gives certificates to a node, and returns why it refuses some.
pub async fn deliver_renewals(
    env: &Env,
    node: &Peer,
    certificates: &[Vec<u8>],
) -> Result<Vec<String>, CallError> {
    let mut refused = Vec::new();
    for batch in certificates.chunks(RENEWALS_PER_CALL) {
        let request = NodeRenewals { certificates: batch.to_vec() };
        refused.extend(node.ask(&request, env.now() + SPREAD_TIMEOUT).await?.refused);
    }
    Ok(refused)
}
