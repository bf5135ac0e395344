//! Look-ups of facts and terms, and counts.

use super::inline;
use super::service::{ViewService, not_held};
use crate::lookup::{At, Lookup, LookupError, Request, Slice, TermLookup};
use crate::refusal::Refusal;
use beam_wire::Term;
use beam_wire::fact::Pattern;
use beam_wire::message::request::TermsRequest;

use beam_wire::message::Call;
use beam_wire::message::query::ViewScan;
use beam_wire::message::view::{Counts, KEYS_MAX, LookupChunk, TermsChunk, ViewCount, ViewLookup};
use beam_wire::quic::Handle;
use beam_wire::{CallError, Range, Space};

impl ViewService {
    pub(super) async fn lookup(self, mut call: Handle<ViewLookup>) -> Result<(), CallError> {
        let ViewLookup { at, space, range, patterns } = call.request.clone();
        self.check(space, &range, patterns.len())?;
        self.wait_for(at, call.deadline).await?;
        self.send_facts(&mut call, self.slices_of(At::Exact(at), space, range, patterns, u64::MAX))
            .await
    }

    pub(super) async fn scan_page(self, mut call: Handle<ViewScan>) -> Result<(), CallError> {
        let ViewScan { at, space, range, pattern, from, limit } = call.request;
        self.check(space, &range, 1)?;
        self.wait_for(at, call.deadline).await?;
        if from.is_some() {
            self.shared.keep_readable(at.index, self.status.reply().applied);
        }
        let service = self.clone();
        let open = move || {
            let request = Request {
                at: At::Exact(at),
                space,
                range,
                patterns: &[pattern],
                limit: limit.into(),
            };
            Ok(Lookup::open(&service.store, &service.shared, &request)?.page_from(from))
        };
        self.send_facts(&mut call, Slices::of(false, open, Lookup::slice)).await
    }

    async fn send_facts<C: Call<Reply = LookupChunk>>(
        &self,
        call: &mut Handle<C>,
        mut slices: Slices<Slice>,
    ) -> Result<(), CallError> {
        loop {
            let slice = slices.next(self).await?;
            if !slice.facts.is_empty() {
                call.reply(&LookupChunk { facts: slice.facts }).await?;
            }
            if slice.done {
                return Ok(());
            }
        }
    }

    pub(super) async fn count(self, mut call: Handle<ViewCount>) -> Result<(), CallError> {
        let ViewCount { at, space, range, patterns, limit } = call.request.clone();
        self.check(space, &range, patterns.len())?;
        self.wait_for(at, call.deadline).await?;
        let mut counts = vec![0; patterns.len()];
        let mut slices = self.slices_of(At::AtLeast(at), space, range, patterns, limit);
        loop {
            let slice = slices.next(&self).await?;
            for (number, count) in slice.counts {
                counts[number as usize] += count;
            }
            for (number, _) in slice.facts {
                counts[number as usize] += 1;
            }
            if slice.done {
                return call.reply(&Counts { counts }).await;
            }
        }
    }

    /// Replies with a `part` of each term.
    pub(super) async fn terms(self, mut call: Handle<TermsRequest>) -> Result<(), CallError> {
        let TermsRequest { at, ids, options } = call.request.clone();
        let part = |term| if options.languages_only { language_of(term) } else { term };
        check_keys(ids.len())?;
        if let Some(id) = not_held(&self.held, &ids) {
            return Err(Refusal::TermNotHeld(*id).into());
        }
        self.wait_for(at, call.deadline).await?;
        let service = self.clone();
        let mut slices = Slices::of(
            ids.len() <= inline::KEYS_MAX,
            move || TermLookup::open(&service.store, at, ids),
            TermLookup::slice,
        );
        loop {
            let (terms, done) = slices.next(&self).await?;
            if !terms.is_empty() {
                let terms = terms.into_iter().map(|(number, term)| (number, part(term))).collect();
                call.reply(&TermsChunk { terms }).await?;
            }
            if done {
                return Ok(());
            }
        }
    }

    /// Refuses what this view cannot answer, before anything is read.
    fn check(&self, space: Space, range: &Range, keys: usize) -> Result<(), Refusal> {
        check_keys(keys)?;
        if space == Space::Term {
            return Err(Refusal::NoFactsInTermSpace);
        }
        self.check_held(space, range)
    }

    fn slices_of(
        &self,
        at: At,
        space: Space,
        range: Range,
        patterns: Vec<Pattern>,
        limit: u64,
    ) -> Slices<Slice> {
        let has_key = |pattern: &Pattern| pattern.subject.or(pattern.object).is_some();
        let (service, is_small) =
            (self.clone(), patterns.len() <= inline::KEYS_MAX && patterns.iter().all(has_key));
        let open = move || {
            let request = Request { at, space, range, patterns: &patterns, limit };
            match at {
                At::Exact(_) => Lookup::open(&service.store, &service.shared, &request),
                At::AtLeast(_) => Lookup::count(&service.store, &service.shared, &request),
            }
        };
        Slices::of(is_small, open, Lookup::slice)
    }
}

pub(super) fn check_keys(count: usize) -> Result<(), Refusal> {
    match count > KEYS_MAX {
        true => Err(Refusal::TooMany { of: "keys", count: count as u64, max: KEYS_MAX as u64 }),
        false => Ok(()),
    }
}

/// A look-up that reads each slice where it may block. It is also opened there, together with the
/// first slice: switching threads takes most of the time of a small look-up.
pub(super) struct Slices<S> {
    read: Option<Read<S>>,
    is_brief: bool,
}

type Read<S> = Box<dyn FnMut() -> Result<S, LookupError> + Send>;

impl<S: Send + 'static> Slices<S> {
    pub fn of<L: Send + 'static>(
        is_small: bool,
        open: impl FnOnce() -> Result<L, LookupError> + Send + 'static,
        slice: fn(&mut L) -> Result<S, LookupError>,
    ) -> Slices<S> {
        let (mut open, mut lookup) = (Some(open), None);
        let read = move || {
            if let Some(open) = open.take() {
                lookup = Some(open()?);
            }
            slice(lookup.as_mut().expect("an error ends the look-up"))
        };
        Slices { read: Some(Box::new(read)), is_brief: is_small }
    }

    pub async fn next(&mut self, service: &ViewService) -> Result<S, CallError> {
        let mut read = self.read.take().expect("it comes back unless the call was dropped");
        let (read, slice) = service
            .read_slice(std::mem::take(&mut self.is_brief), move |_| {
                let slice = read();
                (read, slice)
            })
            .await;
        self.read = Some(read);
        slice.map_err(|error| service.refuse(error))
    }
}

/// The part of a term that the option `languages_only` asks for.
fn language_of(term: Term) -> Term {
    Term::string(if let Term::LangLiteral { language, .. } = term {
        language
    } else {
        String::new()
    })
}
