//! Looks up the terms of facts, as api nodes do for queries: hedged, and cached.

use super::Wanted;
use crate::lookup::{TermCache, text_bytes};
use crate::{Fanout, Question, Tally, ranges_of};
use beam_remote::view::{Asking, Views};
use beam_wire::env::{Env, Size};
use beam_wire::message::view::{KEYS_MAX, TermsChunk, ViewTerms};
use beam_wire::term::Term;
use beam_wire::{CallError, Code, Fact, Point, Range, Space, TermId, Version};
use futures::future::try_join_all;
use std::collections::{BTreeSet, HashMap};
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

/// Predicates, classes, and what else is repeated.
const CACHE_BYTES: usize = 64 << 20;
/// The pause before all views are asked again.
const PAUSE: Duration = Duration::from_millis(250);

/// Looks up terms at one version.
pub struct Terms<V> {
    env: Env,
    at: Version,
    idle: Duration,
    fanout: Fanout<V>,
    cache: TermCache,
}

/// The terms of some facts.
pub struct Found {
    /// By id.
    pub terms: HashMap<TermId, Term>,
    /// The terms of four times as many facts could be looked up together.
    pub is_small: bool,
}

impl<V: Views> Terms<V> {
    pub fn new(env: &Env, views: V, wanted: Wanted) -> Terms<V> {
        let fanout = Fanout::new(env.clone(), views, true);
        Terms { env: env.clone(), at: wanted.at, idle: wanted.idle, fanout, cache: TermCache::new(CACHE_BYTES) }
    }

    /// All terms of these facts; none if they are too large. Those of one fact never are.
    pub async fn of(&self, facts: &[Fact]) -> Result<Option<Found>, CallError> {
        let ids = facts.iter().flat_map(|fact| [fact.subject, fact.predicate, fact.object, fact.graph]);
        // In ascending order, views read adjacent terms together.
        let ids: BTreeSet<TermId> = ids.filter(|id| *id != TermId::DEFAULT_GRAPH).collect();
        let (known, unknown) = self.cache.find(ids.iter().copied().collect());
        let bytes = AtomicUsize::new(0);
        let usual_bytes = self.env.sizes().get(Size::ExportTermBytes);
        let bytes_max = if facts.len() > 1 { usual_bytes } else { usize::MAX };
        let questions: Vec<_> =
            unknown.chunks(KEYS_MAX).map(|ids| ById::new(self.at, ids, &bytes, bytes_max)).collect();
        let found = match try_join_all(questions.iter().map(|question| self.ask(question))).await {
            Ok(found) => found.into_iter().flatten().collect::<Vec<_>>(),
            Err(_) if bytes.load(Ordering::Relaxed) > bytes_max => {
                self.env.sizes().note_reached(Size::ExportTermBytes);
                return Ok(None);
            }
            Err(error) => return Err(error),
        };
        self.cache.keep(&found);
        let terms: HashMap<TermId, Term> = known.into_iter().chain(found).collect();
        if let Some(missing) = ids.iter().find(|id| !terms.contains_key(id)) {
            let message =
                format!("no view has the term {missing} of a fact: compare the views with `beam verify --scan`");
            return Err(CallError::never(Code::Internal, message));
        }
        Ok(Some(Found { terms, is_small: bytes.into_inner() < usual_bytes / 4 }))
    }

    /// Asks again while no view can answer, until time is up.
    async fn ask(&self, question: &ById<'_>) -> Result<Vec<(TermId, Term)>, CallError> {
        let give_up = self.env.now() + self.idle;
        loop {
            match self.fanout.ask(question, give_up, &Tally::default()).await {
                Ok(answer) => return Ok(answer.found),
                Err(error) if error.is_retryable() && self.env.now() + PAUSE < give_up => self.env.sleep(PAUSE).await,
                Err(error) => return Err(error),
            }
        }
    }
}

/// Asks for terms by their ids.
struct ById<'a> {
    at: Version,
    wanted: Vec<Range>,
    /// Ascending by points, and those of one view by ids.
    ids: Vec<(Point, TermId)>,
    /// The size of all terms that were received together.
    bytes: &'a AtomicUsize,
    bytes_max: usize,
}

impl<'a> ById<'a> {
    fn new(at: Version, ids: &[TermId], bytes: &'a AtomicUsize, bytes_max: usize) -> ById<'a> {
        let mut ids: Vec<(Point, TermId)> = ids.iter().map(|id| (id.point(), *id)).collect();
        ids.sort_unstable();
        ById { at, wanted: ranges_of(ids.iter().map(|(point, _)| *point)), ids, bytes, bytes_max }
    }
}

impl Question for ById<'_> {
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
        let first = self.ids.partition_point(|(point, _)| *point < range.first);
        let end = self.ids.partition_point(|(point, _)| *point <= range.last);
        ViewTerms { at: self.at, ids: self.ids[first..end].iter().map(|(_, id)| *id).collect() }
    }

    fn take(&self, request: &ViewTerms, reply: TermsChunk) -> Result<Vec<(TermId, Term)>, CallError> {
        let mut found = Vec::with_capacity(reply.terms.len());
        for (number, term) in reply.terms {
            // An id is the hash of its term.
            let id = request.ids.get(number as usize).filter(|id| TermId::of(&term) == **id);
            let wrong = || CallError::elsewhere(Code::Internal, "the view sent a term that was not asked for");
            found.push((*id.ok_or_else(wrong)?, term));
        }
        let bytes = found.iter().map(|(_, term)| size_of::<Term>() + text_bytes(term)).sum();
        if self.bytes.fetch_add(bytes, Ordering::Relaxed) + bytes > self.bytes_max {
            return Err(CallError::never(Code::QueryTooLarge, "the terms are too large to be looked up together"));
        }
        Ok(found)
    }

    /// Every id comes from a fact, whose terms were written with it.
    fn expects(&self, request: &ViewTerms) -> usize {
        request.ids.len()
    }
}
