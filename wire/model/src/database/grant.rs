//! The databases that a client may use, and how the URI of a certificate names them.
//!
//! ```text
//! spiffe://beam/client/ann/role/writer                        the database `default`; for an admin, all databases
//! spiffe://beam/client/ann/role/writer/databases/blog/shop    these two
//! spiffe://beam/client/ann/role/writer/all-databases          all, also those that are created later
//! ```
//!
//! [`Identity`] parses only the first form. So a program that knows no databases refuses the
//! others, and cannot mistake their rights.

use super::DatabaseName;
use crate::identity::{ClientRole, Identity};
use std::collections::BTreeSet;
use std::fmt;
use std::str::FromStr;

/// The segment of a URI that precedes the names of databases.
const NAMED: &str = "databases";

/// The last segment of a URI that grants all databases.
const ALL: &str = "all-databases";

/// The databases that a client may use.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Grant {
    /// All databases, also those that are created later.
    All,
    /// The databases that have these names.
    Only(BTreeSet<DatabaseName>),
}

impl Grant {
    /// The grant of a role whose certificate or token names no databases: all for an admin, and
    /// `default` for the others.
    pub fn of_role(role: ClientRole) -> Grant {
        match role {
            ClientRole::Admin => Grant::All,
            ClientRole::Reader | ClientRole::Writer => {
                Grant::Only([DatabaseName::default()].into())
            }
        }
    }

    /// Whether it includes a database.
    pub fn allows(&self, database: &DatabaseName) -> bool {
        match self {
            Grant::All => true,
            Grant::Only(names) => names.contains(database),
        }
    }

    /// Whether its holder may learn what concerns all databases, such as metrics. Certificates that
    /// name no databases always could.
    pub fn sees_cluster(&self) -> bool {
        *self == Grant::All || *self == Grant::of_role(ClientRole::Reader)
    }

    /// Whether a caller with this grant is an admin of all databases, and so of the cluster.
    pub fn is_cluster_admin(&self, caller: &Identity) -> bool {
        *self == Grant::All && caller.client_role() == Some(ClientRole::Admin)
    }
}

/// For messages: `all databases`, ``database `shop` ``, or ``databases `blog`, `shop` ``.
impl fmt::Display for Grant {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Grant::Only(names) = self else { return f.write_str("all databases") };
        let quoted: Vec<String> = names.iter().map(|name| format!("`{name}`")).collect();
        match &quoted[..] {
            [] => f.write_str("no database"),
            [one] => write!(f, "database {one}"),
            many => write!(f, "databases {}", many.join(", ")),
        }
    }
}

/// What a certificate states: who its holder is, and which databases the holder may use. Its text
/// is the URI.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Principal {
    /// The node or client.
    pub identity: Identity,
    /// The databases that the holder may use. A node has all.
    pub grant: Grant,
}

impl Principal {
    /// Whether the grant is the one that the identity has if its certificate names no databases.
    pub fn has_implied_grant(&self) -> bool {
        self.grant == implied_grant(&self.identity)
    }
}

fn implied_grant(identity: &Identity) -> Grant {
    identity.client_role().map_or(Grant::All, Grant::of_role)
}

/// The holder of a certificate that names no databases.
impl From<Identity> for Principal {
    fn from(identity: Identity) -> Principal {
        Principal { grant: implied_grant(&identity), identity }
    }
}

impl From<&Identity> for Principal {
    fn from(identity: &Identity) -> Principal {
        identity.clone().into()
    }
}

impl From<&Principal> for Principal {
    fn from(principal: &Principal) -> Principal {
        principal.clone()
    }
}

/// The shortest URI.
impl fmt::Display for Principal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}", self.identity)?;
        match &self.grant {
            _ if self.has_implied_grant() => Ok(()),
            Grant::All => write!(f, "/{ALL}"),
            Grant::Only(names) => {
                write!(f, "/{NAMED}")?;
                names.iter().try_for_each(|name| write!(f, "/{name}"))
            }
        }
    }
}

/// The URI is not that of a [`Principal`].
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("invalid identity {uri:?}: {why}")]
pub struct PrincipalError {
    /// The rejected URI.
    pub uri: String,
    /// The reason.
    pub why: String,
}

/// Accepts the URI of an [`Identity`]. That of a client may continue with its databases, in any
/// order.
impl FromStr for Principal {
    type Err = PrincipalError;

    fn from_str(uri: &str) -> Result<Principal, PrincipalError> {
        parse(uri).map_err(|why| PrincipalError { uri: uri.into(), why })
    }
}

fn parse(uri: &str) -> Result<Principal, String> {
    let fault = match uri.parse::<Identity>() {
        Ok(identity) => return Ok(identity.into()),
        Err(error) => error.why,
    };

    // A client or a database may itself be called `databases`, so the identity is the shortest
    // prefix that is one.
    let split_at = |(at, _)| Some((uri[..at].parse::<Identity>().ok()?, &uri[at + 1..]));
    let (identity, rest) =
        uri.match_indices('/').find_map(split_at).ok_or_else(|| fault.to_string())?;
    if identity.client_role().is_none() {
        return Err("the URI of a node ends with its roles".into());
    }

    let grant = match rest.split_once('/') {
        None if rest == ALL => Grant::All,
        Some((NAMED, names)) => {
            let names = names.split('/').map(DatabaseName::from_str).collect::<Result<_, _>>();
            Grant::Only(names.map_err(|error| error.to_string())?)
        }
        _ => return Err(format!("only /{NAMED}/<name>[/<name>...] or /{ALL} may follow the role")),
    };
    Ok(Principal { identity, grant })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_uri_names_databases_only_in_a_form_that_an_identity_refuses() {
        for (rest, grant) in [
            ("reader", "database `default`"),
            ("writer", "database `default`"),
            ("admin", "all databases"),
            ("reader/all-databases", "all databases"),
            ("admin/databases/default", "database `default`"),
            ("writer/databases/Blog.2/shop", "databases `Blog.2`, `shop`"),
            (
                "writer/databases/all-databases/databases/role",
                "databases `all-databases`, `databases`, `role`",
            ),
        ] {
            let uri = format!("spiffe://beam/client/databases/role/{rest}");
            let principal: Principal = uri.parse().unwrap();
            assert_eq!(principal.grant.to_string(), grant);
            assert_eq!(principal.to_string(), uri);
            assert_eq!(uri.parse::<Identity>().is_ok(), principal.has_implied_grant(), "{uri}");
            assert_eq!(uri.replace("//", "//example.org/beam/").parse(), Ok(principal));
        }
    }

    #[test]
    fn a_malformed_list_of_databases_grants_nothing() {
        for (rest, why) in [
            ("client/a/role/admin/", "may follow the role"),
            ("client/a/role/admin/databases", "may follow the role"),
            ("client/a/role/admin/database/shop", "may follow the role"),
            ("client/a/role/admin/all-databases/shop", "may follow the role"),
            ("client/a/role/admin/databases/", "invalid database name"),
            ("client/a/role/admin/databases/shop/", "invalid database name"),
            ("client/a/role/admin/databases/*", "invalid database name"),
            ("client/a/role/owner/databases/shop", "expected"),
            ("dc/va/node/n/role/api/databases/shop", "ends with its roles"),
        ] {
            let error = format!("spiffe://beam/{rest}").parse::<Principal>().unwrap_err();
            assert!(error.why.contains(why), "{error}");
        }
    }
}
