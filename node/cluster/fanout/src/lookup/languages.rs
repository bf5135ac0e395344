//! Looks up the languages of texts, without the texts. They share the cache of terms, under ids
//! that no term has.

use super::Lookups;
use super::terms::TermsById;
use crate::{Question, Topic};
use beam_wire::message::request::{TermsOptions, TermsRequest};
use beam_wire::message::view::TermsChunk;
use beam_wire::{CallError, Code, Range, Term, TermId, codec};
use futures::future::try_join_all;

/// No type byte has this bit.
const LANGUAGE_BIT: u8 = 0x80;

impl Lookups<'_> {
    /// See [`Fragments::languages`](beam_engine::Fragments::languages).
    pub(super) async fn ask_for_languages(
        &self,
        ids: Vec<TermId>,
    ) -> Result<Vec<Option<TermId>>, CallError> {
        let mut languages = vec![None; ids.len()];
        self.terms.encoded(&Vec::from_iter(ids.iter().copied().map(cache_key)), |i, string| {
            languages[i] = codec::take::<(u8, String)>(string)
                .ok()
                .and_then(|((_, tag), _)| TermId::of_text(&tag));
        });
        let mut unknown = Vec::from_iter((0..ids.len()).filter(|i| languages[*i].is_none()));
        unknown.sort_unstable_by_key(|i| ids[*i]);
        let asked = Vec::from_iter(unknown.iter().map(|i| ids[*i]));
        let questions =
            Vec::from_iter(TermsById::split(&asked, self.at, None).into_iter().map(LanguagesById));
        let answers =
            try_join_all(questions.iter().map(|q| self.fanout.ask(q, self.deadline, &self.tally)))
                .await?;
        let mut cached = Vec::new();
        for (id, language) in answers.into_iter().flat_map(|answer| answer.found) {
            let position = unknown[asked.partition_point(|own| *own < id)];
            languages[position] = Some(TermId::of(&language)).filter(TermId::is_inline);
            cached.push((cache_key(id), language));
        }
        self.terms.keep(&cached);
        Ok(languages)
    }
}

fn cache_key(mut id: TermId) -> TermId {
    id.0[0] |= LANGUAGE_BIT;
    id
}

struct LanguagesById(TermsById<'static>);

impl Question for LanguagesById {
    type Call = TermsRequest;
    type Found = (TermId, Term);

    fn topic(&self) -> Topic<'_> {
        self.0.topic()
    }

    fn request(&self, range: Range) -> TermsRequest {
        TermsRequest { options: TermsOptions { languages_only: true }, ..self.0.request(range) }
    }

    fn take(
        &self,
        request: &TermsRequest,
        reply: TermsChunk,
    ) -> Result<Vec<Self::Found>, CallError> {
        let found = reply
            .terms
            .into_iter()
            .map(|(number, tag)| Some((*request.ids.get(number as usize)?, tag)));
        let unasked = || {
            CallError::elsewhere(Code::Internal, "the view sent a language that was not asked for")
        };
        found.collect::<Option<_>>().ok_or_else(unasked)
    }
}
