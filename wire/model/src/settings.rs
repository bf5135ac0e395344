//! The names of graphs that have a meaning of their own, and the facts in which a database keeps
//! its settings.
//!
//! Settings are facts, so they have versions, replicas and backups. In the graph
//! `<urn:beam:config>`:
//!
//! ```turtle
//! <urn:beam:config> <urn:beam:union-default-graph> true ;
//!                   <urn:beam:prefix:skos> <http://www.w3.org/2004/02/skos/core#> .
//! ```
//!
//! Views apply these facts like all others. Only queries and api nodes treat them differently.

use crate::fact::{Fact, GraphPattern, Pattern};
use crate::term::{Term, TermId, XSD};
use serde::{Deserialize, Serialize};
use std::sync::LazyLock;

/// The graph of the settings, and the subject of each setting.
pub const SETTINGS_GRAPH: &str = "urn:beam:config";

/// The graph of the SHACL shapes that every write must keep, as in RDF4J.
pub const SHAPES_GRAPH: &str = "http://rdf4j.org/schema/rdf4j#SHACLShapeGraph";

/// The predicate of the setting whose value is the [name](Inference::name) of a level of inference.
pub const INFERENCE: &str = "urn:beam:inference";

/// The predicate of the setting whose values are the graphs of the ontology. Without one, all
/// graphs of data count.
pub const ONTOLOGY_GRAPH: &str = "urn:beam:ontology-graph";

/// The predicate of the setting that lets writes pass whose SHACL results are only warnings or
/// information.
pub const ALLOW_WARNINGS: &str = "urn:beam:allow-shacl-warnings";

/// The predicate of the setting that skips the constraints and targets of SHACL that cannot run,
/// instead of refusing all shapes. The same fact counts among the shapes themselves.
pub const SKIP_UNUSABLE: &str = "urn:beam:skip-unusable-shapes";

/// The predicates of the settings whose change counts as one of the shapes.
pub const OF_VALIDATION: [&str; 2] = [ALLOW_WARNINGS, SKIP_UNUSABLE];

/// The predicate of the setting that makes patterns with GeoSPARQL's relations, such as
/// `geo:sfWithin`, compare geometries.
pub const SPATIAL_RELATIONS: &str = "urn:beam:spatial-relations";

/// The predicate of the setting with which a geometry that Beam cannot use is an error of its row,
/// and fails no request.
pub const SKIP_GEOMETRIES: &str = "urn:beam:skip-unusable-geometries";

/// The predicate of the setting whose values are the predicates with a spatial index.
pub const SPATIAL_INDEX: &str = "urn:beam:spatial-index";

/// The predicate of the setting whose value is the most bytes that one replica of the database may
/// take, as an integer.
pub const QUOTA: &str = "urn:beam:quota";

/// The quota that a value of [`QUOTA`] states.
pub fn quota_of(value: &Term) -> Option<u64> {
    let Term::Literal { lexical, .. } = value else { return None };
    lexical.parse().ok()
}

/// The predicate of the setting whose value is the name of the [`Isolation`] of open transactions
/// that name none.
pub const ISOLATION: &str = "urn:beam:isolation";

/// The predicate of the setting whose value is the [name](LanguageTags::name) of the case that tags
/// have in responses.
pub const LANGUAGE_TAGS: &str = "urn:beam:language-tags";

/// The predicate of the setting whose value describes the database to people.
pub const TITLE: &str = "urn:beam:title";

/// Names the union of all named graphs, as in Apache Jena.
pub const UNION_GRAPH: &str = "urn:x-arq:UnionGraph";

/// Names the default graph, as in Apache Jena.
pub const DEFAULT_GRAPH: &str = "urn:x-arq:DefaultGraph";

/// The predicate of the setting that makes all graphs together the default graph of queries.
pub const UNION_DEFAULT_GRAPH: &str = "urn:beam:union-default-graph";

/// The predicate of a prefix is this, followed by its name.
pub const PREFIX: &str = "urn:beam:prefix:";

/// The predicate that gives the URL of a JSON-LD context its text. Such facts are no part of the
/// settings that each command reads.
pub const CONTEXT: &str = "urn:beam:context";

/// Loads add no prefixes to a database that has this many. Settings are read by each command, so
/// they must stay small.
pub const PREFIXES_MAX: usize = 1000;

/// The longest name and namespace of a prefix. [`PREFIXES_MAX`] of them fit into the text of one
/// update.
const NAME_BYTES_MAX: usize = 64;
const NAMESPACE_BYTES_MAX: usize = 512;

/// The ids of the names above.
pub struct Reserved {
    /// The id of [`SETTINGS_GRAPH`].
    pub settings: TermId,
    /// The id of [`SHAPES_GRAPH`].
    pub shapes: TermId,
    /// The id of [`INFERENCE`].
    pub inference: TermId,
    /// The id of [`UNION_GRAPH`].
    pub union: TermId,
    /// The id of [`DEFAULT_GRAPH`], which is not [`TermId::DEFAULT_GRAPH`].
    pub default: TermId,
    /// The fact that is present while [`UNION_DEFAULT_GRAPH`] is on.
    pub union_is_on: Fact,
}

/// The ids of the reserved names.
pub static RESERVED: LazyLock<Reserved> = LazyLock::new(|| {
    let id = |iri: &str| TermId::of(&Term::Iri(iri.into()));
    let settings = id(SETTINGS_GRAPH);
    let object =
        TermId::of(&Term::Literal { lexical: "true".into(), datatype: format!("{XSD}boolean") });
    let union_is_on =
        Fact { subject: settings, predicate: id(UNION_DEFAULT_GRAPH), object, graph: settings };
    Reserved {
        settings,
        shapes: id(SHAPES_GRAPH),
        inference: id(INFERENCE),
        union: id(UNION_GRAPH),
        default: id(DEFAULT_GRAPH),
        union_is_on,
    }
});

/// The fact that is present while [`ALLOW_WARNINGS`] is on.
pub static WARNINGS_PASS: LazyLock<Fact> = LazyLock::new(|| Fact {
    predicate: TermId::of(&Term::Iri(ALLOW_WARNINGS.into())),
    ..RESERVED.union_is_on
});

/// The fact that is present while [`SKIP_UNUSABLE`] is on.
pub static UNUSABLE_SKIPPED: LazyLock<Fact> = LazyLock::new(|| Fact {
    predicate: TermId::of(&Term::Iri(SKIP_UNUSABLE.into())),
    ..RESERVED.union_is_on
});

/// The fact that is present while [`SPATIAL_RELATIONS`] is on.
static RELATIONS_ARE_SPATIAL: LazyLock<Fact> = LazyLock::new(|| Fact {
    predicate: TermId::of(&Term::Iri(SPATIAL_RELATIONS.into())),
    ..RESERVED.union_is_on
});

/// The fact that is present while [`SKIP_GEOMETRIES`] is on.
static GEOMETRIES_SKIPPED: LazyLock<Fact> = LazyLock::new(|| Fact {
    predicate: TermId::of(&Term::Iri(SKIP_GEOMETRIES.into())),
    ..RESERVED.union_is_on
});

/// Whether writing a fact counts as a change of the shapes in any database.
pub fn governs_validation(fact: &Fact) -> bool {
    let is_of_validation =
        || [WARNINGS_PASS.predicate, UNUSABLE_SKIPPED.predicate].contains(&fact.predicate);
    fact.graph == RESERVED.shapes || (fact.graph == RESERVED.settings && is_of_validation())
}

impl Reserved {
    /// The graphs that hold no data. Only admins write them, and "all graphs" leaves them out.
    pub fn system(&self) -> [TermId; 2] {
        [self.settings, self.shapes]
    }

    /// Whether a graph is one of those.
    pub fn is_system(&self, graph: &TermId) -> bool {
        *graph == self.settings || *graph == self.shapes
    }
}

/// Which axioms queries follow.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum Inference {
    /// Queries see only the stated facts.
    #[default]
    None,
    /// Subclasses, subproperties, domains and ranges.
    Rdfs,
    /// Also a part of OWL 2 RL.
    Owl,
}

impl Inference {
    /// All levels. If the settings have several, the highest counts.
    pub const ALL: [Inference; 3] = [Inference::None, Inference::Rdfs, Inference::Owl];

    /// Returns the name of the level of inference on the command line and in the settings.
    pub fn name(self) -> &'static str {
        match self {
            Inference::None => "none",
            Inference::Rdfs => "rdfs",
            Inference::Owl => "owl",
        }
    }

    /// The level that a value of the setting names.
    pub fn of_value(value: TermId) -> Inference {
        Inference::ALL
            .into_iter()
            .find(|level| TermId::of(&Term::string(level.name())) == value)
            .unwrap_or_default()
    }
}

/// The levels of [`Inference`], and one between them.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
#[non_exhaustive]
pub enum Ruleset {
    /// As [`Inference::None`].
    #[default]
    None,
    /// As [`Inference::Rdfs`].
    Rdfs,
    /// Also inverse, symmetric and transitive properties, as in GraphDB's default ruleset. The
    /// setting has the value `owl` beside this name, and release 0.2.0 follows that.
    RdfsPlus,
    /// As [`Inference::Owl`].
    Owl,
}

impl Ruleset {
    /// All of them, each with the rules of those before it.
    pub const ALL: &[Ruleset] = &[Ruleset::None, Ruleset::Rdfs, Ruleset::RdfsPlus, Ruleset::Owl];

    /// Returns the name of the ruleset on the command line and in the settings.
    pub fn name(self) -> &'static str {
        if self == Ruleset::RdfsPlus { "rdfs-plus" } else { self.level().name() }
    }

    /// The lowest level that has all of its rules.
    pub fn level(self) -> Inference {
        match self {
            Ruleset::None => Inference::None,
            Ruleset::Rdfs => Inference::Rdfs,
            Ruleset::RdfsPlus | Ruleset::Owl => Inference::Owl,
        }
    }

    /// The one that the values of the setting name together.
    pub fn of_values(values: &[TermId]) -> Ruleset {
        let is_named =
            |ruleset: &Ruleset| values.contains(&TermId::of(&Term::string(ruleset.name())));
        [Ruleset::RdfsPlus, Ruleset::Owl, Ruleset::Rdfs]
            .into_iter()
            .find(is_named)
            .unwrap_or_default()
    }
}

/// The case that language tags have over HTTP.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub enum LanguageTags {
    /// As they are stored: `en-gb`.
    #[default]
    Lower,
    /// As RFC 5646 recommends: `en-GB`.
    Usual,
}

impl LanguageTags {
    /// Returns the name of this choice on the command line and in the settings.
    pub fn name(self) -> &'static str {
        match self {
            LanguageTags::Lower => "lower",
            LanguageTags::Usual => "usual",
        }
    }

    /// The one with a name.
    pub fn of_name(name: &str) -> Option<LanguageTags> {
        [LanguageTags::Lower, LanguageTags::Usual]
            .into_iter()
            .find(|case| case.name().eq_ignore_ascii_case(name))
    }
}

/// What the commit of an open transaction checks. At every level, all steps read one version, and
/// the shapes hold.
#[derive(
    Clone,
    Copy,
    Debug,
    Default,
    PartialEq,
    Eq,
    PartialOrd,
    Ord,
    serde::Serialize,
    serde::Deserialize,
)]
#[non_exhaustive]
pub enum Isolation {
    /// The commit has a conflict if another transaction has changed what its queries or its updates
    /// have read.
    #[default]
    Serializable,
    /// Only the reads of its updates that delete count.
    Snapshot,
    /// The same, and after a conflict its updates run again at the latest version, unless a query
    /// has seen their changes.
    ReadCommitted,
}

impl Isolation {
    /// All levels, the strongest first. If the settings have several, that one counts.
    pub const ALL: [Isolation; 3] =
        [Isolation::Serializable, Isolation::Snapshot, Isolation::ReadCommitted];

    /// Returns the name of the isolation level on the command line and in the settings.
    pub fn name(self) -> &'static str {
        match self {
            Isolation::Serializable => "serializable",
            Isolation::Snapshot => "snapshot",
            Isolation::ReadCommitted => "read-committed",
        }
    }

    /// The level that a value of the setting names.
    pub fn of_value(value: TermId) -> Isolation {
        Isolation::ALL
            .into_iter()
            .find(|level| TermId::of(&Term::string(level.name())) == value)
            .unwrap_or_default()
    }

    /// The pattern of the setting.
    pub fn pattern() -> Pattern {
        let (subject, predicate) = (RESERVED.settings, TermId::of(&Term::Iri(ISOLATION.into())));
        Pattern {
            subject: Some(subject),
            predicate: Some(predicate),
            object: None,
            graph: GraphPattern::Named(subject),
        }
    }
}

/// The settings that change the answer of any query.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct QuerySettings {
    /// See [`UNION_DEFAULT_GRAPH`].
    pub is_union: bool,
    /// See [`INFERENCE`].
    pub inference: Inference,
    /// The same, more exactly.
    pub ruleset: Ruleset,
    /// See [`SPATIAL_RELATIONS`].
    pub has_spatial_relations: bool,
    /// See [`SKIP_GEOMETRIES`].
    pub skips_geometries: bool,
}

impl QuerySettings {
    /// The patterns of the settings, in the order of the fields.
    pub fn patterns() -> [Pattern; 4] {
        let Fact { subject, predicate, object, graph } = RESERVED.union_is_on;
        let union = Pattern {
            subject: Some(subject),
            predicate: Some(predicate),
            object: Some(object),
            graph: GraphPattern::Named(graph),
        };
        let inference = Pattern { predicate: Some(RESERVED.inference), object: None, ..union };
        let relations = Pattern { predicate: Some(RELATIONS_ARE_SPATIAL.predicate), ..union };
        let skipping = Pattern { predicate: Some(GEOMETRIES_SKIPPED.predicate), ..union };
        [union, inference, relations, skipping]
    }

    /// What the facts of those patterns say.
    pub fn of(facts: &[Fact]) -> QuerySettings {
        let ruleset = Ruleset::of_values(&Vec::from_iter(facts.iter().map(|fact| fact.object)));
        QuerySettings {
            is_union: facts.contains(&RESERVED.union_is_on),
            inference: ruleset.level(),
            ruleset,
            has_spatial_relations: facts.contains(&RELATIONS_ARE_SPATIAL),
            skips_geometries: facts.contains(&GEOMETRIES_SKIPPED),
        }
    }
}

/// How a text index turns literals into words.
#[derive(
    Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize,
)]
pub enum Analyzer {
    /// Words, without case and accents. A predicate without an index is searched so, too.
    #[default]
    Words,
    /// A word also matches those with the same stem, in the language of their literal.
    Stemmed,
    /// The whole literal is one word.
    Keyword,
}

impl Analyzer {
    /// All analyzers. If the settings give a predicate several, the first counts.
    pub const ALL: [Analyzer; 3] = [Analyzer::Words, Analyzer::Stemmed, Analyzer::Keyword];

    /// Returns the name of the analyser on the command line.
    pub fn name(self) -> &'static str {
        match self {
            Analyzer::Words => "words",
            Analyzer::Stemmed => "stemmed",
            Analyzer::Keyword => "keyword",
        }
    }

    /// The predicate of the setting whose objects are the predicates with such an index.
    pub fn setting(self) -> String {
        format!("urn:beam:text-index:{}", self.name())
    }
}

/// The definition of a text index.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct TextIndex {
    /// The predicate whose literals it has.
    pub predicate: TermId,
    /// The analyser of the index.
    pub analyzer: Analyzer,
}

impl TextIndex {
    /// The patterns of all definitions, one for each analyzer.
    pub fn patterns() -> [Pattern; 3] {
        static SETTINGS: LazyLock<[TermId; 3]> =
            LazyLock::new(|| Analyzer::ALL.map(|own| TermId::of(&Term::Iri(own.setting()))));
        let graph = GraphPattern::Named(RESERVED.settings);
        SETTINGS.map(|setting| Pattern {
            subject: Some(RESERVED.settings),
            predicate: Some(setting),
            object: None,
            graph,
        })
    }

    /// The indexes that some facts define, by ascending predicate.
    pub fn defined_by(facts: &[Fact]) -> Vec<TextIndex> {
        let mut indexes = Vec::new();
        for (analyzer, pattern) in Analyzer::ALL.into_iter().zip(TextIndex::patterns()) {
            let defining =
                facts.iter().filter(|fact| pattern.matches(fact) && fact.object.is_iri());
            indexes.extend(defining.map(|fact| TextIndex { predicate: fact.object, analyzer }));
        }
        indexes.sort_unstable();
        indexes.dedup_by_key(|index| index.predicate);
        indexes
    }
}

/// The definition of an index of any kind.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum IndexDefinition {
    /// A text index.
    Text(TextIndex),
    /// The spatial index of a predicate: see [`SPATIAL_INDEX`].
    Spatial(TermId),
}

impl IndexDefinition {
    /// The patterns of all definitions. They differ only in their predicates.
    pub fn patterns() -> [Pattern; 4] {
        static SETTING: LazyLock<TermId> =
            LazyLock::new(|| TermId::of(&Term::Iri(SPATIAL_INDEX.into())));
        let [words, stemmed, keyword] = TextIndex::patterns();
        [words, stemmed, keyword, Pattern { predicate: Some(*SETTING), ..words }]
    }

    /// The indexes that some facts define, ascending.
    pub fn defined_by(facts: &[Fact]) -> Vec<IndexDefinition> {
        let [.., spatial] = IndexDefinition::patterns();
        let defining = facts.iter().filter(|fact| spatial.matches(fact) && fact.object.is_iri());
        let mut indexes =
            Vec::from_iter(defining.map(|fact| IndexDefinition::Spatial(fact.object)));
        indexes.extend(TextIndex::defined_by(facts).into_iter().map(IndexDefinition::Text));
        indexes.sort_unstable();
        indexes.dedup();
        indexes
    }

    /// The predicate whose objects the index has.
    pub fn predicate(self) -> TermId {
        match self {
            IndexDefinition::Text(TextIndex { predicate, .. })
            | IndexDefinition::Spatial(predicate) => predicate,
        }
    }

    /// The text index, if the definition is of one.
    pub fn text(self) -> Option<TextIndex> {
        match self {
            IndexDefinition::Text(index) => Some(index),
            IndexDefinition::Spatial(_) => None,
        }
    }
}

/// Why a prefix cannot be stored.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum PrefixError {
    /// The name of the prefix is not a `PN_PREFIX` of SPARQL, or is too long.
    #[error(
        "{0:?} cannot name a prefix: begin with a letter, go on with letters, digits, `_`, `-` or \
         inner dots, leave out the colon, and use at most {NAME_BYTES_MAX} bytes"
    )]
    Name(String),
    /// The namespace of the prefix is not an absolute IRI, or is too long.
    #[error(
        "{0:?} cannot be a namespace: use an absolute IRI of at most {NAMESPACE_BYTES_MAX} bytes, \
         without `<` and `>`"
    )]
    Namespace(String),
}

/// Checks the name of a prefix, without its colon. The empty name is valid.
///
/// # Errors
/// [`PrefixError::Name`].
pub fn check_prefix_name(name: &str) -> Result<(), PrefixError> {
    let is_inner = |c| {
        is_letter(c)
            || matches!(
                c,
                '-'
                    | '_'
                    | '.'
                    | '0'..='9'
                    | '\u{B7}'
                    | '\u{300}'..='\u{36F}'
                    | '\u{203F}'
                    | '\u{2040}'
            )
    };
    let has_form = name.chars().next().is_none_or(is_letter)
        && name.chars().all(is_inner)
        && !name.ends_with('.');
    if has_form && name.len() <= NAME_BYTES_MAX {
        Ok(())
    } else {
        Err(PrefixError::Name(name.into()))
    }
}

/// Checks a prefix. One that passes can be written in SPARQL and Turtle without escapes.
///
/// # Errors
/// If its name or its namespace is invalid.
pub fn check_prefix(name: &str, namespace: &str) -> Result<(), PrefixError> {
    check_prefix_name(name)?;
    let is_valid =
        namespace.len() <= NAMESPACE_BYTES_MAX && Term::Iri(namespace.into()).check().is_ok();
    if is_valid { Ok(()) } else { Err(PrefixError::Namespace(namespace.into())) }
}

/// `PN_CHARS_BASE` of SPARQL, without the characters that no IRI may have, and without full-width
/// punctuation.
fn is_letter(c: char) -> bool {
    matches!(
        c,
        'A'..='Z'
            | 'a'..='z'
            | '\u{C0}'..='\u{D6}'
            | '\u{D8}'..='\u{F6}'
            | '\u{F8}'..='\u{2FF}'
            | '\u{370}'..='\u{37D}'
            | '\u{37F}'..='\u{1FFF}'
            | '\u{2070}'..='\u{218F}'
            | '\u{2C00}'..='\u{2FEF}'
            | '\u{3001}'..='\u{D7FF}'
            | '\u{F900}'..='\u{FDCF}'
            | '\u{FF21}'..='\u{FF3A}'
            | '\u{FF41}'..='\u{FF5A}'
            | '\u{FF66}'..='\u{FFDC}'
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_prefixes_that_need_no_escapes_are_valid() {
        for name in ["", "skos", "yso-meta", "a.b", "é", "日本", "v1_2"] {
            assert_eq!(check_prefix(name, "http://example.org/#"), Ok(()), "{name}");
        }
        for name in ["skos:", "1a", "_a", "a.", "a b", "a>", &"a".repeat(65)] {
            assert_eq!(check_prefix(name, "urn:x:"), Err(PrefixError::Name(name.into())));
        }
        for namespace in
            ["", "relative/", "urn:a> } ; DROP ALL #", "urn:\\u003E", &"urn:".repeat(129)]
        {
            assert_eq!(check_prefix("a", namespace), Err(PrefixError::Namespace(namespace.into())));
        }
    }
}
