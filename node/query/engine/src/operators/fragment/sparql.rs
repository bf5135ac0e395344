//! Writes parts of a plan as SPARQL. A fragment travels as text, because views of any release can
//! read that.

use crate::Result;
use crate::plan::expression::FilterText;
use crate::plan::print::{Printer, name};
use crate::plan::{Partial, Sort, Triple};
use crate::rows::batch::Var;
use crate::rows::ids::Ids;
use beam_functions::Volatility;
use beam_sparql::Child;
use beam_sparql::algebra::Expression;
use oxrdf::vocab::xsd;
use oxrdf::{Literal, Variable};

/// The weight of one filter, and of all filters of a fragment. Each view parses the text for each
/// request.
const WEIGHT_MAX: usize = 16;
const FRAGMENT_WEIGHT_MAX: usize = 64;

/// The terms of one filter. A longer one stays at the api node.
const BYTES_MAX: usize = 32 << 10;

/// The patterns and conditions of a fragment, and its keys of ORDER BY. A view plans these for each
/// request.
pub const STEPS_MAX: usize = 16;
/// The text of a fragment. Together with its keys, it must fit into a request of 1 MiB.
const TEXT_BYTES_MAX: usize = 64 << 10;
const SEPARATOR: &str = " .\n";

/// ORDER BY and LIMIT, after a space.
pub fn top_text(keys: &[(Var, bool)], limit: usize) -> String {
    let key = |(var, descends): &(Var, bool)| {
        format!("{}(?{}) ", if *descends { "DESC" } else { "ASC" }, name(*var))
    };
    format!(" ORDER BY {}LIMIT {limit}", keys.iter().map(key).collect::<String>())
}

/// A group within a fragment.
#[derive(Default)]
pub struct Nested<'a> {
    pub triples: Vec<&'a Triple>,
    pub filters: Vec<&'a FilterText>,
}

/// The text of a fragment. It refuses what would make it too large, and the caller then keeps that
/// step at the api node.
#[derive(Clone, Default)]
pub struct FragmentText {
    lines: Vec<String>,
    filter_weight: usize,
    /// ORDER BY and LIMIT.
    top: String,
    /// The selected aggregates.
    aggregates: String,
}

impl FragmentText {
    pub fn add_pattern(&mut self, ids: &Ids<'_>, triple: &Triple) -> Result<bool> {
        Ok(self.add(Printer { ids, names: None }.pattern(triple)?))
    }

    /// Adds a group of patterns after a keyword, or the union of several groups.
    pub fn add_groups(
        &mut self,
        ids: &Ids<'_>,
        keyword: &str,
        groups: &[Nested<'_>],
    ) -> Result<bool> {
        let printer = Printer { ids, names: None };
        let group = |Nested { triples, filters }: &Nested<'_>| {
            let mut lines =
                triples.iter().map(|triple| printer.pattern(triple)).collect::<Result<Vec<_>>>()?;
            lines.extend(filters.iter().map(|filter| format!("FILTER({})", filter.text)));
            Ok(format!("{{ {} }}", lines.join(" . ")))
        };
        Ok(self.add(format!(
            "{keyword}{}",
            groups.iter().map(group).collect::<Result<Vec<_>>>()?.join(" UNION ")
        )))
    }

    /// Adds BIND, or a filter if there is no variable.
    pub fn add_expression(
        &mut self,
        FilterText { text, weight }: &FilterText,
        var: Option<Var>,
    ) -> bool {
        let line = var.map_or_else(
            || format!("FILTER({text})"),
            |var| format!("BIND({text} AS ?{})", name(var)),
        );
        let fits = self.filter_weight + weight <= FRAGMENT_WEIGHT_MAX && self.add(line);
        self.filter_weight += if fits { *weight } else { 0 };
        fits
    }

    /// Unless the caller `counts_rows`, a view may leave out rows that change no minimum or
    /// maximum.
    pub fn set_aggregates(&mut self, partials: &[&Partial], counts_rows: bool) -> bool {
        let selected = partials
            .iter()
            .map(|partial| format!("({} AS ?{}) ", partial.call.text, name(partial.var)));
        let text: String =
            selected.chain(counts_rows.then(|| "(COUNT(*) AS ?rows) ".into())).collect();
        let fits = text.len() <= BYTES_MAX;
        if fits {
            self.aggregates = text;
        }
        fits
    }

    fn add(&mut self, line: String) -> bool {
        let bytes =
            self.lines.iter().map(|own| own.len() + SEPARATOR.len()).sum::<usize>() + line.len();
        let fits = self.lines.len() < STEPS_MAX && bytes <= TEXT_BYTES_MAX;
        self.lines.extend(fits.then_some(line));
        fits
    }

    pub fn set_top(&mut self, sort: &Sort) {
        self.top = top_text(&sort.keys, sort.limit);
    }

    pub fn is_single_pattern(&self) -> bool {
        self.lines.len() == 1 && self.top.is_empty() && self.aggregates.is_empty()
    }

    pub fn sparql(&self) -> String {
        let selected = if self.aggregates.is_empty() { "* " } else { &self.aggregates };
        format!("SELECT {selected}{{ {} }}{}", self.lines.join(SEPARATOR), self.top)
    }
}

/// Returns an expression in SPARQL, or none if it is too large to be sent with each request.
pub fn filter_text(
    condition: &Expression,
    now: Option<&Literal>,
    var: impl Fn(&Variable) -> Var,
) -> Option<FilterText> {
    let mut size = Size::default();
    size.add(condition);
    if size.weight > WEIGHT_MAX || size.bytes > BYTES_MAX {
        return None;
    }
    let mut renamed = condition.clone();
    now.into_iter().for_each(|now| replace_now(&mut renamed, now));
    renamed.variables_mut(&mut |variable| *variable = Variable::new_unchecked(name(var(variable))));
    Some(FilterText { text: renamed.to_string(), weight: size.weight })
}

/// The clock of a view has another time.
fn replace_now(expression: &mut Expression, now: &Literal) {
    if matches!(
        expression,
        Expression::Call(function, operands)
            if operands.is_empty() && function.volatility == Volatility::Stable
    ) {
        *expression = Expression::Literal(now.clone());
    }
    expression.children_mut(&mut |child| {
        if let Child::Expression(operand) = child {
            replace_now(operand, now);
        }
    });
}

#[derive(Default)]
struct Size {
    weight: usize,
    bytes: usize,
}

impl Size {
    fn add(&mut self, expression: &Expression) {
        let (weight, bytes) = match expression {
            Expression::Variable(variable) => (0, variable.as_str().len()),
            Expression::Iri(iri) => (0, iri.as_str().len()),
            Expression::Literal(literal) => {
                let is_typed = literal.language().is_none() && literal.datatype() != xsd::STRING;
                (
                    usize::from(is_typed),
                    literal.value().len()
                        + literal.language().unwrap_or(literal.datatype().as_str()).len(),
                )
            }
            Expression::Or(operands) | Expression::And(operands) => (operands.len() - 1, 0),
            Expression::Arithmetic(_, rest) => (rest.len(), 0),
            _ => (1, 0),
        };
        self.weight += weight;
        self.bytes += bytes;
        expression.children(&mut |child| {
            if let Child::Expression(operand) = child {
                self.add(operand);
            }
        });
    }
}

#[cfg(test)]
mod tests {
    use crate::data::site::Site;
    use crate::operators::fragment::Star;
    use crate::plan::{JoinCursor, Node};
    use crate::rows::bits::Bits;
    use crate::testing::{Memory, parse_query, run, with_plan};

    /// The fragment that begins with the first pattern of a query.
    fn fragment(query: &str) -> String {
        let site = Site::Api { has_fragments: true };
        let text = run(with_plan(&Memory::default(), query, Some(site), async |cx, plan| {
            let mut node = &plan.root;
            loop {
                match node {
                    Node::Modified { input, .. } => node = input,
                    Node::Join(join) => {
                        let (pending, bound) = (&join.all(), &Bits::default());
                        let place = JoinCursor {
                            join,
                            chosen: 0,
                            pending,
                            bound,
                            rows: 1.0,
                            needed: &join.mentions,
                            consumer: &join.consumer,
                        };
                        return Ok(Star::at(cx, place)?.unwrap().text.sparql());
                    }
                }
            }
        }))
        .unwrap();
        parse_query(&text, None).unwrap();
        text
    }

    #[test]
    fn a_fragment_is_sparql_with_numbered_variables() {
        assert_eq!(
            fragment(
                "SELECT * { ?s <x:p> 'a\\n\"'@en FILTER NOT EXISTS { ?s <x:q> <x:o> } } ORDER BY \
                 DESC(?s) LIMIT 3"
            ),
            "SELECT * { ?v3 <x:p> \"a\\n\\\"\"@en .\nFILTER NOT EXISTS { ?v3 <x:q> <x:o> } } \
             ORDER BY DESC(?v3) LIMIT 3"
        );
        assert_eq!(
            fragment(
                "SELECT * FROM NAMED <x:g> { GRAPH ?g { ?s <x:p> ?a } ?s <x:q> ?b . ?b <x:r> ?c \
                 FILTER(isIRI(?b)) FILTER(isIRI(?c)) }"
            ),
            "SELECT * { GRAPH ?v3 { ?v4 <x:p> ?v5 } .\n?v4 <x:q> ?v6 .\nFILTER(isIRI(?v6)) }"
        );
        let now = fragment("SELECT * { ?s <x:p> ?o FILTER(?o < NOW()) }");
        assert!(now.contains("dateTime") && !now.contains("NOW"), "{now}");
        let long = format!(
            "SELECT * {{ {} }}",
            (0..40).map(|i| format!("?s <x:p> ?o{i} . ")).collect::<String>()
        );
        assert_eq!(fragment(&long).lines().count(), super::STEPS_MAX);
    }
}
