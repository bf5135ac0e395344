//! Renewed certificates for existing keys.
//!
//! A certificate is public, signed, and of use only to the holder of its key. So renewals travel
//! through the cluster, as revocations do: the authority gives them to the nodes, which pass them
//! on, and each client fetches its own. A receiver trusts only the signature, never the sender.

use crate::authority::{leaf_params, validity};
use crate::certificate::{Certificate, Issuer};
use crate::files::{self, Readers};
use crate::key::PublicKey;
use crate::{Authority, CertError, Credentials, serial};
use beam_wire::Identity;
use beam_wire::env::Env;
use rustls::pki_types::CertificateDer;
use std::collections::BTreeMap;
use std::path::Path;
use std::time::Duration;

/// The certificates in one call. Each has about 500 bytes, or up to 2,600 with the names of
/// databases, and a frame at most 1 MiB.
pub const RENEWALS_PER_CALL: usize = 256;

impl Authority {
    /// Replaces the certificate in a file by one for the same key, identity, databases and
    /// lifetime. The private key is not needed.
    ///
    /// # Errors
    /// [`CertError::Revoked`] if the key was revoked. Also if no trusted root of Beam has signed
    /// the certificate, or the new one would outlive the authority.
    pub fn renew(&self, env: &Env, file: &Path) -> Result<(), CertError> {
        let what = file.display().to_string();
        let der = files::read_certificates(file, "`beam cert node` or `beam cert client`")?
            .swap_remove(0);
        let old = Certificate::read(&der, &what)?;
        if old.issuer != Issuer::Beam {
            return Err(not_of_beam(&what));
        }
        let serial = serial::of_renewal(env, &old).ok_or_else(|| not_of_beam(&what))?;
        let now = env.unix_time();
        // An expired certificate may be renewed.
        self.verifier(env)?.check_own(&der, &[], now.min(old.not_after))?;

        let mut params = leaf_params(&old.principal(&what)?)?;
        let not_after = self.checked_end(now + old.validity().lifetime())?;
        (params.not_before, params.not_after) = validity(now, not_after)?;
        params.serial_number = Some(serial);
        let key = PublicKey { bytes: old.public_key, algorithm: &rcgen::PKCS_ED25519 };
        files::write(
            file,
            &files::certificate_pem(&self.sign_for(params, &key)?),
            Readers::Everybody,
        )
    }
}

/// The newest renewal of each key.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Renewals {
    /// By identity and public key.
    newest: BTreeMap<(Identity, Vec<u8>), Renewal>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
struct Renewal {
    certificate: CertificateDer<'static>,
    not_before: Duration,
    not_after: Duration,
}

impl Renewals {
    /// Reads a file of [`Renewals::save`]; there are none if it is missing. Signatures are checked
    /// when a certificate is used.
    pub(crate) fn load(file: &Path) -> Result<Renewals, CertError> {
        let certificates = match files::read_all_certificates(file, "`beam cert renew --publish`") {
            Err(CertError::Missing { .. }) => Vec::new(),
            found => found?,
        };
        let what = file.display().to_string();
        let mut renewals = Renewals::default();
        for certificate in certificates {
            renewals.insert_if_newer(certificate, &what, |_, _| Ok(()))?;
        }
        Ok(renewals)
    }

    pub(crate) fn save(&self, file: &Path) -> Result<(), CertError> {
        let all: String = self
            .newest
            .values()
            .map(|renewal| files::certificate_pem(&renewal.certificate))
            .collect();
        files::write(file, &all, Readers::Everybody)
    }

    /// Adds the certificates that `trusting` accepts, and forgets those that have expired. Returns
    /// why it refused certificates. An expired, revoked or superseded certificate is dropped, and
    /// is not reported as refused.
    ///
    /// # Errors
    /// If a root certificate is malformed.
    pub fn add(
        &mut self,
        env: &Env,
        trusting: &Credentials,
        certificates: Vec<Vec<u8>>,
    ) -> Result<Vec<CertError>, CertError> {
        const WHAT: &str = "a renewed certificate";
        let now = env.unix_time();
        self.newest.retain(|_, renewal| renewal.not_after >= now);

        let verifier = trusting.verifier(env)?;
        let check = |der: &CertificateDer<'_>, read: &Certificate| match read.issuer {
            Issuer::Beam => verifier.check_own(der, &[], now).map(drop),
            Issuer::Outside => Err(not_of_beam(WHAT)),
        };
        let failures = certificates
            .into_iter()
            .filter_map(|der| self.insert_if_newer(der.into(), WHAT, check).err());
        Ok(failures
            .filter(|error| !matches!(error, CertError::Expired { .. } | CertError::Revoked { .. }))
            .collect())
    }

    fn insert_if_newer(
        &mut self,
        certificate: CertificateDer<'static>,
        what: &str,
        check: impl Fn(&CertificateDer<'_>, &Certificate) -> Result<(), CertError>,
    ) -> Result<(), CertError> {
        let read = Certificate::read(&certificate, what)?;
        let owner = (read.identity(what)?, read.public_key.clone());
        if self.newest.get(&owner).is_none_or(|known| known.not_before < read.not_before) {
            check(&certificate, &read)?;
            self.newest.insert(
                owner,
                Renewal { certificate, not_before: read.not_before, not_after: read.not_after },
            );
        }
        Ok(())
    }

    /// The newest certificate for an identity and a public key.
    pub fn find(&self, identity: &Identity, public_key: &[u8]) -> Option<&CertificateDer<'static>> {
        self.newest
            .get(&(identity.clone(), public_key.to_vec()))
            .map(|renewal| &renewal.certificate)
    }

    /// All certificates, in DER.
    pub fn certificates(&self) -> Vec<Vec<u8>> {
        self.newest.values().map(|renewal| renewal.certificate.to_vec()).collect()
    }
}

fn not_of_beam(what: &str) -> CertError {
    CertError::malformed(what, "another certificate authority has issued it, and must renew it")
}
