//! The terms by which facts are looked up.

use beam_wire::TermId;
use beam_wire::fact::{GraphPattern, Pattern};

/// The subject, the predicate and the object of a look-up, as far as they are given.
pub type Key = [Option<TermId>; 3];

/// The pattern of a key in any graph.
pub fn pattern([subject, predicate, object]: Key) -> Pattern {
    Pattern { subject, predicate, object, graph: GraphPattern::Any }
}
