//! Reads the facts that one entry has changed, page by page.

use super::Wanted;
use crate::{Fanout, Question, Tally, Topic};
use async_fn_stream::try_fn_stream;
use beam_engine::FactPages;
use beam_remote::view::{Asking, Views};
use beam_wire::env::{Env, Size};
use beam_wire::message::view::{LookupChunk, ViewChanges};
use beam_wire::{CallError, Fact, Range, Space, TermId};

/// The facts that the entry at the wanted version has inserted, or deleted: those of each of some named graphs, or else all. None if
/// a view is too old to list them.
pub fn changed_facts<'a, V: Views>(
    env: &'a Env,
    fanout: &'a Fanout<V>,
    wanted: Wanted,
    inserted: bool,
    graphs: Option<Vec<TermId>>,
) -> Option<FactPages<'a>> {
    if !fanout.views().table().iter().all(|view| view.record.lists_changes()) {
        return None;
    }
    let (at, page_facts) = (wanted.at, fanout.sizes().get(Size::PageFacts));
    let graphs: Vec<Option<TermId>> = graphs.map_or(vec![None], |graphs| graphs.into_iter().map(Some).collect());
    Some(Box::pin(try_fn_stream(move |out| async move {
        for graph in graphs {
            let mut page =
                ViewChanges { at, range: Range::ALL, inserted, graph, from: None, limit: page_facts as u32 + 1 };
            loop {
                // Each partition sends its first facts, so the first of all are among them.
                let mut facts = fanout.ask(&page, env.now() + wanted.idle, &Tally::default()).await?.found;
                facts.sort_unstable();
                page.from = facts.get(page_facts).copied();
                facts.truncate(page_facts);
                out.emit(facts).await;
                if page.from.is_none() {
                    break;
                }
            }
        }
        Ok(())
    })))
}

impl Question for ViewChanges {
    type Call = ViewChanges;
    type Found = Fact;

    fn topic(&self) -> Topic<'_> {
        Topic {
            asking: Asking::Scan,
            at: self.at,
            space: Some(Space::Subject),
            wanted: std::slice::from_ref(&self.range),
        }
    }

    fn request(&self, range: Range) -> ViewChanges {
        ViewChanges { range, ..*self }
    }

    fn take(&self, _: &ViewChanges, chunk: LookupChunk) -> Result<Vec<Fact>, CallError> {
        Ok(chunk.facts.into_iter().map(|(_, fact)| fact).collect())
    }
}
