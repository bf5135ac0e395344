//! `beam database`: creates, lists, drops and copies the databases of a cluster.

mod backup;
mod copy;

use crate::client::connection::Connection;
use crate::options::consent::{Consent, print_plan};
use crate::options::report::Report;
use crate::process::threads::runtime;
use anyhow::{Result, ensure};
use beam_client::{Client, Database, DatabaseList, DatabaseName, LogIndex, Position, Version};
use beam_wire::database::Grant;
use beam_wire::{CallError, Code};
use comfy_table::{Table, presets};
use serde_json::{Value, json};
use std::io::Write;

#[derive(clap::Args)]
pub struct Args {
    #[command(subcommand)]
    command: Command,
}

#[derive(clap::Subcommand)]
enum Command {
    /// Create an empty database. It needs the certificate of an admin of all databases
    Create {
        /// 1 to 128 letters, digits, `_`, `.` and `-`, beginning with a letter or a digit
        name: DatabaseName,
        /// Refuse inserts when one replica of its facts has this size, such as 20GiB.
        /// `beam config set quota` changes it
        #[arg(long, value_name = "SIZE", value_parser = beam_control::size::parse)]
        quota: Option<u64>,
        #[command(flatten)]
        report: Report,
        #[command(flatten)]
        connection: Connection,
    },
    /// List the databases that you may use
    List {
        /// Also list dropped databases, each with the last version that had it. Only admins of all
        /// databases see them
        #[arg(long)]
        dropped: bool,
        #[command(flatten)]
        report: Report,
        #[command(flatten)]
        connection: Connection,
    },
    /// Delete a database with its settings, and free its name
    Drop {
        /// The database
        name: DatabaseName,
        #[command(flatten)]
        consent: Consent,
        #[command(flatten)]
        report: Report,
        #[command(flatten)]
        connection: Connection,
    },
    /// Copy a database with its settings and shapes: as it is, as it was, or from a backup
    Copy(Box<copy::Args>),
}

pub fn run(args: Args) -> Result<()> {
    runtime()?.block_on(async {
        match args.command {
            Command::Create { name, quota, report, connection } => {
                connection
                    .with_client(async |client| create(client, &name, quota, report).await)
                    .await
            }
            Command::List { dropped, report, connection } => {
                connection.with_client(async |client| list(client, dropped, report).await).await
            }
            Command::Drop { name, consent, report, connection } => {
                connection
                    .with_client(async |client| remove(client, &name, &consent, report).await)
                    .await
            }
            Command::Copy(args) => copy::run(&args).await,
        }
    })
}

async fn create(
    client: &Client,
    name: &DatabaseName,
    quota: Option<u64>,
    report: Report,
) -> Result<()> {
    let version = client.create_database(name.as_str()).await?;
    if quota.is_some() {
        let set = client.database(name.as_str()).set_quota(quota).await;
        let remedy = format!(
            "`{name}` was created without its quota: run `beam config set quota SIZE --database \
             {name}`"
        );
        anyhow::Context::context(set, remedy)?;
    }
    report.line(format_args!("created the database `{name}` at version {version}"));
    eprintln!("to use it, give commands --database {name}, or set BEAM_DATABASE={name}");
    report.document(json!({ "created": name.as_str(), "committed": version.to_string() }));
    Ok(())
}

async fn list(client: &Client, with_dropped: bool, report: Report) -> Result<()> {
    let DatabaseList { version, mut databases, .. } =
        client.database_list(Position::Latest).await?;
    databases.retain(|database| with_dropped || database.dropped.is_none());
    let at = |index| Version { index, ..version };
    let created = |database: &Database| {
        (!database.name.is_default()).then(|| at(database.created).to_string())
    };
    let last =
        |database: &Database| database.dropped.map(|dropped| before(at(dropped)).to_string());

    if report.is_json() {
        let describe = |it: &Database| {
            json!({
                "name": it.name.as_str(),
                "created": created(it),
                "last_version": last(it),
            })
        };
        report.document(json!({
            "at": version.to_string(),
            "databases": Value::from_iter(databases.iter().map(describe)),
        }));
        return Ok(());
    }

    let mut table = Table::new();
    let header = ["NAME", "CREATED"].into_iter().chain(with_dropped.then_some("DROPPED AFTER"));
    table.load_style(presets::NOTHING).set_header(header);
    for database in &databases {
        let versions = [created(database)].into_iter().chain(with_dropped.then(|| last(database)));
        let cells = versions.map(|version| version.unwrap_or_else(|| "-".into()));
        table.add_row([database.name.to_string()].into_iter().chain(cells));
    }
    writeln!(std::io::stdout().lock(), "{}", table.trim_fmt())?;
    if databases.iter().any(|database| database.dropped.is_some()) {
        eprintln!(
            "while the history has that version, `beam database copy NAME NAME --at VERSION` \
             undoes a drop"
        );
    }
    Ok(())
}

async fn remove(
    client: &Client,
    name: &DatabaseName,
    consent: &Consent,
    report: Report,
) -> Result<()> {
    ensure!(
        !name.is_default(),
        "the database `default` cannot be dropped: `beam update --database default 'DROP ALL'` \
         deletes its data"
    );
    if !exists(client, name).await? {
        return Err(name.not_found().into());
    }
    if !consent.yes {
        check_may_change_catalog(client, &format!("drop `{name}`"))?;
    }
    let consequence =
        format!("Dropping the database `{name}` deletes all its facts, settings and shapes");
    if consent.plan {
        print_plan(&consequence, report);
        return Ok(());
    }
    consent.ask(&consequence)?;

    let version = client.drop_database(name.as_str()).await?;
    let undo = format!("beam database copy {name} {name} --at {}", before(version));
    report.line(format_args!("dropped the database `{name}` at version {version}"));
    eprintln!("to undo this, while the history goes back that far: {undo}");
    report.document(
        json!({ "dropped": name.as_str(), "committed": version.to_string(), "undo": undo }),
    );
    Ok(())
}

/// Refuses before a plan is shown what the cluster would refuse afterwards. Other attempts go to
/// the cluster, which records them.
fn check_may_change_catalog(client: &Client, change: &str) -> Result<()> {
    let grant = client.grant();
    if *grant == Grant::All {
        return Ok(());
    }
    let message = format!(
        "permission denied: only an admin of all databases may {change}, and this certificate is \
         for {grant}"
    );
    Err(CallError::never(Code::Denied, message).into())
}

async fn exists(client: &Client, name: &DatabaseName) -> Result<bool> {
    Ok(client.databases().await?.iter().any(|database| database.name == *name))
}

/// The version before that of a transaction.
fn before(version: Version) -> Version {
    Version { index: LogIndex(version.index.0 - 1), ..version }
}
