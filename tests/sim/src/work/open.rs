//! Transactions over several calls, whose commit is repeated in any datacenter.

use super::Worker;
use super::data::{Change, Query};
use super::writes::next_number;
use crate::check::Checker;
use crate::check::history::{Outcome, Read, Write};
use beam_client::{ClientError, Position, QueryResult, TransactionKey};
use beam_wire::Code;
use std::time::Duration;

/// What errors and violations call each call of such a transaction.
pub(super) const STEP: &str = "a step of an open transaction";

const COMMITS_MAX: usize = 4;

/// Returns whether the transaction was committed.
pub(super) async fn transact(worker: &Worker<'_>, limit: Duration) -> bool {
    let (number, change, began) =
        (next_number(worker), Change::draw_any(&worker.chance), worker.site.recorder.now());
    let outcome = match steps(worker, limit, &change.sparql(number)).await {
        Ok(key) => commit(worker, number, key).await,
        Err(error) => Outcome::Failed(error.to_string()),
    };
    let is_committed = matches!(outcome, Outcome::Committed(_));
    worker
        .site
        .history
        .borrow_mut()
        .writes
        .insert(number, Write { call: worker.ended(began), change, outcome });
    is_committed
}

/// With a query among the steps, a conflict reaches the client. Without one, the api node plans the
/// update again.
async fn steps(
    worker: &Worker<'_>,
    limit: Duration,
    sparql: &str,
) -> Result<TransactionKey, ClientError> {
    let transaction = worker.call(STEP, limit, worker.client.within(limit).begin()).await.1?;
    if worker.chance.one_in(2) {
        let query = Query::Register(0);
        let (call, result) = worker.call(STEP, limit, transaction.query(&query.sparql())).await;
        let QueryResult { version, rows, .. } = result?;
        let read = Read {
            call,
            query,
            position: Position::Latest,
            max_age: None,
            includes: Vec::new(),
            version,
            rows,
        };
        worker.site.history.borrow_mut().add_read(read);
    }
    worker.call(STEP, limit, transaction.update(sparql)).await.1?;
    Ok(transaction.key().clone())
}

/// Commits with little patience until the outcome is known, and sometimes once more.
async fn commit(worker: &Worker<'_>, number: u64, key: TransactionKey) -> Outcome {
    let Worker { site, chance, .. } = worker;
    let mut outcome = Outcome::Unknown;
    for _ in 0..COMMITS_MAX {
        let limit = chance.ms(20..=8000);
        let transaction = worker.any_client().within(limit).resume_transaction(key.clone());
        let (_, result) = worker.call(STEP, limit, transaction.commit()).await;
        // A recovery may lose a commit.
        let is_final = !site.has_had_disaster.get();
        let next = match result {
            Ok(version) => Outcome::Committed(version),
            Err(error)
                if is_final
                    && matches!(error.code(), Some(Code::NoTransaction | Code::Conflict)) =>
            {
                Outcome::Failed(error.to_string())
            }
            Err(_) => continue,
        };

        let is_contradiction = match (&outcome, &next) {
            (Outcome::Committed(first), Outcome::Committed(again)) => first.index != again.index,
            (Outcome::Unknown, _) | (Outcome::Failed(_), Outcome::Failed(_)) => false,
            _ => true,
        };
        if is_contradiction && is_final {
            site.recorder.violate(
                Checker::ExactlyOnce,
                format!("write {number} was {outcome:?}, and then {next:?}"),
            );
        }
        if matches!(outcome, Outcome::Unknown) {
            outcome = next;
        }
        if chance.one_in(2) {
            break;
        }
    }
    outcome
}
