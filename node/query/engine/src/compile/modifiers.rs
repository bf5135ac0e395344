//! Compiles SELECT, DISTINCT, ORDER BY, LIMIT and GROUP BY.

use super::block::Block;
use super::exists::Outer;
use super::partitioned::Sending;
use super::templates::Reruns;
use super::{Compiler, is_ordered};
use crate::algebra::rewrite::{Optimization, instead_of_function};
use crate::plan::expression::{Code, FilterText};
use crate::plan::{Aggregation, Consumer, Function, Group, Modifier, Node, Partial, Sort};
use crate::rows::bits::Bits;
use crate::{QueryError, Result};
use beam_functions::Aggregate;
use beam_sparql::algebra::{self, AggregateFunction, Expression, OrderKey, Pattern};
use beam_wire::probe::{Bug, is_planted};
use oxrdf::Variable;
use std::collections::HashSet;

/// The most aggregates of a fragment.
const PARTIALS_MAX: usize = 16;

impl Compiler<'_> {
    /// A projection is no operator: the variables that it hides get numbers of their own.
    pub(super) fn project(
        &mut self,
        variables: &[Variable],
        inner: impl FnOnce(&mut Self) -> Result<Block>,
    ) -> Result<Block> {
        let mut scope = foldhash::HashMap::default();
        for variable in variables {
            scope.insert(variable.clone(), self.var(variable));
            self.owe(size_of::<(Variable, usize)>() + variable.as_str().len());
            self.settle()?;
        }
        let outer = std::mem::replace(&mut self.scope, scope);
        let kept: Bits = self.scope.values().copied().collect();
        let rows = Outer { certain: &self.outer.certain & &kept, maybe: &self.outer.maybe & &kept };
        let block = self.within(rows, inner)?;
        self.scope = outer;
        Ok(Block { certain: &block.certain & &kept, maybe: &block.maybe & &kept, ..block })
    }

    pub(super) fn distinct(&mut self, pattern: &Pattern) -> Result<Block> {
        let may_precede = |keys, variables| {
            if is_planted(Bug::DistinctBeforeAnySort) {
                return true;
            }
            are_selected(keys, variables)
        };
        if self.optimizes(Optimization::DistinctBeforeSort)
            && let Pattern::Project(inner, variables) = pattern
            && let Pattern::OrderBy(inner, keys) = &**inner
            && may_precede(keys, variables)
        {
            let block = if self.survey(pattern).is_some() {
                self.pattern(&Pattern::Distinct(
                    Pattern::Project(inner.clone(), variables.clone()).into(),
                ))?
            } else {
                let block = self.project(variables, |this| this.pattern(inner))?;
                self.without_duplicates(block)?
            };
            return self.sort(block, keys);
        }
        self.pattern(pattern).and_then(|block| self.without_duplicates(block))
    }

    fn without_duplicates(&mut self, mut block: Block) -> Result<Block> {
        self.bind_graph(&mut block)?;
        let vars = &block.maybe | &self.each_graph;
        Ok(self.sealed(block, &vars.clone(), |this, input| {
            let ordered = is_ordered(&input);
            let input = this.as_set(input);
            this.modified(input, Modifier::Distinct { vars, ordered })
        }))
    }

    pub(super) fn sort(&mut self, mut block: Block, order: &[OrderKey]) -> Result<Block> {
        let pushable = block.certain.clone();
        let mut keys = Vec::new();
        for key in order {
            keys.push((self.computed(&mut block, &key.expression)?, key.descends));
        }
        let mut sort = Sort { keys, limit: usize::MAX, breaks_ties: false };
        let mut outcome = Ok(());
        let sorted = self.sealed(block, &pushable, |this, mut input| {
            outcome = this.order_by_distance(&mut input, &mut sort);
            this.modified(input, Modifier::Sort(sort))
        });
        outcome.map(|()| sorted)
    }

    pub(super) fn slice(&mut self, inner: &Pattern, skip: usize, take: usize) -> Result<Block> {
        let ends_early =
            self.survey(inner).is_some_and(|survey| !survey.has_groups && !survey.has_order);
        let block = if ends_early {
            self.sending(Sending::Nothing, |this| this.pattern_by_itself(inner))?
        } else {
            self.pattern_by_itself(inner)?
        };
        let is_for_each_row =
            block.mentions().meets(&self.outer.maybe) && self.each_graph.is_empty();
        Ok(self.sealed(block, &Bits::default(), |this, input| {
            let mut input = this.repeatable(input);
            // The slices of many outer rows are then taken together.
            if is_for_each_row && input.has_all_rows_of_join() && !this.cx.setup.site.lacks_terms()
            {
                return this.modified(input, Modifier::Slice { skip, take });
            }
            this.limit_services(&mut input, skip.saturating_add(take));
            if this.optimizes(Optimization::TopK)
                && let Node::Modified { modifier: Modifier::Sort(sort), input, .. } = &mut input
            {
                sort.limit = skip.saturating_add(take);
                if is_planted(Bug::TopKIgnoresOffset) {
                    sort.limit = take;
                }
                match &mut **input {
                    _ if sort.limit > this.cx.full_rows() || this.cx.options.repeatable => {}
                    Node::Join(join) => join.set_consumer(Consumer::Top(sort.clone())),
                    Node::Modified { modifier: Modifier::Partitioned(select), .. } => {
                        select.set_top(sort)
                    }
                    Node::Modified { .. } => {}
                }
            }
            if let Node::Join(join) = &mut input {
                join.set_consumer(Consumer::Slice { skip, take });
            }
            if let Node::Modified {
                modifier: Modifier::Distinct { ordered: false, .. }, input, ..
            } = &mut input
                && let Node::Join(join) = &mut **input
                && skip.saturating_add(take) <= this.cx.full_rows()
            {
                join.set_consumer(Consumer::Distinct { limit: skip + take });
            }
            // A fragment has no limit, because it also returns the rows whose terms its view lacks
            // for sorting.
            if this.cx.setup.site.lacks_terms() {
                input
            } else {
                this.modified(input, Modifier::Slice { skip, take })
            }
        }))
    }

    pub(super) fn group(
        &mut self,
        inner: &Pattern,
        variables: &[Variable],
        aggregates: &[(Variable, algebra::Aggregate)],
    ) -> Result<Block> {
        let mut group = Group {
            keys: variables.iter().map(|v| self.var(v)).collect(),
            aggregates: Vec::new(),
            depends_on_order: false,
        };
        let results: Vec<_> = aggregates.iter().map(|(result, _)| self.var(result)).collect();
        let mut block = self.project(variables, |this| {
            let mut block = this.pattern(inner)?;
            this.bind_graph(&mut block)?;
            let solution = block.maybe.clone();
            for ((_, aggregate), result) in aggregates.iter().zip(results.iter().copied()) {
                let function = function(&aggregate.function)?;
                let argument = aggregate
                    .argument
                    .as_ref()
                    .map(|source| this.argument(&mut block, source, aggregate.distinct))
                    .transpose()?;
                if let Some(argument) = &argument {
                    block.sensitive |= &(&argument.uses.vars - &block.certain);
                }
                let distinct = aggregate.distinct.then(|| {
                    argument.as_ref().map_or(&solution, |argument| &argument.uses.vars).clone()
                });
                this.owe(size_of::<Aggregation>() + distinct.as_ref().map_or(0, Bits::heap_bytes));
                this.settle()?;
                // A variable that is always bound need not be fetched to be counted.
                let counts_rows = matches!(function, Function::Count)
                    && distinct.is_none()
                    && !this.cx.setup.site.lacks_terms();
                let is_certain = |code: &Code| {
                    matches!(
                        code,
                        Code::Variable(var)
                            if block.certain.contains(*var)
                    )
                };
                let argument =
                    argument.filter(|argument| !counts_rows || !is_certain(&argument.code));
                group.aggregates.push(Aggregation {
                    function,
                    argument,
                    distinct,
                    result,
                    partial: None,
                });
            }
            Ok(block)
        })?;
        block.maybe |= &results.into_iter().collect();
        block.reads_graph &= !variables.is_empty();
        Ok(self.sealed(block, &group.keys.clone(), |this, input| {
            // Even MIN depends on the order of its rows, if they have equal values.
            let only_counts = group.only_counts();
            this.reruns = if only_counts { this.reruns } else { Reruns::Differ };
            let is_set = group.aggregates.iter().all(Aggregation::ignores_repeats);
            let input = if is_set { this.as_set(input) } else { input };
            let mut input = if only_counts { input } else { this.repeatable(input) };
            let picks_by_order = |aggregate: &Aggregation| {
                matches!(
                    aggregate.function,
                    Function::Sample | Function::Other(Aggregate::GroupConcat(_))
                )
            };
            group.depends_on_order =
                group.aggregates.iter().any(picks_by_order) && !is_ordered(&input);
            if let Node::Join(join) = &mut input
                && this.cx.setup.site.sends_fragments()
            {
                join.set_consumer(this.partials(&mut group));
            }
            this.modified(input, Modifier::Group(group))
        }))
    }

    /// Gives a variable to each aggregate of which views can compute parts.
    fn partials(&mut self, group: &mut Group) -> Consumer {
        let mut partials: Vec<Partial> = Vec::new();
        let mut others = group.keys.clone();
        for aggregation in &mut group.aggregates {
            let Some(call) = partial_call(aggregation).filter(|_| partials.len() < PARTIALS_MAX)
            else {
                others |= &aggregation.reads();
                continue;
            };
            let known = partials
                .iter()
                .find(|partial| partial.call.text == call.text)
                .map(|partial| partial.var);
            let var = known.unwrap_or_else(|| self.fresh());
            aggregation.partial = Some(var);
            partials.extend(known.is_none().then(|| Partial {
                var,
                call,
                reads: aggregation.reads(),
            }));
        }
        Consumer::Group {
            partials,
            others,
            counts_rows: group
                .aggregates
                .iter()
                .any(|aggregation| aggregation.function.extreme().is_none()),
        }
    }
}

fn partial_call(aggregation: &Aggregation) -> Option<FilterText> {
    let argument = aggregation
        .argument
        .as_ref()
        .filter(|_| aggregation.distinct.is_none())?
        .for_views
        .as_ref()?;
    let keyword = match aggregation.function {
        Function::Count => "COUNT",
        Function::Other(Aggregate::Sum | Aggregate::PartialSum | Aggregate::Avg) => "SUM",
        Function::Other(Aggregate::Min) => "MIN",
        Function::Other(Aggregate::Max) => "MAX",
        _ => return None,
    };
    Some(FilterText { text: format!("{keyword}({})", argument.text), weight: argument.weight })
}

fn are_selected(keys: &[OrderKey], variables: &[Variable]) -> bool {
    let selected: HashSet<&Variable> = variables.iter().collect();
    keys.iter().all(|key| {
        matches!(
            &key.expression,
            Expression::Variable(variable)
                if selected.contains(variable)
        )
    })
}

fn function(name: &AggregateFunction) -> Result<Function> {
    Ok(Function::Other(match name {
        AggregateFunction::Count => return Ok(Function::Count),
        AggregateFunction::Sample => return Ok(Function::Sample),
        AggregateFunction::Sum => Aggregate::Sum,
        AggregateFunction::Avg => Aggregate::Avg,
        AggregateFunction::Min => Aggregate::Min,
        AggregateFunction::Max => Aggregate::Max,
        AggregateFunction::GroupConcat(separator) => Aggregate::GroupConcat(separator.clone()),
        AggregateFunction::Named(iri) => {
            Aggregate::named(iri.as_str()).ok_or_else(|| unknown_aggregate(iri.as_str()))?
        }
    }))
}

fn unknown_aggregate(iri: &str) -> QueryError {
    let served = "the aggregates are COUNT, SUM, AVG, MIN, MAX, SAMPLE, GROUP_CONCAT, MEDIAN, \
                  STDEV, VARIANCE and those of GeoSPARQL";
    QueryError::Unsupported(format!(
        "unknown aggregate <{iri:.200}>: {}",
        instead_of_function(iri).unwrap_or(served)
    ))
}
