//! The case of language tags in expressions. Beam stores tags in lower case, and people write
//! `en-GB`. So `=`, IN, sameTerm and a join with VALUES ignore the case of what LANG returns. The
//! searches in strings, and the stored strings that EXISTS and MINUS look for, do so, too, unless a
//! dialect gives tags their usual case.

use crate::algebra::{Element, Expression, Name, Operator, Pattern, TermPattern, Values};
use crate::tokens::{Kind, Token, tokens};
use crate::{Child, Dialect};
use oxrdf::vocab::{rdf, xsd};
use oxrdf::{Literal, Term, Variable};
use std::cell::Cell;
use std::collections::HashSet;

/// A longer text is not searched for how it uses LANG.
const SEARCHED_BYTES_MAX: usize = 64 << 10;

/// Whether the case in which LANG returns tags may matter to a text, judged by its tokens. It does
/// not if LANG stands only in LANGMATCHES, or is compared with strings.
pub fn shows_tags(text: &str) -> bool {
    let is_word_at = |at: usize| {
        text.as_bytes()[at..]
            .first_chunk::<4>()
            .is_some_and(|word| word.eq_ignore_ascii_case(b"lang"))
    };
    if !memchr::memchr2_iter(b'l', b'L', text.as_bytes()).any(is_word_at) {
        return false;
    }
    if text.len() > SEARCHED_BYTES_MAX {
        return true;
    }

    let tokens = Vec::from_iter(tokens(text));
    for at in 0..tokens.len() {
        let length = match &tokens[at..] {
            [word, ..] if !word.is_word("LANG") => continue,
            [_, _, Token { kind: Kind::Variable, .. }, Token { text: ")", .. }, ..] => 4,
            _ => return true,
        };
        let (before, after) = match (&tokens[..at], &tokens[at + length..]) {
            ([before @ .., word, _], [Token { text: ")", .. }, after @ ..])
                if word.is_word("STR") =>
            {
                (before, after)
            }
            around => around,
        };
        if compared_strings(before, after).is_none() {
            return true;
        }
    }
    false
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

/// Makes the comparisons of tags in a pattern ignore case, and gives LANG the case of a dialect.
pub(crate) fn rewrite(pattern: &mut Pattern, dialect: Dialect) {
    let (has_usual_case, made) = (dialect.has_usual_case, &Cell::new(0));
    let mut tags = Tags { variables: HashSet::new(), has_usual_case, is_only_tested: false, made };
    tags.collect(Child::Pattern(pattern));
    tags.rewrite(Child::Pattern(pattern));
}

struct Tags<'a> {
    /// The variables that BIND or AS gives a tag.
    variables: HashSet<Variable>,
    has_usual_case: bool,
    /// No value of the pattern is returned, so a stored string may get another case.
    is_only_tested: bool,
    /// The number of hidden variables so far.
    made: &'a Cell<usize>,
}

impl Tags<'_> {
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
            (_, Some(("COALESCE", values) | ("IF", [_, values @ ..]))) => {
                values.iter().any(|value| self.is_tag(value))
                    && values.iter().all(|value| self.is_tag(value) || is_lower_case(value))
            }
            (_, call) => matches!(call, Some(("LANG", _))),
        }
    }

    fn rewrite(&self, node: Child<&mut Pattern, &mut Expression, &mut Variable>) {
        let expression = match node {
            Child::Pattern(Pattern::Values(values)) => return self.respell(values),
            Child::Pattern(pattern @ Pattern::Triples(_)) if self.is_only_tested => {
                return self.join_stored(pattern);
            }
            Child::Expression(Expression::Exists(pattern)) if !self.is_only_tested => {
                return self.rewrite_tested(pattern);
            }
            Child::Pattern(Pattern::Sequence(elements)) if !self.variables.is_empty() => {
                return elements.iter_mut().for_each(|element| match element {
                    Element::Minus(pattern) => self.rewrite_tested(pattern),
                    other => other.children_mut(&mut |child| self.rewrite(child)),
                });
            }
            Child::Pattern(Pattern::Union(branches)) if !self.variables.is_empty() => {
                return self.rewrite_branches(branches);
            }
            Child::Pattern(pattern) => {
                return pattern.children_mut(&mut |child| self.rewrite(child));
            }
            Child::Expression(expression) => expression,
            Child::Variable(_) => return,
        };
        let function = expression.as_call().map(|(name, _)| name);
        let searches_tag = !self.has_usual_case
            && matches!(expression.as_call(), Some((_, [text, part, ..]))
                if self.is_tag(text) || self.is_tag(part));
        if let (true, Some("REGEX"), Expression::Call(_, operands)) =
            (searches_tag, function, &mut *expression)
        {
            ignore_case(operands);
        }
        let compares = matches!(function, Some("sameTerm" | "LANGMATCHES"))
            || searches_tag && matches!(function, Some("STRSTARTS" | "STRENDS" | "CONTAINS"));
        let operands: Vec<&mut Expression> = match expression {
            Expression::Compare(Operator::Equal, operands) => operands.iter_mut().collect(),
            Expression::In(operand, list) => [&mut **operand].into_iter().chain(list).collect(),
            Expression::Call(_, operands) if compares => operands.iter_mut().collect(),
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

    fn rewrite_tested(&self, pattern: &mut Pattern) {
        let inner = Tags { variables: self.variables.clone(), is_only_tested: true, ..*self };
        inner.rewrite(Child::Pattern(pattern));
    }

    /// What one branch binds to a tag may be anything in another.
    fn rewrite_branches(&self, branches: &mut [Pattern]) {
        let tags_of = |branch: &Pattern| {
            let mut own = Tags { variables: HashSet::new(), ..*self };
            own.collect(Child::Pattern(branch));
            own.variables
        };
        let of_branches = Vec::from_iter(branches.iter().map(tags_of));
        let outer = &self.variables - &of_branches.iter().flatten().cloned().collect();
        for (branch, own) in branches.iter_mut().zip(of_branches) {
            Tags { variables: &outer | &own, ..*self }.rewrite(Child::Pattern(branch));
        }
    }

    /// Lets a stored string join with a tag in any case. The arguments of a property function stay.
    fn join_stored(&self, pattern: &mut Pattern) {
        let Pattern::Triples(triples) = pattern else { return };
        let is_function = |predicate: &Name| {
            matches!(predicate, Name::Iri(iri)
                if *iri == rdf::FIRST || iri.as_str().starts_with("http://jena.apache.org/"))
        };
        let has_function = || triples.iter().any(|triple| is_function(&triple.predicate));
        if self.has_usual_case || self.variables.is_empty() || has_function() {
            return;
        }

        let mut renamed: Vec<[Variable; 2]> = Vec::new();
        for triple in triples {
            let TermPattern::Variable(object) = &mut triple.object else { continue };
            if let Some([_, stored]) = renamed.iter().find(|[tag, _]| tag == object) {
                *object = stored.clone();
            } else if self.variables.contains(object) {
                self.made.update(|made| made + 1);
                let stored = Variable::new_unchecked(format!("_:tag {}", self.made.get()));
                renamed.push([std::mem::replace(object, stored.clone()), stored]);
            }
        }
        if renamed.is_empty() {
            return;
        }
        let binds = renamed.into_iter().map(|[tag, stored]| {
            let mut lowered = Expression::Variable(stored);
            self.lower(&mut lowered);
            Element::Bind(tag, lowered)
        });
        let triples = Element::Join(std::mem::take(pattern));
        *pattern = Pattern::Sequence([triples].into_iter().chain(binds).collect());
    }

    /// Gives the cells of VALUES that join with a tag the case that LANG returns.
    fn respell(&self, Values { variables, cells, .. }: &mut Values) {
        for (variable, cell) in variables.iter().cycle().zip(cells) {
            if let Some(Term::Literal(literal)) = cell
                && literal.datatype() == xsd::STRING
                && self.variables.contains(variable)
            {
                *literal = Literal::new_simple_literal(match self.has_usual_case {
                    true => beam_functions::usual_case(literal.value()),
                    false => literal.value().to_ascii_lowercase(),
                });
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
            // A view parses the fragments of a pattern that is already rewritten.
            _ if is_lowered(operand) => {}
            _ => {
                self.rewrite(Child::Expression(operand));
                wrap(operand, lower_case);
            }
        }
    }
}

fn is_lower_case(expression: &Expression) -> bool {
    matches!(expression, Expression::Literal(literal)
        if literal.datatype() == xsd::STRING && !literal.value().contains(char::is_uppercase))
}

/// Adds the flag `i` to the operands of REGEX.
fn ignore_case(operands: &mut Vec<Expression>) {
    let text = |text: String| Expression::Literal(Literal::new_simple_literal(text));
    match &mut operands[..] {
        [_, _] => operands.push(text("i".into())),
        [_, _, Expression::Literal(flags)] if flags.value().contains('i') => {}
        [_, _, flags] => wrap(flags, |own| Expression::call("CONCAT", vec![own, text("i".into())])),
        _ => {}
    }
}

fn is_lowered(operand: &Expression) -> bool {
    match operand.as_call() {
        Some(("COALESCE", [lowered, own @ Expression::Variable(_)])) => {
            matches!(lowered.as_call(), Some(("LCASE", [inner])) if inner == own)
        }
        _ => false,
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
            ("?lang = 'LANG(?l)'", false),
            ("lang(?l) = 'en' || 'de' != LANG(?l) || LANGMATCHES(LANG(?l), 'en-GB')", false),
            ("LANG(?l) NOT IN ('en', \"de-CH\")", false),
            ("STR(LANG(?l)) = 'EN'", false),
            ("STRLEN(LANG(?l)) > 2 && 'EN' = LANG(?l)", true),
            ("EXISTS { BIND(LANG(?l) AS ?t) FILTER(?t = 'EN') }", true),
            ("LANG(?l) = ?tag", true),
            ("UCASE(LANG(?l)) = 'EN'", true),
            ("LANG(", true),
        ] {
            assert_eq!(
                shows_tags(&format!("ASK {{ FILTER({condition}) }}")),
                expected,
                "{condition}"
            );
        }
    }
}
