//! Queries as a whole: their forms and their datasets.

use super::Parser;
use super::select::Selection;
use super::triples::Template;
use crate::algebra::{Dataset, Form, Pattern, Quads, Query};
use crate::dialect::Peer;
use crate::error::{Fault, Read};
use crate::language;
use crate::tokens::Kind;
use crate::words::{self, MODIFIERS, PATTERNS, PROLOGUE, QUERIES, UPDATES};

/// A query without its base.
type Parts = (Form, Option<Dataset>, Pattern);

impl Parser<'_> {
    /// Reads a whole query.
    pub(super) fn query(&mut self) -> Read<Query> {
        self.prologue()?;
        let (form, dataset, mut pattern) = match self.word_of(&QUERIES) {
            Some("SELECT") => {
                let (pattern, dataset) = self.select(true)?;
                (Form::Select, dataset, pattern)
            }
            Some("CONSTRUCT") => self.construct()?,
            Some("DESCRIBE") => self.describe()?,
            Some(_) => self.ask()?,
            None => return Err(self.no_request(&QUERIES)),
        };
        if self.next.kind != Kind::End {
            return Err(self.no_end_of_query());
        }
        language::rewrite(&mut pattern, self.dialect);
        Ok(Query { form, dataset, pattern, base: self.base.take() })
    }

    fn ask(&mut self) -> Read<Parts> {
        self.advance()?;
        let dataset = self.dataset("FROM")?;
        let pattern = self.where_clause("ASK")?;
        Ok((Form::Ask, dataset, self.modified(pattern, Selection::None)?))
    }

    fn construct(&mut self) -> Read<Parts> {
        self.advance()?;
        let template =
            if self.is("{") { Some(self.construct_template(Template::CONSTRUCT)?) } else { None };
        self.scope.clear();
        let dataset = self.dataset("FROM")?;
        let (template, pattern) = match template {
            Some(template) => (template, self.where_clause("CONSTRUCT")?),
            None if self.take_word("WHERE")? => {
                let template = self.construct_template(Template::CONSTRUCT_WHERE)?;
                let pattern = self.pattern_of(&template)?;
                (template, pattern)
            }
            None => return Err(self.unexpected("the template of CONSTRUCT, `{ … }`,")),
        };
        let form = match template.iter().any(|quads| quads.graph.is_some()) {
            true => Form::ConstructQuads(template),
            false => {
                Form::Construct(template.into_iter().flat_map(|quads| quads.triples).collect())
            }
        };
        Ok((form, dataset, self.modified(pattern, Selection::None)?))
    }

    fn construct_template(&mut self, template: Template) -> Read<Vec<Quads>> {
        if self.is_for(Peer::Fuseki) {
            return self.quads(template);
        }
        Ok(vec![Quads { graph: None, triples: self.triples_in_braces(template)? }])
    }

    fn describe(&mut self) -> Read<Parts> {
        self.advance()?;
        let mut resources = Vec::new();
        let selection = if self.is("*") {
            Selection::All(self.advance()?)
        } else {
            let mut items = Vec::new();
            while items.len() + resources.len() == 0
                || self.next.kind == Kind::Variable
                || self.begins_iri()
            {
                match self.next.kind {
                    Kind::Variable => items.push(self.selected_variable()?),
                    Kind::Iri if self.begins_stored_blank() => {
                        items.push(self.selected_variable()?)
                    }
                    _ => resources.push(self.iri("an IRI or variable to describe")?),
                }
            }
            Selection::Some(items)
        };
        let dataset = self.dataset("FROM")?;
        let has_pattern = self.is_word("WHERE") || self.is("{");
        let pattern = if has_pattern { self.where_clause("DESCRIBE")? } else { Pattern::default() };
        Ok((
            Form::Describe(resources, self.dialect.peer),
            dataset,
            self.modified(pattern, selection)?,
        ))
    }

    /// Reads any number of graphs, each after FROM or USING.
    pub(super) fn dataset(&mut self, keyword: &str) -> Read<Option<Dataset>> {
        if !self.is_word(keyword) {
            return Ok(None);
        }
        let mut default = Vec::new();
        let mut named = Vec::new();
        while self.take_word(keyword)? {
            let list = if self.take_word("NAMED")? { &mut named } else { &mut default };
            list.push(self.graph_iri("the IRI of a graph")?);
        }
        Ok(Some(Dataset { default, named: Some(named) }))
    }

    /// Reads `WHERE { … }`, where WHERE may be left out.
    pub(super) fn where_clause(&mut self, query: &str) -> Read<Pattern> {
        let has_where = self.take_word("WHERE")?;
        if self.is("{") {
            return self.group("WHERE");
        }
        Err(match self.next.kind {
            Kind::Word if !has_where && query == "SELECT" => self.no_variable(),
            Kind::End => self.wrong(format!("the pattern of {query} is missing: WHERE {{ … }}")),
            _ => self.wrong("the pattern stands in braces: WHERE { … }"),
        })
    }

    /// The text does not begin with one of these keywords.
    pub(super) fn no_request(&self, expected: &[&'static str]) -> Fault {
        if self.word_of(&UPDATES).is_some() {
            return self.wrong(
                "this is an update, not a query: run it with `beam update`, or `update` of the SDK",
            );
        }
        if self.word_of(&QUERIES).is_some() {
            return self.wrong(
                "this is a query, not an update: run it with `beam query`, or `query` of the SDK",
            );
        }
        let word = self.shown();
        let keywords = expected.join(", ");
        self.wrong(
            match (self.next.kind, words::nearest(&word, expected.iter().copied().chain(PROLOGUE)))
            {
                (Kind::End, _) if self.end == 0 => {
                    format!("the text is empty: it begins with one of {keywords}")
                }
                (Kind::End, _) => {
                    format!("only declarations are here: one of {keywords} is missing after them")
                }
                (Kind::Word, Some(keyword)) => {
                    format!("`{word}` is not a keyword: did you mean {keyword}?")
                }
                _ => {
                    format!("`{word}` begins neither a query nor an update: one of {keywords} does")
                }
            },
        )
    }

    fn no_end_of_query(&self) -> Fault {
        let word = self.shown();
        let misspelled = words::nearest(&word, MODIFIERS).filter(|_| self.next.kind == Kind::Word);
        self.wrong(if self.is_one_of(&["}", ")", "]"]) {
            format!("this `{word}` closes nothing: remove it")
        } else if self.is_one_of(&[";", "."]) {
            format!("a query has no `{word}` at its end: remove it")
        } else if self.word_of(&QUERIES).or(self.word_of(&PROLOGUE)).is_some() {
            "a second query begins here: send one at a time".to_owned()
        } else if let Some(keyword) = self.word_of(&PATTERNS) {
            format!("{keyword} stands within the braces of the pattern")
        } else if let Some(keyword) = misspelled {
            format!("`{word}` is not a keyword: did you mean {keyword}?")
        } else {
            format!("`{word}` stands after the end of the query")
        })
    }
}
