//! Writes expressions and paths as SPARQL, with parentheses around every operator.

use crate::algebra::{Expression, Operator, Path};
use std::fmt::{self, Display, Formatter};

/// The parser reads the text as the same expression, unless it has EXISTS, whose pattern is left
/// out.
impl Display for Expression {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        match self {
            Expression::Variable(variable) => variable.fmt(f),
            Expression::Iri(iri) => iri.fmt(f),
            Expression::Literal(literal) => literal.fmt(f),
            Expression::Or(operands) => list(f, operands, " || "),
            Expression::And(operands) => list(f, operands, " && "),
            Expression::Not(operand) => unary(f, '!', operand),
            Expression::Plus(operand) => unary(f, '+', operand),
            Expression::Minus(operand) => unary(f, '-', operand),
            Expression::Compare(operator, operands) => {
                write!(f, "({} {} {})", operands[0], sign(*operator), operands[1])
            }
            Expression::Arithmetic(first, rest) => {
                write!(f, "({first}")?;
                rest.iter().try_for_each(|(operator, operand)| {
                    write!(f, " {} {operand}", sign(*operator))
                })?;
                f.write_str(")")
            }
            Expression::In(operand, values) => {
                write!(f, "({operand} IN ")?;
                list(f, values, ", ")?;
                f.write_str(")")
            }
            Expression::Exists(_) => f.write_str("EXISTS { … }"),
            Expression::Call(function, arguments) => {
                function.name.fmt(f)?;
                list(f, arguments, ", ")
            }
            Expression::Unknown(iri, arguments) => {
                iri.fmt(f)?;
                list(f, arguments, ", ")
            }
        }
    }
}

impl Display for Path {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        match self {
            Path::Iri(iri) => iri.fmt(f),
            Path::Except(iris) => {
                f.write_str("!")?;
                list(f, iris, " | ")
            }
            Path::Reverse(inner) => write!(f, "^({inner})"),
            Path::Sequence(parts) if parts.is_empty() => f.write_str("a{0}"),
            Path::Sequence(parts) => list(f, parts, " / "),
            Path::Alternative(parts) => list(f, parts, " | "),
            Path::ZeroOrMore(inner) => write!(f, "({inner})*"),
            Path::OneOrMore(inner) => write!(f, "({inner})+"),
            Path::ZeroOrOne(inner) => write!(f, "({inner})?"),
        }
    }
}

fn unary(f: &mut Formatter<'_>, sign: char, operand: &Expression) -> fmt::Result {
    match operand {
        Expression::Not(_) | Expression::Plus(_) | Expression::Minus(_) => {
            write!(f, "{sign}({operand})")
        }
        _ => write!(f, "{sign}{operand}"),
    }
}

fn list(f: &mut Formatter<'_>, items: &[impl Display], separator: &str) -> fmt::Result {
    f.write_str("(")?;
    for (position, item) in items.iter().enumerate() {
        if position > 0 {
            f.write_str(separator)?;
        }
        item.fmt(f)?;
    }
    f.write_str(")")
}

fn sign(operator: Operator) -> &'static str {
    match operator {
        Operator::Equal => "=",
        Operator::Less => "<",
        Operator::LessOrEqual => "<=",
        Operator::Greater => ">",
        Operator::GreaterOrEqual => ">=",
        Operator::Add => "+",
        Operator::Subtract => "-",
        Operator::Multiply => "*",
        Operator::Divide => "/",
    }
}
