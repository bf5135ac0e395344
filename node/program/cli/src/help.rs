//! How a user finds a command: the groups of `beam --help`, and suggestions for a word that is no
//! command.

pub mod examples;

use clap::builder::StyledStr;
use clap::error::{ContextKind, ContextValue, ErrorKind};
use clap::{Command, Error};

/// The headings of `beam --help`, with their commands.
const GROUPS: &[(&str, &[&str])] = &[
    ("Run a database", &["serve", "demo", "dev", "node", "http"]),
    (
        "Query and change data",
        &["query", "update", "shell", "load", "patch", "export", "history", "changes", "revert"],
    ),
    ("Keep several databases", &["database"]),
    ("Settings and rules of the data", &["config", "index", "validate", "inference"]),
    ("Watch and maintain", &["status", "repairs", "cancel", "allow", "verify", "erase"]),
    ("Back up", &["backup", "verify-backup", "restore"]),
    ("Set up and change a cluster", &["topology", "cert", "token", "views", "log"]),
];

/// The heading of all commands that no group names.
const OTHERS: &str = "Other commands";

/// What users of other databases type, and what does that here.
const MEANT: &[(&[&str], &str)] = &[
    (&["import", "add", "upload", "ingest", "put"], "to load RDF files, run `beam load FILE`"),
    (&["dump", "save", "download"], "to write RDF, run `beam export FILE`"),
    (
        &["graphs", "graph", "list", "ls"],
        "to list the graphs, run `beam query 'SELECT DISTINCT ?g { GRAPH ?g {} }'`",
    ),
    (
        &["count", "size", "stats"],
        "to count the facts, run `beam query 'SELECT (COUNT(*) AS ?n) { ?s ?p ?o }'`",
    ),
    (
        &["sparql", "select", "ask", "construct", "describe"],
        "to run a query, run `beam query 'SELECT ...'`",
    ),
    (
        &["search", "find"],
        "to search texts, use text:query in `beam query`; `beam index` makes that faster",
    ),
    (
        &["insert", "delete", "drop", "clear", "remove", "rm"],
        "to change facts or graphs, run `beam update 'SPARQL'`",
    ),
    (
        &["start", "run", "server", "up", "init", "create", "new"],
        "to create or start a database, run `beam serve`",
    ),
    (
        &["stop", "down", "shutdown"],
        "to stop a database, press Ctrl-C in `beam serve`, or send it SIGTERM",
    ),
    (&["repl", "console", "cli", "sql"], "for a prompt, run `beam shell`"),
    (
        &["login", "connect", "remote"],
        "to use a gateway, give --url and BEAM_TOKEN to `beam query`, `update` or `load`",
    ),
    (
        &["db", "databases", "dataset", "datasets", "use", "copy", "clone"],
        "for several databases, run `beam database`",
    ),
    (&["undo", "rollback"], "to undo a transaction, run `beam revert VERSION`"),
    (&["diff", "versions"], "to see what has changed, run `beam history`"),
    (&["watch", "tail", "feed", "follow"], "to follow the changes, run `beam changes --follow`"),
    (
        &["prefix", "prefixes", "namespaces", "settings", "set", "get"],
        "for settings and prefixes, run `beam config`",
    ),
    (&["health", "info", "ping", "nodes"], "to see the state of the cluster, run `beam status`"),
    (
        &["queries", "ps", "top", "kill"],
        "`beam status --queries` lists the running queries, and `beam cancel` ends one",
    ),
    (&["explain", "plan"], "to see the plan of a query, run `beam query --explain`"),
    (&["shacl", "shapes"], "to check the data against shapes, run `beam validate`"),
    (
        &["user", "users", "auth"],
        "`beam token` gives access over HTTP, and `beam cert client` to the nodes",
    ),
    (&["snapshot"], "to back up the database, run `beam backup URL`"),
    (&["logs"], "servers log to stderr, and BEAM_LOG=info sets the level"),
    (&["version"], "to see the version, run `beam --version`"),
];

/// A word with more wrong letters than this is another word, not a typing error.
const TYPOS_MAX: usize = 2;

/// Lists the commands of `beam` in groups. clap has only one heading for them, so the list is a
/// part of the template.
pub fn group(beam: Command) -> Command {
    let (header, literal) = (*beam.get_styles().get_header(), *beam.get_styles().get_literal());
    let names = Vec::from_iter(
        beam.get_subcommands().filter(|command| !command.is_hide_set()).map(Command::get_name),
    );
    let width = names.iter().map(|name| name.len()).max().unwrap_or_default();
    let is_grouped = |name: &&str| GROUPS.iter().any(|(_, members)| members.contains(name));
    let others = Vec::from_iter(names.into_iter().filter(|name| !is_grouped(name)));

    let mut list = String::new();
    for (heading, members) in GROUPS.iter().copied().chain([(OTHERS, &others[..])]) {
        list += &format!("{header}{heading}:{header:#}\n");
        for command in members.iter().filter_map(|name| beam.find_subcommand(name)) {
            let about = command.get_about().map(StyledStr::to_string).unwrap_or_default();
            list += &format!("  {literal}{:width$}{literal:#}  {about}\n", command.get_name());
        }
        list.push('\n');
    }
    let options = format!("{header}Options:{header:#}\n{{options}}");
    beam.help_template(format!(
        "{{about-with-newline}}\n{{usage-heading}} {{usage}}\n\n{list}{options}{{after-help}}"
    ))
}

/// Replaces the suggestions for an unknown command. Those of clap go by letters alone, and offer
/// `erase` for `graphs`.
pub fn suggest(mut error: Error, beam: &Command) -> Error {
    let word = match (error.kind(), error.get(ContextKind::InvalidSubcommand)) {
        (ErrorKind::InvalidSubcommand, Some(ContextValue::String(word))) => word.to_lowercase(),
        _ => return error,
    };
    let usage = error.get(ContextKind::Usage).map(ContextValue::to_string).unwrap_or_default();
    let is_below = usage.split_whitespace().any(|part| beam.find_subcommand(part).is_some());
    if is_below {
        return error;
    }
    error.remove(ContextKind::SuggestedSubcommand);
    error.insert(ContextKind::Suggested, ContextValue::StyledStrs(vec![tip(&word, beam).into()]));
    error
}

fn tip(word: &str, beam: &Command) -> String {
    if let Some((_, tip)) = MEANT.iter().find(|(words, _)| words.contains(&word)) {
        return (*tip).to_owned();
    }
    let parents = beam.get_subcommands().filter(|parent| parent.find_subcommand(word).is_some());
    let mut meant =
        Vec::from_iter(parents.map(|parent| format!("`beam {} {word}`", parent.get_name())));
    if meant.is_empty() {
        let typos_max = TYPOS_MAX.min(word.len() / 3);
        let is_similar =
            |name: &&str| name.starts_with(word) || strsim::osa_distance(name, word) <= typos_max;
        let similar = beam.get_subcommands().map(Command::get_name).filter(is_similar);
        meant.extend(similar.map(|name| format!("`beam {name}`")));
    }
    match meant.is_empty() {
        true => "`beam --help` lists all commands".to_owned(),
        false => format!("did you mean {}?", meant.join(" or ")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::arguments::command;

    #[test]
    fn the_help_lists_each_command_once_below_a_heading() {
        let help = command().render_help().to_string();
        let (list, _) = help.split_once("Options:").unwrap();
        for command in command().get_subcommands().filter(|command| !command.is_hide_set()) {
            assert_eq!(
                list.matches(&format!("\n  {} ", command.get_name())).count(),
                1,
                "{}",
                command.get_name()
            );
        }
        for name in GROUPS.iter().flat_map(|(_, members)| *members) {
            assert!(command().find_subcommand(name).is_some(), "{name}");
        }
        assert!(list.contains("Query and change data:\n  query "), "{help}");
    }

    #[test]
    fn an_unknown_command_leads_to_the_one_that_was_meant() {
        let table = [
            ("import a.ttl", "`beam load FILE`", "export"),
            ("--log-format json graphs", "SELECT DISTINCT ?g", "erase"),
            ("qeury", "did you mean `beam query`?", "verify"),
            ("tokens", "did you mean `beam token`?", "topology"),
            ("members", "did you mean `beam log members`?", "--help` lists"),
            ("frobnicate", "`beam --help` lists all commands", "did you mean"),
            ("token creat", "'create'", "beam serve"),
        ];
        for (line, says, omits) in table {
            let error =
                command().try_get_matches_from(format!("beam {line}").split(' ')).unwrap_err();
            let error = suggest(error, &command());
            let text = error.to_string();
            assert!(text.contains(says) && !text.contains(omits), "{line}: {text}");
            assert_eq!(error.exit_code(), 2);
        }
    }
}
