//! The tool `query`: SPARQL as the assistant wrote it.

use super::labels::Labels;
use super::output::{Cell, Finished, Output};
use super::reader::visible_prefixes;
use super::tools::{AT, Argument, Arguments, BINDINGS, Kind, Operation, Tool};
use crate::http::problem::Problem;
use crate::pipeline::exchange::Exchange;
use crate::pipeline::read;
use crate::protocols::sparql;
use beam_client::Shape;
use beam_engine::{Request, SourceText};
use beam_wire::Position;

pub const TOOL: Tool = Tool {
    name: "query",
    title: "Run a SPARQL query",
    description: "Runs a SPARQL query (SELECT, ASK, CONSTRUCT or DESCRIBE), and returns a table \
                  with tabs between its columns. Declare every prefix that you use. The result \
                  stops at 200 rows or 32 KiB, and says so: count and aggregate in the query. It \
                  cannot change data, and SERVICE is off.",
    arguments: &[
        Argument { name: "query", kind: Kind::RequiredText, description: "The SPARQL query." },
        AT,
        BINDINGS,
    ],
    operation: Operation::Query,
    run: |exchange, arguments| Box::pin(run(exchange, arguments)),
};

const ADVICE: &str = "Aggregate, select less, or read on with ORDER BY, LIMIT and OFFSET and with \
                      this version as `at`.";

async fn run(exchange: &Exchange<'_>, arguments: &Arguments) -> Result<Finished, Problem> {
    let text = arguments.text("query").unwrap_or_default();
    check_local(text)?;
    let statement = sparql::query_statement(exchange, text).await?.forbid_federation();
    let position = read::position(exchange).await?;
    let client = exchange.client()?;
    let mut answer = match client.query_statement(&statement, position).await {
        Ok(answer) => answer,
        Err(error) => {
            return Err(Box::pin(sparql::explain(exchange, Request::Query, text, error)).await);
        }
    };

    let settings = exchange.known.settings(&client, answer.version()).await?;
    let known = visible_prefixes(exchange, &settings);
    let written = SourceText::new(text, Request::Query, &known);
    let labels = Labels::new();
    let mut output = Output::new(answer.version(), written.prefixes(), &labels);

    match answer.shape() {
        Shape::Boolean(value) => output.say(value.to_string()),
        Shape::Graph => output.say("\nsubject\tpredicate\tobject"),
        Shape::Solutions { variables } => {
            output.say(format!(
                "\n{}",
                Vec::from_iter(variables.iter().map(|name| format!("?{name}"))).join("\t")
            ));
        }
    }
    while !output.is_full()
        && let Some(row) = answer.next().await?
    {
        output.row(row.iter().map(|term| Cell::Term(term.as_ref())));
    }

    let rows = output.rows();
    exchange.record.rows(rows as u64);
    let is_table = answer.boolean().is_none() && !output.is_full();
    let mut finished = output.finish(ADVICE);
    if is_table {
        finished.text += &format!("\n{rows} {}\n", if rows == 1 { "row" } else { "rows" });
    }
    if let Some(notice) = answer.notice() {
        finished.text += &format!("Notice: {:.1000}\n", notice.to_string());
    }
    Ok(finished)
}

/// Refuses a text that would call another server: data could instruct an assistant to send other
/// data there.
pub fn check_local(text: &str) -> Result<(), Problem> {
    if beam_engine::calls_out(text) {
        return Err(Problem::denied(
            "SERVICE and LOAD are off for MCP. Use only the data of this database",
        ));
    }
    Ok(())
}

/// Advice for an invalid text: the declarations that it lacks, as far as the database knows them.
/// Otherwise empty.
pub async fn missing_prefixes(exchange: &Exchange<'_>, text: &str) -> String {
    let undeclared = SourceText::undeclared(text);
    if undeclared.is_empty() {
        return String::new();
    }
    // The mistake in the text is the error to report, also if the settings cannot be read.
    let Ok(settings) =
        exchange.client_within(exchange.caller.limits.timeout).settings(Position::Recent).await
    else {
        return String::new();
    };

    let known = visible_prefixes(exchange, &settings);
    let missing = known.iter().filter(|(name, _)| undeclared.contains(name));
    let declarations = String::from_iter(
        missing.map(|(name, namespace)| format!("\nPREFIX {name}: <{namespace}>")),
    );
    if declarations.is_empty() {
        declarations
    } else {
        format!("\nThe text lacks these declarations:{declarations}")
    }
}
