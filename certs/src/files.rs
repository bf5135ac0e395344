//! Reads and writes certificates and keys as PEM files.

use crate::CertError;
use beam_wire::env::files::{self, Writers};
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use std::fs::{self};
use std::io::{self};
use std::path::Path;

pub(crate) const CA_PEM: &str = "ca.pem";
pub(crate) const CA_KEY: &str = "ca.key";

/// The permissions of a file.
#[derive(Clone, Copy)]
pub(crate) enum Readers {
    Owner,
    Everybody,
}

/// Reads all certificates of a file, at least one.
pub(crate) fn read_certificates(
    path: &Path,
    make: &str,
) -> Result<Vec<CertificateDer<'static>>, CertError> {
    let certificates = read_all_certificates(path, make)?;
    match certificates.is_empty() {
        true => Err(CertError::malformed(path.display().to_string(), "it contains no CERTIFICATE")),
        false => Ok(certificates),
    }
}

/// As [`read_certificates`], for a file that may have none.
pub(crate) fn read_all_certificates(
    path: &Path,
    make: &str,
) -> Result<Vec<CertificateDer<'static>>, CertError> {
    let text = read(path, make)?;
    let certificates: Result<Vec<_>, _> = CertificateDer::pem_slice_iter(text.as_bytes()).collect();
    certificates.map_err(|e| CertError::malformed(path.display().to_string(), format!("{e:?}")))
}

/// Reads the private key of a file, in PKCS #8, SEC 1 or PKCS #1.
pub(crate) fn read_key(path: &Path, make: &str) -> Result<PrivateKeyDer<'static>, CertError> {
    let text = read(path, make)?;
    let malformed = |why: String| CertError::malformed(path.display().to_string(), why);
    if text.contains("BEGIN ENCRYPTED PRIVATE KEY") || text.contains("Proc-Type: 4,ENCRYPTED") {
        return Err(malformed("it is encrypted: remove its passphrase with `openssl pkey`".into()));
    }
    PrivateKeyDer::from_pem_slice(text.as_bytes())
        .map_err(|e| malformed(format!("it contains no PRIVATE KEY ({e:?})")))
}

/// Reads the text of a PEM file.
fn read(path: &Path, make: &str) -> Result<String, CertError> {
    let bytes = fs::read(path).map_err(|source| match source.kind() {
        io::ErrorKind::NotFound => CertError::Missing { path: path.into(), make: make.into() },
        _ => CertError::Unreadable { path: path.into(), source },
    })?;
    let is_der = matches!(bytes[..], [0x30, 0x81 | 0x82, ..]);
    if is_der {
        let why = "it is in DER, not in PEM: convert it with `openssl x509 -inform der`, or \
                   `openssl pkey` for a key";
        return Err(CertError::malformed(path.display().to_string(), why));
    }
    // Comments beside the blocks of PEM may have any encoding.
    Ok(encoding_rs::UTF_8.decode(&bytes).0.into_owned())
}

/// Writes a file atomically, because a running node may read it at any time.
pub(crate) fn write(path: &Path, text: &str, readers: Readers) -> Result<(), CertError> {
    let failed = |source| CertError::Unreadable { path: path.into(), source };
    let mode = match readers {
        Readers::Owner => files::PRIVATE,
        Readers::Everybody => 0o644,
    };
    fs::create_dir_all(files::directory_of(path)).map_err(failed)?;
    // Several clients, in one process or in several, may store the same renewal at once.
    files::replace(path, text.as_bytes(), mode, Writers::Several).map_err(failed)
}

/// Encodes a certificate as PEM.
pub(crate) fn certificate_pem(certificate: &CertificateDer<'_>) -> String {
    encode("CERTIFICATE", certificate)
}

/// Encodes a private key as PEM.
pub(crate) fn key_pem(key: &PrivateKeyDer<'_>) -> String {
    let label = match key {
        PrivateKeyDer::Pkcs1(_) => "RSA PRIVATE KEY",
        PrivateKeyDer::Sec1(_) => "EC PRIVATE KEY",
        _ => "PRIVATE KEY",
    };
    encode(label, key.secret_der())
}

/// PEM encoding (RFC 7468).
pub(crate) fn encode(label: &str, der: &[u8]) -> String {
    let config = pem::EncodeConfig::new().set_line_ending(pem::LineEnding::LF);
    pem::encode_config(&pem::Pem::new(label, der), config)
}
