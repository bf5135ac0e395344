//! SERVICE. Its group is checked like any other, and kept as text, so that an endpoint gets what
//! the user has written.

use super::Parser;
use crate::algebra::{Name, Pattern, Service};
use crate::error::Read;
use crate::tokens::{Kind, tokens};
use oxrdf::{Term, Variable};
use std::collections::BTreeSet;

impl Parser<'_> {
    /// Reads what follows the keyword.
    pub(super) fn service(&mut self) -> Read<Pattern> {
        let mut service =
            Box::new(Service { is_silent: self.take_word("SILENT")?, ..Service::default() });
        let name = match self.next.kind {
            Kind::Variable => Name::Variable(self.variable()?),
            _ => Name::Iri(self.iri("the IRI or variable of SERVICE")?),
        };
        let start = self.next.at;
        let is_nested = std::mem::replace(&mut self.is_in_service, true);
        let pattern = self.group("SERVICE")?;
        self.is_in_service = is_nested;
        if let Pattern::Slice(_, _, limit) = pattern {
            service.limit = limit;
        }
        if !is_nested {
            service.group = self.text[start..self.end].into();
            service.prologue = self.declarations_for(&service.group);
            self.expand(service.group.len() + service.prologue.len())?;
        }
        Ok(Pattern::Service(name, Box::new(pattern), service))
    }

    fn declarations_for(&self, group: &str) -> String {
        let mut prefixes = BTreeSet::new();
        let mut needs_base = false;
        for token in tokens(group) {
            match token.kind {
                Kind::Name => prefixes.extend(token.text.split(':').next()),
                Kind::Iri => needs_base |= !beam_iri::is_absolute(&token.text[1..]),
                _ => needs_base |= token.is_word("IRI") || token.is_word("URI"),
            }
        }
        let base = self.base.iter().filter(|_| needs_base).map(|base| format!("BASE <{base}>\n"));
        let declared = prefixes
            .into_iter()
            .filter_map(|name| Some(format!("PREFIX {name}: <{}>\n", self.prefixes.get(name)?)));
        base.chain(declared).collect()
    }
}

impl Service {
    /// The clause with terms in the place of some variables. The terms have no blank nodes.
    pub fn with_terms(&self, terms: &[(&Variable, Term)]) -> Service {
        let tokens = Vec::from_iter(tokens(&self.group));
        let mut group = String::new();
        let mut copied = 0;
        for (i, token) in
            tokens.iter().enumerate().filter(|(_, token)| token.kind == Kind::Variable)
        {
            let Some((_, term)) =
                terms.iter().find(|(variable, _)| variable.as_str() == &token.text[1..])
            else {
                continue;
            };
            // BOUND takes only a variable. Its brackets stay.
            let (start, text) = match &tokens[..i] {
                [.., function, _] if function.is_word("BOUND") => (function.at, "(true".to_owned()),
                _ => (token.at, format!(" {term} ")),
            };
            group += &self.group[copied..start];
            group += &text;
            copied = token.end();
        }
        group += &self.group[copied..];
        Service { group, ..self.clone() }
    }
}
