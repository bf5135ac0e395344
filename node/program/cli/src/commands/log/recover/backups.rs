//! The backups that `beam log recover` compares its plan with.

use crate::commands::backup::bucket::BucketArgs;
use crate::options::report::Report;
use anyhow::Result;
use beam_backup::bucket::Bucket;
use beam_backup::continuous::recovery::{BackupCopy, BackupState, check_backups, read_backups};
use beam_log::recovery::plan::Plan;
use beam_log::recovery::survey::Survey;
use beam_wire::env::Env;
use beam_wire::message::backup::Backups;
use std::collections::BTreeSet;

#[derive(clap::Args)]
pub struct BackupChoice {
    /// Compare the plan with this continuous backup, besides those that the log nodes know; may be
    /// repeated
    #[arg(long, value_name = "URL")]
    backup: Vec<String>,
    /// Do not read this backup, and give up the archived writes that only it has; may be repeated
    #[arg(long, value_name = "URL")]
    without_backup: Vec<String>,
    #[command(flatten)]
    bucket: BucketArgs,
}

impl BackupChoice {
    /// Whether the command line names a backup.
    pub fn is_given(&self) -> bool {
        !self.backup.is_empty() || !self.without_backup.is_empty()
    }

    /// Prints what each backup holds, and fails if the plan could lose archived writes.
    pub async fn check(
        &self,
        env: &Env,
        known: Backups,
        survey: &Survey,
        plan: &Plan,
        report: Report,
    ) -> Result<()> {
        let ignored = normalized(&self.without_backup)?;
        let mut urls = normalized(&self.backup)?;
        urls.extend(known.backups.into_iter().map(|backup| backup.report.url));

        let mut buckets = Vec::new();
        let mut backups = Vec::new();
        for url in urls.difference(&ignored).cloned() {
            match self.bucket.open(&url) {
                Ok(bucket) => buckets.push(bucket),
                Err(why) => backups.push(BackupCopy {
                    url,
                    state: BackupState::Unreadable { why: why.to_string() },
                }),
            }
        }
        backups.extend(read_backups(env, survey, plan, &buckets).await);
        backups
            .extend(ignored.into_iter().map(|url| BackupCopy { url, state: BackupState::Ignored }));

        if backups.is_empty() {
            report.line(
                "No backup was read, because the log nodes that respond know of none. If there is \
                 a continuous backup, it may have later writes: run this again with --backup URL.",
            );
        }
        for backup in &backups {
            report.line(backup);
        }
        Ok(check_backups(&backups)?)
    }
}

fn normalized(urls: &[String]) -> Result<BTreeSet<String>> {
    urls.iter().map(|url| Ok(Bucket::url_of(url)?)).collect()
}
