//! The credentials of a node or client: its certificate and key, and the trusted root certificates.

use crate::certificate::{Certificate, Issuer, split_chain};
use crate::files::{self, CA_PEM, Readers};
use crate::key::Key;
use crate::layout::{self, Layout};
use crate::verify::{Usage, Verifier};
use crate::{ALPN, CertError, Renewals, Revocations};
use beam_wire::Identity;
use beam_wire::database::{Grant, Principal};
use beam_wire::env::Env;
use beam_wire::quic::Tls;
use rustls::client::Resumption;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use rustls::server::NoServerSessionStorage;
use rustls::version::TLS13;
use rustls::{ClientConfig, ServerConfig};
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

/// The certificate and private key of a node or client, with the trusted root certificates.
#[derive(Clone, Debug)]
pub struct Credentials {
    layout: Layout,
    identity: Identity,
    grant: Grant,
    roots: Vec<CertificateDer<'static>>,
    /// The certificate, then its intermediates.
    chain: Vec<CertificateDer<'static>>,
    /// The first of the chain.
    pub(crate) parsed: Certificate,
    key: Arc<PrivateKeyDer<'static>>,
    revocations: Revocations,
}

impl Credentials {
    /// Checks that certificate and key match. The chain is not empty.
    pub(crate) fn new(
        layout: Layout,
        roots: Vec<CertificateDer<'static>>,
        chain: Vec<CertificateDer<'static>>,
        key: PrivateKeyDer<'static>,
    ) -> Result<Credentials, CertError> {
        let what = layout.certificate.clone();
        let parsed = Certificate::read(&chain[0], &what)?;
        if parsed.public_key != Key::read(&key, &layout.key)?.public.bytes {
            return Err(CertError::KeyMismatch { what });
        }
        let Principal { identity, grant } = parsed.principal(&what)?;
        let revocations = Revocations::default();
        Ok(Credentials {
            layout,
            identity,
            grant,
            roots,
            chain,
            parsed,
            key: Arc::new(key),
            revocations,
        })
    }

    /// Reads `NAME.pem`, `NAME.key`, `ca.pem` and, if it exists, `revoked.txt` from a directory.
    /// Without `NAME.pem`, it reads `tls.crt`, `tls.key` and `ca.crt` from the folder `NAME`, or
    /// from the directory itself if they are those of `NAME`. [`Credentials::tls`] checks whether
    /// the certificate is currently valid.
    ///
    /// # Errors
    /// If a file is missing or invalid.
    pub fn load(dir: &Path, name: &str) -> Result<Credentials, CertError> {
        let layout = Layout::find(dir, name)?;
        let read = || Credentials::read(dir, &layout, &layout::make(name));
        match read() {
            // Kubernetes may have switched both files after the first one was read.
            Err(CertError::KeyMismatch { .. }) => read(),
            read => read,
        }
    }

    /// `make` is the command that creates missing files, for errors.
    pub(crate) fn read(dir: &Path, layout: &Layout, make: &str) -> Result<Credentials, CertError> {
        let chain = files::read_certificates(&dir.join(&layout.certificate), make)?;
        let key = files::read_key(&dir.join(&layout.key), make)?;
        let roots = layout.roots(dir)?;
        let revocations = Revocations::load(dir)?;
        Ok(Credentials { revocations, ..Self::new(layout.clone(), roots, chain, key)? })
    }

    /// Takes the renewal of its key if that is newer, unless only the present certificate is valid.
    pub(crate) fn renewed(self, env: &Env, renewals: &Renewals) -> Credentials {
        let newer =
            renewals.find(&self.identity, &self.parsed.public_key).and_then(|certificate| {
                let parsed = Certificate::read(certificate, "the renewal").ok()?;
                let is_newer = self.parsed.issuer == Issuer::Beam
                    && parsed.not_before > self.parsed.not_before;
                let is_for_same_databases =
                    parsed.principal("the renewal").ok()?.grant == self.grant;
                let renewed =
                    || Credentials { chain: vec![certificate.clone()], parsed, ..self.clone() };
                (is_newer && is_for_same_databases).then(renewed)
            });
        newer.filter(|newer| newer.tls(env).is_ok() || self.tls(env).is_err()).unwrap_or(self)
    }

    /// Writes `NAME.pem` and `NAME.key` to a directory, replacing existing ones, and `ca.pem` if it
    /// does not exist.
    ///
    /// # Errors
    /// If a file cannot be written.
    pub fn save(&self, dir: &Path) -> Result<(), CertError> {
        // A node that reads in between finds a mismatch, and reads again later.
        files::write(&dir.join(&self.layout.key), &files::key_pem(&self.key), Readers::Owner)?;
        let chain: String = self.chain.iter().map(files::certificate_pem).collect();
        files::write(&dir.join(&self.layout.certificate), &chain, Readers::Everybody)?;
        let roots = dir.join(CA_PEM);
        if !roots.exists() {
            let all: String = self.roots.iter().map(files::certificate_pem).collect();
            files::write(&roots, &all, Readers::Everybody)?;
        }
        Ok(())
    }

    /// Creates the TLS configuration of an endpoint.
    ///
    /// # Errors
    /// If the certificate is expired, not valid yet, or not signed by a trusted root, so that peers
    /// would reject it.
    pub fn tls(&self, env: &Env) -> Result<Tls, CertError> {
        let (crypto, clock) = (env.crypto(), env.time_provider());
        let verifier = self.verifier(env)?;
        verifier.check_own(&self.chain[0], &self.chain[1..], env.unix_time())?;

        let verifier = Arc::new(verifier);
        let (again, env) = (verifier.clone(), env.clone());
        let check = Arc::new(move |chain: &CertificateDer<'_>, dialled: bool| {
            let usage = if dialled { Usage::Node } else { Usage::Caller };
            let (certificate, intermediates) = split_chain(chain);
            again
                .check(&certificate, &intermediates, env.unix_time(), usage)
                .map(drop)
                .map_err(|e| e.to_string())
        });
        let chain = || self.chain.clone();
        let key = || self.key.clone_key();
        let mut client = ClientConfig::builder_with_details(crypto.clone(), clock.clone())
            .with_protocol_versions(&[&TLS13])?
            .dangerous()
            .with_custom_certificate_verifier(verifier.clone())
            .with_client_auth_cert(chain(), key())?;
        client.alpn_protocols = vec![ALPN.to_vec()];
        // Without resumption, each connection verifies the certificates.
        client.resumption = Resumption::disabled();

        let server = match self.identity {
            Identity::Client { .. } => None,
            Identity::Node { .. } => {
                let mut server = ServerConfig::builder_with_details(crypto, clock)
                    .with_protocol_versions(&[&TLS13])?
                    .with_client_cert_verifier(verifier)
                    .with_single_cert(chain(), key())?;
                server.alpn_protocols = vec![ALPN.to_vec()];
                server.session_storage = Arc::new(NoServerSessionStorage {});
                server.send_tls13_tickets = 0;
                Some(Arc::new(server))
            }
        };
        Ok(Tls {
            client: Arc::new(client),
            server,
            identity: self.identity.clone(),
            not_before: self.parsed.not_before,
            not_after: self.parsed.not_after,
            check,
        })
    }

    /// Accepts the certificates of its peers.
    pub(crate) fn verifier(&self, env: &Env) -> Result<Verifier, CertError> {
        let verifier = Verifier::new(
            &self.roots,
            self.identity.cluster().clone(),
            &self.revocations,
            &env.crypto(),
        )?;
        Ok(verifier.for_peers_of(self.parsed.clone()))
    }

    /// Adds revocations that a trusted authority has signed, and ignores others. Returns whether
    /// any was new. They apply to the next TLS configuration.
    ///
    /// # Errors
    /// If a root certificate is malformed.
    pub fn revoke(&mut self, env: &Env, list: &Revocations) -> Result<bool, CertError> {
        let signed = list.signed_by(&self.roots, self.identity.cluster(), &env.crypto())?;
        Ok(self.revocations.add(signed))
    }

    /// The revoked certificates.
    pub fn revocations(&self) -> &Revocations {
        &self.revocations
    }

    /// The identity in the certificate.
    pub fn identity(&self) -> &Identity {
        &self.identity
    }

    /// The databases that the certificate grants.
    pub fn grant(&self) -> &Grant {
        &self.grant
    }

    /// The start of the validity, in Unix time.
    pub fn not_before(&self) -> Duration {
        self.parsed.not_before
    }

    /// The end of the validity, in Unix time.
    pub fn not_after(&self) -> Duration {
        self.parsed.not_after
    }

    /// Who has signed the certificate.
    pub fn issuer(&self) -> Issuer {
        self.parsed.issuer
    }

    /// When the last of the trusted root certificates expires, in Unix time. Only those of the same
    /// [`Issuer`] count.
    pub fn authority_expiry(&self) -> Duration {
        self.last_root().map(|root| root.not_after).unwrap_or_default()
    }

    /// The expiry of the authority that an operator must watch, in Unix time. Other authorities may
    /// have short lives and renew themselves, so their root or intermediate counts only when its
    /// renewal is overdue.
    pub fn watched_authority_expiry(&self, now: Duration) -> Option<Duration> {
        if self.issuer() == Issuer::Beam {
            return Some(self.authority_expiry());
        }
        let intermediates =
            self.chain[1..].iter().filter_map(|der| Certificate::read(der, "an intermediate").ok());
        let overdue = intermediates
            .chain(self.last_root())
            .filter(|authority| authority.validity().is_overdue(now));
        overdue.map(|authority| authority.not_after).min()
    }

    fn last_root(&self) -> Option<Certificate> {
        let roots = self.roots.iter().filter_map(|root| Certificate::read(root, CA_PEM).ok());
        roots.filter(|root| root.issuer == self.issuer()).max_by_key(|root| root.not_after)
    }

    /// The certificate.
    pub fn certificate(&self) -> &CertificateDer<'static> {
        &self.chain[0]
    }

    /// The certificate, then its intermediates.
    pub fn chain(&self) -> &[CertificateDer<'static>] {
        &self.chain
    }

    /// The trusted root certificates.
    pub fn roots(&self) -> &[CertificateDer<'static>] {
        &self.roots
    }
}
