//! The case of language tags in expressions. Beam stores tags in lower case, and people write
//! `en-GB`. So `=`, IN, sameTerm and a join with VALUES ignore the case of what LANG returns. The
//! searches in strings, and joins with stored strings, do so, too, unless a dialect gives tags
//! their usual case.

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
    let none = &HashSet::new();
    let mut tags = Tags { variables: HashSet::new(), has_usual_case, tested: none, made };
    tags.collect(Child::Pattern(pattern));
    tags.rewrite(Child::Pattern(pattern));
}

struct Tags<'a> {
    /// The variables that BIND or AS gives a tag.
    variables: HashSet<Variable>,
    has_usual_case: bool,
    /// The tags whose values the pattern does not decide, so a stored string may get another case.
    tested: &'a HashSet<Variable>,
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
            Child::Pattern(pattern @ (Pattern::Triples(_) | Pattern::Path(_))) => {
                return self.join_stored(pattern);
            }
            Child::Pattern(Pattern::Filter(inner, conditions)) if !self.variables.is_empty() => {
                return self.rewrite_filter(inner, conditions);
            }
            Child::Expression(Expression::Exists(pattern)) => {
                return self.rewrite_tested(pattern, &self.variables);
            }
            Child::Pattern(Pattern::Project(inner, kept)) if !self.tested.is_empty() => {
                return self
                    .rewrite_tested(inner, &(self.tested & &kept.iter().cloned().collect()));
            }
            Child::Pattern(pattern @ Pattern::Sequence(_)) if !self.variables.is_empty() => {
                return self.rewrite_group(pattern);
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

    fn rewrite_tested(&self, pattern: &mut Pattern, tested: &HashSet<Variable>) {
        Tags { variables: self.variables.clone(), tested, ..*self }
            .rewrite(Child::Pattern(pattern));
    }

    /// Joins tags with the stored strings of other elements. A variable keeps the case of the
    /// element that binds it first.
    fn rewrite_group(&self, group: &mut Pattern) {
        let Pattern::Sequence(elements) = group else { return };
        let mut tested = self.tested.clone();
        let mut stored = HashSet::new();
        let mut conditions = Vec::new();
        for mut element in std::mem::take(elements) {
            let own = self.certain_tags(&element);
            match &mut element {
                Element::Minus(pattern) => self.rewrite_tested(pattern, &self.variables),
                other => {
                    let inner =
                        Tags { variables: self.variables.clone(), tested: &tested, ..*self };
                    other.children_mut(&mut |child| inner.rewrite(child))
                }
            }
            match &mut element {
                Element::Minus(pattern) => self.copy_stored(pattern, &stored, elements),
                Element::Bind(_, value) => self.copy_for_exists(value, &stored, elements),
                Element::Optional(_, tests) => {
                    tests.iter_mut().for_each(|test| self.copy_for_exists(test, &stored, elements))
                }
                _ => {}
            }
            for tag in own {
                match &mut element {
                    Element::Join(pattern) if stored.contains(&tag) => {
                        conditions.push(self.compare_later(pattern, &tag))
                    }
                    Element::Optional(pattern, own) if stored.contains(&tag) => {
                        own.push(self.compare_later(pattern, &tag))
                    }
                    Element::Optional(..) => {}
                    _ => tested.extend([tag]),
                }
            }
            if let Element::Join(pattern) = &element {
                self.add_stored(pattern, &mut stored);
            }
            elements.push(element);
        }
        *group = std::mem::take(group).filtered(conditions);
    }

    fn rewrite_filter(&self, inner: &mut Pattern, conditions: &mut [Expression]) {
        self.rewrite(Child::Pattern(inner));
        let (mut stored, mut copies) = (HashSet::new(), Vec::new());
        self.add_stored(inner, &mut stored);
        for condition in conditions {
            self.rewrite(Child::Expression(condition));
            self.copy_for_exists(condition, &stored, &mut copies);
        }
        if !copies.is_empty() {
            copies.insert(0, Element::Join(std::mem::take(inner)));
            *inner = Pattern::Sequence(copies);
        }
    }

    /// Adds the variables that a pattern binds to stored terms in every row.
    fn add_stored(&self, pattern: &Pattern, stored: &mut HashSet<Variable>) {
        match pattern {
            _ if self.has_usual_case => {}
            Pattern::Triples(_) | Pattern::Path(_) => {
                pattern.variables(&mut |own| stored.extend([own.clone()]))
            }
            Pattern::Sequence(elements) => {
                for element in elements {
                    if let Element::Join(inner) = element {
                        self.add_stored(inner, stored);
                    }
                }
            }
            Pattern::Filter(inner, _) | Pattern::Graph(_, inner) => self.add_stored(inner, stored),
            _ => {}
        }
    }

    /// Lets the tags of a MINUS or an EXISTS meet copies in lower case of the stored strings
    /// outside, and adds the BINDs that make those copies.
    fn copy_stored(
        &self,
        test: &mut Pattern,
        stored: &HashSet<Variable>,
        binds: &mut Vec<Element>,
    ) {
        for tag in self.tags_of(test).into_iter().filter(|tag| stored.contains(tag)) {
            let copy = self.hide(test, &tag);
            binds.push(Element::Bind(copy, self.lowered(tag)));
        }
    }

    fn copy_for_exists(
        &self,
        expression: &mut Expression,
        stored: &HashSet<Variable>,
        binds: &mut Vec<Element>,
    ) {
        expression.children_mut(&mut |child| match child {
            Child::Pattern(test) => self.copy_stored(test, stored, binds),
            Child::Expression(operand) => self.copy_for_exists(operand, stored, binds),
            Child::Variable(_) => {}
        });
    }

    /// The variables to which an element gives a tag, and nothing else.
    fn certain_tags(&self, element: &Element) -> Vec<Variable> {
        match element {
            Element::Bind(variable, value) if self.is_tag(value) => vec![variable.clone()],
            Element::Join(pattern) | Element::Optional(pattern, _) => self.tags_of(pattern),
            _ => Vec::new(),
        }
    }

    fn tags_of(&self, pattern: &Pattern) -> Vec<Variable> {
        match pattern {
            Pattern::Sequence(elements) => (elements.iter())
                .filter(|element| !matches!(element, Element::Optional(..)))
                .flat_map(|element| self.certain_tags(element))
                .collect(),
            Pattern::Union(branches) => (branches.iter().map(|branch| self.tags_of(branch)))
                .reduce(|all, own| all.into_iter().filter(|tag| own.contains(tag)).collect())
                .unwrap_or_default(),
            Pattern::Project(inner, kept) | Pattern::Group(inner, kept, _) => {
                self.tags_of(inner).into_iter().filter(|tag| kept.contains(tag)).collect()
            }
            Pattern::Filter(inner, _)
            | Pattern::Graph(_, inner)
            | Pattern::OrderBy(inner, _)
            | Pattern::Distinct(inner)
            | Pattern::Reduced(inner)
            | Pattern::Slice(inner, ..) => self.tags_of(inner),
            _ => Vec::new(),
        }
    }

    /// Renames a tag in a pattern, and returns the condition that joins it with the stored string
    /// of its old name. An unbound variable joins with anything.
    fn compare_later(&self, pattern: &mut Pattern, tag: &Variable) -> Expression {
        let hidden = Expression::Variable(self.hide(pattern, tag));
        let is_same = Expression::call("sameTerm", vec![hidden, self.lowered(tag.clone())]);
        Expression::call("COALESCE", vec![is_same, Expression::Literal(true.into())])
    }

    /// Renames a variable in a pattern, and returns the new name.
    fn hide(&self, pattern: &mut Pattern, variable: &Variable) -> Variable {
        let hidden = self.hidden_variable();
        pattern.variables_mut(&mut |own| {
            if own == variable {
                *own = hidden.clone();
            }
        });
        hidden
    }

    fn lowered(&self, variable: Variable) -> Expression {
        let mut lowered = Expression::Variable(variable);
        self.lower(&mut lowered);
        lowered
    }

    fn hidden_variable(&self) -> Variable {
        self.made.update(|made| made + 1);
        Variable::new_unchecked(format!("_:tag {}", self.made.get()))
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
        let is_function = |predicate: &Name| {
            matches!(predicate, Name::Iri(iri)
                if *iri == rdf::FIRST || iri.as_str().starts_with("http://jena.apache.org/"))
        };
        let ends = match pattern {
            _ if self.has_usual_case || self.tested.is_empty() => return,
            Pattern::Triples(triples) if !triples.iter().any(|own| is_function(&own.predicate)) => {
                triples.iter_mut().map(|triple| &mut triple.object).collect()
            }
            Pattern::Path(path) => vec![&mut path.subject, &mut path.object],
            _ => return,
        };

        let mut renamed: Vec<[Variable; 2]> = Vec::new();
        for end in ends {
            let TermPattern::Variable(object) = end else { continue };
            if let Some([_, stored]) = renamed.iter().find(|[tag, _]| tag == object) {
                *object = stored.clone();
            } else if self.tested.contains(object) {
                let stored = self.hidden_variable();
                renamed.push([std::mem::replace(object, stored.clone()), stored]);
            }
        }
        if renamed.is_empty() {
            return;
        }
        let binds =
            renamed.into_iter().map(|[tag, stored]| Element::Bind(tag, self.lowered(stored)));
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
