//! Writes a filter for the text of a fragment.

use super::star::name;
use crate::batch::Var;
use crate::expression::FilterText;
use beam_sparql::Child;
use beam_sparql::algebra::Expression;
use oxrdf::Variable;
use oxrdf::vocab::xsd;

/// The weight of one filter, and of all filters of a fragment. Views of earlier releases refuse a text with more than 250 signs.
const WEIGHT_MAX: usize = 16;
pub const PIECE_WEIGHT_MAX: usize = 64;

/// The terms of one filter. A longer one stays at the api node.
const BYTES_MAX: usize = 32 << 10;

/// None if the filter is too large to be sent with each request.
pub fn filter_text(condition: &Expression, var: impl Fn(&Variable) -> Var) -> Option<FilterText> {
    let mut size = Size::default();
    size.add(condition);
    if size.weight > WEIGHT_MAX || size.bytes > BYTES_MAX {
        return None;
    }
    let mut renamed = condition.clone();
    renamed.variables_mut(&mut |variable| *variable = Variable::new_unchecked(name(var(variable))));
    Some(FilterText { text: format!("FILTER({renamed})"), weight: size.weight })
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
                    literal.value().len() + literal.language().unwrap_or(literal.datatype().as_str()).len(),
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
