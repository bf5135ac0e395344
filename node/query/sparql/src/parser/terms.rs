//! Variables, literals, blank nodes and triple terms.

use super::Parser;
use super::triples::Template;
use crate::algebra::{Name, TermPattern, TriplePattern};
use crate::dialect::Peer;
use crate::error::{Fault, Read, short};
use crate::tokens::{self, Kind};
use oxrdf::vocab::{rdf, xsd};
use oxrdf::{BaseDirection, BlankNode, Literal, Variable};
use std::collections::HashMap;

/// Where labels of blank nodes were used. A label belongs to one basic graph pattern, or to one
/// INSERT DATA.
#[derive(Default)]
pub struct Labels<'t> {
    /// The current pattern or operation, named by the byte at which it begins.
    pub owner: usize,
    pub in_patterns: HashMap<&'t str, usize>,
    in_data: HashMap<&'t str, usize>,
}

impl<'t> Parser<'t> {
    /// Reads a variable, IRI, literal, blank node or triple term.
    pub(super) fn term(&mut self, role: &str) -> Read<TermPattern> {
        Ok(match self.next.kind {
            Kind::Variable => TermPattern::Variable(self.bound_variable()?),
            Kind::Iri if self.begins_stored_blank() => self.stored_blank()?,
            Kind::Iri | Kind::Name => TermPattern::Iri(self.iri(role)?),
            Kind::Blank => self.labelled_blank()?,
            Kind::Sign if self.is("[") => {
                let blank = self.new_blank()?;
                let open = self.open()?;
                self.close(open, "]")?;
                blank
            }
            Kind::Sign if self.is("<<(") => {
                let open = self.open()?;
                let subject = self.subject(Self::term)?;
                let predicate = self.predicate()?;
                let object = self.term("an object")?;
                self.close(open, ")>>")?;
                TermPattern::Triple(Box::new(TriplePattern { subject, predicate, object }))
            }
            _ => TermPattern::Literal(self.literal(role)?),
        })
    }

    /// Reads a subject by a rule. Data must be RDF, while a pattern with any other subject merely
    /// has no rows.
    pub(super) fn subject(
        &mut self,
        rule: fn(&mut Self, &str) -> Read<TermPattern>,
    ) -> Read<TermPattern> {
        if self.template.is_some_and(|template| !template.variables) {
            self.no_value_as_subject()?;
        }
        rule(self, "a subject")
    }

    pub(super) fn no_value_as_subject(&self) -> Read {
        if self.is("<<(") {
            return Err(self
                .wrong("a triple term cannot be the subject of a triple: use a reifier, << … >>"));
        }
        if self.begins_literal() {
            return Err(self.wrong("a literal cannot be the subject of a triple"));
        }
        Ok(())
    }

    /// Reads a variable, an IRI or `a`.
    pub(super) fn predicate(&mut self) -> Read<Name> {
        match self.next.kind {
            Kind::Variable => Ok(Name::Variable(self.bound_variable()?)),
            _ => Ok(Name::Iri(self.property_iri()?)),
        }
    }

    /// Reads the variable or the IRI of a graph.
    pub(super) fn name(&mut self, role: &str) -> Read<Name> {
        match self.next.kind {
            Kind::Variable => Ok(Name::Variable(self.bound_variable()?)),
            _ => Ok(Name::Iri(self.graph_iri(role)?)),
        }
    }

    /// Reads a variable, which is in scope from here on.
    pub(super) fn bound_variable(&mut self) -> Read<Variable> {
        match self.template {
            Some(Template::VALUES) => {
                return Err(self.wrong("VALUES has no variables in its rows: use BIND"));
            }
            Some(Template { name, variables: false, .. }) => {
                let advice = if name.starts_with("INSERT") {
                    "INSERT { … } WHERE { … }"
                } else {
                    "DELETE WHERE { … }"
                };
                return Err(
                    self.wrong(format!("{name} takes facts without variables: use {advice}"))
                );
            }
            _ => {}
        }
        self.scope.insert(&self.next.text[1..]);
        self.variable()
    }

    /// Reads the next token, which is a variable.
    pub(super) fn variable(&mut self) -> Read<Variable> {
        Ok(Variable::new_unchecked(&self.advance()?.text[1..]))
    }

    /// Whether `<_:label>` comes next, with which Jena names a stored blank node.
    pub(super) fn begins_stored_blank(&self) -> bool {
        let has_label = self.next.text.starts_with("<_:") && self.next.text != "<_:>";
        self.is_for(Peer::Fuseki) && self.next.kind == Kind::Iri && has_label && !self.is_in_service
    }

    /// Reads that as a blank node in data, and elsewhere as a variable that the caller must bind.
    /// See [`stored_label`](crate::algebra::stored_label).
    fn stored_blank(&mut self) -> Read<TermPattern> {
        let variable = self.variable()?;
        Ok(match self.template {
            Some(Template { variables: false, .. }) => {
                TermPattern::Blank(BlankNode::new_unchecked(variable.into_string()))
            }
            _ => TermPattern::Variable(variable),
        })
    }

    fn labelled_blank(&mut self) -> Read<TermPattern> {
        self.allow_blank()?;
        let label = self.next.text;
        let owner = self.labels.owner;
        match self.template {
            None if *self.labels.in_patterns.entry(label).or_insert(owner) != owner => {
                let message = format!(
                    "`{}` stands for another node in each group: use a variable instead",
                    self.shown()
                );
                return Err(self.wrong(message));
            }
            Some(Template::INSERT_DATA)
                if *self.labels.in_data.entry(label).or_insert(owner) != owner =>
            {
                let advice = "insert both in one operation, or change the label";
                return Err(self.wrong(format!(
                    "`{}` is in an earlier INSERT DATA, too: {advice}",
                    self.shown()
                )));
            }
            _ => {}
        }
        self.advance()?;
        Ok(TermPattern::Blank(BlankNode::new_unchecked(&label[2..])))
    }

    /// A blank node for which the next token stands.
    pub(super) fn new_blank(&mut self) -> Read<TermPattern> {
        self.allow_blank()?;
        Ok(TermPattern::Blank(BlankNode::new_unchecked(self.make_name())))
    }

    fn allow_blank(&self) -> Read {
        match self.template {
            Some(Template::VALUES) => Err(self.wrong("VALUES has no blank nodes")),
            Some(Template { name, blanks: false, .. }) => {
                let advice = "use a variable in WHERE";
                Err(self.wrong(format!(
                    "{name} takes no blank nodes, which match nothing there: {advice}"
                )))
            }
            _ => Ok(()),
        }
    }

    pub(super) fn begins_literal(&self) -> bool {
        matches!(self.next.kind, Kind::String | Kind::Number)
            || self.is_word("true")
            || self.is_word("false")
    }

    /// Reads a string, a number or a boolean.
    pub(super) fn literal(&mut self, role: &str) -> Read<Literal> {
        let text = self.next.text;
        let datatype = match self.next.kind {
            Kind::String => return self.string_literal(),
            Kind::Number if text.contains(['e', 'E']) => xsd::DOUBLE,
            Kind::Number if text.contains('.') => xsd::DECIMAL,
            Kind::Number => xsd::INTEGER,
            _ if self.begins_literal() => xsd::BOOLEAN,
            _ => return Err(self.no_term(role)),
        };
        self.options.budget.reserve(datatype.as_str().len())?;
        self.advance()?;
        let lexical =
            if datatype == xsd::BOOLEAN { text.to_ascii_lowercase() } else { text.to_owned() };
        Ok(Literal::new_typed_literal(lexical, datatype))
    }

    /// Reads a string, with its language or datatype.
    fn string_literal(&mut self) -> Read<Literal> {
        let value = self.string()?;
        if self.take("^^")? {
            let token = self.next;
            let datatype = self.iri("a datatype such as xsd:date")?;
            if datatype == rdf::LANG_STRING || datatype == rdf::DIR_LANG_STRING {
                return Err(token.wrong(
                    "a literal of this datatype is written with its language: \"chat\"@fr",
                ));
            }
            return Ok(Literal::new_typed_literal(value, datatype));
        }
        if self.next.kind != Kind::Language {
            return Ok(Literal::new_simple_literal(value));
        }
        let token = self.advance()?;
        let tag = &token.text[1..];
        let (language, direction) =
            tag.split_once("--").map_or((tag, None), |(tag, direction)| (tag, Some(direction)));
        if language.contains('_') {
            let advice = short(&language.replace('_', "-"));
            return Err(
                token.wrong(format!("a language tag has hyphens, not underscores: @{advice}"))
            );
        }
        let literal = match direction {
            None => Literal::new_language_tagged_literal(value, language),
            Some("ltr") => Literal::new_directional_language_tagged_literal(
                value,
                language,
                BaseDirection::Ltr,
            ),
            Some("rtl") => Literal::new_directional_language_tagged_literal(
                value,
                language,
                BaseDirection::Rtl,
            ),
            Some(_) => return Err(token.wrong("the direction of a text is --ltr or --rtl")),
        };
        literal.map_err(|_| {
            token.wrong(format!(
                "`@{}` is not a language tag, such as @en or @de-CH",
                short(language)
            ))
        })
    }

    /// Reads the next token, which is a string, and returns its characters.
    pub(super) fn string(&mut self) -> Read<String> {
        let token = self.advance()?;
        let is_long = token.text.starts_with("\"\"\"") || token.text.starts_with("'''");
        let quotes = if is_long { 3 } else { 1 };
        let mut rest = &token.text[quotes..token.text.len() - quotes];
        let mut value = String::with_capacity(rest.len());
        while let Some(plain) = rest.bytes().position(|byte| byte == b'\\') {
            let (c, length) = tokens::escape(&rest[plain..], token.at)?;
            value.push_str(&rest[..plain]);
            value.push(c);
            rest = &rest[plain + length..];
        }
        Ok(value + rest)
    }

    /// The next token is no term.
    pub(super) fn no_term(&self, role: &str) -> Fault {
        let text = self.shown();
        match self.next.kind {
            Kind::Word => {
                let forms = format!(
                    "a variable is ?{text}, a name has a prefix as in ex:{text}, a string is \
                     \"{text}\""
                );
                self.wrong(format!("`{text}` has no meaning here: {forms}"))
            }
            Kind::Sign if self.is("<") => self.wrong(
                "an IRI begins here, but it has no `>`, or a space or quotation mark before it",
            ),
            Kind::Sign if role == "an object" && self.is_one_of(&[".", ";", ",", "}", "]"]) => self
                .wrong(format!(
                    "this triple is not complete: the object is missing before `{text}`"
                )),
            Kind::Language => self
                .wrong(format!("`{text}` is a language tag, which follows a string: \"…\"{text}")),
            _ => self.unexpected(role),
        }
    }
}
