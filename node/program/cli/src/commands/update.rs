//! `beam update`: runs a SPARQL update as one transaction.

use crate::client::{At, Database, DatabaseCommand, Sparql, Updated};
use crate::options::bindings::Bindings;
use crate::options::database::DatabaseConnection;
use crate::options::report::Output;
use crate::options::sparql::{self, Visible};
use crate::output::hints::{self, Caller};
use anyhow::Result;
use beam_client::Effect;
use beam_engine::SourceText;
use beam_rdf::prefixes::Prefixes;
use serde_json::{Value, json};

#[derive(clap::Args)]
pub struct Args {
    /// A SPARQL 1.1 update; - reads it from stdin, @FILE from a file
    sparql: String,
    /// Return only once a continuous backup has the update
    #[arg(long)]
    archived: bool,
    /// Delete a triple from all graphs if neither GRAPH nor WITH names one, as RDF4J does; by
    /// default only from the stored default graph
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

impl DatabaseCommand for Args {
    type Prepared = String;

    fn connection(&self) -> &DatabaseConnection {
        &self.connection
    }

    fn prepare(&self) -> Result<String> {
        sparql::read(&self.sparql)
    }

    async fn run(&self, text: String, database: &dyn Database) -> Result<()> {
        let known = match SourceText::undeclared(&text).is_empty() {
            true => Prefixes::common(),
            false => database.prefixes(&At::latest()).await?,
        };
        let written = self.bindings.written(&text, beam_engine::Request::Update, &known)?;
        let statement =
            self.visible.statement(&written).delete_from_all_graphs(self.delete_from_all_graphs);
        let update = Sparql { written: &written, statement: self.bindings.in_statement(statement) };

        let updated =
            database.update(&update, self.archived, &|updated| print(updated, self.output)).await?;
        explain(database, &update, &updated, Caller::Command).await;
        Ok(())
    }
}

/// Prints to stdout what an update did, and its notice to stderr.
pub fn print(updated: &Updated, output: Output) {
    match output {
        Output::Table => println!("{}", text_of(updated)),
        Output::Json => println!("{}", document(updated)),
    }
    if let Some(notice) = &updated.notice {
        eprintln!("{}", notice.message);
    }
}

/// Gives a hint if an update has changed nothing, and the reason may be that it has looked in the
/// wrong graph.
pub async fn explain(
    database: &dyn Database,
    update: &Sparql<'_>,
    updated: &Updated,
    caller: Caller,
) {
    let has_changed_nothing =
        matches!(updated.effect, Some(Effect { inserted: 0, deleted: 0, .. }));
    if has_changed_nothing && !update.statement.deletes_from_all_graphs {
        hints::explain_nothing(database, update, &At::version(updated.version), caller).await;
    }
}

/// What an update did, for people. The effect may be unknown.
fn text_of(updated: &Updated) -> String {
    let committed = format!("committed at version {}", updated.version);
    let Some(Effect { inserted, deleted, exact }) = updated.effect else {
        return format!("{committed} (facts not counted)");
    };
    let facts = if inserted == 1 { "fact" } else { "facts" };
    match (inserted, deleted, exact) {
        (0, 0, true) => format!("{committed}: nothing changed"),
        (_, _, true) => format!("{committed}: {inserted} {facts} inserted, {deleted} deleted"),
        (_, _, false) => {
            format!("{committed}: at most {inserted} {facts} inserted, {deleted} deleted")
        }
    }
}

/// As [`text_of`], for programs.
fn document(updated: &Updated) -> Value {
    let Updated { version, attempts, effect, notice } = updated;
    let mut document = json!({
        "version": 1,
        "epoch": version.epoch.0,
        "index": version.index.0,
        "attempts": attempts,
    });
    if let Some(Effect { inserted, deleted, exact }) = *effect {
        document["inserted"] = inserted.into();
        document["deleted"] = deleted.into();
        document["exact"] = exact.into();
    }
    if let Some(notice) = notice {
        document["notice"] = json!(notice);
    }
    document
}

#[cfg(test)]
mod tests {
    use super::*;
    use beam_wire::{Epoch, LogIndex, Version};

    fn updated(effect: Option<Effect>) -> Updated {
        Updated {
            version: Version { epoch: Epoch(1), index: LogIndex(57) },
            attempts: Some(2),
            effect,
            notice: None,
        }
    }

    #[test]
    fn an_update_says_how_many_facts_it_changed() {
        let text =
            |inserted, deleted, exact| text_of(&updated(Some(Effect { inserted, deleted, exact })));
        assert_eq!(text(3, 1, true), "committed at version 1.57: 3 facts inserted, 1 deleted");
        assert_eq!(text(1, 0, true), "committed at version 1.57: 1 fact inserted, 0 deleted");
        assert_eq!(text(0, 0, true), "committed at version 1.57: nothing changed");
        assert_eq!(
            text(70_000, 0, false),
            "committed at version 1.57: at most 70000 facts inserted, 0 deleted"
        );
        assert_eq!(text_of(&updated(None)), "committed at version 1.57 (facts not counted)");
    }

    #[test]
    fn keys_of_the_first_release_stay() {
        let old = json!({ "version": 1, "epoch": 1, "index": 57, "attempts": 2 });
        assert_eq!(document(&updated(None)), old);
        let new = document(&updated(Some(Effect { inserted: 3, deleted: 1, exact: true })));
        assert_eq!(
            (&new["inserted"], &new["deleted"], &new["exact"], &new["index"]),
            (&json!(3), &json!(1), &json!(true), &json!(57))
        );
    }
}
