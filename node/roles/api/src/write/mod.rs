//! The one pipeline through which every write commits.
//!
//! A [`Route`] makes a [`PlannedWrite`]: from a client's encoded transaction, from an update, from
//! an open transaction, or from a revert.
//! [`Writes::commit`] then takes it through these stages:
//!
//! 1. [`authorize`]: only admins write the shapes, and [`settings`] that have an effect.
//! 2. Expand [`clears`]: replacing a graph becomes the deletes and inserts in which its two states
//!    differ.
//! 3. [`validate`]: the result must conform to the [`shapes`].
//! 4. [`keep`] the system graphs through a clear of all graphs, unless the command [`format`] does
//!    that.
//! 5. Encode. A write that needs none of the stages 2 to 4 keeps the bytes in which it came.
//! 6. [`append`] the entry, if the disks and the quota have [room](crate::space) for what it
//!    inserts.
//! 7. Judge its [`verdict`].
//!
//! Stages 2 to 4 read one version, and add what they have read to the read set. So their work holds
//! at the commit, or the entry has a conflict. A route's [`Recheck`] adds its reads in the same
//! way. [`decide`] says what follows a verdict, without I/O, and [`run`] has the only retry loop.
//! All attempts have one id, so at most one of them commits.
//!
//! Facts that do not fit into the entry go ahead of it as [`parts`], which change nothing by
//! themselves. Entries and parts get the envelope of their database here, and nowhere else.
//! [`catalog`] creates and drops databases.

mod abort;
mod append;
mod attempt;
mod authorize;
mod catalog;
mod clears;
mod committed;
mod decide;
mod format;
mod keep;
mod origin;
mod parts;
mod planned;
mod run;
mod sender;
mod settings;
mod shapes;
mod validate;
pub(crate) mod verdict;

pub(crate) use append::{AwaitVerdict, Growth};
pub(crate) use authorize::{SettingsWrite, own_envelope};
pub(crate) use clears::whole_graphs;
pub(crate) use decide::Replan;
pub(crate) use format::FormatInForce;
pub(crate) use origin::Origin;
pub(crate) use parts::{Collected, Parts};
pub(crate) use planned::PlannedWrite;
pub(crate) use run::{CommittedWrite, Plan, Recheck, Route, WriteOptions};
pub(crate) use sender::{Privilege, Sender};

use crate::admit::Limit;
use crate::source::Sources;
use crate::space::uncommitted::{Hold, Sweeper};
use crate::space::{Quota, Space};
use crate::version::Versions;
use beam_remote::log::{Appender, RemoteLog};
use beam_remote::view::RemoteViews;
use beam_wire::command::Release;
use beam_wire::database::Envelope;
use beam_wire::env::Env;
use beam_wire::{CallError, Epoch, Name, TransactionId, Version};
use shapes::ShapesInForce;
use std::sync::Arc;
use tokio::time::Instant;

/// What the writes of one database need: the log to append to and to search, and views for facts
/// and verdicts.
pub(crate) struct Writes {
    pub env: Env,
    pub versions: Arc<Versions>,
    pub format: Arc<FormatInForce>,
    sources: Arc<Sources>,
    shared: Arc<WriteShared>,
    shapes: ShapesInForce,
    pub quota: Arc<Quota>,
}

/// What the writes of all databases share.
pub(crate) struct WriteShared {
    format: Arc<FormatInForce>,
    appender: Appender,
    bulk_appender: Appender,
    log: RemoteLog,
    searches: Limit,
    space: Arc<Space>,
    pub sweeper: Arc<Sweeper>,
}

impl WriteShared {
    pub fn new(
        env: &Env,
        node: Name,
        views: RemoteViews,
        log: RemoteLog,
        space: Arc<Space>,
    ) -> WriteShared {
        let format = Arc::new(FormatInForce::new(env, views));
        WriteShared {
            sweeper: Sweeper::new(node, space.clone(), log.clone(), format.clone()),
            format,
            appender: log.appender(),
            bulk_appender: log.bulk_appender(),
            log,
            searches: committed::limit(),
            space,
        }
    }
}

impl Writes {
    pub fn new(
        env: &Env,
        versions: Arc<Versions>,
        sources: Arc<Sources>,
        shared: Arc<WriteShared>,
    ) -> Writes {
        Writes {
            env: env.clone(),
            quota: Quota::new(shared.space.clone(), sources.clone(), versions.clone()),
            versions,
            format: shared.format.clone(),
            sources,
            shared,
            shapes: ShapesInForce::new(),
        }
    }

    /// Succeeds if the log and the disks would take a small insert now.
    pub async fn check_ready(&self, deadline: Instant) -> Result<(), CallError> {
        self.shared.space.admit(1, deadline).await?;
        self.shared.log.check_takes_entries(deadline).await
    }

    /// Frees the parts of a transaction whose writer has given it up.
    pub async fn release(&self, release: Release, epoch: Epoch) -> Result<Version, CallError> {
        self.shared.sweeper.release(self.sources.database.id, release, epoch).await
    }

    /// Charges the parts of a transaction to the sender's user, in addition to the database.
    pub fn charge_parts(&self, id: TransactionId, sender: &Sender) {
        if let Some(user) = &sender.writer.user {
            self.shared.space.charge_parts((self.sources.database.id, id), user);
        }
    }

    /// Keeps the sweeper from releasing the parts of a transaction as abandoned, while the hold
    /// exists.
    fn hold(&self, id: TransactionId, epoch: Epoch) -> Arc<Hold> {
        self.shared.sweeper.hold(self.sources.database.id, id, epoch)
    }

    /// The envelope that names this database in its transactions and parts.
    fn envelope(&self) -> Envelope {
        Envelope::In(self.sources.database.id)
    }
}
