//! `beam index`: adds, lists and drops text indexes and spatial indexes while the database runs.

use crate::options::database::{DatabaseConnection, option_in_hints};
use crate::options::iri::{IriOption, iri_of};
use crate::options::report::Output;
use crate::options::report::Report;
use crate::options::sparql::prefixes_of;
use crate::output::logging::note;
use crate::process::threads::runtime;
use anyhow::{Context, Result, ensure};
use beam_client::{Analyzer, Client, IndexKind, IndexList, IndexStatus, Notice, Settings};
use beam_wire::Position;
use beam_wire::message::notice::UNUSABLE_COUNT_MAX;
use clap::builder::{PossibleValuesParser, TypedValueParser};
use comfy_table::{Table, presets};
use indicatif::HumanBytes;
use serde_json::json;
use std::time::Duration;

const ASK_EVERY: Duration = Duration::from_millis(500);

#[derive(clap::Args)]
pub struct Args {
    #[command(subcommand)]
    command: Command,
}

#[derive(clap::Subcommand)]
enum Command {
    /// Index the literals of a predicate, and wait until all views have done so. It needs an
    /// admin's certificate
    Add {
        #[command(flatten)]
        target: IndexSelector,
        /// For a text index. words (the default): without case and accents; stemmed: also by their
        /// stems; keyword: each literal as a whole
        #[arg(long, value_parser = analyzers())]
        analyzer: Option<Analyzer>,
        /// Return at once. Queries give the same answers meanwhile, but slower
        #[arg(long)]
        no_wait: bool,
    },
    /// List all indexes, with their progress and size
    List {
        /// Output format
        #[arg(long, value_enum, default_value_t = Output::Table)]
        output: Output,
        #[command(flatten)]
        connection: DatabaseConnection,
    },
    /// Remove an index. Queries of its predicate then scan, and text searches use the analyzer
    /// `words`
    Drop(IndexSelector),
}

#[derive(clap::Args)]
struct IndexSelector {
    /// The kind of index
    #[arg(value_name = "KIND", value_enum, default_value_t = Kind::Text)]
    kind: Kind,
    /// An IRI or a prefixed name; may be repeated
    #[arg(long, required = true, value_name = "IRI")]
    predicate: Vec<String>,
    #[command(flatten)]
    report: Report,
    #[command(flatten)]
    connection: DatabaseConnection,
}

#[derive(Clone, Copy, PartialEq, Eq, clap::ValueEnum)]
enum Kind {
    /// For text:query, and for filters on substrings
    Text,
    /// For filters with the relations and distances of GeoSPARQL
    Spatial,
}

impl Kind {
    fn of(kind: IndexKind) -> Kind {
        if kind == IndexKind::Spatial { Kind::Spatial } else { Kind::Text }
    }

    fn name(self) -> &'static str {
        match self {
            Kind::Text => "text",
            Kind::Spatial => "spatial",
        }
    }

    fn is_defined(self, settings: &Settings, predicate: &str) -> bool {
        match self {
            Kind::Text => settings.text_indexes.contains_key(predicate),
            Kind::Spatial => settings.spatial_indexes.contains(predicate),
        }
    }
}

fn analyzers() -> impl TypedValueParser<Value = Analyzer> {
    let named = |name: String| {
        Analyzer::ALL.into_iter().find(|own| own.name() == name).expect("it is a possible value")
    };
    PossibleValuesParser::new(Analyzer::ALL.map(Analyzer::name)).map(named)
}

pub fn run(args: Args) -> Result<()> {
    if let Command::Add { target, analyzer: Some(_), .. } = &args.command {
        ensure!(
            target.kind == Kind::Text,
            "a spatial index has no analyzer: leave out --analyzer. Nothing was changed"
        );
    }
    runtime()?.block_on(async {
        match args.command {
            Command::Add { target, analyzer, no_wait } => {
                let analyzer = match target.kind {
                    Kind::Text => Some(analyzer.unwrap_or_default()),
                    Kind::Spatial => None,
                };
                target
                    .connection
                    .with_client(async |client| add(client, &target, analyzer, no_wait).await)
                    .await
            }
            Command::List { output, connection } => {
                connection.with_client(async |client| list(client, output).await).await
            }
            Command::Drop(target) => {
                target.connection.with_client(async |client| remove(client, &target).await).await
            }
        }
    })
}

/// Only a text index has an analyzer.
async fn add(
    client: &Client,
    target: &IndexSelector,
    analyzer: Option<Analyzer>,
    no_wait: bool,
) -> Result<()> {
    let predicates = predicates(&target.predicate, &client.settings(Position::Latest).await?)?;
    for predicate in &predicates {
        if let Some(analyzer) = analyzer {
            let version = client.set_text_index(predicate, analyzer).await?;
            eprintln!(
                "<{predicate}> is searched by the analyzer {} from version {version} on",
                analyzer.name()
            );
        } else {
            let version = client.set_spatial_index(predicate, true).await?;
            eprintln!("<{predicate}> has a spatial index from version {version} on");
        }
    }

    let mut shown = None;
    loop {
        let list = client.indexes().await?;
        let is_added = |index: &IndexStatus| {
            Kind::of(index.kind) == target.kind && predicates.contains(&index.predicate)
        };
        let percent = list
            .indexes
            .iter()
            .filter(|index| is_added(index))
            .filter_map(|index| index.percent)
            .min();
        if shown.replace(percent) != Some(percent) {
            eprintln!("{}", state(percent));
        }
        if no_wait || percent.is_none_or(|percent| percent == 100) {
            warn_of_unknown(&list);
            let mut unusable = serde_json::Map::new();
            for index in list.indexes.iter().filter(|index| is_added(index)) {
                if let Some(objects) = Unusable::of(client, index).await? {
                    objects.warn(&index.predicate);
                    unusable.insert(index.predicate.clone(), json!(objects));
                }
            }
            target.report.document(json!({
                "added": predicates,
                "kind": target.kind.name(),
                "analyzer": analyzer.map(Analyzer::name),
                "percent": percent,
                "unusable": unusable,
            }));
            return Ok(());
        }
        client.env().sleep(ASK_EVERY).await;
    }
}

async fn remove(client: &Client, target: &IndexSelector) -> Result<()> {
    let settings = client.settings(Position::Latest).await?;
    let predicates = predicates(&target.predicate, &settings)?;
    let kind = target.kind.name();
    for predicate in &predicates {
        ensure!(
            target.kind.is_defined(&settings, predicate),
            "<{predicate}> has no {kind} index: see `beam index list{}`. Nothing was changed",
            option_in_hints()
        );
    }

    for predicate in &predicates {
        let version = match target.kind {
            Kind::Text => client.set_text_index(predicate, None).await?,
            Kind::Spatial => client.set_spatial_index(predicate, false).await?,
        };
        eprintln!("dropped the {kind} index of <{predicate}> at version {version}");
    }
    warn_of_unknown(&client.indexes().await?);
    target.report.document(json!({ "dropped": predicates, "kind": kind }));
    Ok(())
}

async fn list(client: &Client, output: Output) -> Result<()> {
    let list = client.indexes().await?;
    let mut table = Table::new();
    table.load_style(presets::NOTHING).set_header([
        "KIND",
        "PREDICATE",
        "ANALYZER",
        "STATE",
        "SIZE ON ALL VIEWS",
    ]);
    let (mut documents, mut warnings) = (Vec::new(), Vec::new());
    for index @ IndexStatus { kind, predicate, percent, bytes, .. } in &list.indexes {
        let unusable = Unusable::of(client, index).await?;
        let analyzer =
            if let IndexKind::Text(analyzer) = kind { Some(analyzer.name()) } else { None };
        let kind = Kind::of(*kind).name();
        table.add_row([
            kind,
            predicate,
            analyzer.unwrap_or("-"),
            &state(*percent),
            &HumanBytes(*bytes).to_string(),
        ]);
        documents.push(json!({
            "kind": kind,
            "predicate": predicate,
            "analyzer": analyzer,
            "percent": percent,
            "bytes": bytes,
            "unusable": unusable,
        }));
        warnings.extend(unusable.map(|objects| (predicate, objects)));
    }

    match output {
        Output::Json => println!("{:#}", json!({ "version": 1, "indexes": documents })),
        Output::Table if documents.is_empty() => eprintln!(
            "There is no index: `beam index add text --predicate IRI{0}` or `beam index add \
             spatial --predicate IRI{0}` adds one.",
            option_in_hints()
        ),
        Output::Table => println!("{table}"),
    }
    warnings.iter().for_each(|(predicate, objects)| objects.warn(predicate));
    warn_of_unknown(&list);
    Ok(())
}

/// The objects of a spatial index that no window in degrees can find.
#[derive(serde::Serialize)]
struct Unusable {
    count: u64,
    example: Option<String>,
}

impl Unusable {
    /// Counts the unusable geometries of an index. Returns none for a text index, and for one that
    /// is not ready, because counting would scan its predicate.
    async fn of(client: &Client, index: &IndexStatus) -> Result<Option<Unusable>> {
        if index.kind != IndexKind::Spatial || index.percent != Some(100) {
            return Ok(None);
        }
        Ok(Some(match client.unusable_geometries(&index.predicate).await? {
            Some(Notice::UnusableGeometries { count, example }) => {
                Unusable { count, example: Some(example) }
            }
            _ => Unusable { count: 0, example: None },
        }))
    }

    fn warn(&self, predicate: &str) {
        let Unusable { count, example: Some(example) } = self else { return };
        let least = if *count >= UNUSABLE_COUNT_MAX { "at least " } else { "" };
        let (objects, which) = if *count == 1 { ("object", "It") } else { ("objects", "One") };
        note(format_args!(
            "warning: the spatial index of <{predicate}> cannot place {least}{count} {objects} on \
             the earth. {which} is {example}"
        ));
    }
}

/// The IRIs of names, by the prefixes of the database and the usual ones.
fn predicates(names: &[String], settings: &Settings) -> Result<Vec<String>> {
    let prefixes = prefixes_of(settings.clone());
    let iri = |name: &String| {
        let predicate = IriOption::parse(name)?;
        predicate.check_prefix(&prefixes)?;
        iri_of(predicate.term(&prefixes)?)
    };
    names.iter().map(|name| iri(name).context("--predicate")).collect()
}

fn state(percent: Option<u64>) -> String {
    match percent {
        None => "unknown".into(),
        Some(100) => "ready".into(),
        Some(percent) => format!("building, {percent} %"),
    }
}

fn warn_of_unknown(list: &IndexList) {
    for (node, why) in &list.unknown {
        note(format_args!("warning: the indexes of {node} are not known: {why}"));
    }
}
