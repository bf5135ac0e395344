//! `beam backup list` and `beam verify-backup` for a continuous backup.

use super::{offline, text_of};
use crate::commands::backup::bucket::BucketArgs;
use crate::options::report::Report;
use anyhow::{Result, bail, ensure};
use beam_backup::bucket::{Bucket, Keys, key_name};
use beam_backup::continuous::catalog::{Catalog, Goal, Restorable};
use beam_backup::continuous::keys::periods_by_key;
use beam_backup::continuous::verify;
use beam_load::plural::count;
use beam_wire::Version;
use beam_wire::env::Env;
use indicatif::ProgressBar;
use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

/// Prints what can be restored. Fails unless that includes the newest version.
pub async fn list(url: &str, args: &BucketArgs, report: Report) -> Result<()> {
    let env = offline()?;
    let bucket = args.open(url)?;
    let mut catalog = Catalog::of_backup(&env, &bucket, None).await?;
    let incomplete = catalog.remove_incomplete_bases(&env, &bucket).await?;
    for (base, fault) in &incomplete {
        report.line(format_args!("the base of version {} is incomplete: {fault}", base.version));
    }

    print_periods(&catalog.periods(), report);
    for (from, to) in catalog.obscured_times() {
        report.line(format_args!(
            "a clock was wrong, so --to needs a version instead of a time from about {from} to \
             {to}"
        ));
    }
    print_forks(&catalog.forks(), report);
    print_keys(&env, &bucket, &catalog, &args.keys, report).await?;
    let bases = incomplete
        .iter()
        .map(|(base, fault)| json!({ "at": base.version.to_string(), "why": fault.to_string() }));
    report.document(json!({
        "restorable": periods_document(&catalog.periods()),
        "incomplete_bases": Vec::from_iter(bases),
        "forks": Vec::from_iter(catalog.forks().iter().map(ToString::to_string)),
    }));
    if !incomplete.is_empty() && catalog.locate(&env, &bucket, Goal::Latest).await.is_err() {
        bail!(
            "no complete base leads to the newest version. A writer that follows the cluster \
             repairs that"
        );
    }
    Ok(catalog.check_newest()?)
}

/// `beam verify-backup` for a continuous backup.
pub async fn verify(target: &Path, args: &BucketArgs, report: Report) -> Result<()> {
    let env = offline()?;
    let bucket = args.open(text_of(target)?)?;
    let catalog = Catalog::of_backup(&env, &bucket, None).await?;
    let progress = ProgressBar::new(0);
    let show = |read, all| {
        progress.set_length(all);
        progress.set_position(read);
    };
    let verified = verify::verify(&env, &bucket, &catalog, show).await;
    progress.finish_and_clear();
    let verified = verified?;
    verified.damage.iter().for_each(|damage| report.line(damage));
    if verified.of_other_keys > 0 {
        let objects = count(verified.of_other_keys, "object");
        report.line(format_args!(
            "not read: {objects} of other keys. That is no damage: add a --key for each key to \
             read them"
        ));
    }
    let is_intact = verified.damage.is_empty() && catalog.check_newest().is_ok();
    report.document(json!({
        "intact": is_intact,
        "objects": verified.objects,
        "objects_of_other_keys": verified.of_other_keys,
        "damage": Vec::from_iter(
            verified.damage.iter().map(|damage| json!({ "why": damage.to_string() })),
        ),
        "restorable": is_intact.then(|| periods_document(&catalog.periods())),
    }));
    ensure!(
        verified.damage.is_empty(),
        "{} of {} are damaged or missing. `beam backup drill` shows whether the newest version \
         needs them, and a running writer then repairs that version. Pruning deletes them with \
         the times that they belong to",
        verified.damage.len(),
        count(verified.objects, "object")
    );
    catalog.check_newest()?;
    report.line(format_args!(
        "intact: {}",
        count(verified.objects - verified.of_other_keys, "object")
    ));
    print_periods(&catalog.periods(), report);
    print_keys(&env, &bucket, &catalog, &args.keys, report).await
}

pub fn print_periods(periods: &[Restorable], report: Report) {
    periods.iter().for_each(|period| report.line(format_args!("restorable: {period}")));
    if periods.is_empty() {
        report.line("nothing can be restored yet: the backup has no complete base");
    }
}

/// The same for programs.
pub fn periods_document(periods: &[Restorable]) -> Value {
    let document = |Restorable { epoch, first, last, from, to }: &Restorable| {
        json!({
            "first": format!("{epoch}.{first}"),
            "last": format!("{epoch}.{last}"),
            "from": from.to_string(),
            "to": to.to_string(),
        })
    };
    periods.iter().map(document).collect()
}

pub fn print_forks(forks: &[Version], report: Report) {
    for fork in forks {
        report.line(format_args!(
            "another cluster has archived up to version {fork}, which only a restore with --to \
             {fork} gives. Pruning keeps that branch, unless it gets --discard-epoch {}",
            fork.epoch
        ));
    }
}

/// Prints what each key restores by itself, if the backup has several.
async fn print_keys(
    env: &Env,
    bucket: &Bucket,
    catalog: &Catalog,
    files: &[PathBuf],
    report: Report,
) -> Result<()> {
    let by_key = if files.is_empty() {
        BTreeMap::new()
    } else {
        periods_by_key(env, bucket, catalog).await?
    };
    if by_key.len() < 2 {
        return Ok(());
    }

    let mut given = BTreeMap::new();
    for file in files {
        given.extend(
            Keys::read(&[file])?.ids().into_iter().map(|id| (id, file.display().to_string())),
        );
    }
    for (key, periods) in &by_key {
        let file = given.get(key).map_or("not given", String::as_str);
        let periods: Vec<String> = periods.iter().map(ToString::to_string).collect();
        let what = if periods.is_empty() { "nothing".to_owned() } else { periods.join(", and ") };
        report.line(format_args!("key {} ({file}) restores {what}", key_name(key)));
    }
    Ok(())
}
