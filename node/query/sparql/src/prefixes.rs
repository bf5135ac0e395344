//! Which prefixes a text declares and uses, for programs that add the missing declarations.

use crate::tokens::{Kind, Lexer};
use std::collections::BTreeSet;

/// The prefixes of a text, without their colons.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct PrefixUse<'t> {
    /// With their IRIs as they are written, in the order of the text.
    pub declared: Vec<(&'t str, &'t str)>,
    /// The prefixes that are used before any declaration.
    pub undeclared: BTreeSet<&'t str>,
}

/// Finds the prefixes of a text that need not be valid. It looks at tokens only, up to the first
/// that is malformed.
pub fn prefix_use(text: &str) -> PrefixUse<'_> {
    let mut lexer = Lexer::new(text);
    let mut end = 0;
    let mut tokens = std::iter::from_fn(|| {
        let token = lexer.token(end).ok().filter(|token| token.kind != Kind::End)?;
        end = token.end();
        Some(token)
    });
    let mut found = PrefixUse::default();
    let mut names = BTreeSet::new();
    while let Some(token) = tokens.next() {
        if token.is_word("PREFIX") {
            let Some((name, iri)) = tokens.next().zip(tokens.next()) else { break };
            if let (Some(name), Kind::Iri) = (name.text.strip_suffix(':'), iri.kind) {
                names.insert(name);
                found.declared.push((name, &iri.text[1..iri.text.len() - 1]));
            }
        } else if token.kind == Kind::Name
            && let Some((prefix, _)) = token.text.split_once(':')
            && !names.contains(prefix)
        {
            found.undeclared.insert(prefix);
        }
    }
    found
}
