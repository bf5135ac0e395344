//! Follows facts from node to node, for queries that touch few of them.

use super::inline;
use super::queries::{Item, Slices};
use super::service::ViewService;
use crate::query::ViewData;
use crate::refusal::Refusal;
use beam_engine::Limits;
use beam_engine::{TRANSITIONS_MAX, execute_traversal};
use beam_wire::env::Size;
use beam_wire::graphs::Graphs;
use beam_wire::message::query::AdjacencyLists;
use beam_wire::message::request::TraverseRequest;
use beam_wire::quic::Handle;
use beam_wire::{CallError, Space, TermId};
use futures::stream::{self, StreamExt};

const SPACES: [Space; 2] = [Space::Subject, Space::Object];

impl ViewService {
    pub(super) async fn traverse(self, mut call: Handle<TraverseRequest>) -> Result<(), CallError> {
        let TraverseRequest { at, range, traversal, options } = call.request.clone();
        let graphs =
            options.graphs.map_or_else(|| Graphs::Only(vec![traversal.graph]), Graphs::from_ids);
        let counts = [
            ("nodes", traversal.nodes.len(), self.env.sizes().get(Size::TraversalNodes)),
            ("transitions", traversal.transitions.len(), TRANSITIONS_MAX),
        ];
        if let Some((of, count, max)) = counts.into_iter().find(|(_, count, max)| count > max) {
            return Err(Refusal::TooMany { of, count: count as u64, max: max as u64 }.into());
        }
        SPACES.into_iter().try_for_each(|space| self.check_held(space, &range))?;
        self.wait_for(at, call.deadline).await?;
        let (service, is_small) = (self.clone(), traversal.nodes.len() <= inline::KEYS_MAX);
        let work = stream::once(async move {
            let data = ViewData::whole(service.clone(), at)?;
            let holds = |node: &TermId| {
                let point = node.point();
                SPACES.into_iter().all(|space| service.held.contains(space, point))
                    && !data.frequent().has_object(node)
            };

            execute_traversal(
                &traversal,
                &graphs,
                &data,
                holds,
                service.options(Limits::default(), None),
            )
            .await
        });
        self.send_all(&mut call, Slices::new(work.boxed(), is_small, None)).await
    }
}

impl Item for AdjacencyLists {
    fn heartbeat() -> Self {
        AdjacencyLists::default()
    }

    /// Nothing follows it, so it need not end a slice.
    fn bytes(&self) -> usize {
        0
    }
}
