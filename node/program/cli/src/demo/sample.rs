//! The built-in sample: facts about the world, and queries for them.

use super::question::{Question, Style};
use beam_gateway::page::QUESTIONS;
use beam_rdf::read::{Format, Quads, ReadError, read};

/// Some thousand facts; see its own first lines.
const FACTS: &str = include_str!("sample.ttl");

/// The facts. `load` would distinguish blank nodes of two loads; there are none.
pub fn open(load: u64) -> Result<Quads, ReadError> {
    read(FACTS.as_bytes(), "the built-in sample", Format::Turtle, load)
}

/// The questions about the facts.
pub fn questions() -> Vec<Question> {
    let question = |query: &str| Question {
        text: query.lines().next().unwrap_or_default().trim_start_matches("# ").to_owned(),
        sparql: query.to_owned(),
        style: Style::Names,
    };
    QUESTIONS.map(question).into()
}

#[cfg(test)]
mod tests {
    use super::*;
    use beam_rdf::convert::to_quad;
    use beam_rdf::prefixes::Prefixes;
    use beam_rdf::read::Quad;
    use beam_wire::Term;
    use oxrdf::Dataset;
    use spareval::{QueryEvaluator, QueryResults};
    use spargebra::SparqlParser;
    use std::collections::BTreeSet;

    fn facts() -> Vec<Quad> {
        open(1).unwrap().map(|quad| quad.unwrap()).collect()
    }

    fn local(term: &Term) -> &str {
        let Term::Iri(iri) = term else { panic!("{term:?}") };
        iri.rsplit(['/', '#']).next().unwrap()
    }

    #[test]
    fn the_sample_has_distinct_facts_and_no_blank_nodes() {
        let facts = facts();
        let distinct: BTreeSet<_> = facts.iter().collect();
        assert_eq!(distinct.len(), facts.len(), "a fact is written twice");
        assert!(facts.len() >= 1000, "{}", facts.len());
        for quad in &facts {
            assert!(
                quad.fact
                    .iter()
                    .all(|term| term.check().is_ok() && !matches!(term, Term::Blank(_))),
                "{quad:?}"
            );
            assert_eq!(quad.graph, None);
        }
    }

    /// A misspelt name would make a query miss a fact silently.
    #[test]
    fn every_thing_that_a_fact_points_to_is_described() {
        let facts = facts();
        let described: BTreeSet<_> = facts.iter().map(|quad| &quad.fact[0]).collect();
        for quad in facts.iter().filter(|quad| local(&quad.fact[1]) != "type") {
            let object = &quad.fact[2];
            assert!(!matches!(object, Term::Iri(_)) || described.contains(object), "{quad:?}");
        }
    }

    #[test]
    fn borders_have_two_sides() {
        let facts = facts();
        let borders = facts.iter().filter(|quad| local(&quad.fact[1]) == "borders");
        let pairs: BTreeSet<_> = borders.map(|quad| (&quad.fact[0], &quad.fact[2])).collect();
        assert!(pairs.iter().all(|(a, b)| a != b && pairs.contains(&(*b, *a))));
        assert_eq!(pairs.len() % 2, 0);
    }

    /// Another engine evaluates the queries.
    #[test]
    fn the_questions_have_these_answers() {
        let dataset: Dataset = facts().iter().map(|quad| to_quad(quad).unwrap()).collect();
        let answers = [
            (9, "Austria (Vienna), Belgium (Brussels), Czechia (Prague),"),
            (5, "Brazil (10), France (10), Germany (9), Austria (8), Russia (8)"),
            (7, "Germany (1958), Austria (1995), Hungary (2004), Slovakia (2004),"),
            (10, "Vanadium (1801), Potassium (1807), Sodium (1807), Boron (1808),"),
            (34, "Amsterdam, Andorra la Vella, Athens, Berlin, Bern, Bratislava,"),
            (7, "Galileo Galilei (4), Giovanni Domenico Cassini (4),"),
        ];
        assert_eq!(questions().len(), answers.len());
        for (question, (count, first_line)) in questions().iter().zip(answers) {
            assert!(question.text.ends_with('?'), "{}", question.text);
            let query = SparqlParser::new().parse_query(&question.sparql).unwrap();
            let evaluator = QueryEvaluator::new();
            let results = evaluator.prepare(&query).execute(&dataset).unwrap();
            let QueryResults::Solutions(rows) = results else {
                panic!("{} is no SELECT", question.text)
            };
            let name = |term: &oxrdf::Term| match term {
                oxrdf::Term::Literal(literal) => Some(Term::string(literal.value())),
                other => panic!("{other} is no name"),
            };
            let rows: Vec<_> = rows
                .map(|row| row.unwrap().values().iter().flatten().map(name).collect())
                .collect();
            let answer = question.answer(&rows, &Prefixes::common(), 66);
            assert_eq!((rows.len(), answer[0].as_str()), (count, first_line));
        }
    }
}
