//! Planted bugs that ordinary tests must find. They lie where the simulator, which finds those of
//! [`probe`](crate::probe), hardly looks.
//!
//! `BEAM_MUTANT=NAME` switches one on, in a test and in the nodes that it starts. `.ci/long bugs`
//! names a test for each, which must then fail. Only a test build has their code: it needs both the
//! feature `probe` and assertions.

use crate::probe::{IS_ON, listed};
use std::sync::LazyLock;

listed! {
    /// A mistake that a test must find.
    Mutant {
        /// A sort under OFFSET and LIMIT keeps only as many rows as the limit.
        TopKIgnoresOffset,
        /// DISTINCT runs before a sort although the sort reads variables that are not selected.
        DistinctBeforeAnySort,
        /// The rows of a morsel overtake those of an earlier one.
        MorselOvertakes,
        /// A split query is finished without the rows of its last range.
        LastRangeLost,
        /// When several threads note the writes of an entry, only the first share reaches the hash
        /// of the verdicts.
        DividedWritesUnhashed,
        /// A merge drops a term that the rows of another segment need.
        LentTermDropped,
        /// The gateway lets a token read a graph that its list does not name.
        ReadListUnchecked,
        /// The gateway checks `If-Match` when a write begins, but not at its commit.
        PreconditionNotCommitted,
    }
}

/// Whether the code must make this mistake.
///
/// # Panics
/// In a test build, if `BEAM_MUTANT` names no mutant.
#[inline(always)]
pub fn is_mutated(mutant: Mutant) -> bool {
    static CHOSEN: LazyLock<Option<Mutant>> = LazyLock::new(|| {
        let name = std::env::var("BEAM_MUTANT").ok()?;
        let named = Mutant::ALL.iter().find(|mutant| format!("{mutant:?}") == name);
        Some(*named.expect("BEAM_MUTANT names a variant of `Mutant`"))
    });
    IS_ON && cfg!(debug_assertions) && *CHOSEN == Some(mutant)
}
