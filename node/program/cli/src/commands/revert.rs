//! `beam revert`: undoes transactions by a new one.

use crate::options::confirm::{confirm, refuse};
use crate::options::database::{DatabaseConnection, option_in_hints};
use crate::options::past::{Facts, TIMEOUT, Transactions, line};
use crate::options::report::Output;
use crate::options::sparql::known_prefixes;
use crate::output::logging::note;
use crate::process::threads::runtime;
use anyhow::{Result, anyhow};
use beam_client::{
    Client, ClientError, NotUndone, OnConflict, Position, Revert, Reverted, SHAPES_GRAPH, When,
};
use beam_client_core::LoadId;
use beam_load::plural::count;
use beam_rdf::history as documents;
use beam_rdf::prefixes::Prefixes;
use beam_wire::{CallError, Code};
use indicatif::{HumanCount, ProgressBar};
use std::io::Write;

#[derive(clap::Args)]
#[command(after_help = "A later change conflicts if the revert would change another value of the \
                        same subject and predicate, in the same graph. So does a later write \
                        of a fact that the revert would delete.")]
pub struct Args {
    /// The transaction or the load to undo, or all from FIRST to LAST, as `beam history` lists them
    #[arg(value_name = "VERSION | LOAD | FIRST..LAST", required_unless_present = "to")]
    transactions: Option<Transactions>,
    /// Undo everything after a version, a time (2026-12-26T14:05Z) or a duration before now (-10m)
    #[arg(long, value_name = "WHEN", allow_hyphen_values = true, conflicts_with = "transactions")]
    to: Option<When>,
    #[command(flatten)]
    facts: Facts,
    /// Show the plan and change nothing
    #[arg(long, alias = "dry-run", conflicts_with = "yes")]
    plan: bool,
    /// Do not ask for confirmation
    #[arg(long)]
    yes: bool,
    /// Leave conflicting values as they are, and undo the rest
    #[arg(long, conflicts_with = "force")]
    skip: bool,
    /// Undo everything: put old values beside later ones, and delete facts that were written again
    #[arg(long)]
    force: bool,
    /// Output format
    #[arg(long, value_enum, default_value_t = Output::Table)]
    output: Output,
    #[command(flatten)]
    connection: DatabaseConnection,
}

pub fn run(args: Args) -> Result<()> {
    runtime()?.block_on(args.connection.with_client(async |client| {
        let prefixes = known_prefixes(client, Position::Recent).await?;
        let revert = revert_of(&args, client, &prefixes).await?;
        let load = args.transactions.and_then(Transactions::load);
        let mut report =
            Report { load, revert, not_undone: Some(Vec::new()), prefixes, output: args.output };
        let client = client.within(TIMEOUT);
        if !args.yes {
            let plan =
                client.plan_revert_of(load, &report.revert).await.map_err(|error| match error {
                    ClientError::Violation(_) => {
                        anyhow!(error).context("the revert would be refused")
                    }
                    other => other.into(),
                })?;
            let is_empty = plan.inserted + plan.deleted == 0;
            if is_empty || !client.reverts_settings(&report.revert) {
                report.not_undone = Some(client.not_undone_of(load, &report.revert).await?);
            }
            if args.plan {
                return report.print(&plan);
            }
            if report.is_refused(&plan) || is_empty {
                return report.finish(&plan);
            }
            report
                .conflicts(&plan)
                .into_iter()
                .chain(report.omissions())
                .for_each(|line| eprintln!("{line}"));
            if !confirm(&report.consequence(&plan))? {
                return Err(refuse("it was not confirmed", false));
            }
        }
        let bar = ProgressBar::new_spinner();
        let show = |facts| bar.set_message(format!("reverting: {} so far", count(facts, "fact")));
        let reverted = client.revert_of(load, &report.revert, show).await;
        bar.finish_and_clear();
        let reverted = reverted?;
        if !report.is_refused(&reverted) {
            let warn = |error: &ClientError| {
                note(format_args!("warning: shapes and settings were not checked: {error}"))
            };
            report.not_undone =
                client.not_undone_of(load, &report.revert).await.inspect_err(warn).ok();
        }
        report.finish(&reverted)
    }))
}

async fn revert_of(args: &Args, client: &Client, prefixes: &Prefixes) -> Result<Revert> {
    let (after, until) = match (args.transactions, args.to) {
        (Some(transactions), _) => transactions.versions(client).await?,
        (None, to) => {
            let to = to.expect("one of the two is required");
            let after = client.named_version(to).await?;
            if matches!(to, When::Ago(_)) {
                eprintln!("that is version {after}: to run this revert again, use --to {after}");
            }
            (after, client.named_version(When::Latest).await?)
        }
    };
    let subset = args.facts.subset(client, prefixes, &[after, until].map(Position::Exact)).await?;
    let on_conflict = match (args.skip, args.force) {
        (true, _) => OnConflict::Skip,
        (_, true) => OnConflict::Force,
        _ => OnConflict::Refuse,
    };
    Ok(Revert { after, until, subset, on_conflict })
}

/// Says what a revert would do, or has done.
struct Report {
    /// If there is one, only its transactions are undone.
    load: Option<LoadId>,
    revert: Revert,
    /// The changes of the shapes or the settings that are not undone; none if that is unknown.
    not_undone: Option<Vec<NotUndone>>,
    prefixes: Prefixes,
    output: Output,
}

impl Report {
    fn is_refused(&self, reverted: &Reverted) -> bool {
        self.revert.on_conflict == OnConflict::Refuse
            && reverted.version.is_none()
            && reverted.conflicts > 0
    }

    /// Prints an outcome, and fails if conflicts have refused the revert, or if it has skipped all
    /// that there was to undo.
    fn finish(&self, reverted: &Reverted) -> Result<()> {
        self.print(reverted)?;
        if self.is_refused(reverted) {
            return Err(refuse("later transactions have written the same values", false));
        }
        let has_left_out = self.not_undone.iter().flatten().any(|left| !left.are_new_prefixes);
        if has_left_out && reverted.version.is_none() && reverted.conflicts == 0 {
            let why = "nothing was changed: undoing shapes and settings needs an admin's \
                       certificate";
            return Err(CallError::never(Code::Denied, why).into());
        }
        Ok(())
    }

    fn print(&self, reverted: &Reverted) -> Result<()> {
        let mut out = std::io::stdout().lock();
        if self.output == Output::Json {
            let mut document = documents::reverted(reverted)?;
            let describe = |left: &NotUndone| documents::not_undone(left.graph, left.changes);
            let not_undone =
                self.not_undone.as_ref().map(|all| Vec::from_iter(all.iter().map(describe)));
            document["not_undone"] = not_undone.into();
            document["load"] = self.load.map(|load| load.to_string()).into();
            document["version"] = 1.into();
            document["after"] = self.revert.after.to_string().into();
            document["until"] = self.revert.until.to_string().into();
            return Ok(writeln!(out, "{document:#}")?);
        }
        self.conflicts(reverted).iter().try_for_each(|line| writeln!(out, "{line}"))?;
        let Reverted { version, inserted, deleted, .. } = *reverted;
        let omissions = self.omissions();
        match version {
            // Its counts are unknown if its api node has failed after the commit.
            Some(version) if inserted + deleted == 0 => {
                writeln!(out, "committed at version {version}")?
            }
            Some(version) => {
                let (inserted, deleted) = (count(inserted, "fact"), HumanCount(deleted));
                writeln!(
                    out,
                    "committed at version {version}: {inserted} inserted, {deleted} deleted"
                )?;
            }
            None if inserted + deleted > 0 => writeln!(out, "{}.", self.consequence(reverted))?,
            None if self.is_refused(reverted) => {}
            None if reverted.conflicts > 0 => writeln!(out, "nothing else is left to undo")?,
            None if !omissions.is_empty() => writeln!(out, "nothing to undo in the data")?,
            None => {
                writeln!(out, "nothing to undo: no change {} is still in effect", self.scope())?
            }
        }
        Ok(omissions.iter().try_for_each(|line| writeln!(out, "{line}"))?)
    }

    /// What the revert leaves out, with the commands that undo it.
    fn omissions(&self) -> Vec<String> {
        let range = || format!("{}..{}", self.revert.after.index.next(), self.revert.until.index);
        let transactions = self.load.map_or_else(range, |load| load.to_string());
        let line = |left: &NotUndone| {
            let what = match left.graph {
                SHAPES_GRAPH => "the shapes",
                _ if left.are_new_prefixes => "the prefixes",
                _ => "the settings",
            };
            let command =
                format!("beam revert {transactions} --graph '{}'{}", left.graph, option_in_hints());
            format!(
                "Not undone: {} of {what}. An admin undoes that with: {command}",
                count(left.changes, "change")
            )
        };
        self.not_undone.iter().flatten().map(line).collect()
    }

    /// Which changes are undone.
    fn scope(&self) -> String {
        let Revert { after, until, .. } = self.revert;
        self.load.map_or_else(
            || format!("after version {after} up to {until}"),
            |load| format!("of {load}"),
        )
    }

    fn consequence(&self, plan: &Reverted) -> String {
        let (inserted, deleted) = (count(plan.inserted, "fact"), HumanCount(plan.deleted));
        format!("Undoing the changes {} inserts {inserted} and deletes {deleted}", self.scope())
    }

    /// The conflicts and what becomes of them, line by line.
    fn conflicts(&self, reverted: &Reverted) -> Vec<String> {
        let Reverted { conflicts, listed, .. } = reverted;
        if *conflicts == 0 {
            return Vec::new();
        }
        let mut lines =
            vec![format!("The revert conflicts with {}:", count(*conflicts, "later change"))];
        lines.extend(
            listed
                .iter()
                .map(|(version, change)| format!("  {version}  {}", line(change, &self.prefixes))),
        );
        let unlisted = conflicts - listed.len() as u64;
        lines.extend((unlisted > 0).then(|| format!("  and {} more", HumanCount(unlisted))));
        lines.extend(match self.revert.on_conflict {
            OnConflict::Refuse if reverted.version.is_some() => None,
            OnConflict::Refuse => Some(
                "--skip leaves these values as they are. --force puts the old values beside them, \
                 and deletes those that the undone changes had inserted."
                    .into(),
            ),
            OnConflict::Skip => Some("These values stay as they are.".into()),
            OnConflict::Force => Some("The old values stand beside these.".into()),
        });
        lines
    }
}
