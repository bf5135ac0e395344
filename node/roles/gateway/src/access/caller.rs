//! The sender of a request. All that the cluster learns of its rights and limits comes from here.

use super::account::Account;
use super::users::User;
use super::visitors::Visit;
use crate::rights::Right;
use crate::tokens::{Databases, Token};
use beam_client::{Client, GraphSet, Scope, Statement};
use beam_wire::database::Grant;
use beam_wire::message::request::CommitOptions;
use beam_wire::{ClientRole, DatabaseName, Name};
use std::num::NonZero;
use std::sync::Arc;
use std::time::Duration;

/// What one token may use on one gateway. Without tokens, all clients share them.
#[derive(Clone, Copy, Debug)]
pub struct Limits {
    /// Requests at once. The default, 256, is the length of an api node's queue.
    pub queries: u32,
    /// The time of a query or an update.
    pub timeout: Duration,
    /// The time in which a whole graph is read or written.
    pub transfer_timeout: Duration,
    /// The memory of a query; none for the limit of the api node, which always holds.
    pub memory_bytes: Option<u64>,
    /// The size of a body, before and after decompression. Also that of all results that wait in
    /// temporary files.
    pub body_bytes: u64,
}

impl Default for Limits {
    fn default() -> Limits {
        let (timeout, transfer_timeout) = (Duration::from_secs(30), Duration::from_secs(3600));
        Limits { queries: 256, timeout, transfer_timeout, memory_bytes: None, body_bytes: 1 << 30 }
    }
}

impl Limits {
    /// The time for views to reach their verdict on an upload, even at a thousand facts a second.
    pub(crate) fn commit_timeout(&self, facts: u64) -> Duration {
        (self.timeout + Duration::from_millis(facts)).min(self.transfer_timeout)
    }
}

/// The sender of a request.
#[derive(Clone)]
pub struct Caller {
    /// The name of its token or user, for the history and for api nodes. None if the gateway has no
    /// tokens.
    pub token: Option<Name>,
    pub holder: Holder,
    pub role: ClientRole,
    pub databases: Grant,
    /// The caller's token lists its databases, so the caller learns nothing about the whole
    /// cluster.
    pub is_confined: bool,
    pub read: Option<GraphSet>,
    pub write: Option<GraphSet>,
    pub federate: bool,
    pub monitor: bool,
    pub limits: Limits,
    /// The greatest age of what its requests read by default; none for the latest version.
    pub max_age: Option<Duration>,
    pub account: Arc<Account>,
}

/// Who uses the rights of a token.
#[derive(Clone)]
pub enum Holder {
    /// The holder of its secret or certificate, or anybody at a gateway without tokens.
    Bearer,
    User(Arc<User>),
    Anonymous(Arc<Visit>),
}

impl Caller {
    /// Every client of a gateway without tokens.
    pub(super) fn unrestricted(limits: Limits) -> Caller {
        Caller {
            token: None,
            holder: Holder::Bearer,
            role: ClientRole::Admin,
            databases: Grant::All,
            is_confined: false,
            read: None,
            write: None,
            federate: true,
            monitor: false,
            limits,
            max_age: None,
            account: Arc::default(),
        }
    }

    pub(super) fn of(token: Token, defaults: Limits, account: Arc<Account>) -> Caller {
        let databases = token.grant();
        let is_confined = matches!(token.databases, Some(Databases::Only(_)));
        let Token { name, role, read, write, federate, monitor, limits: own, .. } = token;
        let duration = |ms: NonZero<u32>| Duration::from_millis(ms.get().into());
        let limits = Limits {
            queries: own.queries.map_or(defaults.queries, NonZero::get),
            timeout: own.timeout_ms.map_or(defaults.timeout, duration),
            transfer_timeout: own.transfer_timeout_ms.map_or(defaults.transfer_timeout, duration),
            memory_bytes: own.memory_bytes.map(NonZero::get).or(defaults.memory_bytes),
            body_bytes: own.body_bytes.map_or(defaults.body_bytes, NonZero::get),
        };
        let holder = Holder::Bearer;
        Caller {
            token: Some(name),
            holder,
            role,
            databases,
            is_confined,
            read,
            write,
            federate,
            monitor,
            limits,
            max_age: own.max_age_ms.map(duration),
            account,
        }
    }

    /// The same rights for a user, who has a name and limits of their own.
    pub(super) fn for_user(&self, name: Name, user: User, account: Arc<Account>) -> Caller {
        Caller { token: Some(name), holder: Holder::User(Arc::new(user)), account, ..self.clone() }
    }

    /// The same rights for one anonymous request. It only reads, whatever the file of tokens says.
    pub(super) fn for_visit(&self, visit: Visit) -> Caller {
        let holder = Holder::Anonymous(Arc::new(visit));
        Caller { holder, role: ClientRole::Reader, federate: false, monitor: false, ..self.clone() }
    }

    pub fn is_anonymous(&self) -> bool {
        matches!(self.holder, Holder::Anonymous(_))
    }

    /// What keeps its idempotency keys apart from those of other callers. No name of a token has a
    /// colon.
    pub fn identity(&self) -> String {
        match &self.holder {
            Holder::User(user) => format!("user:{:032x}", user.id),
            _ => self.token.as_ref().map(Name::to_string).unwrap_or_default(),
        }
    }

    /// Whether it may do in a database what another caller may.
    pub(super) fn has_rights_of(&self, other: &Caller, database: Option<&DatabaseName>) -> bool {
        let has_role =
            other.is_anonymous() || (self.role >= other.role && self.monitor == other.monitor);
        let has_database =
            database.map_or(self.databases == other.databases, |name| self.databases.allows(name));
        let [written, other_written] =
            [self, other].map(|caller| caller.write.as_ref().or(caller.read.as_ref()));
        has_role
            && has_database
            && includes(self.read.as_ref(), other.read.as_ref())
            && includes(written, other_written)
    }

    /// Returns the caller's rights on graphs, and its limit of memory.
    pub fn scope(&self) -> Scope {
        let (read, write) = (self.read.clone(), self.write.clone());
        Scope { dataset: None, read, write, memory_bytes: self.limits.memory_bytes }
    }

    /// The same statement with all rights and limits of this caller, and within its share of each
    /// api node.
    pub fn own(&self, statement: Statement) -> Statement {
        let scope = Scope { dataset: statement.scope.dataset.clone(), ..self.scope() };
        let mut statement = statement.scope(scope);
        if let Some(token) = &self.token {
            statement = statement.tenant(token.clone());
        }
        if !self.federate {
            statement = statement.forbid_federation();
        }
        if self.protects_settings() { statement.protect_settings() } else { statement }
    }

    /// The rights that the commit of an open transaction checks.
    pub fn commit_options(&self) -> CommitOptions {
        CommitOptions { scope: self.scope(), protects_settings: self.protects_settings() }
    }

    fn protects_settings(&self) -> bool {
        self.role < ClientRole::Admin
    }

    /// A client that acts for it. The history names it as the writer.
    pub fn client(&self, cluster: Client) -> Client {
        match &self.token {
            Some(token) if self.has(Right::ChangeShapes) => {
                cluster.on_behalf_of_admin(token.clone())
            }
            Some(token) => cluster.on_behalf_of(token.clone()),
            None => cluster,
        }
    }
}

impl std::fmt::Display for Caller {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match (&self.holder, &self.token) {
            (Holder::Anonymous(_), _) => f.write_str("anonymous access"),
            (Holder::User(user), _) => write!(f, "the user {:.100}", user.name),
            (Holder::Bearer, Some(name)) => write!(f, "the token {name}"),
            (Holder::Bearer, None) => f.write_str("this gateway"),
        }
    }
}

/// Whether some graphs include some others. None stands for all.
fn includes(own: Option<&GraphSet>, other: Option<&GraphSet>) -> bool {
    own.is_none_or(|own| {
        other.is_some_and(|other| {
            own.default >= other.default && own.named.is_superset(&other.named)
        })
    })
}
