//! `beam history`: who changed what and when, and the changes themselves.

use crate::options::database::DatabaseConnection;
use crate::options::past::{Facts, TIMEOUT, Transactions, line};
use crate::options::report::Output;
use crate::options::sparql::known_prefixes;
use crate::process::threads::runtime;
use anyhow::Result;
use beam_client::{Client, History};
use beam_client::{Position, Subset, TransactionRecord, Version, When};
use beam_client_core::{HistoryPage, HistoryRow, HistoryRows, LoadId, LoadRecord};
use beam_load::plural::count;
use beam_rdf::history as documents;
use beam_rdf::prefixes::Prefixes;
use beam_wire::message::history::HISTORY_MAX;
use comfy_table::{CellAlignment, Table, presets};
use indicatif::HumanCount;
use std::io::{BufWriter, Write};

#[derive(clap::Args)]
#[command(after_help = "WHEN is a version (4711 or 1.4711), a time (2026-12-26T14:05Z), a \
                        duration before now (-10m), or latest.")]
pub struct Args {
    /// Show the changes of one transaction or load, or of all from FIRST to LAST
    #[arg(
        value_name = "VERSION | LOAD | FIRST..LAST",
        conflicts_with_all = ["diff", "since", "until", "limit", "page", "each"]
    )]
    transactions: Option<Transactions>,
    /// Show the difference of two versions
    #[arg(
        long,
        num_args = 2,
        value_names = ["WHEN", "WHEN"],
        allow_hyphen_values = true,
        action = clap::ArgAction::Set
    )]
    #[arg(conflicts_with_all = ["since", "until", "limit", "page", "each"])]
    diff: Vec<When>,
    /// List the transactions after this version or time
    #[arg(long, value_name = "WHEN", allow_hyphen_values = true)]
    since: Option<When>,
    /// List the transactions up to this version or time
    #[arg(long, value_name = "WHEN", allow_hyphen_values = true, default_value = "latest")]
    until: When,
    /// List so many of the newest rows
    #[arg(
        long,
        short = 'n',
        value_name = "N",
        default_value_t = 50,
        value_parser = clap::value_parser!(u32).range(1..)
    )]
    limit: u32,
    /// Go on where an earlier list has ended; that list prints the value
    #[arg(long, value_name = "PAGE", conflicts_with = "until")]
    page: Option<HistoryPage>,
    /// List each transaction of a load by itself
    #[arg(long = "transactions")]
    each: bool,
    #[command(flatten)]
    facts: Facts,
    /// Output format
    #[arg(long, value_enum, default_value_t = Output::Table)]
    output: Output,
    #[command(flatten)]
    connection: DatabaseConnection,
}

pub fn run(args: Args) -> Result<()> {
    runtime()?.block_on(args.connection.with_client(async |client| {
        let prefixes = known_prefixes(client, Position::Recent).await?;
        let (after, until) = match (args.transactions, &args.diff[..]) {
            (Some(transactions), _) => transactions.versions(client).await?,
            (None, &[after, until]) => {
                (client.named_version(after).await?, client.named_version(until).await?)
            }
            (None, _) => {
                return list(client, &args, &prefixes).await;
            }
        };
        let subset =
            args.facts.subset(client, &prefixes, &[after, until].map(Position::Exact)).await?;
        let load = args.transactions.and_then(Transactions::load);
        print_difference(
            &client.within(TIMEOUT),
            load,
            after,
            until,
            &subset,
            &prefixes,
            args.output,
        )
        .await
    }))
}

/// The files that a row of the table names.
const NAMED_FILES_MAX: usize = 3;

async fn list(client: &Client, args: &Args, prefixes: &Prefixes) -> Result<()> {
    let first = match &args.page {
        Some(page) => page.clone(),
        None => HistoryPage { until: client.named_version(args.until).await?, listed: Vec::new() },
    };
    let after = match args.since {
        Some(since) => client.beginning_of(since).await?,
        None => None,
    };
    let subset = args.facts.subset(client, prefixes, &[Position::Exact(first.until)]).await?;
    let listing = Listing { client, after, subset, limit: args.limit };

    if args.output == Output::Json {
        let mut document =
            documents::list(&listing.transactions(first.until).await?, &listing.rows(first).await?);
        document["version"] = 1.into();
        return Ok(writeln!(std::io::stdout().lock(), "{document:#}")?);
    }
    if args.each {
        let History { transactions, more_until } = listing.transactions(first.until).await?;
        let rows = Vec::from_iter(
            transactions.into_iter().map(|record| HistoryRow { record, load: None }),
        );
        return print_table(
            &rows,
            more_until.map(|until| HistoryPage { until, listed: Vec::new() }),
        );
    }
    let HistoryRows { rows, next } = listing.rows(first).await?;
    print_table(&rows, next)
}

/// Reads the history page by page.
struct Listing<'a> {
    client: &'a Client,
    after: Option<Version>,
    subset: Subset,
    limit: u32,
}

impl Listing<'_> {
    async fn transactions(&self, mut until: Version) -> Result<History> {
        let mut transactions = Vec::new();
        loop {
            let left = self.limit - transactions.len() as u32;
            let page = self
                .client
                .history(self.after, Position::Exact(until), &self.subset, left.min(HISTORY_MAX))
                .await?;
            transactions.extend(page.transactions);
            match page.more_until {
                Some(version) if left > HISTORY_MAX => until = version,
                more_until => return Ok(History { transactions, more_until }),
            }
        }
    }

    async fn rows(&self, mut page: HistoryPage) -> Result<HistoryRows> {
        let mut rows = Vec::new();
        loop {
            let (until, limit) =
                (Position::Exact(page.until), HISTORY_MAX.min(self.limit - rows.len() as u32));
            let found = self
                .client
                .history_rows(self.after, until, &page.listed, &self.subset, limit)
                .await?;
            rows.extend(found.rows);
            match found.next {
                Some(next) if rows.len() < self.limit as usize => page = next,
                next => return Ok(HistoryRows { rows, next }),
            }
        }
    }
}

fn print_table(rows: &[HistoryRow], next: Option<HistoryPage>) -> Result<()> {
    if rows.is_empty() {
        eprintln!(
            "the history has no transaction that changed such facts; `beam status` says how far \
             back it goes"
        );
        return Ok(());
    }
    let has_loads = rows.iter().any(|row| row.load.is_some());
    let header = ["VERSION", "TIME", "WRITER", "INSERTED", "DELETED"]
        .into_iter()
        .chain(has_loads.then_some("FILES"));
    let mut table = Table::new();
    table.load_style(presets::NOTHING).set_header(header);
    for HistoryRow {
        record: TransactionRecord { version, time, writer, inserted, deleted },
        load,
    } in rows
    {
        let bound = if load.as_ref().is_some_and(|load| !load.is_exact) { "≤ " } else { "" };
        let cells = [
            load.as_ref().map_or_else(|| version.to_string(), |load| load.id.to_string()),
            time.map_or("-".to_owned(), |time| time.to_string()),
            writer.as_ref().map_or("-".to_owned(), ToString::to_string),
            format!("{bound}{}", HumanCount(*inserted)),
            HumanCount(*deleted).to_string(),
        ];
        table.add_row(cells.into_iter().chain(load.as_ref().map(files)));
    }
    table
        .column_iter_mut()
        .skip(3)
        .take(2)
        .for_each(|column| column.set_cell_alignment(CellAlignment::Right));
    writeln!(std::io::stdout().lock(), "{}", table.trim_fmt())?;
    match next {
        Some(HistoryPage { until, listed }) if listed.is_empty() => {
            eprintln!(
                "there are older transactions: raise --limit, or continue with --until {until}"
            );
        }
        Some(page) => {
            eprintln!("there are older transactions: raise --limit, or continue with --page {page}")
        }
        None => {}
    }
    Ok(())
}

fn files(load: &LoadRecord) -> String {
    let named = &load.files[..load.files.len().min(NAMED_FILES_MAX)];
    match load.file_count.saturating_sub(named.len() as u64) {
        0 => named.join(", "),
        more => format!("{} and {} more", named.join(", "), HumanCount(more)),
    }
}

/// Prints each change as it arrives.
async fn print_difference(
    client: &Client,
    load: Option<LoadId>,
    after: Version,
    until: Version,
    subset: &Subset,
    prefixes: &Prefixes,
    output: Output,
) -> Result<()> {
    let mut difference = client.difference_of(load, after, until, subset).await?;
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
    let scope =
        load.map_or_else(|| format!("from version {after} to {until}"), |load| load.to_string());
    eprintln!("{scope}: {} inserted, {} deleted", count(inserted, "fact"), HumanCount(deleted));
    Ok(())
}
