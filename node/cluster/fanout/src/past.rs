//! Questions about the past: what has changed between two versions, and when.

use crate::{Fanout, Question, Tally, Topic, position};
use async_fn_stream::try_fn_stream;
use beam_remote::view::{Asking, Views};
use beam_wire::env::Size;
use beam_wire::message::view::{
    Changed, DifferenceChunk, Effects, EntryEffect, MarkKey, Marks, Span, ViewDifference,
    ViewEffects, ViewMarks,
};
use beam_wire::{CallError, Code, LogIndex, Range, Space, Version};
use futures::stream::BoxStream;
use std::collections::BTreeMap;
use std::time::Duration;
use tokio::time::Instant;

/// How long views may take to say which entries are recent.
const KEPT_FROM_WITHIN: Duration = Duration::from_secs(1);

/// The changes of a difference in ascending order, page by page. Any page may be empty.
pub type ChangePages<'a> = BoxStream<'a, Result<Vec<Changed>, CallError>>;

impl Fanout {
    /// The facts that only one end of a span has: the inserted ones, the deleted ones, or both.
    /// Each page may take `idle`.
    pub fn difference(
        &self,
        span: Span,
        inserted: Option<bool>,
        idle: Duration,
    ) -> ChangePages<'_> {
        let limit = self.sizes().get(Size::PageFacts) as u32;
        let mut page = ViewDifference { span, inserted, from: None, limit };
        Box::pin(try_fn_stream(move |out| async move {
            loop {
                let chunks = self.ask(&page, self.env.now() + idle, &Tally::default()).await?.found;
                // Each partition sends its first facts. All have sent those before the first place
                // at which one has stopped.
                page.from = chunks.iter().filter_map(|chunk| chunk.next).min();
                let mut changes: Vec<Changed> =
                    chunks.into_iter().flat_map(|chunk| chunk.changes).collect();
                changes.retain(|change| page.from.is_none_or(|next| change.fact < next));
                changes.sort();
                out.emit(changes).await;
                if page.from.is_none() {
                    return Ok(());
                }
            }
        }))
    }

    /// What the newest `limit` entries of a span that have changed any of its facts have changed,
    /// newest first.
    pub async fn effects(
        &self,
        span: Span,
        limit: u32,
        deadline: Instant,
    ) -> Result<Vec<EntryEffect>, CallError> {
        // An entry among the newest of all is among the newest of each partition in which it has
        // changed facts.
        let mut sums: BTreeMap<LogIndex, EntryEffect> = BTreeMap::new();
        for effect in
            self.ask(&ViewEffects { span, limit }, deadline, &Tally::default()).await?.found
        {
            let sum = sums
                .entry(effect.index)
                .or_insert(EntryEffect { index: effect.index, ..EntryEffect::default() });
            sum.marked = sum.marked.max(effect.marked);
            sum.inserted += effect.inserted;
            sum.deleted += effect.deleted;
        }
        Ok(sums.into_values().rev().take(limit as usize).collect())
    }

    /// The marks on both sides of a place, as a version has them.
    pub async fn marks(
        &self,
        at: Version,
        key: MarkKey,
        deadline: Instant,
    ) -> Result<Marks, CallError> {
        let answer = self.ask(&ViewMarks { at, key }, deadline, &Tally::default()).await?;
        answer
            .found
            .first()
            .copied()
            .ok_or_else(|| CallError::elsewhere(Code::Internal, "the view returned no marks"))
    }

    /// The first entry that the log must retain if it is to `keep` entries for some time. None if
    /// no entry has a time. While no view can tell, that is the very first.
    pub async fn kept_from(&self, keep: Option<Duration>) -> Option<LogIndex> {
        let table = self.views.table();
        let keep = keep?;
        let Ok(at) = position::covered(table.iter()) else { return Some(LogIndex(0)) };
        match self
            .marks(at, MarkKey::AgeMs(keep.as_millis() as u64), self.env.now() + KEPT_FROM_WITHIN)
            .await
        {
            Ok(Marks { before, after }) => before.or(after).map(|mark| mark.index),
            Err(error) => {
                tracing::debug!("the age of the log's entries is unknown: {error}");
                Some(LogIndex(0))
            }
        }
    }
}

fn topic_of(span: &Span) -> Topic<'_> {
    Topic {
        asking: Asking::Scan,
        at: span.at,
        space: Some(Space::Subject),
        wanted: std::slice::from_ref(&span.range),
    }
}

impl Question for ViewDifference {
    type Call = ViewDifference;
    type Found = DifferenceChunk;

    fn topic(&self) -> Topic<'_> {
        topic_of(&self.span)
    }

    fn request(&self, range: Range) -> ViewDifference {
        ViewDifference { span: Span { range, ..self.span.clone() }, ..*self }
    }

    fn take(
        &self,
        _: &ViewDifference,
        chunk: DifferenceChunk,
    ) -> Result<Vec<DifferenceChunk>, CallError> {
        Ok(vec![chunk])
    }
}

impl Question for ViewEffects {
    type Call = ViewEffects;
    type Found = EntryEffect;

    fn topic(&self) -> Topic<'_> {
        topic_of(&self.span)
    }

    fn request(&self, range: Range) -> ViewEffects {
        ViewEffects { span: Span { range, ..self.span.clone() }, limit: self.limit }
    }

    fn take(&self, _: &ViewEffects, reply: Effects) -> Result<Vec<EntryEffect>, CallError> {
        Ok(reply.effects)
    }
}

impl Question for ViewMarks {
    type Call = ViewMarks;
    type Found = Marks;

    fn topic(&self) -> Topic<'_> {
        Topic { asking: Asking::Verdict, at: self.at, space: None, wanted: &[Range::ALL] }
    }

    fn request(&self, _: Range) -> ViewMarks {
        self.clone()
    }

    fn take(&self, _: &ViewMarks, marks: Marks) -> Result<Vec<Marks>, CallError> {
        Ok(vec![marks])
    }
}
