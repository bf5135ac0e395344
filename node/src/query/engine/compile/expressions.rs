//! Compiles FILTER, BIND and their expressions. Each EXISTS becomes a step of its own.

use super::Compiler;
use super::block::Block;
use crate::query::QueryError;
use crate::query::engine::Result;
use crate::query::engine::batch::Var;
use crate::query::engine::bits::Bits;
use crate::query::engine::expression::{Code, Expression, Uses, regex};
use crate::query::engine::plan::{Action, Mode};
use crate::query::expressions::tree::{children, demands, equal_variables};
use crate::query::expressions::{List, Operation};
use crate::query::parse::NEW_BLANK;
use beam_wire::TermId;
use oxrdf::vocab::xsd;
use oxrdf::{Literal, NamedNode, Term, Variable};
use oxsdatatypes::{DateTime, DayTimeDuration};
use spargebra::algebra::{Expression as E, Function as F, GraphPattern};

impl Compiler<'_> {
    pub(super) fn filter(&mut self, block: &mut Block, condition: &E) -> Result<()> {
        let (positive, exists) = if let E::Not(inner) = condition { (&**inner, false) } else { (condition, true) };
        if let E::Exists(pattern) = positive {
            let inner = self.exists(block, pattern)?;
            return self.correlate(block, inner, Mode::Exists(exists));
        }
        if let E::And(a, b) = condition {
            return [a, b].iter().try_for_each(|part| self.filter(block, part));
        }
        self.add_hints(block, condition)?;
        self.add_expression(block, condition, Bits::default(), Action::Filter)
    }

    fn exists(&mut self, outer: &Block, pattern: &GraphPattern) -> Result<Block> {
        self.substituting(&self.substituted | &outer.certain, |this| this.pattern(pattern))
    }

    /// Lets a join begin with the terms that a filter requires.
    fn add_hints(&mut self, block: &mut Block, condition: &E) -> Result<()> {
        for (name, iris) in demands(condition) {
            let var = self.var(&Variable::new_unchecked(name));
            if block.certain.contains(var) {
                let ids = iris.into_iter().map(|iri| self.cx.ids.add(NamedNode::new_unchecked(iri)));
                block.append(self.one_of(var, ids.collect::<Result<_>>()?));
            }
        }
        // No term is less than itself. Ids show that, and a self-join has many such rows.
        if let E::Less(a, b) | E::Greater(a, b) = condition {
            let (a, b) = match (&**a, &**b) {
                (E::FunctionCall(F::Str, a), E::FunctionCall(F::Str, b)) => (&a[0], &b[0]),
                others => others,
            };
            if let (E::Variable(_), E::Variable(_)) = (a, b) {
                self.filter(block, &E::Not(Box::new(E::SameTerm(Box::new(a.clone()), Box::new(b.clone())))))?;
            }
        }
        for names in equal_variables(condition) {
            let [a, b] = names.map(|name| self.var(&Variable::new_unchecked(name)));
            for (from, to) in [(a, b), (b, a)].into_iter().filter(|(_, to)| block.certain.contains(*to)) {
                block.steps.push(self.step(Action::Copy { from, to }, Bits::from_iter([a, b]), Bits::from_iter([to])));
            }
        }
        Ok(())
    }

    pub(super) fn bind(&mut self, block: &mut Block, var: Var, expression: &E) -> Result<()> {
        self.add_expression(block, expression, Bits::from_iter([var]), |expression| Action::Bind(var, expression))
    }

    /// A variable that has the value of an expression.
    pub(super) fn computed(&mut self, block: &mut Block, expression: &E) -> Result<Var> {
        if let E::Variable(variable) = expression {
            return Ok(self.var(variable));
        }
        let var = self.fresh();
        self.bind(block, var, expression)?;
        Ok(var)
    }

    fn add_expression(
        &mut self,
        block: &mut Block,
        source: &E,
        binds: Bits,
        action: impl FnOnce(Expression) -> Action,
    ) -> Result<()> {
        let mut uses = Uses::default();
        let code = self.code(block, &mut uses, source)?;
        let (reads, volatile, before) = (uses.vars.clone(), uses.volatile, block.steps.len());
        self.add_dependent(block, action(Expression { code, uses, source: source.clone() }), &reads, binds);
        if volatile {
            // Once for each complete row.
            (block.steps[before].after, block.volatile) = ((0..before).collect(), true);
        }
        Ok(())
    }

    fn used(&mut self, uses: &mut Uses, variable: &Variable) -> Var {
        let var = self.var(variable);
        uses.vars.insert(var);
        uses.names.push((variable.clone(), var));
        var
    }

    fn code(&mut self, block: &mut Block, uses: &mut Uses, expression: &E) -> Result<Code> {
        if let Some(code) = self.without_operands(block, uses, expression)? {
            return Ok(code);
        }
        if let E::In(operand, list) = expression
            && let Some(constants) = list.iter().map(constant).collect()
        {
            return Ok(Code::OneOf(Box::new(self.code(block, uses, operand)?), List::new(constants)));
        }
        let operands = children(expression).into_iter().map(|operand| self.code(block, uses, operand));
        let operands: Vec<Code> = operands.collect::<Result<_>>()?;
        if let Some(operation) = Operation::of(expression) {
            return Ok(Code::Operation(operation, operands));
        }
        Ok(match expression {
            E::Or(..) => Code::Until(true, operands),
            E::And(..) => Code::Until(false, operands),
            E::Not(_) => Code::Not(operands),
            E::If(..) => Code::If(operands),
            E::In(..) => Code::In(operands),
            E::Coalesce(_) => Code::Coalesce(operands),
            E::FunctionCall(function, arguments) => self.call(uses, function, arguments, operands)?,
            _ => unreachable!("all others are operations, or have no operands"),
        })
    }

    /// Leaves, and what ids are enough for.
    fn without_operands(&mut self, block: &mut Block, uses: &mut Uses, expression: &E) -> Result<Option<Code>> {
        Ok(Some(match (expression, &children(expression)[..]) {
            (E::Variable(variable), _) => {
                let var = self.used(uses, variable);
                uses.texts.insert(var);
                Code::Variable(var)
            }
            (E::Bound(variable), _) => Code::Bound(self.used(uses, variable)),
            (E::Exists(pattern), _) => {
                let (inner, mark) = (self.exists(block, pattern)?, self.fresh());
                self.correlate(block, inner, Mode::Mark(mark))?;
                uses.vars.insert(mark);
                uses.is_local = true;
                Code::Is(mark, self.cx.ids.add(Literal::from(true))?)
            }
            (
                E::Equal(..) | E::SameTerm(..),
                [E::Variable(v), E::NamedNode(iri)] | [E::NamedNode(iri), E::Variable(v)],
            ) => Code::Is(self.used(uses, v), self.cx.ids.add(iri.clone())?),
            (E::Equal(..), [E::Variable(a), E::Variable(b)]) => {
                let vars = [a, b].map(|variable| self.used(uses, variable));
                uses.values |= &vars.into_iter().collect();
                Code::Equal(vars)
            }
            (E::Not(_), [E::SameTerm(a, b)]) => {
                let (E::Variable(a), E::Variable(b)) = (&**a, &**b) else { return Ok(None) };
                Code::Differ([a, b].map(|variable| self.used(uses, variable)))
            }
            (E::FunctionCall(F::IsIri, _), [E::Variable(v)]) => Code::Kind(self.used(uses, v), TermId::is_iri),
            (E::FunctionCall(F::IsBlank, _), [E::Variable(v)]) => Code::Kind(self.used(uses, v), TermId::is_blank),
            (E::FunctionCall(F::IsLiteral, _), [E::Variable(v)]) => Code::Kind(self.used(uses, v), TermId::is_literal),
            _ => return Ok(constant(expression).map(Code::constant)),
        }))
    }

    fn call(&mut self, uses: &mut Uses, function: &F, arguments: &[E], operands: Vec<Code>) -> Result<Code> {
        uses.volatile |= matches!(function, F::BNode | F::Rand | F::Uuid | F::StrUuid);
        uses.is_local |= uses.volatile || matches!(function, F::Now | F::Iri);
        let text = |i: usize| match arguments.get(i) {
            Some(E::Literal(literal)) if literal.datatype() == xsd::STRING => Some(literal.value()),
            Some(_) => None,
            None => Some(""),
        };
        Ok(match (function, [1, 2, 3].map(text)) {
            (F::Regex, [Some(pattern), Some(flags), _]) => Code::Regex(regex(pattern, flags), operands),
            (F::Replace, [Some(pattern), _, Some(flags)]) => Code::Replace(regex(pattern, flags), operands),
            (F::Now, _) => Code::constant(self.now()?),
            (F::Iri, _) => {
                let base = self.query.base_iri().cloned();
                let resolve = move |text: &str| match &base {
                    Some(base) => Some(NamedNode::new_unchecked(base.resolve(text).ok()?.into_inner())),
                    None => NamedNode::new(text).ok(),
                };
                Code::Iri(Box::new(resolve), operands)
            }
            (F::BNode, _) if operands.is_empty() => Code::Blank(operands),
            (F::Custom(name), _) if name.as_str() == NEW_BLANK => Code::Blank(operands),
            (F::Custom(name), _) => {
                return Err(QueryError::Unsupported(format!(
                    "unknown function {name} with {} arguments",
                    operands.len()
                )));
            }
            _ => Code::Function(function.clone(), operands),
        })
    }

    fn now(&self) -> Result<Term> {
        let epoch: DateTime = "1970-01-01T00:00:00Z".parse().expect("it is valid");
        let now = DayTimeDuration::try_from(self.now).ok().and_then(|since| epoch.checked_add_day_time_duration(since));
        let now = now.ok_or_else(|| QueryError::Evaluation("the clock of this node is out of range".into()))?;
        Ok(Literal::new_typed_literal(now.to_string(), xsd::DATE_TIME).into())
    }
}

fn constant(expression: &E) -> Option<Term> {
    match expression {
        E::NamedNode(iri) => Some(iri.clone().into()),
        E::Literal(literal) => Some(literal.clone().into()),
        _ => None,
    }
}
