//! Compiles the patterns that [each partition can finish](crate::plan::partitioned::Partitioned).
//!
//! A pattern with groups or DISTINCT is sent as it is if its rows are
//! [partitioned](super::partitioning). If only the input of a group is, the group is computed in
//! two levels: `COUNT(DISTINCT ?s)` is the sum of its results in all partitions of `?s`. A plain
//! star needs neither, because its fragment aggregates in parts by itself.

use super::Compiler;
use super::block::Block;
use super::partitioning::{Survey, can_aggregate, is_partitioned, list, text_of};
use crate::Result;
use crate::algebra::rewrite::in_scope;
use crate::plan::Modifier;
use crate::plan::partitioned::Partitioned;
use crate::plan::print::name;
use crate::rows::slot::Slot;
use beam_sparql::algebra::{Aggregate, AggregateFunction, Element, Expression, Operator, Pattern};
use oxrdf::Variable;

/// Which patterns are sent to the views.
pub enum Sending {
    /// Each pattern with groups or DISTINCT whose rows are partitioned by a variable.
    IfPartitioned,
    /// The next group, which is the lower level of another, with this centre.
    NextGroup(Variable),
    /// No patterns are sent, because they are parts of one that is sent, or a limit ends them
    /// early.
    Nothing,
}

impl Compiler<'_> {
    /// Compiles a pattern that is sent to the views. Returns none if the pattern is compiled in the
    /// usual way.
    pub(super) fn partitioned(&mut self, pattern: &Pattern) -> Result<Option<Block>> {
        if let (Sending::NextGroup(centre), Pattern::Group(..)) = (&self.sending, pattern) {
            return self.sent(pattern, &centre.clone(), true).map(Some);
        }
        let Some(survey) =
            self.survey(pattern).filter(|survey| survey.has_groups || survey.has_distinct)
        else {
            return Ok(None);
        };
        // Views would not pick the same samples, nor the same one of equal values.
        if self.cx.options.repeatable && survey.depends_on_order {
            return Ok(None);
        }
        if let Some(centre) = survey.candidates().find(|centre| is_partitioned(pattern, centre)) {
            if !self.are_stated(&survey.triples)? {
                return Ok(None);
            }
            return self.sent(pattern, centre, survey.has_groups).map(Some);
        }

        let Pattern::Group(input, keys, aggregates) = pattern else { return Ok(None) };
        let Some(centre) = centre_of_levels(input, aggregates) else { return Ok(None) };
        if !self.are_stated(&survey.triples)? {
            return Ok(None);
        }
        let Levels { lower, has_rows, upper, averages } = Levels::of(input, keys, aggregates);
        let lower = if keys.is_empty() { lower.filtered(vec![has_rows]) } else { lower };
        let mut block = self
            .sending(Sending::NextGroup(centre.clone()), |this| this.group(&lower, keys, &upper))?;
        for average in &averages {
            block = self.element(block, average)?;
        }
        Ok(Some(block))
    }

    /// Returns what a pattern consists of, or none if it cannot be sent from here.
    pub(super) fn survey<'p>(&self, pattern: &'p Pattern) -> Option<Survey<'p>> {
        let cx = self.cx;
        let can_send = cx.setup.site.sends_fragments()
            && cx.sends_centres()
            && matches!(self.sending, Sending::IfPartitioned);
        let has_fixed_graphs = self.graph.and_then(Slot::var).is_none();
        let stands_alone =
            has_fixed_graphs && self.preamble.is_none() && self.outer.maybe.is_empty();
        if can_send && stands_alone { Survey::of(pattern) } else { None }
    }

    pub(super) fn sending<T>(
        &mut self,
        sending: Sending,
        compile: impl FnOnce(&mut Self) -> T,
    ) -> T {
        let outer = std::mem::replace(&mut self.sending, sending);
        let compiled = compile(self);
        self.sending = outer;
        compiled
    }

    fn sent(&mut self, pattern: &Pattern, centre: &Variable, has_groups: bool) -> Result<Block> {
        let first_triple = self.triples.len();
        let block = self.sending(Sending::Nothing, |this| this.pattern(pattern))?;
        let triples = (first_triple..).zip(&self.triples[first_triple..]);
        let mut vars = triples.clone().flat_map(|(_, triple)| triple.slots).filter_map(Slot::var);
        let centre_var = vars
            .find(|var| self.names[*var] == centre.as_str())
            .expect("each pattern has the centre");
        let incoming = Vec::from_iter(
            triples
                .filter(|(_, triple)| triple.slots[0] != Slot::Var(centre_var))
                .map(|(number, _)| number),
        );

        let selected = in_scope(pattern, self.meter)?;
        let (sparql, centre_number) = select_text(pattern, &selected, centre);
        self.meter.take(sparql.len())?;
        let select = Partitioned {
            sparql,
            default_graphs: self.current_graphs()?,
            columns: selected.iter().map(|variable| self.var(variable)).collect(),
            centre: centre_var,
            centre_number,
            has_outgoing: incoming.len() < self.triples.len() - first_triple,
            incoming,
            has_groups,
            top: String::new(),
        };
        let pushable = block.certain.clone();
        Ok(self.sealed(block, &pushable, |this, plan| {
            this.modified(plan, Modifier::Partitioned(select.into()))
        }))
    }
}

/// A SELECT whose variables are numbered, the selected ones first, and the number of the centre.
fn select_text(pattern: &Pattern, selected: &[Variable], centre: &Variable) -> (String, usize) {
    let mut known = selected.to_vec();
    let mut number_of = |variable: &Variable| {
        known.iter().position(|other| other == variable).unwrap_or_else(|| {
            known.push(variable.clone());
            known.len() - 1
        })
    };
    let numbered = |number| Variable::new_unchecked(name(number));
    let mut renamed = pattern.clone();
    renamed.variables_mut(&mut |variable| *variable = numbered(number_of(variable)));

    let columns = Vec::from_iter((0..selected.len()).map(numbered));
    (format!("SELECT {} {}", list(&columns), text_of(&renamed)), number_of(centre))
}

/// The centre by which a group is computed in two levels; none if that is impossible, or no gain.
fn centre_of_levels<'p>(
    input: &'p Pattern,
    aggregates: &[(Variable, Aggregate)],
) -> Option<&'p Variable> {
    let survey = Survey::of(input)?;
    let has_distinct =
        survey.has_distinct || aggregates.iter().any(|(_, aggregate)| aggregate.distinct);
    if aggregates.is_empty() || !(has_distinct || survey.has_groups || survey.exceeds_star) {
        return None;
    }
    let adds_up = |centre: &Variable, aggregate: &Aggregate| {
        let is_of_centre = aggregate
            .argument
            .as_ref()
            .is_none_or(|argument| *argument == Expression::Variable(centre.clone()));
        let is_possible = match aggregate.function {
            AggregateFunction::Count => !aggregate.distinct || is_of_centre,
            AggregateFunction::Sum | AggregateFunction::Avg => !aggregate.distinct,
            AggregateFunction::Min | AggregateFunction::Max => true,
            _ => false,
        };
        is_possible && can_aggregate(aggregate)
    };
    survey.candidates().find(|centre| {
        is_partitioned(input, centre)
            && aggregates.iter().all(|(_, aggregate)| adds_up(centre, aggregate))
    })
}

/// A group in two levels.
struct Levels {
    /// What each partition computes.
    lower: Pattern,
    /// Without keys, a partition without rows has a group, too. Its MIN and MAX are errors, so this
    /// condition drops it.
    has_rows: Expression,
    /// The aggregates of those rows, by the same keys.
    upper: Vec<(Variable, Aggregate)>,
    /// What divides the sums of AVG in the end.
    averages: Vec<Element>,
}

impl Levels {
    fn of(input: &Pattern, keys: &[Variable], aggregates: &[(Variable, Aggregate)]) -> Levels {
        let derived = |result: &Variable, role: &str| {
            Variable::new_unchecked(format!("{}#{role}", result.as_str()))
        };
        let value = |variable: &Variable| Expression::Variable(variable.clone());
        let over = |function, variable: &Variable| Aggregate {
            function,
            argument: Some(value(variable)),
            distinct: false,
        };
        let partial_sum = || {
            let iri = oxrdf::NamedNode::new_unchecked(beam_functions::Aggregate::PARTIAL_SUM);
            AggregateFunction::Named(iri)
        };
        let zero = || Expression::Literal(0.into());
        let is_positive = |variable: &Variable| {
            Expression::Compare(Operator::Greater, Box::new([value(variable), zero()]))
        };

        let rows = derived(&aggregates[0].0, "rows");
        let mut lower = vec![(
            rows.clone(),
            Aggregate { function: AggregateFunction::Count, argument: None, distinct: false },
        )];
        let mut upper = Vec::new();
        let mut averages = Vec::new();
        for (result, aggregate) in aggregates {
            let part = derived(result, "part");
            let mut of_partition = aggregate.clone();
            match aggregate.function {
                AggregateFunction::Avg => {
                    let [sum, count] = ["sum", "count"].map(|role| derived(result, role));
                    let quotient = Expression::Arithmetic(
                        value(&sum).into(),
                        vec![(Operator::Divide, value(&count))],
                    );
                    averages.push(Element::Bind(
                        result.clone(),
                        Expression::call("IF", vec![is_positive(&count), quotient, zero()]),
                    ));
                    upper.push((sum, over(AggregateFunction::Sum, &part)));
                    upper.push((count, over(AggregateFunction::Sum, &rows)));
                    of_partition.function = partial_sum();
                }
                AggregateFunction::Sum => {
                    upper.push((result.clone(), over(AggregateFunction::Sum, &part)));
                    of_partition.function = partial_sum();
                }
                AggregateFunction::Count => {
                    upper.push((result.clone(), over(AggregateFunction::Sum, &part)))
                }
                _ => upper.push((result.clone(), over(aggregate.function.clone(), &part))),
            }
            lower.push((part, of_partition));
        }

        let lower = Pattern::Group(input.clone().into(), keys.to_vec(), lower);
        Levels { lower, has_rows: is_positive(&rows), upper, averages }
    }
}
