//! Groups in braces, and what begins with a keyword in them.

use super::Parser;
use super::triples::Template;
use crate::algebra::{Element, Expression, Name, Pattern, TriplePattern, Values};
use crate::error::{Fault, Read, short};
use crate::location;
use crate::tokens::{Kind, Token};
use crate::words::{self, MODIFIERS, PATTERNS};
use oxrdf::vocab::rdf;
use oxrdf::{BlankNode, Term, Variable};
use std::collections::HashSet;
use std::mem::take;

impl<'t> Parser<'t> {
    /// Reads `{ … }`. Its variables come into scope. `after` is the keyword before it.
    pub(super) fn group(&mut self, after: &str) -> Read<Pattern> {
        let (pattern, conditions) = self.group_and_filters(after)?;
        Ok(pattern.filtered(conditions))
    }

    /// As [`Parser::group`], for MINUS and EXISTS, whose variables stay inside.
    pub(super) fn hidden_group(&mut self, after: &str) -> Read<Pattern> {
        let outer = self.scope.enter();
        let pattern = self.group(after)?;
        self.scope.clear();
        self.scope.leave(outer);
        Ok(pattern)
    }

    /// Reads a group, and returns its own filters apart from the rest.
    fn group_and_filters(&mut self, after: &str) -> Read<(Pattern, Vec<Expression>)> {
        let open = self.open_brace(after)?;
        self.end_triples();
        let outer_elements = take(&mut self.elements);
        let outer_clause = take(&mut self.clause);
        let outer_scope = self.scope.enter();
        self.labels.owner = self.end;
        let group = if self.is_word("SELECT") {
            (self.select(false)?.0, Vec::new())
        } else {
            self.elements(open)?
        };
        self.close(open, "}")?;
        self.labels.owner = self.end;
        self.scope.leave(outer_scope);
        self.clause = outer_clause;
        self.elements = outer_elements;
        Ok(group)
    }

    /// Reads up to the end of a group. Filters apply to all of it, wherever they stand.
    fn elements(&mut self, open: Token<'t>) -> Read<(Pattern, Vec<Expression>)> {
        let mut conditions = Vec::new();
        while self.next.kind != Kind::End && !self.is("}") {
            if self.take_word("FILTER")? {
                conditions.push(self.filter()?);
            } else if self.is("{") || self.next.kind == Kind::Word && !self.begins_literal() {
                self.end_triples();
                let element = self.element(open)?;
                self.elements.push(element);
            } else if self.is_one_of(&[".", ";", ","]) {
                return Err(
                    self.wrong(format!("this `{}` ends nothing: remove it", self.next.text))
                );
            } else if self.is_one_of(&[")", "]"]) {
                return Err(
                    self.wrong(format!("this `{}` closes nothing: remove it", self.next.text))
                );
            } else {
                self.same_subject()?;
                self.dot()?;
                continue;
            }
            self.take(".")?;
        }
        self.end_triples();
        self.elements.shrink_to_fit();
        conditions.extend(self.elements.iter().flat_map(without_links));
        Ok((Pattern::sequence(take(&mut self.elements)), conditions))
    }

    /// Reads a part of a group that is neither triples nor a filter.
    fn element(&mut self, open: Token<'t>) -> Read<Element> {
        if self.is("{") {
            return self.union().map(Element::Join);
        }
        let Some(keyword) = self.word_of(&PATTERNS) else { return Err(self.no_pattern(open)) };
        let word = self.advance()?;
        Ok(match keyword {
            "OPTIONAL" => {
                let (pattern, conditions) = self.group_and_filters(keyword)?;
                Element::Optional(pattern, conditions)
            }
            "LATERAL" => self.lateral(word)?,
            "MINUS" => Element::Minus(self.hidden_group(keyword)?),
            "GRAPH" => {
                let name = self.name("the IRI or variable of GRAPH")?;
                Element::Join(Pattern::Graph(name, Box::new(self.group(keyword)?)))
            }
            "SERVICE" => Element::Join(self.service()?),
            "BIND" => self.bind()?,
            "VALUES" => Element::Join(Pattern::Values(self.values()?)),
            "UNION" => return Err(word.wrong("UNION stands between two groups: { … } UNION { … }")),
            _ => {
                return Err(
                    word.wrong("a SELECT inside of a pattern has its own braces: { SELECT … }")
                );
            }
        })
    }

    fn lateral(&mut self, keyword: Token<'t>) -> Read<Element> {
        let left: HashSet<&str> = self.scope.names().collect();
        self.options.budget.work(100 * left.len())?;
        self.laterals.push(left);
        let pattern = self.group("LATERAL")?;
        let left = self.laterals.pop().expect("it was pushed above");
        self.options.budget.work(self.end - keyword.at)?;
        match assigned(&pattern, &|variable| left.contains(variable.as_str())) {
            Some(variable) => Err(keyword.wrong(format!(
                "`{}` has a value before LATERAL, so BIND, VALUES and AS cannot give it another: \
                 use a FILTER, or a new name",
                short(&variable.to_string())
            ))),
            None => Ok(Element::Lateral(pattern)),
        }
    }

    fn union(&mut self) -> Read<Pattern> {
        let first = self.group("UNION")?;
        if !self.is_word("UNION") {
            return Ok(first);
        }
        let mut branches = vec![first];
        while self.take_word("UNION")? {
            branches.push(self.group("UNION")?);
        }
        Ok(Pattern::Union(branches))
    }

    /// A word that begins no pattern.
    fn no_pattern(&self, open: Token<'t>) -> Fault {
        let word = self.next.text;
        if words::is_one_of(word, &MODIFIERS) {
            let (line, column) = location::line_column(self.text, open.at);
            let word = word.to_uppercase();
            let opened = format!("the `{{` of line {line}, column {column} is still open");
            return self
                .wrong(format!("{word} stands after the closing `}}` of the pattern: {opened}"));
        }
        if words::is_one_of(word, &["EXISTS", "NOT", "REGEX"]) {
            return self
                .wrong(format!("{} is a condition: write FILTER before it", word.to_uppercase()));
        }
        match words::nearest(word, PATTERNS) {
            Some(keyword) => {
                self.wrong(format!("`{word}` is not a keyword: did you mean {keyword}?"))
            }
            None => self.no_term("a pattern"),
        }
    }

    /// Reads the condition of FILTER.
    fn filter(&mut self) -> Read<Expression> {
        // A filter does not end a basic graph pattern, even if it has EXISTS.
        let owner = self.labels.owner;
        let condition =
            self.constraint("the condition of FILTER stands in parentheses: FILTER(?x > 1)")?;
        self.labels.owner = owner;
        if self.is_one_of(&["&&", "||", "=", "!=", "<", ">", "<=", ">=", "+", "-", "*", "/"]) {
            return Err(self.wrong(
                "the whole condition of FILTER stands in one pair of parentheses: FILTER(… && …)",
            ));
        }
        Ok(condition)
    }

    fn bind(&mut self) -> Read<Element> {
        if !self.is("(") {
            return Err(self.wrong("BIND has parentheses: BIND(?x + 1 AS ?y)"));
        }
        let open = self.open()?;
        if self.begins_quoted_pattern() {
            let pattern = self.quoted_pattern()?;
            return self.end_of_bind(open).map(pattern);
        }
        let expression = self.expression()?;
        Ok(Element::Bind(self.end_of_bind(open)?, expression))
    }

    /// Reads `AS ?x)`.
    fn end_of_bind(&mut self, open: Token<'t>) -> Read<Variable> {
        if !self.take_word("AS")? {
            return Err(self.unexpected("AS, as in BIND(?x + 1 AS ?y),"));
        }
        if self.next.kind != Kind::Variable {
            return Err(self.unexpected("a variable for the result"));
        }
        if self.scope.contains(&self.next.text[1..]) {
            let advice = "choose another name for the result of BIND";
            return Err(self.wrong(format!("`{}` has a value already: {advice}", self.shown())));
        }
        let variable = self.bound_variable()?;
        self.close(open, ")")?;
        Ok(variable)
    }

    /// Reads what follows VALUES.
    pub(super) fn values(&mut self) -> Read<Values> {
        let has_rows = self.is("(");
        let variables = match self.next.kind {
            Kind::Variable => vec![self.bound_variable()?],
            _ if has_rows => self.variables_of_values()?,
            _ => {
                return Err(
                    self.wrong("VALUES has variables and rows: VALUES (?x ?y) { (1 2) (3 4) }")
                );
            }
        };
        let mut values = Values { variables, ..Values::default() };
        let open = self.open_brace("VALUES and its variables")?;
        self.template = Some(Template::VALUES);
        while self.next.kind != Kind::End && !self.is("}") {
            match has_rows {
                true => self.row(&mut values)?,
                false => values.cells.push(self.value()?),
            }
            values.rows += 1;
        }
        self.template = None;
        self.close(open, "}")?;
        Ok(values)
    }

    fn variables_of_values(&mut self) -> Read<Vec<Variable>> {
        let open = self.open()?;
        let mut variables = Vec::new();
        let mut names = HashSet::new();
        while self.next.kind == Kind::Variable {
            if !names.insert(&self.next.text[1..]) {
                return Err(self.wrong(format!(
                    "VALUES has `{}` twice: remove one of the two columns",
                    self.shown()
                )));
            }
            variables.push(self.bound_variable()?);
        }
        self.close(open, ")")?;
        Ok(variables)
    }

    fn row(&mut self, values: &mut Values) -> Read {
        if !self.is("(") {
            return Err(self
                .wrong("with several variables, each row of VALUES stands in parentheses: (1 2)"));
        }
        let open = self.open()?;
        let before = values.cells.len();
        while self.next.kind != Kind::End && !self.is(")") {
            values.cells.push(self.value()?);
        }
        self.close(open, ")")?;
        let count = values.cells.len() - before;
        if count != values.variables.len() {
            let message = format!(
                "this row needs {} values, not {count}: UNDEF leaves one out",
                values.variables.len()
            );
            return Err(Fault::new(open.at..self.end, message));
        }
        Ok(())
    }

    pub(super) fn value(&mut self) -> Read<Option<Term>> {
        match self.next.kind {
            Kind::Word if self.is_word("UNDEF") => self.advance().map(|_| None),
            Kind::Sign if self.is(",") => {
                Err(self.wrong("values are separated by spaces: remove the comma"))
            }
            Kind::Sign if self.is("<<") => self.quoted_value().map(Some),
            Kind::Iri if self.begins_stored_blank() => {
                Ok(Some(BlankNode::new_unchecked(self.variable()?.into_string()).into()))
            }
            Kind::Iri | Kind::Name => Ok(Some(self.iri("a value")?.into())),
            _ if self.begins_literal() => Ok(Some(self.literal("a value")?.into())),
            _ => Ok(Some(
                self.term("a value")?
                    .ground()
                    .expect("the template of VALUES allows only such terms"),
            )),
        }
    }
}

/// A variable of some kind to which BIND, VALUES or AS gives a value in the rows of a pattern.
fn assigned<'p>(
    pattern: &'p Pattern,
    is_wanted: &dyn Fn(&Variable) -> bool,
) -> Option<&'p Variable> {
    match pattern {
        Pattern::Values(values) => values.variables.iter().find(|variable| is_wanted(variable)),
        Pattern::Sequence(elements) => elements.iter().find_map(|element| match element {
            Element::Join(inner) | Element::Optional(inner, _) | Element::Lateral(inner) => {
                assigned(inner, is_wanted)
            }
            Element::Bind(variable, _) => is_wanted(variable).then_some(variable),
            Element::Minus(_) => None,
        }),
        Pattern::Union(branches) => branches.iter().find_map(|branch| assigned(branch, is_wanted)),
        Pattern::Project(inner, kept) | Pattern::Group(inner, kept, _) => {
            let kept: HashSet<&Variable> =
                kept.iter().filter(|variable| is_wanted(variable)).collect();
            assigned(inner, &|variable| kept.contains(variable))
        }
        Pattern::Filter(inner, _)
        | Pattern::Graph(_, inner)
        | Pattern::OrderBy(inner, _)
        | Pattern::Distinct(inner)
        | Pattern::Reduced(inner)
        | Pattern::Slice(inner, ..) => assigned(inner, is_wanted),
        Pattern::Triples(_) | Pattern::Path(_) | Pattern::Service(..) => None,
    }
}

/// In RDF-star, `<< s p o >> ?p ?o` finds the annotations. These conditions keep it from finding
/// the reifier's link, too.
fn without_links(element: &Element) -> impl Iterator<Item = Expression> {
    let triples =
        if let Element::Join(Pattern::Triples(triples)) = element { &triples[..] } else { &[] };
    triples.iter().filter_map(|TriplePattern { subject, predicate, .. }| match predicate {
        Name::Variable(predicate) if subject.is_quoted() => {
            let terms =
                vec![Expression::Variable(predicate.clone()), Expression::Iri(rdf::REIFIES.into())];
            Some(Expression::call("sameTerm", terms).negated())
        }
        _ => None,
    })
}
