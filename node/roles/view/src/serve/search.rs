//! Answers searches in text indexes.

use super::queries::{Item, Slices};
use super::service::ViewService;
use crate::query::ViewData;
use async_fn_stream::try_fn_stream;
use beam_engine::ALL_ID_PREFIXES;
use beam_wire::env::{Control, Size};
use beam_wire::message::search::{SearchReply, ViewSearch};
use beam_wire::quic::Handle;
use beam_wire::{CallError, Space};

impl ViewService {
    pub(super) async fn search(self, mut call: Handle<ViewSearch>) -> Result<(), CallError> {
        let trace = call.trace.trace;
        let ViewSearch { at, range, search, query } = call.request.clone();
        self.guard.quarantine.check(query.fingerprint).await?;
        let running = self.guard.running.begin(trace, query, None, Control::default());
        Space::ALL.into_iter().try_for_each(|space| self.check_held(space, &range))?;
        self.wait_for(at, call.deadline).await?;
        let service = self.clone();
        let work = Box::pin(try_fn_stream(move |out| async move {
            let hits_max = service.env.sizes().get(Size::BatchRows);
            let data = ViewData::whole(service, at)?.only(
                &[Space::Object],
                Some(range),
                [ALL_ID_PREFIXES.start, ALL_ID_PREFIXES.end],
            );
            match data.search_index(&search).await? {
                SearchReply::Hits(hits) => {
                    for some in hits.chunks(hits_max) {
                        out.emit(SearchReply::Hits(some.to_vec())).await;
                    }
                }
                other => out.emit(other).await,
            }
            Ok(())
        }));
        self.send_all(&mut call, Slices::new(work, true, Some(running))).await
    }
}

impl Item for SearchReply {
    fn heartbeat() -> Self {
        SearchReply::Hits(Vec::new())
    }

    fn bytes(&self) -> usize {
        if let SearchReply::Hits(hits) = self { size_of_val(&**hits) } else { 0 }
    }
}
