//! Certificates and mutual TLS for Beam clusters.
//!
//! Each cluster has a certificate authority ([`Authority`]), which issues [`Credentials`] to nodes
//! and clients: an Ed25519 key, and a certificate with one SPIFFE URI as identity
//! ([`beam_wire::Identity`]). That of a client may also name its databases
//! ([`beam_wire::database::Principal`]). [`Credentials::tls`] creates the TLS configuration of an
//! endpoint. A directory has these files:
//!
//! ```text
//! ca.pem        the trusted root certificates; more than one during a rotation
//! ca.key        the key of the certificate authority; only where certificates are issued
//! NAME.pem      the certificate of a node or client
//! NAME.key      its private key
//! revoked.txt   revoked certificates, if there are any
//! ```
//!
//! Certificates of another authority work as well, with other kinds of keys, with intermediates,
//! and under the file names of cert-manager. [`Request`] asks for one. Beam's own are renewed
//! through the cluster: see [`Renewals`] and [`CredentialFiles`].
//!
//! Guarantees:
//! - TLS 1.3 only. Both sides present a certificate, which is verified for every connection: there
//!   is no session resumption.
//! - The certificate of a peer is currently valid, signed by a trusted root for this usage, and has
//!   exactly one identity, of the same cluster. The side that connects also checks that it is the
//!   expected node. Host names and addresses are not checked.
//! - If both certificates are of another authority, they have the same trust domain.
//! - It was not revoked. That, and the roots, are checked again for open connections when they
//!   change.
//! - Private keys are only readable by their owner.
//! - Random numbers and time come from a [`beam_wire::env::Env`], so that certificates in a
//!   simulation are reproducible.
//!
//! ```
//! # use beam_wire::{ClientRole, Identity, Name};
//! # fn issue(env: &beam_wire::env::Env, dir: &std::path::Path) -> Result<(), beam_certs::CertError> {
//! use beam_certs::{Authority, days};
//!
//! let cluster = Name::new("beam").unwrap();
//! let authority = Authority::create(env, &cluster, days(3650))?;
//! authority.save(dir)?;
//! let alice = Identity::client(cluster, Name::new("alice").unwrap(), ClientRole::Writer);
//! authority.issue(env, &alice, days(30))?.save(dir)?;
//! # Ok(())
//! # }
//! ```

#![deny(missing_docs)]

mod authority;
mod certificate;
mod credentials;
mod directory;
mod ensure;
mod error;
mod fetch;
mod files;
mod inspect;
mod key;
mod layout;
mod reload;
mod renewals;
mod request;
mod revocations;
mod serial;
mod source;
#[cfg(test)]
mod tests;
mod validity;
mod verify;

pub use authority::Authority;
pub use certificate::Issuer;
pub use credentials::Credentials;
pub use directory::directory_for;
pub use ensure::ensure;
pub use error::CertError;
pub use inspect::{CertificateReport, identity_in, inspect, inspect_renewed, principal_in};
pub use reload::{RELOAD_INTERVAL, keep_current, watch, watch_credentials};
pub use renewals::{RENEWALS_PER_CALL, Renewals};
pub use request::{Request, TrustDomain};
pub use revocations::{Revocation, Revocations, Revoked, serial_number};
pub use source::CredentialFiles;
pub use validity::{ROLL_AUTHORITY, Validity, authority_days_left};

use std::time::Duration;

/// The ALPN protocol of all connections.
pub const ALPN: &[u8] = b"beam/1";

/// A duration of `n` days.
pub fn days(n: u32) -> Duration {
    Duration::from_secs(u64::from(n) * 24 * 60 * 60)
}
