//! The stage that decides who may write the settings and the shapes. It also refuses inserts into
//! the reserved IRIs of the union graph and of the default graph.

use super::settings::check_settings;
use super::verdict::too_large;
use super::{PlannedWrite, Privilege, Sender, Writes};
use beam_engine::QueryError;
use beam_wire::command::{BULK_FORMAT, Bulk, Command, FactRef, Part, Transact, pieces_max};
use beam_wire::database::Envelope;
use beam_wire::message::condition::Receipt;
use beam_wire::settings::{
    ALLOW_WARNINGS, DEFAULT_GRAPH, RESERVED, SETTINGS_GRAPH, SHAPES_GRAPH, SKIP_UNUSABLE,
    UNION_GRAPH, UNUSABLE_SKIPPED, WARNINGS_PASS,
};
use beam_wire::{CallError, Code, Term, TermId};
use tokio::time::Instant;

/// What a write does to the settings. Only an admin may change them.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum SettingsWrite {
    #[default]
    None,
    Settings,
    /// The shapes change, and perhaps other settings.
    Shapes,
}

impl SettingsWrite {
    pub(crate) fn of_transact(transact: &Transact) -> Result<SettingsWrite, CallError> {
        let facts = [&transact.deletes[..], &transact.inserts];
        let of_shapes = if writes_shapes(&transact.terms, &[], facts) {
            SettingsWrite::Shapes
        } else {
            SettingsWrite::None
        };
        Ok(of_shapes.max(SettingsWrite::of(&transact.terms, &[], facts)?))
    }

    pub(crate) fn of_part(part: &Part) -> Result<SettingsWrite, CallError> {
        // The node that commits the transaction would not know that the shapes change, because it
        // reads back only the parts that came in pieces.
        if writes_shapes(&part.terms, &part.known, [&part.deletes, &part.inserts]) {
            let message = "a part with shapes must be sent in pieces, as the SDK does. Nothing was \
                           changed";
            return Err(CallError::never(Code::TooLarge, message));
        }
        SettingsWrite::of(&part.terms, &part.known, [&part.deletes, &part.inserts])
    }

    pub(crate) fn of_bulk(bulk: &Bulk) -> Result<SettingsWrite, CallError> {
        let of_clears = match RESERVED
            .system()
            .map(|graph| bulk.clears.contains(&beam_wire::fact::GraphPattern::Named(graph)))
        {
            [_, true] => SettingsWrite::Shapes,
            [true, _] => SettingsWrite::Settings,
            _ => SettingsWrite::None,
        };
        Ok(of_clears.max(SettingsWrite::of_transact(&bulk.transact)?))
    }

    /// Classifies the part that the joined bytes of some pieces encode. Other bytes count as no
    /// change of the settings, because views reject their transaction.
    pub(crate) fn of_joined(bytes: &[u8]) -> Result<SettingsWrite, CallError> {
        match Command::decode(bytes) {
            Ok(_) if Envelope::is_on(bytes) => Err(own_envelope()),
            Ok(Command::Part(part)) => SettingsWrite::of_part(&part),
            _ => Ok(SettingsWrite::None),
        }
    }

    /// Refuses the write unless its sender may make it.
    pub(crate) fn authorize(self, sender: &Sender) -> Result<(), CallError> {
        match self {
            _ if sender.privilege != Privilege::Data => Ok(()),
            SettingsWrite::None => Ok(()),
            SettingsWrite::Settings => Err(QueryError::writes_settings().into()),
            SettingsWrite::Shapes => Err(QueryError::writes_shapes().into()),
        }
    }

    /// Classifies some deletes and inserts, and refuses inserts into graphs that cannot be written.
    /// The facts index a table that has `terms` and then `known`. Receipts do not count as
    /// settings.
    fn of(
        terms: &[Term],
        known: &[TermId],
        [deletes, inserts]: [&[FactRef]; 2],
    ) -> Result<SettingsWrite, CallError> {
        let position = |name, id| position(terms, known, name, id);
        let is_filled = |graph: u32| inserts.iter().any(|fact| fact.graph == Some(graph));
        if position(UNION_GRAPH, RESERVED.union).is_some_and(is_filled) {
            return Err(QueryError::writes_union().into());
        }
        if position(DEFAULT_GRAPH, RESERVED.default).is_some_and(is_filled) {
            let message = format!(
                "<{DEFAULT_GRAPH}> is no named graph: give these facts no graph. Nothing was \
                 changed"
            );
            return Err(CallError::never(Code::Invalid, message));
        }
        for graph in inserts.chunk_by(|a, b| a.graph == b.graph).filter_map(|same| same[0].graph) {
            if let Some(Term::Iri(name)) = terms.get(graph as usize) {
                beam_engine::check_written_graph(name)?;
            }
        }
        let Some(settings) = position(SETTINGS_GRAPH, RESERVED.settings) else {
            return Ok(SettingsWrite::None);
        };
        check_settings(terms, inserts)?;
        let is_setting = |fact: &FactRef| {
            fact.graph == Some(settings)
                && !terms.get(fact.predicate as usize).is_some_and(Receipt::has_predicate)
        };
        let has_setting = inserts.iter().chain(deletes).any(is_setting);
        Ok(if has_setting { SettingsWrite::Settings } else { SettingsWrite::None })
    }
}

/// The error for a client's body that has an envelope.
pub(crate) fn own_envelope() -> CallError {
    CallError::never(
        Code::Denied,
        "only the cluster puts an envelope on a transaction: name the database in the call",
    )
}

/// The index of an IRI in a table that has `terms` and then `known`.
fn position(terms: &[Term], known: &[TermId], name: &str, id: TermId) -> Option<u32> {
    let with_text = terms.iter().position(|term| matches!(term, Term::Iri(iri) if iri == name));
    with_text
        .or_else(|| Some(terms.len() + known.iter().position(|own| *own == id)?))
        .map(|i| i as u32)
}

/// Whether some facts are in the graph of the shapes, or are settings that govern validation.
pub(crate) fn writes_shapes(terms: &[Term], known: &[TermId], facts: [&[FactRef]; 2]) -> bool {
    let graph = position(terms, known, SHAPES_GRAPH, RESERVED.shapes);
    let setting = |(name, predicate)| {
        let predicate = position(terms, known, name, predicate)?;
        Some((predicate, Some(position(terms, known, SETTINGS_GRAPH, RESERVED.settings)?)))
    };
    let settings =
        [(ALLOW_WARNINGS, WARNINGS_PASS.predicate), (SKIP_UNUSABLE, UNUSABLE_SKIPPED.predicate)]
            .map(setting);
    let facts = || facts.into_iter().flatten();
    (graph.is_some() && facts().any(|fact| fact.graph == graph))
        || settings
            .into_iter()
            .flatten()
            .any(|setting| facts().any(|fact| (fact.predicate, fact.graph) == setting))
}

impl Writes {
    /// Adds to `planned` the growth, the settings and the shapes of the parts that came in pieces.
    /// A piece cannot be checked by itself, so these parts are read back from the log.
    pub(crate) async fn note_pieces(
        &self,
        planned: &mut PlannedWrite,
        deadline: Instant,
    ) -> Result<(), CallError> {
        let reading = async {
            for entries in planned.parts.iter().filter(|entries| entries.len() > 1) {
                // Under format 2, views would stop at so many pieces, whatever they hold.
                if entries.len() > pieces_max(BULK_FORMAT) {
                    self.format.check_takes_long_facts(planned.epoch).await?;
                }
                if let Some((part, _)) = self.read_part(planned.epoch, entries).await? {
                    part.check_size().map_err(too_large)?;
                    if part.format() > BULK_FORMAT {
                        self.format.check_takes_long_facts(planned.epoch).await?;
                    }
                    planned.growth =
                        planned.growth.max(super::Growth::of(&part.terms, &part.inserts));
                    let facts = [&part.deletes[..], &part.inserts];
                    planned.settings =
                        planned.settings.max(SettingsWrite::of(&part.terms, &part.known, facts)?);
                    if writes_shapes(&part.terms, &part.known, facts) {
                        planned.settings = planned.settings.max(SettingsWrite::Shapes);
                        planned.changes_shapes = true;
                        planned.has_shape_facts = true;
                    }
                }
            }
            Ok(())
        };
        let timed_out = |_| {
            Err(CallError::later(
                Code::Deadline,
                500,
                "the parts were not read before the deadline",
            ))
        };
        self.env.timeout_at(deadline, reading).await.unwrap_or_else(timed_out)
    }
}
