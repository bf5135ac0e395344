//! Deals the shares of a large query to the idle replicas of this datacenter, and collects their rows.
//!
//! [`beam_wire::message::split`] has the steps. Each share is a question of its own, which is hedged and asked again like any other.

use super::whole::{Whole, runs_whole_queries};
use crate::source::Sources;
use beam_fanout::{Tally, is_final};
use beam_remote::view::View;
use beam_wire::env::{Env, Size};
use beam_wire::message::Kind;
use beam_wire::message::query::{ResultChunk, Wanted};
use beam_wire::message::request::{QueryBody, ViewEvaluate};
use beam_wire::message::split::{Offer, SPLIT_TAG, Split, SplitReply};
use beam_wire::{CallError, Code, codec};
use bytes::Bytes;
use futures::future::try_join_all;
use tokio::time::Instant;

/// Each further share repeats some work, such as the building of hash tables, and leaves less room for the rows of all.
const SHARES_MAX: usize = 8;

pub(super) fn runs_shares(view: &View) -> bool {
    runs_whole_queries(view) && view.record.support().has_option(Kind::ViewEvaluate, SPLIT_TAG)
}

/// What the shares of a query have done.
pub(super) struct Shared {
    /// What the view that finishes the query needs.
    pub finish: Split,
    pub facts: u64,
}

/// Why a share has no rows.
enum Unshared {
    /// The query can still run as a whole.
    Declined,
    Failed(CallError),
}

impl From<CallError> for Unshared {
    fn from(error: CallError) -> Unshared {
        tracing::debug!("a share of a query has failed: {error}");
        if is_final(&error) { Unshared::Failed(error) } else { Unshared::Declined }
    }
}

impl Sources {
    /// Whether a view should offer to split a query. This costs little, because most queries are small.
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

    /// Has replicas run the shares of an offer. None if the query must run as a whole after all.
    pub(super) async fn run_shares(
        &self,
        env: &Env,
        whole: &Whole<'_>,
        offer: &Offer,
        deadline: Instant,
        tally: &Tally,
    ) -> Result<Option<Shared>, CallError> {
        let idle = Vec::from_iter(self.fanout.idle_views(whole.query.at, runs_shares).into_iter().take(SHARES_MAX));
        if idle.len() < 2 {
            return Ok(None);
        }
        whole.exposure.answered();

        let shares = offer.shares(idle.len(), self.fanout.sizes().get(Size::SplitBytes));
        let asked = shares.into_iter().zip(idle).map(|(share, view)| async move {
            let mut query = whole.query.clone();
            query.options.split = Some(Split::Share(share));
            self.run_share(env, &Whole { query, exposure: whole.exposure, dealt_to: Some(view) }, deadline, tally).await
        });
        match try_join_all(asked).await {
            Ok(answers) => {
                let (rows, facts): (Vec<_>, Vec<u64>) = answers.into_iter().unzip();
                Ok(Some(Shared { finish: Split::Finish(offer.cut, rows), facts: facts.iter().sum() }))
            }
            Err(Unshared::Declined) => whole.exposure.check_losses().map(|()| None),
            Err(Unshared::Failed(error)) => Err(error),
        }
    }

    /// The rows of one share, and the facts that it has read.
    async fn run_share(
        &self,
        env: &Env,
        share: &Whole<'_>,
        deadline: Instant,
        tally: &Tally,
    ) -> Result<(Bytes, u64), Unshared> {
        let mut chunks = self.chunks(env, share, deadline, tally).await?;
        let mut found = None;
        loop {
            match chunks.next().await.inspect_err(|error| chunks.note_failure(error))? {
                ResultChunk::Rows(reply) if found.is_none() => match codec::decode(&reply).map_err(CallError::from)? {
                    SplitReply::Rows(rows) => found = Some(rows),
                    SplitReply::Declined | SplitReply::Offer(_) => return Err(Unshared::Declined),
                },
                // This is a notice, which only a run of the whole query passes on to the client.
                ResultChunk::Rows(_) => return Err(Unshared::Declined),
                ResultChunk::End { facts, .. } => return Ok((found.ok_or(Unshared::Declined)?, facts)),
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
