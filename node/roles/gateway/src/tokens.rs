//! The file of tokens, which `beam token` writes and gateways read. It has hashes only.
//!
//! A secret has 256 random bits, so a fast hash without a salt hides it.

use crate::access::jwt::Keys;
use beam_client::GraphSet;
use beam_wire::database::Grant;
use beam_wire::env::Env;
use beam_wire::env::files::{Draft, Writers};
use beam_wire::env::text::read_text;
use beam_wire::{ClientRole, DatabaseName, Name};
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;
use std::fs::{self, File};
use std::io::{self, Write};
use std::num::NonZero;
use std::os::unix::fs::{MetadataExt, fchown};
use std::path::{Path, PathBuf};
use std::str::FromStr;
use url::{Host, Url};

const FORMAT: u32 = 1;

/// What the holder of a credential may do. Unknown keys are refused: they may be restrictions.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Token {
    /// Unique in its file.
    pub name: Name,
    /// What its holder presents.
    pub credential: Credential,
    /// The role of the holder.
    pub role: ClientRole,
    /// The databases in which it has its rights; none for [those of its role](Token::grant).
    /// Earlier releases refuse a file with this key, so they cannot mistake the token for one of
    /// `default`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub databases: Option<Databases>,
    /// The graphs that it may read; none for all.
    pub read: Option<GraphSet>,
    /// The graphs that it may write, if it may read them; none for all.
    pub write: Option<GraphSet>,
    /// The holder may use SERVICE and LOAD. Earlier releases refuse a file with this key.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub federate: bool,
    /// The holder sees the state of the cluster, whatever it may read. Earlier releases refuse a
    /// file with this key.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub monitor: bool,
    /// Limits instead of those of the gateway.
    pub limits: TokenLimits,
}

impl Token {
    /// The databases that it may use. If it names none, an admin has all, and any other token has
    /// `default`.
    pub fn grant(&self) -> Grant {
        match &self.databases {
            Some(Databases::All) => Grant::All,
            Some(Databases::Only(names)) => Grant::Only(names.clone()),
            // Anonymous callers are readers, whatever the file says.
            None if self.credential == Credential::Anonymous => Grant::of_role(ClientRole::Reader),
            None => Grant::of_role(self.role),
        }
    }

    /// What stays of a revoked anonymous token, so that no restart with `--public` publishes all.
    pub fn nothing_is_public() -> Token {
        Token {
            name: Name::new("revoked-anonymous").expect("it is a valid name"),
            databases: Some(Databases::Only(BTreeSet::new())),
            ..Token::public()
        }
    }

    /// The rights of everybody at a public gateway whose file has no anonymous token.
    pub(crate) fn public() -> Token {
        Token {
            name: Name::new("anonymous").expect("it is a valid name"),
            credential: Credential::Anonymous,
            role: ClientRole::Reader,
            databases: None,
            read: None,
            write: None,
            federate: false,
            monitor: false,
            limits: TokenLimits::default(),
        }
    }
}

/// The databases of a token.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Databases {
    /// All databases, also those that are created later.
    All,
    /// The databases that have these names.
    Only(BTreeSet<DatabaseName>),
}

impl From<Grant> for Databases {
    fn from(grant: Grant) -> Databases {
        match grant {
            Grant::All => Databases::All,
            Grant::Only(names) => Databases::Only(names),
        }
    }
}

/// What a caller presents. Earlier releases refuse a file with anything but hashes.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Credential {
    /// The BLAKE3 hash of a secret, in hex.
    SecretHash(String),
    /// The BLAKE3 hash of a certificate in DER, in hex.
    CertificateHash(String),
    /// Nothing.
    Anonymous,
    /// A JWT.
    Issuer(Issuer),
}

/// The JWTs of an identity provider that get the rights of a token.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Issuer {
    /// The `iss` of the JWTs, exactly.
    pub url: String,
    /// The audience of the JWTs, or a member of it.
    pub audience: String,
    /// The claim that has the audience, if that is not `aud`. Earlier releases refuse a file with
    /// this key.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub audience_claim: Option<String>,
    /// The JWTs have all of these claims.
    pub claims: Vec<Claim>,
    /// A file with the keys of the issuer, relative to the file of tokens. Without one, the issuer
    /// is asked.
    pub jwks: Option<PathBuf>,
}

impl Issuer {
    /// The name of the claim that has the audience.
    pub fn audience_claim(&self) -> &str {
        self.audience_claim.as_deref().unwrap_or("aud")
    }
}

/// A value that a JWT must have, alone or in a list.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Claim {
    /// The place of the value, as a JSON pointer (RFC 6901).
    pub pointer: String,
    /// A string, or the JSON of a number or a Boolean.
    pub value: String,
}

impl FromStr for Claim {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Claim, Self::Err> {
        let parts = text
            .split_once('=')
            .filter(|(pointer, value)| pointer.starts_with('/') && !value.is_empty());
        let (pointer, value) =
            parts.ok_or("write a JSON pointer and a value, such as /groups=editors")?;
        Ok(Claim { pointer: pointer.to_owned(), value: value.to_owned() })
    }
}

/// Parses a URL of an identity provider. Anybody on the way could replace keys that come without
/// TLS.
pub fn check_provider_url(text: &str) -> Result<Url, &'static str> {
    let is_loopback = |url: &Url| match url.host() {
        Some(Host::Ipv4(address)) => address.is_loopback(),
        Some(Host::Ipv6(address)) => address.is_loopback(),
        host => host == Some(Host::Domain("localhost")),
    };
    let is_safe =
        |url: &Url| url.scheme() == "https" || (url.scheme() == "http" && is_loopback(url));
    Url::parse(text)
        .ok()
        .filter(is_safe)
        .ok_or("an identity provider needs an https:// URL, or http:// on loopback")
}

/// The place of a file that the file of tokens names.
pub fn beside(tokens: &Path, named: &Path) -> PathBuf {
    tokens.parent().unwrap_or(tokens).join(named)
}

/// The JWK set in a file, which has at least one key for signatures.
pub fn read_keys(file: &Path) -> Result<serde_json::Value, String> {
    let failed = |why: &dyn std::fmt::Display| format!("cannot use {}: {why}", file.display());
    let text = read_text(file).map_err(|error| failed(&error))?;
    let set = serde_json::from_str(&text).map_err(|error| failed(&error))?;
    if Keys::of(&set).map_err(|why| failed(&why))?.is_empty() {
        return Err(failed(&"it has no RSA, EC or Ed25519 key for signatures"));
    }
    Ok(set)
}

impl Credential {
    /// Returns the credential of a secret.
    pub fn of_secret(secret: &[u8]) -> Credential {
        Credential::SecretHash(blake3::hash(secret).to_string())
    }

    /// Returns the credential of a certificate in DER.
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
    /// The time in which a whole graph is read or written. Earlier releases refuse a file with this
    /// key.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub transfer_timeout_ms: Option<NonZero<u32>>,
    /// The memory of a query on its api node.
    pub memory_bytes: Option<NonZero<u64>>,
    /// The size of a body.
    pub body_bytes: Option<NonZero<u64>>,
    /// The greatest age of what a request reads, unless it names an age or a version. Earlier
    /// releases refuse a file with this key.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub max_age_ms: Option<NonZero<u32>>,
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
    /// The file cannot be read or written.
    #[error("cannot use {}: {}", .0.display(), .1)]
    Io(PathBuf, io::Error),
    /// The content of the file is wrong.
    #[error(
        "{} is not a valid file of tokens: {}. Correct it, or restore a copy",
        .0.display(),
        .1
    )]
    Invalid(PathBuf, serde_json::Error),
    /// The file has another format.
    #[error(
        "{} has format {}, and this release reads format {FORMAT}: upgrade it",
        .0.display(),
        .1
    )]
    Newer(PathBuf, u32),
}

/// What each secret begins with, so that scanners recognize it.
pub(crate) const SECRET_PREFIX: &str = "beam_";

/// A new secret.
pub fn new_secret(env: &Env) -> String {
    format!("{SECRET_PREFIX}{:032x}{:032x}", env.random_u128(), env.random_u128())
}

/// All tokens of a file.
pub fn read(path: &Path) -> Result<Vec<Token>, TokensError> {
    let text = read_text(path).map_err(|error| match error.kind() {
        io::ErrorKind::NotFound => TokensError::Missing(path.to_owned()),
        _ => TokensError::Io(path.to_owned(), error),
    })?;
    let invalid = |error| TokensError::Invalid(path.to_owned(), error);
    match serde_json::from_str::<Content<serde::de::IgnoredAny>>(&text).map_err(invalid)?.version {
        FORMAT => Ok(serde_json::from_str::<Content<_>>(&text).map_err(invalid)?.tokens),
        other => Err(TokensError::Newer(path.to_owned(), other)),
    }
}

/// Changes the tokens of a file, which is created if missing. Concurrent changes take turns, and
/// readers see all of one or nothing.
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
    Ok(replace(&file, &tokens).map_err(failed)?)
}

/// Keeps owner and permissions, so that the gateway can still read the file.
fn replace(file: &Path, tokens: &[Token]) -> io::Result<()> {
    let mut draft = Draft::create(file, 0o640, Writers::Several)?;
    writeln!(draft, "{}", serde_json::to_string_pretty(&Content { version: FORMAT, tokens })?)?;
    if file.try_exists()? {
        let old = fs::metadata(file)?;
        fchown(draft.file(), Some(old.uid()), Some(old.gid()))?;
        draft.file().set_permissions(old.permissions())?;
    }
    draft.commit()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_stored_sample_names_all_kinds_of_holders() {
        let sample =
            Path::new(env!("CARGO_MANIFEST_DIR")).join("../../../tests/compat/holders/tokens.json");
        let [public, editors, monitor] = read(&sample).unwrap().try_into().unwrap();
        assert_eq!(public.credential, Credential::Anonymous);
        assert_eq!(Vec::from_iter(public.read.unwrap().named), ["urn:catalog"]);
        assert_eq!(public.limits.timeout_ms, NonZero::new(10_000));

        let claims = vec!["/groups=editors".parse().unwrap()];
        let issuer = Issuer {
            url: "https://id.example.org".into(),
            audience: "beam".into(),
            audience_claim: None,
            claims,
            jwks: None,
        };
        assert_eq!(
            (editors.credential, editors.role),
            (Credential::Issuer(issuer), ClientRole::Writer)
        );
        assert!(monitor.monitor);
    }

    #[test]
    fn databases_are_a_key_that_only_some_tokens_have() {
        let stored =
            |databases| serde_json::to_value(Token { databases, ..Token::public() }).unwrap();
        let shop = Databases::Only(["shop".parse().unwrap()].into());
        assert_eq!(stored(Some(shop))["databases"], serde_json::json!({ "only": ["shop"] }));
        assert_eq!(stored(Some(Databases::All))["databases"], "all");
        assert_eq!(stored(None).get("databases"), None);

        let anonymous_admin = Token { role: ClientRole::Admin, ..Token::public() };
        assert_eq!(anonymous_admin.grant().to_string(), "database `default`");
    }
}
