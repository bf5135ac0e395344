//! What has changed between two versions, and when.

use super::lookups::{Slices, check_keys};
use super::service::ViewService;
use crate::lookup::{DifferenceLookup, EffectLookup};
use crate::refusal::Refusal;
use beam_wire::message::view::{Effects, MarkKey, Span, ViewDifference, ViewEffects, ViewMarks};
use beam_wire::quic::Handle;
use beam_wire::{CallError, Space};
use tokio::time::Instant;

impl ViewService {
    pub(super) async fn difference(
        self,
        mut call: Handle<ViewDifference>,
    ) -> Result<(), CallError> {
        if call.request.limit == 0 {
            return Ok(());
        }
        let (request, store) = (call.request.clone(), self.store.clone());
        self.wait_for_span(&request.span, call.deadline).await?;
        if request.from.is_some() {
            self.shared.keep_readable(request.span.after, self.status.reply().applied);
        }
        let mut slices = Slices::of(
            false,
            move || DifferenceLookup::open(&store, request),
            DifferenceLookup::slice,
        );
        loop {
            let (chunk, is_last) = slices.next(&self).await?;
            if !chunk.changes.is_empty() || chunk.next.is_some() {
                call.reply(&chunk).await?;
            }
            if is_last {
                return Ok(());
            }
        }
    }

    pub(super) async fn effects(self, mut call: Handle<ViewEffects>) -> Result<(), CallError> {
        let (request, store) = (call.request.clone(), self.store.clone());
        check_keys(request.limit as usize)?;
        self.wait_for_span(&request.span, call.deadline).await?;
        let mut slices =
            Slices::of(false, move || EffectLookup::open(&store, request), EffectLookup::slice);
        let mut effects = loop {
            if let Some(effects) = slices.next(&self).await? {
                break effects;
            }
        };
        for effect in &mut effects {
            let marks = self.shared.timeline().around(MarkKey::Index(effect.index), effect.index);
            effect.marked = marks.before.map(|mark| mark.time);
        }
        call.reply(&Effects { effects }).await
    }

    pub(super) async fn marks(self, mut call: Handle<ViewMarks>) -> Result<(), CallError> {
        let ViewMarks { at, key } = call.request;
        self.wait_until_judged(at, call.deadline).await?;
        let marks = self.shared.timeline().around(key, at.index);
        call.reply(&marks).await
    }

    /// Refuses a span that this view cannot read, and waits until it is applied and has its times.
    async fn wait_for_span(&self, span: &Span, deadline: Option<Instant>) -> Result<(), Refusal> {
        if span.after > span.at.index {
            return Err(Refusal::NoEntries { after: span.after, until: span.at.index });
        }
        check_keys(span.subjects.as_ref().map_or(0, Vec::len))?;
        self.check_held(Space::Subject, &span.range)?;
        self.wait_for(span.at, deadline).await?;
        self.wait_until_judged(span.at, deadline).await
    }
}
