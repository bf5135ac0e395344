//! Looks up terms by their ids.

use super::{in_range, text_bytes};
use crate::{Question, Topic, ranges_of};
use beam_remote::view::Asking;
use beam_wire::message::request::TermsRequest;
use beam_wire::message::view::{KEYS_MAX, TermsChunk};
use beam_wire::{CallError, Code, Point, Range, Space, Term, TermId, Version};
use std::sync::atomic::{AtomicUsize, Ordering};

/// Asks for terms by their ids.
pub(crate) struct TermsById<'a> {
    at: Version,
    wanted: Vec<Range>,
    /// Ascending by points.
    ids: Vec<(Point, TermId)>,
    limit: Option<&'a BytesLimit>,
}

/// A limit on the size of the terms that some questions receive together. Beyond it, they fail.
pub(crate) struct BytesLimit {
    pub received: AtomicUsize,
    pub max: usize,
}

impl<'a> TermsById<'a> {
    /// As few questions as these ids fit into.
    pub(crate) fn split(
        ids: &[TermId],
        at: Version,
        limit: Option<&'a BytesLimit>,
    ) -> Vec<TermsById<'a>> {
        let mut ids: Vec<(Point, TermId)> = ids.iter().map(|id| (id.point(), *id)).collect();
        ids.sort_unstable();
        ids.dedup();
        let chunks = ids.chunks(KEYS_MAX);
        chunks
            .map(|ids| TermsById {
                at,
                wanted: ranges_of(ids.iter().map(|i| i.0)),
                ids: ids.to_vec(),
                limit,
            })
            .collect()
    }
}

impl Question for TermsById<'_> {
    type Call = TermsRequest;
    type Found = (TermId, Term);

    fn topic(&self) -> Topic<'_> {
        Topic { asking: Asking::Terms, at: self.at, space: Some(Space::Term), wanted: &self.wanted }
    }

    fn request(&self, range: Range) -> TermsRequest {
        let ids =
            in_range(&self.ids, range, |(point, _)| *point).iter().map(|(_, id)| *id).collect();
        TermsRequest { at: self.at, ids, options: Default::default() }
    }

    fn take(
        &self,
        request: &TermsRequest,
        reply: TermsChunk,
    ) -> Result<Vec<(TermId, Term)>, CallError> {
        let terms =
            reply.terms.into_iter().map(|(number, term)| match request.ids.get(number as usize) {
                // An id is the hash of its term. A wrong term would be cached for all queries.
                Some(id) if TermId::of(&term) == *id => Ok((*id, term)),
                Some(id) => Err(CallError::elsewhere(
                    Code::Internal,
                    format!("the term that the view sent for {id} has another id"),
                )),
                None => Err(CallError::elsewhere(
                    Code::Internal,
                    format!("the view sent term {number}, which was not asked for"),
                )),
            });
        let terms: Vec<(TermId, Term)> = terms.collect::<Result<_, _>>()?;
        if let Some(BytesLimit { received, max }) = self.limit {
            let bytes = terms.iter().map(|(_, term)| size_of::<Term>() + text_bytes(term)).sum();
            if received.fetch_add(bytes, Ordering::Relaxed) + bytes > *max {
                return Err(CallError::never(
                    Code::QueryTooLarge,
                    "the terms are too large to be looked up together",
                ));
            }
        }
        Ok(terms)
    }

    /// Ids come from facts, whose terms were written with them, so a view that lacks one may be
    /// damaged.
    fn expects(&self, request: &TermsRequest) -> usize {
        request.ids.len()
    }
}
