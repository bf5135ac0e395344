//! TLS of the gateway. Renewed files are used without a restart.

use beam_wire::env::Env;
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer, ServerName};
use rustls::server::{ParsedCertificate, WebPkiClientVerifier};
use rustls::{RootCertStore, ServerConfig};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::watch;
use tokio_rustls::TlsAcceptor;

/// How soon new files are used.
const READ_EVERY: Duration = Duration::from_secs(5);

/// Files in PEM.
#[derive(Clone, Debug)]
pub struct TlsFiles {
    /// The certificate, followed by its chain.
    pub certificate: PathBuf,
    /// The private key of the certificate.
    pub key: PathBuf,
    /// The authorities of client certificates, if clients may present one.
    pub client_ca: Option<PathBuf>,
}

/// A file is missing, or has not what it should.
#[derive(Debug, thiserror::Error)]
#[error("cannot use {} as {what}: {why}", file.display())]
pub struct TlsError {
    file: PathBuf,
    what: &'static str,
    why: String,
}

fn unusable<E: ToString>(file: &Path, what: &'static str) -> impl Fn(E) -> TlsError {
    move |why| TlsError { file: file.to_owned(), what, why: why.to_string() }
}

/// The configuration in force.
pub struct Tls {
    files: TlsFiles,
    current: watch::Sender<Loaded>,
}

struct Loaded {
    chain: Vec<CertificateDer<'static>>,
    authorities: Vec<CertificateDer<'static>>,
    expiry: Duration,
    config: Arc<ServerConfig>,
}

impl Tls {
    /// Reads the files.
    pub fn load(env: &Env, files: TlsFiles) -> Result<Arc<Tls>, TlsError> {
        Ok(Arc::new(Tls { current: watch::Sender::new(load(env, &files)?), files }))
    }

    pub(super) fn acceptor(&self) -> TlsAcceptor {
        self.current.borrow().config.clone().into()
    }

    /// When the certificate expires, in Unix time.
    pub(super) fn expiry(&self) -> Duration {
        self.current.borrow().expiry
    }

    /// Whether the certificate is valid for a DNS name.
    pub(super) fn has_name(&self, name: &str) -> bool {
        let current = self.current.borrow();
        match (ParsedCertificate::try_from(&current.chain[0]), ServerName::try_from(name)) {
            (Ok(certificate), Ok(name)) => {
                rustls::client::verify_server_name(&certificate, &name).is_ok()
            }
            _ => false,
        }
    }

    /// Reads the files again and again. While they are unusable, the old ones stay in force.
    pub(super) async fn follow(self: Arc<Self>, env: Env) {
        let mut has_failed = false;
        loop {
            env.sleep(READ_EVERY).await;
            let (own, files) = (env.clone(), self.files.clone());
            let loaded = env.blocking(move || load(&own, &files)).await;
            let had_failed = std::mem::replace(&mut has_failed, loaded.is_err());
            match loaded {
                // The old configuration has the sessions that clients resume.
                Ok(new) => self.current.send_modify(|old| {
                    if (&old.chain, &old.authorities) != (&new.chain, &new.authorities) {
                        *old = new;
                    }
                }),
                Err(error) if !had_failed => {
                    tracing::warn!("the old certificate stays in use: {error}")
                }
                Err(_) => {}
            }
        }
    }
}

/// The certificates in a file: at least one.
pub fn certificates(file: &Path) -> Result<Vec<CertificateDer<'static>>, TlsError> {
    let all = CertificateDer::pem_file_iter(file).and_then(Iterator::collect::<Result<Vec<_>, _>>);
    let all = all.map_err(unusable(file, "a certificate"))?;
    if all.is_empty() {
        Err(unusable(file, "a certificate")("it has no line BEGIN CERTIFICATE"))
    } else {
        Ok(all)
    }
}

fn load(env: &Env, files: &TlsFiles) -> Result<Loaded, TlsError> {
    let chain = certificates(&files.certificate)?;
    let (_, own) = x509_parser::parse_x509_certificate(&chain[0])
        .map_err(unusable(&files.certificate, "a certificate"))?;
    let expiry = Duration::from_secs(own.validity().not_after.timestamp().max(0) as u64);
    let key = PrivateKeyDer::from_pem_file(&files.key)
        .map_err(unusable(&files.key, "a private key in PEM"))?;
    let (authorities, verifier) = match &files.client_ca {
        None => (Vec::new(), WebPkiClientVerifier::no_client_auth()),
        Some(file) => {
            let (authorities, mut roots) = (certificates(file)?, RootCertStore::empty());
            authorities
                .iter()
                .try_for_each(|root| roots.add(root.clone()))
                .map_err(unusable(file, "an authority"))?;
            let verifier = WebPkiClientVerifier::builder_with_provider(roots.into(), env.crypto())
                .allow_unauthenticated();
            (authorities, verifier.build().map_err(unusable(file, "an authority"))?)
        }
    };
    let mut config = ServerConfig::builder_with_provider(env.crypto())
        .with_safe_default_protocol_versions()
        .and_then(|builder| {
            builder.with_client_cert_verifier(verifier).with_single_cert(chain.clone(), key)
        })
        .map_err(unusable(&files.key, "the key of the certificate"))?;
    config.alpn_protocols = vec![b"h2".to_vec(), b"http/1.1".to_vec()];
    Ok(Loaded { chain, authorities, expiry, config: Arc::new(config) })
}
