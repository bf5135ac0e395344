//! Updates: operations, separated by semicolons.

use super::Parser;
use super::triples::Template;
use crate::algebra::{
    Dataset, Element, Graphs, Modify, Name, Operation, OperationSpan, Pattern, Quads, Transfer,
    TriplePattern, Update,
};
use crate::dialect::Peer;
use crate::error::{Fault, Read};
use crate::language;
use crate::tokens::Kind;
use crate::words::{self, UPDATES};
use oxrdf::NamedNode;
use std::collections::HashMap;

/// The graph that must have facts. A misspelt source, or a repeated MOVE, would empty the target.
fn required_source(operation: &Operation) -> Option<Graphs> {
    match operation {
        Operation::Transfer { from: Some(graph), .. } => Some(Graphs::One(graph.clone())),
        Operation::Transfer { kind: Transfer::Copy | Transfer::Move, to: Some(_), .. } => {
            Some(Graphs::Default)
        }
        _ => None,
    }
}

impl Parser<'_> {
    /// Reads a whole update. One without operations is valid.
    pub(super) fn update(&mut self) -> Read<Update> {
        let mut operations = Vec::new();
        let mut places = Vec::new();
        let mut is_star = false;
        loop {
            let prologue = self.text.len() - self.next.at;
            self.prologue()?;
            let start = self.text.len() - self.next.at;
            if self.next.kind == Kind::End {
                return Ok(Update { operations, places, is_star });
            }
            let Some(keyword) = self.word_of(&UPDATES) else {
                return Err(self.no_request(&UPDATES));
            };
            self.advance()?;
            self.labels.owner = self.end;
            self.labels.in_patterns = HashMap::new();
            self.scope.clear();
            is_star |= self.is_star;
            let silent = self.is_word("SILENT");
            let operation = self.operation(keyword)?;
            if let Some(graphs) = required_source(&operation) {
                operations.push(Operation::Require { graphs, skips: silent.then_some(1) });
            }
            operations.push(operation);
            places.push(OperationSpan { prologue, start, end: self.text.len() - self.end });
            // A transfer and its requirement share one text, whose declarations count once.
            if places.len() < operations.len() {
                places.push(OperationSpan { prologue: start, ..places[places.len() - 1] });
            }
            if !self.take(";")? && self.next.kind != Kind::End {
                return Err(self.no_semicolon());
            }
        }
    }

    fn no_semicolon(&self) -> Fault {
        let text = self.shown();
        self.wrong(match self.word_of(&UPDATES) {
            Some(keyword) => format!("a `;` is missing before {keyword}: it separates operations"),
            None if self.is_one_of(&["}", ")", "]"]) => {
                format!("this `{text}` closes nothing: remove it")
            }
            None => format!(
                "`{text}` stands after the end of the operation: a `;` separates operations"
            ),
        })
    }

    /// Reads what follows the first keyword of an operation.
    fn operation(&mut self, keyword: &str) -> Read<Operation> {
        match keyword {
            "INSERT" if self.take_word("DATA")? => {
                return self.quads(Template::INSERT_DATA).map(Operation::InsertData);
            }
            "DELETE" if self.take_word("DATA")? => {
                return self.quads(Template::DELETE_DATA).map(Operation::DeleteData);
            }
            "DELETE" if self.take_word("WHERE")? => return self.delete_where(),
            "INSERT" | "DELETE" => return self.modify(keyword, None),
            "WITH" => {
                let graph = self.graph_iri("the IRI of a graph")?;
                let Some(keyword) = self.word_of(&["INSERT", "DELETE"]) else {
                    return Err(self.unexpected("INSERT or DELETE after WITH"));
                };
                self.advance()?;
                return self.modify(keyword, Some(graph));
            }
            _ => {}
        }
        let silent = self.take_word("SILENT")?;
        match keyword {
            "LOAD" => {
                let source = self.iri("the IRI of a file")?;
                let into =
                    if self.take_word("INTO")? { Some(self.graph("GRAPH <…>")?) } else { None };
                Ok(Operation::Load { silent, source, into })
            }
            "CREATE" => Ok(Operation::Create {
                silent: silent || self.is_for(Peer::Fuseki),
                graph: self.graph("GRAPH <…>")?,
            }),
            "CLEAR" | "DROP" => self.graphs().map(Operation::Clear),
            "ADD" => self.transfer(keyword, Transfer::Add),
            "COPY" => self.transfer(keyword, Transfer::Copy),
            _ => self.transfer(keyword, Transfer::Move),
        }
    }

    /// Reads `GRAPH <…>`. `expected` is what else may stand there.
    fn graph(&mut self, expected: &str) -> Read<NamedNode> {
        if !self.take_word("GRAPH")? {
            return Err(self.unexpected(expected));
        }
        self.graph_iri("the IRI of a graph")
    }

    fn graphs(&mut self) -> Read<Graphs> {
        Ok(if self.take_word("DEFAULT")? {
            Graphs::Default
        } else if self.take_word("NAMED")? {
            Graphs::Named
        } else if self.take_word("ALL")? {
            Graphs::All
        } else {
            Graphs::One(self.graph("GRAPH <…>, DEFAULT, NAMED or ALL")?)
        })
    }

    fn transfer(&mut self, keyword: &str, kind: Transfer) -> Read<Operation> {
        let from = self.graph_or_default()?;
        if !self.take_word("TO")? {
            return Err(self.unexpected(&format!("TO, as in {keyword} <urn:a> TO <urn:b>,")));
        }
        Ok(Operation::Transfer { kind, from, to: self.graph_or_default()? })
    }

    fn graph_or_default(&mut self) -> Read<Option<NamedNode>> {
        if self.take_word("DEFAULT")? {
            return Ok(None);
        }
        self.take_word("GRAPH")?;
        self.graph_iri("the IRI of a graph, or DEFAULT").map(Some)
    }

    /// The pattern that a template stands for after DELETE WHERE or CONSTRUCT WHERE.
    pub(super) fn pattern_of(&mut self, template: &[Quads]) -> Read<Pattern> {
        let mut elements = Vec::new();
        for Quads { graph, triples } in template.iter().filter(|quads| !quads.triples.is_empty()) {
            self.expand(triples.iter().map(TriplePattern::bytes).sum())?;
            let triples = Pattern::Triples(triples.clone());
            elements.push(Element::Join(match graph {
                Some(graph) => Pattern::Graph(graph.clone(), Box::new(triples)),
                None => triples,
            }));
        }
        Ok(Pattern::sequence(elements))
    }

    fn delete_where(&mut self) -> Read<Operation> {
        let mut delete = self.quads(Template::DELETE_WHERE)?;
        let pattern = self.pattern_of(&delete)?;
        // The other annotations of a quoted triple still need its link.
        delete
            .iter_mut()
            .for_each(|quads| quads.triples.retain(|triple| triple.quoted().is_none()));
        Ok(Operation::Modify(Box::new(Modify {
            delete,
            insert: Vec::new(),
            using: None,
            pattern,
            base: None,
        })))
    }

    /// Reads the templates and the pattern after INSERT or DELETE.
    fn modify(&mut self, keyword: &str, with: Option<NamedNode>) -> Read<Operation> {
        if !self.is("{") {
            return Err(self.no_template(keyword, with.is_some()));
        }
        let mut delete =
            if keyword == "DELETE" { self.quads(Template::DELETE)? } else { Vec::new() };
        let inserts = keyword == "INSERT" || self.take_word("INSERT")?;
        if inserts && self.is_word("DATA") {
            return Err(self.wrong(
                "after DELETE { … }, INSERT has a template without DATA, and WHERE follows",
            ));
        }
        let mut insert = if inserts { self.quads(Template::INSERT)? } else { Vec::new() };
        let mut using = self.dataset("USING")?;
        if !self.take_word("WHERE")? {
            let advice = format!("facts without a condition need {keyword} DATA {{ … }}");
            return Err(
                self.wrong(format!("WHERE {{ … }} is missing after {keyword} {{ … }}: {advice}"))
            );
        }
        let mut pattern = self.group("WHERE")?;
        language::rewrite(&mut pattern, self.dialect);
        if let Some(with) = with {
            for quads in delete.iter_mut().chain(&mut insert).filter(|quads| quads.graph.is_none())
            {
                self.expand(with.as_str().len())?;
                quads.graph = Some(Name::Iri(with.clone()));
            }
            using.get_or_insert(Dataset { default: vec![with], named: None });
        }
        Ok(Operation::Modify(Box::new(Modify {
            delete,
            insert,
            using,
            pattern,
            base: self.base.clone(),
        })))
    }

    fn no_template(&self, keyword: &str, has_with: bool) -> Fault {
        let known = ["DATA", "WHERE"].into_iter().take(if keyword == "INSERT" { 1 } else { 2 });
        self.wrong(match words::nearest(self.next.text, known) {
            _ if has_with => {
                format!(
                    "after WITH, {keyword} has a template and a pattern: {keyword} {{ … }} WHERE \
                     {{ … }}"
                )
            }
            Some(known) => format!("`{}` is not a keyword: did you mean {known}?", self.shown()),
            None => format!("{keyword} needs facts in braces: {keyword} DATA {{ … }}"),
        })
    }
}
