//! Explains an empty result: the default graph is empty, and the facts are in named graphs.

use crate::client::Client;
use crate::error::ClientError;
use crate::statement::Statement;
use beam_wire::own::own_statement;
use beam_wire::{Position, Term, Version};
use std::fmt;
use std::time::Duration;

/// No more facts are counted, so the time does not grow with the database.
const COUNTED_MAX: u64 = 1_000_000;
/// A hint is not worth a longer wait.
const TIMEOUT: Duration = Duration::from_secs(5);
const NAMES_MAX: usize = 3;

/// The facts in named graphs, for a caller whose default graph is empty. It prints as
/// `30,291 facts are in 2 named graphs`.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct FactsElsewhere {
    /// The facts in the named graphs that the caller may read.
    pub facts: u64,
    /// The number of these graphs.
    pub graphs: u64,
    /// False if counting has stopped at a million facts. Both numbers are lower bounds then.
    pub is_exact: bool,
    /// The names of up to three graphs, the one with the most counted facts first.
    pub largest: Vec<Term>,
}

impl Client {
    /// Where the facts are, for a statement that had an empty result at a version. Only its rights
    /// and options count, not its text. None if its default graph has facts, if no named graph has
    /// any, or if its scope names a dataset. It takes one small query if the default graph has
    /// facts, and at most 5 s.
    ///
    /// # Errors
    /// As [`Client::query_statement`].
    pub async fn where_facts_are(
        &self,
        statement: &Statement,
        version: Version,
    ) -> Result<Option<FactsElsewhere>, ClientError> {
        if statement.scope.dataset.is_some() {
            return Ok(None);
        }
        let client = self.within(TIMEOUT.min(self.timeout())).for_one_call();
        let position = Position::AtLeast(version);
        let mut asked = statement.clone().infer(false);
        asked.bindings.clear();
        asked.sparql = own_statement("ASK { ?s ?p ?o }");
        if client.query_statement(&asked, position).await?.all().await?.boolean() != Some(false) {
            return Ok(None);
        }
        let some = format!("SELECT ?g {{ GRAPH ?g {{ ?s ?p ?o }} }} LIMIT {}", COUNTED_MAX + 1);
        let counts =
            format!("SELECT ?g (COUNT(*) AS ?n) {{ {some} }} GROUP BY ?g ORDER BY DESC(?n) ?g");
        asked.sparql = own_statement(&counts);
        let mut rows = client.query_statement(&asked, position).await?;
        let (mut facts, mut graphs, mut largest) = (0, 0, Vec::new());
        while let Some(row) = rows.next().await? {
            let [Some(graph), Some(Term::Literal { lexical, .. })] = &row[..] else { continue };
            facts += lexical.parse::<u64>().unwrap_or_default();
            graphs += 1;
            if largest.len() < NAMES_MAX {
                largest.push(graph.clone());
            }
        }
        let is_exact = facts <= COUNTED_MAX;
        Ok((facts > 0).then(|| FactsElsewhere {
            facts: facts.min(COUNTED_MAX),
            graphs,
            is_exact,
            largest,
        }))
    }
}

impl fmt::Display for FactsElsewhere {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (more_than, at_least) =
            if self.is_exact { ("", "") } else { ("more than ", "at least ") };
        let facts_are = if self.facts == 1 { "fact is" } else { "facts are" };
        let graphs = if self.graphs == 1 { "graph" } else { "graphs" };
        write!(
            f,
            "{more_than}{} {facts_are} in {at_least}{} named {graphs}",
            grouped(self.facts),
            grouped(self.graphs)
        )
    }
}

/// A number with commas between its thousands.
fn grouped(number: u64) -> String {
    if number < 1000 {
        number.to_string()
    } else {
        format!("{},{:03}", grouped(number / 1000), number % 1000)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn it_is_a_sentence() {
        let text = |facts, graphs, is_exact| {
            FactsElsewhere { facts, graphs, is_exact, largest: vec![] }.to_string()
        };
        assert_eq!(text(1, 1, true), "1 fact is in 1 named graph");
        assert_eq!(text(30_091, 2, true), "30,091 facts are in 2 named graphs");
        assert_eq!(
            text(COUNTED_MAX, 1200, false),
            "more than 1,000,000 facts are in at least 1,200 named graphs"
        );
    }
}
