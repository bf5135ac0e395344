//! The configuration of a repository, in the vocabularies of RDF4J and GraphDB.
//!
//! Beam has one kind of storage, so the options of storage and indexes have no meaning here. What
//! changes answers or rights is obeyed or refused.

use crate::http::problem::Problem;
use crate::protocols::configuration::{Configuration, unsupported};
use beam_client::{Ruleset, SHAPES_GRAPH, Settings};
use beam_wire::{DatabaseName, Term};

const REPOSITORY: &str = "http://www.openrdf.org/config/repository#";
const SAIL: &str = "http://www.openrdf.org/config/sail#";
const SAIL_IMPLEMENTATION: &str = "http://www.openrdf.org/config/repository/sail#sailImpl";
const RULESET: &str = "http://www.ontotext.com/config/graphdb#ruleset";
const RDF_TYPE: &str = "http://www.w3.org/1999/02/22-rdf-syntax-ns#type";
const LABEL: &str = "http://www.w3.org/2000/01/rdf-schema#label";

const RDFS_SAIL: &str = "rdf4j:SchemaCachingRDFSInferencer";

/// Stands for the level `owl`, which is none of GraphDB's rulesets.
const BEAM_OWL: &str = "beam-owl";

const OTHER_RULES: &str = "use a plain store, the RDFS inferencer, or the ruleset empty, rdfs or \
                           rdfsplus (docs/applications/rdf4j.md#repositories)";

/// The options that Beam lacks, by their [keys](key): the values that ask for nothing, and what
/// takes their place.
const LACKING: [(&str, &[&str], &str); 9] = [
    ("readonly", &["false"], "give its users tokens of the role reader"),
    ("imports", &[], "load those files"),
    ("checkforinconsistencies", &["false"], "write the constraints as SHACL shapes"),
    ("querylimitresults", &["0"], "write LIMIT into the queries"),
    ("querytimeout", &["0"], "give the tokens a time limit"),
    ("validationenabled", &["true"], "keep the shapes in a graph other than rdf4j:SHACLShapeGraph"),
    ("shapesgraph", &[SHAPES_GRAPH], "name those graphs with sh:shapesGraph"),
    ("rdfssubclassreasoning", &["true"], "remove it: shapes always follow rdfs:subClassOf"),
    ("undefinedtargetvalidatesallsubjects", &["false"], "give each shape a target"),
];

/// What a configuration says.
#[derive(Default)]
pub struct Asked {
    pub id: Option<String>,
    pub configuration: Configuration,
}

/// Reads the statements of a configuration.
pub fn of_triples(triples: &[[Term; 3]]) -> Result<Asked, Problem> {
    let options = triples.iter().filter_map(|[_, predicate, object]| match (predicate, object) {
        (
            Term::Iri(name),
            Term::Literal { lexical: value, .. }
            | Term::LangLiteral { lexical: value, .. }
            | Term::Iri(value),
        ) => Some((name.as_str(), value.clone())),
        _ => None,
    });
    of_options(options)
}

/// Reads the names and values of a configuration, in RDF or in GraphDB's JSON.
pub fn of_options<'a>(options: impl Iterator<Item = (&'a str, String)>) -> Result<Asked, Problem> {
    let (mut id, mut title, mut layers, mut ruleset) = (None, None, None, None);
    let (mut is_graphdb, mut follows_same_as) = (false, false);
    for (name, value) in options.filter(|(_, value)| !value.is_empty()) {
        match key(name).as_str() {
            "id" | "repositoryid" => id = Some(value),
            "label" | "title" => title = Some(value),
            "ruleset" => {
                ruleset = Some(of_ruleset(&value).ok_or_else(|| unsupported(&value, OTHER_RULES))?)
            }
            "disablesameas" => follows_same_as = value == "false",
            "repositorytype" | "sailtype" | "sesametype" | "type" if name != RDF_TYPE => {
                layers = layers
                    .max(Some(of_layer(&value).ok_or_else(|| unsupported(&value, OTHER_RULES))?));
                is_graphdb |=
                    value.starts_with("graphdb") || value.starts_with("owlim") || value == "free";
            }
            key => {
                let asks_for_it = |(own, neutral, _): &&(&str, &[&str], &str)| {
                    *own == key && !neutral.contains(&value.as_str())
                };
                if let Some((_, _, remedy)) = LACKING.iter().find(asks_for_it) {
                    return Err(unsupported(&format!("{} {value}", local_name(name)), remedy));
                }
            }
        }
    }
    if id.is_none() && layers.is_none() && ruleset.is_none() {
        return Err(Problem::invalid(
            "the body is no configuration of a repository. Send facts to its `statements`",
        ));
    }

    let ruleset =
        ruleset.or(is_graphdb.then_some(Ruleset::RdfsPlus)).max(layers).unwrap_or_default();
    if follows_same_as && ruleset >= Ruleset::RdfsPlus {
        return Err(unsupported(
            "disable-sameAs false",
            "set it to true, and write owl:sameAs into the queries",
        ));
    }
    Ok(Asked { id, configuration: Configuration { ruleset, title, ..Configuration::default() } })
}

fn local_name(name: &str) -> &str {
    name.rsplit(['#', '/']).next().unwrap_or_default()
}

/// The vocabularies have changed their namespaces, RDF4J 4.3 has renamed its terms to the form
/// `sail.type`, and GraphDB writes `read-only` in RDF and `readOnly` in JSON.
fn key(name: &str) -> String {
    local_name(name).rsplit('.').next().unwrap_or_default().replace('-', "").to_ascii_lowercase()
}

impl Asked {
    /// The configuration, unless it is that of another repository.
    pub fn of(self, database: &DatabaseName) -> Result<Configuration, Problem> {
        match self.id.filter(|id| id != database.as_str()) {
            Some(id) => Err(Problem::invalid(format!(
                "the configuration is for `{id:.200}`, and the URL names `{database}`: use one \
                 name"
            ))),
            None => Ok(self.configuration),
        }
    }
}

/// Returns the ruleset of a type of repository or sail, or none for a type that Beam lacks.
fn of_layer(name: &str) -> Option<Ruleset> {
    match name.rsplit(':').next()? {
        "SailRepository" | "FreeSailRepository" | "MonitorRepository" => Some(Ruleset::None),
        "MemoryStore" | "NativeStore" | "LmdbStore" | "Sail" | "FreeSail" => Some(Ruleset::None),
        // GraphDB's JSON has the first two, and its option `repository-type` the others.
        "graphdb" | "free" | "file-repository" | "weighted-file-repository" => Some(Ruleset::None),
        // Shapes are always in force, and no fact is returned twice.
        "ShaclSail" | "DedupingInferencer" => Some(Ruleset::None),
        "SchemaCachingRDFSInferencer" | "ForwardChainingRDFSInferencer" => Some(Ruleset::Rdfs),
        _ => None,
    }
}

/// Returns the ruleset with a name, or none for a ruleset of GraphDB with rules that Beam lacks,
/// such as those of `owl:sameAs`.
fn of_ruleset(name: &str) -> Option<Ruleset> {
    match name.strip_suffix("-optimized").unwrap_or(name) {
        "empty" => Some(Ruleset::None),
        "rdfs" => Some(Ruleset::Rdfs),
        "rdfsplus" => Some(Ruleset::RdfsPlus),
        BEAM_OWL => Some(Ruleset::Owl),
        _ => None,
    }
}

/// The name that GraphDB's configurations have for a ruleset.
pub fn name_of(ruleset: Ruleset) -> &'static str {
    match ruleset {
        Ruleset::None => "empty",
        Ruleset::Rdfs => "rdfs",
        Ruleset::RdfsPlus => "rdfsplus",
        _ => BEAM_OWL,
    }
}

/// A configuration that asks for these settings. It has the older vocabulary, which all releases of
/// RDF4J read.
pub fn describe(database: &DatabaseName, settings: &Settings) -> Vec<[Term; 3]> {
    let level = settings.ruleset;
    let node = |label: &str| Term::Blank(label.to_owned());
    let fact =
        |subject: &str, predicate: String, object| [node(subject), Term::Iri(predicate), object];
    let outer_sail = if level == Ruleset::None { "store" } else { "rules" };

    let mut facts = vec![
        fact("repository", RDF_TYPE.to_owned(), Term::Iri(format!("{REPOSITORY}Repository"))),
        fact("repository", format!("{REPOSITORY}repositoryID"), Term::string(database.as_str())),
        fact("repository", format!("{REPOSITORY}repositoryImpl"), node("implementation")),
        fact(
            "implementation",
            format!("{REPOSITORY}repositoryType"),
            Term::string("openrdf:SailRepository"),
        ),
        fact("implementation", SAIL_IMPLEMENTATION.to_owned(), node(outer_sail)),
        fact("store", format!("{SAIL}sailType"), Term::string("openrdf:NativeStore")),
    ];
    if level != Ruleset::None {
        facts.push(fact("rules", format!("{SAIL}sailType"), Term::string(RDFS_SAIL)));
        facts.push(fact("rules", format!("{SAIL}delegate"), node("store")));
    }
    if level > Ruleset::Rdfs {
        facts.push(fact("rules", RULESET.to_owned(), Term::string(name_of(level))));
    }
    facts.extend(
        settings
            .title
            .iter()
            .map(|title| fact("repository", LABEL.to_owned(), Term::string(title))),
    );
    facts
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_description_asks_for_its_own_settings() {
        let name = DatabaseName::default();
        for ruleset in Ruleset::ALL {
            let mut settings = Settings::default();
            (settings.ruleset, settings.title) = (*ruleset, Some("Wines".into()));
            let asked =
                of_triples(&describe(&name, &settings)).and_then(|asked| asked.of(&name)).ok();
            assert_eq!(
                asked,
                Some(Configuration {
                    ruleset: *ruleset,
                    title: settings.title,
                    ..Configuration::default()
                })
            );
        }
    }

    #[test]
    fn an_option_that_changes_answers_or_rights_is_obeyed_or_refused() {
        let asks = |name, value: &str| {
            let options = [
                ("http://www.openrdf.org/config/sail#sailType", "graphdb:Sail".to_owned()),
                (name, value.to_owned()),
            ];
            of_options(options.into_iter())
                .and_then(|asked| asked.of(&DatabaseName::default()))
                .ok()
                .map(|own| own.ruleset)
        };
        assert_eq!(
            asks("http://www.ontotext.com/trree/owlim#ruleset", "rdfs-optimized"),
            Some(Ruleset::Rdfs)
        );
        assert_eq!(asks(RULESET, "empty"), Some(Ruleset::None));
        for (name, neutral) in [
            ("urn:x#read-only", "false"),
            ("imports", ""),
            ("urn:x#entity-id-size", "32"),
            ("disableSameAs", "true"),
        ] {
            assert_eq!(asks(name, neutral), Some(Ruleset::RdfsPlus), "{name}");
        }
        for (name, value) in [
            (RULESET, "owl-horst-optimized"),
            ("tag:rdf4j.org,2023:config/sail.type", "openrdf:LuceneSail"),
            ("tag:rdf4j.org,2023:config/rep.id", "other"),
            ("tag:rdf4j.org,2023:config/shacl.validationEnabled", "false"),
            ("urn:x#read-only", "true"),
            ("readOnly", "true"),
            ("urn:x#disable-sameAs", "false"),
            ("urn:x#query-limit-results", "100"),
            ("urn:x#imports", "wine.owl"),
        ] {
            assert_eq!(asks(name, value), None, "{name}");
        }
        assert!(of_options([("urn:name", "facts".to_owned())].into_iter()).is_err());
    }
}
