//! Commands of the shell itself.

use super::load;
use super::session::{Flow, Session};
use crate::options::sparql::Visible;
use crate::output::results::Format;
use anyhow::{Context, Result, bail};
use beam_client::Position;
use beam_wire::own::own_statement;
use beam_wire::settings::check_prefix;
use clap::ValueEnum;

/// A command.
pub struct Command {
    /// Without its dot.
    pub name: &'static str,
    /// What follows it.
    arguments: &'static str,
    /// What it does.
    about: &'static str,
}

/// All commands, in the order of the help.
pub const COMMANDS: [Command; 10] = [
    Command { name: "help", arguments: "", about: "show this list" },
    Command {
        name: "load",
        arguments: "FILE...",
        about: "load RDF files; .load --help lists its options",
    },
    Command { name: "graphs", arguments: "", about: "list the graphs, and count their facts" },
    Command { name: "union", arguments: "[on|off]", about: "read all graphs as one default graph" },
    Command {
        name: "prefix",
        arguments: "[NAME: IRI]",
        about: "list the prefixes, or declare one for this session",
    },
    Command {
        name: "explain",
        arguments: "[QUERY]",
        about: "show the plan of a query, or of the last one",
    },
    Command {
        name: "analyze",
        arguments: "[QUERY]",
        about: "run it, and show the plan with its rows and times",
    },
    Command {
        name: "format",
        arguments: "[NAME]",
        about: "table, json, csv, tsv, xml; triples: ttl, nt, jsonld, rdf",
    },
    Command { name: "timing", arguments: "[on|off]", about: "show how long each statement takes" },
    Command { name: "quit", arguments: "", about: "leave; so does Ctrl-D" },
];

/// Each graph with the number of its facts, the default graph first.
const GRAPHS: &str = "SELECT ?graph ?facts {
    { SELECT ('default graph' AS ?graph) (COUNT(*) AS ?facts) { ?s ?p ?o } }
    UNION { SELECT ?graph (COUNT(*) AS ?facts) { GRAPH ?graph { ?s ?p ?o } } GROUP BY ?graph }
} ORDER BY DESC(isLiteral(?graph)) ?graph";

/// The text of `.help`.
pub fn help() -> String {
    let mut text = String::from(
        "SPARQL runs when you press Enter. End a multi-line statement with ; or an empty \
         line.\nCtrl-C stops a query. Tab completes keywords, prefixed names and these \
         commands:\n\n",
    );
    for Command { name, arguments, about } in &COMMANDS {
        text += &format!("  {:<22} {about}\n", format!(".{name} {arguments}"));
    }
    text
}

/// Runs a command: its name, and what follows it.
pub async fn run(session: &mut Session, command: &str) -> Result<Flow> {
    let (name, argument) = command.split_once(char::is_whitespace).unwrap_or((command, ""));
    let argument = argument.trim().trim_end_matches(';').trim_end();
    match (name, argument) {
        ("quit" | "exit" | "q", "") => return Ok(Flow::Quit),
        ("help" | "h" | "?", _) => print!("{}", help()),
        ("load", _) => {
            session.forget_database_prefixes();
            load::run(&session.client, &session.connection, argument).await?;
        }
        ("graphs", "") => {
            session
                .query(
                    &own_statement(GRAPHS),
                    Visible {
                        union_default_graph: Some(false),
                        infer: Some(false),
                        ..Visible::default()
                    },
                )
                .await?
        }
        ("union", _) => {
            if !argument.is_empty() {
                session.visible.union_default_graph = Some(switch(name, argument)?);
            }
            match session.visible.union_default_graph {
                Some(is_on) => println!("union is {}", on_or_off(is_on)),
                None => {
                    let is_on =
                        session.client.settings(Position::Latest).await?.union_default_graph;
                    println!("union is {}, by the setting of the database", on_or_off(is_on));
                }
            }
        }
        ("explain" | "analyze", "") => {
            let none = || {
                format!(
                    "there is no query yet: write one after the command, as in .{name} ASK {{ ?s \
                     ?p ?o }}"
                )
            };
            let sparql = session.last_query.clone().with_context(none)?;
            session.plan(&sparql, name == "analyze").await?;
        }
        ("timing", _) => {
            session.timing =
                if argument.is_empty() { !session.timing } else { switch(name, argument)? };
            println!("timing is {}", on_or_off(session.timing));
        }
        ("format", "") => {
            let name = session
                .format
                .and_then(|format| Some(format.to_possible_value()?.get_name().to_owned()));
            println!("{}", name.as_deref().unwrap_or("table, and ttl for triples"));
        }
        ("format", name) => {
            session.format = Some(Format::from_str(name, true).map_err(|_| unknown_format(name))?)
        }
        ("prefix", "") => {
            session.prefixes().await?.iter().for_each(|(name, iri)| println!("{name}: <{iri}>"))
        }
        ("prefix", declared) => {
            let parts = declared.split_once(':').map(|(name, iri)| (name.trim(), iri.trim()));
            let bare =
                parts.map(|(name, iri)| (name, iri.trim_start_matches('<').trim_end_matches('>')));
            let valid = bare.filter(|(name, iri)| check_prefix(name, iri).is_ok());
            let (name, iri) = valid.with_context(|| {
                format!("write .prefix ex: <http://example.org/>, not {declared:?}")
            })?;
            session.declared.add(name, iri);
        }
        ("graphs" | "quit", _) => bail!(".{name} takes no argument"),
        _ => bail!("there is no command .{command}: see .help"),
    }
    Ok(Flow::Next)
}

fn switch(command: &str, argument: &str) -> Result<bool> {
    match argument {
        "on" => Ok(true),
        "off" => Ok(false),
        other => bail!(".{command} is on or off, not {other:?}"),
    }
}

fn on_or_off(is_on: bool) -> &'static str {
    if is_on { "on" } else { "off" }
}

fn unknown_format(name: &str) -> anyhow::Error {
    let names = Format::value_variants()
        .iter()
        .filter_map(|format| Some(format.to_possible_value()?.get_name().to_owned()));
    anyhow::anyhow!(
        "there is no format {name:?}: use one of {}",
        names.collect::<Vec<_>>().join(", ")
    )
}
