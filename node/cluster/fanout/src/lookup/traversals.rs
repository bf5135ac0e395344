//! Asks the views that hold some nodes to traverse from them.

use crate::{Question, Topic, ranges_of};
use beam_remote::view::{Asking, View};
use beam_wire::message::query::{AdjacencyLists, Traversal};
use beam_wire::message::request::{TraverseOptions, TraverseRequest};
use beam_wire::message::view::Served;
use beam_wire::{CallError, Code, Point, Range, Space, TermId, Version};

/// Whether a view holds its subjects as objects, too.
pub(super) fn traverses(view: &View) -> bool {
    let serves = &view.status.serves;
    let mut subjects = serves.iter().filter(|served| served.space == Space::Subject);
    subjects.all(|served| serves.contains(&Served { space: Space::Object, range: served.range }))
}

/// Asks for the adjacency lists of some nodes, and of those that are reached from them.
pub(super) struct Neighbours<'a> {
    at: Version,
    traversal: &'a Traversal,
    options: TraverseOptions,
    /// The point of each node.
    points: Vec<Point>,
    wanted: Vec<Range>,
}

impl Neighbours<'_> {
    pub(super) fn new(
        at: Version,
        traversal: &Traversal,
        options: TraverseOptions,
    ) -> Neighbours<'_> {
        let points: Vec<Point> = traversal.nodes.iter().map(|(_, node)| node.point()).collect();
        Neighbours { at, traversal, options, wanted: ranges_of(points.iter().copied()), points }
    }
}

impl Question for Neighbours<'_> {
    type Call = TraverseRequest;
    type Found = AdjacencyLists;

    fn topic(&self) -> Topic<'_> {
        Topic {
            asking: Asking::Keys,
            at: self.at,
            space: Some(Space::Subject),
            wanted: &self.wanted,
        }
    }

    fn accepts(&self, view: &View) -> bool {
        traverses(view)
    }

    fn request(&self, range: Range) -> TraverseRequest {
        let Traversal { graph, transitions, nodes } = self.traversal;
        let nodes = nodes.iter().zip(&self.points).filter(|(_, point)| range.contains(**point));
        let traversal = Traversal {
            graph: *graph,
            transitions: transitions.clone(),
            nodes: nodes.map(|(node, _)| *node).collect(),
        };
        TraverseRequest { at: self.at, range, traversal, options: self.options.clone() }
    }

    fn take(
        &self,
        _: &TraverseRequest,
        reply: AdjacencyLists,
    ) -> Result<Vec<AdjacencyLists>, CallError> {
        let has_predicate = |position: u32| {
            self.traversal
                .transitions
                .get(position as usize)
                .is_some_and(|by| by.predicate.is_some())
        };
        let ids: u64 = reply.lists.iter().map(|(_, neighbours)| 1 + u64::from(*neighbours)).sum();
        if reply.lists.iter().all(|(position, _)| has_predicate(*position))
            && reply.ids.len() as u64 == ids * size_of::<TermId>() as u64
        {
            Ok(vec![reply])
        } else {
            Err(CallError::elsewhere(
                Code::Internal,
                "the view sent lists that do not fit the traversal",
            ))
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use beam_remote::testing::view;
    use beam_wire::message::query::Transition;
    use beam_wire::{Epoch, LogIndex};

    #[test]
    fn only_views_with_the_same_subjects_and_objects_traverse() {
        let half = Range { last: Point(u64::MAX / 2), ..Range::ALL };
        let with =
            |objects| traverses(&view("v", &[(Space::Subject, half), (Space::Object, objects)], 1));
        assert_eq!([half, Range::ALL].map(with), [true, false]);
    }

    #[test]
    fn lists_that_do_not_fit_are_refused() {
        let stays =
            Transition { from: 0, to: None, predicate: None, inverse: false, required: None };
        let transitions = vec![Transition { predicate: Some(TermId([1; 17])), ..stays }, stays];
        let traversal = Traversal { graph: TermId::DEFAULT_GRAPH, transitions, nodes: Vec::new() };
        let question = Neighbours::new(
            Version { epoch: Epoch(1), index: LogIndex(1) },
            &traversal,
            Default::default(),
        );
        let fits = |(list, bytes): ((u32, u32), usize)| {
            let reply = AdjacencyLists { lists: vec![list], ids: vec![1; bytes].into() };
            question.take(&question.request(Range::ALL), reply).is_ok()
        };
        assert!([((0, 0), 17), ((0, 2), 51)].into_iter().all(fits));
        assert!(
            ![((0, 2), 34), ((0, 0), 18), ((1, 0), 17), ((2, 0), 17), ((0, u32::MAX), 0)]
                .into_iter()
                .any(fits)
        );
    }
}
