//! The options that name the databases of a client's certificate.

use beam_wire::database::{DatabaseName, Grant};
use serde_json::Value;

#[derive(Debug, clap::Args)]
pub struct Databases {
    /// A database that the client may use; repeat it for several. By default an admin has all, and
    /// others have `default`
    #[arg(long = "database", value_name = "NAME")]
    databases: Vec<DatabaseName>,
    /// Let the client use all databases, also later ones, as a gateway needs to
    #[arg(long, conflicts_with = "databases")]
    all_databases: bool,
}

impl Databases {
    /// Returns the databases that these options grant, or none without these options.
    pub fn grant(&self) -> Option<Grant> {
        if self.all_databases {
            return Some(Grant::All);
        }
        let names = &self.databases;
        (!names.is_empty()).then(|| Grant::Only(names.iter().cloned().collect()))
    }
}

/// For a table. No name has parentheses, so `(all)` is not one.
pub fn cell(grant: &Grant) -> String {
    match grant {
        Grant::All => "(all)".into(),
        Grant::Only(names) => names.iter().map(DatabaseName::as_str).collect::<Vec<_>>().join(" "),
    }
}

/// The text `all`, or a list of names.
pub fn document(grant: &Grant) -> Value {
    match grant {
        Grant::All => "all".into(),
        Grant::Only(names) => names.iter().map(DatabaseName::as_str).collect(),
    }
}
