//! Deals the ranges of a large query to the idle replicas of this datacenter, and collects their
//! rows.
//!
//! [`beam_wire::message::split`] has the steps. Each range is a question of its own, which is
//! hedged and asked again like any other.

use super::whole::{Whole, runs_whole_queries};
use crate::source::Sources;
use beam_fanout::{Tally, is_final};
use beam_remote::view::View;
use beam_wire::env::{Env, Size};
use beam_wire::message::query::{ResultChunk, Wanted};
use beam_wire::message::request::{QueryBody, ViewEvaluate};
use beam_wire::message::split::{Offer, Split, SplitReply};
use beam_wire::probe::{Bug, is_planted};
use beam_wire::{CallError, Code, codec};
use bytes::Bytes;
use futures::future::try_join_all;
use tokio::time::Instant;

/// Each further range repeats some work, such as the building of hash tables, and leaves less room
/// for the rows of all.
const RANGES_MAX: usize = 8;

/// What the ranges of a query have done.
pub(super) struct Collected {
    /// What the view that finishes the query needs.
    pub finish: Split,
    pub facts: u64,
}

/// Why a range has no rows.
enum NoRows {
    /// The query can still run as a whole.
    Declined,
    Failed(CallError),
}

impl From<CallError> for NoRows {
    fn from(error: CallError) -> NoRows {
        tracing::debug!("a range of a query has failed: {error}");
        if is_final(&error) { NoRows::Failed(error) } else { NoRows::Declined }
    }
}

impl Sources {
    /// Whether a view should offer to split a query. This costs little, because most queries are
    /// small.
    pub(super) fn may_split(&self, query: &ViewEvaluate) -> bool {
        let is_idle = |view: &&View| view.home && view.record.in_flight() == 0;
        let request_bytes = query.body.content().len() + self.fanout.sizes().get(Size::SplitBytes);
        self.fanout.views().table().iter().filter(is_idle).nth(1).is_some()
            && matches!(query.body, QueryBody::Sparql(_))
            && query.wanted == Wanted::Result
            && !query.repeatable
            && !query.options.solves_update
            && self.can_forward(request_bytes, &query.options.bindings)
    }

    /// Has replicas run the ranges of an offer. None if the query must run as a whole after all.
    pub(super) async fn run_ranges(
        &self,
        env: &Env,
        whole: &Whole<'_>,
        offer: &Offer,
        deadline: Instant,
        tally: &Tally,
    ) -> Result<Option<Collected>, CallError> {
        let idle = Vec::from_iter(
            self.fanout.idle_views(whole.query.at, runs_whole_queries).into_iter().take(RANGES_MAX),
        );
        if idle.len() < 2 {
            return Ok(None);
        }
        whole.exposure.answered();

        let ranges = offer.ranges(idle.len(), self.fanout.sizes().get(Size::SplitBytes));
        let asked = ranges.into_iter().zip(idle).map(|(range, view)| async move {
            let mut query = whole.query.clone();
            query.options.split = Some(Split::Range(range));
            self.run_range(
                env,
                &Whole { query, exposure: whole.exposure, dealt_to: Some(view) },
                deadline,
                tally,
            )
            .await
        });
        match try_join_all(asked).await {
            Ok(mut answers) => {
                if is_planted(Bug::LastRangeLost) {
                    answers.pop();
                }
                let (rows, facts): (Vec<_>, Vec<u64>) = answers.into_iter().unzip();
                Ok(Some(Collected {
                    finish: Split::Finish(offer.cut, rows),
                    facts: facts.iter().sum(),
                }))
            }
            Err(NoRows::Declined) => whole.exposure.check_losses().map(|()| None),
            Err(NoRows::Failed(error)) => Err(error),
        }
    }

    /// The rows of one range, and the facts that it has read.
    async fn run_range(
        &self,
        env: &Env,
        range: &Whole<'_>,
        deadline: Instant,
        tally: &Tally,
    ) -> Result<(Bytes, u64), NoRows> {
        let mut chunks = self.chunks(env, range, deadline, tally).await?;
        let mut found = None;
        loop {
            match chunks.next().await.inspect_err(|error| chunks.note_failure(error))? {
                ResultChunk::Rows(reply) if found.is_none() => match codec::decode(&reply)
                    .map_err(CallError::from)?
                {
                    SplitReply::Rows(rows) => found = Some(rows),
                    SplitReply::Declined | SplitReply::Offer(_) => return Err(NoRows::Declined),
                },
                // This is a notice, which only a run of the whole query passes on to the client.
                ResultChunk::Rows(_) => return Err(NoRows::Declined),
                ResultChunk::End { facts, .. } => {
                    return Ok((found.ok_or(NoRows::Declined)?, facts));
                }
                ResultChunk::Head(_) | ResultChunk::Working | ResultChunk::More { .. } => {}
            }
        }
    }
}

/// The offer that a view has sent instead of a result.
pub(super) fn offer_in(rows: &[u8]) -> Result<Offer, CallError> {
    match codec::decode(rows)? {
        SplitReply::Offer(offer) => Ok(*offer),
        _ => Err(CallError::elsewhere(Code::Internal, "a view has sent rows without a head")),
    }
}
