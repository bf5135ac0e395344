//! Streams what two versions differ in, with the terms of the facts.

use super::loads::EntryFilter;
use super::{IDLE_MAX, Past};
use async_fn_stream::try_fn_stream;
use beam_engine::CHUNK_BYTES;
use beam_fanout::past::ChangePages;
use beam_fanout::snapshot::{Batch, Wanted, pages_with_terms};
use beam_wire::command::Builder;
use beam_wire::fact::GraphPattern;
use beam_wire::message::api::FactChange;
use beam_wire::message::history::{ApiDifference, DifferenceReply};
use beam_wire::message::request::DifferenceRequest;
use beam_wire::message::view::Changed;
use beam_wire::quic::Handle;
use beam_wire::{CallError, Fact, Version};
use futures::stream::{self, BoxStream, StreamExt, TryStreamExt};
use tokio::time::Instant;

impl Past {
    /// Answers [`ApiDifference`].
    pub(crate) async fn difference(
        &self,
        mut call: Handle<DifferenceRequest>,
        deadline: Instant,
    ) -> Result<(), CallError> {
        let _admitted = self.limit.enter()?;
        let ApiDifference { after, until, subset } = call.request.difference.clone();
        let span = self.span(after, until, &subset, deadline).await?;
        let at = span.at;
        let mut reply = DifferenceReply::default();
        call.reply(&reply).await?;
        let entry_filter =
            &EntryFilter::of(self, call.request.options.load, &span, deadline).await?;
        let pages = self.sources.fanout.difference(span, None, IDLE_MAX);
        let pages = pages.map_ok(|page| {
            page.into_iter().filter(|change| entry_filter.contains(change.by)).collect()
        });
        let mut changes = self.with_terms(at, pages.boxed());
        let mut bytes = 0;
        while let Some((_, change)) = changes.try_next().await? {
            bytes += Builder::bytes_of(&change.fact, change.graph.as_ref());
            reply.changes.push(change);
            if bytes >= CHUNK_BYTES {
                call.reply(&std::mem::take(&mut reply)).await?;
                bytes = 0;
            }
        }
        call.reply(&reply).await
    }

    /// Streams each change of `pages` with its terms and with the version that made it. Views keep
    /// the terms of deleted facts as long as the facts.
    pub(super) fn with_terms<'a>(
        &'a self,
        at: Version,
        mut pages: ChangePages<'a>,
    ) -> BoxStream<'a, Result<(Version, FactChange), CallError>> {
        Box::pin(try_fn_stream(move |out| async move {
            while let Some(page) = pages.try_next().await? {
                let mut batches = self.batches(at, page.iter().map(|change| change.fact).collect());
                let mut changes = page.iter();
                while let Some(Batch { facts, terms }) = batches.try_next().await? {
                    for Changed { fact, inserted, by } in changes.by_ref().take(facts.len()) {
                        let change = FactChange::of(fact, *inserted, |id| terms[id].clone());
                        out.emit((Version { index: *by, ..at }, change)).await;
                    }
                }
            }
            Ok(())
        }))
    }

    /// Looks up the terms of some facts, and streams both in batches, in the order of the facts.
    pub(super) fn batches(
        &self,
        at: Version,
        facts: Vec<Fact>,
    ) -> BoxStream<'_, Result<Batch, CallError>> {
        let wanted = Wanted { at, graphs: GraphPattern::Any, idle: IDLE_MAX };
        pages_with_terms(
            &self.env,
            &self.sources.fanout,
            &self.sources.terms,
            wanted,
            stream::iter([Ok(facts)]).boxed(),
        )
    }
}
