//! `beam update`: runs a SPARQL update as one transaction.

use super::database::DatabaseConnection;
use super::remote::{self, Gateway, Target};
use super::sparql::Visible;
use super::sparql::bind::{Bindings, require_current};
use super::sparql::hint::{self, Caller};
use super::{Output, runtime, sparql};
use anyhow::{Result, ensure};
use beam_client::{Client, Effect, Outcome, Position, Statement, UpdateReport, Version};
use beam_engine::{Request, Written};
use beam_rdf::prefixes::Prefixes;
use reqwest::Method;
use reqwest::header::CONTENT_TYPE;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

#[derive(clap::Args)]
pub struct Args {
    /// A SPARQL 1.1 update; - reads it from stdin, @FILE from a file
    sparql: String,
    /// Return only once a continuous backup has the update
    #[arg(long)]
    archived: bool,
    /// Delete a triple from all graphs if neither GRAPH nor WITH names one, as RDF4J does; by default only from the stored default graph
    #[arg(long)]
    delete_from_all_graphs: bool,
    /// Output format
    #[arg(long, value_enum, default_value_t = Output::Table)]
    output: Output,
    #[command(flatten)]
    bindings: Bindings,
    #[command(flatten)]
    visible: Visible,
    #[command(flatten)]
    connection: DatabaseConnection,
}

pub fn run(args: Args, target: Option<Target>) -> Result<()> {
    let text = sparql::read(&args.sparql)?;
    if let Some(target) = target {
        return target
            .run(args.connection.cluster.limit(), async |gateway| through_gateway(&args, &text, gateway).await);
    }
    runtime()?.block_on(args.connection.with_client(async |client| {
        let known = match Written::undeclared(&text).is_empty() {
            true => Prefixes::common(),
            false => sparql::known_prefixes(client, Position::Latest).await?,
        };
        let written = args.bindings.written(&text, Request::Update, &known)?;
        ensure!(
            !args.archived || !client.backups().await?.is_empty(),
            "--archived needs a continuous backup, and the cluster has none. Nothing was changed: start one with \
             `beam backup URL --follow`"
        );
        let statement = args.visible.statement(&written).delete_from_all_graphs(args.delete_from_all_graphs);
        let statement = args.bindings.in_statement(statement);
        let version = commit(client, &written, &statement, args.output, Caller::Command).await?;
        if args.archived {
            client.archived(version).await?;
        }
        Ok(())
    }))
}

/// What a gateway says of an update. One that was sent twice is not counted.
#[derive(Deserialize)]
struct Updated {
    version: String,
    inserted: Option<u64>,
    deleted: Option<u64>,
    exact: bool,
    notice: Option<Notice>,
}

/// Why an update may not have done what was meant.
#[derive(Deserialize, Serialize)]
struct Notice {
    code: String,
    message: String,
}

async fn through_gateway(args: &Args, text: &str, gateway: &Gateway) -> Result<()> {
    let known = match Written::undeclared(text).is_empty() {
        true => Prefixes::common(),
        false => gateway.known_prefixes(&[("at", "latest")]).await?,
    };
    let written = args.bindings.written(text, Request::Update, &known)?;
    // The gateway would count places in the text with its added prefixes, and would resolve relative IRIs against its own URL.
    if let Some(mistake) = written.mistake() {
        return Err(mistake.into());
    }
    match args.delete_from_all_graphs {
        true => require_current(gateway, "--delete-from-all-graphs").await?,
        false => args.bindings.check(gateway).await?,
    }
    let from_all_graphs = args.delete_from_all_graphs.then_some(("delete-from-all-graphs", "true"));
    let url = args.bindings.in_url(gateway.url_to_read("sparql", args.visible, from_all_graphs.as_slice()))?;
    let request = gateway
        .request(Method::POST, url)
        .header(CONTENT_TYPE, "application/sparql-update")
        .header("prefer", if args.archived { "return=representation, archived" } else { "return=representation" })
        .body(written.complete());
    let response =
        gateway.write(request).await.map_err(|failure| failure.renaming("`Prefer: archived`", "--archived"))?;

    let Updated { version, inserted, deleted, exact, notice } = remote::json(gateway, response).await?;
    let effect = inserted.zip(deleted).map(|(inserted, deleted)| Effect { inserted, deleted, exact });
    let outcome = Outcome { version: remote::version_of(gateway, &version)?, attempts: 1 };
    let mut document = document(&outcome, effect);
    // A gateway does not say how many there were.
    document["attempts"] = Value::Null;
    print(args.output, &text_of(&outcome, effect), document, notice.as_ref());
    if needs_hint(effect, args.delete_from_all_graphs) {
        hint::through_gateway(gateway, &written, args.visible, &version).await;
    }
    Ok(())
}

/// Runs an update, prints to stdout what it did, and returns its version.
pub async fn commit(
    client: &Client,
    written: &Written<'_>,
    statement: &Statement,
    output: Output,
    caller: Caller,
) -> Result<Version> {
    let updated = client.update_with_report(statement, None, true).await;
    let UpdateReport { outcome, effect, notice, .. } = updated.map_err(|error| sparql::explain(error, written))?;
    let notice = notice.map(|notice| Notice { code: notice.code().into(), message: notice.to_string() });
    print(output, &text_of(&outcome, effect), document(&outcome, effect), notice.as_ref());
    if needs_hint(effect, statement.deletes_from_all_graphs) {
        hint::after_update(client, written, statement, outcome.version, caller).await;
    }
    Ok(outcome.version)
}

/// Prints the text or the document to stdout, and the notice to stderr.
fn print(output: Output, text: &str, mut document: Value, notice: Option<&Notice>) {
    if let Some(notice) = notice {
        document["notice"] = json!(notice);
    }
    match output {
        Output::Table => println!("{text}"),
        Output::Json => println!("{document}"),
    }
    if let Some(Notice { message, .. }) = notice {
        eprintln!("{message}");
    }
}

/// Whether an update has changed nothing, and the reason may be that it has looked in the wrong graph.
fn needs_hint(effect: Option<Effect>, deletes_from_all_graphs: bool) -> bool {
    matches!(effect, Some(Effect { inserted: 0, deleted: 0, .. })) && !deletes_from_all_graphs
}

/// What an update did, for people. The effect may be unknown.
fn text_of(outcome: &Outcome, effect: Option<Effect>) -> String {
    let committed = format!("committed at version {}", outcome.version);
    let Some(Effect { inserted, deleted, exact }) = effect else { return format!("{committed} (facts not counted)") };
    let facts = if inserted == 1 { "fact" } else { "facts" };
    match (inserted, deleted, exact) {
        (0, 0, true) => format!("{committed}: nothing changed"),
        (_, _, true) => format!("{committed}: {inserted} {facts} inserted, {deleted} deleted"),
        (_, _, false) => format!("{committed}: at most {inserted} {facts} inserted, {deleted} deleted"),
    }
}

/// As [`text_of`], for programs.
fn document(outcome: &Outcome, effect: Option<Effect>) -> Value {
    let Outcome { version, attempts } = outcome;
    let mut document =
        json!({ "version": 1, "epoch": version.epoch.0, "index": version.index.0, "attempts": attempts });
    if let Some(Effect { inserted, deleted, exact }) = effect {
        document["inserted"] = inserted.into();
        document["deleted"] = deleted.into();
        document["exact"] = exact.into();
    }
    document
}

#[cfg(test)]
mod tests {
    use super::*;
    use beam_wire::{Epoch, LogIndex, Version};

    #[test]
    fn an_update_says_how_many_facts_it_changed() {
        let outcome = Outcome { version: Version { epoch: Epoch(1), index: LogIndex(57) }, attempts: 1 };
        let text = |inserted, deleted, exact| text_of(&outcome, Some(Effect { inserted, deleted, exact }));
        assert_eq!(text(3, 1, true), "committed at version 1.57: 3 facts inserted, 1 deleted");
        assert_eq!(text(1, 0, true), "committed at version 1.57: 1 fact inserted, 0 deleted");
        assert_eq!(text(0, 0, true), "committed at version 1.57: nothing changed");
        assert_eq!(text(70_000, 0, false), "committed at version 1.57: at most 70000 facts inserted, 0 deleted");
        assert_eq!(text_of(&outcome, None), "committed at version 1.57 (facts not counted)");
    }

    #[test]
    fn keys_of_the_first_release_stay() {
        let outcome = Outcome { version: Version { epoch: Epoch(1), index: LogIndex(57) }, attempts: 2 };
        let old = json!({ "version": 1, "epoch": 1, "index": 57, "attempts": 2 });
        assert_eq!(document(&outcome, None), old);
        let new = document(&outcome, Some(Effect { inserted: 3, deleted: 1, exact: true }));
        assert_eq!(
            (&new["inserted"], &new["deleted"], &new["exact"], &new["index"]),
            (&json!(3), &json!(1), &json!(true), &json!(57))
        );
    }
}
