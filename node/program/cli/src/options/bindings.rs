//! `--bind NAME=TERM`: terms for the variables of a query or an update.

use anyhow::{Result, ensure};
use beam_client::{Statement, Term};
use beam_engine::{Request, SourceText, parse_term};
use beam_rdf::prefixes::Prefixes;
use std::collections::BTreeSet;

/// The bound variables of a command.
#[derive(clap::Args)]
pub struct Bindings {
    /// Put a term in the place of a variable: an <IRI>, a "literal", a number or a _:label, as in
    /// N-Triples. May be repeated
    #[arg(long = "bind", value_name = "NAME=TERM", value_parser = parse)]
    terms: Vec<(String, Term)>,
    /// Ignore a --bind whose variable the text lacks, instead of failing
    #[arg(long)]
    allow_unused_bindings: bool,
}

impl Bindings {
    /// The text of the command. Fails if a variable is bound twice.
    pub fn written<'k>(
        &self,
        text: &str,
        request: Request,
        known: &'k Prefixes,
    ) -> Result<SourceText<'k>> {
        let mut names = BTreeSet::new();
        for (name, _) in &self.terms {
            ensure!(
                names.insert(name.clone()),
                "--bind names ?{name} twice: give it one term, or put both into VALUES"
            );
        }
        Ok(SourceText::new(text, request, known).with_bound(names.into_iter()))
    }

    /// Adds them to a statement.
    pub fn in_statement(&self, statement: Statement) -> Statement {
        let statement = statement.allow_unused_bindings(self.allow_unused_bindings);
        self.terms
            .iter()
            .fold(statement, |statement, (name, term)| statement.bind(name, term.clone()))
    }
}

fn parse(argument: &str) -> Result<(String, Term), String> {
    let (name, term) =
        argument.split_once('=').ok_or("write NAME=TERM, such as 'person=<urn:ann>'")?;
    Ok((name.strip_prefix(['?', '$']).unwrap_or(name).to_owned(), parse_term(term)?))
}
