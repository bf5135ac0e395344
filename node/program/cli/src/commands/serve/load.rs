//! Loads the files that `beam serve` has not loaded before.

use crate::client::connection::Connection;
use crate::client::nodes::{Nodes, record_of};
use crate::commands::load::{PATIENCE_SECONDS, print_notes};
use crate::options::database::{DatabaseArg, DatabaseConnection};
use crate::options::iri::GraphUse;
use crate::options::reading::ReadArgs;
use crate::output::progress::{Terminal, say_how_to_undo};
use anyhow::Result;
use beam_client::Client;
use beam_load::{Job, Load, Settings};
use std::path::PathBuf;
use std::time::Duration;

/// Loads some of the files that `arguments` stand for, and returns once queries see the facts. Also
/// after an error, `remember` gets the number of the first files that are loaded, which the next
/// call must leave out.
pub async fn files(
    client: &Client,
    cluster: &Connection,
    read: &ReadArgs,
    arguments: &[PathBuf],
    files: Vec<PathBuf>,
    remember: impl FnOnce(usize) -> Result<()>,
) -> Result<()> {
    let connection =
        DatabaseConnection { database: DatabaseArg::default(), cluster: cluster.clone() };
    let database = Nodes::new(client, &connection);
    let mut reading = read.reading(arguments)?;
    read.read_iris(&database, GraphUse::Ordinary, &mut reading.options).await?;

    let mut settings = Settings::new(Duration::from_secs(PATIENCE_SECONDS.parse()?));
    settings.record =
        record_of(arguments, &reading.options, &cluster.certs(), &connection.database.name());
    let all = files.len();
    let mut load =
        Load::new(client, Job { files, reading, settings, observer: Terminal::shared() });
    match load.run(std::future::pending()).await {
        Ok(summary) => {
            print_notes(&database, &summary).await;
            remember(all)
        }
        Err(error) => {
            say_how_to_undo(load.revertible_after(&error));
            remember(load.hand_over_files())?;
            Err(error)
        }
    }
}
