//! Errors of certificates and keys.

use beam_wire::Name;
use beam_wire::database::PrincipalError;
use std::io;
use std::path::PathBuf;
use std::time::Duration;
use time::OffsetDateTime;
use time::macros::format_description;

/// A certificate or key cannot be used or created. The message says what to do about it.
#[derive(Debug, thiserror::Error)]
#[allow(missing_docs, reason = "the messages are the documentation")]
pub enum CertError {
    #[error("{} does not exist; create it with {make}", path.display())]
    Missing { path: PathBuf, make: String },
    #[error("cannot access {}: {source}", path.display())]
    Unreadable { path: PathBuf, source: io::Error },
    #[error("{} already exists, and was not overwritten", path.display())]
    Exists { path: PathBuf },
    #[error("{what} is invalid: {why}")]
    Malformed { what: String, why: String },
    #[error("the certificate of {who} expired at {}; issue a new one", utc(*since))]
    Expired { who: String, since: Duration },
    #[error(
        "the certificate of {who} is not valid before {}, but the local time is {}; check the \
         clocks",
        utc(*from),
        utc(*now)
    )]
    NotYetValid { who: String, from: Duration, now: Duration },
    #[error("the certificate of {who} is signed by a certificate authority that is not in ca.pem")]
    OtherAuthority { who: String },
    #[error("the certificate of {who} is invalid: {why}")]
    Unusable { who: String, why: String },
    #[error("the certificate of {who} was revoked at {}; issue a new one", utc(*at))]
    Revoked { who: String, at: Duration },
    #[error("{what} has no identity: it contains no SPIFFE URI")]
    NoIdentity { what: String },
    #[error("{what} has {count} identities instead of one")]
    ManyIdentities { what: String, count: usize },
    #[error("{what}: {source}")]
    Identity { what: String, source: PrincipalError },
    #[error("{what} is of cluster {theirs}, expected {ours}")]
    OtherCluster { what: String, theirs: Name, ours: Name },
    #[error("{what} is of a client, expected a node")]
    NotANode { what: String },
    #[error("{what} does not match its private key")]
    KeyMismatch { what: String },
    #[error(
        "the certificate would be valid until {}, but its certificate authority expires at {}. \
         Choose a shorter lifetime with --days, or first replace the authority: {}",
        utc(*until), utc(*authority), crate::ROLL_AUTHORITY
    )]
    OutlivesAuthority { until: Duration, authority: Duration },
    #[error(
        "{name} is the name of several nodes or clients, and their certificates would replace one \
         another: rename the node"
    )]
    SameName { name: Name },
    #[error(
        "the identity of {name} with its databases has {bytes} bytes, and a certificate takes {}: \
         name fewer databases, or use --all-databases",
        crate::authority::URI_BYTES_MAX
    )]
    TooManyDatabases { name: Name, bytes: usize },
    #[error("TLS: {0}")]
    Tls(#[from] rustls::Error),
}

impl CertError {
    pub(crate) fn malformed(what: impl Into<String>, why: impl std::fmt::Display) -> Self {
        Self::Malformed { what: what.into(), why: why.to_string() }
    }
}

/// Formats a Unix time.
pub(crate) fn utc(unix: Duration) -> String {
    let format = format_description!("[year]-[month]-[day] [hour]:[minute]:[second] UTC");
    i64::try_from(unix.as_secs())
        .ok()
        .and_then(|seconds| OffsetDateTime::from_unix_timestamp(seconds).ok())
        .and_then(|at| at.format(&format).ok())
        .unwrap_or_else(|| format!("second {} of 1970", unix.as_secs()))
}
