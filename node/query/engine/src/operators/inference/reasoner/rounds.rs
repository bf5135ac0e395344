//! Reads the stated facts that the nodes of a reasoner need, for all of them together.
//!
//! A node that needs many properties reads a whole *side*: all its outgoing facts, or all its
//! incoming ones. It keeps those that it does not need yet. A *hub* has too many of these, as a
//! country has inhabitants. A read that mostly finds such facts is given up, and the hub then asks
//! for its properties by name.

use super::{NodeId, Reasoner, Resource, StatedFacts};
use crate::Result;
use crate::rows::batch::Batch;
use crate::schema::rules::Role;
use crate::schema::{Concept, Kind};
use beam_wire::TermId;
use futures::stream::{self, StreamExt, TryStreamExt};
use std::collections::BTreeSet;

/// Up to so many properties of a node are read by name. Each costs about as much as a whole side of
/// a usual node.
const NAMED_PROPERTIES_MAX: usize = 3;
/// A node is a hub if one side has more unneeded facts than this fraction of a batch.
const HUB_FRACTION: usize = 16;

/// What a node has read of one side.
#[derive(Default)]
pub(super) struct Side {
    /// The facts for so many of the node's first needs are read.
    needs_read: usize,
    state: SideState,
    /// The facts that were read and not needed, as far as a rule could use them.
    spare: Vec<(Role, TermId)>,
    unneeded_facts: usize,
}

#[derive(Clone, Copy, Default, PartialEq, Eq)]
enum SideState {
    #[default]
    Partial,
    Whole,
    Hub,
}

/// The reads of one side in one round.
struct Reads {
    kind: Kind,
    whole: Vec<NodeId>,
    named: Vec<(NodeId, TermId)>,
}

impl Reasoner {
    pub(super) async fn read_round(&mut self, stated: StatedFacts<'_>) -> Result<()> {
        let mut nodes = std::mem::take(&mut self.to_read);
        nodes.sort_unstable();
        nodes.dedup();
        nodes.retain(|node| !self.rests(*node));

        for nodes in nodes.chunks(stated.cx.full_rows()) {
            let reads = self.plan_reads(nodes);
            if self.read(stated, &reads).await? {
                reads.iter().for_each(|reads| self.note_complete(reads));
            } else {
                self.to_read.extend(nodes);
            }
        }
        Ok(())
    }

    fn plan_reads(&mut self, nodes: &[NodeId]) -> [Reads; 2] {
        let [mut outgoing, mut incoming] = [Kind::Forward, Kind::Inverse].map(|kind| Reads {
            kind,
            whole: Vec::new(),
            named: Vec::new(),
        });
        for &node in nodes {
            let term = self.resource(node).term;
            let reads_outgoing =
                (term.is_iri() || term.is_blank()) && self.plan_side(node, &mut outgoing);

            // A stated type often settles a node, whose incoming facts can be many.
            let may_come_to_rest =
                self.work(node).goals.iter().all(|goal| self.schema.rules.is_class(*goal));
            if reads_outgoing && may_come_to_rest {
                self.to_read.push(node);
            } else {
                self.plan_side(node, &mut incoming);
            }
        }
        [outgoing, incoming]
    }

    /// Returns whether there is something to read.
    fn plan_side(&mut self, node: NodeId, reads: &mut Reads) -> bool {
        let kind = reads.kind;
        let work = self.work(node);
        let side = &work.sides[kind.side()];
        let unread =
            work.needs[side.needs_read..].iter().flat_map(|needs| &needs.properties[kind.side()]);
        let is_open = |term: &TermId| {
            let role =
                self.schema.rules.role(Concept { term: *term, kind }).expect("a rule names it");
            self.is_needed(node, role.step) || !self.is_member(node, role.has_some)
        };
        let open = unread.copied().filter(is_open);

        // A node whose needs grow would otherwise take a round for each of them.
        let named_max = if side.needs_read == 0 { NAMED_PROPERTIES_MAX } else { 0 };
        match side.state {
            SideState::Whole => false,
            SideState::Partial if open.clone().nth(named_max).is_some() => {
                reads.whole.push(node);
                let side = &mut self.work_mut(node).sides[kind.side()];
                *side = Side { needs_read: side.needs_read, ..Side::default() };
                true
            }
            SideState::Partial | SideState::Hub => {
                let properties = BTreeSet::from_iter(open);
                reads.named.extend(properties.iter().map(|property| (node, *property)));
                !properties.is_empty()
            }
        }
    }

    /// Returns false if it has given up. It has then found a hub, or a property of which one fact
    /// was enough.
    async fn read(&mut self, stated: StatedFacts<'_>, reads: &[Reads; 2]) -> Result<bool> {
        let mut streams = Vec::new();
        for Reads { kind, whole, named } in reads {
            let (nodes, properties): (Vec<_>, Vec<_>) = named.iter().copied().unzip();
            let resources =
                |nodes: &[NodeId]| Vec::from_iter(nodes.iter().map(|node| self.resource(*node)));
            for keys in [
                stated.keys(*kind, &resources(whole))?,
                stated.with_properties(*kind, &resources(&nodes), properties)?,
            ] {
                streams.push(stated.facts(keys).map_ok(|batch| (*kind, batch)).boxed());
            }
        }

        let mut batches = stream::select_all(streams);
        let (mut all, mut wasted) = (0, 0);
        while let Some((kind, batch)) = batches.try_next().await? {
            all += batch.len;
            wasted += self.take_facts(stated, kind, &batch)?;
            self.account(stated.cx, batch.len).await?;
            if 2 * wasted > all + stated.cx.full_rows() {
                return Ok(false);
            }
        }
        Ok(true)
    }

    /// Returns the number of facts that a hub has had no use for.
    fn take_facts(&mut self, stated: StatedFacts<'_>, kind: Kind, batch: &Batch) -> Result<usize> {
        let [here, predicate, there] = stated.vars(kind);
        let resources: Vec<Resource> = stated.resources(batch, here)?;
        let properties = stated.cx.ids.term_ids(&batch.column(predicate))?;
        let values = stated.cx.ids.term_ids(&batch.column(there))?;
        let unneeded_max = stated.cx.full_rows() / HUB_FRACTION;

        let mut wasted = 0;
        for ((resource, term), value) in resources.into_iter().zip(properties).zip(values) {
            let node = self.node(resource);
            let role = self.schema.rules.role(Concept { term, kind });
            if role.is_some_and(|role| self.take_fact(node, role, value)) {
                continue;
            }

            let side = &mut self.work_mut(node).sides[kind.side()];
            side.unneeded_facts += 1;
            if side.unneeded_facts > unneeded_max {
                side.state = SideState::Hub;
                wasted += 1;
            } else if let Some(role) = role {
                side.spare.push((role, value));
                self.bytes += 2 * size_of::<(Role, TermId)>();
            }
        }
        Ok(wasted)
    }

    /// Returns whether the node needs the value.
    fn take_fact(&mut self, node: NodeId, role: Role, value: TermId) -> bool {
        self.conclude(node, role.has_some, node);
        let is_needed = self.is_needed(node, role.step);
        if is_needed {
            let value = self.node_beside(node, value);
            self.conclude(node, role.step, value);
        }
        is_needed
    }

    pub(super) fn use_spare_facts(&mut self, node: NodeId) {
        for side in 0..2 {
            let mut spare = std::mem::take(&mut self.work_mut(node).sides[side].spare);
            spare.retain(|(role, value)| !self.take_fact(node, *role, *value));
            self.work_mut(node).sides[side].spare = spare;
        }
    }

    fn note_complete(&mut self, Reads { kind, whole, named }: &Reads) {
        for node in whole.iter().chain(named.iter().map(|(node, _)| node)) {
            let work = self.work_mut(*node);
            work.sides[kind.side()].needs_read = work.needs.len();
        }
        for node in whole {
            let side = &mut self.work_mut(*node).sides[kind.side()];
            if side.state == SideState::Partial {
                side.state = SideState::Whole;
            }
        }
    }
}
