//! The file of tokens, which `beam token` writes and gateways read. It has hashes only.
//!
//! A secret has 256 random bits, so a fast hash without a salt hides it.

use beam_client::GraphSet;
use beam_wire::env::Env;
use beam_wire::{ClientRole, Name};
use serde::{Deserialize, Serialize};
use std::fs::{self, File};
use std::io::{self, Write};
use std::num::NonZero;
use std::os::unix::fs::{MetadataExt, PermissionsExt, fchown};
use std::path::{Path, PathBuf};

const FORMAT: u32 = 1;

/// What the holder of a secret, or of a client certificate, may do. Unknown keys are refused: they may be restrictions.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Token {
    /// Unique in its file.
    pub name: Name,
    /// What its holder presents.
    pub credential: Credential,
    /// Its role.
    pub role: ClientRole,
    /// The graphs that it may read; none for all.
    pub read: Option<GraphSet>,
    /// The graphs that it may write, if it may read them; none for all.
    pub write: Option<GraphSet>,
    /// It may use SERVICE and LOAD. Earlier releases refuse a file with this key.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub federate: bool,
    /// It sees the state of the cluster, whatever it may read. Earlier releases refuse a file with this key.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub monitor: bool,
    /// Limits instead of those of the gateway.
    pub limits: TokenLimits,
}

/// A BLAKE3 hash in hex.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Credential {
    /// Of a secret.
    SecretHash(String),
    /// Of a certificate in DER.
    CertificateHash(String),
}

impl Credential {
    /// That of a secret.
    pub fn of_secret(secret: &[u8]) -> Credential {
        Credential::SecretHash(blake3::hash(secret).to_string())
    }

    /// That of a certificate in DER.
    pub fn of_certificate(der: &[u8]) -> Credential {
        Credential::CertificateHash(blake3::hash(der).to_string())
    }
}

/// The limits of a token on each gateway.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct TokenLimits {
    /// Requests at once.
    pub queries: Option<NonZero<u32>>,
    /// The time of a query or an update.
    pub timeout_ms: Option<NonZero<u32>>,
    /// The time in which a whole graph is read or written. Earlier releases refuse a file with this key.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub transfer_timeout_ms: Option<NonZero<u32>>,
    /// The memory of a query on its api node.
    pub memory_bytes: Option<NonZero<u64>>,
    /// The size of a body.
    pub body_bytes: Option<NonZero<u64>>,
}

#[derive(Serialize, Deserialize)]
struct Content<T> {
    version: u32,
    tokens: T,
}

/// Why a file of tokens cannot be used.
#[derive(Debug, thiserror::Error)]
pub enum TokensError {
    /// There is no file.
    #[error("{} does not exist: `beam token create NAME --tokens FILE` makes it", .0.display())]
    Missing(PathBuf),
    /// It cannot be read or written.
    #[error("cannot use {}: {}", .0.display(), .1)]
    Io(PathBuf, io::Error),
    /// Its content is wrong.
    #[error("{} is not a valid file of tokens: {}. Correct it, or restore a copy", .0.display(), .1)]
    Invalid(PathBuf, serde_json::Error),
    /// It has another format.
    #[error("{} has format {}, and this release reads format {FORMAT}: upgrade it", .0.display(), .1)]
    Newer(PathBuf, u32),
}

/// A new secret. Its prefix lets scanners recognize it.
pub fn new_secret(env: &Env) -> String {
    format!("beam_{:032x}{:032x}", env.random_u128(), env.random_u128())
}

/// All tokens of a file.
pub fn read(path: &Path) -> Result<Vec<Token>, TokensError> {
    let bytes = fs::read(path).map_err(|error| match error.kind() {
        io::ErrorKind::NotFound => TokensError::Missing(path.to_owned()),
        _ => TokensError::Io(path.to_owned(), error),
    })?;
    let (text, ..) = encoding_rs::UTF_8.decode(&bytes);
    let invalid = |error| TokensError::Invalid(path.to_owned(), error);
    match serde_json::from_str::<Content<serde::de::IgnoredAny>>(&text).map_err(invalid)?.version {
        FORMAT => Ok(serde_json::from_str::<Content<_>>(&text).map_err(invalid)?.tokens),
        other => Err(TokensError::Newer(path.to_owned(), other)),
    }
}

/// Changes the tokens of a file, which is created if missing. Concurrent changes take turns, and readers see all of one or nothing.
pub fn change<E: From<TokensError>>(
    path: &Path,
    change: impl FnOnce(&mut Vec<Token>) -> Result<(), E>,
) -> Result<(), E> {
    let failed = |error| TokensError::Io(path.to_owned(), error);
    // A link stays a link.
    let file = path.canonicalize().or_else(|_| std::path::absolute(path)).map_err(failed)?;
    let parent = file.parent().unwrap_or(&file);
    let directory = File::open(parent).map_err(failed)?;
    directory.lock().map_err(failed)?;
    let mut tokens = match read(path) {
        Err(TokensError::Missing(_)) => Vec::new(),
        read => read?,
    };
    change(&mut tokens)?;
    Ok(replace(parent, &file, &tokens).and_then(|()| directory.sync_all()).map_err(failed)?)
}

/// Keeps owner and permissions, so that the gateway can still read the file.
fn replace(directory: &Path, file: &Path, tokens: &[Token]) -> io::Result<()> {
    let mut draft = tempfile::Builder::new().permissions(fs::Permissions::from_mode(0o640)).tempfile_in(directory)?;
    writeln!(draft, "{}", serde_json::to_string_pretty(&Content { version: FORMAT, tokens })?)?;
    if file.try_exists()? {
        let old = fs::metadata(file)?;
        fchown(draft.as_file(), Some(old.uid()), Some(old.gid()))?;
        draft.as_file().set_permissions(old.permissions())?;
    }
    draft.as_file().sync_all()?;
    draft.persist(file)?;
    Ok(())
}
