//! `beam history`: who changed what and when, and the changes themselves.

use super::changes::{Facts, TIMEOUT, Transactions, line};
use super::connect::Connection;
use super::plural::count;
use super::sparql::known_prefixes;
use super::{Output, runtime};
use anyhow::Result;
use beam_client::{Client, History, Position, Subset, TransactionRecord, Version, When};
use beam_rdf::history as documents;
use beam_rdf::prefixes::Prefixes;
use beam_wire::message::history::HISTORY_MAX;
use comfy_table::{CellAlignment, Table, presets};
use indicatif::HumanCount;
use std::io::{BufWriter, Write};

#[derive(clap::Args)]
#[command(
    after_help = "WHEN is a version (4711 or 1.4711), a time (2026-12-26T14:05Z), a duration before now (-10m), or latest."
)]
pub struct Args {
    /// Show the changes of one transaction, or of all from FIRST to LAST
    #[arg(value_name = "VERSION | FIRST..LAST", conflicts_with_all = ["diff", "since", "until", "limit"])]
    transactions: Option<Transactions>,
    /// Show the difference of two versions
    #[arg(long, num_args = 2, value_names = ["WHEN", "WHEN"], allow_hyphen_values = true, action = clap::ArgAction::Set)]
    #[arg(conflicts_with_all = ["since", "until", "limit"])]
    diff: Vec<When>,
    /// List the transactions after this version or time
    #[arg(long, value_name = "WHEN", allow_hyphen_values = true)]
    since: Option<When>,
    /// List the transactions up to this version or time
    #[arg(long, value_name = "WHEN", allow_hyphen_values = true, default_value = "latest")]
    until: When,
    /// List so many of the newest transactions
    #[arg(long, short = 'n', value_name = "N", default_value_t = 50, value_parser = clap::value_parser!(u32).range(1..))]
    limit: u32,
    #[command(flatten)]
    facts: Facts,
    /// Output format
    #[arg(long, value_enum, default_value_t = Output::Table)]
    output: Output,
    #[command(flatten)]
    connection: Connection,
}

pub fn run(args: Args) -> Result<()> {
    runtime()?.block_on(args.connection.with_client(async |client| {
        let prefixes = known_prefixes(client, Position::Recent).await?;
        let (after, until) = match (args.transactions, &args.diff[..]) {
            (Some(transactions), _) => transactions.versions(client).await?,
            (None, &[after, until]) => (client.named_version(after).await?, client.named_version(until).await?),
            (None, _) => {
                let subset = args.facts.subset(client, &prefixes, &[client.position_of(args.until).await?]).await?;
                return print_list(&list(client, &args, &subset).await?, args.output);
            }
        };
        let subset = args.facts.subset(client, &prefixes, &[after, until].map(Position::Exact)).await?;
        print_difference(&client.within(TIMEOUT), after, until, &subset, &prefixes, args.output).await
    }))
}

/// The transactions, page by page.
async fn list(client: &Client, args: &Args, subset: &Subset) -> Result<History> {
    let after = match args.since {
        Some(since) => client.beginning_of(since).await?,
        None => None,
    };
    let (mut until, mut transactions) = (client.position_of(args.until).await?, Vec::new());
    loop {
        let left = args.limit - transactions.len() as u32;
        let page = client.history(after, until, subset, left.min(HISTORY_MAX)).await?;
        transactions.extend(page.transactions);
        match page.more_until {
            Some(version) if left > HISTORY_MAX => until = Position::Exact(version),
            more_until => return Ok(History { transactions, more_until }),
        }
    }
}

fn print_list(history: &History, output: Output) -> Result<()> {
    let mut out = std::io::stdout().lock();
    if output == Output::Json {
        let mut document = documents::transactions(history);
        document["version"] = 1.into();
        return Ok(writeln!(out, "{document:#}")?);
    }
    if history.transactions.is_empty() {
        eprintln!("the history has no transaction that changed such facts; `beam status` says how far back it goes");
        return Ok(());
    }
    let mut table = Table::new();
    table.load_style(presets::NOTHING).set_header(["VERSION", "TIME", "WRITER", "INSERTED", "DELETED"]);
    for TransactionRecord { version, time, writer, inserted, deleted } in &history.transactions {
        let time = time.map_or("-".to_owned(), |time| time.to_string());
        let writer = writer.as_ref().map_or("-".to_owned(), ToString::to_string);
        table.add_row([
            version.to_string(),
            time,
            writer,
            HumanCount(*inserted).to_string(),
            HumanCount(*deleted).to_string(),
        ]);
    }
    table.column_iter_mut().skip(3).for_each(|column| column.set_cell_alignment(CellAlignment::Right));
    writeln!(out, "{table}")?;
    if let Some(version) = history.more_until {
        eprintln!("there are older transactions: raise --limit, or continue with --until {version}");
    }
    Ok(())
}

/// Prints each change as it arrives.
async fn print_difference(
    client: &Client,
    after: Version,
    until: Version,
    subset: &Subset,
    prefixes: &Prefixes,
    output: Output,
) -> Result<()> {
    let mut difference = client.difference(after, until, subset).await?;
    let mut out = BufWriter::new(std::io::stdout().lock());
    if output == Output::Json {
        write!(out, r#"{{"version":1,"after":"{after}","until":"{until}","changes":["#)?;
    }
    let (mut inserted, mut deleted) = (0, 0);
    while let Some(change) = difference.next().await? {
        let comma = if inserted + deleted == 0 { "" } else { "," };
        match output {
            Output::Table => writeln!(out, "{}", line(&change, prefixes))?,
            Output::Json => write!(out, "{comma}\n{}", documents::change(&change)?)?,
        }
        *if change.inserted { &mut inserted } else { &mut deleted } += 1;
    }
    if output == Output::Json {
        writeln!(out, "\n]}}")?;
    }
    out.flush()?;
    eprintln!("from version {after} to {until}: {} inserted, {} deleted", count(inserted, "fact"), HumanCount(deleted));
    Ok(())
}
