//! The settings of a database: whether queries read the union of all graphs, and its prefixes.

use crate::client::Client;
use crate::error::ClientError;
use crate::reach::Changes;
use beam_wire::message::Kind;
use beam_wire::message::prefixes::ApiAddPrefixes;
use beam_wire::own::own_statement;
use beam_wire::settings::{
    ALLOW_WARNINGS, Analyzer, INFERENCE, ISOLATION, Inference, Isolation, LANGUAGE_TAGS,
    LanguageTags, ONTOLOGY_GRAPH, PREFIX, PREFIXES_MAX, QUOTA, RESERVED, Ruleset, SETTINGS_GRAPH,
    SKIP_GEOMETRIES, SKIP_UNUSABLE, SPATIAL_INDEX, SPATIAL_RELATIONS, TITLE, UNION_DEFAULT_GRAPH,
    check_prefix, check_prefix_name, quota_of,
};
use beam_wire::{Position, Term, TermId, Version};
use std::collections::{BTreeMap, BTreeSet};

/// Each command reads the settings, so they must stay small.
const TITLE_CHARACTERS_MAX: usize = 1000;

/// The settings of a database at one version. They are facts in the graph [`SETTINGS_GRAPH`].
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Settings {
    /// Whether the default graph and all named graphs together are the default graph of queries,
    /// and of the WHERE of updates.
    pub union_default_graph: bool,
    /// Namespaces by their names, which have no colon. They serve people: the text of a query must
    /// still declare its prefixes.
    pub prefixes: BTreeMap<String, String>,
    /// The predicates that have a text index.
    pub text_indexes: BTreeMap<String, Analyzer>,
    /// The predicates that have a spatial index.
    pub spatial_indexes: BTreeSet<String>,
    /// The axioms that queries follow.
    pub inference: Inference,
    /// The graphs whose axioms count. Without any, all graphs of data do.
    pub ontology_graphs: BTreeSet<String>,
    /// Whether a write passes if its SHACL results all have the severity `sh:Warning` or `sh:Info`.
    pub allow_shacl_warnings: bool,
    /// Whether a pattern with a relation of GeoSPARQL, such as `?a geo:sfWithin ?b`, compares the
    /// geometries of its ends.
    pub spatial_relations: bool,
    /// The size of one replica, in bytes, from which inserts are refused.
    pub quota_bytes: Option<u64>,
    /// The level of open transactions that name none. Without it, they are serializable.
    pub isolation: Option<Isolation>,
    /// The same as `inference`, more exactly.
    pub ruleset: Ruleset,
    /// The case of language tags in the responses of gateways.
    pub language_tags: LanguageTags,
    /// Describes the database to people.
    pub title: Option<String>,
    /// Whether the constraints and targets of SHACL that cannot run are skipped, instead of
    /// refusing all shapes.
    pub skip_unusable_shapes: bool,
    /// Whether a geometry that Beam cannot use is skipped with a notice, instead of failing the
    /// query, the update or the validation.
    pub skip_unusable_geometries: bool,
}

impl Settings {
    /// The settings that these triples of the graph [`SETTINGS_GRAPH`] state. Other triples are
    /// ignored. If a prefix has several namespaces, the least counts.
    pub fn from_facts(facts: impl IntoIterator<Item = [Term; 3]>) -> Settings {
        let mut settings = Settings::default();
        let mut rulesets = Vec::new();
        for fact in facts {
            let [Term::Iri(subject), Term::Iri(predicate), object] = fact else { continue };
            match (predicate.strip_prefix(PREFIX), object) {
                _ if subject != SETTINGS_GRAPH => {}
                (Some(name), Term::Iri(namespace)) if check_prefix(name, &namespace).is_ok() => {
                    let known = settings
                        .prefixes
                        .entry(name.to_owned())
                        .or_insert_with(|| namespace.clone());
                    *known = namespace.min(std::mem::take(known));
                }
                (_, value) if predicate == UNION_DEFAULT_GRAPH => {
                    settings.union_default_graph |=
                        TermId::of(&value) == RESERVED.union_is_on.object;
                }
                (_, value) if predicate == INFERENCE => rulesets.push(TermId::of(&value)),
                (_, Term::Literal { lexical, .. }) if predicate == LANGUAGE_TAGS => {
                    settings.language_tags = LanguageTags::of_name(&lexical).unwrap_or_default();
                }
                (_, Term::Literal { lexical, .. }) if predicate == TITLE => {
                    settings.title = settings.title.take().max(Some(lexical));
                }
                (_, value) if predicate == ALLOW_WARNINGS => {
                    settings.allow_shacl_warnings |=
                        TermId::of(&value) == RESERVED.union_is_on.object;
                }
                (_, value) if predicate == SKIP_UNUSABLE => {
                    settings.skip_unusable_shapes |=
                        TermId::of(&value) == RESERVED.union_is_on.object;
                }
                (_, value) if predicate == SKIP_GEOMETRIES => {
                    settings.skip_unusable_geometries |=
                        TermId::of(&value) == RESERVED.union_is_on.object;
                }
                (_, value) if predicate == SPATIAL_RELATIONS => {
                    settings.spatial_relations |= TermId::of(&value) == RESERVED.union_is_on.object;
                }
                (_, value) if predicate == ISOLATION => {
                    let level = Isolation::of_value(TermId::of(&value));
                    settings.isolation =
                        Some(settings.isolation.map_or(level, |other| other.min(level)));
                }
                (_, value) if predicate == QUOTA => {
                    settings.quota_bytes =
                        settings.quota_bytes.into_iter().chain(quota_of(&value)).min();
                }
                (_, Term::Iri(graph)) if predicate == ONTOLOGY_GRAPH => {
                    settings.ontology_graphs.extend([graph])
                }
                (_, Term::Iri(indexed)) if predicate == SPATIAL_INDEX => {
                    settings.spatial_indexes.extend([indexed])
                }
                (_, Term::Iri(indexed)) => {
                    if let Some(analyzer) =
                        Analyzer::ALL.into_iter().find(|own| own.setting() == predicate)
                    {
                        let known = settings.text_indexes.entry(indexed).or_insert(analyzer);
                        *known = analyzer.min(*known);
                    }
                }
                _ => {}
            }
        }
        settings.ruleset = Ruleset::of_values(&rulesets);
        settings.inference = settings.ruleset.level();
        settings
    }
}

impl Client {
    /// The settings at a position, by one small query.
    ///
    /// # Errors
    /// As [`Client::query_all`].
    pub async fn settings(&self, position: Position) -> Result<Settings, ClientError> {
        let sparql = format!("SELECT ?p ?o {{ {} }}", setting("?p ?o"));
        let rows = self.query_all(&own_statement(&sparql), position).await?.rows;
        Ok(Settings::from_facts(rows.into_iter().filter_map(|mut row| {
            let object = row.pop()??;
            Some([Term::Iri(SETTINGS_GRAPH.into()), row.pop()??, object])
        })))
    }

    /// Sets [`Settings::isolation`], and returns the version from which that holds.
    ///
    /// # Errors
    /// As [`Client::update`]; [`beam_wire::Code::Denied`] unless the client is an admin.
    pub async fn set_isolation(&self, level: Isolation) -> Result<Version, ClientError> {
        let value = (level != Isolation::Serializable).then(|| format!("\"{}\"", level.name()));
        self.replace_setting(ISOLATION, value.as_slice()).await
    }

    /// Sets or removes [`Settings::quota_bytes`], and returns the version of that change. Api nodes
    /// follow within a few seconds.
    ///
    /// # Errors
    /// As [`Client::update`]; [`beam_wire::Code::Denied`] unless the client is an admin.
    pub async fn set_quota(&self, bytes: Option<u64>) -> Result<Version, ClientError> {
        self.replace_setting(QUOTA, bytes.map(|bytes| bytes.to_string()).as_slice()).await
    }

    /// Sets [`Settings::union_default_graph`], and returns the version from which that holds.
    ///
    /// # Errors
    /// As [`Client::update`]; [`beam_wire::Code::Denied`] unless the client is an admin;
    /// [`beam_wire::Code::Unsupported`] if an api node may run a release that would ignore the
    /// setting.
    pub async fn set_union_default_graph(&self, is_on: bool) -> Result<Version, ClientError> {
        self.replace_setting(UNION_DEFAULT_GRAPH, &[is_on.to_string()]).await
    }

    /// Sets [`Settings::inference`], and returns the version from which that holds.
    ///
    /// # Errors
    /// As [`Client::set_union_default_graph`].
    pub async fn set_inference(&self, level: Inference) -> Result<Version, ClientError> {
        self.replace_setting(INFERENCE, &[format!("'{}'", level.name())]).await
    }

    /// Sets [`Settings::ruleset`] and [`Settings::inference`], and returns the version from which
    /// they hold.
    ///
    /// # Errors
    /// As [`Client::set_union_default_graph`].
    pub async fn set_ruleset(&self, ruleset: Ruleset) -> Result<Version, ClientError> {
        self.replace_setting(
            INFERENCE,
            &[ruleset.name(), ruleset.level().name()].map(|name| format!("'{name}'")),
        )
        .await
    }

    /// Sets [`Settings::language_tags`], and returns the version from which that holds.
    ///
    /// # Errors
    /// As [`Client::set_isolation`].
    pub async fn set_language_tags(&self, case: LanguageTags) -> Result<Version, ClientError> {
        let value = (case != LanguageTags::Lower).then(|| format!("'{}'", case.name()));
        self.replace_setting(LANGUAGE_TAGS, value.as_slice()).await
    }

    /// Sets or removes [`Settings::title`], and returns the version of that change. Only its first
    /// 1,000 characters are kept.
    ///
    /// # Errors
    /// As [`Client::set_isolation`].
    pub async fn set_title(&self, title: Option<&str>) -> Result<Version, ClientError> {
        let escaped = |c: char| {
            if matches!(c, '\'' | '\\' | '\n' | '\r') {
                c.escape_default().to_string()
            } else {
                c.to_string()
            }
        };
        let literal = |title: &str| {
            format!(
                "'{}'",
                String::from_iter(title.chars().take(TITLE_CHARACTERS_MAX).map(escaped))
            )
        };
        self.replace_setting(TITLE, title.map(literal).as_slice()).await
    }

    /// Sets [`Settings::ontology_graphs`], and returns the version from which that holds.
    /// [`crate::DEFAULT_GRAPH`] names the default graph.
    ///
    /// # Errors
    /// As [`Client::set_union_default_graph`]; [`ClientError::Term`] if a name is no IRI.
    pub async fn set_ontology_graphs(&self, graphs: &[&str]) -> Result<Version, ClientError> {
        graphs.iter().try_for_each(|graph| Term::Iri((*graph).into()).check())?;
        self.replace_setting(
            ONTOLOGY_GRAPH,
            &Vec::from_iter(graphs.iter().map(|graph| format!("<{graph}>"))),
        )
        .await
    }

    /// Sets [`Settings::allow_shacl_warnings`], and returns the version from which that holds. It
    /// validates all data.
    ///
    /// # Errors
    /// As [`Client::set_union_default_graph`]; [`ClientError::Violation`] if the data has warnings
    /// that would then count.
    pub async fn set_allow_shacl_warnings(&self, is_on: bool) -> Result<Version, ClientError> {
        self.replace_setting(ALLOW_WARNINGS, &[is_on.to_string()]).await
    }

    /// Sets [`Settings::skip_unusable_shapes`], and returns the version from which that holds. It
    /// validates all data. [`ValidationReport::skipped`](crate::ValidationReport::skipped) lists
    /// what is skipped.
    ///
    /// # Errors
    /// As [`Client::set_union_default_graph`]; [`beam_wire::Code::Invalid`] if it is turned off
    /// while a stored shape cannot run.
    pub async fn set_skip_unusable_shapes(&self, is_on: bool) -> Result<Version, ClientError> {
        self.replace_setting(SKIP_UNUSABLE, &[is_on.to_string()]).await
    }

    /// Sets [`Settings::skip_unusable_geometries`], and returns the version from which that holds.
    ///
    /// # Errors
    /// As [`Client::update`].
    pub async fn set_skip_unusable_geometries(&self, is_on: bool) -> Result<Version, ClientError> {
        self.replace_setting(SKIP_GEOMETRIES, &[is_on.to_string()]).await
    }

    /// Sets [`Settings::spatial_relations`], and returns the version from which that holds.
    ///
    /// # Errors
    /// As [`Client::update`]; [`beam_wire::Code::Denied`] unless the client is an admin.
    pub async fn set_spatial_relations(&self, is_on: bool) -> Result<Version, ClientError> {
        self.replace_setting(SPATIAL_RELATIONS, &[is_on.to_string()]).await
    }

    /// Stores a prefix, or gives it another namespace.
    ///
    /// # Errors
    /// As [`Client::set_union_default_graph`]; [`ClientError::Prefix`] if it is invalid.
    pub async fn set_prefix(&self, name: &str, namespace: &str) -> Result<Version, ClientError> {
        check_prefix(name, namespace)?;
        self.replace_setting(&format!("{PREFIX}{name}"), &[format!("<{namespace}>")]).await
    }

    /// Removes a prefix. Returns false if the database had none of this name.
    ///
    /// # Errors
    /// As [`Client::set_prefix`].
    pub async fn remove_prefix(&self, name: &str) -> Result<bool, ClientError> {
        check_prefix_name(name)?;
        let sparql =
            format!("DELETE WHERE {{ {} }}", setting(&format!("<{PREFIX}{name}> ?namespace")));
        let (_, effect) = self.update_counted(&own_statement(&sparql)).await?;
        Ok(effect.is_none_or(|effect| effect.deleted > 0))
    }

    /// Stores those prefixes whose names have no meaning in the database yet, and returns how many
    /// it has stored. Any writer may call it. It writes nothing if no name is new. Invalid prefixes
    /// are skipped, and so are those beyond 1,000 in the database.
    ///
    /// # Errors
    /// As [`Client::update`].
    pub async fn add_prefixes(
        &self,
        prefixes: impl IntoIterator<Item = (impl Into<String>, impl Into<String>)>,
    ) -> Result<u64, ClientError> {
        let mut new = BTreeMap::new();
        for (name, namespace) in prefixes {
            let (name, namespace): (String, String) = (name.into(), namespace.into());
            if check_prefix(&name, &namespace).is_ok() {
                new.entry(name).or_insert(namespace);
            }
        }
        if new.is_empty() {
            return Ok(0);
        }
        let client = self.for_one_call();
        let known = client.settings(Position::Latest).await?.prefixes;
        new.retain(|name, _| !known.contains_key(name));
        let prefixes: Vec<_> =
            new.into_iter().take(PREFIXES_MAX.saturating_sub(known.len())).collect();
        if prefixes.is_empty() {
            return Ok(0);
        }
        let count = prefixes.len() as u64;
        let id = client.generate_id().await?.1;
        let request = &client.in_database(ApiAddPrefixes { id, prefixes })?;
        let client = client.for_one_request();
        let added = client
            .anywhere(Kind::ApiAddPrefixes, Changes::Planned(id), |peer, deadline| {
                Box::pin(async move { peer.ask(request, deadline).await })
            })
            .await?;
        self.observe(added.outcome.version);
        Ok(added.effect.map_or(count, |effect| effect.inserted))
    }

    async fn replace_setting(
        &self,
        predicate: &str,
        values: &[String],
    ) -> Result<Version, ClientError> {
        let old = setting(&format!("<{predicate}> ?old"));
        let new = String::from_iter(
            values.iter().map(|value| setting(&format!("<{predicate}> {value}"))),
        );
        let sparql = format!("DELETE WHERE {{ {old} }} ; INSERT DATA {{ {new} }}");
        Ok(self.update(&own_statement(&sparql)).await?.version)
    }
}

/// The pattern of the settings with a predicate and an object.
pub(crate) fn setting(predicate_and_object: &str) -> String {
    format!("GRAPH <{SETTINGS_GRAPH}> {{ <{SETTINGS_GRAPH}> {predicate_and_object} }}")
}
