//! Operations on values as functions that spareval calls.

use crate::query::expressions::marks::{marked, plain};
use crate::query::expressions::{List, Operand, Operation, Value, one, two};
use oxrdf::Term;

/// A computation, with its constants read once.
#[derive(Clone, Debug)]
pub enum Code {
    /// A term that the evaluator passes.
    Argument(usize),
    Constant(Term, Option<Value>),
    /// The effective boolean value.
    Truth(Box<Code>),
    Call(Operation, Vec<Code>),
    /// IN a list of constants.
    OneOf(Box<Code>, List),
}

impl Code {
    pub fn constant(term: Term) -> Self {
        let value = Value::of(&term);
        Code::Constant(term, value)
    }

    /// Computes the result for the evaluator.
    pub fn run(&self, arguments: &[Term]) -> Option<Term> {
        Some(marked(self.operand(arguments)?.into_term()))
    }

    /// As [`Code::run`], for functions of the evaluator that want a number of its own.
    pub fn run_plain(&self, arguments: &[Term]) -> Option<Term> {
        Some(self.operand(arguments)?.into_term())
    }

    fn operand<'a>(&'a self, arguments: &'a [Term]) -> Option<Operand<'a>> {
        match self {
            Code::Argument(i) => Some(plain(arguments.get(*i)?).into()),
            Code::Constant(term, value) => Some(Operand::constant(term, value.as_ref())),
            Code::OneOf(operand, list) => Some(list.contains(&operand.operand(arguments)?)?.into()),
            Code::Truth(operand) => Some(operand.operand(arguments)?.truth()?.into()),
            Code::Call(operation, parts) => match &parts[..] {
                [a] => one(operation, a.operand(arguments)?),
                [a, b] => two(operation, &a.operand(arguments)?, &b.operand(arguments)?),
                _ => None,
            },
        }
    }
}
