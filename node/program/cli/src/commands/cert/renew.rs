//! `beam cert renew`: replaces the certificates that near their end, by new files or through the
//! cluster.

use super::publish::Cluster;
use super::{Common, FileReport};
use anyhow::{Context, Result, bail, ensure};
use beam_certs::{
    Authority, CertError, CertificateReport, Issuer, ROLL_AUTHORITY, Validity, authority_days_left,
    inspect,
};
use beam_wire::Name;
use beam_wire::env::Env;
use serde_json::json;
use std::path::Path;

#[derive(Debug, clap::Args)]
pub struct Args {
    /// The nodes and clients; by default all whose certificate has two fifths of its lifetime left,
    /// or less
    names: Vec<Name>,
    /// Keep the keys, and give the new certificates to the running cluster, so that no files need
    /// to be copied
    #[arg(long)]
    publish: bool,
    #[command(flatten)]
    common: Common,
}

pub fn run(env: &Env, args: &Args) -> Result<()> {
    let dir = &args.common.dir();
    let authority = Authority::load(dir)?;
    if let Some(left) = authority_days_left(authority.not_after(), env.unix_time()) {
        eprintln!("warning: the certificate authority expires in {left} days: {ROLL_AUTHORITY}");
    }
    let wanted = wanted(env, dir, &args.names)?;
    if args.publish {
        return crate::process::threads::Process::Command.runtime()?.block_on(async {
            let cluster = Cluster::connect(&args.common.topology, &authority).await?;
            let outcome = with_same_keys(env, args, &wanted, &cluster).await;
            cluster.close().await;
            outcome
        });
    }

    let mut written = FileReport::new(&args.common, dir);
    for report in &wanted {
        let invalid = || format!("{} has no valid identity: {}", report.file, report.names);
        let principal = report.principal.as_ref().with_context(invalid)?;
        // The same lifetime again: what expired one after the other still does.
        written.issue(env, &authority, principal, Validity::from(report).lifetime())?;
    }
    match wanted.len() {
        0 => eprintln!("no certificate is due for renewal"),
        _ => eprintln!("copy these files to the nodes and clients, which use them within 30 s"),
    }
    written.finish(json!({}));
    Ok(())
}

/// The certificates with these names, or all of Beam's own that are due.
fn wanted(env: &Env, dir: &Path, names: &[Name]) -> Result<Vec<CertificateReport>> {
    let mut found = inspect(env, dir)?;
    found.retain(|report| !report.is_authority && report.file.ends_with(".pem"));
    if names.is_empty() {
        found.retain(|report| {
            report.issuer == Issuer::Beam && Validity::from(report).is_due(env.unix_time())
        });
        return Ok(found);
    }

    let is_of = |report: &CertificateReport, name: &Name| report.file == format!("{name}.pem");
    for name in names {
        let path = dir.join(format!("{name}.pem"));
        let Some(report) = found.iter().find(|report| is_of(report, name)) else {
            bail!(
                "{} does not exist: issue it with `beam cert node` or `beam cert client`",
                path.display()
            );
        };
        ensure!(
            report.issuer == Issuer::Beam,
            "{} is of another certificate authority: renew it there, with `beam cert request \
             {name}`",
            path.display()
        );
    }
    found.retain(|report| names.iter().any(|name| is_of(report, name)));
    Ok(found)
}

async fn with_same_keys(
    env: &Env,
    args: &Args,
    wanted: &[CertificateReport],
    cluster: &Cluster,
) -> Result<()> {
    let dir = &args.common.dir();
    // Another machine may have revoked a key.
    cluster.exchange_revocations(dir).await?;
    let authority = Authority::load(dir)?;

    let mut written = FileReport::new(&args.common, dir);
    let mut revoked = Vec::new();
    let mut errors = Vec::new();
    for report in wanted {
        let name = report.file.trim_end_matches(".pem");
        match authority.renew(env, &dir.join(&report.file)) {
            Ok(()) => written.add(Some(&report.names), &[&report.file]),
            Err(CertError::Revoked { .. }) => {
                let why = format!(
                    "{name} is not renewed, because its key was revoked: `beam cert renew {name}` \
                     issues a new key"
                );
                revoked.push(name);
                // A job must not fail for ever because a client has left.
                if args.names.is_empty() { eprintln!("{why}") } else { errors.push(why) }
            }
            Err(error) => errors.push(format!("{name} is not renewed: {error}")),
        }
    }
    if wanted.is_empty() {
        eprintln!("no certificate is due for renewal");
    }

    // Earlier renewals are sent again, so that this run completes one that has failed.
    let renewals = inspect(env, dir)?.into_iter().filter(CertificateReport::is_renewal);
    let renewals =
        renewals.filter(|report| !matches!(report.usable, Err(CertError::Revoked { .. })));
    let renewals: Vec<Vec<u8>> = renewals.map(|report| report.der).collect();
    let publication = cluster.publish(&renewals).await;
    publication.describe(renewals.len());
    errors.extend(publication.errors());

    written.finish(json!({
        "published": renewals.len(),
        "revoked": revoked,
        "nodes": publication.document(),
        "errors": errors,
    }));
    ensure!(errors.is_empty(), "{}", errors.join("\n"));
    Ok(())
}
