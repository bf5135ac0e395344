//! Finds the members of a class for a rule, such as the nodes to which `owl:hasValue` gives a
//! certain value.

use super::{FACT_BYTES, Reasoner, StatedFacts, Subscriber, Subscription};
use crate::Result;
use crate::schema::rules::Symbol;
use futures::TryStreamExt;

/// Where one member is enough, so many candidates are tried first, and each further attempt tries
/// so many times more.
const ATTEMPT_GROWTH: usize = 16;

pub(super) struct MemberSearch {
    class: Symbol,
    subscriber: Subscriber,
    /// The candidates of the next attempt, if one member is enough.
    candidates_max: usize,
}

impl MemberSearch {
    pub fn new(class: Symbol, subscriber: Subscriber) -> MemberSearch {
        MemberSearch { class, subscriber, candidates_max: ATTEMPT_GROWTH }
    }
}

impl Reasoner {
    /// Advances a search whose result is still needed. Returns false if there is none.
    pub(super) async fn search_members(&mut self, stated: StatedFacts<'_>) -> Result<bool> {
        let is_needed = |MemberSearch { subscriber, .. }: &MemberSearch| {
            !self.rests(subscriber.node) && !self.is_settled(subscriber.node, subscriber.head)
        };
        let Some(position) = self.searches.iter().rposition(is_needed) else { return Ok(false) };
        let search @ MemberSearch { class, subscriber, .. } = self.searches.swap_remove(position);

        let is_one_enough = self.schema.rules.is_class(subscriber.head);
        let mut left = if is_one_enough { search.candidates_max } else { usize::MAX };
        let graph = stated.in_graph(self.resource(subscriber.node).graph)?;
        let mut candidates = stated.candidates(self.schema.rules.seeds(class, None), graph);
        while let Some(batch) = candidates.try_next().await? {
            for resource in stated.resources(&batch, stated.node_var())?.into_iter().take(left) {
                let node = self.node(resource);
                self.subscribe(Subscription { node, goal: class, subscriber });
                self.bytes += FACT_BYTES;
                left -= 1;
            }
            self.account(stated.cx, batch.len).await?;
            if left == 0 {
                self.searches.push(MemberSearch {
                    candidates_max: search.candidates_max * ATTEMPT_GROWTH,
                    ..search
                });
                break;
            }
        }
        Ok(true)
    }
}
