//! What a node trusts while it runs: its certificate, the root certificates and the revocations.
//! All of them may change.
//!
//! An operator changes the files in the certificate directory. Revocations and renewed certificates
//! also come from other nodes: each node passes on what it has, so it is enough that a single node
//! gets them. They are kept in the data directory, because the other may be read-only. If the
//! certificate directory has `ca.key`, as on a machine that runs a whole cluster, the node renews
//! its own certificate.

mod renewals;

pub use renewals::deliver_renewals;

use anyhow::Result;
use beam_certs::{
    Authority, CertError, CredentialFiles, Credentials, Issuer, RELOAD_INTERVAL, ROLL_AUTHORITY,
    Revocations, Validity, authority_days_left, days,
};
use beam_wire::env::Env;
use beam_wire::message::node::{NodeRevocations, NodeRevocationsReply};
use beam_wire::probe::{Branch, reached};
use beam_wire::quic::{Endpoint, Handle, Peer, Peers};
use beam_wire::{CallError, Code, Name};
use futures::future::join_all;
use renewals::Stored;
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

/// How often revocations and renewals are passed on to nodes that have not received them. With
/// [`RELOAD_INTERVAL`], all nodes have a new file within a minute.
const SPREAD_INTERVAL: Duration = Duration::from_secs(5);

/// How long a node may take to receive them.
const SPREAD_TIMEOUT: Duration = Duration::from_secs(5);

/// What a running node trusts.
pub struct Trust {
    env: Env,
    endpoint: Endpoint,
    credentials: Mutex<Credentials>,
    /// Where revocations are kept that came from other nodes; none in a simulation.
    data: Option<PathBuf>,
    /// The files of the credentials; none if the credentials are not from files.
    files: Option<CredentialFiles>,
    /// Locked while they are written, so that no older state replaces a newer one.
    renewals: tokio::sync::Mutex<Stored>,
}

/// The credentials of a node, with the renewal and the revocations that it has received from others
/// before it was restarted.
pub fn load(env: &Env, certs: &Path, name: &Name, data: &Path) -> Result<Credentials, CertError> {
    let mut credentials =
        CredentialFiles::new(certs.into(), name.as_str(), Some(data.into())).load(env)?;
    credentials.revoke(env, &Revocations::load(data)?)?;
    Ok(credentials)
}

impl Trust {
    /// `certs` is the directory that is watched for new files.
    pub fn start(
        env: &Env,
        endpoint: Endpoint,
        credentials: Credentials,
        certs: Option<PathBuf>,
        data: Option<PathBuf>,
    ) -> Arc<Trust> {
        let name = credentials.identity().name().as_str();
        let files = certs.clone().map(|certs| CredentialFiles::new(certs, name, data.clone()));
        let trust = Arc::new(Trust {
            env: env.clone(),
            endpoint,
            credentials: Mutex::new(credentials.clone()),
            data,
            renewals: Stored::load(files.as_ref()).into(),
            files: files.clone(),
        });
        if let Some((certs, files)) = certs.zip(files) {
            let changed = trust.clone();
            let watching =
                files.watch(env.clone(), credentials, move |found| changed.replace(found));
            env.tasks().serve("trust.watch", watching).detach();
            env.tasks().serve("trust.renew", trust.clone().renew(certs)).detach();
            env.tasks().serve("trust.authority", trust.clone().warn_of_authority()).detach();
        }
        trust
    }

    fn credentials(&self) -> MutexGuard<'_, Credentials> {
        self.credentials.lock().expect("nothing panics while it holds this")
    }

    /// When the certificate authority expires, in Unix time, as a
    /// [`ConfigReport`](beam_wire::message::config::ConfigReport) has it.
    pub fn authority_expiry(&self) -> Duration {
        self.credentials().watched_authority_expiry(self.env.unix_time()).unwrap_or(Duration::MAX)
    }

    /// Logs a warning once a day while the certificate authority nears its end.
    async fn warn_of_authority(self: Arc<Self>) {
        loop {
            if let Some(left) = authority_days_left(self.authority_expiry(), self.env.unix_time()) {
                let remedy = match self.credentials().issuer() {
                    Issuer::Beam => ROLL_AUTHORITY,
                    Issuer::Outside => {
                        "renew its root or intermediate certificate, and then that of this node"
                    }
                };
                tracing::warn!("the certificate authority expires in {left} days: {remedy}");
            }
            self.env.sleep(days(1)).await;
        }
    }

    /// Uses new files, and keeps the revocations.
    fn replace(&self, found: Result<Credentials, CertError>) {
        let mut current = self.credentials();
        let used = found.and_then(|mut new| {
            new.revoke(&self.env, current.revocations())?;
            Ok((new.tls(&self.env)?, new))
        });
        let used = used.map_err(|e| e.to_string()).and_then(|(tls, new)| {
            self.endpoint.set_tls(tls).map_err(|e| e.to_string())?;
            *current = new;
            reached(Branch::CertificateReplaced);
            Ok(())
        });
        let name = current.identity().name();
        match used {
            Ok(()) => tracing::info!("node {name} uses new certificates"),
            Err(why) => tracing::error!("node {name} keeps its old certificates: {why}"),
        }
    }

    /// Adds revocations, and closes the connections that they apply to. Those without a valid
    /// signature are ignored.
    async fn revoke(&self, list: &Revocations) -> Result<()> {
        let all = {
            let mut credentials = self.credentials();
            if !credentials.revoke(&self.env, list)? {
                return Ok(());
            }
            // If our own certificate is revoked, the others close the connections.
            match credentials.tls(&self.env) {
                Ok(tls) => self.endpoint.set_tls(tls)?,
                Err(e) => tracing::error!("this node will be rejected by others: {e}"),
            }
            credentials.revocations().clone()
        };
        if let Some(data) = self.data.clone() {
            self.env.blocking(move || all.save(&data)).await?;
        }
        Ok(())
    }

    /// Receives revocations, and returns all that this node has.
    pub async fn serve_revocations(
        &self,
        mut call: Handle<NodeRevocations>,
    ) -> Result<(), CallError> {
        let list: Revocations = call
            .request
            .list
            .parse()
            .map_err(|why: String| CallError::never(Code::Invalid, why))?;
        self.revoke(&list)
            .await
            .map_err(|e| CallError::elsewhere(Code::Internal, format!("{e:#}")))?;
        let list = self.credentials().revocations().to_string();
        call.reply(&NodeRevocationsReply { list }).await
    }

    /// Passes revocations and renewals on to every connected node, without end. Each of them does
    /// the same.
    pub async fn spread(self: Arc<Self>, peers: Peers) {
        let mut revocations = BTreeMap::new();
        let mut renewals = BTreeMap::new();
        loop {
            self.env.sleep(SPREAD_INTERVAL).await;
            self.spread_revocations(&peers, &mut revocations).await;
            self.spread_renewals(&peers, &mut renewals).await;
        }
    }

    /// `told` has, by node, its process and what it has received.
    async fn spread_revocations(&self, peers: &Peers, told: &mut BTreeMap<Name, (u64, String)>) {
        let list = self.credentials().revocations().to_string();
        if list.is_empty() {
            return;
        }
        let has = |peer: &Peer| (peer.info().hello.boot, list.clone());
        let nodes = peers.nodes().into_iter();
        let lacking = nodes.filter(|peer| told.get(&peer.info().hello.name) != Some(&has(peer)));
        let telling = lacking.map(|peer| async {
            let request = NodeRevocations { list: list.clone() };
            (has(&peer), peer.ask(&request, self.env.now() + SPREAD_TIMEOUT).await, peer)
        });
        for (has, answer, peer) in join_all(telling).await {
            let name = peer.info().hello.name.clone();
            let received = match answer {
                Ok(reply) => match reply.list.parse() {
                    Ok(list) => self.revoke(&list).await,
                    Err(why) => Err(anyhow::anyhow!("{why}")),
                },
                // A tool that uses the certificate of a node.
                Err(e) if e.code == Code::UnknownKind => Ok(()),
                Err(e) => {
                    tracing::debug!("{name} has not received the revocations yet: {e}");
                    continue;
                }
            };
            if let Err(e) = received {
                tracing::error!("the revocations of {name} cannot be used: {e:#}");
            }
            told.insert(name, has);
        }
    }

    /// Renews the certificate of this node in time, if the authority is beside it. Otherwise, an
    /// operator must: says so.
    async fn renew(self: Arc<Self>, certs: PathBuf) {
        let mut reported = None;
        loop {
            self.env.sleep(RELOAD_INTERVAL).await;
            let (identity, issuer, validity) = {
                let current = self.credentials();
                (current.identity().clone(), current.issuer(), Validity::of(&current))
            };
            let now = self.env.unix_time();
            if !validity.is_due(now) {
                continue;
            }
            let (env, directory) = (self.env.clone(), certs.clone());
            let renewing = move || match Authority::load(&directory) {
                _ if issuer == Issuer::Outside => Ok(false),
                Ok(authority) => authority
                    .issue(&env, &identity, validity.lifetime())?
                    .save(&directory)
                    .map(|()| true),
                Err(CertError::Missing { .. }) => Ok(false),
                Err(e) => Err(e),
            };
            // The files are read by the task that watches them.
            let why = match self.env.blocking(renewing).await {
                Ok(true) => continue,
                Ok(false) => issuer.how_to_renew().to_owned(),
                Err(e) => e.to_string(),
            };
            let days = validity.days_left(now);
            if validity.is_overdue(now) && reported != Some(days) {
                reported = Some(days);
                tracing::warn!("the certificate of this node expires in {days} days: {why}");
            }
        }
    }
}
