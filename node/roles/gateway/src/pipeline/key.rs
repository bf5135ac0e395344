//! Idempotency keys, after draft-ietf-httpapi-idempotency-key-header.
//!
//! A write with a key commits a receipt in the same transaction. So every gateway finds it, and no
//! failure or recovery keeps one of them without the other. Each day's receipts lie on one of three
//! shelves, and are deleted on the second day after.
//!
//! A write without a key has only the id of its transaction. If its outcome is unknown, the client
//! gets that id as its key.

use crate::http::body::{Response, json};
use crate::http::problem::Problem;
use crate::pipeline::exchange::Exchange;
use crate::rights::Right;
use beam_client::{Client, Database, Receipt, Subset};
use beam_wire::env::Env;
use beam_wire::{Code, LogIndex, Position, TransactionId, Version};
use serde::{Deserialize, Serialize};
use serde_json::json;
use std::time::Duration;

pub const HEADER: &str = "idempotency-key";
const KEY_BYTES_MAX: usize = 255;

/// What the keys begin with that stand for the id of a transaction.
const ISSUED: &str = "beam-";

const DAY: Duration = Duration::from_secs(86_400);
/// The first sweep comes soon, so that gateways which are restarted often sweep, too.
const FIRST_SWEEP_AFTER: Duration = Duration::from_secs(60);
const SWEEP_EVERY: Duration = Duration::from_secs(3600);

/// The key of a request.
pub struct Key {
    /// The hash of the key and the identity of its caller.
    hash: u128,
    /// The transaction that it stands for, if a gateway has issued it.
    pub id: Option<TransactionId>,
}

/// What a receipt says of a write.
#[derive(Clone, Copy, Serialize, Deserialize)]
pub struct Record {
    pub id: TransactionId,
    /// The hash of what the request asked for.
    pub request: u128,
    /// The facts of an upload.
    pub facts: u64,
    /// Whether it made a new graph.
    pub has_created: bool,
}

/// A write with the same key that is committed.
pub enum Earlier {
    Receipt(Record),
    /// The write had no key of its own.
    Transaction(Version),
}

impl Key {
    /// Returns the key of a request, or none if it has no key.
    pub fn of(exchange: &Exchange<'_>) -> Result<Option<Key>, Problem> {
        let mut values = exchange.head.headers.get_all(HEADER).into_iter();
        match (values.next(), values.next()) {
            (None, _) => Ok(None),
            (Some(only), None) => Key::parse(exchange, only.to_str().unwrap_or_default()).map(Some),
            _ => Err(Problem::invalid(
                "the request has more than one Idempotency-Key: send only one",
            )),
        }
    }

    fn parse(exchange: &Exchange<'_>, text: &str) -> Result<Key, Problem> {
        let text = text.strip_prefix('"').and_then(|rest| rest.strip_suffix('"')).unwrap_or(text);
        if !(1..=KEY_BYTES_MAX).contains(&text.len()) || !text.is_ascii() {
            let detail = format!(
                "an Idempotency-Key has 1 to {KEY_BYTES_MAX} ASCII characters: use a new UUID"
            );
            return Err(Problem::invalid(detail));
        }
        Ok(Key { hash: fingerprint([&exchange.caller.identity(), text]), id: issued_for(text) })
    }

    /// The write with this key that the latest version, `now`, includes.
    pub async fn earlier(&self, client: &Client, now: Version) -> Result<Option<Earlier>, Problem> {
        if let Some(text) = client.receipt(self.hash, now).await? {
            let damaged = |error| {
                Problem::of_code(
                    Code::Internal,
                    format!("the receipt of the key is damaged: {error}"),
                )
            };
            return Ok(Some(Earlier::Receipt(serde_json::from_str(&text).map_err(damaged)?)));
        }
        let Some(id) = self.id else { return Ok(None) };
        Ok(client.committed(id).await?.1.map(Earlier::Transaction))
    }

    /// The version at which the transaction `id` committed the receipt that the version `now` has.
    /// If neither the log nor the history reaches back that far, the result is `now`. Nothing is
    /// appended to the log.
    async fn version_of_receipt(
        &self,
        client: &Client,
        id: TransactionId,
        now: Version,
    ) -> Result<Version, Problem> {
        match client.committed(id).await {
            Ok((_, Some(version))) => return Ok(version),
            Err(error) if error.is_retryable() => return Err(error.into()),
            // The id has expired, or the log no longer has the entry.
            Ok((_, None)) | Err(_) => {}
        }

        // The receipt exists, so its newest change has inserted it.
        let receipt =
            Subset { graph: Some(Receipt::graph()), subject: Some(Receipt::subject(self.hash)) };
        match client.history(None, Position::Exact(now), &receipt, 1).await {
            Ok(history) => Ok(history.transactions.first().map_or(now, |newest| newest.version)),
            Err(error) => match error.code() {
                Some(Code::TooOld | Code::Unsupported) => Ok(now),
                _ => Err(error.into()),
            },
        }
    }

    /// The receipt to commit with a write.
    pub fn receipt(&self, env: &Env, record: &Record) -> Receipt {
        let text = serde_json::to_string(record).expect("a record has only numbers");
        Receipt { key: self.hash, shelf: Receipt::shelf_at(env.unix_time()), text }
    }
}

/// Refuses a key where no receipt can be stored, and a repeat would be applied again.
pub fn refuse(exchange: &Exchange<'_>) -> Result<(), Problem> {
    if exchange.head.headers.contains_key(HEADER) {
        return Err(Problem::invalid(
            "this request takes no Idempotency-Key. Nothing was changed: send it without one",
        ));
    }
    Ok(())
}

/// The key that stands for a transaction. Its 128 random bits are known only to the client that
/// gets it.
pub fn issue(id: TransactionId) -> String {
    format!("{ISSUED}{}-{:032x}", id.born, id.random)
}

fn issued_for(key: &str) -> Option<TransactionId> {
    let (born, random) = key.strip_prefix(ISSUED)?.split_once('-')?;
    let id =
        TransactionId::new(LogIndex(born.parse().ok()?), u128::from_str_radix(random, 16).ok()?);
    (issue(id) == key).then_some(id)
}

/// Answers `/outcome?key=KEY`: whether the write with a key is committed so far. With
/// `source=NAME`: how far the patches of a source are applied.
pub async fn outcome(exchange: &Exchange<'_>) -> Result<Response, Problem> {
    if let Some(source) = exchange.parameters.one("source")? {
        exchange.caller.require(Right::WriteAll)?;
        let (version, position) = exchange.client()?.source_position(source).await?;
        return Ok(json(&json!({ "position": position, "version": version.to_string() })));
    }
    let key = exchange
        .parameters
        .one("key")?
        .ok_or_else(|| Problem::invalid("name a key: /outcome?key=KEY"))?;
    let (key, client) = (Key::parse(exchange, key)?, exchange.client()?);
    let now = exchange.known.confirmed(&client).await?.version;
    let version = match key.earlier(&client, now).await? {
        Some(Earlier::Receipt(record)) => {
            Some(key.version_of_receipt(&client, record.id, now).await?)
        }
        Some(Earlier::Transaction(version)) => Some(version),
        None => None,
    };
    Ok(json(&json!({
        "committed": version.is_some(),
        "version": version.map(|version| version.to_string()),
    })))
}

/// Deletes old receipts for as long as the gateway runs.
pub async fn sweep(client: Client) {
    let env = client.env();
    env.sleep(FIRST_SWEEP_AFTER).await;
    loop {
        match client.databases().await {
            Ok(databases) => {
                for Database { name, .. } in databases {
                    let shelf = oldest_shelf(env.unix_time());
                    if let Err(error) = client.database(name.as_str()).delete_receipts(shelf).await
                    {
                        tracing::debug!(
                            "old idempotency keys of `{name}` are kept for another hour: {error}"
                        );
                    }
                }
            }
            Err(error) => {
                tracing::debug!("old idempotency keys are kept for another hour: {error}")
            }
        }
        env.sleep(SWEEP_EVERY).await;
    }
}

/// Tomorrow's shelf has the receipts of the day before yesterday.
fn oldest_shelf(unix_time: Duration) -> u8 {
    Receipt::shelf_at(unix_time + DAY)
}

/// A hash of several texts, which is the same in every release.
pub fn fingerprint(parts: impl IntoIterator<Item = impl AsRef<[u8]>>) -> u128 {
    let mut hasher = blake3::Hasher::new();
    for part in parts {
        let part = part.as_ref();
        hasher.update(&(part.len() as u64).to_be_bytes()).update(part);
    }
    short(&hasher)
}

/// The first half of a hash.
pub fn short(hasher: &blake3::Hasher) -> u128 {
    u128::from_be_bytes(*hasher.finalize().as_bytes().first_chunk().expect("a hash has 32 bytes"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_receipt_is_kept_for_one_to_two_days() {
        let hour = Duration::from_secs(3600);
        for written in (0..72).map(|hours| hour * hours + hour / 2) {
            let swept_after = (0..)
                .find(|hours| oldest_shelf(written + hour * *hours) == Receipt::shelf_at(written))
                .unwrap();
            assert!((25..=48).contains(&swept_after), "{swept_after} hours after {written:?}");
        }
    }

    #[test]
    fn only_an_issued_key_stands_for_a_transaction() {
        let id = TransactionId::new(LogIndex(42), 7);
        assert_eq!(issued_for(&issue(id)), Some(id));
        assert_eq!(["beam-42-7", "beam-import-1", "42"].map(issued_for), [None; 3]);
    }
}
