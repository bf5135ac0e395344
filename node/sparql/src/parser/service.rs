//! SERVICE. Its group is checked like any other, and kept as text, so that an endpoint gets what the user has written.

use super::Parser;
use super::prologue::has_scheme;
use crate::algebra::{Name, Pattern, Service};
use crate::error::Read;
use crate::tokens::{Kind, tokens};
use std::collections::BTreeSet;

impl Parser<'_> {
    /// Reads what follows the keyword.
    pub(super) fn service(&mut self) -> Read<Pattern> {
        let mut service = Box::new(Service { is_silent: self.take_word("SILENT")?, ..Service::default() });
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
                Kind::Iri => needs_base |= !has_scheme(&token.text[1..]),
                _ => needs_base |= token.is_word("IRI") || token.is_word("URI"),
            }
        }
        let base = self.base.iter().filter(|_| needs_base).map(|base| format!("BASE <{base}>\n"));
        let declared =
            prefixes.into_iter().filter_map(|name| Some(format!("PREFIX {name}: <{}>\n", self.prefixes.get(name)?)));
        base.chain(declared).collect()
    }
}
