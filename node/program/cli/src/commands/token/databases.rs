//! The options that name the databases of a token.

use beam_gateway::tokens::Databases;
use beam_wire::database::Grant;
use beam_wire::{ClientRole, DatabaseName};

#[derive(clap::Args)]
pub struct DatabaseOptions {
    /// A database in which it has its rights; may be repeated. By default an admin has all, and
    /// others have `default`
    #[arg(long = "database", value_name = "NAME")]
    databases: Vec<DatabaseName>,
    /// The token has its rights in all databases, also in later ones
    #[arg(long, conflicts_with = "databases")]
    all_databases: bool,
}

impl DatabaseOptions {
    pub fn are_given(&self) -> bool {
        self.all_databases || !self.databases.is_empty()
    }

    /// The database whose prefixes expand the names of graphs.
    pub fn first(&self) -> DatabaseName {
        self.databases.first().cloned().unwrap_or_default()
    }

    /// What the file says of a token with this role. An admin has all databases, so the file needs
    /// no key for them.
    pub fn stored(self, role: ClientRole) -> Option<Databases> {
        if self.all_databases {
            return (role != ClientRole::Admin).then_some(Databases::All);
        }
        (!self.databases.is_empty()).then(|| Databases::Only(self.databases.into_iter().collect()))
    }
}

/// For the list of tokens. No name has parentheses, so `(all)` is not one.
pub fn describe(grant: &Grant) -> String {
    match grant {
        Grant::All => "(all)".into(),
        Grant::Only(names) => names.iter().map(DatabaseName::as_str).collect::<Vec<_>>().join("\n"),
    }
}
