//! Samples of the calls about open transactions.

use super::values::version;
use super::{Samples, hex};
use beam_wire::message::open::*;
use beam_wire::message::request::{
    ApiEvaluate, BeginOptions, CommitOptions, QueryBody, QueryOptions, TemplateGraphs,
    UpdateOptions,
};
use beam_wire::message::scope::Scope;
use beam_wire::message::tagged::Encoded;
use beam_wire::settings::Isolation;
use beam_wire::{Position, Term};

pub fn add(samples: &mut Samples) {
    let key = TransactionKey::new("api-va".parse().unwrap(), version(), 300);
    let transaction = Opened { key: key.clone(), user: "ann".parse().ok() };
    samples.text("TransactionKey", "text", key.to_string());
    samples.text(
        "TransactionKey",
        "id",
        format!("{:032x}", transaction.id(&Default::default()).random),
    );
    samples.add("one", key);
    samples
        .add("one", ApiBegin { user: transaction.user.clone(), options: BeginOptions::default() });
    let begin = ApiBegin {
        user: None,
        options: BeginOptions { isolation: Some(Isolation::ReadCommitted) },
    };
    samples.text("ApiBegin", "isolation", hex(&Encoded::of(&begin).bytes()));
    samples.add("serializable", Isolation::Serializable);
    samples.add("snapshot", Isolation::Snapshot);
    samples.add("read_committed", Isolation::ReadCommitted);
    samples.add("one", ApiKeepAlive { transaction: transaction.clone() });
    let commit = ApiCommit {
        transaction: transaction.clone(),
        may_write: true,
        options: CommitOptions::default(),
    };
    samples.add("one", commit.clone());
    let scope = Scope { write: Some(Default::default()), ..Scope::default() };
    let commit = ApiCommit { options: CommitOptions { scope, protects_settings: true }, ..commit };
    samples.text("ApiCommit", "rights", hex(&Encoded::of(&commit).bytes()));
    samples.add("one", ApiTransactions { user: transaction.user.clone(), cancel: Some(300) });
    let (client, user, database) =
        ("app".parse().unwrap(), transaction.user.clone(), Default::default());
    let time = std::time::Duration::from_millis(1500);
    samples.add("one", OpenRecord { id: 300, client, user, database, time, memory_bytes: 7 });
    samples.add("one", ApiRollback { transaction: transaction.clone() });

    let term = || Term::Iri("urn:a".into());
    let bindings = vec![("s".to_owned(), term())];
    let options = UpdateOptions {
        bindings: bindings.clone(),
        deletes_from_all_graphs: true,
        ..Default::default()
    };
    let step =
        ApiStep { transaction: transaction.clone(), sparql: Some("DROP ALL".into()), options };
    samples.text("ApiStep", "update", hex(&Encoded::of(&step).bytes()));
    let options = QueryOptions { bindings, open: Some(transaction), ..Default::default() };
    let query = ApiEvaluate {
        body: QueryBody::Sparql("ASK {}".into()),
        position: Position::Latest,
        options,
    };
    samples.text("ApiEvaluate", "open", hex(&Encoded::of(&query).bytes()));

    samples
        .add("both", TemplateGraphs { insert: Some("urn:g".into()), delete: vec!["urn:h".into()] });
    samples.add("kept", StepReply { kept_in: Some(term()) });
    samples.add("last", EditsPiece { bytes: "edits".into(), is_last: true });
    samples.add("insert", Edit::Insert([term(), term(), term()], Some(term())));
    samples.add("delete", Edit::Delete([term(), term(), term()], None));
    for (label, graphs) in
        [("all", Graphs::All), ("default", Graphs::Default), ("named", Graphs::Named(term()))]
    {
        samples.add(label, Edit::DeleteMatching { pattern: [Some(term()), None, None], graphs });
    }
}
