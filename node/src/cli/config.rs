//! `beam config`: shows and changes the settings that the database stores with its facts.

use super::database::{DatabaseConnection, option_in_hints};
use super::inference::authors_of_axioms;
use super::iri::{GraphUse, IriOption, iri_of};
use super::report::Report;
use super::{Output, runtime, size};
use anyhow::{Context, Result, anyhow, bail, ensure};
use beam_client::{Client, Isolation, LanguageTags, Ruleset, Settings, Statement};
use beam_rdf::convert::check_iri;
use beam_rdf::read::check_context;
use beam_wire::own::own_statement;
use beam_wire::{Position, Version};
use serde_json::{Map, Value, json};
use std::fmt;
use std::fs::File;
use std::io::Read;
use std::path::Path;

const UNION_DEFAULT_GRAPH: &str = "union-default-graph";
const INFERENCE: &str = "inference";
const ONTOLOGY_GRAPHS: &str = "ontology-graphs";
const ALLOW_WARNINGS: &str = "allow-shacl-warnings";
const SKIP_UNUSABLE: &str = "skip-unusable-shapes";
const SPATIAL_RELATIONS: &str = "spatial-relations";
/// The value of [`ONTOLOGY_GRAPHS`] while no graph is named.
const ALL_GRAPHS: &str = "all";
const ISOLATION: &str = "isolation";
const QUOTA: &str = "quota";
const LANGUAGE_TAGS: &str = "language-tags";
const TITLE: &str = "title";
const PREFIX: &str = "prefix.";
const CONTEXT: &str = "context.";

/// Each load of JSON-LD reads all stored contexts.
const CONTEXTS_BYTES_MAX: usize = 8 << 20;

const KEYS: &str = "\
Keys:
  union-default-graph   true: queries read all graphs together as their default graph; false by default
  inference             none, rdfs, rdfs-plus or owl: the axioms that queries follow; none by default
  ontology-graphs       the graphs whose axioms count, with spaces between them, or all; all by default
  allow-shacl-warnings  true: results of sh:Warning and sh:Info refuse no write; false by default
  skip-unusable-shapes  true: a constraint that cannot run is skipped with a warning; false by default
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
        #[arg(value_parser = key)]
        key: Option<Key>,
        #[command(flatten)]
        show: Show,
    },
    /// Change a setting, for all nodes at once. It needs an admin's certificate
    #[command(after_help = KEYS)]
    Set {
        /// The setting
        #[arg(value_parser = key)]
        key: Key,
        /// Its new value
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
        #[arg(value_parser = key)]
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

#[derive(Clone, PartialEq, Eq)]
enum Key {
    UnionDefaultGraph,
    Inference,
    OntologyGraphs,
    AllowWarnings,
    SkipUnusable,
    SpatialRelations,
    Isolation,
    Quota,
    LanguageTags,
    Title,
    Prefix(String),
    Context(String),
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
                let settings: Map<_, _> = settings.into_iter().map(|(key, value)| (key.to_string(), value)).collect();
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

fn values(settings: Settings) -> Vec<(Key, Value)> {
    let prefixes = settings.prefixes.into_iter().map(|(name, namespace)| (Key::Prefix(name), json!(namespace)));
    let case = Some(settings.language_tags).filter(|case| *case != LanguageTags::Lower);
    let graphs = Vec::from_iter(settings.ontology_graphs).join(" ");
    [
        (Key::UnionDefaultGraph, json!(settings.union_default_graph)),
        (Key::Inference, json!(settings.ruleset.name())),
        (Key::OntologyGraphs, json!(if graphs.is_empty() { ALL_GRAPHS } else { &graphs })),
        (Key::AllowWarnings, json!(settings.allow_shacl_warnings)),
        (Key::SkipUnusable, json!(settings.skip_unusable_shapes)),
        (Key::SpatialRelations, json!(settings.spatial_relations)),
    ]
    .into_iter()
    .chain(settings.isolation.map(|level| (Key::Isolation, json!(level.name()))))
    .chain(settings.quota_bytes.map(|bytes| (Key::Quota, json!(size::text(bytes)))))
    .chain(case.map(|case| (Key::LanguageTags, json!(case.name()))))
    .chain(settings.title.map(|title| (Key::Title, json!(title))))
    .chain(prefixes)
    .collect()
}

async fn set(client: &Client, key: &Key, value: &str, report: Report) -> Result<()> {
    let is_on = || value.parse().ok().with_context(|| format!("{key} is true or false, not {value:?}"));
    let version = match key {
        Key::UnionDefaultGraph => client.set_union_default_graph(is_on()?).await?,
        Key::AllowWarnings => client.set_allow_shacl_warnings(is_on()?).await?,
        Key::SkipUnusable => client.set_skip_unusable_shapes(is_on()?).await?,
        Key::SpatialRelations => client.set_spatial_relations(is_on()?).await?,
        Key::Isolation => {
            let level = Isolation::ALL.into_iter().find(|level| level.name().eq_ignore_ascii_case(value));
            let unknown = || format!("{key} is serializable, snapshot or read-committed, not {value:?}");
            client.set_isolation(level.with_context(unknown)?).await?
        }
        Key::Quota if value == "none" => client.set_quota(None).await?,
        Key::Quota => client.set_quota(Some(size::parse(value).map_err(anyhow::Error::msg)?)).await?,
        Key::OntologyGraphs => {
            let graphs = graphs_in(client, value).await.context(ONTOLOGY_GRAPHS)?;
            client.set_ontology_graphs(&Vec::from_iter(graphs.iter().map(String::as_str))).await?
        }
        Key::Inference => {
            let ruleset = Ruleset::ALL.iter().find(|ruleset| ruleset.name().eq_ignore_ascii_case(value));
            client
                .set_ruleset(*ruleset.with_context(|| format!("{key} is none, rdfs, rdfs-plus or owl, not {value:?}"))?)
                .await?
        }
        Key::LanguageTags => {
            let case = LanguageTags::of_name(value).with_context(|| format!("{key} is lower or usual, not {value:?}"));
            client.set_language_tags(case?).await?
        }
        Key::Title => client.set_title(Some(value)).await?,
        Key::Context(url) => set_context(client, url, Path::new(value)).await?,
        Key::Prefix(name) => {
            let in_brackets = value.strip_prefix('<').and_then(|rest| rest.strip_suffix('>'));
            client.set_prefix(name, in_brackets.unwrap_or(value)).await?
        }
    };
    eprintln!("{key} is {value} from version {version} on");
    report.document(json!({ "key": key.to_string(), "value": value, "committed": version.to_string() }));

    if matches!(key, Key::Inference | Key::OntologyGraphs) {
        let settings = client.settings(Position::Latest).await?;
        if settings.ruleset != Ruleset::None {
            eprintln!("{}", authors_of_axioms(&settings));
        }
    }
    Ok(())
}

async fn set_context(client: &Client, url: &str, file: &Path) -> Result<Version> {
    let mut bytes = Vec::new();
    let read = File::open(file).and_then(|file| file.take(CONTEXTS_BYTES_MAX as u64 + 1).read_to_end(&mut bytes));
    read.with_context(|| format!("cannot read the context in {}", file.display()))?;

    let others = client.contexts(Position::Latest).await?;
    let others_bytes: usize = others.iter().filter(|(own, _)| *own != url).map(|(_, text)| text.len()).sum();
    let limit = CONTEXTS_BYTES_MAX >> 20;
    ensure!(
        others_bytes + bytes.len() <= CONTEXTS_BYTES_MAX,
        "the contexts of a database may have {limit} MiB together: unset one, or load with `--context URL=FILE`"
    );
    let text = check_context(bytes).map_err(|why| anyhow!("{}: {why}", file.display()))?;
    Ok(client.set_context(url, &text).await?)
}

async fn graphs_in(client: &Client, value: &str) -> Result<Vec<String>> {
    ensure!(!value.trim().is_empty(), "name at least one graph, or {ALL_GRAPHS}");
    let mut graphs = Vec::new();
    for name in value.split_whitespace().filter(|_| value != ALL_GRAPHS) {
        ensure!(!name.ends_with(','), "put only spaces between the graphs, and no comma after {name:?}");
        let iri = iri_of(IriOption::parse_graph(name)?.graph(client, &[Position::Latest], GraphUse::Ordinary).await?)?;
        let any_fact = Statement::new(own_statement(&format!("ASK FROM <{iri}> {{ ?s ?p ?o }}"))).infer(false);
        if client.query_statement(&any_fact, Position::Latest).await?.boolean() == Some(false) {
            eprintln!("warning: the graph <{iri}> has no facts so far");
        }
        graphs.push(iri);
    }
    Ok(graphs)
}

async fn unset(client: &Client, key: &Key, report: Report) -> Result<()> {
    let was_set = match key {
        Key::OntologyGraphs => return set(client, key, ALL_GRAPHS, report).await,
        Key::UnionDefaultGraph | Key::AllowWarnings | Key::SkipUnusable | Key::SpatialRelations => {
            return set(client, key, "false", report).await;
        }
        Key::Inference | Key::Quota => return set(client, key, "none", report).await,
        Key::Isolation => return set(client, key, Isolation::default().name(), report).await,
        Key::LanguageTags => return set(client, key, LanguageTags::default().name(), report).await,
        Key::Title => {
            let was_set = client.settings(Position::Latest).await?.title.is_some();
            client.set_title(None).await.map(|_| was_set)?
        }
        Key::Prefix(name) => client.remove_prefix(name).await?,
        Key::Context(url) => {
            let was_set = client.contexts(Position::Latest).await?.contains_key(url);
            client.remove_context(url).await.map(|_| was_set)?
        }
    };
    report.document(json!({ "key": key.to_string(), "value": null, "was_set": was_set }));
    match was_set {
        true => eprintln!("removed {key}"),
        false => eprintln!("{key} was not set"),
    }
    Ok(())
}

fn key(text: &str) -> Result<Key, String> {
    if let Some(url) = text.strip_prefix(CONTEXT) {
        let example = "context.https://example.org/context.jsonld";
        let checked = check_iri(url).map_err(|_| format!("{url:?} is not an absolute URL: write it as in {example}"));
        return checked.map(|_| Key::Context(url.to_owned()));
    }
    match text.strip_prefix(PREFIX) {
        Some(name) => Ok(Key::Prefix(name.strip_suffix(':').unwrap_or(name).to_owned())),
        None if text == UNION_DEFAULT_GRAPH => Ok(Key::UnionDefaultGraph),
        None if text == INFERENCE => Ok(Key::Inference),
        None if text == ONTOLOGY_GRAPHS => Ok(Key::OntologyGraphs),
        None if text == ALLOW_WARNINGS => Ok(Key::AllowWarnings),
        None if text == SKIP_UNUSABLE => Ok(Key::SkipUnusable),
        None if text == SPATIAL_RELATIONS => Ok(Key::SpatialRelations),
        None if text == ISOLATION => Ok(Key::Isolation),
        None if text == QUOTA => Ok(Key::Quota),
        None if text == LANGUAGE_TAGS => Ok(Key::LanguageTags),
        None if text == TITLE => Ok(Key::Title),
        None => Err(format!(
            "the keys are {UNION_DEFAULT_GRAPH}, {INFERENCE}, {ONTOLOGY_GRAPHS}, {ALLOW_WARNINGS}, {SKIP_UNUSABLE}, \
             {SPATIAL_RELATIONS}, {ISOLATION}, {QUOTA}, {LANGUAGE_TAGS}, {TITLE}, {CONTEXT}URL and {PREFIX}NAME, \
             such as {PREFIX}ex. Settings of nodes are in topology.toml"
        )),
    }
}

impl fmt::Display for Key {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Key::UnionDefaultGraph => f.write_str(UNION_DEFAULT_GRAPH),
            Key::Inference => f.write_str(INFERENCE),
            Key::OntologyGraphs => f.write_str(ONTOLOGY_GRAPHS),
            Key::AllowWarnings => f.write_str(ALLOW_WARNINGS),
            Key::SkipUnusable => f.write_str(SKIP_UNUSABLE),
            Key::SpatialRelations => f.write_str(SPATIAL_RELATIONS),
            Key::Isolation => f.write_str(ISOLATION),
            Key::Quota => f.write_str(QUOTA),
            Key::LanguageTags => f.write_str(LANGUAGE_TAGS),
            Key::Title => f.write_str(TITLE),
            Key::Prefix(name) => write!(f, "{PREFIX}{name}"),
            Key::Context(url) => write!(f, "{CONTEXT}{url}"),
        }
    }
}
