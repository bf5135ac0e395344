//! Sends the requests of one attempt, and turns the replies into events.

use super::cover::Part;
use super::hedge::Hedge;
use super::part::{Asked, Event, Events, Failed};
use super::untyped::{Request, Results};
use async_fn_stream::fn_stream;
use beam_remote::view::{Asking, Views};
use beam_wire::{CallError, Code, Name, Range};
use futures::future::{BoxFuture, try_join_all};
use futures::stream::{self, BoxStream, StreamExt, TryStreamExt};
use std::collections::BTreeSet;

impl Asked<'_> {
    /// Sends the requests of one attempt.
    pub(super) fn send<'b>(
        &'b self,
        attempt: usize,
        parts: Vec<Part>,
        wanted: &'b [Range],
        hedge: &Hedge,
        is_hedge: bool,
    ) -> Events<'b> {
        if let [part] = &parts[..] {
            self.tally.add(1, is_hedge);
            self.fanout.total.add(1, is_hedge);
            // A text is probed with once it has been answered.
            if !is_hedge && self.q.exposure().is_none() {
                self.probe(part);
            }
            let is_first = attempt == 0 && hedge.is_whole();
            return self
                .exposed_request(part.clone(), is_hedge, is_first)
                .map(move |event| (attempt, event))
                .boxed();
        }
        // No single view serves the whole part. Several are asked, and each of their parts has a
        // hedge of its own, which counts its requests.
        for tally in [self.tally, &*self.fanout.total] {
            tally.add_hedges(if is_hedge { parts.len() } else { 0 });
        }
        let avoid: BTreeSet<Name> = hedge.excluded();
        stream::once(async move {
            let wanted_of: Vec<Vec<Range>> = parts.iter().map(|p| p.of_wanted(wanted)).collect();
            let asked = parts.into_iter().zip(&wanted_of).map(|(p, wanted)| {
                let asked: BoxFuture<'_, _> = Box::pin(self.part(wanted, Some(p), &avoid, false));
                asked
            });
            try_join_all(asked).await
        })
        .flat_map(move |answers| {
            let events = match answers {
                Ok(answers) => vec![Event::Chunk(Results::concat(answers)), Event::End],
                Err(failed) => vec![Event::Failed(failed)],
            };
            stream::iter(events.into_iter().map(move |event| (attempt, event)))
        })
        .boxed()
    }

    /// One request to one view, which waits for a place if it carries the text of a query.
    fn exposed_request(&self, part: Part, is_hedge: bool, is_first: bool) -> BoxStream<'_, Event> {
        let Some(exposure) = self.q.exposure() else { return self.request(part, is_hedge) };
        Box::pin(fn_stream(move |out| async move {
            let pass = match exposure.enter(&part.view, || is_first && self.q.is_harmless()).await {
                Ok(pass) => pass,
                Err(error) => {
                    return out.emit(Event::Failed(Failed::new(Some(part.view), error))).await;
                }
            };
            let mut events = self.request(part, is_hedge);
            while let Some(event) = events.next().await {
                if let Event::Failed(failed) = &event {
                    pass.failed(&failed.error);
                    return out.emit(event).await;
                }
                out.emit(event).await;
            }
        }))
    }

    /// One request to one view.
    fn request(&self, part: Part, is_hedge: bool) -> BoxStream<'_, Event> {
        let Some(view) = self.fanout.views.find(&part.view) else {
            let error = CallError::elsewhere(
                Code::Unavailable,
                format!("{} is no longer connected", part.view),
            );
            return stream::iter([Event::Failed(Failed::new(Some(part.view), error))]).boxed();
        };
        let Request { encoded, expected, take } = self.q.request(part.range, &part.all_ranges);
        let deadline = self.fanout.started + self.deadline;
        let asking = if part.behind > 0 { Asking::Behind } else { self.topic.asking };
        let kind = encoded.kind;
        let replies = self.fanout.views.call_encoded(&view, asking, encoded, deadline);
        let mut found = 0;
        self.tally.add_traffic(&view, || (1, is_hedge.into(), 0));
        replies
            .inspect_ok(move |reply| self.tally.add_traffic(&view, || (0, 0, reply.len() as u64)))
            .map(Some)
            .chain(stream::iter([None]))
            .map(move |reply| {
                let view = Some(part.view.clone());
                match reply.map(|reply| reply.and_then(|reply| take(&part.view, &reply))) {
                    Some(Ok(chunk)) => {
                        found += chunk.len();
                        Event::Chunk(chunk)
                    }
                    Some(Err(error)) => {
                        Event::Failed(Failed::new(view, self.panics().count(error)))
                    }
                    None if found < expected => {
                        let message = format!("the view found {found} of {expected}");
                        let error = CallError::elsewhere(Code::Internal, message);
                        Event::Failed(Failed { view, error, incomplete: true })
                    }
                    None => {
                        self.fanout.note_answer(kind, self.topic.at);
                        Event::End
                    }
                }
            })
            // Nothing follows a failure: the end of the stream after it is no answer.
            .scan(false, |failed, event| {
                let before = std::mem::replace(failed, matches!(event, Event::Failed(_)));
                std::future::ready((!before).then_some(event))
            })
            .boxed()
    }
}
