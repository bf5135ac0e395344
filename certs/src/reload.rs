//! Reloads certificates while a node runs. Certificates are short-lived, and are replaced in place.

use crate::certificate::Certificate;
use crate::error::utc;
use crate::{CertError, CredentialFiles, Credentials};
use beam_wire::env::Env;
use beam_wire::quic::{Endpoint, Tls};
use std::path::PathBuf;
use std::time::Duration;

/// How often the files are checked. Certificates last much longer than this, and reading three
/// small files is cheap.
pub const RELOAD_INTERVAL: Duration = Duration::from_secs(30);

/// How often the files are checked when the certificate in use has expired, or is about to.
pub(crate) const URGENT_INTERVAL: Duration = Duration::from_secs(1);

impl CredentialFiles {
    /// Returns a future that gives an endpoint each new certificate, root and revocation, without
    /// end. It logs files that cannot be used, and once a day that a renewal is overdue.
    ///
    /// # Errors
    /// If the files are missing or invalid now.
    pub fn keep_current(
        self,
        env: &Env,
        endpoint: Endpoint,
    ) -> Result<impl Future<Output = ()> + Send + use<>, CertError> {
        let current = self.load(env)?;
        let what = format!("the certificate of {} in {}", self.name, self.certs.display());
        let env = env.clone();
        Ok(async move {
            let install = |found: Result<Credentials, CertError>| {
                let found = found
                    .and_then(|credentials| credentials.tls(&env))
                    .map_err(|error| error.to_string());
                match found.and_then(|tls| endpoint.set_tls(tls).map_err(|error| error.to_string()))
                {
                    Ok(()) => tracing::info!("{what} and the roots are reloaded"),
                    Err(why) => tracing::warn!(
                        "{what} is not reloaded, and the old one stays in use: {why}"
                    ),
                }
            };
            // The certificate may have been renewed since the endpoint was opened.
            if current.not_after() > endpoint.tls().not_after {
                install(Ok(current.clone()));
            }
            tokio::select! { biased;
                () = self.watch(env.clone(), current, install) => {}
                () = warn_of_expiry(&env, &endpoint, &what) => {}
            }
        })
    }

    /// Watches the files, without end. Calls `found` whenever the certificate, key, root
    /// certificates or revocations change. Errors are also passed to `found`, each once, for
    /// logging; keep the old credentials then.
    pub async fn watch(
        self,
        env: Env,
        current: Credentials,
        mut found: impl FnMut(Result<Credentials, CertError>) + Send,
    ) {
        let content =
            |of: &Credentials| (of.chain().to_vec(), of.roots().to_vec(), of.revocations().clone());
        let (mut used, mut reported) = (content(&current), String::new());
        let mut expiry = current.not_after();
        let mut stored = self.stored.version();
        loop {
            let left = expiry.saturating_sub(env.unix_time());
            tokio::select! { biased;
                () = self.stored.changed_since(stored) => stored = self.stored.version(),
                () = env.sleep((left / 4).clamp(URGENT_INTERVAL, RELOAD_INTERVAL)) => {}
            }
            let (files, reader) = (self.clone(), env.clone());
            match env.blocking(move || files.load(&reader)).await {
                Ok(read) if content(&read) == used => reported.clear(),
                // Invalid files are reported once, and read again later: others may still be on
                // their way.
                Ok(read) => match read.tls(&env) {
                    Ok(_) => {
                        used = content(&read);
                        expiry = read.not_after();
                        reported.clear();
                        found(Ok(read));
                    }
                    Err(e) => report(e, &mut reported, &mut found),
                },
                Err(e) => report(e, &mut reported, &mut found),
            }
        }
    }
}

/// [`CredentialFiles::keep_current`] for the credentials `name` in the directory `dir`.
///
/// # Errors
/// If the files are missing or invalid now.
pub fn keep_current(
    env: &Env,
    dir: PathBuf,
    name: &str,
    endpoint: Endpoint,
) -> Result<impl Future<Output = ()> + Send + use<>, CertError> {
    CredentialFiles::new(dir, name, None).keep_current(env, endpoint)
}

async fn warn_of_expiry(env: &Env, endpoint: &Endpoint, what: &str) {
    let mut reported = None;
    loop {
        env.sleep(RELOAD_INTERVAL).await;
        let Some(own) = Certificate::of_tls(&endpoint.tls()) else { continue };
        let validity = own.validity();
        let now = env.unix_time();
        let days = validity.days_left(now);
        if validity.is_overdue(now) && reported.replace(days) != Some(days) {
            tracing::warn!(
                "{what} is valid only until {}: {}",
                utc(own.not_after),
                own.issuer.how_to_renew()
            );
        }
    }
}

/// Watches the credentials `name` in the directory `dir`, without end. Calls `found` with a new TLS
/// configuration whenever the certificate, key, root certificates or revocations change. Errors are
/// also passed to `found`, each once, for logging; keep the old configuration then.
pub async fn watch(
    env: Env,
    dir: PathBuf,
    name: String,
    current: Credentials,
    mut found: impl FnMut(Result<Tls, CertError>) + Send,
) {
    let tls = env.clone();
    watch_credentials(env, dir, name, current, move |read| {
        found(read.and_then(|credentials| credentials.tls(&tls)));
    })
    .await
}

/// As [`watch`], with the credentials instead of their TLS configuration.
pub async fn watch_credentials(
    env: Env,
    dir: PathBuf,
    name: String,
    current: Credentials,
    found: impl FnMut(Result<Credentials, CertError>) + Send,
) {
    CredentialFiles::new(dir, &name, None).watch(env, current, found).await
}

fn report(
    e: CertError,
    reported: &mut String,
    found: &mut impl FnMut(Result<Credentials, CertError>),
) {
    let message = e.to_string();
    if message != *reported {
        *reported = message;
        found(Err(e));
    }
}
