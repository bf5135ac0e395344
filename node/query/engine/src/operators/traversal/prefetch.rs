//! Fetches the adjacency lists of a traversal, and joins with them.

use crate::Result;
use crate::context::Cx;
use crate::context::automaton::{Automaton, Key, Lists};
use crate::context::traversed::{State, Traversed};
use crate::limits::lock;
use crate::plan::Triple;
use crate::rows::batch::Batch;
use crate::rows::ids::Id;
use crate::rows::slot::Slot;
use beam_wire::TermId;
use beam_wire::env::Size;
use beam_wire::graphs::Graphs;
use beam_wire::message::query::{AdjacencyLists, Traversal};

impl Traversed {
    /// Asks views in turn, until all lists are there or a limit is reached.
    pub async fn fetch(&self, cx: Cx<'_>, mut traversal: Traversal, graphs: Graphs) -> Result<()> {
        let views =
            cx.data.fragments().expect("a traversal is planned only where views run fragments");
        let mut automaton = Automaton::new(&traversal, &cx.ids)?;
        while lock(&self.0).begin_round(cx, &graphs, &mut automaton) {
            let node = |(state, node): &(u32, Id)| Ok((*state, cx.ids.term_id(*node)?));
            traversal.nodes = automaton.frontier.iter().map(node).collect::<Result<_>>()?;
            let replies = views.traverse(&traversal, &graphs).await?;
            lock(&self.0).add(cx, &graphs, &automaton, replies)?;
        }
        Ok(())
    }

    /// Whether it has the facts of a pattern for all rows.
    pub fn covers(&self, triple: &Triple, batch: &Batch) -> bool {
        lock(&self.0).lists(triple, batch).is_some()
    }

    /// Joins the rows with the fetched facts of a pattern. Returns none unless these cover the
    /// rows.
    pub fn join(&self, triple: &Triple, batch: &Batch) -> Option<Batch> {
        let state = lock(&self.0);
        let (other, lists) = state.lists(triple, batch)?;
        let rows: Vec<u32> = (0..)
            .zip(&lists)
            .flat_map(|(row, list)| std::iter::repeat_n(row, list.len()))
            .collect();
        Some(Slot::bind_all(batch.gather(&rows), [(other, lists.concat())]))
    }
}

/// A query that needs more lists and neighbours, or more round trips, is not small. It traverses no
/// further.
const SIZE_PER_NODE: usize = 2;

const ROUNDS_MAX: usize = 32;

/// The memory that must be free for another round trip.
const ROUND_BYTES: usize = 1 << 20;

impl State {
    /// Takes an automaton as far as the lists reach. Returns whether views are to be asked for
    /// more.
    fn begin_round(&mut self, cx: Cx<'_>, graphs: &Graphs, automaton: &mut Automaton) -> bool {
        automaton.advance(self.by_graph.entry(graphs.clone()).or_default());
        let has_many_nodes = cx.sizes().is_exceeded(Size::TraversalNodes, automaton.frontier.len());
        self.has_ended |= has_many_nodes
            || self.rounds >= ROUNDS_MAX
            || !cx.resources.shortcuts.can_spare(ROUND_BYTES);

        let goes_on = !automaton.frontier.is_empty() && !self.has_ended;
        self.rounds += usize::from(goes_on);
        goes_on
    }

    /// Adds what views have read for the frontier of an automaton.
    fn add(
        &mut self,
        cx: Cx<'_>,
        graphs: &Graphs,
        automaton: &Automaton,
        replies: Vec<AdjacencyLists>,
    ) -> Result<()> {
        let lists = self.by_graph.entry(graphs.clone()).or_default();
        for reply in replies {
            let mut ids =
                cx.ids.number(reply.ids.as_chunks().0.iter().copied().map(TermId))?.into_iter();
            for (position, length) in reply.lists {
                let key = ids.next().and_then(|node| automaton.key(position as usize, node));
                lists.insert(
                    key.expect("the reply was checked"),
                    ids.by_ref().take(length as usize),
                );
                cx.count_facts(length as usize);
            }
        }
        // A view leaves out what is too large for it.
        self.has_ended |=
            automaton.frontier.iter().any(|at| automaton.missing(*at, lists).next().is_some());
        let size: usize = self.by_graph.values().map(Lists::size).sum();
        self.has_ended |=
            cx.sizes().is_exceeded(Size::TraversalNodes, size.div_ceil(SIZE_PER_NODE));
        self.held.resize(self.by_graph.values().map(Lists::bytes).sum())
    }

    /// The list of each row, and the slot that has its neighbours.
    fn lists(&self, triple: &Triple, batch: &Batch) -> Option<(Slot, Vec<&[Id]>)> {
        let (graphs, predicate) = triple.property()?;
        let lists = self.by_graph.get(graphs)?;
        let bound = batch.vars();
        [0, 2].into_iter().filter(|end| triple.slots[*end].is_given(&bound)).find_map(|end| {
            let list = |node| lists.get(&Key { inverse: end == 2, node, predicate });
            let found: Vec<_> =
                triple.slots[end].column(batch).into_iter().map(list).collect::<Option<_>>()?;
            let rows: usize = found.iter().map(|list| list.len()).sum();
            (rows <= self.rows_max).then_some((triple.slots[2 - end], found))
        })
    }
}
