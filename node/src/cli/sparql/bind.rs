//! `--bind NAME=TERM`: terms for the variables of a query or an update.

use super::Visible;
use crate::cli::remote::{self, Gateway};
use anyhow::{Result, ensure};
use beam_client::{Statement, Term};
use beam_engine::{Request, Written, parse_term};
use beam_rdf::prefixes::Prefixes;
use serde_json::Value;
use std::collections::BTreeSet;
use url::Url;

/// The bound variables of a command.
#[derive(clap::Args)]
pub struct Bindings {
    /// Put a term in the place of a variable: an <IRI>, a "literal", a number or a _:label, as in N-Triples. May be repeated
    #[arg(long = "bind", value_name = "NAME=TERM", value_parser = parse)]
    terms: Vec<(String, Term)>,
}

impl Bindings {
    /// The text of the command. Fails if a variable is bound twice.
    pub fn written<'k>(&self, text: &str, request: Request, known: &'k Prefixes) -> Result<Written<'k>> {
        let mut names = BTreeSet::new();
        for (name, _) in &self.terms {
            ensure!(
                names.insert(name.clone()),
                "--bind names ?{name} twice: give it one term, or put both into VALUES"
            );
        }
        let written = Written::new(text, request, known).with_bound(names.into_iter());
        super::hint::about_tags(&written);
        Ok(written)
    }

    /// Adds them to a statement for an api node.
    pub fn in_statement(&self, statement: Statement) -> Statement {
        self.terms.iter().fold(statement, |statement, (name, term)| statement.bind(name, term.clone()))
    }

    /// Adds them to the URL of a gateway.
    pub fn in_url(&self, mut url: Url) -> Result<Url> {
        for (name, term) in &self.terms {
            url.query_pairs_mut().append_pair(&format!("${name}"), &beam_rdf::write::text(term)?);
        }
        Ok(url)
    }

    /// Fails if there are some, and the gateway would ignore them.
    pub async fn check(&self, gateway: &Gateway) -> Result<()> {
        if self.terms.is_empty() { Ok(()) } else { require_current(gateway, "--bind").await }
    }
}

/// Fails for a gateway of version 0.1.0, which ignores the parameters that it does not know. `flag` needs a later one.
pub async fn require_current(gateway: &Gateway, flag: &str) -> Result<()> {
    let url = gateway.url_to_read("sparql", Visible::default(), &[("at", "recent"), ("$probe", "true")]);
    let response = gateway.read(gateway.query(url, "ASK { FILTER(?probe) }".into())).await?;
    let result: Value = remote::json(gateway, response).await?;
    ensure!(result["boolean"] == true, "the gateway is too old for {flag}. Nothing was run: upgrade the gateway");
    Ok(())
}

fn parse(argument: &str) -> Result<(String, Term), String> {
    let (name, term) = argument.split_once('=').ok_or("write NAME=TERM, such as 'person=<urn:ann>'")?;
    Ok((name.strip_prefix(['?', '$']).unwrap_or(name).to_owned(), parse_term(term)?))
}
