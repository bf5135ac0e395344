//! `beam backup apply`: does at the successor what an old site has done to its databases since the
//! fork.
//!
//! The command can be run again after a failure, and then skips the databases that are
//! [finished](super::applied).

use super::applied::{self, Applied};
use super::saved::{self, Change, Fate};
use crate::client::connection::Connection;
use crate::commands::patch;
use crate::options::consent::{Consent, print_plan};
use crate::options::report::Report;
use anyhow::{Context, Result, ensure};
use beam_client::Client;
use serde_json::json;
use std::path::PathBuf;

#[derive(clap::Args)]
#[command(mut_arg("timeout", |timeout| timeout.default_value(patch::TIMEOUT_SECONDS)))]
pub struct Args {
    /// The directory that `beam backup diverged --into` has written at the old site
    #[arg(value_name = "DIR")]
    directory: PathBuf,
    #[command(flatten)]
    consent: Consent,
    #[command(flatten)]
    report: Report,
    #[command(flatten)]
    connection: Connection,
}

pub async fn run(args: Args) -> Result<()> {
    let changes = saved::read(&args.directory)?;
    for (change, path) in
        changes.iter().filter_map(|change| Some((change, change.patch_in(&args.directory)?)))
    {
        ensure!(
            path.exists(),
            "{} is missing, so nothing was changed. Write that patch as \"If the fork is older \
             than the history\" in docs/recover/restore.md says, or remove `{}` from \
             databases.json",
            path.display(),
            change.name
        );
    }

    let plan = Vec::from_iter(changes.iter().map(step)).join("\n");
    if args.consent.plan {
        print_plan(&plan, args.report);
        return Ok(());
    }
    if changes.iter().any(|change| matches!(change.fate, Fate::Dropped | Fate::Replaced)) {
        args.consent.ask(&format!(
            "{plan}\nA drop also removes what the successor has written to that database"
        ))?;
    }
    let apply_all = async |client: &Client| {
        let mut applied = Applied::read(&args.directory)?;
        // A directory that cannot be written must show before the first change.
        applied.save()?;
        for change @ Change { name, .. } in &changes {
            if applied.has(client, name).await? {
                args.report.line(format_args!(
                    "skip `{name}`: {} says that it was applied",
                    applied::FILE
                ));
                continue;
            }
            let context = || format!("stopped at `{name}`: fix that, and run the command again");
            apply(&args, client, change).await.with_context(context)?;
            applied.add(client, name).await.with_context(context)?;
        }
        Ok(())
    };
    args.connection.with_client(apply_all).await?;

    if changes.is_empty() {
        args.report.line("the old site has no changes");
    }
    args.report.document(json!({ "databases": changes }));
    Ok(())
}

fn step(Change { name, fate, .. }: &Change) -> String {
    match fate {
        Fate::Written => format!("patch `{name}`"),
        Fate::Created => format!("create `{name}` if it is missing, and patch it"),
        Fate::Dropped => format!("drop `{name}`"),
        Fate::Replaced => format!("drop `{name}`, create it again, and patch it"),
    }
}

async fn apply(args: &Args, client: &Client, change: &Change) -> Result<()> {
    let Change { name, fate, .. } = change;
    args.report.line(step(change));
    let mut exists = client.databases().await?.iter().any(|database| database.name == *name);
    if exists && matches!(fate, Fate::Dropped | Fate::Replaced) {
        client.drop_database(name.as_str()).await?;
        exists = false;
    }
    if !exists && matches!(fate, Fate::Created | Fate::Replaced) {
        client.create_database(name.as_str()).await?;
    }
    ensure!(
        exists || *fate != Fate::Written,
        "the successor has dropped `{name}`: restore that database, or remove it from \
         databases.json"
    );
    match change.patch_in(&args.directory) {
        Some(path) => patch::apply_saved(&path, &client.database(name.as_str()), args.report).await,
        None => Ok(()),
    }
}
