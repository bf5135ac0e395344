//! The tool `update`: a SPARQL update, with its counts and the command that undoes it.

use super::output::Finished;
use super::query::check_local;
use super::tools::{Argument, Arguments, BINDINGS, Kind, Operation, Tool};
use crate::http::problem::Problem;
use crate::pipeline::conditional::Committed;
use crate::pipeline::exchange::Exchange;
use crate::pipeline::write::{Change, write};
use crate::protocols::sparql;
use beam_client::Effect;
use beam_engine::Request;
use beam_wire::DatabaseName;

pub const TOOL: Tool = Tool {
    name: "update",
    title: "Change the data",
    description: "Runs a SPARQL update as one transaction. Declare every prefix that you use, and \
                  try the WHERE with `query` first. To change facts of a named graph, name that \
                  graph. Returns how many facts were inserted and deleted, and the command that \
                  undoes it: show that command to the user. SERVICE and LOAD are off.",
    arguments: &[
        Argument { name: "update", kind: Kind::RequiredText, description: "The SPARQL update." },
        BINDINGS,
        Argument {
            name: "delete-from-all-graphs",
            kind: Kind::Switch,
            description: "Lets a DELETE without GRAPH delete from all graphs, and not only from \
                          the default graph.",
        },
    ],
    operation: Operation::Update,
    run: |exchange, arguments| Box::pin(run(exchange, arguments)),
};

const NO_CHANGE: &str = "Nothing changed: inserted 0, deleted 0.";

async fn run(exchange: &Exchange<'_>, arguments: &Arguments) -> Result<Finished, Problem> {
    let text = arguments.text("update").unwrap_or_default();
    check_local(text)?;
    let statement = sparql::statement(exchange, Request::Update, text)?.forbid_federation();
    let written = match write(exchange, Change::CountedUpdate(&statement)).await {
        Ok(written) => written,
        Err(problem) => return Err(sparql::explain(exchange, Request::Update, text, problem).await),
    };

    let Committed { version, notice, .. } = &written.committed;
    let mut text =
        format!("Version {version}\n{}\n", summary(&written.committed, exchange.database));
    if let Some(notice) = notice {
        text += &format!("{:.2000}\n", notice.to_string());
    }
    Ok(Finished { text, version: *version, written: Some(written) })
}

fn summary(committed: &Committed, database: &DatabaseName) -> String {
    // An update without effect returns the version that it has read. A revert of that version would
    // undo another's write.
    let counts = match committed.effect {
        Some(Effect { inserted: 0, deleted: 0, .. }) => return NO_CHANGE.to_owned(),
        Some(Effect { inserted, deleted, exact: true }) => {
            format!("inserted {inserted}, deleted {deleted}")
        }
        Some(Effect { inserted, deleted, .. }) => {
            format!("inserted at most {inserted}, deleted at most {deleted}")
        }
        None => "the facts were not counted".to_owned(),
    };
    let option =
        if database.is_default() { String::new() } else { format!(" --database {database}") };
    format!("Committed: {counts}.\nTo undo it: beam revert {}{option}", committed.version)
}
