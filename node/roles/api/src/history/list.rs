//! Lists the transactions that have changed some facts, newest first.

use super::{Past, check_order, span_of};
use beam_wire::message::history::{ApiHistory, HISTORY_MAX, History, TransactionRecord};
use beam_wire::message::view::{EntryEffect, Span};
use beam_wire::{CallError, Code, Epoch, LogIndex, Position, Version};
use tokio::time::Instant;

/// Views read all changes of the entries that they are asked for. So the first request covers only
/// the newest few entries, and each further request covers this many times more.
const WINDOW_GROWTH: u64 = 8;

impl Past {
    /// Lists one row for each transaction, without grouping the transactions of a load.
    pub(super) async fn list(
        &self,
        request: &ApiHistory,
        deadline: Instant,
    ) -> Result<History, CallError> {
        let span = self.listed_span(request, deadline).await?;
        let at = span.at;
        let limit = request.limit;
        let mut effects = self.effects(span, limit + 1, deadline).await?;
        let more_until =
            effects.get(limit as usize).map(|effect| Version { index: effect.index, ..at });
        effects.truncate(limit as usize);
        Ok(History { transactions: self.records(at.epoch, effects, deadline).await, more_until })
    }

    /// Checks a request, and returns the span of entries and facts that it lists.
    pub(super) async fn listed_span(
        &self,
        request: &ApiHistory,
        deadline: Instant,
    ) -> Result<Span, CallError> {
        let ApiHistory { after, until, subset, limit } = request;
        if !(1..=HISTORY_MAX).contains(limit) {
            return Err(CallError::never(
                Code::Invalid,
                format!("the limit must be from 1 to {HISTORY_MAX}, not {limit}"),
            ));
        }
        let at = self.versions.resolve(*until, deadline).await?;
        let after = match after {
            Some(after) => self.versions.resolve(Position::Exact(*after), deadline).await?.index,
            None => LogIndex(0),
        };
        check_order(after, at)?;
        self.sources.confirm(at, deadline).await?;
        self.read_own_oldest(deadline).await;
        Ok(span_of(subset, after, at))
    }

    /// Turns effects into records, with the times and the writers from the log if it still has
    /// them.
    pub(super) async fn records(
        &self,
        epoch: Epoch,
        effects: Vec<EntryEffect>,
        deadline: Instant,
    ) -> Vec<TransactionRecord> {
        let indexes = effects.iter().map(|effect| effect.index).collect();
        let stamps = self.stamps(epoch, indexes, deadline).await.unwrap_or_else(|error| {
            tracing::info!(
                "the history is listed without writers, because no log node has sent them: {error}"
            );
            Vec::new()
        });
        let mut stamps = stamps.into_iter();
        let record = |EntryEffect { index, marked, inserted, deleted }| {
            let (time, writer) =
                stamps.next().flatten().map(|stamp| (stamp.time, stamp.writer)).unzip();
            TransactionRecord {
                version: Version { epoch, index },
                time: time.or(marked),
                writer,
                inserted,
                deleted,
            }
        };
        effects.into_iter().map(record).collect()
    }

    /// Returns the effects of up to `limit` entries of a span, newest first, as far back as the
    /// history reaches.
    pub(super) async fn effects(
        &self,
        mut span: Span,
        limit: u32,
        deadline: Instant,
    ) -> Result<Vec<EntryEffect>, CallError> {
        let first = span.after;
        let mut effects = Vec::new();
        let mut window = u64::from(limit);
        while effects.len() < limit as usize {
            let oldest = self.oldest(span.at)?.index;
            span.after = LogIndex(span.at.index.0.saturating_sub(window)).max(first).max(oldest);
            if span.after >= span.at.index {
                break;
            }
            match self
                .sources
                .fanout
                .effects(span.clone(), limit - effects.len() as u32, deadline)
                .await
            {
                Ok(found) => effects.extend(found),
                // The views have dropped the oldest part of the history meanwhile.
                Err(error) if error.code == Code::TooOld => {
                    self.read_own_oldest(deadline).await;
                    if self.oldest(span.at)?.index > oldest {
                        continue;
                    }
                    return Err(error);
                }
                Err(error) => return Err(error),
            }
            span.at.index = span.after;
            window = window.saturating_mul(WINDOW_GROWTH);
        }
        Ok(effects)
    }
}
