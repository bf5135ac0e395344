//! Text indexes propose the literals for CONTAINS, STRSTARTS, STRENDS and REGEX. The filter still
//! decides.
//!
//! The compiler notes each such filter as a [`Probe`]. If an index has few candidates for one, the
//! query is compiled again, with these as the constants that the filter allows.

use crate::Result;
use crate::context::Cx;
use crate::limits::lock;
use crate::limits::tuning::BATCH_ROWS_PER_LOOKUP_KEY;
use beam_sparql::algebra::Expression;
use beam_text::{substrings_of_regex, substrings_of_text};
use beam_wire::TermId;
use beam_wire::fact::Pattern;
use beam_wire::graphs::Graphs;
use beam_wire::message::search::{Search, TextQuery, TextStatistics};
use beam_wire::settings::IndexDefinition;
use oxrdf::Variable;

/// The filters of a query for which indexes are asked.
pub const PROBES_MAX: usize = 16;
/// A candidate takes as long as so many facts that a filter reads.
const FACTS_PER_CANDIDATE: f64 = 16.0;

/// A filter on the object of a pattern.
pub struct Probe {
    /// The number of the pattern.
    pub triple: usize,
    pub predicate: TermId,
    pub graphs: Graphs,
    pub query: TextQuery,
}

/// The variable that a condition tests, and what its text must contain.
pub fn tested(condition: &Expression) -> Option<(&Variable, TextQuery)> {
    let (mut operand, substrings) = match condition.as_call()? {
        ("CONTAINS" | "STRSTARTS" | "STRENDS", [operand, part]) => {
            (operand, substrings_of_text(text_of(without_case(part))?))
        }
        ("REGEX", [operand, pattern]) => (operand, substrings_of_regex(text_of(pattern)?, "")),
        ("REGEX", [operand, pattern, flags]) => {
            (operand, substrings_of_regex(text_of(pattern)?, text_of(flags)?))
        }
        _ => return None,
    };
    let mut reads_iris = false;
    while let Some(("STR", [inner])) = without_case(operand).as_call() {
        reads_iris = true;
        operand = inner;
    }
    let Expression::Variable(variable) = without_case(operand) else { return None };
    (!substrings.is_empty()).then_some((variable, TextQuery::Substrings { substrings, reads_iris }))
}

fn without_case(expression: &Expression) -> &Expression {
    if let Some(("LCASE" | "UCASE", [inner])) = expression.as_call() { inner } else { expression }
}

fn text_of(expression: &Expression) -> Option<&str> {
    if let Expression::Literal(literal) = expression { Some(literal.value()) } else { None }
}

impl Probe {
    /// At least the objects that pass; none if there is no index, or if they are many. `work` is
    /// that of the query without them.
    pub async fn candidates(self, cx: Cx<'_>, work: f64) -> Result<Option<Vec<TermId>>> {
        let facts = cx.setup.statistics.counts(self.triple).facts.min(work);
        if cx.keeps_to_keys(work)
            || facts <= cx.full_rows().div_ceil(BATCH_ROWS_PER_LOOKUP_KEY) as f64
        {
            return Ok(None);
        }
        let mut defined =
            cx.data.indexes(false).await?.into_iter().filter_map(IndexDefinition::text);
        let Some(index) = defined.find(|index| index.predicate == self.predicate) else {
            return Ok(None);
        };
        let max = ((facts / FACTS_PER_CANDIDATE) as usize).min(cx.full_rows());
        let statistics = Some(TextStatistics::default());
        let search = Search {
            index,
            graphs: self.graphs.ids(),
            query: self.query,
            language: None,
            is_merged: true,
            limit: max as u64 + 1,
            statistics,
        };
        let hits = super::in_index(cx, search).await?.filter(|hits| hits.len() <= max);
        if let (Some(reads), Some(_)) = (&cx.state.reads, &hits) {
            let all = |graph| Pattern {
                subject: None,
                predicate: Some(self.predicate),
                object: None,
                graph,
            };
            lock(reads).extend(&Vec::from_iter(self.graphs.patterns().into_iter().map(all)));
        }
        Ok(hits.map(|hits| hits.iter().map(|hit| hit.fact.object).collect()))
    }
}
