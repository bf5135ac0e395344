//! Parses certificates.

use crate::authority::BACKDATED;
use crate::{CertError, Validity, serial};
use beam_wire::Identity;
use beam_wire::database::{Principal, PrincipalError};
use beam_wire::quic::Tls;
use beam_wire::quic::principal::{AUTHORITY_NAME_PREFIX, principal_of};
use data_encoding::HEXLOWER;
use rustls::pki_types::CertificateDer;
use std::time::Duration;
use x509_parser::prelude::{FromDer, GeneralName, X509Certificate};

/// Which kind of certificate authority has signed a certificate.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Issuer {
    /// An [`Authority`](crate::Authority), which also renews and revokes it.
    Beam,
    /// Any other, such as that of a company or of cert-manager.
    Outside,
}

impl Issuer {
    /// What an operator does about a certificate of this issuer that nears its end.
    pub fn how_to_renew(self) -> &'static str {
        match self {
            Issuer::Beam => "run `beam cert renew --publish` where ca.key is",
            Issuer::Outside => "get a new one from its certificate authority",
        }
    }
}

/// The relevant parts of a certificate. The signature is not verified here.
#[derive(Clone, Debug)]
pub(crate) struct Certificate {
    /// All URIs in its subject alternative names.
    pub(crate) uris: Vec<String>,
    /// The holder of the certificate, if the certificate has exactly one URI.
    principal: Option<Result<Principal, PrincipalError>>,
    /// The distinguished name of the subject, as messages and lists show it.
    pub(crate) subject: String,
    pub(crate) issuer: Issuer,
    /// The bytes of the public key.
    pub(crate) public_key: Vec<u8>,
    /// The serial number, in hexadecimal digits.
    pub(crate) serial: String,
    /// In Unix time.
    pub(crate) not_before: Duration,
    /// In Unix time.
    pub(crate) not_after: Duration,
}

impl Certificate {
    /// Parses a certificate. `what` is its name in errors.
    pub(crate) fn read(der: &CertificateDer<'_>, what: &str) -> Result<Certificate, CertError> {
        let malformed = |why: String| CertError::malformed(what, why);
        let (rest, parsed) =
            X509Certificate::from_der(der).map_err(|e| malformed(e.to_string()))?;
        if !rest.is_empty() {
            return Err(malformed(format!("{} trailing bytes", rest.len())));
        }
        let names = parsed.subject_alternative_name().map_err(|e| malformed(e.to_string()))?;
        let uri = |name: &GeneralName<'_>| match name {
            GeneralName::URI(uri) => Some((*uri).to_owned()),
            _ => None,
        };
        let uris: Vec<_> = names
            .map(|san| san.value.general_names.iter().filter_map(uri).collect())
            .unwrap_or_default();
        let issuer_name = parsed.issuer().iter_common_name().find_map(|name| name.as_str().ok());
        // Any authority can have such a name, but Beam's own issues no trust domains.
        let is_of_beam = issuer_name.is_some_and(|name| name.starts_with(AUTHORITY_NAME_PREFIX))
            && trust_domain(&uris).is_none();
        let unix = |seconds: i64| Duration::from_secs(seconds.max(0) as u64);
        let principal = match &uris[..] {
            [uri] => Some(uri.parse().map(|of_uri| principal_of(&parsed, of_uri))),
            _ => None,
        };
        Ok(Certificate {
            uris,
            principal,
            subject: parsed.subject().to_string(),
            issuer: if is_of_beam { Issuer::Beam } else { Issuer::Outside },
            public_key: parsed.public_key().subject_public_key.data.to_vec(),
            serial: HEXLOWER.encode(parsed.raw_serial()),
            not_before: unix(parsed.validity().not_before.timestamp()),
            not_after: unix(parsed.validity().not_after.timestamp()),
        })
    }

    /// The certificate that an endpoint shows to its peers.
    pub(crate) fn of_tls(tls: &Tls) -> Option<Certificate> {
        let schemes =
            tls.client.crypto_provider().signature_verification_algorithms.supported_schemes();
        let own = tls.client.client_auth_cert_resolver.resolve(&[], &schemes)?;
        Certificate::read(own.cert.first()?, "the certificate in use").ok()
    }

    /// When its key was first certified, in Unix time. A renewal of the same key does not change
    /// that.
    pub(crate) fn first_issued(&self) -> Duration {
        match self.issuer {
            Issuer::Beam => {
                serial::first_issued(&self.serial).unwrap_or(self.not_before + BACKDATED)
            }
            Issuer::Outside => self.not_before,
        }
    }

    pub(crate) fn validity(&self) -> Validity {
        Validity::new(self.issuer, self.not_before, self.not_after)
    }

    /// Returns the identity of the certificate.
    pub(crate) fn identity(&self, what: &str) -> Result<Identity, CertError> {
        Ok(self.principal(what)?.identity)
    }

    /// The identity and the databases of the holder.
    pub(crate) fn principal(&self, what: &str) -> Result<Principal, CertError> {
        match &self.principal {
            Some(read) => {
                read.clone().map_err(|source| CertError::Identity { what: what.into(), source })
            }
            None if self.uris.is_empty() => Err(CertError::NoIdentity { what: what.into() }),
            None => Err(CertError::ManyIdentities { what: what.into(), count: self.uris.len() }),
        }
    }

    /// The trust domain of its identity; none if the URI begins with the cluster.
    pub(crate) fn trust_domain(&self) -> Option<&str> {
        trust_domain(&self.uris)
    }
}

fn trust_domain(uris: &[String]) -> Option<&str> {
    let (domain, path) = uris.first()?.strip_prefix("spiffe://")?.split_once('/')?;
    path.starts_with("beam/").then_some(domain)
}

/// Splits concatenated certificates into the first one and the others. Bytes that are no
/// certificate stay in one piece.
pub(crate) fn split_chain(bytes: &[u8]) -> (CertificateDer<'_>, Vec<CertificateDer<'_>>) {
    let length = |bytes: &[u8]| {
        bytes.len() - X509Certificate::from_der(bytes).map_or(0, |(rest, _)| rest.len())
    };
    let (first, mut rest) = bytes.split_at(length(bytes));
    let mut others = Vec::new();
    while !rest.is_empty() {
        let (next, after) = rest.split_at(length(rest));
        others.push(next.into());
        rest = after;
    }
    (first.into(), others)
}
