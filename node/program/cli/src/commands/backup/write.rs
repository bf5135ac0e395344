//! `beam backup URL`: writes a continuous backup, once or for as long as it runs.

use super::inspect::{periods_document, print_periods};
use super::{Args, connect, text_of};
use crate::options::report::Report;
use crate::output::logging::note;
use crate::process::service;
use crate::process::signals::StopSignals;
use anyhow::{Result, ensure};
use beam_backup::Source;
use beam_backup::bucket::Bucket;
use beam_backup::continuous::catalog::Catalog;
use beam_backup::continuous::writer::{self, Uploads, WriterOptions};
use beam_backup::directory::database::base_in;
use beam_control::health::upload_sentence;
use beam_load::plural::count;
use beam_remote::view::RemoteViews;
use beam_wire::env::Env;
use beam_wire::time::parse_duration;
use indicatif::HumanBytes;
use serde_json::json;
use std::convert::Infallible;
use std::ops::RangeInclusive;
use std::time::Duration;

/// How often an upload that takes long prints its progress.
const PROGRESS_EVERY: Duration = Duration::from_secs(5);
/// With longer pauses, an archived write would outlast the default timeout of its client.
const UPLOAD_EVERY: RangeInclusive<Duration> = Duration::from_millis(100)..=Duration::from_secs(20);

pub fn parse_upload_every(text: &str) -> Result<Duration> {
    let every = parse_duration(text)?;
    ensure!(
        UPLOAD_EVERY.contains(&every),
        "it must be from {:?} to {:?}",
        UPLOAD_EVERY.start(),
        UPLOAD_EVERY.end()
    );
    Ok(every)
}

pub async fn write(args: Args) -> Result<()> {
    let target = args.target.unwrap_or_default();
    ensure!(
        !base_in(&target).is_dir(),
        "{} has a backup of `beam backup DIR`: choose another directory for a continuous one",
        target.display()
    );
    let bucket = args.bucket.open_to_change(text_of(&target)?)?;
    let (env, source) = connect(&args.connection).await?;
    let options = WriterOptions {
        upload_every: args.upload_every,
        base_every: args.base_every,
        drill: args.drill_every.map(|every| (every, args.scratch.scratch())),
        reupload_after: args.reupload_after,
        take_over: args.take_over,
        drop_keys: args.drop_keys,
        ..WriterOptions::default()
    };

    let writing = async {
        match args.follow {
            true => follow(&env, &source, &bucket, &options).await,
            false => update(&env, &source, &bucket, &options, args.report).await,
        }
    };
    tokio::select! { biased;
        outcome = writing => outcome,
        never = print_progress(&env, &options.uploads) => match never {},
    }
}

async fn follow(
    env: &Env,
    source: &Source<RemoteViews>,
    bucket: &Bucket,
    options: &WriterOptions,
) -> Result<()> {
    // A wrong URL, key or credential is an error at the start, and only a warning later.
    Catalog::load(env, bucket).await?;
    let mut signals = StopSignals::listen()?;
    let _watchdog = service::watchdog(env, Default::default());
    note(format_args!(
        "beam: backing up {} to {}. `beam status` shows how far",
        source.cluster,
        bucket.url()
    ));
    service::ready();
    tokio::select! { biased;
        () = signals.next() => Ok(()),
        error = Box::pin(writer::follow(env, source, bucket, options)) => Err(error.into()),
    }
}

async fn update(
    env: &Env,
    source: &Source<RemoteViews>,
    bucket: &Bucket,
    options: &WriterOptions,
    report: Report,
) -> Result<()> {
    let updated = Box::pin(writer::update(env, source, bucket, options)).await?;
    report.line(format_args!(
        "{}: added {}, {}",
        bucket.url(),
        count(updated.entries, "log entry"),
        HumanBytes(updated.bytes)
    ));
    if let Some(base) = &updated.base {
        let new = HumanBytes(base.uploaded_bytes);
        report.line(format_args!(
            "added a base of version {}: {}, of which {new} are new",
            base.name.version,
            HumanBytes(base.bytes)
        ));
    }
    let periods = Catalog::load(env, bucket).await?.periods();
    print_periods(&periods, report);
    report.document(json!({
        "added_entries": updated.entries,
        "added_bytes": updated.bytes,
        "restorable": periods_document(&periods),
        "added_base": updated.base.map(|base| base.name.version.to_string()),
    }));
    Ok(())
}

/// An upload is printed from its second look on, so the chunks of each second are not.
async fn print_progress(env: &Env, uploads: &Uploads) -> Infallible {
    let mut last_size = None;
    loop {
        env.sleep(PROGRESS_EVERY).await;
        let upload = uploads.progress();
        if let Some(upload) = upload.filter(|upload| Some(upload.total_bytes) == last_size) {
            note(format_args!("beam: {}", upload_sentence(upload)));
        }
        last_size = upload.map(|upload| upload.total_bytes);
    }
}
