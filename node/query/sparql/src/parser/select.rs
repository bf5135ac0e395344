//! SELECT, and how it and the modifiers apply to a pattern, in the order of SPARQL 1.1 Query,
//! 18.2.4 and 18.2.5.

use super::Parser;
use super::aggregates::{ClausePart, Use};
use super::modifiers::{GroupBy, Modifiers};
use crate::algebra::{Dataset, Element, Expression, OrderKey, Pattern};
use crate::error::{Fault, Read, short};
use crate::tokens::{Kind, Token};
use crate::words;
use oxrdf::Variable;
use std::collections::{BTreeSet, HashSet};
use std::mem::take;

/// What a query returns of its rows.
pub enum Selection<'t> {
    /// ASK and CONSTRUCT have no projection.
    None,
    /// `*`.
    All(Token<'t>),
    Some(Vec<Item<'t>>),
}

/// `?name`, or `(expression AS ?name)`.
pub struct Item<'t> {
    name: Token<'t>,
    expression: Option<Expression>,
    /// The variables of the expression.
    used: Vec<Use<'t>>,
}

impl<'t> Parser<'t> {
    /// Reads a SELECT, whose variables are then the ones in scope. `is_query`: it is no part of a
    /// pattern, so that it may have FROM.
    pub(super) fn select(&mut self, is_query: bool) -> Read<(Pattern, Option<Dataset>)> {
        self.advance()?;
        let duplicates = self.word_of(&["DISTINCT", "REDUCED"]);
        if duplicates.is_some() {
            self.advance()?;
        }
        let selection =
            if self.is("*") { Selection::All(self.advance()?) } else { self.selection()? };
        let dataset = if is_query { self.dataset("FROM")? } else { None };
        let pattern = self.where_clause("SELECT")?;
        let mut modifiers = self.modifiers()?;
        let projected = Box::new(self.projected(pattern, selection, &mut modifiers)?);
        let pattern = match duplicates {
            Some("DISTINCT") => Pattern::Distinct(projected),
            Some(_) => Pattern::Reduced(projected),
            None => *projected,
        };
        Ok((sliced(pattern, &modifiers), dataset))
    }

    /// Reads the modifiers of another query than SELECT, and applies them.
    pub(super) fn modified(&mut self, pattern: Pattern, selection: Selection<'t>) -> Read<Pattern> {
        let mut modifiers = self.modifiers()?;
        let projected = self.projected(pattern, selection, &mut modifiers)?;
        Ok(sliced(projected, &modifiers))
    }

    fn selection(&mut self) -> Read<Selection<'t>> {
        self.clause.place = ClausePart::Selection;
        let mut items = Vec::new();
        loop {
            match self.next.kind {
                Kind::Variable => items.push(self.selected_variable()?),
                Kind::Sign if self.is("(") => items.push(self.selected_expression()?),
                Kind::Sign if self.is(",") => {
                    return Err(
                        self.wrong("variables of SELECT are separated by spaces: remove the comma")
                    );
                }
                _ if self.begins_constraint() => {
                    return Err(self.wrong(
                        "an expression in SELECT has parentheses and a name: (COUNT(?x) AS ?count)",
                    ));
                }
                _ if !items.is_empty() => return Ok(Selection::Some(items)),
                Kind::Word if self.word_of(&["WHERE", "FROM"]).is_none() => {
                    return Err(self.no_variable());
                }
                _ => return Err(self.wrong("SELECT needs variables such as ?name, or `*` for all")),
            }
        }
    }

    pub(super) fn selected_variable(&mut self) -> Read<Item<'t>> {
        self.options.budget.reserve(size_of::<Item<'t>>())?;
        Ok(Item { name: self.advance()?, expression: None, used: Vec::new() })
    }

    /// Reads `(expression AS ?name)`.
    fn selected_expression(&mut self) -> Read<Item<'t>> {
        let open = self.open()?;
        let expression = Some(self.expression()?);
        if !self.take_word("AS")? {
            self.end_of_expression(open)?;
            let advice = "write AS and a variable before the `)`, as in (COUNT(?x) AS ?count)";
            return Err(Fault::new(
                open.at..self.end,
                format!("this result has no name: {advice}"),
            ));
        }
        let name = match self.next.kind {
            Kind::Variable => self.advance()?,
            Kind::Word => {
                return Err(self.wrong(format!(
                    "the name of a result is a variable: write ?{}",
                    self.shown()
                )));
            }
            _ => return Err(self.unexpected("a variable for the result")),
        };
        self.close(open, ")")?;
        Ok(Item { name, expression, used: take(&mut self.clause.used) })
    }

    /// A word where a variable or WHERE is expected.
    pub(super) fn no_variable(&self) -> Fault {
        let word = self.shown();
        match words::nearest(&word, ["WHERE", "FROM", "DISTINCT"]) {
            Some(keyword) => {
                self.wrong(format!("`{word}` is not a keyword: did you mean {keyword}?"))
            }
            None => self.wrong(format!("`{word}` is not a variable: write ?{word}")),
        }
    }

    /// Applies grouping, HAVING, VALUES, the expressions of SELECT, ORDER BY and the projection.
    fn projected(
        &mut self,
        pattern: Pattern,
        selection: Selection<'t>,
        modifiers: &mut Modifiers<'t>,
    ) -> Read<Pattern> {
        let aggregates = take(&mut self.clause.aggregates);
        let is_grouped = modifiers.group_by.is_some() || !aggregates.is_empty();
        let mut pattern = pattern;
        if is_grouped {
            let GroupBy { keys, binds, .. } = modifiers.group_by.take().unwrap_or_default();
            pattern = Pattern::Group(Box::new(pattern.followed_by(binds)), keys, aggregates);
        }
        let (variables, items) = match selection {
            Selection::None => (None, Vec::new()),
            Selection::All(star) if is_grouped => {
                return Err(star.wrong(
                    "with GROUP BY or an aggregate, SELECT names its variables: `*` is not \
                     possible",
                ));
            }
            Selection::All(_) => {
                let mut variables = self.variables_in_scope()?;
                variables.extend(self.outer_variables(&pattern, &modifiers.order_by)?);
                (Some(variables), Vec::new())
            }
            Selection::Some(items) => (Some(self.check_selection(&items, is_grouped)?), items),
        };
        // The standard applies HAVING before the names of SELECT have values. Nobody means that, so
        // such a condition waits for them.
        let aliases: HashSet<&str> = items
            .iter()
            .filter(|item| item.expression.is_some())
            .map(|item| &item.name.text[1..])
            .collect();
        let mut early = Vec::new();
        let mut late = Vec::new();
        for condition in take(&mut modifiers.having) {
            let mut has_alias = false;
            condition.variables(&mut |variable| has_alias |= aliases.contains(variable.as_str()));
            if has_alias { late.push(condition) } else { early.push(condition) }
        }
        let values = modifiers.values.take().map(|values| Element::Join(Pattern::Values(values)));
        let bind = |item: Item<'t>| {
            Some(Element::Bind(Variable::new_unchecked(&item.name.text[1..]), item.expression?))
        };
        let elements = values.into_iter().chain(items.into_iter().filter_map(bind)).collect();
        pattern = pattern.filtered(early).followed_by(elements).filtered(late);
        if !modifiers.order_by.is_empty() {
            pattern = Pattern::OrderBy(Box::new(pattern), take(&mut modifiers.order_by));
        }
        Ok(match variables {
            Some(variables) => Pattern::Project(Box::new(pattern), variables),
            None => pattern,
        })
    }

    fn variables_in_scope(&mut self) -> Read<Vec<Variable>> {
        let names: Vec<&str> = self.scope.names().collect();
        self.expand(names.iter().map(|name| size_of::<Variable>() + name.len()).sum())?;
        // Nested groups may have named a variable many times.
        self.scope.clear();
        names.iter().for_each(|name| self.scope.insert(name));
        Ok(names.into_iter().map(Variable::new_unchecked).collect())
    }

    /// The variables before a LATERAL that a sub-select reads, but does not have in scope.
    /// `SELECT *` hides none of them.
    fn outer_variables(&self, pattern: &Pattern, order: &[OrderKey]) -> Read<BTreeSet<Variable>> {
        let mut outer = BTreeSet::new();
        if self.laterals.is_empty() {
            return Ok(outer);
        }
        let mut visited = 0;
        let mut add = |variable: &Variable| {
            visited += self.laterals.len();
            let name = variable.as_str();
            if !self.scope.contains(name) && self.laterals.iter().any(|left| left.contains(name)) {
                outer.insert(variable.clone());
            }
        };
        pattern.variables(&mut add);
        order.iter().for_each(|key| key.expression.variables(&mut add));
        self.options.budget.work(100 * visited)?;
        Ok(outer)
    }

    /// Checks the items of a SELECT against the scope, which then has their names only. Returns
    /// these, each once.
    fn check_selection(&mut self, items: &[Item<'t>], is_grouped: bool) -> Read<Vec<Variable>> {
        let many_values = |token: Token<'t>| {
            let name = short(token.text);
            let advice = format!("add it to GROUP BY, or use an aggregate such as SAMPLE({name})");
            token.wrong(format!("`{name}` has many values in each group: {advice}"))
        };
        let mut selected = HashSet::new();
        for Item { name, expression, used } in items {
            self.options.budget.work(100 * (1 + used.len()))?;
            // An expression may use the names of the results before it.
            let is_known = |token: &Token<'t>| {
                self.scope.contains(&token.text[1..]) || selected.contains(&token.text[1..])
            };
            let is_pre_bound =
                |token: &Token<'t>| self.options.pre_bound.contains(&&token.text[1..]);
            let mut needed =
                used.iter().filter(|variable| !variable.is_guarded).map(|variable| variable.token);
            if is_grouped
                && let Some(unknown) = needed.find(|token| !is_known(token) && !is_pre_bound(token))
            {
                return Err(many_values(unknown));
            }
            match (expression, is_known(name)) {
                (Some(_), true) => {
                    let message = format!(
                        "`{}` has a value already: choose another name after AS",
                        short(name.text)
                    );
                    return Err(name.wrong(message));
                }
                (None, false) if is_grouped && !is_pre_bound(name) => {
                    return Err(many_values(*name));
                }
                _ => selected.insert(&name.text[1..]),
            };
        }
        self.scope.clear();
        items.iter().for_each(|item| self.scope.insert(&item.name.text[1..]));
        Ok(self.scope.names().map(Variable::new_unchecked).collect())
    }
}

fn sliced(pattern: Pattern, modifiers: &Modifiers<'_>) -> Pattern {
    match (modifiers.offset, modifiers.limit) {
        (None, None) => pattern,
        (offset, limit) => Pattern::Slice(Box::new(pattern), offset.unwrap_or(0), limit),
    }
}
