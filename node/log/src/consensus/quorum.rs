//! How many voters this node is connected with: what an error says when the log makes no progress.

use super::group::{Group, names};
use super::network::Network;
use super::round_trips;
use beam_wire::ids::Name;
use std::collections::BTreeSet;
use std::fmt;

/// The voters, as the connections of this node show them.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Quorum {
    /// Those that this node is connected with, and itself.
    pub responding: Vec<Name>,
    /// All others.
    pub silent: Vec<Name>,
}

impl Quorum {
    pub(crate) async fn now(group: &Group, network: &Network) -> Quorum {
        let connected: BTreeSet<Name> = round_trips::now(group, network).await.into_iter().map(|to| to.node).collect();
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
            return write!(f, "no quorum of the log nodes ({})", names(responding.iter().chain(silent)));
        }
        let (verb, voters) = (if silent.len() == 1 { "does" } else { "do" }, responding.len() + silent.len());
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
    fn a_lost_majority_is_named() {
        let quorum = |responding: &[&str], silent: &[&str]| {
            let [responding, silent] =
                [responding, silent].map(|all| all.iter().map(|n| Name::new(*n).unwrap()).collect());
            Quorum { responding, silent }
        };
        let table = [
            (quorum(&["a", "b", "c"], &[]), "no quorum of the log nodes (a, b, c)"),
            (quorum(&["a", "b"], &["c"]), "no quorum of the log nodes (a, b, c)"),
            (quorum(&["a"], &["b"]), "no quorum of the log nodes: 1 of 2 voters does not respond (b)"),
            (quorum(&["a"], &["b", "c"]), "no quorum of the log nodes: 2 of 3 voters do not respond (b, c)"),
        ];
        for (quorum, text) in table {
            assert_eq!(quorum.to_string(), text);
        }
    }
}
