//! Revoked certificates.
//!
//! The certificate authority signs each revocation by itself, so a list of them needs no
//! protection: any node may pass it on, a lost entry does no harm to the others, and lists of
//! several machines are merged by joining them. `revoked.txt` has one a line:
//!
//! ```text
//! name=alice 1767225600 <signature>
//! serial=4f0e3b… 1767225600 <signature>
//! ```
//!
//! A name revokes all certificates for that name that were issued until then (in Unix seconds),
//! also those of which no copy is left. Later ones are valid, so a node or client whose key was
//! stolen keeps its name. A serial number revokes one certificate. Both also revoke all other
//! certificates for the same keys: see `serial.rs`.

use crate::authority::key_pair;
use crate::certificate::{Certificate, Issuer};
use crate::files::{self, Readers};
use crate::{Authority, CertError, serial};
use beam_wire::env::Env;
use beam_wire::{Identity, Name};
use data_encoding::{HEXLOWER, HEXLOWER_PERMISSIVE};
use rcgen::SigningKey;
use rustls::crypto::{CryptoProvider, WebPkiSupportedAlgorithms};
use rustls::pki_types::CertificateDer;
use std::collections::BTreeSet;
use std::fmt;
use std::path::Path;
use std::str::FromStr;

/// The name of the file.
pub(crate) const REVOKED_TXT: &str = "revoked.txt";

const FIRST_LINE: &str = "# Revoked certificates. Written by `beam cert revoke`.\n";

/// What a revocation applies to.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Revoked {
    /// All certificates that were issued to a node or client until then.
    Name(Name),
    /// One certificate and the other ones for its key, by its serial number in hexadecimal digits.
    Serial(String),
}

/// A revocation with the signature of the certificate authority, which may be invalid.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Revocation {
    /// What is revoked.
    pub what: Revoked,
    /// When it was revoked, in Unix seconds.
    pub at: u64,
    signature: Vec<u8>,
}

/// A list of revocations.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Revocations {
    all: BTreeSet<Revocation>,
}

impl Authority {
    /// Revokes certificates. The result applies once it is in the list of a node.
    ///
    /// # Errors
    /// If the key cannot sign.
    pub fn revoke(&self, env: &Env, what: Revoked) -> Result<Revocation, CertError> {
        // A certificate that follows a revocation counts as issued a second after it.
        let earlier = match &what {
            Revoked::Name(name) => self.revocations.of_name(name),
            Revoked::Serial(_) => None,
        };
        let at = env.unix_time().as_secs().max(earlier.map_or(0, |at| at + 1));
        let signed = key_pair(self.key(), files::CA_KEY)?.sign(&message(self.cluster(), &what, at));
        let signature = signed.map_err(|e| CertError::malformed("the revocation", e))?;
        Ok(Revocation { what, at, signature })
    }
}

impl Revocations {
    /// Reads the list of a directory. It is empty if there is no file.
    ///
    /// # Errors
    /// If the file is malformed: to ignore it could admit a stolen certificate.
    pub fn load(dir: &Path) -> Result<Revocations, CertError> {
        let path = dir.join(REVOKED_TXT);
        match std::fs::read_to_string(&path) {
            Ok(text) => {
                text.parse().map_err(|why| CertError::malformed(path.display().to_string(), why))
            }
            Err(e) if e.kind() == std::io::ErrorKind::NotFound => Ok(Revocations::default()),
            Err(source) => Err(CertError::Unreadable { path, source }),
        }
    }

    /// Writes the list to a directory.
    ///
    /// # Errors
    /// If the file cannot be written.
    pub fn save(&self, dir: &Path) -> Result<(), CertError> {
        files::write(&dir.join(REVOKED_TXT), &format!("{FIRST_LINE}{self}"), Readers::Everybody)
    }

    /// Adds revocations. Returns whether any of them was new.
    pub fn add(&mut self, others: impl IntoIterator<Item = Revocation>) -> bool {
        let before = self.all.len();
        self.all.extend(others);
        self.all.len() > before
    }

    /// All revocations.
    pub fn iter(&self) -> impl Iterator<Item = &Revocation> {
        self.all.iter()
    }

    /// Whether there are none.
    pub fn is_empty(&self) -> bool {
        self.all.is_empty()
    }

    /// Returns the revocations that a trusted authority of the cluster has signed. Of several for
    /// one name, only the newest one matters.
    pub fn signed_by(
        &self,
        roots: &[CertificateDer<'_>],
        cluster: &Name,
        crypto: &CryptoProvider,
    ) -> Result<Revocations, CertError> {
        let roots = roots
            .iter()
            .map(|root| Ok(Certificate::read(root, "a root certificate in ca.pem")?.public_key));
        let keys = roots.collect::<Result<Vec<_>, CertError>>()?;
        let algorithms = &crypto.signature_verification_algorithms;
        let mut signed: Vec<&Revocation> =
            self.all.iter().filter(|one| one.is_signed(&keys, cluster, algorithms)).collect();
        // The set is sorted by what is revoked, then by time.
        signed.reverse();
        signed.dedup_by(|one, newer| one.what == newer.what);
        Ok(Revocations { all: signed.into_iter().cloned().collect() })
    }

    /// When a certificate was revoked, in Unix seconds; none if it was not. The signatures must
    /// have been checked.
    pub(crate) fn find(&self, certificate: &Certificate, identity: &Identity) -> Option<u64> {
        let applies = |one: &&Revocation| match &one.what {
            Revoked::Name(name) => {
                name == identity.name() && certificate.first_issued().as_secs() <= one.at
            }
            Revoked::Serial(revoked) => match certificate.issuer {
                Issuer::Beam => serial::are_of_one_key(revoked, &certificate.serial),
                Issuer::Outside => {
                    revoked.trim_start_matches('0') == certificate.serial.trim_start_matches('0')
                }
            },
        };
        self.all.iter().find(applies).map(|one| one.at)
    }

    /// The newest revocation of a name, in Unix seconds.
    pub(crate) fn of_name(&self, name: &Name) -> Option<u64> {
        let of_name =
            |one: &&Revocation| matches!(&one.what, Revoked::Name(revoked) if revoked == name);
        self.all.iter().filter(of_name).map(|one| one.at).max()
    }
}

impl IntoIterator for Revocations {
    type Item = Revocation;
    type IntoIter = std::collections::btree_set::IntoIter<Revocation>;

    fn into_iter(self) -> Self::IntoIter {
        self.all.into_iter()
    }
}

impl Revocation {
    fn is_signed(
        &self,
        keys: &[Vec<u8>],
        cluster: &Name,
        algorithms: &WebPkiSupportedAlgorithms,
    ) -> bool {
        let message = message(cluster, &self.what, self.at);
        let verifies = |key: &Vec<u8>| {
            algorithms
                .all
                .iter()
                .any(|algorithm| algorithm.verify_signature(key, &message, &self.signature).is_ok())
        };
        keys.iter().any(verifies)
    }
}

/// What is signed. No certificate starts with these bytes, so neither signature can stand for the
/// other.
fn message(cluster: &Name, what: &Revoked, at: u64) -> Vec<u8> {
    format!("beam revocation\n{cluster}\n{what} {at}\n").into_bytes()
}

impl fmt::Display for Revoked {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Revoked::Name(name) => write!(f, "name={name}"),
            Revoked::Serial(serial) => write!(f, "serial={serial}"),
        }
    }
}

/// The lines of the file.
impl fmt::Display for Revocations {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for Revocation { what, at, signature } in &self.all {
            writeln!(f, "{what} {at} {}", HEXLOWER.encode(signature))?;
        }
        Ok(())
    }
}

impl FromStr for Revocations {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let lines = text
            .lines()
            .enumerate()
            .filter(|(_, line)| !line.trim().is_empty() && !line.starts_with('#'));
        let read = |(i, line): (usize, &str)| {
            revocation(line)
                .ok_or_else(|| format!("line {} is not a revocation: copy the file again", i + 1))
        };
        Ok(Revocations { all: lines.map(read).collect::<Result<_, _>>()? })
    }
}

fn revocation(line: &str) -> Option<Revocation> {
    let [what, at, signature] = line.split_whitespace().collect::<Vec<_>>()[..] else {
        return None;
    };
    let what = match what.split_once('=')? {
        ("name", name) => Revoked::Name(Name::new(name).ok()?),
        ("serial", serial) => Revoked::Serial(serial_number(serial)?),
        _ => return None,
    };
    Some(Revocation {
        what,
        at: at.parse().ok()?,
        signature: HEXLOWER_PERMISSIVE.decode(signature.as_bytes()).ok()?,
    })
}

/// A serial number as people write it: in either case, with or without colons. None if it is not
/// one.
pub fn serial_number(text: &str) -> Option<String> {
    let digits: String = text.chars().filter(|c| *c != ':').collect::<String>().to_lowercase();
    let is_serial =
        !digits.is_empty() && digits.len() <= 40 && digits.chars().all(|c| c.is_ascii_hexdigit());
    is_serial.then_some(digits)
}
