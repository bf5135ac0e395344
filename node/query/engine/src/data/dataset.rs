//! Which graphs a query reads: those of FROM or of its request, the union of all, and the reserved
//! names.
//!
//! | a pattern | reads |
//! | --- | --- |
//! | outside of GRAPH | the graphs of FROM; or else the default graph, with all named graphs if the union is on |
//! | in `GRAPH ?g` | each graph of FROM NAMED; or else each named graph but those of the settings and the shapes |
//! | in `GRAPH <urn:x-arq:UnionGraph>` | the same graphs, merged |
//! | in `GRAPH <urn:x-arq:DefaultGraph>` | the graphs of FROM; or else the stored default graph |
//!
//! All of these are limited to what the caller may read.

use crate::limits::Limits;
use crate::limits::rights::readable;
use beam_sparql::algebra::{self};
use beam_wire::graphs::{Graphs, only};
use beam_wire::message::query::Piece;
use beam_wire::settings::RESERVED;
use beam_wire::{Term, TermId};
use oxrdf::NamedNode;

/// The graphs of one query.
#[derive(Clone)]
pub struct Dataset {
    pub default: Graphs,
    pub named: Graphs,
    /// The graphs of `urn:x-arq:DefaultGraph`.
    stored_default: Graphs,
    /// Whether GRAPH can name the graph of the settings, and that of the shapes.
    has_system: [bool; 2],
}

impl Dataset {
    pub fn of(query: &algebra::Query, limits: &Limits) -> Dataset {
        let readable = |names| readable(names, &limits.rights);
        let ids = |names: &[NamedNode]| {
            Vec::from_iter(names.iter().map(|iri| TermId::of(&Term::Iri(iri.as_str().into()))))
        };
        let default = readable(match &query.dataset {
            Some(dataset) => ids(&dataset.default),
            None if limits.settings.default_graph.is_union => {
                vec![RESERVED.default, RESERVED.union]
            }
            None => vec![RESERVED.default],
        });
        // WITH replaces only the default graph.
        let Some(names) = query.dataset.as_ref().and_then(|dataset| dataset.named.as_ref()) else {
            return Dataset {
                default,
                named: readable(vec![RESERVED.union]),
                stored_default: readable(vec![RESERVED.default]),
                has_system: RESERVED.system().map(|graph| limits.rights.may_read(only(graph))),
            };
        };
        let (own_default, names): (Vec<_>, Vec<_>) =
            ids(names).into_iter().partition(|id| *id == RESERVED.default);
        let stored_default =
            if own_default.is_empty() { default.clone() } else { readable(own_default) };
        let named = readable(names);
        Dataset {
            default,
            has_system: RESERVED.system().map(|graph| named.contains(&graph)),
            named,
            stored_default,
        }
    }

    /// Only these graphs exist, and together they are the default graph.
    pub fn of_graphs(graphs: Graphs) -> Dataset {
        let named = Graphs::from_ids(
            graphs.ids().into_iter().filter(|id| *id != TermId::DEFAULT_GRAPH).collect(),
        );
        Dataset { default: graphs.clone(), named, stored_default: graphs, has_system: [false; 2] }
    }

    /// The api node has applied the rights, and has replaced the reserved names.
    pub fn of_fragment(fragment: &Piece) -> Dataset {
        let named =
            Graphs::from_ids(fragment.named_graphs.clone().unwrap_or_else(|| vec![RESERVED.union]));
        Dataset {
            default: Graphs::from_ids(fragment.default_graphs.clone()),
            has_system: RESERVED
                .system()
                .map(|graph| fragment.named_graphs.is_none() || named.contains(&graph)),
            named,
            stored_default: Graphs::Only(Vec::new()),
        }
    }

    /// The graphs that GRAPH reads with this name.
    pub fn graph(&self, name: TermId) -> Graphs {
        let is_readable = match name {
            _ if name == RESERVED.union => return self.named.clone(),
            _ if name == RESERVED.default => return self.stored_default.clone(),
            _ if name == RESERVED.settings => self.has_system[0],
            _ if name == RESERVED.shapes => self.has_system[1],
            _ => self.named.contains(&name),
        };
        Graphs::Only(Vec::from_iter(is_readable.then_some(name)))
    }
}
