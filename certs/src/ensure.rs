//! Automatic certificates for clusters on one machine (`beam serve`, `beam dev` and `beam demo`).

use crate::files::CA_KEY;
use crate::{Authority, CertError, Credentials, Validity, days, principal_in};
use beam_wire::database::Principal;
use beam_wire::env::Env;
use beam_wire::{Identity, Name};
use std::collections::BTreeSet;
use std::path::Path;
use std::time::Duration;

/// The lifetime of the certificate authority, in days. It lasts as long as the data next to it.
const AUTHORITY_DAYS: u32 = 3650;

/// The lifetime of certificates, in days.
const LEAF_DAYS: u32 = 90;

/// A certificate is renewed if it expires within this time, however short its lifetime is.
const RENEWED_BEFORE: Duration = Duration::from_secs(7 * 24 * 60 * 60);

/// An authority is replaced if it expires within this time, which suffices for a caller that comes
/// every hour. An earlier replacement would cut off the machines that have a copy of the old
/// `ca.pem`.
const REPLACED_BEFORE: Duration = Duration::from_secs(2 * 60 * 60);

/// Returns credentials for each identity from a directory. Creates a certificate authority if there
/// is none, and replaces one that has less than two hours left. Issues the certificates that are
/// missing or due for renewal, for 90 days or until the authority expires. For production, use
/// [`Authority::issue`], and keep `ca.key` off the machines of the nodes. A renewed certificate
/// keeps its databases.
///
/// # Errors
/// If a file is invalid or cannot be written, or is of another cluster.
pub fn ensure(
    env: &Env,
    dir: &Path,
    cluster: &Name,
    identities: &[Identity],
) -> Result<Vec<Credentials>, CertError> {
    let names: BTreeSet<&Name> = identities.iter().map(Identity::name).collect();
    if let Some(twice) =
        names.into_iter().find(|name| identities.iter().filter(|of| of.name() == *name).count() > 1)
    {
        return Err(CertError::SameName { name: twice.clone() });
    }
    let authority = match dir.join(CA_KEY).exists() {
        true => Authority::load(dir)?,
        false => {
            let authority = Authority::create(env, cluster, days(AUTHORITY_DAYS))?;
            authority.save(dir)?;
            authority
        }
    };
    if authority.cluster() != cluster {
        let what = dir.join(CA_KEY).display().to_string();
        return Err(CertError::OtherCluster {
            what,
            theirs: authority.cluster().clone(),
            ours: cluster.clone(),
        });
    }
    let now = env.unix_time();
    let authority = if authority.not_after() < now + REPLACED_BEFORE {
        roll(env, dir, &authority)?
    } else {
        authority
    };

    let new_end = authority.not_after().min(now + days(LEAF_DAYS));
    let needs_renewal = |found: &Credentials| {
        let is_due = Validity::of(found).is_due(now) || found.not_after() <= now + RENEWED_BEFORE;
        is_due && found.not_after() < new_end
    };
    let of = |identity: &Identity| {
        match Credentials::load(dir, identity.name().as_str()) {
            Ok(found) if found.identity() == identity && !needs_renewal(&found) => {
                if found.tls(env).is_ok() {
                    return Ok(found);
                }
            }
            Ok(_) | Err(CertError::Missing { .. } | CertError::KeyMismatch { .. }) => {}
            Err(e) => return Err(e),
        }
        let before =
            principal_in(dir, identity.name())?.filter(|before| before.identity == *identity);
        let issued = authority.issue_until(
            env,
            &before.unwrap_or_else(|| Principal::from(identity)),
            new_end,
        )?;
        issued.save(dir)?;
        Ok(issued)
    };
    identities.iter().map(of).collect()
}

/// Replaces an authority, which stays trusted.
fn roll(env: &Env, dir: &Path, old: &Authority) -> Result<Authority, CertError> {
    let mut authority = Authority::create(env, old.cluster(), days(AUTHORITY_DAYS))?;
    authority.trust_also(old)?;
    authority.replace(dir)?;
    tracing::warn!(
        "the certificate authority in {} has reached its end, and was replaced. If other machines \
         have certificates of it, run `beam cert renew`, and copy their files and ca.pem to them",
        dir.display()
    );
    // Only a loaded authority knows the revocations.
    Authority::load(dir)
}
