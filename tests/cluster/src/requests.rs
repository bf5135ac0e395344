//! Short forms of the requests that many tests send, and of the checks of their errors.

use crate::{inserting, numbered_update};
use anyhow::{Context, Result, bail, ensure};
use beam_client::{ChangeSet, Client, ClientError, Position, Row, Watch};
use beam_wire::{Code, LogIndex, Term, Version};
use std::ops::Range;

/// Short forms of requests. All reads are of the latest version.
#[allow(async_fn_in_trait, reason = "there is one implementation, whose futures are `Send`")]
pub trait ClientExt {
    /// The rows of a query.
    async fn rows(&self, sparql: &str) -> Result<Vec<Row>, ClientError>;

    /// The number of solutions of a pattern, by `COUNT`.
    async fn count(&self, pattern: &str) -> Result<usize>;

    /// Whether a pattern has a solution.
    async fn holds(&self, pattern: &str) -> Result<bool>;

    /// The version that a query reads now.
    async fn latest(&self) -> Result<Version, ClientError>;

    /// Inserts one fact into the default graph, by a write that reads nothing.
    async fn insert(&self, fact: [Term; 3]) -> Result<Version, ClientError>;

    /// Commits a [`numbered_update`] for each number, and returns the last version.
    async fn write_numbered(&self, numbers: Range<usize>) -> Result<Version>;

    /// The automatic repairs so far, as `beam repairs` words them.
    async fn repair_sentences(&self) -> Result<Vec<String>, ClientError>;
}

impl ClientExt for Client {
    async fn rows(&self, sparql: &str) -> Result<Vec<Row>, ClientError> {
        Ok(self.query_all(sparql, Position::Latest).await?.rows)
    }

    async fn count(&self, pattern: &str) -> Result<usize> {
        let rows = self.rows(&format!("SELECT (COUNT(*) AS ?count) {{ {pattern} }}")).await?;
        match &rows.concat()[..] {
            [Some(Term::Literal { lexical, .. })] => Ok(lexical.parse()?),
            other => bail!("the count of {pattern} is {other:?}"),
        }
    }

    async fn holds(&self, pattern: &str) -> Result<bool> {
        let answer = self.query_all(&format!("ASK {{ {pattern} }}"), Position::Latest).await?;
        answer.boolean().context("ASK has returned no boolean")
    }

    async fn latest(&self) -> Result<Version, ClientError> {
        Ok(self.query_all("ASK {}", Position::Latest).await?.version)
    }

    async fn insert(&self, fact: [Term; 3]) -> Result<Version, ClientError> {
        self.write(inserting(fact)).await
    }

    async fn write_numbered(&self, numbers: Range<usize>) -> Result<Version> {
        let mut last = None;
        for number in numbers {
            let outcome = self.update(&numbered_update(number)).await;
            last = Some(outcome.with_context(|| format!("write {number}"))?.version);
        }
        last.context("nothing was written")
    }

    async fn repair_sentences(&self) -> Result<Vec<String>, ClientError> {
        Ok(self.repairs().await?.records.iter().map(beam_control::repairs::sentence).collect())
    }
}

/// The next changes of a watch, after any number of errors that may pass.
pub async fn next_changes(watch: &mut Watch) -> Result<ChangeSet, ClientError> {
    loop {
        match watch.next().await {
            Err(error) if error.is_retryable() => {}
            outcome => return outcome,
        }
    }
}

/// The version one entry before another.
pub fn before(version: Version) -> Version {
    Version { index: LogIndex(version.index.0 - 1), ..version }
}

/// Checks that something has failed with these words.
pub fn fails_with<T>(outcome: Result<T, impl Into<anyhow::Error>>, words: &str) -> Result<()> {
    let error = outcome.err().with_context(|| format!("no error says: {words}"))?.into();
    ensure!(format!("{error:#}").contains(words), "the error does not say `{words}`: {error:#}");
    Ok(())
}

/// Checks that a request was refused with this code, and returns the message.
pub fn refused_with<T>(outcome: Result<T, ClientError>, code: Code) -> Result<String> {
    let error = outcome.err().with_context(|| format!("a success instead of {code:?}"))?;
    ensure!(error.code() == Some(code), "{error:?} instead of {code:?}");
    Ok(error.to_string())
}

/// Panics unless a request was refused with this code and these words.
#[track_caller]
pub fn assert_refused<T>(outcome: Result<T, ClientError>, code: Code, words: &str) {
    let message = refused_with(outcome, code).expect(words);
    assert!(message.contains(words), "the error does not say `{words}`: {message}");
}
