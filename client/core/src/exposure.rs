//! Counts the nodes that one query or update has reached, so that a text which ends nodes ends two
//! at most. No I/O.
//!
//! An api node that gets the text may run it on one node, which may be itself. Until more is known,
//! the api node stands for that one. Before it uses a second one, it claims both from the client.
//! So the count is right even if the api node dies with them.
//!
//! A node that was lost under the request counts for the rest of it. When the count is full and no
//! api node works on the request any more, the next api node checks the counted nodes: those that
//! are alive and idle are dropped, and a lost datacenter counts once.

use beam_wire::Name;
use beam_wire::message::contain::{ApiRetryReply, ClaimReply, Involvement, NODES_MAX};

/// The nodes that a request has reached.
#[derive(Debug, Default)]
pub(crate) struct Exposure {
    /// The attempts that an api node is working on.
    attempts: Vec<Attempt>,
    /// Nodes of attempts that are over, which may still run the request.
    unknown: Vec<Name>,
    /// Nodes that were lost in attempts that are over. A node that was lost twice is listed twice.
    lost: Vec<Name>,
}

#[derive(Debug)]
struct Attempt {
    api: Name,
    /// Never empty: at first the api node itself.
    running: Vec<Name>,
    lost: Vec<Name>,
}

/// How an attempt has ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum End {
    /// The api node has returned an error.
    Refused,
    /// The connection to the api node was lost.
    Lost,
}

impl Exposure {
    /// Whether no node counts.
    pub(crate) fn is_empty(&self) -> bool {
        self.count() == 0
    }

    /// Whether the text may go to no further node now.
    pub(crate) fn is_full(&self) -> bool {
        self.count() >= NODES_MAX
    }

    /// Whether the count is full, and only the end of an attempt can change that.
    pub(crate) fn must_wait(&self) -> bool {
        self.is_full() && !self.attempts.is_empty()
    }

    fn count(&self) -> usize {
        let running =
            self.attempts.iter().map(|attempt| attempt.running.len() + attempt.lost.len());
        running.sum::<usize>() + self.unknown.len() + self.lost.len()
    }

    /// The lost nodes, if they are so many that the request must end.
    pub(crate) fn too_many_lost(&self) -> Option<Vec<Name>> {
        let lost = self.lost.iter().chain(self.attempts.iter().flat_map(|attempt| &attempt.lost));
        Some(lost.cloned().collect::<Vec<_>>()).filter(|lost| lost.len() >= NODES_MAX)
    }

    /// Begins an attempt, unless the count is full.
    pub(crate) fn begin(&mut self, api: &Name) -> bool {
        let has_room = !self.is_full();
        if has_room {
            self.attempts.push(Attempt {
                api: api.clone(),
                running: vec![api.clone()],
                lost: Vec::new(),
            });
        }
        has_room
    }

    /// Decides whether an api node may run the request on these nodes. None if it has no attempt.
    pub(crate) fn claim(
        &mut self,
        api: &Name,
        running: &[Name],
        lost: &[Name],
    ) -> Option<ClaimReply> {
        let position = self.attempts.iter().position(|attempt| attempt.api == *api)?;
        self.attempts[position].lost = lost.to_vec();
        if let Some(lost) = self.too_many_lost() {
            return Some(ClaimReply::Stop(lost));
        }
        let others = self.count() - self.attempts[position].running.len();
        if others + running.len() > NODES_MAX {
            return Some(ClaimReply::Wait);
        }
        if !running.is_empty() {
            self.attempts[position].running = running.to_vec();
        }
        Some(ClaimReply::Granted)
    }

    /// The attempt of an api node has failed.
    pub(crate) fn end(&mut self, api: &Name, end: End) {
        let Some(position) = self.attempts.iter().position(|attempt| attempt.api == *api) else {
            return;
        };
        let Attempt { api, running, lost } = self.attempts.remove(position);
        if end == End::Lost {
            self.unknown
                .extend(running.into_iter().filter(|node| *node != api && !lost.contains(node)));
            self.lost.push(api);
        }
        self.lost.extend(lost);
    }

    /// An api node has begun to answer. The other attempts are cancelled, without a sign of life
    /// from their nodes.
    pub(crate) fn answered(&mut self, api: &Name) {
        for Attempt { running, lost, .. } in
            self.attempts.extract_if(.., |attempt| attempt.api != *api)
        {
            self.unknown.extend(running.into_iter().filter(|node| !lost.contains(node)));
            self.lost.extend(lost);
        }
    }

    /// The nodes that the next api node should check. A check takes time if a node is dead, so
    /// there are none while there is room.
    pub(crate) fn to_check(&self) -> Vec<Name> {
        match self.is_full() && self.attempts.is_empty() {
            true => self.lost.iter().chain(&self.unknown).cloned().collect(),
            false => Vec::new(),
        }
    }

    /// Takes over the result of a check of `nodes`, unless it is outdated.
    pub(crate) fn checked(&mut self, nodes: &[Name], reply: &ApiRetryReply) {
        if nodes.is_empty() || nodes != self.to_check() || nodes.len() != reply.nodes.len() {
            return;
        }
        (self.lost, self.unknown) = (Vec::new(), Vec::new());
        let mut has_silent = false;
        for (node, involvement) in nodes.iter().zip(&reply.nodes) {
            match involvement {
                Involvement::Idle => {}
                Involvement::Running => self.unknown.push(node.clone()),
                Involvement::Silent if reply.is_datacenter_lost && has_silent => {}
                Involvement::Silent | Involvement::Ended => self.lost.push(node.clone()),
            }
            has_silent |= *involvement == Involvement::Silent;
        }
    }

    /// No node can be checked: those whose fate is unknown count as lost.
    pub(crate) fn assume_lost(&mut self) {
        if !self.to_check().is_empty() {
            self.lost.append(&mut self.unknown);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use Involvement::*;

    fn name(name: &str) -> Name {
        Name::new(name).unwrap()
    }

    fn names(names: &str) -> Vec<Name> {
        names.split_whitespace().map(name).collect()
    }

    fn claim(exposure: &mut Exposure, api: &str, running: &str, lost: &str) -> ClaimReply {
        exposure.claim(&name(api), &names(running), &names(lost)).unwrap()
    }

    fn check(
        exposure: &mut Exposure,
        nodes: &str,
        found: &[Involvement],
        is_datacenter_lost: bool,
    ) {
        assert_eq!(exposure.to_check(), names(nodes));
        exposure
            .checked(&names(nodes), &ApiRetryReply { nodes: found.to_vec(), is_datacenter_lost });
    }

    /// Api node `a` has run the request on itself and on `v`, and is lost.
    fn lost_with_a_view() -> Exposure {
        let mut exposure = Exposure::default();
        assert!(exposure.begin(&name("a")));
        assert_eq!(claim(&mut exposure, "a", "a v", ""), ClaimReply::Granted);
        assert!(exposure.must_wait() && !exposure.begin(&name("b")));
        exposure.end(&name("a"), End::Lost);
        exposure
    }

    #[test]
    fn two_api_nodes_have_one_node_each() {
        let mut exposure = Exposure::default();
        assert_eq!(["a", "b", "c"].map(|api| exposure.begin(&name(api))), [true, true, false]);
        assert_eq!(claim(&mut exposure, "a", "v w", ""), ClaimReply::Wait);
        assert_eq!(claim(&mut exposure, "a", "w", "v"), ClaimReply::Wait);
        assert_eq!(claim(&mut exposure, "b", "y", "x"), ClaimReply::Stop(names("v x")));
    }

    #[test]
    fn a_refusal_counts_only_with_the_nodes_that_it_has_lost() {
        let mut exposure = Exposure::default();
        exposure.begin(&name("a"));
        claim(&mut exposure, "a", "v w", "");
        exposure.end(&name("a"), End::Refused);
        assert!(exposure.is_empty());
        exposure.begin(&name("a"));
        assert_eq!(claim(&mut exposure, "a", "", "v"), ClaimReply::Granted);
        exposure.end(&name("a"), End::Refused);
        assert!(exposure.begin(&name("b")) && exposure.is_full());
    }

    #[test]
    fn nodes_that_died_with_their_api_node_count() {
        for found in [[Silent, Silent], [Ended, Silent]] {
            let mut exposure = lost_with_a_view();
            check(&mut exposure, "a v", &found, false);
            assert_eq!(exposure.too_many_lost(), Some(names("a v")));
        }
    }

    #[test]
    fn a_node_that_survives_makes_room_once_it_is_idle() {
        let mut exposure = lost_with_a_view();
        check(&mut exposure, "a v", &[Silent, Running], false);
        assert!(exposure.is_full() && exposure.too_many_lost().is_none());
        check(&mut exposure, "a v", &[Silent, Idle], false);
        assert!(exposure.begin(&name("b")));
    }

    #[test]
    fn a_lost_datacenter_counts_once() {
        let mut exposure = lost_with_a_view();
        check(&mut exposure, "a v", &[Silent, Silent], true);
        assert!(exposure.begin(&name("b")) && exposure.is_full());
    }
}
