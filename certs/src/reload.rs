//! Reloads certificates while a node runs. Certificates are short-lived, and are replaced in place.

use crate::error::utc;
use crate::{CertError, Credentials, Validity};
use beam_wire::env::Env;
use beam_wire::quic::{Endpoint, Tls};
use std::path::PathBuf;
use std::time::Duration;

/// How often the files are checked. Certificates last much longer than this, and reading three small files is cheap.
pub const RELOAD_INTERVAL: Duration = Duration::from_secs(30);

/// How often the files are checked when the certificate in use has expired, or is about to.
const URGENT_INTERVAL: Duration = Duration::from_secs(1);

/// Returns a future that gives an endpoint each new certificate, root and revocation of the credentials `name` in the
/// directory `dir`, without end. It logs files that cannot be used, and once a day that a renewal is overdue.
///
/// # Errors
/// If the files are missing or invalid now.
pub fn keep_current(
    env: &Env,
    dir: PathBuf,
    name: &str,
    endpoint: Endpoint,
) -> Result<impl Future<Output = ()> + Send + use<>, CertError> {
    let current = Credentials::load(&dir, name)?;
    let file = dir.join(format!("{name}.pem")).display().to_string();
    let name = name.to_owned();
    let env = env.clone();
    Ok(async move {
        let install = |found: Result<Tls, CertError>| {
            let found = found.map_err(|error| error.to_string());
            match found.and_then(|tls| endpoint.set_tls(tls).map_err(|error| error.to_string())) {
                Ok(()) => tracing::info!("{file} and ca.pem are reloaded"),
                Err(why) => tracing::warn!("{file} is not reloaded, and the old certificate stays in use: {why}"),
            }
        };
        // The certificate may have been renewed since the endpoint was opened.
        if current.not_after() > endpoint.tls().not_after {
            install(current.tls(&env));
        }
        tokio::select! { biased;
            () = watch(env.clone(), dir, name, current, install) => {}
            () = warn_of_expiry(&env, &endpoint, &file) => {}
        }
    })
}

async fn warn_of_expiry(env: &Env, endpoint: &Endpoint, file: &str) {
    let mut reported = None;
    loop {
        env.sleep(RELOAD_INTERVAL).await;
        let Tls { not_before, not_after, .. } = endpoint.tls();
        let validity = Validity { not_before, not_after };
        let now = env.unix_time();
        let days = validity.days_left(now);
        if validity.is_overdue(now) && reported.replace(days) != Some(days) {
            let end = utc(not_after);
            tracing::warn!("{file} is valid only until {end}: run `beam cert renew`, and copy the new files here");
        }
    }
}

/// Watches the credentials `name` in the directory `dir`, without end. Calls `found` with a new TLS configuration whenever the
/// certificate, key, root certificates or revocations change. Errors are also passed to `found`, each once, for logging; keep the
/// old configuration then.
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
    mut found: impl FnMut(Result<Credentials, CertError>) + Send,
) {
    let files = |of: &Credentials| (of.certificate().clone(), of.roots().to_vec(), of.revocations().clone());
    let (mut used, mut reported) = (files(&current), String::new());
    let mut expiry = current.not_after();
    loop {
        let left = expiry.saturating_sub(env.unix_time());
        env.sleep((left / 4).clamp(URGENT_INTERVAL, RELOAD_INTERVAL)).await;
        let (from, of) = (dir.clone(), name.clone());
        match env.blocking(move || Credentials::load(&from, &of)).await {
            Ok(read) if files(&read) == used => reported.clear(),
            // Invalid files are reported once, and read again later: others may still be on their way.
            Ok(read) => match read.tls(&env) {
                Ok(_) => {
                    used = files(&read);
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

fn report(e: CertError, reported: &mut String, found: &mut impl FnMut(Result<Credentials, CertError>)) {
    let message = e.to_string();
    if message != *reported {
        *reported = message;
        found(Err(e));
    }
}

/// The old name of [`RELOAD_INTERVAL`].
#[deprecated(note = "renamed to `RELOAD_INTERVAL`")]
pub const LOOK_EVERY: Duration = RELOAD_INTERVAL;

/// The old name of [`watch`].
#[deprecated(note = "renamed to `watch`")]
pub async fn follow(
    env: Env,
    dir: PathBuf,
    name: String,
    current: Credentials,
    found: impl FnMut(Result<Tls, CertError>) + Send,
) {
    watch(env, dir, name, current, found).await
}
