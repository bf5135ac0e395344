//! Answers searches in spatial indexes.

use super::inline;
use super::queries::{Item, Slices};
use super::service::ViewService;
use crate::query::{Naming, ViewData};
use crate::refusal::Refusal;
use async_fn_stream::try_fn_stream;
use beam_engine::{ALL_ID_PREFIXES, Proposed, WindowObjects};
use beam_wire::env::Size;
use beam_wire::message::spatial::{
    BOXES_MAX, ViewSearchWindows, WINDOWS_MAX, Window, WindowReply, WindowResult, WindowSearch,
};
use beam_wire::quic::Handle;
use beam_wire::{CallError, Space, TermId};

/// A search returns at most so many objects, whatever its limit is. They take 34 MiB until they are
/// sent.
const OBJECTS_MAX: u64 = 2 << 20;
/// A reply has so many objects for each of [`Size::ReplyFacts`].
const OBJECTS_PER_FACT: usize = 4;

impl ViewService {
    pub(super) async fn search_windows(
        self,
        mut call: Handle<ViewSearchWindows>,
    ) -> Result<(), CallError> {
        let ViewSearchWindows { at, range, search: WindowSearch { predicate, windows, wanted } } =
            call.request.clone();
        check_size(&windows)?;
        [Space::Object, Space::Term]
            .into_iter()
            .try_for_each(|space| self.check_held(space, &range))?;
        self.wait_for(at, call.deadline).await?;

        let is_small = windows.len() <= inline::KEYS_MAX;
        let service = self.clone();
        let work = Box::pin(try_fn_stream(move |out| async move {
            let reply_objects = OBJECTS_PER_FACT * service.env.sizes().get(Size::ReplyFacts);
            let all_ids = [ALL_ID_PREFIXES.start, ALL_ID_PREFIXES.end];
            let data = ViewData::whole(service, at)?.only(&[Space::Object], Some(range), all_ids);
            let WindowResult::Objects { limit } = wanted else {
                let counts = data.count_windows(predicate, &windows).await?;
                out.emit(counts.map_or(WindowReply::Unready, WindowReply::Counts)).await;
                return Ok(());
            };

            let replies = match data
                .search_windows(predicate, &windows, limit.min(OBJECTS_MAX) as usize, Naming::Terms)
                .await?
            {
                Proposed::Objects(all) => replies_of(all, reply_objects),
                Proposed::TooMany => vec![WindowReply::TooMany],
                Proposed::Unready => vec![WindowReply::Unready],
            };
            for reply in replies {
                out.emit(reply).await;
            }
            Ok(())
        }));
        self.send_all(&mut call, Slices::new(work, is_small, None)).await
    }
}

fn check_size(windows: &[Window]) -> Result<(), Refusal> {
    let boxes = windows.iter().map(|window| window.boxes.len()).max().unwrap_or(0);
    let counts = [("windows", windows.len(), WINDOWS_MAX), ("boxes in a window", boxes, BOXES_MAX)];
    match counts.into_iter().find(|(_, count, max)| count > max) {
        Some((of, count, max)) => {
            Err(Refusal::TooMany { of, count: count as u64, max: max as u64 })
        }
        None => Ok(()),
    }
}

/// Divides the objects of all windows into replies with at most so many objects each.
fn replies_of(all: Vec<WindowObjects>, objects_max: usize) -> Vec<WindowReply> {
    let mut replies = Vec::new();
    let mut reply = Vec::new();
    let mut room = objects_max;
    for (window, objects) in (0..).zip(all) {
        for some in objects.others.chunks(objects_max) {
            if some.len() > room {
                replies.push(WindowReply::Objects(std::mem::take(&mut reply)));
                room = objects_max;
            }
            room -= some.len();
            reply.push((window, some.to_vec()));
        }
    }
    replies.push(WindowReply::Objects(reply));
    replies
}

impl Item for WindowReply {
    fn heartbeat() -> Self {
        WindowReply::Objects(Vec::new())
    }

    fn bytes(&self) -> usize {
        let WindowReply::Objects(windows) = self else { return 0 };
        windows.iter().map(|(_, objects)| objects.len() * size_of::<TermId>()).sum()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn searches_and_replies_have_bounded_sizes() {
        let window = |boxes| Window { system: 0, boxes: vec![[0; 4]; boxes], has_boxless: false };
        assert!(check_size(&vec![window(BOXES_MAX); WINDOWS_MAX]).is_ok());
        assert!(check_size(&vec![window(1); WINDOWS_MAX + 1]).is_err());
        assert!(check_size(&[window(1), window(BOXES_MAX + 1)]).is_err());

        let terms = |count| vec![TermId::DEFAULT_GRAPH; count];
        let all = [1, 0, 2, 5, 1]
            .map(|count| WindowObjects { numbered: Vec::new(), others: terms(count) });
        let expected = [
            vec![(0, terms(1)), (2, terms(2))],
            vec![(3, terms(3))],
            vec![(3, terms(2)), (4, terms(1))],
        ];
        assert_eq!(replies_of(all.into(), 3), expected.map(WindowReply::Objects));
    }
}
