//! PREFIX, BASE and VERSION, and the IRIs that they complete.

use super::{Parser, STAR_VERSION};
use crate::dialect::Peer;
use crate::error::{Fault, Read, short};
use crate::tokens::{self, Kind, Token};
use crate::words;
use oxiri::{Iri, IriRef};
use oxrdf::NamedNode;
use std::borrow::Cow;
use std::sync::Arc;

/// A misspelled prefix is compared with so many declared ones at most.
const COMPARED_MAX: usize = 1000;

/// RDF4J's names for the default graph, and Beam's.
const NIL: [&str; 2] =
    ["http://rdf4j.org/schema/rdf4j#nil", "http://www.openrdf.org/schema/sesame#nil"];
const DEFAULT_GRAPH: &str = "urn:x-arq:DefaultGraph";

impl<'t> Parser<'t> {
    /// Reads declarations, as many as there are.
    pub(super) fn prologue(&mut self) -> Read {
        loop {
            // No name can stand here, so this is `PREFIX:` or `PREFIXex:` without its space.
            let is_joined =
                self.next.text.get(..6).is_some_and(|start| start.eq_ignore_ascii_case("PREFIX"));
            if self.next.kind == Kind::Name && is_joined {
                self.split(Kind::Word, 6);
            }
            if self.take_word("BASE")? {
                if self.next.kind != Kind::Iri {
                    return Err(self.unexpected("the IRI of BASE, in angle brackets,"));
                }
                self.base = Some(Arc::new(self.whole_iri()?));
            } else if self.take_word("PREFIX")? {
                self.prefix()?;
            } else if self.take_word("VERSION")? {
                let is_long =
                    ["\"\"\"", "'''"].iter().any(|quotes| self.next.text.starts_with(quotes));
                if self.next.kind != Kind::String || is_long {
                    return Err(self.wrong("the version of SPARQL is a string: VERSION \"1.2\""));
                }
                self.version()?;
            } else if words::is_one_of(self.next.text, &["@prefix", "@base"]) {
                let keyword = self.next.text[1..].to_ascii_uppercase();
                let advice = format!("SPARQL has {keyword}, without `@` before and `.` after it");
                return Err(self.wrong(format!("`{}` is Turtle: {advice}", self.next.text)));
            } else {
                return Ok(());
            }
            if self.is_one_of(&[".", ";"]) {
                let message = format!(
                    "there is no `{}` after a declaration in SPARQL: remove it",
                    self.next.text
                );
                return Err(self.wrong(message));
            }
        }
    }

    fn version(&mut self) -> Read {
        let token = self.advance()?;
        match &token.text[1..token.text.len() - 1] {
            STAR_VERSION => self.is_star = true,
            "1.0" | "1.1" | "1.2" | "1.2-basic" => self.is_star = false,
            // A text that has passed two gateways has the marks of both.
            mark if mark.starts_with("beam:") => {}
            other => {
                return Err(token.wrong(format!(
                    "Beam does not know the version \"{}\" of SPARQL: write \"1.1\", \"1.2\" or \
                     \"{STAR_VERSION}\"",
                    short(other)
                )));
            }
        }
        Ok(())
    }

    fn prefix(&mut self) -> Read {
        let advice = "a prefix is declared with a colon, and an IRI in angle brackets: \
            PREFIX ex: <http://example.org/>";
        let (Kind::Name, Some((name, ""))) = (self.next.kind, self.next.text.split_once(':'))
        else {
            return Err(self.wrong(advice));
        };
        self.advance()?;
        if self.next.kind != Kind::Iri {
            return Err(self.wrong(advice));
        }
        let namespace = self.whole_iri()?.into_inner();
        self.prefixes.insert(name, namespace);
        Ok(())
    }

    pub(super) fn begins_iri(&self) -> bool {
        matches!(self.next.kind, Kind::Iri | Kind::Name)
    }

    /// Reads an IRI, in brackets or with a prefix. `role` says what is expected, in case there is
    /// none.
    pub(super) fn iri(&mut self, role: &str) -> Read<NamedNode> {
        let iri = match self.next.kind {
            Kind::Iri => self.whole_iri()?,
            Kind::Name => self.prefixed_name()?,
            _ => return Err(self.unexpected(role)),
        };
        Ok(NamedNode::new_unchecked(iri.into_inner()))
    }

    /// As [`Parser::iri`], for the name of a graph.
    pub(super) fn graph_iri(&mut self, role: &str) -> Read<NamedNode> {
        let iri = self.iri(role)?;
        let is_nil = self.is_for(Peer::Rdf4j) && NIL.contains(&iri.as_str());
        Ok(if is_nil { NamedNode::new_unchecked(DEFAULT_GRAPH) } else { iri })
    }

    fn whole_iri(&mut self) -> Read<Iri<String>> {
        let token = self.advance()?;
        let written = unescaped_iri(token)?;
        let resolved = match self.base.clone() {
            _ if beam_iri::is_absolute(&written) => Iri::parse(written.into_owned()),
            Some(base) => {
                self.expand(base.len())?;
                IriRef::parse(&*written)
                    .and_then(|_| Iri::parse(beam_iri::resolve(&base, &written)))
            }
            None => {
                let advice = "write it in full, or begin with a base: BASE <http://example.org/>";
                return Err(
                    token.wrong(format!("the IRI <{}> is relative: {advice}", short(&written)))
                );
            }
        };
        resolved.map_err(|error| invalid(token, &error))
    }

    fn prefixed_name(&mut self) -> Read<Iri<String>> {
        let (prefix, local) = self.next.text.split_once(':').unwrap_or_default();
        let Some(length) = self.prefixes.get(prefix).map(String::len) else {
            return Err(self.wrong(self.declaration_of(prefix)));
        };
        self.expand(length)?;
        let token = self.advance()?;
        let mut iri = String::with_capacity(length + local.len());
        iri.push_str(&self.prefixes[prefix]);
        // A backslash stands before punctuation only, and never before another backslash.
        iri.extend(local.split('\\'));
        Iri::parse(iri).map_err(|error| invalid(token, &error))
    }

    /// What to do about a prefix that isn't declared: the nearest one that is, or the declaration
    /// that is missing.
    fn declaration_of(&self, prefix: &str) -> String {
        if let Some(message) = words::extension(&format!("{prefix}:")) {
            return message;
        }
        let suggestions = self.options.suggestions;
        let declaration = |name: &str| suggestions.iter().find(|(known, _)| *known == name);
        let mut declared: Vec<&str> =
            self.prefixes.keys().copied().filter(|name| !name.is_empty()).collect();
        if declared.len() > COMPARED_MAX {
            declared.clear();
        }
        declared.sort_unstable();
        let similar = || {
            words::nearest(prefix, suggestions.iter().map(|(name, _)| *name)).and_then(declaration)
        };
        let shown = short(prefix);
        let advice = match (declaration(prefix), words::nearest(prefix, declared)) {
            (Some((name, iri)), _) => format!("add PREFIX {name}: <{iri}>"),
            (None, Some(declared)) => format!("did you mean `{declared}:`?"),
            (None, None) => match similar() {
                Some((name, iri)) => {
                    format!("did you mean `{name}:`? It needs PREFIX {name}: <{iri}>")
                }
                None => format!(
                    "add its IRI at the beginning, as in PREFIX {shown}: <http://example.org/>"
                ),
            },
        };
        format!("the prefix `{shown}:` is not declared: {advice}")
    }
}

/// The text between the angle brackets, with `\u` and `\U` replaced.
fn unescaped_iri(token: Token<'_>) -> Read<Cow<'_, str>> {
    let written = &token.text[1..token.text.len() - 1];
    if !written.contains('\\') {
        return Ok(written.into());
    }
    let mut iri = String::with_capacity(written.len());
    let mut rest = written;
    while let Some(plain) = rest.find('\\') {
        iri.push_str(&rest[..plain]);
        rest = &rest[plain..];
        let at = token.end() - 1 - rest.len();
        if !rest[1..].starts_with(['u', 'U']) {
            return Err(Fault::new(at..at + 1, "an IRI can't contain a backslash: write %5C"));
        }
        let (c, length) = tokens::escape(rest, at)?;
        iri.push(c);
        rest = &rest[length..];
    }
    Ok((iri + rest).into())
}

fn invalid(token: Token<'_>, error: &oxiri::IriParseError) -> Fault {
    let reason: String = error.to_string().chars().take(200).collect();
    token.wrong(format!(
        "this IRI is not valid: {}",
        reason.replace(crate::location::is_invisible, "\u{FFFD}")
    ))
}
