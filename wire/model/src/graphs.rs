//! Sets of graphs, as queries read them and as searches name them to a store.

use crate::fact::GraphPattern;
use crate::settings::RESERVED;
use crate::term::TermId;

/// Some graphs.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Graphs {
    /// These, each once and in ascending order. One may be the default graph.
    Only(Vec<TermId>),
    /// All named graphs of data, and perhaps the three others.
    All {
        /// The default graph is among them.
        default: bool,
        /// The graph of the settings is among them.
        settings: bool,
        /// The graph of the shapes is among them.
        shapes: bool,
    },
}

impl Graphs {
    /// The graphs of a list, in which the id of `urn:x-arq:UnionGraph` stands for all named graphs
    /// of data.
    pub fn from_ids(mut ids: Vec<TermId>) -> Graphs {
        if ids.contains(&RESERVED.union) {
            let [default, settings, shapes] =
                [TermId::DEFAULT_GRAPH, RESERVED.settings, RESERVED.shapes]
                    .map(|graph| ids.contains(&graph));
            return Graphs::All { default, settings, shapes };
        }
        ids.sort_unstable();
        ids.dedup();
        Graphs::Only(ids)
    }

    /// The list that [`Graphs::from_ids`] reads.
    pub fn ids(&self) -> Vec<TermId> {
        let Graphs::Only(ids) = self else {
            let others = [TermId::DEFAULT_GRAPH, RESERVED.settings, RESERVED.shapes]
                .into_iter()
                .filter(|graph| self.contains(graph));
            return others.chain([RESERVED.union]).collect();
        };
        ids.clone()
    }

    /// Whether a graph is one of them.
    pub fn contains(&self, graph: &TermId) -> bool {
        match self {
            Graphs::Only(graphs) => graphs.binary_search(graph).is_ok(),
            Graphs::All { default, .. } if *graph == TermId::DEFAULT_GRAPH => *default,
            Graphs::All { shapes, .. } if *graph == RESERVED.shapes => *shapes,
            Graphs::All { settings, .. } => *settings || *graph != RESERVED.settings,
        }
    }

    /// Whether they may be more than one.
    pub fn are_several(&self) -> bool {
        self.listed().is_none_or(|graphs| graphs.len() > 1)
    }

    /// Returns the listed graphs, or none for all graphs.
    pub fn listed(&self) -> Option<&[TermId]> {
        if let Graphs::Only(graphs) = self { Some(graphs) } else { None }
    }

    /// Patterns that match all of them, and perhaps the settings and the shapes, too.
    pub fn patterns(&self) -> Vec<GraphPattern> {
        match self {
            Graphs::Only(graphs) => graphs.iter().copied().map(only).collect(),
            Graphs::All { default: true, .. } => vec![GraphPattern::Any],
            Graphs::All { default: false, .. } => vec![GraphPattern::AnyNamed],
        }
    }
}

/// The pattern that matches one graph, which may be the default graph.
pub fn only(graph: TermId) -> GraphPattern {
    if graph == TermId::DEFAULT_GRAPH { GraphPattern::Default } else { GraphPattern::Named(graph) }
}
