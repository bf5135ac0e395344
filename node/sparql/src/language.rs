//! The case of language tags in expressions. Beam stores tags in lower case, and other stores keep
//! `en-GB`.

use crate::algebra::{Element, Expression, Operator, Pattern};
use crate::tokens::{Kind, Token, tokens};
use crate::{Child, Dialect};
use oxrdf::vocab::xsd;
use oxrdf::{Literal, Variable};
use std::collections::HashSet;

/// A longer text is not searched for how it uses LANG.
const SEARCHED_BYTES_MAX: usize = 64 << 10;

/// Whether the case of tags matters to a text.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TagUse<'t> {
    /// LANG stands only in LANGMATCHES, or beside strings in lower case.
    Indifferent,
    /// LANG is compared with this string, which has capitals. It is given with its quotes.
    Capitals(&'t str),
    /// Anything else.
    Other,
}

/// Judges a text by its tokens.
pub fn tag_use(text: &str) -> TagUse<'_> {
    let is_word_at = |at: usize| {
        text.as_bytes()[at..]
            .first_chunk::<4>()
            .is_some_and(|word| word.eq_ignore_ascii_case(b"lang"))
    };
    if !memchr::memchr2_iter(b'l', b'L', text.as_bytes()).any(is_word_at) {
        return TagUse::Indifferent;
    }
    if text.len() > SEARCHED_BYTES_MAX {
        return TagUse::Other;
    }

    let tokens = Vec::from_iter(tokens(text));
    let mut found = TagUse::Indifferent;
    // The variables that AS has given a tag so far.
    let mut variables = HashSet::new();
    for at in 0..tokens.len() {
        let length = match &tokens[at..] {
            [word, _, Token { kind: Kind::Variable, .. }, Token { text: ")", .. }, ..]
                if word.is_word("LANG") =>
            {
                4
            }
            [word, ..] if word.is_word("LANG") => {
                found = TagUse::Other;
                continue;
            }
            [variable, ..]
                if variable.kind == Kind::Variable && variables.contains(variable.text) =>
            {
                1
            }
            _ => continue,
        };
        let (before, after) = match (&tokens[..at], &tokens[at + length..]) {
            ([before @ .., word, _], [Token { text: ")", .. }, after @ ..])
                if word.is_word("STR") =>
            {
                (before, after)
            }
            around => around,
        };
        if let [word, variable, ..] = after
            && word.is_word("AS")
        {
            variables.insert(variable.text);
        }

        let has_capitals =
            |string: &&Token<'_>| string.text.bytes().any(|c| c.is_ascii_uppercase());
        match compared_strings(before, after).map(|strings| strings.iter().find(has_capitals)) {
            None => found = TagUse::Other,
            Some(Some(string)) => return TagUse::Capitals(string.text),
            Some(None) => {}
        }
    }
    found
}

/// The strings with which the tag between these tokens is compared. None if it has another use.
fn compared_strings<'a, 't>(
    before: &'a [Token<'t>],
    after: &'a [Token<'t>],
) -> Option<&'a [Token<'t>]> {
    let is_comparison = |token: &Token<'_>| matches!(token.text, "=" | "!=");
    let after = after
        .split_first()
        .filter(|(first, _)| first.is_word("NOT"))
        .map_or(after, |(_, rest)| rest);

    let strings = match (before, after) {
        ([.., function, _], _) if function.is_word("LANGMATCHES") => &[],
        (_, [sign, string, ..]) if is_comparison(sign) => std::slice::from_ref(string),
        ([.., string, sign], _) if is_comparison(sign) => std::slice::from_ref(string),
        (_, [word, _, list @ ..]) if word.is_word("IN") => {
            list.split(|token| token.text == ")").next()?
        }
        _ => return None,
    };
    strings.iter().all(|token| token.kind == Kind::String || token.text == ",").then_some(strings)
}

/// Gives the calls of LANG in a pattern the meaning of a dialect.
pub(crate) fn rewrite(pattern: &mut Pattern, dialect: Dialect) {
    if dialect.peer.is_some() || dialect.has_usual_case {
        let mut tags = Tags { variables: HashSet::new(), has_usual_case: dialect.has_usual_case };
        tags.collect(Child::Pattern(pattern));
        tags.rewrite(Child::Pattern(pattern));
    }
}

struct Tags {
    /// The variables that BIND or AS gives a tag.
    variables: HashSet<Variable>,
    has_usual_case: bool,
}

impl Tags {
    fn collect(&mut self, node: Child<&Pattern, &Expression, &Variable>) {
        match node {
            Child::Pattern(pattern) => {
                pattern.children(&mut |child| self.collect(child));
                let Pattern::Sequence(elements) = pattern else { return };
                for element in elements {
                    if let Element::Bind(variable, expression) = element
                        && self.is_tag(expression)
                    {
                        self.variables.insert(variable.clone());
                    }
                }
            }
            Child::Expression(expression) => expression.children(&mut |child| self.collect(child)),
            Child::Variable(_) => {}
        }
    }

    fn is_tag(&self, expression: &Expression) -> bool {
        match (expression, expression.as_call()) {
            (Expression::Variable(variable), _) => self.variables.contains(variable),
            (_, Some(("STR", [inner]))) => self.is_tag(inner),
            (_, call) => matches!(call, Some(("LANG", _))),
        }
    }

    fn rewrite(&self, node: Child<&mut Pattern, &mut Expression, &mut Variable>) {
        let expression = match node {
            Child::Pattern(pattern) => {
                return pattern.children_mut(&mut |child| self.rewrite(child));
            }
            Child::Expression(expression) => expression,
            Child::Variable(_) => return,
        };
        let function = expression.as_call().map(|(name, _)| name);
        let operands: Vec<&mut Expression> = match expression {
            Expression::Compare(Operator::Equal, operands) => operands.iter_mut().collect(),
            Expression::In(operand, list) => [&mut **operand].into_iter().chain(list).collect(),
            Expression::Call(_, operands)
                if matches!(function, Some("sameTerm" | "LANGMATCHES")) =>
            {
                operands.iter_mut().collect()
            }
            _ => {
                self.rewrite_below(expression);
                if self.has_usual_case && function == Some("LANG") {
                    let usual_case = beam_functions::by_iri(beam_functions::USUAL_CASE)
                        .expect("the table has it");
                    wrap(expression, |tag| Expression::Call(usual_case, vec![tag]));
                }
                return;
            }
        };

        let compares_tags = operands.iter().any(|operand| self.is_tag(operand));
        for operand in operands {
            if compares_tags {
                self.lower(operand)
            } else {
                self.rewrite(Child::Expression(operand))
            }
        }
    }

    fn rewrite_below(&self, expression: &mut Expression) {
        expression.children_mut(&mut |child| self.rewrite(child));
    }

    /// Puts an operand into lower case. LANG and constants keep the forms that the planner knows.
    fn lower(&self, operand: &mut Expression) {
        let lower_case = |text| Expression::call("LCASE", vec![text]);
        match operand {
            Expression::Literal(literal) if literal.datatype() == xsd::STRING => {
                *literal = Literal::new_simple_literal(literal.value().to_ascii_lowercase());
            }
            Expression::Literal(_) | Expression::Iri(_) => {}
            // LCASE would make an error of any other term.
            Expression::Variable(_) => wrap(operand, |own| {
                Expression::call("COALESCE", vec![lower_case(own.clone()), own])
            }),
            _ if matches!(operand.as_call(), Some(("LANG", _))) => self.rewrite_below(operand),
            _ => {
                self.rewrite(Child::Expression(operand));
                wrap(operand, lower_case);
            }
        }
    }
}

fn wrap(expression: &mut Expression, around: impl FnOnce(Expression) -> Expression) {
    *expression = around(std::mem::replace(expression, Expression::And(Vec::new())));
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_tokens_show_whether_case_matters() {
        for (condition, expected) in [
            ("?lang = 'LANG(?l)'", TagUse::Indifferent),
            (
                "lang(?l) = 'en' || 'de' != LANG(?l) || LANGMATCHES(LANG(?l), 'en-GB')",
                TagUse::Indifferent,
            ),
            ("LANG(?l) NOT IN ('en', 'de')", TagUse::Indifferent),
            ("LANG(?l) IN ('en', \"de-CH\")", TagUse::Capitals("\"de-CH\"")),
            ("STRLEN(LANG(?l)) > 2 && 'EN' = LANG(?l)", TagUse::Capitals("'EN'")),
            ("STR(LANG(?l)) = 'EN'", TagUse::Capitals("'EN'")),
            ("EXISTS { BIND(LANG(?l) AS ?t) FILTER(?t = 'EN') }", TagUse::Capitals("'EN'")),
            ("LANG(?l) = ?tag", TagUse::Other),
            ("UCASE(LANG(?l)) = 'EN'", TagUse::Other),
            ("LANG(", TagUse::Other),
        ] {
            assert_eq!(tag_use(&format!("ASK {{ FILTER({condition}) }}")), expected, "{condition}");
        }
    }
}
