//! Verifies certificates.

use crate::certificate::{Certificate, Issuer};
use crate::error::utc;
use crate::{CertError, Revocations};
use beam_wire::{Identity, Name};
use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::crypto::{CryptoProvider, WebPkiSupportedAlgorithms, verify_tls13_signature};
use rustls::pki_types::{CertificateDer, ServerName, TrustAnchor, UnixTime};
use rustls::server::danger::{ClientCertVerified, ClientCertVerifier};
use rustls::{
    CertificateError, DigitallySignedStruct, DistinguishedName, Error, OtherError,
    PeerIncompatible, SignatureScheme,
};
use std::fmt;
use std::sync::Arc;
use std::time::Duration;
use webpki::{EndEntityCert, KeyUsage, anchor_from_trusted_cert};

/// The usage of a certificate.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Usage {
    /// Accept connections.
    Node,
    /// Open connections.
    Caller,
}

/// Accepts certificates that are currently valid, signed by a trusted root for the usage, and have
/// one identity of the cluster.
#[derive(Debug)]
pub(crate) struct Verifier {
    roots: Vec<TrustAnchor<'static>>,
    cluster: Name,
    revocations: Revocations,
    algorithms: WebPkiSupportedAlgorithms,
    /// The certificate whose trust domain the peers must have.
    own: Option<Certificate>,
}

impl Verifier {
    pub(crate) fn new(
        roots: &[CertificateDer<'_>],
        cluster: Name,
        revocations: &Revocations,
        crypto: &CryptoProvider,
    ) -> Result<Verifier, CertError> {
        let revocations = revocations.signed_by(roots, &cluster, crypto)?;
        let anchor = |root| anchor_from_trusted_cert(root).map(|anchor| anchor.to_owned());
        let roots: Result<Vec<_>, _> = roots.iter().map(anchor).collect();
        let roots = roots.map_err(|e| CertError::malformed("a root certificate in ca.pem", e))?;
        Ok(Verifier {
            roots,
            cluster,
            revocations,
            algorithms: crypto.signature_verification_algorithms,
            own: None,
        })
    }

    pub(crate) fn for_peers_of(self, own: Certificate) -> Verifier {
        Verifier { own: Some(own), ..self }
    }

    /// Checks a certificate for all that its owner does with it. The errors are for that owner.
    pub(crate) fn check_own(
        &self,
        certificate: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        now: Duration,
    ) -> Result<Identity, CertError> {
        let check = |usage| self.check(certificate, intermediates, now, usage);
        let checked = check(Usage::Caller).and_then(|identity| match identity {
            Identity::Node { .. } => check(Usage::Node),
            Identity::Client { .. } => Ok(identity),
        });
        checked.map_err(|error| match Certificate::read(certificate, "it") {
            Ok(read) if read.issuer == Issuer::Outside => explain_chain(error, &read),
            _ => error,
        })
    }

    pub(crate) fn check(
        &self,
        certificate: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        now: Duration,
        usage: Usage,
    ) -> Result<Identity, CertError> {
        let who = who(certificate);
        let key_usage = match usage {
            Usage::Node => KeyUsage::server_auth(),
            Usage::Caller => KeyUsage::client_auth(),
        };
        let time = UnixTime::since_unix_epoch(now);
        EndEntityCert::try_from(certificate)
            .and_then(|parsed| {
                parsed
                    .verify_for_usage(
                        self.algorithms.all,
                        &self.roots,
                        intermediates,
                        time,
                        key_usage,
                        None,
                        None,
                    )
                    .map(drop)
            })
            .map_err(|fault| match fault {
                webpki::Error::CertExpired { not_after, .. } => CertError::Expired {
                    who: who.clone(),
                    since: Duration::from_secs(not_after.as_secs()),
                },
                webpki::Error::CertNotValidYet { not_before, .. } => CertError::NotYetValid {
                    who: who.clone(),
                    from: Duration::from_secs(not_before.as_secs()),
                    now,
                },
                webpki::Error::UnknownIssuer => CertError::OtherAuthority { who: who.clone() },
                other => CertError::Unusable { who: who.clone(), why: explain(&other, usage) },
            })?;

        let what = format!("the certificate of {who}");
        let read = Certificate::read(certificate, &what)?;
        let identity = read.identity(&what)?;
        if let Some(at) = self.revocations.find(&read, &identity) {
            return Err(CertError::Revoked { who, at: Duration::from_secs(at) });
        }
        if *identity.cluster() != self.cluster {
            let (theirs, ours) = (identity.cluster().clone(), self.cluster.clone());
            return Err(CertError::OtherCluster { what, theirs, ours });
        }
        if usage == Usage::Node && matches!(identity, Identity::Client { .. }) {
            return Err(CertError::NotANode { what });
        }
        self.check_trust_domain(&read).map_err(|why| CertError::Unusable { who, why })?;
        Ok(identity)
    }

    /// Beam's own certificates have no trust domain. They fit any, so that a running cluster can
    /// change its authority.
    fn check_trust_domain(&self, peer: &Certificate) -> Result<(), String> {
        let Some(own) = &self.own else { return Ok(()) };
        let (theirs, ours) = (peer.trust_domain(), own.trust_domain());
        if theirs == ours || [own.issuer, peer.issuer].contains(&Issuer::Beam) {
            return Ok(());
        }
        Err(format!(
            "its trust domain is {}, expected {}",
            theirs.unwrap_or("none"),
            ours.unwrap_or("none")
        ))
    }

    fn verify(
        &self,
        certificate: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        now: UnixTime,
        usage: Usage,
    ) -> Result<(), Error> {
        let now = Duration::from_secs(now.as_secs());
        self.check(certificate, intermediates, now, usage).map(drop).map_err(|e| tls_error(e, now))
    }
}

/// The faults that are common with other authorities, in the words of their settings.
fn explain(fault: &webpki::Error, usage: Usage) -> String {
    match (fault, usage) {
        (webpki::Error::RequiredEkuNotFoundContext(_), Usage::Node) => {
            "its Extended Key Usage lacks serverAuth, which a node needs beside clientAuth".into()
        }
        (webpki::Error::RequiredEkuNotFoundContext(_), Usage::Caller) => {
            "its Extended Key Usage lacks clientAuth, which nodes and clients need".into()
        }
        (webpki::Error::CaUsedAsEndEntity, _) => {
            "it is that of a certificate authority: issue it with CA:FALSE".into()
        }
        (webpki::Error::NameConstraintViolation, _) => {
            "it violates a name constraint of its authority. Constraints on URIs are not supported"
                .into()
        }
        (webpki::Error::UnsupportedSignatureAlgorithmContext(_), _) => {
            "a signature in its chain has an unsupported algorithm: use SHA-256 or SHA-384".into()
        }
        (other, _) => other.to_string(),
    }
}

/// Says so if the fault of a certificate of another authority may lie in its chain.
fn explain_chain(error: CertError, certificate: &Certificate) -> CertError {
    match error {
        CertError::OtherAuthority { who } => {
            let why = "no chain leads from it to a root in ca.pem, or without that file in \
                       ca.crt. Append its intermediate certificates to its file, or add its root";
            CertError::Unusable { who, why: why.into() }
        }
        CertError::Expired { who, since } if since != certificate.not_after => {
            CertError::Unusable {
                who,
                why: format!("an intermediate certificate expired at {}", utc(since)),
            }
        }
        other => other,
    }
}

/// The claimed identity of a certificate, for errors. It is not verified.
fn who(certificate: &CertificateDer<'_>) -> String {
    let read = Certificate::read(certificate, "it");
    match read.map(|certificate| certificate.uris) {
        Ok(uris) if !uris.is_empty() => uris.join(" and "),
        _ => "an unknown peer".into(),
    }
}

/// Converts an error for rustls, which derives the TLS alert for the peer from it. The message is
/// only used locally.
fn tls_error(e: CertError, now: Duration) -> Error {
    let unix = UnixTime::since_unix_epoch;
    Error::InvalidCertificate(match e {
        CertError::Expired { since, .. } => {
            CertificateError::ExpiredContext { time: unix(now), not_after: unix(since) }
        }
        CertError::NotYetValid { from, .. } => {
            CertificateError::NotValidYetContext { time: unix(now), not_before: unix(from) }
        }
        CertError::OtherAuthority { .. } => CertificateError::UnknownIssuer,
        CertError::Revoked { .. } => CertificateError::Revoked,
        CertError::Malformed { .. } => CertificateError::BadEncoding,
        other => CertificateError::Other(OtherError(Arc::new(Message(other)))),
    })
}

/// rustls formats custom errors with `Debug`, so this writes the message.
struct Message(CertError);

impl fmt::Debug for Message {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}", self.0)
    }
}

impl fmt::Display for Message {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}", self.0)
    }
}

impl std::error::Error for Message {}

impl ServerCertVerifier for Verifier {
    /// The server name is not checked: see the documentation of the crate.
    fn verify_server_cert(
        &self,
        end_entity: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        _server_name: &ServerName<'_>,
        _ocsp_response: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        self.verify(end_entity, intermediates, now, Usage::Node)
            .map(|()| ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        _message: &[u8],
        _certificate: &CertificateDer<'_>,
        _signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        Err(only_tls13())
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        verify_tls13_signature(message, certificate, signature, &self.algorithms)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.algorithms.supported_schemes()
    }
}

impl ClientCertVerifier for Verifier {
    fn root_hint_subjects(&self) -> &[DistinguishedName] {
        &[]
    }

    fn verify_client_cert(
        &self,
        end_entity: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        now: UnixTime,
    ) -> Result<ClientCertVerified, Error> {
        self.verify(end_entity, intermediates, now, Usage::Caller)
            .map(|()| ClientCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        _message: &[u8],
        _certificate: &CertificateDer<'_>,
        _signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        Err(only_tls13())
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        verify_tls13_signature(message, certificate, signature, &self.algorithms)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.algorithms.supported_schemes()
    }
}

fn only_tls13() -> Error {
    Error::PeerIncompatible(PeerIncompatible::Tls12NotOffered)
}
