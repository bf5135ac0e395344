//! The credentials of a node or client: its certificate and key, and the trusted root certificates.

use crate::authority::key_pair;
use crate::certificate::Certificate;
use crate::files::{self, CA_PEM, Readers};
use crate::verify::{Usage, Verifier};
use crate::{ALPN, CertError, Revocations};
use beam_wire::Identity;
use beam_wire::env::Env;
use beam_wire::quic::Tls;
use rcgen::PublicKeyData;
use rustls::client::Resumption;
use rustls::pki_types::{CertificateDer, PrivateKeyDer, PrivatePkcs8KeyDer};
use rustls::server::NoServerSessionStorage;
use rustls::version::TLS13;
use rustls::{ClientConfig, ServerConfig};
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

/// The certificate and private key of a node or client, with the trusted root certificates.
#[derive(Debug)]
pub struct Credentials {
    file: String,
    identity: Identity,
    roots: Vec<CertificateDer<'static>>,
    certificate: CertificateDer<'static>,
    key: PrivatePkcs8KeyDer<'static>,
    not_before: Duration,
    not_after: Duration,
    revocations: Revocations,
}

impl Clone for Credentials {
    fn clone(&self) -> Self {
        Self {
            file: self.file.clone(),
            identity: self.identity.clone(),
            roots: self.roots.clone(),
            certificate: self.certificate.clone(),
            key: self.key.clone_key(),
            not_before: self.not_before,
            not_after: self.not_after,
            revocations: self.revocations.clone(),
        }
    }
}

impl Credentials {
    /// Checks that certificate and key match. `file` is the file name without extension.
    pub(crate) fn new(
        file: String,
        roots: Vec<CertificateDer<'static>>,
        certificate: CertificateDer<'static>,
        key: PrivatePkcs8KeyDer<'static>,
    ) -> Result<Credentials, CertError> {
        let what = format!("{file}.pem");
        let read = Certificate::read(&certificate, &what)?;
        if read.public_key != key_pair(&key, &format!("{file}.key"))?.der_bytes() {
            return Err(CertError::KeyMismatch { what });
        }
        let identity = read.identity(&what)?;
        let (not_before, not_after) = (read.not_before, read.not_after);
        let revocations = Revocations::default();
        Ok(Credentials { file, identity, roots, certificate, key, not_before, not_after, revocations })
    }

    /// Reads `NAME.pem`, `NAME.key`, `ca.pem` and, if it exists, `revoked.txt` from a directory. [`Credentials::tls`] checks whether
    /// the certificate is currently valid.
    ///
    /// # Errors
    /// If a file is missing or invalid.
    pub fn load(dir: &Path, name: &str) -> Result<Credentials, CertError> {
        let make = format!("`beam cert client {name}`, or `beam cert node {name}` for a node");
        let mut certificates = files::read_certificates(&dir.join(format!("{name}.pem")), &make)?;
        let key = files::read_key(&dir.join(format!("{name}.key")), &make)?;
        let roots = files::read_certificates(&dir.join(CA_PEM), "`beam cert ca`")?;
        let revocations = Revocations::load(dir)?;
        Ok(Credentials { revocations, ..Self::new(name.into(), roots, certificates.swap_remove(0), key)? })
    }

    /// Writes `NAME.pem` and `NAME.key` to a directory, replacing existing ones, and `ca.pem` if it does not exist.
    ///
    /// # Errors
    /// If a file cannot be written.
    pub fn save(&self, dir: &Path) -> Result<(), CertError> {
        // A node that reads in between finds a mismatch, and reads again later.
        files::write(&dir.join(format!("{}.key", self.file)), &files::key_pem(&self.key), Readers::Owner)?;
        let certificate = files::certificate_pem(&self.certificate);
        files::write(&dir.join(format!("{}.pem", self.file)), &certificate, Readers::Everybody)?;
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
    /// If the certificate is expired, not valid yet, or not signed by a trusted root, so that peers would reject it.
    pub fn tls(&self, env: &Env) -> Result<Tls, CertError> {
        let (crypto, clock) = (env.crypto(), env.time_provider());
        let verifier = Verifier::new(&self.roots, self.identity.cluster().clone(), &self.revocations, &crypto)?;
        let usage = match self.identity {
            Identity::Node { .. } => Usage::Node,
            Identity::Client { .. } => Usage::Caller,
        };
        verifier.check(&self.certificate, &[], env.unix_time(), usage)?;

        let verifier = Arc::new(verifier);
        let (again, env) = (verifier.clone(), env.clone());
        let check = Arc::new(move |certificate: &CertificateDer<'_>, dialled: bool| {
            let usage = if dialled { Usage::Node } else { Usage::Caller };
            again.check(certificate, &[], env.unix_time(), usage).map(drop).map_err(|e| e.to_string())
        });
        let chain = || vec![self.certificate.clone()];
        let key = || PrivateKeyDer::Pkcs8(self.key.clone_key());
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
            not_before: self.not_before,
            not_after: self.not_after,
            check,
        })
    }

    /// Adds revocations that a trusted authority has signed, and ignores others. Returns whether any was new. They apply to the
    /// next TLS configuration.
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

    /// The start of the validity, in Unix time.
    pub fn not_before(&self) -> Duration {
        self.not_before
    }

    /// The end of the validity, in Unix time.
    pub fn not_after(&self) -> Duration {
        self.not_after
    }

    /// When the last of the trusted root certificates expires, in Unix time. A malformed one does not count.
    pub fn authority_expiry(&self) -> Duration {
        let roots = self.roots.iter().filter_map(|root| Certificate::read(root, CA_PEM).ok());
        roots.map(|root| root.not_after).max().unwrap_or_default()
    }

    /// The certificate.
    pub fn certificate(&self) -> &CertificateDer<'static> {
        &self.certificate
    }

    /// The trusted root certificates.
    pub fn roots(&self) -> &[CertificateDer<'static>] {
        &self.roots
    }
}
