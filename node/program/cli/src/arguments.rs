//! The list of all commands, and which function runs each.

use crate::client::WithGateway;
use crate::client::gateway::Given;
use crate::commands::*;
use crate::help::{self, examples};
use crate::options::json;
use crate::output::logging;
use crate::process::allocator;
use beam_control::telemetry::traces::Exporter;
use clap::{CommandFactory, Parser, Subcommand};

/// A knowledge-graph database (RDF facts, SPARQL) that survives the loss of a whole datacenter.
#[derive(Parser)]
#[command(name = "beam", version, max_term_width = 100, after_help = HELP)]
pub struct Arguments {
    #[command(subcommand)]
    pub command: Command,
    /// The format of log lines on stderr
    #[arg(
        long,
        global = true,
        value_enum,
        env = "BEAM_LOG_FORMAT",
        default_value = "text",
        value_name = "FORMAT",
        display_order = 100
    )]
    pub log_format: logging::LogFormat,
}

const HELP: &str = "\
First steps:
  beam serve FILE    a database in this directory, with a web page and a SPARQL endpoint
  beam demo          a cluster that loses a datacenter, in one minute
  beam dev           three datacenters on this machine, to try things out

Exit codes: 0 success, 1 failure, 2 usage error, 3 unhealthy cluster or damaged data,
            4 unavailable or timed out, 5 permission denied
BEAM_LOG sets the log level: BEAM_LOG=info beam serve";

#[derive(Subcommand)]
pub enum Command {
    /// Run a database in this directory, with its web page and SPARQL endpoint
    Serve(Box<serve::Args>),
    /// Demonstrate the loss of a datacenter on this machine
    Demo(demo::Args),
    /// Run a whole cluster on this machine, until Ctrl-C
    Dev(dev::Args),
    /// Run one node, as in production
    Node(node::Args),
    /// Serve SPARQL over HTTP, the web page and metrics
    Http(Box<http::Args>),
    /// Load RDF files or URLs
    Load(WithGateway<load::Args>),
    /// Run a SPARQL query
    Query(WithGateway<query::Args>),
    /// Run a SPARQL update as one transaction
    Update(WithGateway<update::Args>),
    /// Apply RDF Patch from a file, a directory or a URL, once or continuously
    Patch(WithGateway<patch::Args>),
    /// Run SPARQL queries and updates at a prompt, or from a pipe
    Shell(shell::Args),
    /// Write a database, or one graph, as an RDF file
    Export(export::Args),
    /// List who changed what and when, or show the changes themselves
    History(history::Args),
    /// Print the changes after a place as RDF Patch, or follow them
    Changes(WithGateway<changes::Args>),
    /// Undo transactions by a new one, and keep later work
    Revert(revert::Args),
    /// Create, list, drop and copy the databases of a cluster
    Database(database::Args),
    /// Show and change the settings: the default graph, inference, and prefixes
    Config(config::Args),
    /// Add, list and drop indexes for text search and spatial queries
    Index(index::Args),
    /// Check the data against SHACL shapes; exits with 1 if it does not conform
    Validate(validate::Args),
    /// Show what inference makes of the ontology
    Inference(inference::Args),
    /// Show the health of the cluster, and how to fix what is wrong
    Status(status::Args),
    /// List what the cluster has repaired by itself, and pause that
    Repairs(repairs::Args),
    /// End a running query
    Cancel(queries::CancelArgs),
    /// Allow a query again that was quarantined because nodes ended under it
    Allow(allow::Args),
    /// Back up all databases into a bucket or a directory, once or continuously
    Backup(Box<backup::Args>),
    /// Check every file of a backup
    VerifyBackup(backup::directory::VerifyArgs),
    /// Unpack a directory backup offline; usually, use --restore-from of serve or node
    Restore(backup::restoring::RestoreArgs),
    /// Check that all replicas hold the same data
    Verify(verify::Args),
    /// Remove deleted data from all disks now, and give up all earlier versions
    Erase(erase::Args),
    /// Manage the replicated log: members, leader, backups, recovery
    Log(log::Args),
    /// Manage views: list them, change the number of partitions
    Views(views::Args),
    /// Create and show certificates
    Cert(cert::Args),
    /// Create, list and revoke tokens for HTTP
    Token(token::Args),
    /// Write or check topology.toml, or print its DNS records
    Topology(topology::Args),
    /// Print the script with which a shell completes commands and options
    Completions(completions::Args),
    /// Print the man page, or write those of all commands into a directory
    Man(man::Args),
}

/// The command line, with examples in the help of each command.
pub fn command() -> clap::Command {
    help::group(json::add_spellings(examples::add(Arguments::command())))
}

impl Command {
    pub fn run(self, given: &Given) -> anyhow::Result<()> {
        given.check_database()?;
        match self {
            Command::Serve(args) => as_server("beam", || serve::run(*args)),
            Command::Demo(args) => as_server("beam", || demo::run(args)),
            Command::Dev(args) => as_server("beam", || dev::run(args)),
            Command::Node(args) => as_server("beam-node", || node::run(args)),
            Command::Http(args) => as_server("beam-http", || http::run(*args)),
            Command::Token(args) => token::run(args),
            Command::Load(command) => command.run(given),
            Command::Query(command) => command.run(given),
            Command::Update(command) => command.run(given),
            Command::Patch(command) => command.run(given),
            Command::Shell(args) => shell::run(args),
            Command::Export(args) => export::run(args),
            Command::History(args) => history::run(args),
            Command::Changes(command) => command.run(given),
            Command::Revert(args) => revert::run(args),
            Command::Database(args) => database::run(args),
            Command::Config(args) => config::run(args),
            Command::Index(args) => index::run(args),
            Command::Validate(args) => validate::run(args),
            Command::Inference(args) => inference::run(args),
            Command::Status(args) => status::run(args),
            Command::Cancel(args) => queries::cancel(args),
            Command::Repairs(args) => repairs::run(args),
            Command::Allow(args) => allow::run(args),
            Command::Backup(args) => backup::run(*args),
            Command::VerifyBackup(args) => backup::directory::verify_backup(args),
            Command::Restore(args) => backup::directory::restore(args),
            Command::Verify(args) => verify::run(args),
            Command::Erase(args) => erase::run(args),
            Command::Log(args) => log::run(args),
            Command::Views(args) => views::run(args),
            Command::Cert(args) => cert::run(args),
            Command::Topology(args) => topology::run(args),
            Command::Completions(args) => completions::run(args),
            Command::Man(args) => man::run(args),
        }
    }
}

/// Runs a server within its memory, and exports its traces if that is configured.
fn as_server(
    service: &'static str,
    serve: impl FnOnce() -> anyhow::Result<()>,
) -> anyhow::Result<()> {
    allocator::fit_into_limit();
    let _exporter = Exporter::start(service)?;
    serve()
}

#[cfg(test)]
pub mod tests {
    use super::*;

    #[test]
    fn the_command_line_is_consistent() {
        command().debug_assert();
    }

    /// A misspelt name would let a gateway ignore its option.
    #[test]
    fn the_options_that_need_nodes_exist() {
        use crate::client::DatabaseCommand;

        let beam = command();
        for (name, options) in
            [("load", load::Args::NEED_NODES), ("query", query::Args::NEED_NODES)]
        {
            let arguments = beam.find_subcommand(name).unwrap().get_arguments();
            let known: Vec<&str> = arguments.filter_map(clap::Arg::get_long).collect();
            for option in options {
                assert!(known.contains(option), "beam {name} has no --{option}");
            }
        }
    }

    /// A command that reads other files than the others works on the wrong cluster.
    #[test]
    fn all_commands_read_the_same_files() {
        /// Options with their variables, and their defaults. That of the certificates depends on
        /// the topology.
        const OPTIONS: [(&str, &str, &[&str]); 3] = [
            ("topology", "BEAM_TOPOLOGY", &["topology.toml"]),
            ("certs", "BEAM_CERTS", &[]),
            ("client", "BEAM_CLIENT", &["admin"]),
        ];
        fn check(command: &clap::Command, found: &mut [usize; 3]) {
            let name = command.get_name();
            for argument in
                command.get_arguments().filter(|argument| argument.get_long() != Some("help"))
            {
                let names = argument.get_long_and_visible_aliases().unwrap_or_default();
                let is_directory = argument.get_id() == "dir";
                let is_meant = |(option, _, _): &(&str, _, _)| {
                    names.contains(option) || argument.get_id() == *option
                };
                let Some(at) = OPTIONS.iter().position(is_meant) else {
                    assert!(!is_directory, "{name}: --dir is not that of the certificates");
                    continue;
                };
                let (option, variable, defaults) = OPTIONS[at];
                assert!(names.contains(&option), "{name}");
                assert_eq!(
                    argument.get_env().and_then(|env| env.to_str()),
                    Some(variable),
                    "{name}"
                );
                let default = argument.get_default_values();
                assert_eq!(default, defaults, "{name}");
                found[at] += 1;
            }
            command.get_subcommands().for_each(|command| check(command, found));
        }
        let mut found = [0; 3];
        check(&command(), &mut found);
        assert!(found.iter().all(|count| *count > 20), "{found:?} commands have these options");
    }

    /// Command lines of the first release.
    #[test]
    fn former_names_of_commands_still_work() {
        let parse = |line: &str| {
            Arguments::try_parse_from(line.split(' ')).map(|arguments| arguments.command)
        };
        assert!(matches!(parse("beam topology check other.toml"), Ok(Command::Topology(_))));
    }

    #[test]
    fn former_spellings_of_options_work_and_are_hidden() {
        let lines = [
            ("dev", "--http 127.0.0.1:1", "--listen"),
            ("demo", "--http 127.0.0.1:1", "--listen"),
            ("restore b --data d", "--node a", "--name"),
            ("query x", "--format csv", "--output"),
            ("validate", "--format ttl", "--output"),
            ("revert 1", "--dry-run", "--plan"),
        ];
        for (line, former, visible) in lines {
            command().try_get_matches_from(format!("beam {line} {former}").split(' ')).unwrap();
            let name = line.split(' ').next().unwrap();
            let help = command().find_subcommand_mut(name).unwrap().render_long_help().to_string();
            assert!(
                help.contains(visible) && !help.contains(former.split(' ').next().unwrap()),
                "{help}"
            );
        }
    }

    /// Each command that can be run, with its name after `beam`.
    pub fn all_commands() -> Vec<(String, clap::Command)> {
        let mut open = vec![(String::new(), command())];
        let mut found = Vec::new();
        while let Some((path, command)) = open.pop() {
            let below = |below: &clap::Command| {
                (format!("{path} {}", below.get_name()).trim().to_owned(), below.clone())
            };
            open.extend(command.get_subcommands().map(below));
            // `beam backup` has subcommands, and also runs without one.
            if !command.has_subcommands() || command.get_positionals().next().is_some() {
                found.push((path, command));
            }
        }
        found
    }

    #[test]
    fn each_option_has_one_visible_spelling_and_times_are_durations() {
        for (path, command) in all_commands() {
            for option in command.get_arguments() {
                let name = format!("beam {path} --{}", option.get_long().unwrap_or_default());
                assert!(
                    option.get_visible_aliases().unwrap_or_default().is_empty(),
                    "{name} has two spellings"
                );
                let values = option.get_value_names().unwrap_or_default();
                assert!(
                    !values.iter().any(|value| value == "SECONDS"),
                    "{name}: use duration::parse"
                );
            }
        }
    }
}
