//! The identity of a node or client: the SPIFFE URI in its certificate.

use crate::ids::{Name, NameError};
use serde::{Deserialize, Serialize};
use std::fmt;
use std::str::FromStr;

const SCHEME: &str = "spiffe://";

/// The identity in a certificate.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum Identity {
    /// `spiffe://<cluster>/dc/<dc>/node/<node>/role/<role[.role]>`
    Node {
        /// The cluster.
        cluster: Name,
        /// The datacenter.
        datacenter: Name,
        /// The node.
        node: Name,
        /// The roles of the node; not empty, in ascending order.
        roles: Vec<Role>,
    },
    /// `spiffe://<cluster>/client/<name>/role/<reader|writer|admin>`
    Client {
        /// The cluster.
        cluster: Name,
        /// The name of the client.
        name: Name,
        /// The role of the client.
        role: ClientRole,
    },
}

/// A role of a node.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Role {
    /// Replicates the log.
    Log,
    /// Holds a partition of the data, and answers look-ups.
    View,
    /// Answers clients: plans and evaluates their queries and transactions.
    Api,
}

/// The role of a client. Each role has all permissions of the previous one.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum ClientRole {
    /// May query.
    Reader,
    /// May query and write.
    Writer,
    /// May also administer the cluster.
    Admin,
}

impl Identity {
    /// The identity of a node. `roles` may be in any order, with duplicates.
    ///
    /// # Panics
    /// If `roles` is empty.
    pub fn node(cluster: Name, datacenter: Name, node: Name, mut roles: Vec<Role>) -> Self {
        assert!(!roles.is_empty(), "node {node} has no role");
        roles.sort_unstable();
        roles.dedup();
        Self::Node { cluster, datacenter, node, roles }
    }

    /// The identity of a client.
    pub fn client(cluster: Name, name: Name, role: ClientRole) -> Self {
        Self::Client { cluster, name, role }
    }

    /// The cluster.
    pub fn cluster(&self) -> &Name {
        match self {
            Self::Node { cluster, .. } | Self::Client { cluster, .. } => cluster,
        }
    }

    /// The name of the node or client.
    pub fn name(&self) -> &Name {
        match self {
            Self::Node { node: name, .. } | Self::Client { name, .. } => name,
        }
    }

    /// The datacenter of a node; none for a client.
    pub fn datacenter(&self) -> Option<&Name> {
        match self {
            Self::Node { datacenter, .. } => Some(datacenter),
            Self::Client { .. } => None,
        }
    }

    /// The roles of a node; empty for a client.
    pub fn roles(&self) -> &[Role] {
        match self {
            Self::Node { roles, .. } => roles,
            Self::Client { .. } => &[],
        }
    }

    /// The role of a client; none for a node.
    pub fn client_role(&self) -> Option<ClientRole> {
        match self {
            Self::Node { .. } => None,
            Self::Client { role, .. } => Some(*role),
        }
    }

    /// The names of the roles, as in the URI. A client has one.
    pub fn role_names(&self) -> Vec<String> {
        match self {
            Self::Node { roles, .. } => roles.iter().map(Role::to_string).collect(),
            Self::Client { role, .. } => vec![role.to_string()],
        }
    }

    /// Whether it is a node with this role.
    pub fn has_role(&self, role: Role) -> bool {
        self.roles().contains(&role)
    }
}

/// The URI.
impl fmt::Display for Identity {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Node { cluster, datacenter, node, roles } => {
                write!(f, "{SCHEME}{cluster}/dc/{datacenter}/node/{node}/role/")?;
                for (i, role) in roles.iter().enumerate() {
                    write!(f, "{}{role}", if i == 0 { "" } else { "." })?;
                }
                Ok(())
            }
            Self::Client { cluster, name, role } => {
                write!(f, "{SCHEME}{cluster}/client/{name}/role/{role}")
            }
        }
    }
}

/// The URI is not a valid identity.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("invalid identity {uri:?}: {why}")]
pub struct IdentityError {
    /// The rejected URI.
    pub uri: String,
    /// The reason.
    pub why: IdentityFault,
}

/// Why a URI is not a valid identity.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[allow(missing_docs, reason = "the messages are the documentation")]
pub enum IdentityFault {
    #[error("expected {NODE_FORM} or {CLIENT_FORM}; <trust domain>/beam/ may precede <cluster>")]
    Form,
    #[error(transparent)]
    Name(#[from] NameError),
    #[error(transparent)]
    Role(#[from] RoleError),
    #[error("roles must be in ascending order, without duplicates")]
    Order,
}

const NODE_FORM: &str = "spiffe://<cluster>/dc/<dc>/node/<node>/role/<role[.role]>";
const CLIENT_FORM: &str = "spiffe://<cluster>/client/<name>/role/<reader|writer|admin>";

/// Accepts exactly what `Display` writes, and the same below a trust domain:
/// `spiffe://<domain>/beam/<cluster>/…`. The domain is no part of the identity. `beam-certs` checks
/// it in the handshake.
impl FromStr for Identity {
    type Err = IdentityError;

    fn from_str(uri: &str) -> Result<Self, IdentityError> {
        parse(uri).map_err(|why| IdentityError { uri: uri.into(), why })
    }
}

fn parse(uri: &str) -> Result<Identity, IdentityFault> {
    let rest = uri.strip_prefix(SCHEME).ok_or(IdentityFault::Form)?;
    let segments: Vec<&str> = rest.split('/').collect();
    let from_cluster = match &segments[..] {
        [domain, "beam", below @ ..] if !domain.is_empty() => below,
        all => all,
    };
    match *from_cluster {
        [cluster, "dc", datacenter, "node", node, "role", roles] => {
            let roles: Vec<Role> =
                roles.split('.').map(Role::from_str).collect::<Result<_, _>>()?;
            if !roles.is_sorted_by(|a, b| a < b) {
                return Err(IdentityFault::Order);
            }
            Ok(Identity::Node {
                cluster: cluster.parse()?,
                datacenter: datacenter.parse()?,
                node: node.parse()?,
                roles,
            })
        }
        [cluster, "client", name, "role", role] => Ok(Identity::Client {
            cluster: cluster.parse()?,
            name: name.parse()?,
            role: role.parse()?,
        }),
        _ => Err(IdentityFault::Form),
    }
}

/// The word is not a role.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("unknown role {word:?}: expected {known}")]
pub struct RoleError {
    /// The rejected word.
    pub word: String,
    /// The valid roles.
    pub known: &'static str,
}

impl Role {
    /// All roles, in ascending order.
    pub const ALL: [Role; 3] = [Role::Log, Role::View, Role::Api];

    /// The name in certificates, `topology.toml` and messages.
    pub fn as_str(self) -> &'static str {
        match self {
            Role::Log => "log",
            Role::View => "view",
            Role::Api => "api",
        }
    }
}

impl fmt::Display for Role {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.as_str())
    }
}

impl FromStr for Role {
    type Err = RoleError;
    fn from_str(word: &str) -> Result<Self, RoleError> {
        Role::ALL
            .into_iter()
            .find(|role| role.as_str() == word)
            .ok_or_else(|| RoleError { word: word.into(), known: "log, view or api" })
    }
}

impl ClientRole {
    /// All roles, each with more permissions than the previous one.
    pub const ALL: [ClientRole; 3] = [ClientRole::Reader, ClientRole::Writer, ClientRole::Admin];

    /// The name in certificates and messages.
    pub fn as_str(self) -> &'static str {
        match self {
            ClientRole::Reader => "reader",
            ClientRole::Writer => "writer",
            ClientRole::Admin => "admin",
        }
    }
}

impl fmt::Display for ClientRole {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.as_str())
    }
}

impl FromStr for ClientRole {
    type Err = RoleError;
    fn from_str(word: &str) -> Result<Self, RoleError> {
        ClientRole::ALL
            .into_iter()
            .find(|role| role.as_str() == word)
            .ok_or_else(|| RoleError { word: word.into(), known: "reader, writer or admin" })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn name(text: &str) -> Name {
        Name::new(text).unwrap()
    }

    #[test]
    fn identities_round_trip_through_their_uri() {
        let all = [
            (
                Identity::node(name("beam"), name("va"), name("log-va"), vec![Role::Log]),
                "spiffe://beam/dc/va/node/log-va/role/log",
            ),
            (
                Identity::node(
                    name("beam"),
                    name("va"),
                    name("n-1"),
                    vec![Role::Api, Role::Log, Role::Api],
                ),
                "spiffe://beam/dc/va/node/n-1/role/log.api",
            ),
            (
                Identity::client(name("beam"), name("alice"), ClientRole::Writer),
                "spiffe://beam/client/alice/role/writer",
            ),
        ];
        for (identity, uri) in all {
            assert_eq!(identity.to_string(), uri);
            assert_eq!(uri.replace("//", "//example.org/beam/").parse(), Ok(identity.clone()));
            assert_eq!(uri.parse(), Ok(identity));
        }
    }

    #[test]
    fn invalid_uris_are_rejected_with_the_reason() {
        let why = |uri: &str| uri.parse::<Identity>().unwrap_err().why;
        for uri in [
            "",
            "http://beam/client/alice/role/writer",
            "spiffe://beam",
            "spiffe://beam/client/alice",
            "spiffe:///beam/beam/client/alice/role/writer",
            "spiffe://example.org/other/beam/client/alice/role/writer",
            "spiffe://beam/client/alice/role/writer/",
            "spiffe://beam/dc/va/node/n/role/log?x",
            "spiffe://beam/dc/va/node/n/role/log/more",
        ] {
            let fault = why(uri);
            assert!(
                matches!(fault, IdentityFault::Form | IdentityFault::Role(_)),
                "{uri}: {fault}"
            );
        }
        assert!(matches!(why("spiffe://beam/client/Alice/role/writer"), IdentityFault::Name(_)));
        assert!(matches!(why("spiffe://beam/client/alice/role/log"), IdentityFault::Role(_)));
        assert!(matches!(why("spiffe://beam/dc/va/node/n/role/admin"), IdentityFault::Role(_)));
        assert!(matches!(why("spiffe://beam/dc/va/node/n/role/"), IdentityFault::Role(_)));
        assert_eq!(why("spiffe://beam/dc/va/node/n/role/view.log"), IdentityFault::Order);
        assert_eq!(why("spiffe://beam/dc/va/node/n/role/log.log"), IdentityFault::Order);
    }

    #[test]
    fn client_roles_are_ordered_by_permissions() {
        assert!(ClientRole::Reader < ClientRole::Writer && ClientRole::Writer < ClientRole::Admin);
    }
}
