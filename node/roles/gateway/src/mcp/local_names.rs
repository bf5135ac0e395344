//! Finds resources by the ends of their IRIs. Many classes and properties have no label, but a
//! telling name.

use super::reader::Reader;
use crate::http::problem::Problem;
use beam_client::Row;
use beam_wire::{Code, Term};
use std::time::Duration;

/// No index has the words of IRIs, so a large database is searched only for so long.
const TIME_MAX: Duration = Duration::from_secs(3);

/// Which IRIs are searched.
#[derive(Clone, Copy)]
pub enum Among {
    /// The predicates and the classes, which are few.
    Vocabulary,
    Subjects,
}

/// Rows of a resource and its local name, the shortest first. The words must have only letters and
/// digits. None if time has run out.
pub async fn find(
    reader: &Reader<'_>,
    among: Among,
    words: &[&str],
    limit: usize,
) -> Result<Option<Vec<Row>>, Problem> {
    let distinct = |pattern| format!("{{ SELECT DISTINCT ?resource {{ {pattern} }} }}");
    let resources = match among {
        Among::Vocabulary => {
            format!("{} UNION {}", distinct("?s ?resource ?o"), distinct("?s a ?resource"))
        }
        Among::Subjects => distinct("?resource ?p ?o"),
    };
    let has_words = String::from_iter(
        (0..words.len()).map(|i| format!(" && REGEX(STR(?resource), ?word{i}, 'i')")),
    );
    let text = format!(
        "SELECT DISTINCT ?resource ?name {{
            {{ {resources} FILTER (isIRI(?resource){has_words}) }}
            BIND (REPLACE(STR(?resource), '^.*[/#:]([^/#:]+)[/#]?$', '$1') AS ?name)
        }} ORDER BY STRLEN(?name) ?resource LIMIT {limit}"
    );

    let mut statement = reader.statement(&text)?.infer(false);
    for (i, word) in words.iter().enumerate() {
        statement =
            statement.bind(&format!("word{i}"), Term::string(format!("{word}[^/#:]*[/#]?$")));
    }
    match reader.select_within(statement, TIME_MAX.min(reader.time_left() / 3)).await {
        Err(problem) if problem.is(Code::Deadline) || problem.is(Code::QueryTooLarge) => Ok(None),
        found => found.map(Some),
    }
}
