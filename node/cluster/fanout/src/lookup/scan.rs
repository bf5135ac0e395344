//! Reads the facts of one pattern page by page. A page is named by its first fact, so any replica
//! can send it.

use super::{Lookups, take_referrals};
use crate::{Fanout, Question, Tally, Topic, ranges_of};
use async_fn_stream::try_fn_stream;
use beam_engine::FactPages;
use beam_remote::view::Asking;
use beam_segments::Order;
use beam_wire::env::Size;
use beam_wire::fact::Pattern;
use beam_wire::message::query::ViewScan;
use beam_wire::message::view::LookupChunk;
use beam_wire::{CallError, Code, Fact, Range, Space, Version};
use tokio::time::Instant;

pub fn scan<'a>(source: &'a Lookups<'_>, pattern: Pattern) -> FactPages<'a> {
    pages(source.fanout, source.at, pattern, &source.tally, || source.deadline)
}

/// `deadline` is asked before each page.
pub fn pages<'a>(
    fanout: &'a Fanout,
    at: Version,
    pattern: Pattern,
    tally: &'a Tally,
    deadline: impl Fn() -> Instant + Send + Sync + 'a,
) -> FactPages<'a> {
    Box::pin(try_fn_stream(move |out| async move {
        let space = if pattern.subject.is_none() && pattern.object.is_some() {
            Space::Object
        } else {
            Space::Subject
        };
        let range = pattern
            .subject
            .or(pattern.object)
            .map_or(Range::ALL, |key| ranges_of([key.point()])[0]);
        let sizes = fanout.sizes();
        let page_facts = sizes.get(Size::PageFacts);
        let mut page =
            ViewScan { at, space, range, pattern, from: None, limit: page_facts as u32 + 1 };
        let order = Order::of(&pattern, space);
        loop {
            // Each partition sends its first facts, so the first of all are among them.
            let mut facts = fanout.ask(&page, deadline(), tally).await?.found;
            for referred in take_referrals(&mut facts)
                .iter()
                .filter_map(|referral| page_of_frequent(&page, referral))
            {
                facts.extend(fanout.ask(&referred, deadline(), tally).await?.found);
            }
            facts.sort_by_key(|fact| order.arrange(fact));
            page.from = facts.get(page_facts).copied();
            facts.truncate(page_facts);
            out.emit(facts).await;
            if page.from.is_none() {
                return Ok(());
            }
            sizes.note_reached(Size::PageFacts);
        }
    }))
}

/// The page of the subject space that has the facts of a referral, which are in the same order
/// there. None if earlier pages have had them all.
fn page_of_frequent(page: &ViewScan, referral: &Fact) -> Option<ViewScan> {
    let is_passed = page.from.is_some_and(|from| from.predicate > referral.predicate);
    let pattern = page.pattern.referred(referral).filter(|_| !is_passed)?;
    let from = page.from.filter(|from| pattern.matches(from));
    Some(ViewScan { space: Space::Subject, range: Range::ALL, pattern, from, ..*page })
}

impl Question for ViewScan {
    type Call = ViewScan;
    type Found = Fact;

    fn topic(&self) -> Topic<'_> {
        Topic {
            asking: Asking::Scan,
            at: self.at,
            space: Some(self.space),
            wanted: std::slice::from_ref(&self.range),
        }
    }

    fn request(&self, range: Range) -> ViewScan {
        ViewScan { range, ..*self }
    }

    fn take(&self, _: &ViewScan, chunk: LookupChunk) -> Result<Vec<Fact>, CallError> {
        let is_asked =
            |fact: &Fact| self.pattern.matches(fact) || self.pattern.referred(fact).is_some();
        let facts: Option<_> =
            chunk.facts.into_iter().map(|(_, fact)| is_asked(&fact).then_some(fact)).collect();
        facts.ok_or_else(|| {
            CallError::elsewhere(
                Code::Internal,
                "the view sent a fact that does not match the pattern",
            )
        })
    }
}
