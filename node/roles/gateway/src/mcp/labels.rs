//! The best label of each resource.

use super::reader::{Reader, lexical, values};
use super::tools::{Arguments, LANGUAGE};
use crate::http::problem::Problem;
use crate::label_properties::NAMES;
use beam_wire::Term;
use std::collections::BTreeMap;

/// In SKOS-XL, a label is a resource whose `literalForm` has the text.
pub const SKOS_XL: &str = "PREFIX xl: <http://www.w3.org/2008/05/skos-xl#>";

const CHARACTERS_MAX: usize = 100;

/// Labels by the IRIs of their resources.
pub type Labels = BTreeMap<String, String>;

/// The language in which a call wants labels.
pub fn language(arguments: &Arguments) -> &str {
    arguments.text(LANGUAGE.name).unwrap_or("en")
}

/// One label for each IRI that has any: in the wanted language, else without a language, else in
/// English, else in any other.
pub async fn read<'t>(
    reader: &Reader<'_>,
    arguments: &Arguments,
    terms: impl IntoIterator<Item = &'t Term>,
) -> Result<Labels, Problem> {
    // The least text is the best label, because one character for its language and one for its
    // property precede it.
    let resources = values(terms);
    let properties = String::from_iter(
        NAMES.iter().zip('a'..).map(|(iri, rank)| format!("(<{iri}> '{rank}') ")),
    );
    let text = format!(
        "{SKOS_XL} SELECT ?resource (MIN(?ranked) AS ?best) {{
            {{ {resources} VALUES (?property ?rank) {{ {properties}}} ?resource ?property ?label }}
            UNION {{ {resources} ?resource xl:prefLabel/xl:literalForm ?label BIND ('a' AS ?rank) }}
            FILTER (isLiteral(?label) && STR(?label) != '')
            BIND (LANG(?label) AS ?tag)
            BIND (IF(LANGMATCHES(?tag, ?language), '0', IF(?tag = '', '1', IF(LANGMATCHES(?tag, 'en'), '2', '3'))) AS ?fit)
            BIND (CONCAT(?fit, ?rank, SUBSTR(STR(?label), 1, {CHARACTERS_MAX})) AS ?ranked)
        }} GROUP BY ?resource"
    );
    let rows = reader
        .select(reader.statement(&text)?.bind("language", Term::string(language(arguments))))
        .await?;

    let labels = rows.iter().filter_map(|row| match &row[0] {
        Some(Term::Iri(iri)) => Some((iri.clone(), lexical(row[1].as_ref()).get(2..)?.to_owned())),
        _ => None,
    });
    Ok(labels.collect())
}
