//! The configuration of a repository, in the vocabularies of RDF4J and GraphDB.
//!
//! Beam has one kind of storage, so the options of storage and indexes have no meaning here. Only what changes answers counts: the
//! rules become the setting `inference`, and a configuration that asks for other rules or layers is refused.

use crate::http::problem::Problem;
use beam_client::Inference;
use beam_wire::{Code, DatabaseName, Term};

const REPOSITORY: &str = "http://www.openrdf.org/config/repository#";
const SAIL: &str = "http://www.openrdf.org/config/sail#";
const SAIL_IMPLEMENTATION: &str = "http://www.openrdf.org/config/repository/sail#sailImpl";
const RULESET: &str = "http://www.ontotext.com/config/graphdb#ruleset";
const RDF_TYPE: &str = "http://www.w3.org/1999/02/22-rdf-syntax-ns#type";

const RDFS_SAIL: &str = "rdf4j:SchemaCachingRDFSInferencer";

/// The inference that a configuration asks for.
pub fn inference(database: &DatabaseName, triples: &[[Term; 3]]) -> Result<Inference, Problem> {
    let mut inference = Inference::None;
    let mut is_configuration = false;
    for [_, predicate, object] in triples {
        let (Term::Iri(predicate), Term::Literal { lexical: value, .. }) = (predicate, object) else { continue };
        // The vocabularies have changed their namespaces, and RDF4J 4.3 has renamed its terms.
        let asked = match predicate.rsplit(['#', '/']).next().unwrap_or_default() {
            "repositoryID" | "rep.id" if value == database.as_str() => Some(Inference::None),
            "repositoryID" | "rep.id" => {
                let detail =
                    format!("the configuration is for `{value:.200}`, and the URL names `{database}`: use one name");
                return Err(Problem::invalid(detail));
            }
            "repositoryType" | "rep.type" | "sailType" | "sail.type" => of_layer(value),
            "ruleset" => of_ruleset(value),
            _ => continue,
        };
        inference = inference.max(asked.ok_or_else(|| unsupported(value))?);
        is_configuration = true;
    }
    if !is_configuration {
        return Err(Problem::invalid("the body is no configuration of a repository. Send facts to its `statements`"));
    }
    Ok(inference)
}

/// None for a type of repository or sail that Beam lacks.
fn of_layer(name: &str) -> Option<Inference> {
    match name.rsplit(':').next()? {
        "SailRepository" | "FreeSailRepository" | "MonitorRepository" => Some(Inference::None),
        "MemoryStore" | "NativeStore" | "LmdbStore" | "Sail" | "FreeSail" => Some(Inference::None),
        // Shapes are always in force, and no fact is returned twice.
        "ShaclSail" | "DedupingInferencer" => Some(Inference::None),
        "SchemaCachingRDFSInferencer" | "ForwardChainingRDFSInferencer" => Some(Inference::Rdfs),
        _ => None,
    }
}

/// None for a ruleset of GraphDB with rules that Beam lacks, such as those of `owl:sameAs`.
fn of_ruleset(name: &str) -> Option<Inference> {
    match name.strip_suffix("-optimized").unwrap_or(name) {
        "empty" => Some(Inference::None),
        "rdfs" => Some(Inference::Rdfs),
        "rdfsplus" => Some(Inference::Owl),
        _ => None,
    }
}

fn unsupported(value: &str) -> Problem {
    let detail = format!(
        "the configuration asks for `{value:.200}`, which Beam does not have. Nothing was changed: use a plain store, the RDFS \
         inferencer, or the ruleset empty, rdfs or rdfsplus (docs/applications/rdf4j.md#repositories)"
    );
    Problem::of_code(Code::Unsupported, detail)
}

/// A configuration for which [`inference`] returns this level. It has the older vocabulary, which all releases of RDF4J read.
pub fn describe(database: &DatabaseName, level: Inference) -> Vec<[Term; 3]> {
    let node = |label: &str| Term::Blank(label.to_owned());
    let fact = |subject: &str, predicate: String, object| [node(subject), Term::Iri(predicate), object];
    let outer_sail = if level == Inference::None { "store" } else { "rules" };

    let mut facts = vec![
        fact("repository", RDF_TYPE.to_owned(), Term::Iri(format!("{REPOSITORY}Repository"))),
        fact("repository", format!("{REPOSITORY}repositoryID"), Term::string(database.as_str())),
        fact("repository", format!("{REPOSITORY}repositoryImpl"), node("implementation")),
        fact("implementation", format!("{REPOSITORY}repositoryType"), Term::string("openrdf:SailRepository")),
        fact("implementation", SAIL_IMPLEMENTATION.to_owned(), node(outer_sail)),
        fact("store", format!("{SAIL}sailType"), Term::string("openrdf:NativeStore")),
    ];
    if level != Inference::None {
        facts.push(fact("rules", format!("{SAIL}sailType"), Term::string(RDFS_SAIL)));
        facts.push(fact("rules", format!("{SAIL}delegate"), node("store")));
    }
    if level == Inference::Owl {
        facts.push(fact("rules", RULESET.to_owned(), Term::string("rdfsplus")));
    }
    facts
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_description_asks_for_its_own_level_and_other_rules_are_refused() {
        let name = DatabaseName::default();
        for level in Inference::ALL {
            assert_eq!(inference(&name, &describe(&name, level)).ok(), Some(level));
        }
        let asks = |predicate: &str, value: &str| {
            inference(&name, &[[Term::Blank("b".into()), Term::Iri(predicate.into()), Term::string(value)]]).ok()
        };
        assert_eq!(asks("http://www.ontotext.com/trree/owlim#ruleset", "rdfs-optimized"), Some(Inference::Rdfs));
        assert_eq!(asks(RULESET, "owl-horst-optimized"), None);
        assert_eq!(asks("tag:rdf4j.org,2023:config/sail.type", "openrdf:LuceneSail"), None);
        assert_eq!(asks("tag:rdf4j.org,2023:config/rep.id", "other"), None);
        assert_eq!(asks("urn:name", "facts"), None);
    }
}
