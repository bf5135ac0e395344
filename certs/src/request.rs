//! Asks another certificate authority for a certificate.

use crate::CertError;
use crate::authority::{cannot_make, params_with_uri};
use crate::files::{self, Readers};
use crate::key::Key;
use beam_wire::database::Principal;
use rcgen::{IsCa, KeyPair, PKCS_ECDSA_P256_SHA256};
use rustls::pki_types::PrivateKeyDer;
use std::path::{Path, PathBuf};
use std::str::FromStr;

/// The first part of the SPIFFE URIs of an organization, such as `example.org`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TrustDomain(String);

/// A certificate signing request (PKCS #10).
#[derive(Debug)]
pub struct Request {
    /// The identity that the certificate must have as its only URI.
    pub uri: String,
    /// The file of the private key.
    pub key_file: PathBuf,
    /// Whether that file was created for this request.
    pub is_key_new: bool,
    /// The request, in PEM.
    pub pem: String,
}

impl Request {
    /// Creates a request for the key `NAME.key` of a directory. If there is no such file, creates a
    /// P-256 key, which more authorities accept than Ed25519.
    ///
    /// # Errors
    /// If the key is invalid or cannot be written, or if the names of the databases do not fit into
    /// a certificate.
    pub fn create(
        dir: &Path,
        principal: &Principal,
        domain: Option<&TrustDomain>,
    ) -> Result<Request, CertError> {
        let identity = &principal.identity;
        let name = match domain {
            Some(TrustDomain(domain)) => {
                principal.to_string().replacen("://", &format!("://{domain}/beam/"), 1)
            }
            None => principal.to_string(),
        };
        let mut params = params_with_uri(identity, &name)?;
        // The authority decides on these two.
        params.is_ca = IsCa::NoCa;
        params.use_authority_key_identifier_extension = false;

        let key_file = dir.join(format!("{}.key", identity.name()));
        let (key, is_key_new) = match files::read_key(&key_file, "`beam cert request`") {
            Err(CertError::Missing { .. }) => (create_key(&key_file)?, true),
            found => (found?, false),
        };
        let key = Key::read(&key, &key_file.display().to_string())?;

        let request = params.serialize_request(&key).map_err(cannot_make)?;
        Ok(Request {
            uri: name,
            key_file,
            is_key_new,
            pem: files::encode("CERTIFICATE REQUEST", request.der()),
        })
    }
}

/// The library makes such keys only from its own random numbers. No simulation needs one.
fn create_key(path: &Path) -> Result<PrivateKeyDer<'static>, CertError> {
    let key =
        PrivateKeyDer::from(KeyPair::generate_for(&PKCS_ECDSA_P256_SHA256).map_err(cannot_make)?);
    files::write(path, &files::key_pem(&key), Readers::Owner)?;
    Ok(key)
}

/// Follows the SPIFFE ID specification, sections 2.1 and 2.3.
impl FromStr for TrustDomain {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let is_allowed =
            |c: char| c.is_ascii_lowercase() || c.is_ascii_digit() || ".-_".contains(c);
        if !(1..=255).contains(&text.len()) || !text.chars().all(is_allowed) {
            return Err("a trust domain has 1 to 255 characters of a-z, 0-9, '.', '-' and '_', \
                        such as example.org");
        }
        Ok(TrustDomain(text.to_owned()))
    }
}
