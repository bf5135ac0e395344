//! The route of transactions that a client has encoded, and of their parts.

use crate::write::verdict::{check_triple_terms, still_known, too_large, wrong_epoch};
use crate::write::{
    AwaitVerdict, CommittedWrite, Growth, Plan, PlannedWrite, Replan, Route, Sender, SettingsWrite,
    WriteOptions, Writes, own_envelope,
};
use beam_wire::command::{BULK_FORMAT, Bulk, Command, Release, STAMP_FORMAT, Stamp, Transact};
use beam_wire::database::Envelope;
use beam_wire::message::api::TransactReply;
use beam_wire::message::request::TransactRequest;
use beam_wire::probe::{Bug, is_planted};
use beam_wire::{CallError, Code, TransactionId, Version};
use bytes::Bytes;
use futures::future::BoxFuture;
use tokio::time::Instant;

/// A valid command of a client.
enum Checked {
    /// The entry that commits a transaction.
    Commit(PlannedWrite),
    /// A part or a piece of the transaction with this id. The growth is none for a piece, whose
    /// inserts are unknown.
    Part(TransactionId, SettingsWrite, Option<Growth>),
    /// The client has given up a transaction that has parts.
    Release(Release),
}

/// Commits a transaction, or appends a part of one.
pub(crate) async fn transact(
    writes: &Writes,
    request: &TransactRequest,
    sender: &Sender,
    deadline: Instant,
) -> Result<TransactReply, CallError> {
    if is_planted(Bug::TaskLeaked) {
        writes.env.tasks().serve("api.leak", std::future::pending()).detach();
    }
    let wait = AwaitVerdict::always_if(request.wait);
    let growth_of_pieces =
        if request.options.only_deletes { Growth::None } else { Growth::Inserts };
    let checked = match check(&request.command) {
        Err(error) if error.code == Code::Invalid => {
            let mut bulk = Bulk::with_repeated_entries(&request.command).ok_or(error)?;
            let Transact { epoch, id, .. } = bulk.transact;
            Box::pin(writes.name_entries_once(
                epoch,
                id,
                &mut bulk.parts,
                growth_of_pieces,
                deadline,
            ))
            .await?;
            check(&Command::Bulk(bulk).encode())
        }
        checked => checked,
    };
    match checked? {
        Checked::Commit(write) => {
            let options = WriteOptions { sender, wait, replan: Replan::Never, deadline };
            let CommittedWrite { version, verdict, .. } =
                writes.commit(&mut AsEncoded { writes, write, deadline }, options).await?;
            Ok(TransactReply { version, verdict })
        }
        Checked::Release(release) => {
            let recent = writes.versions.recent(deadline).await?;
            Ok(TransactReply {
                version: writes.release(release, recent.epoch).await?,
                verdict: None,
            })
        }
        Checked::Part(id, settings, growth) => {
            let growth = growth.unwrap_or(growth_of_pieces);
            settings.authorize(sender)?;
            writes.charge_parts(id, sender);
            let recent = writes.versions.recent(deadline).await?;
            check_id(writes, id, recent)?;
            let (version, verdict) = writes
                .append_part(recent.epoch, id, request.command.clone(), growth, wait, deadline)
                .await?;
            Ok(TransactReply { version, verdict })
        }
    }
}

struct AsEncoded<'a> {
    writes: &'a Writes,
    write: PlannedWrite,
    deadline: Instant,
}

impl Route for AsEncoded<'_> {
    fn plan(&mut self) -> BoxFuture<'_, Result<Plan, CallError>> {
        Box::pin(async move {
            let mut write = self.write.clone();
            let recent = self.writes.versions.recent(self.deadline).await?;
            if write.epoch < recent.epoch {
                return Err(wrong_epoch(write.epoch, recent));
            }
            check_id(self.writes, write.id, recent)?;

            if !write.parts.is_empty() {
                Box::pin(self.writes.note_pieces(&mut write, self.deadline)).await?;
            }
            Ok(Plan::Write(write))
        })
    }
}

fn check_id(writes: &Writes, id: TransactionId, recent: Version) -> Result<(), CallError> {
    writes.versions.window().map_or(Ok(()), |window| still_known(id, recent.index, window))
}

fn check(body: &Bytes) -> Result<Checked, CallError> {
    if Stamp::split(body).is_some() {
        return Err(CallError::never(
            Code::Denied,
            "only the cluster stamps a transaction with its time and writer",
        ));
    }
    if Envelope::is_on(body) {
        return Err(own_envelope());
    }
    if let Some(release) = Release::of(body) {
        return Ok(Checked::Release(release));
    }
    check_triple_terms(body)?;
    // A body of a later format is valid only inside pieces. Earlier formats need no check here,
    // since views reject a body whose format is not in force.
    if Command::format_of(body).is_ok_and(|format| format > STAMP_FORMAT) {
        return Err(CallError::never(
            Code::Invalid,
            "a command must be written in the oldest format that has it",
        ));
    }

    match Command::decode(body)
        .map_err(|error| CallError::never(Code::Invalid, error.to_string()))?
    {
        Command::Transact(transact) => {
            let bulk = Bulk { transact, clears: Vec::new(), parts: Vec::new() };
            PlannedWrite::encoded(&bulk, body.clone()).map(Checked::Commit)
        }
        Command::Bulk(bulk) => PlannedWrite::encoded(&bulk, body.clone()).map(Checked::Commit),
        Command::Part(part) => {
            part.check_size().map_err(too_large)?;
            if part.format() > BULK_FORMAT {
                return Err(CallError::never(
                    Code::TooLarge,
                    "a part with so long a fact must be written in pieces",
                ));
            }
            Ok(Checked::Part(
                part.id,
                SettingsWrite::of_part(&part)?,
                Some(Growth::of(&part.terms, &part.inserts)),
            ))
        }
        Command::Piece(piece) => {
            piece.check_size().map_err(too_large)?;
            // One piece may be a whole part.
            Ok(Checked::Part(piece.id, SettingsWrite::of_joined(&piece.bytes)?, None))
        }
        _ => Err(CallError::never(Code::Denied, "clients may append nothing but transactions")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use beam_wire::command::{Builder, ERASURE, PartBuilder, Piece, SHORT_FACT_BYTES_MAX, Writer};
    use beam_wire::{DatabaseId, Epoch, LogIndex, Term};

    #[test]
    fn a_body_is_a_transaction_or_refused() {
        let id = TransactionId::new(LogIndex(7), 1);
        let body =
            Command::Transact(Builder::new().build(Epoch(2), id, LogIndex(8), vec![3])).encode();
        let Ok(Checked::Commit(write)) = check(&body) else { panic!("it is a transaction") };
        assert_eq!(
            (write.epoch, write.id, write.reads.index, write.reads.paths),
            (Epoch(2), id, LogIndex(8), vec![3])
        );
        let part = Command::Part(PartBuilder::new().build(id));
        assert!(matches!(check(&part.encode()), Ok(Checked::Part(of, ..)) if of == id));

        let refusal =
            |body: &[u8]| check(&Bytes::copy_from_slice(body)).err().map(|error| error.code);
        let forged = Stamp::untimed(Writer { client: "another".parse().unwrap(), user: None });
        assert_eq!(refusal(&Command::Upgrade(1).encode()), Some(Code::Denied));
        assert_eq!(refusal(&forged.put_on(&body)), Some(Code::Denied));
        let elsewhere = Envelope::In(DatabaseId(7));
        assert_eq!(refusal(&elsewhere.put_on(&body)), Some(Code::Denied));
        let piece = Command::Piece(Piece { id, bytes: elsewhere.put_on(&part.encode()) });
        assert_eq!(refusal(&piece.encode()), Some(Code::Denied));
        assert_eq!(refusal(ERASURE), Some(Code::Invalid));
        assert_eq!(refusal(&[1, 0, 0]), Some(Code::Invalid));
        assert_eq!(refusal(&[&[4], &body[1..]].concat()), Some(Code::Invalid));

        // A long term compresses well on disk, but is sent uncompressed to readers.
        let mut long = PartBuilder::new();
        let iri = |text: &str| Term::Iri(text.into());
        long.add_terms(
            true,
            &[iri("x:s"), iri("x:p"), Term::string("x".repeat(SHORT_FACT_BYTES_MAX))],
            None,
        )
        .unwrap();
        assert_eq!(refusal(&Command::Part(long.build(id)).encode()), Some(Code::TooLarge));
    }
}
