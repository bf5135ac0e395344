//! The tool `search`: finds resources by the words of their labels. `text:query` uses a text index, or scans where there is none.

use super::labels::{self, SKOS_XL};
use super::output::{Cell, Finished, Output};
use super::reader::{Reader, lexical, values};
use super::tools::{AT, Argument, Arguments, Kind, LANGUAGE, Operation, Tool};
use crate::http::problem::Problem;
use crate::label_properties::{NAMES, SYNONYMS};
use crate::pipeline::exchange::Exchange;
use beam_engine::TEXT_QUERY;
use beam_wire::Term;
use std::collections::{BTreeMap, BTreeSet};

pub const TOOL: Tool = Tool {
    name: "search",
    title: "Find resources by name",
    description: "Finds the resources that have a label, name or title with all of these words, in any language and any graph. Case and \
                  accents do not matter, and a part of a word suffices. Returns their IRIs and types, the closest matches first.",
    arguments: &[
        Argument { name: "text", kind: Kind::RequiredText, description: "Plain words, such as a name." },
        Argument {
            name: "property",
            kind: Kind::Text,
            description: "Search the values of this property instead of labels: an IRI or a prefixed name.",
        },
        Argument { name: "limit", kind: Kind::Rows, description: "The most resources to return. By default 20." },
        LANGUAGE,
        AT,
    ],
    operation: Operation::Query,
    run: |exchange, arguments| Box::pin(run(exchange, arguments)),
};

const HITS: usize = 20;

/// A text search takes no more words with wildcards.
const WORDS_MAX: usize = 16;

/// So many labels are read for each wanted resource, because a resource may match in several languages.
const LABELS_PER_HIT: usize = 10;

/// So many types of a resource are shown.
const TYPES_MAX: usize = 3;

async fn run(exchange: &Exchange<'_>, arguments: &Arguments) -> Result<Finished, Problem> {
    let text = arguments.text("text").unwrap_or_default().trim();
    let words = words(text)?;
    let limit = arguments.rows("limit").unwrap_or(HITS);
    let mut reader = Reader::open(exchange).await?;
    let property = arguments.text("property").map(|name| reader.resource("property", name)).transpose()?;

    let labels_max = limit * LABELS_PER_HIT;
    let statement = reader
        .statement(&query(property.is_some(), labels_max))?
        .bind("words", Term::string(words))
        .bind("wanted", Term::string(text.to_lowercase()))
        .bind("language", Term::string(labels::language(arguments)));
    let statement = property.into_iter().fold(statement, |statement, iri| statement.bind("property", iri));
    let rows = reader.select_first(statement).await?;

    let mut seen = BTreeSet::new();
    let matches = rows.iter().filter_map(|row| row[0].as_ref().zip(row[1].as_ref()));
    let mut hits = Vec::from_iter(matches.filter(|(resource, _)| seen.insert(*resource)));
    let has_more = hits.len() > limit || rows.len() == labels_max;
    hits.truncate(limit);

    let types = types_of(&reader, &hits).await?;
    let named = hits.iter().map(|(resource, _)| *resource).chain(types.values().flatten());
    let mut labels = labels::read(&reader, arguments, Vec::from_iter(named)).await?;
    for (resource, matched) in &hits {
        if let Term::Iri(iri) = resource
            && labels.get(iri).is_some_and(|label| label == lexical(Some(matched)))
        {
            labels.remove(iri);
        }
    }

    let mut output = Output::new(reader.version, &reader.prefixes, &labels);
    if hits.is_empty() {
        output.say("No resource matches. Try fewer or shorter words, or name a `property` that `schema` lists.");
    } else {
        output.say("\nresource\tmatch\ttypes");
    }
    for (resource, matched) in hits {
        let types = types.get(resource).map_or(&[][..], Vec::as_slice);
        output.row([Cell::Term(Some(resource)), Cell::Term(Some(matched)), Cell::Terms(types)]);
    }
    if has_more {
        output.say(format!(
            "\nThis result is truncated at {} rows. For other matches, add words or raise `limit`.",
            output.rows()
        ));
    }
    exchange.record.rows(output.rows() as u64);
    Ok(output.finish("Add words."))
}

/// A text search for literals that have all words of a text. Only letters and digits reach it, so nothing acts as an operator.
/// Between wildcards, they mean the same to every analyzer.
fn words(text: &str) -> Result<String, Problem> {
    let words = Vec::from_iter(text.split(|c: char| !c.is_alphanumeric()).filter(|word| !word.is_empty()));
    if !(1..=WORDS_MAX).contains(&words.len()) {
        let detail = format!("`text` must have 1 to {WORDS_MAX} words of letters or digits, and has {}", words.len());
        return Err(Problem::invalid(detail));
    }
    Ok(String::from_iter(words.iter().map(|word| format!("+*{word}* "))))
}

/// Equal labels come first, then those that begin with the text or differ only in accents, then short ones.
fn query(has_property: bool, labels_max: usize) -> String {
    let search =
        |subject: &str, properties: &str| format!("({subject} ?score ?label) <{TEXT_QUERY}> ({properties} ?words)");
    let pattern = if has_property {
        search("?resource", "?property")
    } else {
        let direct =
            search("?resource", &String::from_iter(NAMES.iter().chain(&SYNONYMS).map(|iri| format!("<{iri}> "))));
        let indirect = search("?form", "xl:literalForm");
        format!("{{ {direct} }} UNION {{ {indirect} . ?resource xl:prefLabel|xl:altLabel|xl:hiddenLabel ?form }}")
    };
    format!(
        "{SKOS_XL} SELECT ?resource ?label {{ {pattern} BIND (LCASE(STR(?label)) AS ?lower) }}
        ORDER BY DESC(?lower = ?wanted) DESC(STRSTARTS(?lower, ?wanted) || STRLEN(?lower) = STRLEN(?wanted)) STRLEN(?lower)
            DESC(LANGMATCHES(LANG(?label), ?language)) ?resource
        LIMIT {labels_max}"
    )
}

/// A few stated types of each hit. Inferred ones would be the most general.
async fn types_of(reader: &Reader<'_>, hits: &[(&Term, &Term)]) -> Result<BTreeMap<Term, Vec<Term>>, Problem> {
    let resources = values(hits.iter().map(|(resource, _)| *resource));
    let text = format!("SELECT ?resource ?type {{ {resources} ?resource a ?type FILTER isIRI(?type) }} LIMIT 5000");

    let mut types = BTreeMap::<Term, Vec<Term>>::new();
    for row in reader.select(reader.statement(&text)?.infer(false)).await? {
        let Ok([Some(resource), Some(class)]) = <[_; 2]>::try_from(row) else { continue };
        types.entry(resource).or_default().push(class);
    }
    for classes in types.values_mut() {
        classes.sort();
        classes.truncate(TYPES_MAX);
    }
    Ok(types)
}
