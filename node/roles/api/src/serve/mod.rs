//! The table of the calls that an api node answers.
//!
//! `cluster.rs` has the handlers of calls about the whole cluster, and `database.rs` those for one
//! database.

mod cluster;
mod database;
mod stages;

use crate::ApiRole;
use beam_fanout::exposure::Origin;
use beam_wire::env::Control;
use beam_wire::message::Kind;
use beam_wire::message::age::ApiAge;
use beam_wire::message::api::{ApiCommitted, ApiGraph, ApiLoad, ApiPlace, ApiStatus};
use beam_wire::message::contain::{ApiProgress, ApiQuarantine, ApiRetry};
use beam_wire::message::database::{ApiChangeDatabase, ApiDatabases};
use beam_wire::message::health::ApiHealth;
use beam_wire::message::history::{ApiPast, ApiVersionAt};
use beam_wire::message::indexes::ApiAllIndexes;
use beam_wire::message::kind::{Admission, Server, about};
use beam_wire::message::loads::{ApiFindLoad, ApiHistoryRows};
use beam_wire::message::metrics::ApiMetrics;
use beam_wire::message::open::{
    ApiBegin, ApiCommit, ApiKeepAlive, ApiRollback, ApiStep, ApiTransactions,
};
use beam_wire::message::ownership::ApiBackupDetails;
use beam_wire::message::prefixes::ApiAddPrefixes;
use beam_wire::message::query::ApiQueries;
use beam_wire::message::repairs::ApiRepairs;
use beam_wire::message::request::{
    ApiEvaluate, ApiModify, ApiPlan, DifferenceRequest, RevertRequest, TransactRequest,
    VersionRequest, WatchRequest,
};
use beam_wire::message::space::ApiSize;
use beam_wire::message::vitals::{ApiReady, ApiVitals};
use beam_wire::quic::Incoming;
use beam_wire::quic::dispatch::{Answer, replies, streams, unknown};
use beam_wire::{CallError, dispatch};
use futures::future::BoxFuture;
use stages::{by_name, confirmed, in_database, replies_in_database, unopened};
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::SemaphorePermit;
use tokio::time::Instant;

use crate::open::serve as open;

/// The deadline of calls that set none: longer than interactive users wait, and short enough to
/// free resources.
const DEFAULT_TIMEOUT: Duration = Duration::from_secs(60);

/// The node, and what it knows of one call apart from its request.
pub(crate) struct Served<'a> {
    pub api: &'a ApiRole,
    pub origin: Origin,
    pub deadline: Instant,
}

fn answer<'a>(served: &'a Served<'a>, call: Incoming) -> Answer<'a> {
    dispatch!(served, call, {
        ApiEvaluate => in_database(database::evaluate),
        ApiPlan => in_database(database::plan),
        ApiGraph => in_database(database::graph),
        VersionRequest => replies_in_database(database::version),
        ApiAllIndexes => replies_in_database(database::indexes),
        ApiSize => replies_in_database(database::size),

        ApiModify => in_database(database::modify),
        TransactRequest => replies_in_database(database::transact),
        ApiAddPrefixes => replies_in_database(database::add_prefixes),
        ApiCommitted => by_name(database::committed),

        ApiBegin => unopened(open::begin),
        ApiStep => by_name(open::step),
        ApiKeepAlive => by_name(open::keep_alive),
        ApiCommit => by_name(open::commit),
        ApiRollback => by_name(open::roll_back),

        ApiPast => replies_in_database(database::past),
        ApiHistoryRows => replies_in_database(database::history),
        ApiFindLoad => replies_in_database(database::find_load),
        DifferenceRequest => confirmed(database::difference),
        RevertRequest => confirmed(database::revert),
        WatchRequest => confirmed(database::watch),

        ApiPlace => replies(cluster::place),
        ApiVersionAt => replies(cluster::version_at),
        ApiDatabases => streams(cluster::databases),
        ApiChangeDatabase => replies(cluster::change_database),
        ApiQueries => streams(cluster::queries),
        ApiTransactions => streams(cluster::transactions),
        ApiRetry => replies(cluster::retry),
        ApiProgress => replies(cluster::progress),
        ApiQuarantine => replies(cluster::quarantine),
        ApiLoad => replies(cluster::load),
        ApiStatus => replies(cluster::status),
        ApiHealth => replies(cluster::health),
        ApiRepairs => replies(cluster::repairs),
        ApiVitals => replies(cluster::vitals),
        ApiAge => replies(cluster::age),
        ApiReady => replies(cluster::ready),
        ApiBackupDetails => replies(cluster::backups),
        ApiMetrics => replies(cluster::metrics),
        _ => unknown("api nodes", &call),
    })
}

impl ApiRole {
    /// Answers a call. Dropping the future cancels everything that it has started.
    pub fn serve(self: &Arc<Self>, call: Incoming) -> BoxFuture<'static, Result<(), CallError>> {
        let api = self.clone();
        let deadline = call.deadline.unwrap_or_else(|| api.env.now() + DEFAULT_TIMEOUT);
        let control = Control::default();
        let origin = Origin::of(&call, deadline, control.clone());
        let env = api.env.clone();
        let answering = Box::pin(async move {
            // A refusal must cost next to nothing. The future of the call itself is large, and is
            // boxed after it.
            let _admitted = api.admit(call.kind, deadline)?;
            answer(&Served { api: &api, origin, deadline }, call).await
        });
        Box::pin(async move { control.supervise(&env, answering).await })
    }

    /// Refuses a call at once if the node has too many of its kind. The call holds the permit, if
    /// there is one, until it ends.
    fn admit(
        &self,
        kind: Kind,
        deadline: Instant,
    ) -> Result<Option<SemaphorePermit<'_>>, CallError> {
        let Server::Api(admission) = about(kind).server else { return Ok(None) };
        // Queries and updates take their slot later, once their version is known.
        if matches!(admission, Admission::Query | Admission::Update) {
            self.admission.check(deadline)?;
        }
        match admission {
            Admission::Update | Admission::Write => self.admission.write().map(Some),
            Admission::Version => self.admission.version().map(Some),
            Admission::Inquiry => self.inquiries.enter().map(Some),
            Admission::Status => self.status_calls.enter().map(Some),
            Admission::Query | Admission::Own => Ok(None),
        }
    }
}
