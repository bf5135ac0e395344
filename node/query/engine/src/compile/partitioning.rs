//! Finds the variable by which the rows of a pattern are partitioned, and writes such patterns as
//! SPARQL.
//!
//! Rows are *partitioned by* a variable if all of them bind it, and those with one value depend
//! only on the facts that have this value as their subject or object. Joins, OPTIONAL, MINUS and
//! EXISTS keep that property if both sides have it. Projections, groups and DISTINCT keep it if
//! they keep the variable. GRAPH keeps it unless the list of all graphs matters, which no partition
//! has.

use crate::algebra::rewrite::TEXT_QUERY;
use beam_functions::Volatility;
use beam_sparql::Child;
use beam_sparql::algebra::{
    Aggregate, AggregateFunction, Element, Expression, Name, Pattern, TermPattern, TriplePattern,
};
use beam_wire::settings::{DEFAULT_GRAPH, SETTINGS_GRAPH, SHAPES_GRAPH, UNION_GRAPH};
use oxrdf::{Literal, Variable};

/// Each view parses and plans the text for each request, so it has at most so many parts and bytes
/// of terms.
const PARTS_MAX: usize = 192;
const BYTES_MAX: usize = 16 << 10;

/// What a pattern consists of.
#[derive(Default)]
pub struct Survey<'p> {
    pub triples: Vec<&'p TriplePattern>,
    has_graph: bool,
    pub has_groups: bool,
    /// The pattern has an aggregate other than COUNT. The result of such an aggregate may depend on
    /// the order of rows.
    pub depends_on_order: bool,
    pub has_distinct: bool,
    pub has_order: bool,
    /// The pattern has BIND or UNION, so a star's fragment may not be able to aggregate its rows.
    pub exceeds_star: bool,
    parts: usize,
    bytes: usize,
}

impl<'p> Survey<'p> {
    /// Returns what a pattern consists of, or none if it is too large to be sent.
    pub fn of(pattern: &'p Pattern) -> Option<Survey<'p>> {
        let mut survey = Survey::default();
        survey.add(Child::Pattern(pattern));
        (survey.parts <= PARTS_MAX && survey.bytes <= BYTES_MAX).then_some(survey)
    }

    fn add(&mut self, part: Child<&'p Pattern, &'p Expression, &'p Variable>) {
        self.parts += 1;
        match part {
            _ if self.parts > PARTS_MAX => {}
            Child::Variable(variable) => self.bytes += variable.as_str().len(),
            Child::Expression(Expression::Iri(iri)) => self.bytes += iri.as_str().len(),
            Child::Expression(Expression::Literal(literal)) => {
                self.bytes += beam_functions::term_bytes(literal.as_ref().into())
            }
            Child::Expression(expression) => expression.children(&mut |child| self.add(child)),
            Child::Pattern(pattern) => {
                self.note(pattern);
                pattern.children(&mut |child| self.add(child));
            }
        }
    }

    fn note(&mut self, pattern: &'p Pattern) {
        match pattern {
            Pattern::Triples(triples) => {
                self.triples.extend(triples.iter().take(PARTS_MAX));
                self.bytes += triples.iter().map(TriplePattern::bytes).sum::<usize>();
            }
            Pattern::Group(_, _, aggregates) => {
                self.has_groups = true;
                for (_, aggregate) in aggregates {
                    self.depends_on_order |= aggregate.function != AggregateFunction::Count;
                    if let AggregateFunction::GroupConcat(separator) = &aggregate.function {
                        self.bytes += separator.len();
                    }
                }
            }
            Pattern::Graph(name, _) => {
                self.has_graph = true;
                self.bytes += name.as_str().len();
            }
            Pattern::Distinct(_) | Pattern::Reduced(_) => self.has_distinct = true,
            Pattern::OrderBy(..) => self.has_order = true,
            Pattern::Union(_) => self.exceeds_star = true,
            Pattern::Sequence(elements) => {
                self.exceeds_star |=
                    elements.iter().any(|element| matches!(element, Element::Bind(..)))
            }
            Pattern::Values(_) | Pattern::Path(_) | Pattern::Service(..) => self.parts += PARTS_MAX,
            _ => {}
        }
    }

    /// The variables that could be its centre, the better one first.
    pub fn candidates(&self) -> impl Iterator<Item = &'p Variable> + use<'p> {
        let ends = self
            .triples
            .first()
            .copied()
            .into_iter()
            .flat_map(|triple| [&triple.subject, &triple.object]);
        ends.filter_map(|end| {
            if let TermPattern::Variable(variable) = end { Some(variable) } else { None }
        })
    }
}

/// Whether the rows of a pattern are partitioned by a variable, and a view can evaluate the
/// pattern.
pub fn is_partitioned(pattern: &Pattern, centre: &Variable) -> bool {
    let holds = |inner| is_partitioned(inner, centre);
    match pattern {
        Pattern::Triples(triples) => {
            !triples.is_empty() && triples.iter().all(|triple| is_around(triple, centre))
        }
        Pattern::Sequence(elements) => {
            let keeps =
                |(position, element)| keeps_partitions(element, &elements[..position], centre);
            matches!(elements.first(), Some(Element::Join(_)))
                && elements.iter().enumerate().all(keeps)
        }
        Pattern::Union(branches) => !branches.is_empty() && branches.iter().all(holds),
        Pattern::Filter(inner, conditions) => holds(inner) && can_filter(conditions, centre),
        Pattern::Project(inner, variables) => variables.contains(centre) && holds(inner),
        Pattern::Distinct(inner) | Pattern::Reduced(inner) => {
            matches!(**inner, Pattern::Project(..)) && holds(inner)
        }
        Pattern::Group(inner, keys, aggregates) => {
            keys.contains(centre)
                && holds(inner)
                && aggregates.iter().all(|(_, aggregate)| can_aggregate(aggregate))
        }
        Pattern::Graph(name, inner) => holds(inner) && is_found_by_facts(name, inner),
        Pattern::Path(_)
        | Pattern::Values(_)
        | Pattern::Service(..)
        | Pattern::OrderBy(..)
        | Pattern::Slice(..) => false,
    }
}

/// Whether the facts that match a partitioned pattern are enough to evaluate it inside of GRAPH.
fn is_found_by_facts(name: &Name, inner: &Pattern) -> bool {
    let is_flat = Survey::of(inner).is_some_and(|survey| !survey.has_graph);
    let is_plain_name = match name {
        // A fragment does not know which graphs the reserved names stand for in its query.
        Name::Iri(iri) => {
            ![DEFAULT_GRAPH, UNION_GRAPH, SETTINGS_GRAPH, SHAPES_GRAPH].contains(&iri.as_str())
        }
        // `rewrite::graph::scope` puts the variable into each sub-select, and a view would rewrite
        // that a second time.
        Name::Variable(graph) => {
            let mut is_new = true;
            inner.variables(&mut |other| is_new &= other != graph);
            is_new
        }
    };
    is_plain_name && is_flat
}

fn is_around(
    TriplePattern { subject, predicate, object }: &TriplePattern,
    centre: &Variable,
) -> bool {
    let has_centre = match (subject, object) {
        (TermPattern::Variable(subject), TermPattern::Variable(object)) => {
            subject == centre || object == centre
        }
        (TermPattern::Variable(subject), TermPattern::Iri(_) | TermPattern::Literal(_)) => {
            subject == centre
        }
        _ => false,
    };
    has_centre && predicate.as_str() != TEXT_QUERY
}

fn keeps_partitions(element: &Element, earlier: &[Element], centre: &Variable) -> bool {
    match element {
        Element::Join(pattern) | Element::Minus(pattern) => is_partitioned(pattern, centre),
        Element::Optional(pattern, conditions) => {
            is_partitioned(pattern, centre) && can_filter(conditions, centre)
        }
        Element::Lateral(_) => false,
        Element::Bind(variable, expression) => {
            // The text of a BIND may only name a new variable.
            let mut is_new = true;
            Pattern::Sequence(earlier.to_vec()).variables(&mut |other| is_new &= other != variable);
            is_new && can_evaluate(expression)
        }
    }
}

fn can_filter(conditions: &[Expression], centre: &Variable) -> bool {
    conditions.iter().all(|condition| match exists_of(condition) {
        Some((_, pattern)) => is_partitioned(pattern, centre),
        None => can_evaluate(condition),
    })
}

/// The keyword and the pattern of a condition that is EXISTS or NOT EXISTS.
fn exists_of(condition: &Expression) -> Option<(&'static str, &Pattern)> {
    match condition {
        Expression::Exists(pattern) => Some(("EXISTS", pattern)),
        Expression::Not(negated) => match &**negated {
            Expression::Exists(pattern) => Some(("NOT EXISTS", pattern)),
            _ => None,
        },
        _ => None,
    }
}

/// Whether a view computes an aggregate as an api node would.
pub fn can_aggregate(aggregate: &Aggregate) -> bool {
    !matches!(aggregate.function, AggregateFunction::Named(_))
        && aggregate.argument.iter().all(can_evaluate)
}

/// Whether a fragment may call a function. Views of release 0.3.0 lack those for RDF-star.
pub(super) fn is_for_views(function: &beam_functions::Function) -> bool {
    let is_new = matches!(function.name.as_str(), beam_functions::QUOTE | beam_functions::UNQUOTE);
    function.volatility == Volatility::Immutable && !function.is_spatial() && !is_new
}

/// Whether an expression depends on nothing but its variables.
fn can_evaluate(expression: &Expression) -> bool {
    let mut can = match expression {
        Expression::Exists(_) | Expression::Unknown(..) => false,
        Expression::Call(function, _) => is_for_views(function),
        _ => true,
    };
    expression.children(&mut |child| {
        if let Child::Expression(operand) = child {
            can = can && can_evaluate(operand);
        }
    });
    can
}

/// The text of a pattern that [is partitioned](is_partitioned), or of a group over one, in braces.
pub fn text_of(pattern: &Pattern) -> String {
    let content = match pattern {
        Pattern::Triples(triples) => joined(triples.iter().map(triple_text), " . "),
        Pattern::Sequence(elements) => joined(elements.iter().map(element_text), " "),
        Pattern::Union(branches) => joined(branches.iter().map(text_of), " UNION "),
        Pattern::Filter(inner, conditions) => filtered_text(inner, conditions),
        Pattern::Project(inner, variables) => {
            format!("SELECT {} {}", list(variables), text_of(inner))
        }
        Pattern::Distinct(inner) | Pattern::Reduced(inner) => {
            format!("SELECT DISTINCT {} {}", list(inner.projected()), text_of(inner))
        }
        Pattern::Group(inner, keys, aggregates) => {
            let results = aggregates
                .iter()
                .map(|(result, aggregate)| format!("({} AS {result})", aggregate_text(aggregate)));
            let group_by = if keys.is_empty() { "" } else { "GROUP BY" };
            let keys = list(keys);
            format!("SELECT {keys} {} {} {group_by} {keys}", joined(results, " "), text_of(inner))
        }
        Pattern::Graph(name, inner) => {
            format!("GRAPH {} {}", term_text(&name.clone().into()), text_of(inner))
        }
        _ => unreachable!("no other pattern is partitioned"),
    };
    format!("{{ {content} }}")
}

fn triple_text(TriplePattern { subject, predicate, object }: &TriplePattern) -> String {
    format!("{} {} {}", term_text(subject), term_text(&predicate.clone().into()), term_text(object))
}

fn term_text(term: &TermPattern) -> String {
    match term {
        TermPattern::Variable(variable) => variable.to_string(),
        constant => constant.ground().expect("it is an IRI or a literal").to_string(),
    }
}

fn element_text(element: &Element) -> String {
    match element {
        Element::Join(pattern) => text_of(pattern),
        Element::Optional(pattern, conditions) => {
            format!("OPTIONAL {{ {} }}", filtered_text(pattern, conditions))
        }
        Element::Lateral(_) => unreachable!("it is not partitioned"),
        Element::Minus(pattern) => format!("MINUS {}", text_of(pattern)),
        Element::Bind(variable, expression) => format!("BIND({expression} AS {variable})"),
    }
}

fn filtered_text(pattern: &Pattern, conditions: &[Expression]) -> String {
    let filter = |condition| match exists_of(condition) {
        Some((keyword, pattern)) => format!("FILTER {keyword} {}", text_of(pattern)),
        None => format!("FILTER({condition})"),
    };
    joined([text_of(pattern)].into_iter().chain(conditions.iter().map(filter)), " ")
}

fn aggregate_text(Aggregate { function, argument, distinct }: &Aggregate) -> String {
    let argument = argument.as_ref().map_or("*".into(), Expression::to_string);
    let argument = if *distinct { format!("DISTINCT {argument}") } else { argument };
    let keyword = match function {
        AggregateFunction::Count => "COUNT",
        AggregateFunction::Sum => "SUM",
        AggregateFunction::Avg => "AVG",
        AggregateFunction::Min => "MIN",
        AggregateFunction::Max => "MAX",
        AggregateFunction::Sample => "SAMPLE",
        AggregateFunction::GroupConcat(separator) => {
            return format!(
                "GROUP_CONCAT({argument}; SEPARATOR={})",
                Literal::new_simple_literal(separator)
            );
        }
        AggregateFunction::Named(iri) => return format!("{iri}({argument})"),
    };
    format!("{keyword}({argument})")
}

/// Each of some variables once.
pub fn list(variables: &[Variable]) -> String {
    let firsts = variables
        .iter()
        .enumerate()
        .filter(|(position, variable)| !variables[..*position].contains(variable));
    joined(firsts.map(|(_, variable)| variable.to_string()), " ")
}

fn joined(texts: impl Iterator<Item = String>, separator: &str) -> String {
    Vec::from_iter(texts).join(separator)
}
