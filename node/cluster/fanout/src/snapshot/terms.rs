//! Looks up the terms of facts, as api nodes do for queries: hedged, and cached.

use super::Wanted;
use crate::lookup::TermCache;
use crate::lookup::terms::{BytesLimit, TermsById};
use crate::{Fanout, Tally};
use beam_wire::env::{Env, Size};
use beam_wire::message::view::KEYS_MAX;
use beam_wire::{CallError, Code, Fact, Term, TermId, Version};
use foldhash::{HashMap, HashSet};
use futures::future::try_join_all;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

/// The pause before all views are asked again.
const PAUSE: Duration = Duration::from_millis(250);

/// Looks up terms at one version.
pub struct Terms<'a> {
    env: Env,
    at: Version,
    idle: Duration,
    fanout: &'a Fanout,
    cache: &'a TermCache,
}

/// The terms of some facts.
pub struct Found {
    /// By id.
    pub terms: HashMap<TermId, Term>,
    /// The terms of four times as many facts could be looked up together.
    pub is_small: bool,
}

impl<'a> Terms<'a> {
    pub fn new(env: &Env, fanout: &'a Fanout, cache: &'a TermCache, wanted: Wanted) -> Terms<'a> {
        Terms { env: env.clone(), at: wanted.at, idle: wanted.idle, fanout, cache }
    }

    /// All terms of these facts; none if they are too large. Those of one fact never are.
    pub async fn of(&self, facts: &[Fact]) -> Result<Option<Found>, CallError> {
        let ids =
            facts.iter().flat_map(|fact| [fact.subject, fact.predicate, fact.object, fact.graph]);
        let mut seen = HashSet::with_capacity_and_hasher(facts.len(), Default::default());
        let ids: Vec<TermId> =
            ids.filter(|id| *id != TermId::DEFAULT_GRAPH && seen.insert(*id)).collect();
        let (known, mut unknown) = self.cache.find(ids);
        // In ascending order, views read adjacent terms together.
        unknown.sort_unstable();
        let usual_bytes = self.env.sizes().get(Size::ExportTermBytes);
        let max = if facts.len() > 1 { usual_bytes } else { usize::MAX };
        let limit = BytesLimit { received: AtomicUsize::new(0), max };
        let questions: Vec<_> = unknown
            .chunks(KEYS_MAX)
            .flat_map(|ids| TermsById::split(ids, self.at, Some(&limit)))
            .collect();
        let found = match try_join_all(questions.iter().map(|question| self.ask(question))).await {
            Ok(found) => found.into_iter().flatten().collect::<Vec<_>>(),
            Err(_) if limit.received.load(Ordering::Relaxed) > limit.max => {
                self.env.sizes().note_reached(Size::ExportTermBytes);
                return Ok(None);
            }
            Err(error) => return Err(error),
        };
        self.cache.keep(&found);
        let terms: HashMap<TermId, Term> = known.into_iter().chain(found).collect();
        if let Some(missing) = unknown.iter().find(|id| !terms.contains_key(id)) {
            let message = format!(
                "no view has the term {missing} of a fact: compare the views with `beam verify \
                 --scan`"
            );
            return Err(CallError::never(Code::Internal, message));
        }
        Ok(Some(Found { terms, is_small: limit.received.into_inner() < usual_bytes / 4 }))
    }

    /// Asks again while no view can answer, until time is up.
    async fn ask(&self, question: &TermsById<'_>) -> Result<Vec<(TermId, Term)>, CallError> {
        let give_up = self.env.now() + self.idle;
        loop {
            match self.fanout.ask(question, give_up, &Tally::default()).await {
                Ok(answer) => return Ok(answer.found),
                Err(error) if error.is_retryable() && self.env.now() + PAUSE < give_up => {
                    self.env.sleep(PAUSE).await
                }
                Err(error) => return Err(error),
            }
        }
    }
}
