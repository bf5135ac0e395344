//! Puts the terms of bound variables into the algebra.

use super::{Bound, checked, stored_blank};
use crate::Result;
use crate::algebra::rewrite::in_scope;
use crate::limits::meter::Meter;
use beam_functions::term_bytes;
use beam_sparql::Child;
use beam_sparql::algebra::{
    Element, Expression, Form, Name, Operation, PathPattern, Pattern, Quads, Query, TermPattern,
    TriplePattern, Values,
};
use oxrdf::{BlankNode, Literal, Term, Variable};
use std::cell::Cell;
use std::collections::{BTreeMap, BTreeSet};
use std::mem::{replace, take};

/// The work of visiting a pattern, a term or an operand, in nanoseconds.
const NODE_STEPS: usize = 100;

/// The bound variables of one request.
pub struct Substitution<'a> {
    pub(super) bound: BTreeMap<Variable, Bound>,
    pub(super) meter: &'a Meter<'a>,
    /// How many variables it has made.
    hidden: Cell<usize>,
}

/// A table of one row, with the terms that one place cannot have as constants.
#[derive(Default)]
pub(super) struct Row {
    variables: Vec<Variable>,
    terms: Vec<Option<Term>>,
}

impl<'a> Substitution<'a> {
    /// Has the bindings of a request, and the stored blank nodes that its text names. Fails if a
    /// name or a term is invalid.
    pub fn new(
        bindings: &[(String, beam_wire::Term)],
        text: &str,
        meter: &'a Meter<'a>,
    ) -> Result<Substitution<'a>> {
        let mut bound = checked(bindings, meter)?;
        for name in beam_sparql::stored_blanks(text) {
            meter.take(2 * size_of::<Bound>() + 4 * name.len())?;
            meter.spend(NODE_STEPS + name.len())?;
            let node = stored_blank(name).map(|label| Bound {
                term: BlankNode::new_unchecked(label).into(),
                constant: None,
            });
            bound.extend(node.map(|node| (Variable::new_unchecked(name), node)));
        }
        Ok(Substitution::of(bound, meter))
    }

    pub(super) fn of(bound: BTreeMap<Variable, Bound>, meter: &'a Meter<'a>) -> Substitution<'a> {
        Substitution { bound, meter, hidden: Cell::new(0) }
    }

    /// Substitutes in the pattern and the template of a query.
    pub fn query(&self, query: &mut Query) -> Result<()> {
        if self.bound.is_empty() {
            return Ok(());
        }
        let projected = query.pattern.projected().to_vec();
        self.pattern(&mut query.pattern)?;
        self.restore_projection(&mut query.pattern, projected)?;

        let mut row = Row::default();
        match &mut query.form {
            Form::Construct(template) => {
                template.iter_mut().try_for_each(|triple| self.triple(triple, &mut row))?
            }
            Form::ConstructQuads(template) => {
                template.iter_mut().try_for_each(|quads| self.quads(quads, &mut row))?
            }
            _ => {}
        }
        row.join_after(&mut query.pattern);
        Ok(())
    }

    fn quads(&self, Quads { graph, triples }: &mut Quads, row: &mut Row) -> Result<()> {
        graph.iter_mut().try_for_each(|name| self.name(name, row))?;
        triples.iter_mut().try_for_each(|triple| self.triple(triple, row))
    }

    /// Substitutes in the WHERE and the templates of an operation. Other operations have no
    /// variables.
    pub fn operation(&self, operation: &mut Operation) -> Result<()> {
        let (Operation::Modify(modify), false) = (operation, self.bound.is_empty()) else {
            return Ok(());
        };
        self.pattern(&mut modify.pattern)?;

        let mut row = Row::default();
        modify
            .delete
            .iter_mut()
            .chain(&mut modify.insert)
            .try_for_each(|quads| self.quads(quads, &mut row))?;
        row.join_after(&mut modify.pattern);
        Ok(())
    }

    /// Makes the outermost SELECT or DESCRIBE return these variables again.
    fn restore_projection(&self, pattern: &mut Pattern, projected: Vec<Variable>) -> Result<()> {
        let (inner, variables) = match pattern {
            Pattern::Distinct(inner) | Pattern::Reduced(inner) | Pattern::Slice(inner, ..) => {
                return self.restore_projection(inner, projected);
            }
            Pattern::Project(inner, variables) => (&mut **inner, variables),
            _ => return Ok(()),
        };
        let rows = match inner {
            Pattern::OrderBy(rows, _) => &mut **rows,
            unordered => unordered,
        };

        // A SERVICE may have kept a variable, and BIND needs a new one.
        let kept = in_scope(rows, self.meter)?;
        let mut row = Row::default();
        let mut binds = Vec::new();
        for (variable, bound) in
            projected.iter().filter_map(|variable| self.bound.get_key_value(variable))
        {
            match self.as_expression(bound)? {
                Some(constant) if !kept.contains(variable) => {
                    binds.push(Element::Bind(variable.clone(), constant))
                }
                _ => row.push(variable.clone(), self.copy(bound)?),
            }
        }
        row.join_after(rows);
        *rows = take(rows).followed_by(binds);
        *variables = projected;
        Ok(())
    }

    pub(super) fn pattern(&self, pattern: &mut Pattern) -> Result<()> {
        self.meter.spend(NODE_STEPS)?;
        let mut row = Row::default();
        match pattern {
            Pattern::Triples(triples) => {
                triples.iter_mut().try_for_each(|triple| self.triple(triple, &mut row))?
            }
            Pattern::Path(way) => *pattern = self.path(way)?,
            Pattern::Values(values) => self.values(values)?,
            Pattern::Sequence(elements) => self.sequence(elements)?,
            Pattern::Union(branches) => {
                branches.iter_mut().try_for_each(|branch| self.pattern(branch))?
            }
            Pattern::Filter(inner, conditions) => {
                self.with_expressions(inner, conditions.iter_mut())?
            }
            Pattern::Graph(name, inner) => {
                self.name(name, &mut row)?;
                self.pattern(inner)?;
            }
            Pattern::Service(name, group, clause) => {
                self.name(name, &mut row)?;
                self.service(group, clause, &mut row)?;
            }
            Pattern::Group(inner, keys, aggregates) => {
                self.with_expressions(
                    inner,
                    aggregates.iter_mut().flat_map(|(_, own)| &mut own.argument),
                )?;
                self.group_keys(inner, keys)?;
            }
            Pattern::OrderBy(inner, keys) => {
                self.with_expressions(inner, keys.iter_mut().map(|key| &mut key.expression))?
            }
            Pattern::Project(inner, variables) => {
                variables.retain(|variable| !self.bound.contains_key(variable));
                self.pattern(inner)?;
            }
            Pattern::Distinct(inner) | Pattern::Reduced(inner) | Pattern::Slice(inner, ..) => {
                self.pattern(inner)?
            }
        }
        row.join_before(pattern);
        Ok(())
    }

    /// Substitutes in a pattern, and in the expressions that are evaluated for its rows.
    fn with_expressions<'e>(
        &self,
        pattern: &mut Pattern,
        mut expressions: impl Iterator<Item = &'e mut Expression>,
    ) -> Result<()> {
        self.pattern(pattern)?;
        let mut row = Row::default();
        expressions.try_for_each(|expression| self.expression(expression, &mut row))?;
        row.join_after(pattern);
        Ok(())
    }

    fn sequence(&self, elements: &mut Vec<Element>) -> Result<()> {
        let has_minus = elements.iter().any(|element| matches!(element, Element::Minus(_)));
        let mut on_the_left = BTreeSet::new();
        for mut element in take(elements) {
            let mut before = Row::default();
            let mut after = Row::default();
            if let (
                Element::Join(pattern) | Element::Optional(pattern, _) | Element::Lateral(pattern),
                true,
            ) = (&element, has_minus)
            {
                on_the_left.extend(self.bound_in_scope(pattern)?);
            }
            match &mut element {
                Element::Join(pattern) | Element::Lateral(pattern) => self.pattern(pattern)?,
                Element::Optional(pattern, conditions) => {
                    self.pattern(pattern)?;
                    conditions
                        .iter_mut()
                        .try_for_each(|condition| self.expression(condition, &mut before))?;
                }
                Element::Minus(pattern) => {
                    let is_shared =
                        self.bound_in_scope(pattern)?.iter().any(|own| on_the_left.contains(own));
                    self.pattern(pattern)?;
                    if is_shared {
                        let shared = self.hidden_variable()?;
                        let mut right = Row::default();
                        before.push(shared.clone(), Literal::from(true).into());
                        right.push(shared, Literal::from(true).into());
                        right.join_after(pattern);
                    }
                }
                Element::Bind(variable, expression) => {
                    self.expression(expression, &mut before)?;
                    if let Some(bound) = self.bound.get(variable) {
                        on_the_left
                            .insert(replace(variable, self.variable_for(bound, &mut after)?));
                    }
                }
            }
            elements.extend(
                before.into_element().into_iter().chain([element]).chain(after.into_element()),
            );
        }
        Ok(())
    }

    fn bound_in_scope(&self, pattern: &Pattern) -> Result<Vec<Variable>> {
        let mut variables = in_scope(pattern, self.meter)?;
        variables.retain(|variable| self.bound.contains_key(variable));
        Ok(variables)
    }

    /// Keeps the rows that agree with the bound variables, and drops the columns of these.
    fn values(&self, values: &mut Values) -> Result<()> {
        let terms = Vec::from_iter(
            values.variables.iter().map(|variable| Some(&self.bound.get(variable)?.term)),
        );
        if terms.iter().all(Option::is_none) {
            return Ok(());
        }
        self.meter.spend(NODE_STEPS * values.cells.len())?;

        let agrees = |(cell, term): (&Option<Term>, &Option<&Term>)| {
            cell.as_ref().zip(*term).is_none_or(|(a, b)| a == b)
        };
        values.variables.retain(|variable| !self.bound.contains_key(variable));
        values.rows = 0;
        for row in take(&mut values.cells).chunks_mut(terms.len()) {
            if row.iter().zip(&terms).all(agrees) {
                values.rows += 1;
                let free = row.iter_mut().zip(&terms).filter(|(_, term)| term.is_none());
                values.cells.extend(free.map(|(cell, _)| cell.take()));
            }
        }
        Ok(())
    }

    /// Drops the bound keys. Without any key, even no rows would make a group, so a constant one
    /// takes their place.
    fn group_keys(&self, input: &mut Pattern, keys: &mut Vec<Variable>) -> Result<()> {
        let had_keys = !keys.is_empty();
        keys.retain(|key| !self.bound.contains_key(key));
        if had_keys && keys.is_empty() {
            let key = self.hidden_variable()?;
            *input = take(input)
                .followed_by(vec![Element::Bind(key.clone(), Expression::Literal(true.into()))]);
            keys.push(key);
        }
        Ok(())
    }

    fn path(&self, way: &PathPattern) -> Result<Pattern> {
        let matches = self.path_between(way, [&way.subject, &way.object])?;
        if !way.path.may_be_empty() {
            return Ok(matches);
        }

        // A path of length zero connects a constant with itself even if the graph lacks it. It does
        // not do so for a row.
        let bound = |end: &TermPattern| {
            if let TermPattern::Variable(own) = end { self.bound.get(own) } else { None }
        };
        let ends = [[&way.subject, &way.object], [&way.object, &way.subject]];
        let in_row = |[end, other]: [_; 2]| {
            Some((end, bound(end).filter(|own| own.constant.is_none())?, other))
        };
        let Some((end, own, other)) = ends.into_iter().find_map(in_row) else { return Ok(matches) };
        let mut stay = Row::default();
        match (other, bound(other)) {
            (TermPattern::Variable(free), None) => stay.push(free.clone(), self.copy(own)?),
            (_, Some(other)) if other.term == own.term => {}
            _ => return Ok(matches),
        }
        let is_in_graph = Expression::Exists(Box::new(self.path_between(way, [end, end])?));
        let stays = Pattern::sequence(Vec::from_iter(stay.into_element()))
            .filtered(vec![is_in_graph.negated()]);
        Ok(Pattern::Union(vec![matches, stays]))
    }

    fn path_between(&self, way: &PathPattern, ends: [&TermPattern; 2]) -> Result<Pattern> {
        self.meter.spend(way.path.bytes())?;
        self.meter.take(way.path.bytes())?;
        let [mut subject, mut object] = ends.map(Clone::clone);
        let mut row = Row::default();
        self.term(&mut subject, &mut row)?;
        self.term(&mut object, &mut row)?;

        let mut pattern =
            Pattern::Path(Box::new(PathPattern { subject, path: way.path.clone(), object }));
        row.join_before(&mut pattern);
        Ok(pattern)
    }

    fn triple(&self, triple: &mut TriplePattern, row: &mut Row) -> Result<()> {
        self.term(&mut triple.subject, row)?;
        self.name(&mut triple.predicate, row)?;
        self.term(&mut triple.object, row)
    }

    fn term(&self, term: &mut TermPattern, row: &mut Row) -> Result<()> {
        self.meter.spend(NODE_STEPS)?;
        match term {
            TermPattern::Triple(triple) => self.triple(triple, row)?,
            TermPattern::Variable(variable) => {
                let Some(bound) = self.bound.get(variable) else { return Ok(()) };
                match self.constant(bound)? {
                    Some(constant) => *term = constant,
                    None => *variable = self.variable_for(bound, row)?,
                }
            }
            TermPattern::Iri(_) | TermPattern::Blank(_) | TermPattern::Literal(_) => {}
        }
        Ok(())
    }

    fn name(&self, name: &mut Name, row: &mut Row) -> Result<()> {
        let Name::Variable(variable) = name else { return Ok(()) };
        let Some(bound) = self.bound.get(variable) else { return Ok(()) };
        match self.constant(bound)? {
            Some(TermPattern::Iri(iri)) => *name = Name::Iri(iri),
            _ => *variable = self.variable_for(bound, row)?,
        }
        Ok(())
    }

    fn expression(&self, expression: &mut Expression, row: &mut Row) -> Result<()> {
        self.meter.spend(NODE_STEPS)?;
        if matches!(
            expression.as_call(),
            Some(("BOUND", [Expression::Variable(own)]))
                if self.bound.contains_key(own)
        ) {
            *expression = Expression::Literal(true.into());
        }
        if let Expression::Variable(variable) = expression {
            let Some(bound) = self.bound.get(variable) else { return Ok(()) };
            match self.as_expression(bound)? {
                Some(constant) => *expression = constant,
                None => *variable = self.variable_for(bound, row)?,
            }
            return Ok(());
        }

        let mut outcome = Ok(());
        expression.children_mut(&mut |child| match child {
            _ if outcome.is_err() => {}
            Child::Pattern(pattern) => outcome = self.pattern(pattern),
            Child::Expression(operand) => outcome = self.expression(operand, row),
            Child::Variable(_) => {}
        });
        outcome
    }

    fn as_expression(&self, bound: &Bound) -> Result<Option<Expression>> {
        Ok(match self.constant(bound)? {
            Some(TermPattern::Iri(iri)) => Some(Expression::Iri(iri)),
            Some(TermPattern::Literal(literal)) => Some(Expression::Literal(literal)),
            _ => None,
        })
    }

    fn constant(&self, bound: &Bound) -> Result<Option<TermPattern>> {
        self.pay_for_copies(bound, bound.constant.iter().count())?;
        Ok(bound.constant.clone())
    }

    /// The variable of a row that has a term. It is added if the row lacks the term.
    fn variable_for(&self, bound: &Bound, row: &mut Row) -> Result<Variable> {
        self.meter.spend(row.terms.len() + term_bytes(bound.term.as_ref()))?;
        if let Some(position) = row.terms.iter().position(|term| term.as_ref() == Some(&bound.term))
        {
            return Ok(row.variables[position].clone());
        }
        let variable = self.hidden_variable()?;
        row.push(variable.clone(), self.copy(bound)?);
        Ok(variable)
    }

    pub(super) fn copy(&self, bound: &Bound) -> Result<Term> {
        self.pay_for_copies(bound, 1)?;
        Ok(bound.term.clone())
    }

    pub(super) fn pay_for_copies(&self, bound: &Bound, copies: usize) -> Result<()> {
        let bytes = copies * term_bytes(bound.term.as_ref());
        self.meter.take(bytes)?;
        self.meter.spend(bytes)
    }

    /// A variable that no text can name. It is paid for together with the table or the BIND that it
    /// needs.
    fn hidden_variable(&self) -> Result<Variable> {
        self.meter.take(3 * size_of::<Element>())?;
        self.hidden.set(self.hidden.get() + 1);
        Ok(Variable::new_unchecked(format!("_:bound{}", self.hidden.get())))
    }
}

impl Row {
    pub(super) fn push(&mut self, variable: Variable, term: Term) {
        self.variables.push(variable);
        self.terms.push(Some(term));
    }

    /// Turns the row into an element that joins its values. Returns none if the row is empty.
    fn into_element(self) -> Option<Element> {
        let Row { variables, terms } = self;
        (!terms.is_empty()).then_some(Element::Join(Pattern::Values(Values {
            variables,
            rows: 1,
            cells: terms,
        })))
    }

    /// SERVICE and text search take their bindings from what precedes them.
    fn join_before(self, pattern: &mut Pattern) {
        if let Some(table) = self.into_element() {
            *pattern = Pattern::Sequence(vec![table, Element::Join(take(pattern))]);
        }
    }

    fn join_after(self, pattern: &mut Pattern) {
        *pattern = take(pattern).followed_by(Vec::from_iter(self.into_element()));
    }
}
