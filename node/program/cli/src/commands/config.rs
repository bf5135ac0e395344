//! `beam config`: shows and changes the settings that the database stores with its facts.

use super::inference::authors_of_axioms;
use crate::options::database::{DatabaseConnection, option_in_hints};
use crate::options::iri::{GraphUse, IriOption, iri_of};
use crate::options::report::Output;
use crate::options::report::Report;
use crate::process::threads::runtime;
use anyhow::{Context, Result, anyhow, bail, ensure};
use beam_client::{Client, Ruleset, Statement};
use beam_gateway::settings::{self, ALL_GRAPHS, CONTEXTS_BYTES_MAX, Key, SettingError, values};
use beam_wire::Position;
use beam_wire::own::own_statement;
use serde_json::{Map, json};
use std::fs::File;
use std::io::Read;

const KEYS: &str = "\
Keys:
  union-default-graph   true: queries read all graphs together as their default graph; false by default
  inference             none, rdfs, rdfs-plus or owl: the axioms that queries follow; none by default
  ontology-graphs       the graphs whose axioms count, with spaces between them, or all; all by default
  allow-shacl-warnings  true: results of sh:Warning and sh:Info refuse no write; false by default
  skip-unusable-shapes  true: a constraint that cannot run is skipped with a warning; false by default
  skip-unusable-geometries
                        true: a geometry that cannot be used is skipped with a notice; false by default
  spatial-relations     true: patterns with geo:sfWithin and the like compare geometries; false by default
  isolation             serializable, snapshot or read-committed: the level of open transactions that name none
  quota                 the size from which inserts are refused, such as 20GiB; none by default
  language-tags         lower or usual: whether HTTP has en-gb or en-GB; lower by default
  title                 describes the database in the lists of RDF4J and GraphDB
  prefix.NAME           the namespace of NAME: on the command line, on the web page and in exports
  context.URL           a file with the JSON-LD context at URL, which loads and uploads then find";

#[derive(clap::Args)]
#[command(after_help = KEYS)]
pub struct Args {
    #[command(subcommand)]
    command: Command,
}

#[derive(clap::Subcommand)]
enum Command {
    /// Print all settings
    List(Show),
    /// Print the value of one setting, or all settings
    #[command(after_help = KEYS)]
    Get {
        /// The setting
        key: Option<Key>,
        #[command(flatten)]
        show: Show,
    },
    /// Change a setting, for all nodes at once. It needs an admin's certificate
    #[command(after_help = KEYS)]
    Set {
        /// The setting
        key: Key,
        /// The new value of the setting
        value: String,
        #[command(flatten)]
        report: Report,
        #[command(flatten)]
        connection: DatabaseConnection,
    },
    /// Return a setting to its default, or remove a prefix or a context
    #[command(after_help = KEYS)]
    Unset {
        /// The setting
        key: Key,
        #[command(flatten)]
        report: Report,
        #[command(flatten)]
        connection: DatabaseConnection,
    },
}

#[derive(clap::Args)]
struct Show {
    /// Output format
    #[arg(long, value_enum, default_value_t = Output::Table)]
    output: Output,
    #[command(flatten)]
    connection: DatabaseConnection,
}

pub fn run(args: Args) -> Result<()> {
    runtime()?.block_on(async {
        match args.command {
            Command::List(show) => show.print(None).await,
            Command::Get { key, show } => show.print(key).await,
            Command::Set { key, value, report, connection } => {
                connection.with_client(async |client| set(client, &key, &value, report).await).await
            }
            Command::Unset { key, report, connection } => {
                connection.with_client(async |client| unset(client, &key, report).await).await
            }
        }
    })
}

impl Show {
    async fn print(&self, only: Option<Key>) -> Result<()> {
        let print = async |client: &Client| {
            let mut settings = values(client.settings(Position::Latest).await?);
            for (url, text) in client.contexts(Position::Latest).await? {
                let value = if only.is_some() { text } else { format!("({} bytes)", text.len()) };
                settings.push((Key::Context(url), json!(value)));
            }
            settings.retain(|(key, _)| only.as_ref().is_none_or(|only| only == key));
            if let Some(key) = only.as_ref().filter(|_| settings.is_empty()) {
                bail!("{key} is not set: `beam config list{}` shows what is", option_in_hints());
            }
            if self.output == Output::Json {
                let settings: Map<_, _> =
                    settings.into_iter().map(|(key, value)| (key.to_string(), value)).collect();
                println!("{:#}", json!({ "version": 1, "settings": settings }));
                return Ok(());
            }
            for (key, value) in settings {
                let text = value.as_str().map_or_else(|| value.to_string(), str::to_owned);
                match only {
                    Some(_) => println!("{text}"),
                    None => println!("{key} = {text}"),
                }
            }
            Ok(())
        };
        self.connection.with_client(print).await
    }
}

async fn set(client: &Client, key: &Key, value: &str, report: Report) -> Result<()> {
    let changed = match key {
        Key::OntologyGraphs if value != ALL_GRAPHS => {
            let graphs = graphs_in(client, value).await.with_context(|| key.to_string())?;
            settings::set(client, key, &graphs.join(" ")).await
        }
        Key::Context(url) => settings::set_context(client, url, read_context(value)?, value).await,
        _ => settings::set(client, key, value).await,
    };
    let version = changed.map_err(with_exit_code)?;
    eprintln!("{key} is {value} from version {version} on");
    report.document(
        json!({ "key": key.to_string(), "value": value, "committed": version.to_string() }),
    );

    if matches!(key, Key::Inference | Key::OntologyGraphs) {
        let settings = client.settings(Position::Latest).await?;
        if settings.ruleset != Ruleset::None {
            eprintln!("{}", authors_of_axioms(&settings));
        }
    }
    Ok(())
}

/// The exit code depends on the type of an error.
fn with_exit_code(error: SettingError) -> anyhow::Error {
    match error {
        SettingError::Invalid(why) => anyhow!(why),
        SettingError::Client(error) => error.into(),
    }
}

fn read_context(file: &str) -> Result<Vec<u8>> {
    let mut bytes = Vec::new();
    let read = File::open(file)
        .and_then(|file| file.take(CONTEXTS_BYTES_MAX as u64 + 1).read_to_end(&mut bytes));
    read.with_context(|| format!("cannot read the context in {file}"))?;
    Ok(bytes)
}

async fn graphs_in(client: &Client, value: &str) -> Result<Vec<String>> {
    ensure!(!value.trim().is_empty(), "name at least one graph, or {ALL_GRAPHS}");
    let mut graphs = Vec::new();
    for name in value.split_whitespace() {
        ensure!(
            !name.ends_with(','),
            "put only spaces between the graphs, and no comma after {name:?}"
        );
        let iri = iri_of(
            IriOption::parse_graph(name)?
                .graph(client, &[Position::Latest], GraphUse::Ordinary)
                .await?,
        )?;
        let any_fact =
            Statement::new(own_statement(&format!("ASK FROM <{iri}> {{ ?s ?p ?o }}"))).infer(false);
        if client.query_statement(&any_fact, Position::Latest).await?.boolean() == Some(false) {
            eprintln!("warning: the graph <{iri}> has no facts so far");
        }
        graphs.push(iri);
    }
    Ok(graphs)
}

async fn unset(client: &Client, key: &Key, report: Report) -> Result<()> {
    if let Some(default) = key.default_value() {
        return set(client, key, default, report).await;
    }
    let was_set = settings::remove(client, key).await.map_err(with_exit_code)?;
    report.document(json!({ "key": key.to_string(), "value": null, "was_set": was_set }));
    match was_set {
        true => eprintln!("removed {key}"),
        false => eprintln!("{key} was not set"),
    }
    Ok(())
}
