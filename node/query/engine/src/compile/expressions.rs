//! Compiles FILTER, BIND and their expressions. Each EXISTS becomes a step of its own.

use super::Compiler;
use super::block::Block;
use super::formulas::Wanted;
use super::hints::equated;
use super::partitioning::is_for_views;
use crate::algebra::rewrite::{Optimization, instead_of_function};
use crate::data::site::Site;
use crate::operators::fragment::filter_text;
use crate::plan::expression::{Code, Equality, Evaluation, Expression, Uses};
use crate::plan::{Action, Mode};
use crate::rows::batch::Var;
use crate::rows::bits::Bits;
use crate::{QueryError, Result};
use beam_functions::{Call, Cell, List, Value, Volatility};
use beam_sparql::algebra::{Expression as E, Function, Operator};
use beam_sparql::words;
use beam_wire::TermId;
use oxrdf::{Literal, NamedNode, Term, Variable};

/// The work of compiling one operand.
const OPERAND_STEPS: usize = 200;

impl Compiler<'_> {
    pub(super) fn filter(&mut self, block: &mut Block, condition: &E) -> Result<()> {
        let (positive, exists) =
            if let E::Not(inner) = condition { (&**inner, false) } else { (condition, true) };
        if let E::Exists(pattern) = positive
            && self.optimizes(Optimization::SemiJoin)
        {
            let inner = self.exists(block, pattern)?;
            if exists {
                self.add_leading_exists(block, &inner)?;
            }
            return self.correlate(block, inner, Mode::Exists(exists));
        }
        if let E::And(parts) = condition
            && self.optimizes(Optimization::SplitConjunction)
        {
            return parts.iter().try_for_each(|part| self.filter(block, part));
        }
        let is_estimated = self.add_hints(block, condition)?;
        let simpler = self.with_bound_operand(block, condition)?;
        let mut expression =
            self.expression(block, simpler.as_ref().unwrap_or(condition), Wanted::Value)?;
        self.add_vicinities(block, &expression.code)?;
        expression.label = self.label(condition);
        expression.is_estimated = is_estimated && expression.formula.is_some();
        if let Some(sides) = equated(condition)
            .filter(|_| !expression.uses.is_local && expression.uses.vars.iter().count() > 1)
        {
            expression.equality = self.equality(sides)?;
        }
        self.add_expression(block, expression, Bits::default(), Action::Filter)
    }

    /// Adds a filter that the compiler has made, without any hint.
    pub(super) fn plain_filter(
        &mut self,
        block: &mut Block,
        condition: &E,
        label: &str,
    ) -> Result<()> {
        let mut expression = self.expression(block, condition, Wanted::Value)?;
        expression.label = self.label(&label);
        self.add_expression(block, expression, Bits::default(), Action::Filter)
    }

    /// Compiles the two sides of an equality. Returns none unless the sides can come from different
    /// rows.
    fn equality(&mut self, [a, b]: [&E; 2]) -> Result<Option<Box<Equality>>> {
        if !self.optimizes(Optimization::EquiJoin) || self.cx.setup.site.lacks_terms() {
            return Ok(None);
        }
        self.meter.take(size_of::<Equality>())?;
        let mut side = |source| self.expression(&mut Block::default(), source, Wanted::Term);
        let sides = [side(a)?, side(b)?];
        let [a, b] = sides.each_ref().map(|side| &side.uses.vars);
        let are_apart = !a.is_empty() && !b.is_empty() && !a.meets(b);
        Ok(are_apart.then(|| Box::new(Equality { sides, keys: [self.fresh(), self.fresh()] })))
    }

    /// The argument of an aggregate. Unless `is_bound` asks for a variable, the aggregate may
    /// evaluate it without giving ids to numbers.
    pub(super) fn argument(
        &mut self,
        block: &mut Block,
        source: &E,
        is_bound: bool,
    ) -> Result<Expression> {
        let expression = self.expression(block, source, Wanted::Term)?;
        // The steps of a join run on several cores.
        let is_bound = is_bound || self.cx.setup.site == Site::View && expression.is_slow();
        if matches!(source, E::Variable(_)) || !is_bound && !expression.uses.is_local {
            return Ok(expression);
        }
        let var = self.fresh();
        self.add_expression(block, expression, Bits::from_iter([var]), |expression| {
            Action::Bind(var, expression)
        })?;
        Ok(self.copy_of(var))
    }

    pub(super) fn bind(&mut self, block: &mut Block, var: Var, source: &E) -> Result<()> {
        block.constants.extend(self.folded(source)?.map(|constant| (var, constant)));
        let expression = self.expression(block, source, Wanted::Term)?;
        let is_new = !block.maybe.contains(var);
        self.add_expression(block, expression, Bits::from_iter([var]), |expression| {
            Action::Bind(var, expression)
        })?;
        if is_new {
            self.define(block, var, source);
        }
        Ok(())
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
        expression: Expression,
        binds: Bits,
        action: impl FnOnce(Expression) -> Action,
    ) -> Result<()> {
        self.meter.take(expression.label.len())?;
        let reads = expression.uses.vars.clone();
        if expression.uses.volatile {
            // The pattern of GRAPH has solutions of its own in each graph.
            self.bind_graph(block)?;
        }
        self.add_dependent(block, action(expression), &reads, binds);
        self.settle()
    }

    pub(super) fn expression(
        &mut self,
        block: &mut Block,
        source: &E,
        wanted: Wanted,
    ) -> Result<Expression> {
        let mut uses = Uses::default();
        let code = self.code(block, &mut uses, source)?;
        let formula = if self.optimizes(Optimization::Kernels) {
            self.formula(source, wanted)?
        } else {
            None
        };
        let can_travel = self.cx.setup.site.sends_fragments() && !uses.is_local;
        let for_views = can_travel
            .then(|| filter_text(source, self.now.as_ref(), |variable| self.scope[variable]))
            .flatten();
        self.meter.take(for_views.as_ref().map_or(0, |expression| expression.text.len()))?;
        Ok(Expression { formula, for_views, ..self.interpreted(code, uses) })
    }

    pub(super) fn interpreted(&mut self, code: Code, mut uses: Uses) -> Expression {
        let only_geometries = &(&uses.geometries - &uses.terms) - &uses.values;
        uses.terms |= &std::mem::replace(&mut uses.geometries, only_geometries);
        Expression {
            number: self.number(),
            code,
            formula: None,
            uses,
            label: String::new(),
            for_views: None,
            is_estimated: false,
            equality: None,
        }
    }

    pub(super) fn code(
        &mut self,
        block: &mut Block,
        uses: &mut Uses,
        expression: &E,
    ) -> Result<Code> {
        self.meter.take(size_of::<(Operator, Code)>())?;
        self.meter.spend(OPERAND_STEPS)?;
        if let Some(("BOUND", [E::Variable(variable)])) = expression.as_call() {
            return Ok(Code::Bound(self.used(uses, variable)));
        }
        if self.optimizes(Optimization::CompareIds)
            && let Some(code) = self.on_ids(uses, expression)?
        {
            return Ok(code);
        }
        if let Some(("LANG", [E::Variable(variable)])) = expression.as_call() {
            uses.languages.insert(self.var(variable));
        }
        if let Some(("STR", [E::Variable(variable)])) = expression.as_call() {
            let var = self.used(uses, variable);
            uses.terms.insert(var);
            return Ok(Code::Text(var));
        }
        Ok(match expression {
            E::Variable(variable) => {
                let var = self.used(uses, variable);
                uses.terms.insert(var);
                Code::Variable(var)
            }
            E::Iri(_) | E::Literal(_) => {
                let term = self.term_of(expression)?.expect("it is a constant");
                self.constant_code(term)?
            }
            E::Or(operands) => Code::Or(self.codes(block, uses, operands)?),
            E::And(operands) => Code::And(self.codes(block, uses, operands)?),
            E::Not(operand) => Code::Not(Box::new(self.code(block, uses, operand)?)),
            E::Plus(operand) => Code::Plus(Box::new(self.code(block, uses, operand)?)),
            E::Minus(operand) => Code::Minus(Box::new(self.code(block, uses, operand)?)),
            E::Compare(operator, operands) => {
                let left = Box::new(self.code(block, uses, &operands[0])?);
                Code::Binary(left, vec![(*operator, self.code(block, uses, &operands[1])?)])
            }
            E::Arithmetic(first, rest) => {
                let first = Box::new(self.code(block, uses, first)?);
                let rest = rest
                    .iter()
                    .map(|(operator, operand)| Ok((*operator, self.code(block, uses, operand)?)));
                Code::Binary(first, rest.collect::<Result<_>>()?)
            }
            E::In(operand, list) => self.membership(block, uses, operand, list)?,
            E::Exists(pattern) => {
                let inner = self.exists(block, pattern)?;
                let mark = self.fresh();
                self.correlate(block, inner, Mode::BindExists(mark))?;
                uses.vars.insert(mark);
                uses.varying += 1;
                uses.is_local = true;
                Code::Is(mark, self.id(Literal::from(true))?)
            }
            E::Call(function, arguments) => self.call(block, uses, function, arguments)?,
            E::Unknown(iri, arguments) => return Err(unknown_function(iri, arguments.len())),
        })
    }

    fn codes(&mut self, block: &mut Block, uses: &mut Uses, operands: &[E]) -> Result<Vec<Code>> {
        let mut codes = Vec::with_capacity(operands.len());
        for operand in operands {
            codes.push(self.code(block, uses, operand)?);
        }
        Ok(codes)
    }

    /// The expressions for which ids are enough.
    fn on_ids(&mut self, uses: &mut Uses, expression: &E) -> Result<Option<Code>> {
        if let Some([E::Variable(variable), E::Iri(iri)] | [E::Iri(iri), E::Variable(variable)]) =
            equated(expression)
        {
            return Ok(Some(Code::Is(self.used(uses, variable), self.id(iri.clone())?)));
        }
        Ok(match (expression, expression.as_call()) {
            (E::Compare(Operator::Equal, operands), _) => {
                variable_pair(&operands[..]).map(|variables| {
                    let vars = variables.map(|variable| self.used(uses, variable));
                    uses.values |= &vars.into_iter().collect();
                    Code::Equal(vars)
                })
            }
            (E::Not(operand), _) => match operand.as_call() {
                Some(("sameTerm", operands)) => variable_pair(operands)
                    .map(|variables| Code::Differ(variables.map(|v| self.used(uses, v)))),
                _ => None,
            },
            (_, Some(("isIRI", [E::Variable(v)]))) => {
                Some(Code::Kind(self.used(uses, v), TermId::is_iri))
            }
            (_, Some(("isBLANK", [E::Variable(v)]))) => {
                Some(Code::Kind(self.used(uses, v), TermId::is_blank))
            }
            (_, Some(("isLITERAL", [E::Variable(v)]))) => {
                Some(Code::Kind(self.used(uses, v), TermId::is_literal))
            }
            _ => None,
        })
    }

    pub(super) fn used(&mut self, uses: &mut Uses, variable: &Variable) -> Var {
        let var = self.var(variable);
        uses.vars.insert(var);
        uses.varying += 1;
        var
    }

    fn membership(
        &mut self,
        block: &mut Block,
        uses: &mut Uses,
        operand: &E,
        list: &[E],
    ) -> Result<Code> {
        let operand = Box::new(self.code(block, uses, operand)?);
        if list.is_empty() {
            // The standard defines IN as `||` of its comparisons. Without any, an operand that
            // fails does no harm.
            return Ok(Code::Or(Vec::new()));
        }
        if !list.iter().all(|item| matches!(item, E::Iri(_) | E::Literal(_))) {
            return Ok(Code::In(operand, self.codes(block, uses, list)?));
        }
        let terms =
            list.iter().filter_map(|item| self.term_of(item).transpose()).collect::<Result<_>>()?;
        self.meter.take(size_of::<List>())?;
        Ok(Code::OneOf(
            operand,
            Box::new(List::new(terms, self.meter).map_err(|error| self.failure(error))?),
        ))
    }

    fn call(
        &mut self,
        block: &mut Block,
        uses: &mut Uses,
        function: &'static Function,
        arguments: &[E],
    ) -> Result<Code> {
        match function.name.as_str() {
            "COALESCE" => return Ok(Code::Coalesce(self.codes(block, uses, arguments)?)),
            "IF" => {
                let operands = self.codes(block, uses, arguments)?;
                return Ok(Code::If(
                    operands.try_into().ok().expect("the parser has counted them"),
                ));
            }
            _ if function.is_spatial() => {
                return self.spatial_call(block, uses, function, arguments);
            }
            _ => {}
        }
        let operands = self.arguments(block, uses, arguments)?;
        uses.varying += usize::from(function.volatility == Volatility::Volatile);
        uses.volatile |= function.volatility == Volatility::Volatile;

        let call = self.prepare(function, &Vec::from_iter(operands.iter().map(Code::constant)))?;
        let on = Evaluation { cx: self.cx, meter: self.meter };
        if operands.is_empty()
            && function.volatility != Volatility::Volatile
            && let Ok(term) = call.evaluate(Default::default(), &on).map(Cell::into_term)
        {
            if let (Term::Literal(now), Volatility::Stable) = (&term, function.volatility) {
                self.now = Some(now.clone());
            }
            return self.constant_code(term);
        }
        uses.is_local |= !is_for_views(function);
        Ok(Code::Call(Box::new(call), operands))
    }

    /// Arguments after the first are computed now if they are the same in all rows. So a function
    /// can prepare for them, and refuses a pattern that is put together from constants as it
    /// refuses a literal.
    fn arguments(
        &mut self,
        block: &mut Block,
        uses: &mut Uses,
        arguments: &[E],
    ) -> Result<Vec<Code>> {
        let mut codes = Vec::with_capacity(arguments.len());
        for argument in arguments {
            let compile = if codes.is_empty() { Self::code } else { Self::folded_code };
            codes.push(compile(self, block, uses, argument)?);
        }
        Ok(codes)
    }

    /// The code of an expression, which is a constant if it has the same value in all rows.
    pub(super) fn folded_code(
        &mut self,
        block: &mut Block,
        uses: &mut Uses,
        expression: &E,
    ) -> Result<Code> {
        let varying = uses.varying;
        let code = self.code(block, uses, expression)?;
        let is_computed = uses.varying == varying && code.constant().is_none();
        if is_computed
            && let Some(term) =
                code.constant_value(Evaluation { cx: self.cx, meter: self.meter })?
        {
            return self.constant_code(term);
        }
        Ok(code)
    }

    pub(super) fn prepare(
        &self,
        function: &'static Function,
        constants: &[Option<&Term>],
    ) -> Result<Call> {
        self.meter.take(size_of::<Call>())?;
        function
            .prepare(constants, &Evaluation { cx: self.cx, meter: self.meter })
            .map_err(|error| self.failure(error))
    }

    /// A copy of a constant; none for other expressions.
    fn term_of(&self, expression: &E) -> Result<Option<Term>> {
        let term = match expression {
            E::Iri(iri) => iri.as_ref().into(),
            E::Literal(literal) => literal.as_ref().into(),
            _ => return Ok(None),
        };
        self.meter.take(size_of::<Term>() + beam_functions::term_bytes(term))?;
        self.meter.spend(OPERAND_STEPS + Cell::Borrowed(term).steps())?;
        Ok(Some(term.into_owned()))
    }

    fn constant_code(&self, term: Term) -> Result<Code> {
        self.meter.take(size_of::<Option<Value>>())?;
        let value = Value::of(&term);
        Ok(Code::Constant(Box::new((term, value))))
    }

    pub(super) fn failure(&self, error: beam_functions::Error) -> QueryError {
        let message = error.to_string();
        self.meter.failure(error).unwrap_or(QueryError::Invalid(message))
    }
}

fn variable_pair(operands: &[E]) -> Option<[&Variable; 2]> {
    if let [E::Variable(a), E::Variable(b)] = operands { Some([a, b]) } else { None }
}

/// Says how many arguments the function takes, or which one may have been meant.
fn unknown_function(iri: &NamedNode, arguments: usize) -> QueryError {
    let iri = iri.as_str();
    if let Some(function) = beam_functions::by_iri(iri) {
        return QueryError::Unsupported(format!(
            "<{iri}> takes {}, not {arguments}",
            words::arguments(&function.arity)
        ));
    }
    if let Some(remedy) = instead_of_function(iri) {
        return QueryError::Unsupported(format!(
            "<{iri:.200}> is a function that Beam does not serve: {remedy}"
        ));
    }
    let (namespace, name) = iri.split_at(iri.rfind(['#', '/']).map_or(0, |end| end + 1));
    let names =
        beam_functions::all().filter_map(|function| function.name.as_str().strip_prefix(namespace));
    let advice = match words::nearest(name, names).filter(|_| !namespace.is_empty()) {
        Some(similar) => format!("did you mean <{namespace}{similar}>?"),
        None => "docs/query/sparql.md lists the functions that Beam has".into(),
    };
    QueryError::Unsupported(format!("unknown function <{iri:.200}>: {advice}"))
}
