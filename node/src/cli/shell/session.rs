//! Carries out statements and commands, and keeps what holds for later ones.

use super::commands;
use super::input::What;
use super::prologue::keyword;
use crate::cli::query::{self, Format};
use crate::cli::{Output, sparql, update};
use anyhow::Result;
use beam_client::{Client, Position};
use beam_engine::{Request, Written};
use beam_rdf::prefixes::Prefixes;

/// What holds from one statement to the next.
pub struct Session {
    client: Client,
    /// None chooses by the kind of result.
    pub(super) format: Option<Format>,
    pub(super) timing: bool,
    /// Common ones, and those that were declared.
    pub(super) prefixes: Prefixes,
}

/// What follows a statement or command.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Flow {
    /// The next one.
    Next,
    /// Nothing: the shell ends.
    Quit,
    /// It was stopped by Ctrl-C.
    Cancelled,
}

impl What {
    /// Whether it may change something.
    pub fn is_update(&self) -> bool {
        matches!(self, What::Statement(sparql) if request_of(sparql) == Request::Update)
    }
}

impl Session {
    pub fn new(client: Client, format: Option<Format>) -> Session {
        Session { client, format, timing: false, prefixes: Prefixes::common() }
    }

    pub fn prefixes(&self) -> &Prefixes {
        &self.prefixes
    }

    /// Carries out a statement or command. Dropping the future stops it.
    pub async fn run(&mut self, what: &What) -> Result<Flow> {
        let text = match what {
            What::Command(command) => return commands::run(self, command),
            What::Statement(text) => text,
        };
        let began = self.client.env().now();
        let request = request_of(text);
        let known = self.prefixes.clone();
        let written = Written::new(text, request, &known);
        self.prefixes = written.prefixes().clone();
        if keyword(text).is_empty() {
            return Ok(Flow::Next);
        }
        match request {
            Request::Query => {
                let asked = self.client.query(&written.complete(), Position::Latest).await;
                let mut answer = asked.map_err(|error| sparql::explain(error, &written))?;
                let format = self.format.filter(|format| format.fits(answer.shape()));
                query::print(&mut answer, format, written.prefixes()).await?;
            }
            Request::Update => {
                let updated = self.client.update_counted(&written.complete()).await;
                update::print(&updated.map_err(|error| sparql::explain(error, &written))?, Output::Table);
            }
        }
        if self.timing {
            eprintln!("{:.1} ms", (self.client.env().now() - began).as_secs_f64() * 1000.0);
        }
        Ok(Flow::Next)
    }

    pub async fn close(self) {
        self.client.close().await;
    }
}

fn request_of(sparql: &str) -> Request {
    if super::prologue::is_update(sparql) { Request::Update } else { Request::Query }
}

/// Whether a statement can be parsed.
pub fn is_valid(sparql: &str, prefixes: &Prefixes) -> bool {
    let requests = [Request::Query, Request::Update];
    requests.into_iter().any(|request| Written::new(sparql, request, prefixes).mistake().is_none())
}
