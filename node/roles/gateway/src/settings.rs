//! The settings of a database as keys and texts, which `beam config` and the web page share.

use beam_client::{Client, ClientError, Isolation, LanguageTags, Ruleset, Settings};
use beam_control::size;
use beam_rdf::convert::check_iri;
use beam_rdf::read::check_context;
use beam_wire::{Position, Version};
use serde_json::{Value, json};
use std::fmt;
use std::str::FromStr;

/// The value of [`Key::OntologyGraphs`] while no graph is named.
pub const ALL_GRAPHS: &str = "all";
/// Each load of JSON-LD reads all stored contexts.
pub const CONTEXTS_BYTES_MAX: usize = 8 << 20;

const PREFIX: &str = "prefix.";
const CONTEXT: &str = "context.";
const NAMED: [(&str, Key); 11] = [
    ("union-default-graph", Key::UnionDefaultGraph),
    ("inference", Key::Inference),
    ("ontology-graphs", Key::OntologyGraphs),
    ("allow-shacl-warnings", Key::AllowWarnings),
    ("skip-unusable-shapes", Key::SkipUnusable),
    ("skip-unusable-geometries", Key::SkipGeometries),
    ("spatial-relations", Key::SpatialRelations),
    ("isolation", Key::Isolation),
    ("quota", Key::Quota),
    ("language-tags", Key::LanguageTags),
    ("title", Key::Title),
];

/// The name of a setting.
#[derive(Clone, Debug, PartialEq, Eq)]
#[allow(missing_docs, reason = "the fields of `Settings` say what they mean")]
pub enum Key {
    UnionDefaultGraph,
    Inference,
    OntologyGraphs,
    AllowWarnings,
    SkipUnusable,
    SkipGeometries,
    SpatialRelations,
    Isolation,
    Quota,
    LanguageTags,
    Title,
    Prefix(String),
    Context(String),
}

/// Why a setting was not changed.
#[derive(Debug, thiserror::Error)]
pub enum SettingError {
    /// The key takes no such value.
    #[error("{0}")]
    Invalid(String),
    /// The cluster has refused the change, or has not answered.
    #[error(transparent)]
    Client(#[from] ClientError),
}

impl Key {
    /// The value that [`set`] takes for its default. None for a setting that [`remove`] takes away
    /// instead.
    pub fn default_value(&self) -> Option<&'static str> {
        match self {
            Key::UnionDefaultGraph
            | Key::AllowWarnings
            | Key::SkipUnusable
            | Key::SkipGeometries
            | Key::SpatialRelations => Some("false"),
            Key::OntologyGraphs => Some(ALL_GRAPHS),
            Key::Inference | Key::Quota => Some("none"),
            Key::Isolation => Some(Isolation::default().name()),
            Key::LanguageTags => Some(LanguageTags::default().name()),
            Key::Title | Key::Prefix(_) | Key::Context(_) => None,
        }
    }
}

/// The keys that a database has set, or that most users want to see, with their values. Contexts
/// are not among them.
pub fn values(settings: Settings) -> Vec<(Key, Value)> {
    let prefixes = settings
        .prefixes
        .into_iter()
        .map(|(name, namespace)| (Key::Prefix(name), json!(namespace)));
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
    .chain(settings.skip_unusable_geometries.then_some((Key::SkipGeometries, json!(true))))
    .chain(settings.isolation.map(|level| (Key::Isolation, json!(level.name()))))
    .chain(settings.quota_bytes.map(|bytes| (Key::Quota, json!(size::text(bytes)))))
    .chain(case.map(|case| (Key::LanguageTags, json!(case.name()))))
    .chain(settings.title.map(|title| (Key::Title, json!(title))))
    .chain(prefixes)
    .collect()
}

/// Changes a setting, and returns the version from which that holds. Graphs are absolute IRIs with
/// spaces between them, and the value of a context is its text.
///
/// # Errors
/// If the key takes no such value, or as [`Client::update`].
pub async fn set(client: &Client, key: &Key, value: &str) -> Result<Version, SettingError> {
    let wrong = |right: &str| SettingError::Invalid(format!("{key} is {right}, not {value:.200?}"));
    let is_on = || value.parse().map_err(|_| wrong("true or false"));
    Ok(match key {
        Key::UnionDefaultGraph => client.set_union_default_graph(is_on()?).await?,
        Key::AllowWarnings => client.set_allow_shacl_warnings(is_on()?).await?,
        Key::SkipUnusable => client.set_skip_unusable_shapes(is_on()?).await?,
        Key::SkipGeometries => client.set_skip_unusable_geometries(is_on()?).await?,
        Key::SpatialRelations => client.set_spatial_relations(is_on()?).await?,
        Key::Isolation => {
            let level =
                Isolation::ALL.into_iter().find(|level| level.name().eq_ignore_ascii_case(value));
            client
                .set_isolation(
                    level.ok_or_else(|| wrong("serializable, snapshot or read-committed"))?,
                )
                .await?
        }
        Key::Quota if value == "none" => client.set_quota(None).await?,
        Key::Quota => {
            client.set_quota(Some(size::parse(value).map_err(SettingError::Invalid)?)).await?
        }
        Key::OntologyGraphs if value == ALL_GRAPHS => client.set_ontology_graphs(&[]).await?,
        Key::OntologyGraphs if value.trim().is_empty() => {
            return Err(wrong("at least one graph, or all"));
        }
        Key::OntologyGraphs => {
            client.set_ontology_graphs(&Vec::from_iter(value.split_whitespace())).await?
        }
        Key::Inference => {
            let ruleset =
                Ruleset::ALL.iter().find(|ruleset| ruleset.name().eq_ignore_ascii_case(value));
            client
                .set_ruleset(*ruleset.ok_or_else(|| wrong("none, rdfs, rdfs-plus or owl"))?)
                .await?
        }
        Key::LanguageTags => {
            client
                .set_language_tags(
                    LanguageTags::of_name(value).ok_or_else(|| wrong("lower or usual"))?,
                )
                .await?
        }
        Key::Title => client.set_title(Some(value)).await?,
        Key::Context(url) => set_context(client, url, value.into(), "the value").await?,
        Key::Prefix(name) => {
            let in_brackets = value.strip_prefix('<').and_then(|rest| rest.strip_suffix('>'));
            client.set_prefix(name, in_brackets.unwrap_or(value)).await?
        }
    })
}

/// Stores the content of a file as the context at a URL. Errors name the file as `origin`.
///
/// # Errors
/// If it is no context, if all contexts would exceed [`CONTEXTS_BYTES_MAX`], or as
/// [`Client::update`].
pub async fn set_context(
    client: &Client,
    url: &str,
    content: Vec<u8>,
    origin: &str,
) -> Result<Version, SettingError> {
    let others = client.contexts(Position::Latest).await?;
    let others_bytes: usize =
        others.iter().filter(|(own, _)| *own != url).map(|(_, text)| text.len()).sum();
    if others_bytes + content.len() > CONTEXTS_BYTES_MAX {
        let limit = CONTEXTS_BYTES_MAX >> 20;
        return Err(SettingError::Invalid(format!(
            "the contexts of a database may have {limit} MiB together: unset one, or load with \
             `--context URL=FILE`"
        )));
    }

    let text =
        check_context(content).map_err(|why| SettingError::Invalid(format!("{origin}: {why}")))?;
    Ok(client.set_context(url, &text).await?)
}

/// Takes a setting away, or returns it to its default. Returns false if a setting without a default
/// was not set.
///
/// # Errors
/// As [`Client::update`].
pub async fn remove(client: &Client, key: &Key) -> Result<bool, SettingError> {
    Ok(match key {
        Key::Title => {
            let was_set = client.settings(Position::Latest).await?.title.is_some();
            client.set_title(None).await.map(|_| was_set)?
        }
        Key::Prefix(name) => client.remove_prefix(name).await?,
        Key::Context(url) => {
            let was_set = client.contexts(Position::Latest).await?.contains_key(url);
            client.remove_context(url).await.map(|_| was_set)?
        }
        _ => set(client, key, key.default_value().expect("all other keys have one"))
            .await
            .map(|_| true)?,
    })
}

impl FromStr for Key {
    type Err = String;

    fn from_str(text: &str) -> Result<Key, String> {
        if let Some(url) = text.strip_prefix(CONTEXT) {
            let example = "context.https://example.org/context.jsonld";
            let checked = check_iri(url)
                .map_err(|_| format!("{url:?} is not an absolute URL: write it as in {example}"));
            return checked.map(|_| Key::Context(url.to_owned()));
        }
        if let Some(name) = text.strip_prefix(PREFIX) {
            return Ok(Key::Prefix(name.strip_suffix(':').unwrap_or(name).to_owned()));
        }

        let names = NAMED.map(|(name, _)| name).join(", ");
        let unknown = || {
            format!(
                "the keys are {names}, {CONTEXT}URL and {PREFIX}NAME, such as {PREFIX}ex. \
                 Settings of nodes are in topology.toml"
            )
        };
        NAMED.into_iter().find(|(name, _)| *name == text).map(|(_, key)| key).ok_or_else(unknown)
    }
}

impl fmt::Display for Key {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Key::Prefix(name) => write!(f, "{PREFIX}{name}"),
            Key::Context(url) => write!(f, "{CONTEXT}{url}"),
            _ => f.write_str(
                NAMED
                    .into_iter()
                    .find(|(_, key)| key == self)
                    .expect("all other keys are listed")
                    .0,
            ),
        }
    }
}
