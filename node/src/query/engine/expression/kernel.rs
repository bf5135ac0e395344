//! Common expressions that are evaluated on encoded terms, without the interpreter.

use super::Code;
use super::cell::Cell;
use crate::query::engine::batch::Var;
use crate::query::engine::texts::lexical;
use crate::query::expressions::Operation;
use oxrdf::Term;
use oxrdf::vocab::xsd;
use regex::Regex;
use spargebra::algebra::Function;

/// A function of `?x` or of `STR(?x)`.
pub struct Kernel<'a> {
    pub var: Var,
    is_str: bool,
    function: Of<'a>,
}

enum Of<'a> {
    Length,
    Regex(&'a Regex),
    Test(fn(&str, &str) -> bool, &'a str),
}

impl Kernel<'_> {
    pub fn of(code: &Code) -> Option<Kernel<'_>> {
        let (Code::Function(_, operands) | Code::Regex(_, operands)) = code else { return None };
        let test = |test| match operands.get(1)? {
            Code::Constant(Term::Literal(text), _) if text.datatype() == xsd::STRING => {
                Some(Of::Test(test, text.value()))
            }
            _ => None,
        };
        let function = match code {
            Code::Regex(regex, _) => Of::Regex(regex.as_ref()?),
            Code::Function(Function::StrLen, _) => Of::Length,
            Code::Function(Function::Contains, _) => test(|text, part| text.contains(part))?,
            Code::Function(Function::StrStarts, _) => test(|text, part| text.starts_with(part))?,
            Code::Function(Function::StrEnds, _) => test(|text, part| text.ends_with(part))?,
            _ => return None,
        };
        let (operand, is_str) = match &operands[0] {
            Code::Operation(Operation::Str, operands) => (&operands[0], true),
            other => (other, false),
        };
        if let Code::Variable(var) = operand { Some(Kernel { var: *var, is_str, function }) } else { None }
    }

    #[inline]
    pub fn evaluate(&self, encoded: &[u8]) -> Option<Cell<'static>> {
        let bytes = lexical(encoded, self.is_str)?;
        let text = || str::from_utf8(bytes).ok();
        Some(match self.function {
            Of::Length => Cell::Integer(if bytes.is_ascii() { bytes.len() } else { text()?.chars().count() } as i64),
            Of::Regex(regex) => regex.is_match(text()?).into(),
            Of::Test(test, part) => test(text()?, part).into(),
        })
    }
}
