//! The rule for a majority of the voters, and a count of the voters that this node is connected
//! with. Errors show that count when the log makes no progress.

use super::group::{Group, names};
use super::network::Network;
use super::round_trips;
use beam_wire::ids::Name;
use std::collections::BTreeSet;
use std::fmt;

/// Whether the voters that `counts` accepts are a majority. While the voters change there are two
/// sets, and each needs its majority. False if no voters are known.
pub(crate) fn is_majority(voters: &[BTreeSet<u64>], counts: impl Fn(&u64) -> bool) -> bool {
    !voters.is_empty()
        && voters.iter().all(|set| set.iter().filter(|id| counts(id)).count() > set.len() / 2)
}

/// The voters, as the connections of this node show them.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Quorum {
    /// The voters that this node is connected with, and the node itself.
    pub responding: Vec<Name>,
    /// The voters that this node has no connection with.
    pub silent: Vec<Name>,
}

impl Quorum {
    pub(crate) async fn now(group: &Group, network: &Network) -> Quorum {
        let connected: BTreeSet<Name> =
            round_trips::now(group, network).await.into_iter().map(|to| to.node).collect();
        let responds = |node: &Name| *node == group.options.node || connected.contains(node);
        let mut voters = group.voter_names();
        voters.sort();
        let (responding, silent) = voters.into_iter().partition(responds);
        Quorum { responding, silent }
    }

    /// Whether too few voters respond for any entry to commit.
    pub fn is_lost(&self) -> bool {
        self.responding.len() <= self.silent.len()
    }
}

impl fmt::Display for Quorum {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Quorum { responding, silent } = self;
        if !self.is_lost() {
            return write!(
                f,
                "no quorum of the log nodes ({})",
                names(responding.iter().chain(silent))
            );
        }
        let verb = if silent.len() == 1 { "does" } else { "do" };
        let voters = responding.len() + silent.len();
        write!(
            f,
            "no quorum of the log nodes: {} of {voters} voters {verb} not respond ({})",
            silent.len(),
            names(silent)
        )
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_set_of_voters_needs_its_majority() {
        let set = |ids: &[u64]| ids.iter().copied().collect::<BTreeSet<u64>>();
        let counts = |id: &u64| [1, 2, 4].contains(id);
        assert!(is_majority(&[set(&[1, 2, 3])], counts));
        assert!(is_majority(&[set(&[1, 2, 3, 4, 5])], counts));
        assert!(is_majority(&[set(&[1, 2, 3]), set(&[1, 4, 5])], counts));
        assert!(!is_majority(&[set(&[1, 2, 3]), set(&[1, 5, 6])], counts));
        assert!(!is_majority(&[set(&[1, 2, 3, 5])], counts));
        assert!(!is_majority(&[], counts));
    }

    #[test]
    fn a_lost_majority_is_named() {
        let quorum = |responding: &[&str], silent: &[&str]| {
            let [responding, silent] = [responding, silent]
                .map(|all| all.iter().map(|n| Name::new(*n).unwrap()).collect());
            Quorum { responding, silent }
        };
        let table = [
            (quorum(&["a", "b", "c"], &[]), "no quorum of the log nodes (a, b, c)"),
            (quorum(&["a", "b"], &["c"]), "no quorum of the log nodes (a, b, c)"),
            (
                quorum(&["a"], &["b"]),
                "no quorum of the log nodes: 1 of 2 voters does not respond (b)",
            ),
            (
                quorum(&["a"], &["b", "c"]),
                "no quorum of the log nodes: 2 of 3 voters do not respond (b, c)",
            ),
        ];
        for (quorum, text) in table {
            assert_eq!(quorum.to_string(), text);
        }
    }
}
