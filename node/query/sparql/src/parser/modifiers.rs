//! What follows a pattern: GROUP BY, HAVING, ORDER BY, LIMIT, OFFSET and VALUES.

use super::Parser;
use super::aggregates::ClausePart;
use crate::algebra::{Element, Expression, OrderKey, Values};
use crate::error::Read;
use crate::tokens::{Kind, Token};
use crate::words::MODIFIERS;
use oxrdf::Variable;
use std::collections::HashSet;
use std::mem::take;

/// What follows a pattern.
#[derive(Default)]
pub struct Modifiers<'t> {
    pub group_by: Option<GroupBy<'t>>,
    pub having: Vec<Expression>,
    pub order_by: Vec<OrderKey>,
    pub offset: Option<usize>,
    pub limit: Option<usize>,
    pub values: Option<Values>,
}

#[derive(Default)]
pub struct GroupBy<'t> {
    pub keys: Vec<Variable>,
    /// The keys that the text has named.
    pub names: HashSet<&'t str>,
    /// The keys that are computed.
    pub binds: Vec<Element>,
}

impl<'t> Parser<'t> {
    /// Reads GROUP BY, HAVING, ORDER BY, LIMIT, OFFSET and VALUES. Afterwards the scope is what the
    /// expressions of SELECT see.
    pub(super) fn modifiers(&mut self) -> Read<Modifiers<'t>> {
        let mut modifiers = Modifiers::default();
        let mut seen: Vec<&str> = Vec::new();
        self.clause.place = ClausePart::Selection;
        while let Some(keyword) = self.word_of(&MODIFIERS) {
            self.check_order(keyword, &seen)?;
            seen.push(keyword);
            if keyword == "VALUES" {
                break;
            }
            self.advance()?;
            if matches!(keyword, "GROUP" | "ORDER") && !self.take_word("BY")? {
                return Err(self.unexpected(&format!("BY after {keyword}")));
            }
            match keyword {
                "GROUP" => modifiers.group_by = Some(self.group_by()?),
                "HAVING" => modifiers.having = self.having()?,
                "ORDER" => modifiers.order_by = self.order_by()?,
                "LIMIT" => modifiers.limit = Some(self.count(keyword)?),
                _ => modifiers.offset = Some(self.count(keyword)?),
            }
        }
        if modifiers.group_by.is_some() || !self.clause.aggregates.is_empty() {
            self.scope.clear();
            modifiers
                .group_by
                .iter()
                .flat_map(|group| &group.names)
                .for_each(|name| self.scope.insert(name));
        }
        if self.take_word("VALUES")? {
            modifiers.values = Some(self.values()?);
            if let Some(keyword) = self.word_of(&MODIFIERS) {
                self.check_order(keyword, &seen)?;
            }
        }
        Ok(modifiers)
    }

    fn check_order(&self, keyword: &str, seen: &[&str]) -> Read {
        // LIMIT and OFFSET may change places.
        let rank = |keyword: &str| {
            MODIFIERS.iter().position(|known| *known == keyword.replace("OFFSET", "LIMIT"))
        };
        match seen.last() {
            _ if seen.contains(&keyword) => Err(self.wrong(format!("{keyword} is there twice"))),
            Some(last) if rank(last) > rank(keyword) => {
                Err(self.wrong(format!("{keyword} comes before {last}")))
            }
            _ => Ok(()),
        }
    }

    fn group_by(&mut self) -> Read<GroupBy<'t>> {
        self.clause.place = ClausePart::GroupBy;
        let mut group = GroupBy::default();
        while group.keys.is_empty() || self.next.kind == Kind::Variable || self.begins_constraint()
        {
            let (expression, first, name) = self.group_condition()?;
            let is_variable = matches!(expression, Expression::Variable(_));
            // With `(?a AS ?b)`, both variables have one value in each group.
            for token in [first.filter(|_| is_variable), name].into_iter().flatten() {
                if group.names.insert(&token.text[1..]) {
                    group.keys.push(Variable::new_unchecked(&token.text[1..]));
                }
            }
            let bound = match name {
                Some(name) => Variable::new_unchecked(&name.text[1..]),
                None if is_variable => continue,
                None => {
                    let key = Variable::new_unchecked(self.make_name());
                    group.keys.push(key.clone());
                    key
                }
            };
            group.binds.push(Element::Bind(bound, expression));
        }
        if self.is(",") {
            return Err(
                self.wrong("the variables of GROUP BY are separated by spaces: remove the comma")
            );
        }
        self.clause.place = ClausePart::Selection;
        Ok(group)
    }

    /// Reads a condition of GROUP BY. Returns its expression, the last variable in that, and its
    /// name after AS.
    fn group_condition(&mut self) -> Read<(Expression, Option<Token<'t>>, Option<Token<'t>>)> {
        let mut name = None;
        let expression = if self.next.kind == Kind::Variable {
            self.used_variable()?
        } else if self.is("(") {
            let open = self.open()?;
            let expression = self.expression()?;
            if self.take_word("AS")? {
                if self.next.kind != Kind::Variable {
                    return Err(self.unexpected("a variable for the group"));
                }
                name = Some(self.advance()?);
            }
            self.end_of_expression(open)?;
            expression
        } else if self.begins_constraint() {
            self.constraint(
                "GROUP BY takes variables, calls of functions, and expressions in parentheses",
            )?
        } else {
            return Err(self.unexpected("a variable to group by"));
        };
        Ok((expression, take(&mut self.clause.used).pop().map(|variable| variable.token), name))
    }

    fn having(&mut self) -> Read<Vec<Expression>> {
        let start = self.next.at;
        let mut conditions = Vec::new();
        while conditions.is_empty() || self.begins_constraint() {
            conditions.push(self.constraint(
                "the condition of HAVING stands in parentheses: HAVING(COUNT(?x) > 1)",
            )?);
        }
        self.clause.used.clear();
        // The conditions will be searched for the names of SELECT.
        self.options.budget.work(self.next.at - start)?;
        Ok(conditions)
    }

    fn order_by(&mut self) -> Read<Vec<OrderKey>> {
        let mut keys = Vec::new();
        loop {
            let direction = self.word_of(&["ASC", "DESC"]);
            let expression = if let Some(direction) = direction {
                let word = self.advance()?;
                if !self.is("(") {
                    let form = format!("ORDER BY {direction}(?x)");
                    return Err(word.wrong(format!(
                        "{direction} stands before its variable, in parentheses: {form}"
                    )));
                }
                self.parenthesized()?
            } else if self.next.kind == Kind::Variable {
                self.used_variable()?
            } else if self.begins_constraint() {
                self.constraint(
                    "ORDER BY takes variables, calls of functions, and expressions in parentheses",
                )?
            } else if self.is(",") {
                return Err(self.wrong(
                    "the conditions of ORDER BY are separated by spaces: remove the comma",
                ));
            } else if keys.is_empty() {
                return Err(self.unexpected("a variable to order by"));
            } else {
                return Ok(keys);
            };
            keys.push(OrderKey { expression, descends: direction == Some("DESC") });
        }
    }

    /// Reads the number after LIMIT or OFFSET. No result has more rows than the greatest `usize`.
    fn count(&mut self, keyword: &str) -> Read<usize> {
        if self.next.kind != Kind::Number || !self.next.text.bytes().all(|c| c.is_ascii_digit()) {
            return Err(self.unexpected(&format!("a whole number after {keyword}")));
        }
        let count = self.advance()?.text.parse().unwrap_or(usize::MAX);
        if self.is(",") {
            return Err(self.wrong("SPARQL writes LIMIT 10 OFFSET 20, without a comma"));
        }
        Ok(count)
    }
}
