//! The tool `search`: finds resources by the words of their labels, and of their [local
//! names](super::local_names). `text:query` uses a text index, or scans where there is none.

use super::labels::{self, SKOS_XL};
use super::local_names::{self, Among};
use super::output::{Cell, Finished, Output};
use super::reader::{Reader, lexical, values};
use super::tools::{AT, Argument, Arguments, Kind, LANGUAGE, Operation, Tool};
use crate::http::problem::Problem;
use crate::label_properties::{NAMES, SYNONYMS};
use crate::pipeline::exchange::Exchange;
use beam_client::Row;
use beam_engine::TEXT_QUERY;
use beam_wire::Term;
use std::collections::{BTreeMap, BTreeSet};

pub const TOOL: Tool = Tool {
    name: "search",
    title: "Find resources by name",
    description: "Finds the resources that have a label, name or title with all of these words, \
                  in any language and any graph, or whose IRI ends with them. Case and the \
                  accents of labels do not matter, and a part of a word suffices. Returns their \
                  IRIs and types, the closest matches first.",
    arguments: &[
        Argument {
            name: "text",
            kind: Kind::RequiredText,
            description: "Plain words, such as a name.",
        },
        Argument {
            name: "property",
            kind: Kind::Text,
            description: "Search the values of this property instead of labels: an IRI or a \
                          prefixed name.",
        },
        Argument {
            name: "limit",
            kind: Kind::Rows,
            description: "The most resources to return. By default 20.",
        },
        LANGUAGE,
        AT,
    ],
    operation: Operation::Query,
    run: |exchange, arguments| Box::pin(run(exchange, arguments)),
};

const HITS: usize = 20;

/// A text search takes no more words with wildcards.
const WORDS_MAX: usize = 16;

/// So many labels are read for each wanted resource, because a resource may match in several
/// languages.
const LABELS_PER_HIT: usize = 10;

/// So many types of a resource are shown.
const TYPES_MAX: usize = 3;

async fn run(exchange: &Exchange<'_>, arguments: &Arguments) -> Result<Finished, Problem> {
    let text = arguments.text("text").unwrap_or_default().trim();
    let words = words(text)?;
    let limit = arguments.rows("limit").unwrap_or(HITS);
    let mut reader = Reader::open(exchange).await?;
    let property =
        arguments.text("property").map(|name| reader.resource("property", name)).transpose()?;

    let labels_max = limit * LABELS_PER_HIT;
    let statement = reader
        .statement(&query(property.is_some(), labels_max))?
        .bind(
            "words",
            Term::string(String::from_iter(words.iter().map(|word| format!("+*{word}* ")))),
        )
        .bind("wanted", Term::string(text.to_lowercase()))
        .bind("language", Term::string(labels::language(arguments)));
    let searches_names = property.is_none();
    let statement =
        property.into_iter().fold(statement, |statement, iri| statement.bind("property", iri));
    let mut rows = reader.select_first(statement).await?;
    let has_more_labels = rows.len() == labels_max;
    let has_all_names =
        !searches_names || add_local_names(&reader, &words, limit, &mut rows).await?;

    let mut seen = BTreeSet::new();
    let matches = rows.iter().filter_map(|row| row[0].as_ref().zip(row[1].as_ref()));
    let mut hits = Vec::from_iter(matches.filter(|(resource, _)| seen.insert(*resource)));
    let has_more = hits.len() > limit || has_more_labels;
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
        output.say(
            "No resource matches. Try fewer or shorter words, or name a `property` that `schema` \
             lists.",
        );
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
    if !has_all_names {
        output.say(
            "\nThe database is too large to search the names of all IRIs, so resources without a \
             label may be missing.",
        );
    }
    exchange.record.rows(output.rows() as u64);
    Ok(output.finish("Add words."))
}

/// Adds the resources whose local names have the words. One whose name is just those words comes
/// before all labels that have more. Returns false if time has run out.
async fn add_local_names(
    reader: &Reader<'_>,
    words: &[&str],
    limit: usize,
    rows: &mut Vec<Row>,
) -> Result<bool, Problem> {
    let has_room = BTreeSet::from_iter(rows.iter().map(|row| &row[0])).len() <= limit;
    let mut has_all = true;
    for among in [Among::Vocabulary].into_iter().chain(has_room.then_some(Among::Subjects)) {
        let found = local_names::find(reader, among, words, limit + 1).await?;
        has_all &= found.is_some();
        rows.extend(found.into_iter().flatten());
    }

    let letters = |text: &str| text.to_lowercase().replace(|c: char| !c.is_alphanumeric(), "");
    let wanted = letters(&words.concat());
    rows.sort_by_cached_key(|row| letters(lexical(row[1].as_ref())) != wanted);
    Ok(has_all)
}

/// The words have only letters and digits, so nothing acts as an operator. Between wildcards, they
/// mean the same to every analyzer.
fn words(text: &str) -> Result<Vec<&str>, Problem> {
    let words =
        Vec::from_iter(text.split(|c: char| !c.is_alphanumeric()).filter(|word| !word.is_empty()));
    if !(1..=WORDS_MAX).contains(&words.len()) {
        let detail = format!(
            "`text` must have 1 to {WORDS_MAX} words of letters or digits, and has {}",
            words.len()
        );
        return Err(Problem::invalid(detail));
    }
    Ok(words)
}

/// Equal labels come first, then those that begin with the text or differ only in accents, then
/// short ones.
fn query(has_property: bool, labels_max: usize) -> String {
    let search = |subject: &str, properties: &str| {
        format!("({subject} ?score ?label) <{TEXT_QUERY}> ({properties} ?words)")
    };
    let pattern = if has_property {
        search("?resource", "?property")
    } else {
        let direct = search(
            "?resource",
            &String::from_iter(NAMES.iter().chain(&SYNONYMS).map(|iri| format!("<{iri}> "))),
        );
        let indirect = search("?form", "xl:literalForm");
        format!(
            "{{ {direct} }} UNION {{ {indirect} . ?resource \
             xl:prefLabel|xl:altLabel|xl:hiddenLabel ?form }}"
        )
    };
    format!(
        "{SKOS_XL} SELECT ?resource ?label {{ {pattern} BIND (LCASE(STR(?label)) AS ?lower) }}
        ORDER BY DESC(?lower = ?wanted) DESC(STRSTARTS(?lower, ?wanted) || STRLEN(?lower) = STRLEN(?wanted)) STRLEN(?lower)
            DESC(LANGMATCHES(LANG(?label), ?language)) ?resource
        LIMIT {labels_max}"
    )
}

/// A few stated types of each hit. Inferred ones would be the most general.
async fn types_of(
    reader: &Reader<'_>,
    hits: &[(&Term, &Term)],
) -> Result<BTreeMap<Term, Vec<Term>>, Problem> {
    let resources = values(hits.iter().map(|(resource, _)| *resource));
    let text = format!(
        "SELECT ?resource ?type {{ {resources} ?resource a ?type FILTER isIRI(?type) }} LIMIT 5000"
    );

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
