//! `beam database copy`: a test copy, the undo of a drop, a rollback, or the restore of one
//! database from a backup.

use super::backup::FromBackup;
use super::{check_may_change_catalog, exists};
use crate::client::connection::Connection;
use crate::exit::ExitCode;
use crate::options::consent::{Consent, print_plan};
use crate::options::database::option_for;
use crate::options::past::TIMEOUT;
use crate::options::report::Report;
use crate::output::logging::note;
use crate::process::signals::StopSignals;
use anyhow::{Result, ensure};
use beam_backup::bucket::Bucket;
use beam_client::{Client, Copied, CopyOptions, DatabaseName, SETTINGS_GRAPH, Term, Version, When};
use beam_load::plural::count;
use beam_wire::settings::SHAPES_GRAPH;
use futures::future::FutureExt;
use futures::stream::{self, Stream, StreamExt, TryStreamExt};
use indicatif::{ProgressBar, ProgressStyle};
use serde_json::json;
use std::cell::Cell;
use tokio::sync::oneshot;

const NOTHING_COPIED: &str = "interrupted; nothing was copied";

#[derive(clap::Args)]
#[command(after_help = "WHEN is a version (4711 or 1.4711), a time (2026-12-26T14:05Z), or a \
                        duration before now (-10m).")]
pub struct Args {
    /// The database to read
    source: DatabaseName,
    /// The database to create or to replace
    target: DatabaseName,
    /// Copy the source as it was then, even if it has been dropped since
    #[arg(long, value_name = "WHEN", allow_hyphen_values = true)]
    at: Option<When>,
    /// If the target exists, delete all its facts, settings and shapes in the same transaction
    #[arg(long)]
    replace: bool,
    /// Let --replace empty the target if the source has no data
    #[arg(long, requires = "replace")]
    allow_empty: bool,
    #[command(flatten)]
    backup: FromBackup,
    #[command(flatten)]
    consent: Consent,
    #[command(flatten)]
    report: Report,
    #[command(flatten)]
    connection: Connection,
}

pub async fn run(args: &Args) -> Result<()> {
    let Args { source, target, at, .. } = args;
    let is_past = at.is_some_and(|at| !matches!(at, When::Latest | When::Recent));
    ensure!(
        source != target || is_past || args.backup.is_given(),
        "`{source}` is both source and target: name another target, or a past version with --at"
    );
    let (client, _) = args.connection.open().await?;
    let copied = copy(args, &client).await;
    client.close().await;
    copied
}

async fn copy(args: &Args, client: &Client) -> Result<()> {
    let Args { source, target, .. } = args;
    let replaces = exists(client, target).await?;
    ensure!(
        args.replace || !replaces,
        "the database `{target}` exists already: name another target, or replace its content with \
         --replace"
    );

    let of_source = client.database(source.as_str());
    let when = args.at.unwrap_or(When::Latest);
    let origin = match args.backup.open()? {
        Some(bucket) => Origin::Backup(bucket),
        None => Origin::Cluster(of_source.named_version(when).await?),
    };
    let described = match &origin {
        Origin::Backup(bucket) => format!("`{source}` in the backup {}", bucket.url()),
        Origin::Cluster(version) => format!("`{source}` at version {version}"),
    };
    if args.consent.plan && !replaces {
        check_may_change_catalog(client, &format!("create `{target}`"))?;
    }
    if !is_confirmed(args, &described, replaces)? {
        return Ok(());
    }

    let mut signals = StopSignals::listen()?;
    let opening = async {
        match &origin {
            Origin::Backup(bucket) => args.backup.read(client.env(), bucket, source, when).await,
            Origin::Cluster(version) => {
                Ok((*version, of_source.within(TIMEOUT).facts(*version).await?.err_into().boxed()))
            }
        }
    };
    let (version, facts) = tokio::select! { biased;
        () = signals.next() => return Err(interrupted(NOTHING_COPIED)),
        opened = opening => opened?,
    };
    let copied = write(args, client, facts, replaces, signals).await?;
    print(args, version, copied);
    Ok(())
}

/// Where the facts come from.
enum Origin {
    Cluster(Version),
    Backup(Bucket),
}

/// False if only the plan was wanted.
fn is_confirmed(args: &Args, origin: &str, replaces: bool) -> Result<bool> {
    let target = &args.target;
    let consequence = match replaces {
        true => format!(
            "The copy replaces all facts, settings and shapes of `{target}` by those of {origin}"
        ),
        false => {
            format!("The copy creates `{target}` with the facts, settings and shapes of {origin}")
        }
    };
    if args.consent.plan {
        print_plan(&consequence, args.report);
    } else if replaces {
        args.consent.ask(&consequence)?;
    }
    Ok(!args.consent.plan)
}

/// Ctrl-C ends the facts with an error, so that the copy drops a target that it has created.
async fn write(
    args: &Args,
    client: &Client,
    facts: impl Stream<Item = Result<([Term; 3], Option<Term>)>>,
    replaces: bool,
    mut signals: StopSignals,
) -> Result<Copied> {
    let (stop, stopped) = oneshot::channel::<()>();
    let stopped = stopped.shared();
    let interruption = stream::once(async { stopped.peek().is_some() })
        .filter_map(async |is_stopped| is_stopped.then(|| Err(interrupted(NOTHING_COPIED))));

    let style = ProgressStyle::with_template("{spinner} copying: {human_pos} facts so far")
        .expect("it is valid");
    let bar = ProgressBar::new_spinner().with_style(style);
    let may_commit = Cell::new(!replaces || args.allow_empty);
    let facts = facts.inspect_ok(|(_, graph)| {
        bar.inc(1);
        let is_data =
            !matches!(graph, Some(Term::Iri(iri)) if iri == SETTINGS_GRAPH || iri == SHAPES_GRAPH);
        may_commit.set(may_commit.get() || is_data);
    });
    let emptiness = stream::once(async { may_commit.get() }).filter_map(async |may_commit| {
        let why = "the source has no facts, and would empty the target: add --allow-empty";
        (!may_commit).then(|| Err(anyhow::anyhow!("{why}. Nothing was copied")))
    });
    let facts = facts.take_until(stopped.clone()).chain(interruption).chain(emptiness);

    let options = CopyOptions::default().replace(replaces);
    let waiting = async {
        signals.next().await;
        drop(stop);
        note("stopping, unless the copy is being committed. Press Ctrl-C again to stop at once");
        signals.next().await;
    };
    let copied = tokio::select! { biased;
        copied = client.copy_facts(facts, args.target.as_str(), options) => copied,
        () = waiting => {
            Err(interrupted("interrupted; the target may be empty, or may have the whole copy"))
        }
    };
    bar.finish_and_clear();
    copied
}

fn interrupted(why: &str) -> anyhow::Error {
    ExitCode::Interrupted.because(why)
}

fn print(Args { source, target, report, .. }: &Args, read: Version, copied: Copied) {
    let Copied { first, version, facts, is_new, .. } = copied;
    let undo = match (is_new, first == version) {
        (true, _) => format!("beam database drop {target}"),
        (false, true) => format!("beam revert {version}{}", option_for(target)),
        // A revert of that size could not be validated either.
        (false, false) => {
            format!("beam database copy {target} {target} --at {} --replace", super::before(first))
        }
    };
    report.line(format_args!(
        "copied {} of `{source}` at version {read} to `{target}` at version {version}",
        count(facts, "fact")
    ));
    if first != version {
        eprintln!(
            "the copy was too large to be validated in memory, so it was committed at version \
             {first}, and validated afterwards"
        );
    }
    eprintln!("to undo this: {undo}");
    report.document(json!({
        "source": source.as_str(),
        "at": read.to_string(),
        "target": target.as_str(),
        "created": is_new,
        "facts": facts,
        "committed": version.to_string(),
        "undo": undo,
    }));
}
