//! Looks up terms by their ids.

use super::in_range;
use crate::{Question, ranges_of};
use beam_remote::view::Asking;
use beam_wire::message::view::{KEYS_MAX, TermsChunk, ViewTerms};
use beam_wire::{CallError, Code, Point, Range, Space, Term, TermId, Version};

/// Asks for terms by their ids.
pub(super) struct TermsById {
    at: Version,
    wanted: Vec<Range>,
    /// Ascending by points.
    ids: Vec<(Point, TermId)>,
}

impl TermsById {
    pub(super) fn split(ids: Vec<TermId>, at: Version) -> Vec<TermsById> {
        let mut ids: Vec<(Point, TermId)> = ids.into_iter().map(|id| (id.point(), id)).collect();
        ids.sort_unstable();
        ids.dedup();
        let chunks = ids.chunks(KEYS_MAX);
        chunks.map(|ids| TermsById { at, wanted: ranges_of(ids.iter().map(|i| i.0)), ids: ids.to_vec() }).collect()
    }
}

impl Question for TermsById {
    type Call = ViewTerms;
    type Found = (TermId, Term);

    fn asking(&self) -> Asking {
        Asking::Terms
    }

    fn at(&self) -> Version {
        self.at
    }

    fn space(&self) -> Option<Space> {
        Some(Space::Term)
    }

    fn wanted(&self) -> &[Range] {
        &self.wanted
    }

    fn request(&self, range: Range) -> ViewTerms {
        let ids = in_range(&self.ids, range, |(point, _)| *point).iter().map(|(_, id)| *id).collect();
        ViewTerms { at: self.at, ids }
    }

    fn take(&self, request: &ViewTerms, reply: TermsChunk) -> Result<Vec<(TermId, Term)>, CallError> {
        let terms = reply.terms.into_iter().map(|(number, term)| match request.ids.get(number as usize) {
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
        terms.collect()
    }

    /// Ids come from facts, whose terms were written with them, so a view that lacks one may be damaged.
    fn expects(&self, request: &ViewTerms) -> usize {
        request.ids.len()
    }
}
