//! The option `--database`, which every command has that reads or writes the data of one database.

use crate::client::connection::Connection;
use anyhow::Result;
use beam_client::{Client, DatabaseName};
use clap::ArgMatches;
use std::sync::OnceLock;

const VARIABLE: &str = "BEAM_DATABASE";

/// The value that the option or its variable has in the command of this process.
static CHOSEN: OnceLock<String> = OnceLock::new();

/// The database of a command.
#[derive(clap::Args, Clone, Debug, Default)]
pub struct DatabaseArg {
    /// The database to use, instead of `default`; `beam database list` shows all
    #[arg(long, env = VARIABLE, value_name = "NAME")]
    database: Option<DatabaseName>,
}

impl DatabaseArg {
    /// The database, which is `default` if none is given.
    pub fn name(&self) -> DatabaseName {
        self.given().unwrap_or_default()
    }

    /// The database that the option or its variable names.
    pub fn given(&self) -> Option<DatabaseName> {
        self.database.clone()
    }
}

/// A cluster, and one of its databases.
#[derive(clap::Args, Clone)]
pub struct DatabaseConnection {
    #[command(flatten)]
    pub database: DatabaseArg,
    #[command(flatten)]
    pub cluster: Connection,
}

impl DatabaseConnection {
    /// As [`Connection::with_client`], with a client for the database.
    pub async fn with_client(
        &self,
        command: impl AsyncFnOnce(&Client) -> Result<()>,
    ) -> Result<()> {
        self.cluster.with_client(async |client| command(&self.choose(client)).await).await
    }

    /// The client for the database.
    pub fn choose(&self, client: &Client) -> Client {
        client.database(self.database.name().as_str())
    }
}

/// Notes the database of the command for [`option_in_hints`].
pub fn note_choice(mut matches: &ArgMatches) {
    while let Some((_, below)) = matches.subcommand() {
        matches = below;
    }
    let value = matches.try_get_raw("database").ok().flatten().and_then(|mut values| values.next());
    if let Some(name) = value {
        note_database(&name.to_string_lossy());
    }
}

/// The same for a database that is chosen in another way, such as by a URL.
pub fn note_database(name: &str) {
    CHOSEN.get_or_init(|| name.to_owned());
}

/// What a suggested command needs to work on the database of this one: ` --database NAME`, or
/// nothing if none was named.
pub fn option_in_hints() -> String {
    CHOSEN.get().map(|name| format!(" --database {name}")).unwrap_or_default()
}

/// The same for a command that works on another database.
pub fn option_for(name: &DatabaseName) -> String {
    let is_implied = name.is_default() && std::env::var_os(VARIABLE).is_none();
    if is_implied { String::new() } else { format!(" --database {name}") }
}
