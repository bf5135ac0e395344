//! Expressions: operators, functions and EXISTS.

use super::Parser;
use super::aggregates::{ClausePart, Use};
use crate::algebra::{Aggregate, AggregateFunction, Expression, Operator};
use crate::error::{Fault, Read, short};
use crate::tokens::{Kind, Token};
use crate::words::{self, AGGREGATES};
use beam_functions::SpatialAggregate;
use oxrdf::NamedNode;

impl<'t> Parser<'t> {
    /// Reads an expression to its end.
    pub(super) fn expression(&mut self) -> Read<Expression> {
        let expression = self.logic(
            "||",
            |this| this.logic("&&", Self::comparison, Expression::And),
            Expression::Or,
        )?;
        self.no_foreign_operator().map_or(Ok(expression), Err)
    }

    /// Reads operands with a sign between them.
    fn logic(
        &mut self,
        sign: &str,
        operand: fn(&mut Self) -> Read<Expression>,
        join: fn(Vec<Expression>) -> Expression,
    ) -> Read<Expression> {
        let first = operand(self)?;
        if !self.is(sign) {
            return Ok(first);
        }
        let mut operands = vec![first];
        while self.take(sign)? {
            operands.push(operand(self)?);
        }
        Ok(join(operands))
    }

    fn comparison(&mut self) -> Read<Expression> {
        let left = self.sum()?;
        let compared = if self.is_word("IN") || self.is_word("NOT") {
            self.membership(left)?
        } else if let Some(operator) = self.comparing() {
            let is_negated = self.advance()?.text == "!=";
            let compared = Expression::Compare(operator, Box::new([left, self.sum()?]));
            if is_negated { compared.negated() } else { compared }
        } else {
            return Ok(left);
        };
        if self.comparing().is_some() {
            return Err(self.wrong("comparisons can't be chained: write ?a < ?b && ?b < ?c"));
        }
        Ok(compared)
    }

    /// The comparison that comes next. That of `!=` is `=`.
    fn comparing(&mut self) -> Option<Operator> {
        // In `?a<<urn:b>`, the second `<` begins the operand.
        if self.is("<<") {
            self.split(Kind::Sign, 1);
        }
        match self.next.text {
            "=" | "!=" => Some(Operator::Equal),
            "<" => Some(Operator::Less),
            "<=" => Some(Operator::LessOrEqual),
            ">" => Some(Operator::Greater),
            ">=" => Some(Operator::GreaterOrEqual),
            _ => None,
        }
    }

    /// Reads IN or NOT IN, and the list.
    fn membership(&mut self, operand: Expression) -> Read<Expression> {
        let is_negated = self.take_word("NOT")?;
        if !self.take_word("IN")? || !self.is("(") {
            return Err(self.wrong("a list of values follows IN: ?x IN (1, 2), ?x NOT IN (1, 2)"));
        }
        let is_in = Expression::In(Box::new(operand), self.arguments()?);
        Ok(if is_negated { is_in.negated() } else { is_in })
    }

    fn sum(&mut self) -> Read<Expression> {
        let product = |this: &mut Self| {
            this.arithmetic([("*", Operator::Multiply), ("/", Operator::Divide)], Self::unary)
        };
        self.arithmetic([("+", Operator::Add), ("-", Operator::Subtract)], product)
    }

    /// Reads operands with operators of the same precedence between them.
    fn arithmetic(
        &mut self,
        operators: [(&str, Operator); 2],
        operand: fn(&mut Self) -> Read<Expression>,
    ) -> Read<Expression> {
        let first = operand(self)?;
        let mut rest = Vec::new();
        loop {
            // In `?a -1`, the sign of the number is the operator.
            if self.next.kind == Kind::Number && self.next.text.starts_with(['+', '-']) {
                self.split(Kind::Sign, 1);
            }
            let Some((_, operator)) = operators.iter().find(|(sign, _)| self.is(sign)) else {
                break;
            };
            self.advance()?;
            rest.push((*operator, operand(self)?));
        }
        rest.shrink_to_fit();
        Ok(if rest.is_empty() { first } else { Expression::Arithmetic(Box::new(first), rest) })
    }

    fn unary(&mut self) -> Read<Expression> {
        if self.take("-")? {
            return Ok(Expression::Minus(Box::new(self.operand()?)));
        }
        if self.take("+")? {
            return Ok(Expression::Plus(Box::new(self.operand()?)));
        }
        if !self.take("!")? {
            return self.operand();
        }
        // `!(` is one level, and so is each further `!` of `!!!`.
        let depth = self.depth;
        while self.is("!") {
            self.open()?;
        }
        let count = 1 + self.depth - depth;
        let operand = self.unary()?;
        self.depth = depth;
        Ok((0..count).fold(operand, |operand, _| operand.negated()))
    }

    /// A sign or a word after an expression that is an operator in another language.
    fn no_foreign_operator(&self) -> Option<Fault> {
        Some(self.wrong(match self.next.text {
            "==" => "\"equal\" is written `=`",
            "<>" => "\"not equal\" is written `!=`",
            "|" => "\"or\" is written `||`",
            _ if self.is_word("AND") => "\"and\" is written `&&`",
            _ if self.is_word("OR") => "\"or\" is written `||`",
            _ if self.is_word("LIKE") => {
                "SPARQL has no LIKE: use CONTAINS(?x, \"…\"), STRSTARTS or REGEX"
            }
            _ if self.is_word("IS") => "SPARQL has no IS: use BOUND(?x) or !BOUND(?x)",
            _ if self.next.kind == Kind::Iri => {
                "this is read as an IRI, and an operator is missing before it: if `<` means \
                 less-than, write a space after it"
            }
            _ => return None,
        }))
    }

    fn operand(&mut self) -> Read<Expression> {
        match self.next.kind {
            Kind::Sign if self.is("(") => self.parenthesized(),
            Kind::Sign if self.is_one_of(&["<<(", "<<"]) => self.triple_expression(),
            Kind::Variable => self.used_variable(),
            Kind::Iri if self.begins_stored_blank() => Ok(Expression::Variable(self.variable()?)),
            Kind::Iri | Kind::Name => {
                let first = self.next;
                let iri = self.iri("a value")?;
                if self.is("(") { self.call_by_iri(first, iri) } else { Ok(Expression::Iri(iri)) }
            }
            _ if self.begins_literal() => Ok(Expression::Literal(self.literal("a value")?)),
            Kind::Word => self.call(),
            Kind::Sign if self.is_one_of(&[")", ","]) => {
                Err(self.wrong(format!("a value is missing before `{}`", self.next.text)))
            }
            _ => Err(self.unexpected("a value")),
        }
    }

    /// Reads the next token, which is a variable in an expression.
    pub(super) fn used_variable(&mut self) -> Read<Expression> {
        if matches!(self.clause.place, ClausePart::Selection | ClausePart::GroupBy) {
            self.clause.used.push(Use { token: self.next, is_guarded: false });
        }
        Ok(Expression::Variable(self.variable()?))
    }

    /// Reads `<<( s p o )>>` or a quoted triple, which stand for TRIPLE.
    fn triple_expression(&mut self) -> Read<Expression> {
        let is_quoted = self.is("<<");
        if is_quoted {
            self.check_star()?;
        }
        let open = self.open()?;
        self.no_value_as_subject()?;
        let subject = self.triple_part("a subject")?;
        let predicate = match self.next.kind {
            Kind::Variable => self.used_variable()?,
            _ => Expression::Iri(self.property_iri()?),
        };
        let object = self.triple_part("an object")?;
        self.close(open, if is_quoted { ">>" } else { ")>>" })?;
        let parts = vec![subject, predicate, object];
        Ok(match is_quoted {
            true => self.dialect_call("TRIPLE", parts),
            false => Expression::call("TRIPLE", parts),
        })
    }

    fn triple_part(&mut self, role: &str) -> Read<Expression> {
        match self.next.kind {
            Kind::Variable => self.used_variable(),
            Kind::Iri | Kind::Name => Ok(Expression::Iri(self.iri(role)?)),
            Kind::Sign if self.is_one_of(&["<<(", "<<"]) => self.triple_expression(),
            _ => Ok(Expression::Literal(self.literal(role)?)),
        }
    }

    /// Reads `(`, an expression, and `)`.
    pub(super) fn parenthesized(&mut self) -> Read<Expression> {
        let open = self.open()?;
        let expression = self.expression()?;
        self.end_of_expression(open)?;
        Ok(expression)
    }

    /// Reads the `)` after an expression.
    pub(super) fn end_of_expression(&mut self, open: Token<'t>) -> Read {
        let is_value = !matches!(self.next.kind, Kind::End | Kind::Sign) || self.is("(");
        if is_value && !self.is_word("AS") {
            return Err(self.wrong(format!(
                "an operator, a comma or `)` is missing before `{}`",
                self.shown()
            )));
        }
        self.close(open, ")")
    }

    /// Reads `( … )` with any number of expressions.
    fn arguments(&mut self) -> Read<Vec<Expression>> {
        let open = self.open()?;
        self.rest_of_arguments(open)
    }

    fn rest_of_arguments(&mut self, open: Token<'t>) -> Read<Vec<Expression>> {
        let mut arguments = Vec::new();
        let mut has_more = !self.is(")");
        while has_more {
            arguments.push(self.expression()?);
            has_more = self.take(",")?;
        }
        self.end_of_expression(open)?;
        arguments.shrink_to_fit();
        Ok(arguments)
    }

    /// Whether a condition comes next that needs no parentheses, or one in parentheses.
    pub(super) fn begins_constraint(&self) -> bool {
        let is_function =
            || self.next.kind == Kind::Word && beam_functions::by_keyword(self.next.text).is_some();
        let is_keyword =
            self.word_of(&["NOT", "EXISTS"]).or_else(|| self.word_of(&AGGREGATES)).is_some();
        self.is("(") || self.begins_iri() || is_keyword || is_function()
    }

    /// Reads an expression in parentheses, or a call. `mistake` is the message for anything else.
    pub(super) fn constraint(&mut self, mistake: &str) -> Read<Expression> {
        let first = self.next;
        match first.kind {
            Kind::Sign if self.is("(") => self.parenthesized(),
            Kind::Word if !self.begins_literal() => self.call(),
            Kind::Iri | Kind::Name => {
                let iri = self.iri("a function")?;
                if self.is("(") { self.call_by_iri(first, iri) } else { Err(first.wrong(mistake)) }
            }
            _ => Err(self.wrong(mistake)),
        }
    }

    /// Reads the arguments after the IRI of a function.
    fn call_by_iri(&mut self, first: Token<'t>, iri: NamedNode) -> Read<Expression> {
        let open = self.open()?;
        let distinct = self.take_word("DISTINCT")?;
        let spatial = SpatialAggregate::named(iri.as_str());
        let is_known = beam_functions::Aggregate::named(iri.as_str()).is_some();
        if distinct || is_known {
            let outer = self.begin_aggregate(first)?;
            let arguments = self.rest_of_arguments(open)?;
            if spatial.is_some_and(|aggregate| {
                !(1..=aggregate.arguments_max()).contains(&arguments.len())
            }) {
                return Err(first.wrong(format!("{} takes one geometry", short(first.text))));
            }
            if is_known && spatial.is_none() && arguments.len() != 1 {
                return Err(first.wrong(format!("{} takes one argument", short(first.text))));
            }
            let argument = arguments.into_iter().next();
            let aggregate =
                Aggregate { function: AggregateFunction::Named(iri), argument, distinct };
            return self.end_aggregate(first, outer, aggregate);
        }
        let arguments = self.rest_of_arguments(open)?;
        if let Some(keyword) = self.alias(iri.as_str(), arguments.len()) {
            return Ok(self.dialect_call(keyword, arguments));
        }
        Ok(match beam_functions::by_iri(iri.as_str()) {
            Some(function) if function.arity.contains(&arguments.len()) => {
                Expression::Call(function, arguments)
            }
            _ => Expression::Unknown(iri, arguments),
        })
    }

    /// Reads a function that has a keyword, an aggregate or EXISTS.
    fn call(&mut self) -> Read<Expression> {
        let word = self.next;
        if let Some(name) = self.word_of(&AGGREGATES) {
            return self.aggregate(name);
        }
        let is_negated = self.take_word("NOT")?;
        if self.take_word("EXISTS")? {
            let exists = Expression::Exists(Box::new(self.hidden_group("EXISTS")?));
            return Ok(if is_negated { exists.negated() } else { exists });
        }
        if is_negated {
            return Err(word.wrong("\"not\" is written `!`: !BOUND(?x)"));
        }
        let Some(function) = beam_functions::by_keyword(word.text) else {
            return Err(self.no_function()?);
        };
        let name = function.name.as_str();
        self.advance()?;
        if !self.is("(") {
            return Err(self.unexpected(&format!("`(` after {name}")));
        }
        let used = self.clause.used.len();
        let arguments = self.arguments()?;
        if !function.arity.contains(&arguments.len()) {
            let message = format!(
                "{name} takes {}, not {}",
                words::arguments(&function.arity),
                arguments.len()
            );
            return Err(Fault::new(word.at..self.end, message));
        }
        if name == "BOUND" && !matches!(arguments[0], Expression::Variable(_)) {
            return Err(Fault::new(word.at..self.end, "BOUND takes a variable: BOUND(?x)"));
        }
        if matches!(name, "BOUND" | "COALESCE") {
            self.options.budget.work(self.clause.used.len() - used)?;
            self.clause.used[used..].iter_mut().for_each(|variable| variable.is_guarded = true);
        }
        Ok(self.dialect_call(name, arguments))
    }

    /// A word that is no function.
    fn no_function(&mut self) -> Read<Fault> {
        let fault = self.no_term("a value");
        let word = self.advance()?;
        if !self.is("(") {
            return Ok(fault);
        }
        if let Some(message) = words::extension(word.text) {
            return Ok(word.wrong(message));
        }
        let advice = match words::function_like(word.text) {
            Some(function) => format!("did you mean {function}?"),
            None => "a function of your own has an IRI or a prefix".to_owned(),
        };
        Ok(word.wrong(format!("SPARQL has no function `{}`: {advice}", short(word.text))))
    }
}
