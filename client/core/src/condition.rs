//! Writes that depend on what the caller has read before, and receipts, by which programs that
//! share no state apply a write once.
//!
//! A writer looks for the receipt of its key at the latest version. If there is none, it sends its
//! write with a [`Condition`] that has the receipt. Of all writes with one key, the first is
//! committed and the others have a conflict, after which they look again.

use crate::client::Client;
use crate::copies::Copies;
use crate::error::ClientError;
use crate::report::UpdateReport;
use crate::statement::Statement;
use beam_wire::command::{AccessPath, Builder};
use beam_wire::message::api::Effect;
use beam_wire::message::condition::{Condition, Receipt};
use beam_wire::message::log::Place;
use beam_wire::message::request::{VersionOptions, VersionRequest};
use beam_wire::own::own_statement;
use beam_wire::{Code, Position, Term, TransactionId, Version};

/// The receipts that one transaction deletes: they fit into one log entry.
const DELETED_AT_ONCE: usize = 4096;

impl Client {
    /// The version that a position means now, with the identity of its log. The call does not wait
    /// behind queries. A quorum confirms the latest version, also with `[log] local_reads`.
    ///
    /// # Errors
    /// As [`Client::query`].
    pub async fn version_of(&self, position: Position) -> Result<Place, ClientError> {
        self.ask_for_version(position, VersionOptions::default()).await
    }

    /// As [`Client::version_of`], for a version that is only read at. It is the one that a query
    /// would get, so it may be local.
    ///
    /// # Errors
    /// As [`Client::query`].
    pub async fn version_to_read(&self, position: Position) -> Result<Place, ClientError> {
        self.ask_for_version(
            position,
            VersionOptions { trusts_clocks: true, ..VersionOptions::default() },
        )
        .await
    }

    async fn ask_for_version(
        &self,
        position: Position,
        options: VersionOptions,
    ) -> Result<Place, ClientError> {
        let client = self.for_one_call();
        let (named, bounded) = self.bounded(position);
        let request =
            VersionRequest { position: named, options: VersionOptions { bounded, ..options } };
        let place = client.ask_any(&request).await?;
        self.observe_read(position, place.version);
        Ok(place)
    }

    /// As [`Client::update_statement`], with an id and a condition. It is not retried after a
    /// conflict, and it uses up its id even if it has nothing to change.
    ///
    /// # Errors
    /// As [`Client::update_statement`]; [`beam_wire::Code::Conflict`] if what the condition names,
    /// or what the update reads, was written after [`Condition::since`].
    pub async fn update_if(
        &self,
        id: TransactionId,
        statement: &Statement,
        condition: &Condition,
        counted: bool,
    ) -> Result<(Version, Option<Effect>), ClientError> {
        let report = self.update_if_with_report(id, statement, condition, counted).await?;
        Ok((report.outcome.version, report.effect))
    }

    /// As [`Client::update_if`], with the result of [`Client::update_with_report`].
    ///
    /// # Errors
    /// As [`Client::update_if`].
    pub async fn update_if_with_report(
        &self,
        id: TransactionId,
        statement: &Statement,
        condition: &Condition,
        counted: bool,
    ) -> Result<UpdateReport, ClientError> {
        let mut request = self.as_update(statement, id, None, counted);
        request.options.condition = Some(condition.clone());
        let reads_everything = condition.reads.contains(&AccessPath::Everything.hash());
        match self.for_one_call().send_update(&request, &Copies::default()).await {
            Ok(updated) => {
                self.observe(updated.outcome.version);
                Ok(updated)
            }
            // However another api node has planned its copy, that has the same conflict.
            Err(ClientError::OutcomeUnknown { last: Some(last), .. })
                if reads_everything && last.1.code == Code::Conflict =>
            {
                let (node, error) = *last;
                Err(ClientError::Refused { node, error })
            }
            Err(error) => Err(error),
        }
    }

    /// The text of the receipt with a key, if a version has one.
    ///
    /// # Errors
    /// As [`Client::query_all`].
    pub async fn receipt(&self, key: u128, at: Version) -> Result<Option<String>, ClientError> {
        let (graph, subject) = (in_sparql(&Receipt::graph()), in_sparql(&Receipt::subject(key)));
        let sparql = format!("SELECT ?text {{ GRAPH {graph} {{ {subject} ?shelf ?text }} }}");
        let rows = self.query_all(&own_statement(&sparql), Position::Exact(at)).await?.rows;
        Ok(rows.into_iter().flatten().find_map(|text| match text {
            Some(Term::Literal { lexical, .. }) => Some(lexical),
            _ => None,
        }))
    }

    /// The version that committed a transaction which the version `seen` is known to include. If
    /// the id has expired, that is `seen`. It appends an empty log entry.
    ///
    /// # Errors
    /// [`ClientError::OutcomeUnknown`] if the cluster does not answer within the timeout.
    pub async fn version_of_commit(
        &self,
        id: TransactionId,
        seen: Version,
    ) -> Result<Version, ClientError> {
        match self.for_one_call().first_copy(id, seen).await {
            Err(error) if !error.may_be_known_later() => Ok(seen),
            found => found,
        }
    }

    /// Deletes all receipts on a shelf. The timeout is for each few thousand of them.
    ///
    /// # Errors
    /// As [`Client::write`].
    pub async fn delete_receipts(&self, shelf: u8) -> Result<(), ClientError> {
        let predicate = in_sparql(&Receipt::predicate(shelf));
        self.delete_receipts_where(&format!("?key {predicate} ?text BIND ({predicate} AS ?shelf)"))
            .await
    }

    /// Deletes the receipts that a pattern binds to `?key ?shelf ?text`.
    pub(crate) async fn delete_receipts_where(&self, pattern: &str) -> Result<(), ClientError> {
        let graph = Receipt::graph();
        let pattern = format!("GRAPH {} {{ {pattern} }}", in_sparql(&graph));
        let sparql = format!("SELECT ?key ?shelf ?text {{ {pattern} }} LIMIT {DELETED_AT_ONCE}");
        loop {
            let mut receipts = Builder::new();
            for row in self.query_all(&own_statement(&sparql), Position::Latest).await?.rows {
                if let [Some(key), Some(shelf), Some(text)] = &row[..] {
                    receipts
                        .delete([key.clone(), shelf.clone(), text.clone()], Some(graph.clone()))?;
                }
            }
            if receipts.is_empty() {
                return Ok(());
            }
            self.write(receipts).await?;
        }
    }
}

fn in_sparql(name: &Term) -> String {
    let Term::Iri(iri) = name else { unreachable!("the names of a receipt are IRIs") };
    format!("<{iri}>")
}
