//! The certificate authority of a cluster. Its key controls who can join the cluster.

use crate::certificate::Certificate;
use crate::files::{self, CA_KEY, CA_PEM, Readers};
use crate::layout::Layout;
use crate::verify::Verifier;
use crate::{CertError, Credentials, Revocations, serial};
use beam_wire::database::{Grant, Principal};
use beam_wire::env::Env;
use beam_wire::quic::principal::{ALL_DATABASES_UNIT, AUTHORITY_NAME_PREFIX};
use beam_wire::{Identity, Name};
use rcgen::{
    BasicConstraints, CertificateParams, DistinguishedName, DnType, ExtendedKeyUsagePurpose, IsCa,
    Issuer, KeyPair, KeyUsagePurpose, PKCS_ED25519, PublicKeyData, SanType,
};
use rustls::pki_types::{CertificateDer, PrivateKeyDer, PrivatePkcs8KeyDer};
use std::path::Path;
use std::time::Duration;
use time::OffsetDateTime;

/// New certificates are valid from this long before their creation, because clocks differ.
pub(crate) const BACKDATED: Duration = Duration::from_secs(60 * 60);

/// The longest URI that the SPIFFE ID specification lets an authority issue (section 2.3).
pub(crate) const URI_BYTES_MAX: usize = 2048;

/// The command that creates a certificate authority, for errors.
const MAKE: &str = "`beam cert ca`";

/// The certificate authority (CA) of a cluster.
#[derive(Debug)]
pub struct Authority {
    cluster: Name,
    /// The authority's own root certificate, then the other trusted ones.
    roots: Vec<CertificateDer<'static>>,
    key: PrivatePkcs8KeyDer<'static>,
    not_after: Duration,
    /// New certificates must not fall under them.
    pub(crate) revocations: Revocations,
}

impl Authority {
    /// Creates a certificate authority with a new key. `lifetime` starts now.
    ///
    /// # Errors
    /// If the certificate cannot be created.
    pub fn create(env: &Env, cluster: &Name, lifetime: Duration) -> Result<Authority, CertError> {
        let key = new_key(env);
        let not_after = whole_seconds(env.unix_time() + lifetime);
        let pair = key_pair(&key, "the new key")?;
        let mut params = root_params(&pair);
        (params.not_before, params.not_after) = validity(env.unix_time(), not_after)?;
        params.serial_number = Some(serial::of_new_key(env));
        // SPIFFE: the identity of a signing authority is its trust domain.
        params.subject_alt_names = vec![uri(&format!("spiffe://{cluster}"))?];
        let root = params.self_signed(&pair).map_err(cannot_make)?.der().clone();
        Ok(Authority {
            cluster: cluster.clone(),
            roots: vec![root],
            key,
            not_after,
            revocations: Revocations::default(),
        })
    }

    /// Reads `ca.pem` and `ca.key` from a directory.
    ///
    /// # Errors
    /// If a file is missing or invalid.
    pub fn load(dir: &Path) -> Result<Authority, CertError> {
        let PrivateKeyDer::Pkcs8(key) = files::read_key(&dir.join(CA_KEY), MAKE)? else {
            return Err(not_ed25519(&dir.join(CA_KEY).display().to_string()));
        };
        let mut roots = files::read_certificates(&dir.join(CA_PEM), MAKE)?;
        let file = dir.join(CA_PEM).display().to_string();
        let public_key =
            key_pair(&key, &dir.join(CA_KEY).display().to_string())?.der_bytes().to_vec();
        for at in 0..roots.len() {
            let root = Certificate::read(&roots[at], &file)?;
            if root.public_key != public_key {
                continue;
            }
            let cluster = cluster_of_root(&root, &file)?;
            roots[..=at].rotate_right(1);
            return Ok(Authority {
                cluster,
                roots,
                key,
                not_after: root.not_after,
                revocations: Revocations::load(dir)?,
            });
        }
        Err(CertError::KeyMismatch { what: file })
    }

    /// Writes `ca.pem` and `ca.key` to a directory.
    ///
    /// # Errors
    /// [`CertError::Exists`] if there already is a certificate authority.
    pub fn save(&self, dir: &Path) -> Result<(), CertError> {
        for file in [CA_KEY, CA_PEM] {
            let path = dir.join(file);
            if path.exists() {
                return Err(CertError::Exists { path });
            }
        }
        self.write(dir)
    }

    /// Adds the root certificates of another authority of the same cluster, for a rotation: nodes
    /// with the new `ca.pem` accept certificates of both. Nothing is written until
    /// [`Authority::replace`].
    ///
    /// # Errors
    /// If the other authority is of another cluster.
    pub fn trust_also(&mut self, other: &Authority) -> Result<(), CertError> {
        if other.cluster != self.cluster {
            let what = "the existing certificate authority".into();
            return Err(CertError::OtherCluster {
                what,
                theirs: other.cluster.clone(),
                ours: self.cluster.clone(),
            });
        }
        for root in &other.roots {
            if !self.roots.contains(root) {
                self.roots.push(root.clone());
            }
        }
        Ok(())
    }

    /// Overwrites `ca.pem` and `ca.key` in a directory.
    ///
    /// # Errors
    /// If a file cannot be written.
    pub fn replace(&self, dir: &Path) -> Result<(), CertError> {
        self.write(dir)
    }

    fn write(&self, dir: &Path) -> Result<(), CertError> {
        // The roots first: after a crash in between, the old key still matches one of them.
        let roots: String = self.roots.iter().map(files::certificate_pem).collect();
        files::write(&dir.join(CA_PEM), &roots, Readers::Everybody)?;
        files::write(
            &dir.join(CA_KEY),
            &files::key_pem(&self.key.clone_key().into()),
            Readers::Owner,
        )
    }

    /// Issues a certificate with a new key. `lifetime` starts now.
    ///
    /// # Errors
    /// If the certificate would outlive the authority, or is for another cluster.
    pub fn issue(
        &self,
        env: &Env,
        identity: &Identity,
        lifetime: Duration,
    ) -> Result<Credentials, CertError> {
        self.issue_to(env, &identity.into(), lifetime)
    }

    /// As [`Authority::issue`], for a client that has other databases than its role implies.
    ///
    /// # Errors
    /// As [`Authority::issue`], and if the names of the databases do not fit into a certificate.
    pub fn issue_to(
        &self,
        env: &Env,
        principal: &Principal,
        lifetime: Duration,
    ) -> Result<Credentials, CertError> {
        self.issue_until(env, principal, env.unix_time() + lifetime)
    }

    /// As [`Authority::issue_to`], for a certificate that expires at this Unix time.
    pub(crate) fn issue_until(
        &self,
        env: &Env,
        principal: &Principal,
        end: Duration,
    ) -> Result<Credentials, CertError> {
        let identity = &principal.identity;
        let not_after = self.checked_end(end)?;
        if *identity.cluster() != self.cluster {
            let what = identity.to_string();
            return Err(CertError::OtherCluster {
                what,
                theirs: identity.cluster().clone(),
                ours: self.cluster.clone(),
            });
        }
        let key = new_key(env);
        let mut params = leaf_params(principal)?;
        let revoked =
            self.revocations.of_name(identity.name()).map(|at| Duration::from_secs(at + 1));
        (params.not_before, params.not_after) =
            validity(env.unix_time().max(revoked.unwrap_or_default()), not_after)?;
        params.serial_number = Some(serial::of_new_key(env));
        let certificate = self.sign(params, &key)?;
        let layout = Layout::of_beam(identity.name().as_str());
        Credentials::new(layout, self.roots.clone(), vec![certificate], key.into())
    }

    /// The end of a new certificate in whole seconds, if the authority lasts as long.
    pub(crate) fn checked_end(&self, end: Duration) -> Result<Duration, CertError> {
        let not_after = whole_seconds(end);
        if not_after > self.not_after {
            return Err(CertError::OutlivesAuthority {
                until: not_after,
                authority: self.not_after,
            });
        }
        Ok(not_after)
    }

    /// Signs a certificate, without checks.
    pub(crate) fn sign(
        &self,
        params: CertificateParams,
        key: &PrivatePkcs8KeyDer<'_>,
    ) -> Result<CertificateDer<'static>, CertError> {
        self.sign_for(params, &key_pair(key, "the new key")?)
    }

    /// As [`Authority::sign`], with only the public key.
    pub(crate) fn sign_for(
        &self,
        params: CertificateParams,
        key: &impl PublicKeyData,
    ) -> Result<CertificateDer<'static>, CertError> {
        let own = key_pair(&self.key, CA_KEY)?;
        let issuer = Issuer::new(root_params(&own), own);
        Ok(params.signed_by(key, &issuer).map_err(cannot_make)?.der().clone())
    }

    /// Accepts what its trusted roots have signed, and not revoked.
    pub(crate) fn verifier(&self, env: &Env) -> Result<Verifier, CertError> {
        Verifier::new(&self.roots, self.cluster.clone(), &self.revocations, &env.crypto())
    }

    pub(crate) fn key(&self) -> &PrivatePkcs8KeyDer<'static> {
        &self.key
    }

    /// The name of the cluster.
    pub fn cluster(&self) -> &Name {
        &self.cluster
    }

    /// When its root certificate expires, in Unix time.
    pub fn not_after(&self) -> Duration {
        self.not_after
    }
}

/// The cluster of a root certificate.
pub(crate) fn cluster_of_root(root: &Certificate, what: &str) -> Result<Name, CertError> {
    let cluster =
        |uri: &String| uri.strip_prefix("spiffe://").and_then(|cluster| Name::new(cluster).ok());
    match &root.uris[..] {
        [] => Err(CertError::NoIdentity { what: what.into() }),
        [uri] => cluster(uri).ok_or_else(|| {
            CertError::malformed(what, format!("{uri:?} is not of the form spiffe://<cluster>"))
        }),
        many => Err(CertError::ManyIdentities { what: what.into(), count: many.len() }),
    }
}

/// The parameters of a root certificate that identify it as an issuer. They only depend on its key.
fn root_params(key: &KeyPair) -> CertificateParams {
    let mut params = CertificateParams::default();
    // Authorities of the same cluster need different names, so that a verifier can distinguish
    // them.
    let id = data_encoding::HEXLOWER.encode(&params.key_identifier(key)[..4]);
    params.distinguished_name = common_name(&format!("{AUTHORITY_NAME_PREFIX}{id}"));
    params.is_ca = IsCa::Ca(BasicConstraints::Constrained(0));
    params.key_usages = vec![KeyUsagePurpose::KeyCertSign, KeyUsagePurpose::CrlSign];
    params
}

/// The parameters of a certificate of Beam's own authority.
pub(crate) fn leaf_params(principal: &Principal) -> Result<CertificateParams, CertError> {
    let identity = &principal.identity;
    if principal.grant != Grant::All || principal.has_implied_grant() {
        return params_with_uri(identity, &principal.to_string());
    }

    // A renewal must keep the URI of the certificates that are in use.
    let mut params = params_with_uri(identity, &identity.to_string())?;
    params.distinguished_name.push(DnType::OrganizationalUnitName, ALL_DATABASES_UNIT);
    Ok(params)
}

pub(crate) fn params_with_uri(
    identity: &Identity,
    text: &str,
) -> Result<CertificateParams, CertError> {
    if text.len() > URI_BYTES_MAX {
        return Err(CertError::TooManyDatabases {
            name: identity.name().clone(),
            bytes: text.len(),
        });
    }
    let mut params = CertificateParams::default();
    params.distinguished_name = common_name(identity.name().as_str());
    params.subject_alt_names = vec![uri(text)?];
    params.is_ca = IsCa::ExplicitNoCa;
    params.key_usages = vec![KeyUsagePurpose::DigitalSignature];
    params.extended_key_usages = match identity {
        // The certificate of a client must not be usable as that of a node.
        Identity::Client { .. } => vec![ExtendedKeyUsagePurpose::ClientAuth],
        Identity::Node { .. } => {
            vec![ExtendedKeyUsagePurpose::ServerAuth, ExtendedKeyUsagePurpose::ClientAuth]
        }
    };
    params.use_authority_key_identifier_extension = true;
    Ok(params)
}

fn common_name(name: &str) -> DistinguishedName {
    let mut distinguished = DistinguishedName::new();
    distinguished.push(DnType::CommonName, name);
    distinguished
}

pub(crate) fn uri(text: &str) -> Result<SanType, CertError> {
    text.try_into().map(SanType::URI).map_err(cannot_make)
}

pub(crate) fn validity(
    issued: Duration,
    not_after: Duration,
) -> Result<(OffsetDateTime, OffsetDateTime), CertError> {
    let at = |unix: Duration| {
        i64::try_from(unix.as_secs())
            .ok()
            .and_then(|seconds| OffsetDateTime::from_unix_timestamp(seconds).ok())
            .ok_or_else(|| CertError::malformed("the lifetime", "it exceeds the year 9999"))
    };
    Ok((at(issued.saturating_sub(BACKDATED))?, at(not_after)?))
}

fn whole_seconds(time: Duration) -> Duration {
    Duration::from_secs(time.as_secs())
}

/// An Ed25519 key from 32 random bytes. PKCS #8 adds a fixed prefix (RFC 8410).
pub(crate) fn new_key(env: &Env) -> PrivatePkcs8KeyDer<'static> {
    const PREFIX: [u8; 16] = [0x30, 46, 2, 1, 0, 0x30, 5, 6, 3, 0x2b, 0x65, 0x70, 4, 34, 4, 32];
    let secret: [u8; 32] = env.random();
    PrivatePkcs8KeyDer::from([&PREFIX[..], &secret].concat())
}

/// Parses a key. `what` is its name in errors.
pub(crate) fn key_pair(key: &PrivatePkcs8KeyDer<'_>, what: &str) -> Result<KeyPair, CertError> {
    KeyPair::from_pkcs8_der_and_sign_algo(key, &PKCS_ED25519).map_err(|_| not_ed25519(what))
}

fn not_ed25519(what: &str) -> CertError {
    CertError::malformed(
        what,
        "it is not an Ed25519 key. For another certificate authority, use `beam cert request`",
    )
}

pub(crate) fn cannot_make(e: rcgen::Error) -> CertError {
    CertError::malformed("the new certificate", e)
}
