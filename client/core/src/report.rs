//! What an update has done, and what the author of a query or an update should know about it.

use beam_wire::Term;
use beam_wire::message::api::{Effect, Outcome};
use beam_wire::message::notice::{Omissions, UNUSABLE_COUNT_MAX, UnusableGeometries};
use beam_wire::message::request::UpdateReply;
use std::fmt;

/// The result of [`crate::Client::update_with_report`].
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct UpdateReport {
    /// The version of the update, and the number of its attempts.
    pub outcome: Outcome,
    /// How many facts the update changed. None unless they were counted.
    pub effect: Option<Effect>,
    /// Why the update may not have done what was meant.
    pub notice: Option<Notice>,
}

/// A remark on a query or an update that has succeeded. It is displayed as a sentence with a
/// remedy.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Notice {
    /// The default graph is the union, and the update deletes triples without naming a graph. That
    /// reaches only the stored default graph, so queries still find them in a named graph. Only
    /// api nodes of 0.3.0 commit such an update.
    KeptInNamedGraph {
        /// One of the graphs that keep them. The caller may read it.
        graph: Term,
    },
    /// LOAD has dropped keys of JSON-LD with their values, because no context defines them.
    IgnoredKeys {
        /// Some of the keys.
        keys: Vec<String>,
    },
    /// A spatial function has met values that are no geometries, or that it cannot compare or
    /// measure. A FILTER has dropped their rows, a BIND has left its variable unbound, or an
    /// aggregate has skipped them.
    UnusableGeometries {
        /// The number of different values. At most 100,000 are counted.
        count: u64,
        /// The beginning of one of them, and why it cannot be used, in one line.
        example: String,
    },
}

impl Notice {
    /// A word for programs, which stays the same in all releases.
    pub fn code(&self) -> &'static str {
        match self {
            Notice::KeptInNamedGraph { .. } => "kept_in_named_graph",
            Notice::IgnoredKeys { .. } => "ignored_keys",
            Notice::UnusableGeometries { .. } => "unusable_geometries",
        }
    }

    /// The notice of an update. Dropped rows matter more than kept facts, which a later query
    /// shows.
    pub(crate) fn of_update(
        Omissions { unusable, ignored_keys: keys }: Omissions,
        kept_in: Option<Term>,
    ) -> Option<Notice> {
        unusable
            .map(Notice::of_unusable)
            .or((!keys.is_empty()).then_some(Notice::IgnoredKeys { keys }))
            .or(kept_in.map(|graph| Notice::KeptInNamedGraph { graph }))
    }

    pub(crate) fn of_unusable(UnusableGeometries { count, example }: UnusableGeometries) -> Notice {
        Notice::UnusableGeometries { count, example }
    }
}

impl fmt::Display for Notice {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Notice::KeptInNamedGraph { graph } => {
                match graph {
                    Term::Iri(iri) => write!(f, "Matching facts in <{iri}> were not deleted")?,
                    _ => f.write_str("Matching facts in a named graph were not deleted")?,
                }
                f.write_str(
                    ": a DELETE without GRAPH changes only the stored default graph. Write GRAPH \
                     ?g { ... } around its triples and its pattern, or use the option \
                     delete-from-all-graphs.",
                )
            }
            Notice::IgnoredKeys { keys } => write!(
                f,
                "LOAD has skipped keys and names that have no meaning in its JSON-LD: {keys:?}."
            ),
            Notice::UnusableGeometries { count: 1, example } => {
                write!(
                    f,
                    "Rows may be missing, because a spatial function could not use 1 value. It is \
                     {example}."
                )
            }
            Notice::UnusableGeometries { count, example } => {
                let least = if *count >= UNUSABLE_COUNT_MAX { "at least " } else { "" };
                write!(
                    f,
                    "Rows may be missing, because a spatial function could not use {least}{count} \
                     values. One is {example}."
                )
            }
        }
    }
}

impl UpdateReport {
    pub(crate) fn of((reply, omissions): (UpdateReply, Omissions)) -> UpdateReport {
        UpdateReport {
            outcome: reply.outcome,
            effect: reply.effect,
            notice: Notice::of_update(omissions, reply.kept_in),
        }
    }
}

impl From<UpdateReply> for UpdateReport {
    fn from(reply: UpdateReply) -> UpdateReport {
        UpdateReport::of((reply, Omissions::default()))
    }
}
