//! Reads the past, and reverts changes of named graphs. Those have no marks, so each write still
//! has its own in the end.

use super::{Worker, data};
use crate::check::past::{Asked, Found};
use beam_client::{Client, ClientError, LogIndex, OnConflict, Position, Revert, Subset, Version};
use beam_wire::Code;

/// One question about the newest versions, or a revert of them.
pub(super) async fn ask(worker: &Worker<'_>) -> bool {
    let Worker { site, chance, .. } = worker;
    let Some(until) = site.history.borrow().newest else { return false };
    let after =
        Version { index: LogIndex(until.index.0.saturating_sub(chance.scaled(1..=60))), ..until };
    worker.depends_on(after);
    let is_revert = chance.one_in(3);
    let graph = (is_revert || chance.one_in(2)).then(|| data::graph(chance));
    let subset = Subset { graph, subject: chance.one_in(3).then(|| data::thing(chance)) };
    let (limit, began) = (worker.any_limit(), site.recorder.now());
    let client = worker.client.within(limit);
    let asking = async {
        match chance.below(3) {
            _ if is_revert => {
                let on_conflict =
                    chance.pick(&[OnConflict::Refuse, OnConflict::Skip, OnConflict::Force]);
                let revert = Revert { after, until, subset: subset.clone(), on_conflict };
                Ok(Found::Reverted(on_conflict, client.revert(&revert, drop).await?))
            }
            0 => difference(&client, after, until, &subset).await,
            1 => {
                let limit = chance.scaled(1..=20) as u32;
                Ok(Found::History(
                    client.history(Some(after), Position::Exact(until), &subset, limit).await?,
                ))
            }
            _ => {
                let time = client.now().before(chance.ms(1..=20_000));
                // The clocks may be wrong by any amount.
                worker.depends_on(Version { index: LogIndex(0), ..until });
                Ok(Found::Version(time, client.version_at(time).await?))
            }
        }
    };
    match worker.in_time("a call about the past", limit, asking).await {
        Ok(found) => {
            site.history.borrow_mut().past.push(Asked {
                call: worker.ended(began),
                after,
                until,
                subset,
                found,
            });
            true
        }
        Err(error) => {
            // Other writers may win each attempt, the command format may have no parts yet, and
            // clocks are wrong.
            if !matches!(error.code(), Some(Code::Conflict | Code::TooLarge | Code::Ahead)) {
                worker.judge("a call about the past", &error);
            }
            false
        }
    }
}

async fn difference(
    client: &Client,
    after: Version,
    until: Version,
    subset: &Subset,
) -> Result<Found, ClientError> {
    let (mut difference, mut changes) =
        (client.difference(after, until, subset).await?, Vec::new());
    while let Some(change) = difference.next().await? {
        changes.push(change);
    }
    Ok(Found::Difference(changes))
}
