//! The private keys of nodes and clients: Ed25519, P-256, P-384 and RSA.

use crate::CertError;
use rcgen::{PublicKeyData, SignatureAlgorithm, SigningKey};
use rustls::SignatureScheme;
use rustls::crypto::aws_lc_rs::sign::any_supported_type;
use rustls::pki_types::PrivateKeyDer;
use rustls::sign::Signer;
use x509_parser::prelude::{FromDer, SubjectPublicKeyInfo};

/// How each kind of key signs a certificate request, in the terms of rustls and of rcgen.
static ALGORITHMS: [(SignatureScheme, &SignatureAlgorithm); 4] = [
    (SignatureScheme::ED25519, &rcgen::PKCS_ED25519),
    (SignatureScheme::ECDSA_NISTP256_SHA256, &rcgen::PKCS_ECDSA_P256_SHA256),
    (SignatureScheme::ECDSA_NISTP384_SHA384, &rcgen::PKCS_ECDSA_P384_SHA384),
    (SignatureScheme::RSA_PKCS1_SHA256, &rcgen::PKCS_RSA_SHA256),
];

/// A private key that TLS can use. Unlike that of rcgen, it may be in SEC 1 or PKCS #1.
pub(crate) struct Key {
    signer: Box<dyn Signer>,
    pub(crate) public: PublicKey,
}

/// A public key, for rcgen.
pub(crate) struct PublicKey {
    /// As in [`Certificate::public_key`](crate::certificate::Certificate::public_key).
    pub(crate) bytes: Vec<u8>,
    pub(crate) algorithm: &'static SignatureAlgorithm,
}

impl Key {
    /// Parses a key. `what` is its name in errors.
    pub(crate) fn read(der: &PrivateKeyDer<'_>, what: &str) -> Result<Key, CertError> {
        let why = "it is damaged, or not of a supported kind: Ed25519, P-256, P-384, or RSA with \
                   2048 to 4096 bits";
        Key::parse(der).ok_or_else(|| CertError::malformed(what, why))
    }

    fn parse(der: &PrivateKeyDer<'_>) -> Option<Key> {
        let key = any_supported_type(der).ok()?;
        let (signer, algorithm) = ALGORITHMS
            .iter()
            .find_map(|(scheme, algorithm)| Some((key.choose_scheme(&[*scheme])?, *algorithm)))?;
        let encoded = key.public_key()?;
        let (_, public) = SubjectPublicKeyInfo::from_der(&encoded).ok()?;
        let bytes = public.subject_public_key.data.to_vec();
        Some(Key { signer, public: PublicKey { bytes, algorithm } })
    }
}

impl PublicKeyData for PublicKey {
    fn der_bytes(&self) -> &[u8] {
        &self.bytes
    }

    fn algorithm(&self) -> &'static SignatureAlgorithm {
        self.algorithm
    }
}

impl PublicKeyData for Key {
    fn der_bytes(&self) -> &[u8] {
        &self.public.bytes
    }

    fn algorithm(&self) -> &'static SignatureAlgorithm {
        self.public.algorithm
    }
}

impl SigningKey for Key {
    fn sign(&self, message: &[u8]) -> Result<Vec<u8>, rcgen::Error> {
        self.signer.sign(message).map_err(|_| rcgen::Error::RingUnspecified)
    }
}
