//! Differences between views as sentences for operators.

use super::compare::{Evidence, Finding, Reported, Unverified, What};
use crate::coverage::text::{list, range_of};
use beam_wire::Space;
use std::fmt;

/// What differs, which views are wrong, and the checksums: `partition 1/2 of facts by subject`,
/// `b`, …
impl fmt::Display for Finding {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let reported = match &self.evidence {
            Evidence::Damage(error) => {
                return write!(f, "{} is damaged: {error}", list(&self.wrong, "and"));
            }
            Evidence::Totals { by_subject, by_object } if by_subject == by_object => {
                return write!(f, "the {by_subject} facts by subject are not the facts by object");
            }
            Evidence::Totals { by_subject, by_object } => {
                return write!(
                    f,
                    "there are {by_subject} facts by subject and {by_object} by object"
                );
            }
            Evidence::Checksums(reported) => reported,
        };
        match &self.served {
            None => write!(f, "the state that verdicts depend on")?,
            Some(served) => {
                let records = match (self.what, served.space) {
                    (What::Past, Space::Term) => "missing terms",
                    (_, Space::Term) => "terms",
                    (What::Past, _) => "past versions of facts",
                    _ => "facts",
                };
                write!(f, "{records} in {}", range_of(&[served.space], &served.range))?;
            }
        }
        match &self.wrong[..] {
            [] => write!(f, ": the views differ, and no majority shows which are wrong")?,
            wrong => {
                let verb = if wrong.len() == 1 { "differs" } else { "differ" };
                write!(f, ": {} {verb} from the majority", list(wrong, "and"))?;
            }
        }
        let value = |Reported { count, hash, by }: &Reported| match self.served {
            Some(_) => format!("{}: {count} records, hash {hash}", list(by, "and")),
            None => format!("{}: hash {hash}", list(by, "and")),
        };
        write!(f, " ({})", reported.iter().map(value).collect::<Vec<_>>().join("; "))
    }
}

impl fmt::Display for Unverified {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Unverified::SingleReplica { served, node } => {
                write!(
                    f,
                    "{} has its only replica on {node}",
                    range_of(&[served.space], &served.range)
                )
            }
            Unverified::Pruned(nodes) => {
                write!(
                    f,
                    "{} pruned past versions while reading them: run the scan again",
                    list(nodes, "and")
                )
            }
        }
    }
}
