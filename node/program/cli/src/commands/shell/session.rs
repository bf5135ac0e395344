//! Carries out statements and commands, and keeps what holds for later ones.

use super::commands;
use super::input::What;
use super::prologue::{is_update, keyword};
use crate::client::nodes::Nodes;
use crate::client::{At, Database, Sparql};
use crate::commands::update;
use crate::options::database::DatabaseConnection;
use crate::options::report::Output;
use crate::options::sparql::{Visible, known_prefixes};
use crate::output::hints::{self, Caller};
use crate::output::results::{self, Format, Found};
use anyhow::{Result, ensure};
use beam_client::{Client, Position};
use beam_engine::{Request, SourceText};
use beam_rdf::prefixes::Prefixes;
use beam_wire::settings::check_prefix;
use tokio::time::Instant;

/// What holds from one statement to the next.
pub struct Session {
    pub(super) client: Client,
    pub(super) connection: DatabaseConnection,
    /// The format of results; none chooses by the kind of result.
    pub(super) format: Option<Format>,
    pub(super) visible: Visible,
    pub(super) timing: bool,
    pub(super) declared: Declared,
    /// The prefixes of the database and the common ones; none until they are needed.
    known: Option<Prefixes>,
    /// For `.explain` without a query.
    pub(super) last_query: Option<String>,
}

/// The prefixes that were declared in a session, the newest last.
#[derive(Clone, Default)]
pub struct Declared(Vec<(String, String)>);

/// What follows a statement or command.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Flow {
    /// The next one.
    Next,
    /// Nothing: the shell ends.
    Quit,
    /// The statement or command was stopped by Ctrl-C.
    Cancelled,
}

impl Session {
    pub fn new(
        client: Client,
        connection: DatabaseConnection,
        format: Option<Format>,
        visible: Visible,
    ) -> Session {
        let declared = Declared::default();
        Session {
            client,
            connection,
            format,
            visible,
            timing: false,
            declared,
            known: None,
            last_query: None,
        }
    }

    /// Carries out a statement or command. Dropping the future stops it.
    pub async fn run(&mut self, what: &What) -> Result<Flow> {
        match what {
            What::Command(command) => return commands::run(self, command).await,
            What::Plan { sparql, analyze } => self.plan(sparql, *analyze).await?,
            What::Statement(text) if keyword(text).is_empty() => self.declare(text)?,
            What::Statement(text) if is_update(text) => self.update(text).await?,
            What::Statement(text) => {
                self.last_query = Some(text.clone());
                self.query(text, self.visible).await?;
            }
        }
        Ok(Flow::Next)
    }

    /// Runs a query, and prints its result.
    pub(super) async fn query(&mut self, text: &str, visible: Visible) -> Result<()> {
        let known = self.prefixes_for(text).await?;
        let written = SourceText::new(text, Request::Query, &known);
        self.declared.add_those_of(&written);
        let query = Sparql { written: &written, statement: visible.statement(&written) };

        let began = self.client.env().now();
        let mut answer = self.database().query(&query, &At::latest()).await?;
        let format = self.format.filter(|format| format.fits(answer.shape()));
        let found = results::print(&mut *answer, format, written.prefixes()).await?;
        self.print_time_since(began);
        if found == Found::Nothing {
            hints::explain_nothing(&self.database(), &query, &answer.at(), Caller::Shell).await;
        }
        Ok(())
    }

    fn database(&self) -> Nodes<'_> {
        Nodes::new(&self.client, &self.connection)
    }

    /// Prints the plan of a query.
    pub(super) async fn plan(&mut self, text: &str, analyze: bool) -> Result<()> {
        ensure!(
            !is_update(text),
            "only a query has a plan: write the WHERE of the update as a SELECT"
        );
        self.last_query = Some(text.to_owned());
        let known = self.prefixes_for(text).await?;
        let written = SourceText::new(text, Request::Query, &known);
        self.declared.add_those_of(&written);
        let query = Sparql { written: &written, statement: self.visible.statement(&written) };
        let plan = self.database().plan(&query, &At::latest(), analyze).await?;
        results::print_plan(&plan, analyze, self.format, written.prefixes())
    }

    async fn update(&mut self, text: &str) -> Result<()> {
        let known = self.prefixes_for(text).await?;
        let written = SourceText::new(text, Request::Update, &known);
        self.declared.add_those_of(&written);
        let request = Sparql { written: &written, statement: self.visible.statement(&written) };

        let began = self.client.env().now();
        let updated = self
            .database()
            .update(&request, false, &|updated| update::print(updated, Output::Table))
            .await?;
        update::explain(&self.database(), &request, &updated, Caller::Shell).await;
        self.print_time_since(began);
        Ok(())
    }

    /// Takes a statement that only declares prefixes.
    fn declare(&mut self, text: &str) -> Result<()> {
        let known = Prefixes::common();
        // An update may have no operation.
        let written = SourceText::new(text, Request::Update, &known);
        self.declared.add_those_of(&written);
        written.mistake().map_or(Ok(()), |mistake| Err(mistake.into()))
    }

    /// The prefixes that need no declaration. Those of the session win over those of the database.
    pub(super) async fn prefixes(&mut self) -> Result<Prefixes> {
        let known = match self.known.take() {
            Some(known) => known,
            None => known_prefixes(&self.client, Position::Latest).await?,
        };
        Ok(self.declared.over(self.known.insert(known).clone()))
    }

    /// As [`Session::prefixes`], but asks the database again if the text uses an unknown one.
    async fn prefixes_for(&mut self, text: &str) -> Result<Prefixes> {
        let prefixes = self.prefixes().await?;
        if SourceText::undeclared(text).iter().all(|name| prefixes.contains(name)) {
            return Ok(prefixes);
        }
        self.forget_database_prefixes();
        self.prefixes().await
    }

    /// Lets the next statement read the prefixes of the database again.
    pub fn forget_database_prefixes(&mut self) {
        self.known = None;
    }

    fn print_time_since(&self, began: Instant) {
        if self.timing {
            eprintln!("{:.1} ms", (self.client.env().now() - began).as_secs_f64() * 1000.0);
        }
    }

    pub async fn close(self) {
        self.client.close().await;
    }
}

impl Declared {
    /// Adds a prefix, or gives it another namespace.
    pub fn add(&mut self, name: &str, namespace: &str) {
        self.0.retain(|(known, _)| known != name);
        self.0.push((name.to_owned(), namespace.to_owned()));
    }

    /// Keeps the declarations of a text. One with an invalid IRI would spoil later statements, and
    /// a relative one needs its BASE.
    fn add_those_of(&mut self, written: &SourceText<'_>) {
        for (name, namespace) in written.declared() {
            if check_prefix(name, namespace).is_ok() {
                self.add(name, namespace);
            }
        }
    }

    /// These prefixes, and those of `others` that have other names.
    pub fn over(&self, mut others: Prefixes) -> Prefixes {
        self.0.iter().for_each(|(name, namespace)| others.declare(name, namespace));
        others
    }
}

/// Whether a statement can be parsed, whatever its prefixes mean.
pub fn is_valid(sparql: &str) -> bool {
    let mut known = Prefixes::common();
    SourceText::undeclared(sparql).iter().for_each(|name| known.declare(name, "urn:any:"));
    [Request::Query, Request::Update]
        .into_iter()
        .any(|request| SourceText::new(sparql, request, &known).mistake().is_none())
}
