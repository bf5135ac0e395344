//! A write as its route has planned it, and as the stages of one attempt change it.

use super::authorize::{SettingsWrite, writes_shapes};
use super::verdict::too_large;
use super::{Growth, Origin};
use crate::space::uncommitted::Hold;
use beam_wire::command::{AccessPath, Bulk, Command, READS_MAX, Transact};
use beam_wire::command::{BULK_FORMAT, TooLarge};
use beam_wire::fact::GraphPattern;
use beam_wire::message::log::BODY_BYTES_MAX;
use beam_wire::settings::RESERVED;
use beam_wire::{CallError, Code, Epoch, LogIndex, TransactionId, Version};
use bytes::Bytes;
use std::sync::Arc;

/// A write with more facts is large.
const SMALL_FACTS_MAX: usize = 256;

/// One transaction: first its graphs are cleared, then facts are deleted, then facts are inserted.
///
/// The facts stay encoded, because many writes wait at once and decoded facts take up to sixteen
/// times the memory.
#[derive(Clone)]
pub(crate) struct PlannedWrite {
    pub epoch: Epoch,
    pub id: TransactionId,
    /// What the route has read.
    pub reads: ReadSet,
    pub clears: Vec<GraphPattern>,
    /// The entries of the parts, which are in the log already.
    pub parts: Vec<Vec<LogIndex>>,
    /// The hold on the parts, if this node has appended them and not a client.
    pub(super) own_parts: Option<Arc<Hold>>,
    pub(super) growth: Growth,
    pub settings: SettingsWrite,
    pub changes_shapes: bool,
    /// Whether the write changes the shapes by single facts, and not only by a clear.
    pub(super) has_shape_facts: bool,
    /// The encoded command of the entry that commits the write.
    pub(super) body: Bytes,
}

/// The hashes of the access paths that were read. A write to one of them after `index` is a
/// conflict.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct ReadSet {
    pub index: LogIndex,
    pub paths: Vec<u64>,
}

/// The decoded command of one attempt.
pub(super) struct Draft {
    pub command: Bulk,
    /// The version that the stages read.
    pub at: Version,
    /// The access paths that the stages have read.
    pub reads: Vec<u64>,
}

impl PlannedWrite {
    /// Encodes a command.
    pub fn new(command: Bulk) -> Result<PlannedWrite, CallError> {
        let write = PlannedWrite::encoded(&command, Bytes::new())?;
        Ok(PlannedWrite { body: encode(command).map_err(too_large)?, ..write })
    }

    /// Makes a write of a command and the `body` from which it was decoded, without encoding it
    /// again.
    pub fn encoded(command: &Bulk, body: Bytes) -> Result<PlannedWrite, CallError> {
        command.check_size().map_err(too_large)?;
        let Transact { epoch, id, read_index, reads, terms, deletes, inserts } = &command.transact;
        let clears_shapes = command.clears.contains(&GraphPattern::Named(RESERVED.shapes));
        let has_shape_facts = writes_shapes(terms, &[], [deletes, inserts]);
        Ok(PlannedWrite {
            epoch: *epoch,
            id: *id,
            reads: ReadSet { index: *read_index, paths: reads.clone() },
            clears: command.clears.clone(),
            parts: command.parts.clone(),
            own_parts: None,
            growth: Growth::of(terms, inserts),
            settings: SettingsWrite::of_bulk(command)?,
            changes_shapes: clears_shapes || has_shape_facts,
            has_shape_facts,
            body,
        })
    }

    /// Whether the command needs [`BULK_FORMAT`].
    pub(super) fn is_bulk(&self) -> bool {
        Command::format_of(&self.body).is_ok_and(|format| format >= BULK_FORMAT)
    }

    /// Decodes the command for one attempt, whose stages read the version `at`.
    pub(super) fn draft(&self, at: Version) -> Result<Draft, CallError> {
        let mut command = match Command::decode(&self.body) {
            Ok(Command::Transact(transact)) => {
                Bulk { transact, clears: Vec::new(), parts: Vec::new() }
            }
            Ok(Command::Bulk(bulk)) => bulk,
            _ => {
                return Err(CallError::never(
                    Code::Invalid,
                    "the transaction is not a valid command",
                ));
            }
        };
        command.transact.read_index = self.reads.index;
        Ok(Draft { command, at, reads: Vec::new() })
    }
}

impl Draft {
    pub fn is_large(&self) -> bool {
        let Bulk { transact, clears, parts } = &self.command;
        transact.deletes.len() + transact.inserts.len() > SMALL_FACTS_MAX
            || !clears.is_empty()
            || !parts.is_empty()
    }

    /// Encodes the entry, whose read set has the reads of the route and those of the stages.
    pub fn encode(self) -> Result<Bytes, CallError> {
        let Draft { mut command, at, reads } = self;
        let transact = &mut command.transact;
        debug_assert!(
            transact.read_index <= at.index,
            "the stages have read an older version than the route"
        );
        if transact.reads.is_empty() {
            transact.read_index = at.index;
        }
        transact.reads.extend(reads);
        transact.reads.sort_unstable();
        transact.reads.dedup();

        if transact.reads.len() <= READS_MAX
            && let Ok(body) = encode(command.clone())
        {
            return Ok(body);
        }
        // The reads do not fit into the entry. A read of everything is safe, but conflicts with
        // every concurrent write.
        let reads = &mut command.transact.reads;
        reads.retain(|hash| Origin::of_read(*hash).is_some());
        reads.push(AccessPath::Everything.hash());
        reads.sort_unstable();
        encode(command).map_err(too_large)
    }
}

fn encode(command: Bulk) -> Result<Bytes, TooLarge> {
    if command.clears.is_empty() && command.parts.is_empty() {
        return command.transact.into_body();
    }
    command.check_size()?;
    let body = Command::Bulk(command).encode();
    if body.len() > BODY_BYTES_MAX {
        return Err(TooLarge { what: "bytes", count: body.len(), max: BODY_BYTES_MAX });
    }
    Ok(body)
}
