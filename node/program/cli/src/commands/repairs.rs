//! `beam repairs`: lists what the cluster has done by itself, and pauses that.

use crate::client::connection::Connection;
use crate::options::duration;
use crate::options::report::Report;
use crate::process::threads::runtime;
use anyhow::{Context, Result};
use beam_control::repairs::{document, sentence};
use beam_remote::log::RemoteLog;
use beam_wire::Timestamp;
use beam_wire::message::repairs::Repairs;
use clap::Subcommand;
use std::time::Duration;

/// A pause that is forgotten must end by itself.
const PAUSE_MAX: Duration = Duration::from_secs(30 * 24 * 3600);

#[derive(clap::Args)]
pub struct Args {
    #[command(subcommand)]
    command: Command,
}

#[derive(Subcommand)]
enum Command {
    /// List the automatic repairs, with their reasons
    List(Common),
    /// Begin no automatic repair for some time; those under way go on
    Pause {
        /// For how long, at most 30 days
        #[arg(value_parser = length_of_pause)]
        duration: Duration,
        #[command(flatten)]
        common: Common,
    },
    /// End a pause, and allow repairs again that were needed too often
    Resume(Common),
}

#[derive(clap::Args)]
struct Common {
    #[command(flatten)]
    report: Report,
    #[command(flatten)]
    connection: Connection,
}

fn length_of_pause(text: &str) -> Result<Duration, String> {
    let length =
        Some(duration::parse(text)?).filter(|length| !length.is_zero() && *length <= PAUSE_MAX);
    length.ok_or_else(|| "a pause is longer than 0 and at most 30 days".to_owned())
}

pub fn run(args: Args) -> Result<()> {
    runtime()?.block_on(async {
        match args.command {
            Command::List(common) => list(common).await,
            Command::Pause { duration, common } => {
                order(common, |known, now| known.pause(now.after(duration))).await
            }
            Command::Resume(common) => order(common, Repairs::resume).await,
        }
    })
}

async fn list(Common { report, connection }: Common) -> Result<()> {
    let repairs = connection.open().await?.0.repairs().await?;
    if !report.is_json() {
        print_newest(&repairs, usize::MAX);
    }
    if repairs.records.is_empty() {
        report.line("no automatic repair was needed");
    }
    report.document(document(&repairs));
    Ok(())
}

/// Prints the pause, and so many records.
pub fn print_newest(repairs: &Repairs, count: usize) {
    let left_out = repairs.records.len().saturating_sub(count);
    if left_out > 0 {
        println!("`beam repairs list` shows {left_out} earlier automatic repairs");
    }
    for record in repairs.records.iter().skip(left_out) {
        println!("automatic repair at {}: {}", record.time, sentence(record));
    }
    if let Some(until) = repairs.switch.paused_until {
        println!("automatic repairs are paused until {until}: `beam repairs resume` ends that");
    }
}

async fn order(
    Common { report, connection }: Common,
    news: impl FnOnce(&Repairs, Timestamp) -> Repairs,
) -> Result<()> {
    let (_, _, log, env) = connection.open_nodes().await?;
    let known = with_majority(&log, Repairs::default()).await.context("nothing was changed")?;
    let news = news(&known, Timestamp::from_unix(env.unix_time()));
    let repairs =
        with_majority(&log, news).await.context("the order may not be in force: give it again")?;

    match repairs.switch.paused_until {
        Some(until) => report.line(format_args!("automatic repairs are paused until {until}")),
        None => report.line("automatic repairs run"),
    }
    report.document(document(&repairs));
    Ok(())
}

async fn with_majority(log: &RemoteLog, news: Repairs) -> Result<Repairs> {
    let exchanged = log.exchange_repairs(news).await;
    match exchanged.shortfall {
        Some(error) => {
            Err(anyhow::Error::new(error).context("no majority of the voters has answered"))
        }
        None => Ok(exchanged.repairs),
    }
}
