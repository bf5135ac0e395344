//! The history of a database as JSON documents, for the command line and for HTTP. Terms are
//! written as in N-Triples.

use crate::write::text;
use beam_wire::message::api::FactChange;
use beam_wire::message::history::{History, Reverted, TransactionRecord};
use beam_wire::message::loads::{HistoryRow, HistoryRows, LoadRecord};
use beam_wire::term::TermError;
use beam_wire::{Term, Version};
use serde_json::{Value, json};

/// A subject or the name of a graph: an IRI with or without angle brackets, or `_:label`.
///
/// # Errors
/// If it is neither an absolute IRI nor a label.
pub fn parse_node(text: &str) -> Result<Term, String> {
    let iri = text.strip_prefix('<').and_then(|text| text.strip_suffix('>')).unwrap_or(text);
    let term = text
        .strip_prefix("_:")
        .map_or_else(|| Term::Iri(iri.to_owned()), |label| Term::Blank(label.to_owned()));
    term.check().map_err(|error| error.to_string())?;
    Ok(term)
}

/// A part of the history in two ways: as single transactions, and with one row for each load.
pub fn list(history: &History, rows: &HistoryRows) -> Value {
    let row = |HistoryRow { record, load: of }: &HistoryRow| {
        let mut document = transaction(record);
        document["load"] = of.as_ref().map(load).into();
        document
    };
    json!({
        "transactions": Value::from_iter(history.transactions.iter().map(transaction)),
        "more_until": history.more_until.map(|version| version.to_string()),
        "rows": Value::from_iter(rows.rows.iter().map(row)),
        "next_page": rows.next.as_ref().map(ToString::to_string),
    })
}

fn transaction(
    TransactionRecord { version, time, writer, inserted, deleted }: &TransactionRecord,
) -> Value {
    json!({
        "version": version.to_string(),
        "time": time.map(|time| time.to_string()),
        "client": writer.as_ref().map(|writer| &writer.client),
        "user": writer.as_ref().map(|writer| &writer.user),
        "inserted": inserted,
        "deleted": deleted,
    })
}

fn load(LoadRecord { id, first, transactions, files, file_count, is_exact }: &LoadRecord) -> Value {
    json!({
        "id": id.to_string(),
        "first_version": first.to_string(),
        "transactions": transactions,
        "files": files,
        "file_count": file_count,
        "exact": is_exact,
    })
}

/// An inserted or deleted fact.
///
/// # Errors
/// If it is not valid RDF.
pub fn change(
    FactChange { inserted, fact: [subject, predicate, object], graph }: &FactChange,
) -> Result<Value, TermError> {
    Ok(json!({
        "change": if *inserted { "inserted" } else { "deleted" },
        "subject": text(subject)?,
        "predicate": text(predicate)?,
        "object": text(object)?,
        "graph": graph.as_ref().map(text).transpose()?,
    }))
}

/// The plan or the outcome of a revert.
///
/// # Errors
/// If a conflicting fact is not valid RDF.
pub fn reverted(reverted: &Reverted) -> Result<Value, TermError> {
    let conflict = |(version, conflict): &(Version, FactChange)| {
        let mut document = change(conflict)?;
        document["version"] = version.to_string().into();
        Ok(document)
    };
    Ok(json!({
        "committed": reverted.version.map(|version| version.to_string()),
        "inserted": reverted.inserted,
        "deleted": reverted.deleted,
        "conflicts": reverted.conflicts,
        "late_conflicts": reverted.late_conflicts,
        "listed_conflicts": reverted
            .listed
            .iter()
            .map(conflict)
            .collect::<Result<Vec<_>, TermError>>()?,
    }))
}

/// The changes that a revert leaves in effect in the graph of the shapes, or in that of the
/// settings.
pub fn not_undone(graph: &str, changes: u64) -> Value {
    json!({ "graph": format!("<{graph}>"), "changes": changes })
}
