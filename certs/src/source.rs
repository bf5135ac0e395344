//! Where a process gets its credentials: from the operator's files, and from the renewals that it
//! has stored.

use crate::{CertError, Credentials, Renewals};
use beam_wire::env::{Env, Watched};
use std::path::{Path, PathBuf};
use std::sync::Arc;

/// The files of a node or client. The certificate directory may be read-only, so renewals that come
/// from the cluster are stored in a state directory, as `NAME.renewed`.
#[derive(Clone)]
pub struct CredentialFiles {
    pub(crate) certs: PathBuf,
    pub(crate) name: String,
    state: PathBuf,
    /// Wakes [`CredentialFiles::watch`] when any clone has stored renewals.
    pub(crate) stored: Arc<Watched<()>>,
}

impl CredentialFiles {
    /// The files of `name`. Without a state directory, renewals are stored in the certificate
    /// directory.
    pub fn new(certs: PathBuf, name: &str, state: Option<PathBuf>) -> CredentialFiles {
        let state = state.unwrap_or_else(|| certs.clone());
        CredentialFiles { certs, name: name.to_owned(), state, stored: Arc::default() }
    }

    /// As [`Credentials::load`], with the stored renewal if that is newer.
    ///
    /// # Errors
    /// If a file is missing or invalid. Damaged renewals are an error only if they are needed,
    /// because the cluster sends them again.
    pub fn load(&self, env: &Env) -> Result<Credentials, CertError> {
        let copied = Credentials::load(&self.certs, &self.name)?;
        match self.renewals() {
            Ok(renewals) => Ok(copied.renewed(env, &renewals)),
            Err(error) if copied.tls(env).is_err() => Err(error),
            Err(_) => Ok(copied),
        }
    }

    /// The stored renewals.
    ///
    /// # Errors
    /// If their file is invalid.
    pub fn renewals(&self) -> Result<Renewals, CertError> {
        Renewals::load(&renewals_file(&self.state, &self.name))
    }

    /// Replaces the stored renewals. [`CredentialFiles::watch`] notices that at once.
    ///
    /// # Errors
    /// If the file cannot be written.
    pub fn store(&self, renewals: &Renewals) -> Result<(), CertError> {
        renewals.save(&renewals_file(&self.state, &self.name))?;
        self.stored.update(|()| {});
        Ok(())
    }
}

pub(crate) fn renewals_file(state: &Path, name: &str) -> PathBuf {
    state.join(format!("{name}.renewed"))
}
