//! Where a plan runs, and what follows from that. It is decided once for a query. The compiler,
//! [`cost`](crate::plan::cost) and [`access`](crate::plan::access) read it, and operators act on
//! what these have decided.

use super::Data;

/// Where a plan runs.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Site {
    /// A whole query, in a view that holds all facts and terms.
    #[default]
    View,
    /// A [fragment](crate::operators::fragment), in a view that holds the facts of some subjects,
    /// and only some terms.
    Fragment,
    /// At an api node, where each read is a round trip.
    Api {
        /// Views run fragments and traversals, and have statistics. False if a view is too old, or
        /// if an update reads its own changes.
        has_fragments: bool,
    },
}

impl Site {
    /// The site of a whole query over some data.
    pub fn of(data: &dyn Data) -> Site {
        if data.dictionary().is_some() {
            Site::View
        } else {
            Site::Api { has_fragments: data.fragments().is_some() }
        }
    }

    /// Whether the facts are on this node, with counters and adjacency lists.
    pub fn is_local(self) -> bool {
        matches!(self, Site::View | Site::Fragment)
    }

    /// Whether a missing term is normal. Filters and sorts then pass its row on, and the api node
    /// decides about it.
    pub fn lacks_terms(self) -> bool {
        self == Site::Fragment
    }

    pub fn sends_fragments(self) -> bool {
        matches!(self, Site::Api { has_fragments: true })
    }
}
