//! Transactions: transfers money between accounts concurrently. The total stays the same, whatever
//! conflicts.
//!
//! ```text
//! beam dev                    # in another terminal
//! cargo run -p beam-client --example transfer
//! ```
//!
//! Options as in `read_your_write`.

use beam_client::{Client, ClientError, Position, Term, Transaction, TransactionOutcome};
use futures::stream::{self, StreamExt, TryStreamExt};
use std::error::Error;

const ACCOUNTS: usize = 4;
const TRANSFERS: usize = 24;
const CONCURRENT_TRANSFERS: usize = 6;

#[tokio::main]
pub async fn main() -> Result<(), Box<dyn Error>> {
    let client = Client::builder().args(std::env::args())?.open().await?;
    let bank = format!("urn:beam:example:bank:{:032x}", client.env().random_u128());

    client
        .transaction(|tx| {
            let bank = &bank;
            async move {
                for account in 0..ACCOUNTS {
                    tx.insert([iri(&format!("{bank}:{account}")), iri(bank), integer(100)], None)?;
                }
                Ok::<_, ClientError>(())
            }
        })
        .await?;

    let transfers = (0..TRANSFERS)
        .map(|n| transfer(&client, &bank, n % ACCOUNTS, (n + 1) % ACCOUNTS, n as i64));
    let attempts: Vec<u32> =
        stream::iter(transfers).buffer_unordered(CONCURRENT_TRANSFERS).try_collect().await?;
    println!("{TRANSFERS} transfers took {} attempts", attempts.iter().sum::<u32>());

    let total = format!("SELECT (SUM(?balance) AS ?total) {{ ?account <{bank}> ?balance }}");
    let result = client.query_all(&total, Position::Latest).await?;
    println!("total at version {}: {:?}", result.version, result.rows);
    client.close().await;
    if result.rows == [vec![Some(integer(100 * ACCOUNTS as i64))]] {
        Ok(())
    } else {
        Err("the total has changed".into())
    }
}

/// Transfers money with an idempotency key, so that it can be retried safely when the response is
/// lost.
async fn transfer(
    client: &Client,
    bank: &str,
    from: usize,
    to: usize,
    amount: i64,
) -> Result<u32, ClientError> {
    let (_, id) = client.new_id().await?;
    let attempt = |tx: Transaction| async move {
        for (account, change) in [(from, -amount), (to, amount)] {
            let account = iri(&format!("{bank}:{account}"));
            let Term::Iri(text) = &account else { unreachable!("created above") };
            let found =
                tx.query(&format!("SELECT ?balance {{ <{text}> <{bank}> ?balance }}")).await?;
            let Some([Some(Term::Literal { lexical, .. })]) = found.rows.first().map(Vec::as_slice)
            else {
                continue;
            };
            let balance: i64 = lexical.parse().unwrap_or_default();
            tx.delete([account.clone(), iri(bank), integer(balance)], None)?;
            tx.insert([account, iri(bank), integer(balance + change)], None)?;
        }
        Ok::<_, ClientError>(())
    };
    loop {
        match client.transaction_as(id, attempt).await.map(TransactionOutcome::from) {
            Ok(TransactionOutcome::Committed(committed)) => return Ok(committed.attempts),
            Ok(TransactionOutcome::AlreadyCommitted(version)) => {
                println!("an earlier call had committed it, at version {version}");
                return Ok(0);
            }
            // A retry with the same key is safe.
            Err(ClientError::OutcomeUnknown { .. }) => {}
            Err(error) if error.is_retryable() => {}
            Err(error) => return Err(error),
        }
    }
}

fn iri(text: &str) -> Term {
    Term::Iri(text.to_owned())
}

fn integer(number: i64) -> Term {
    let datatype = "http://www.w3.org/2001/XMLSchema#integer".to_owned();
    Term::Literal { lexical: number.to_string(), datatype }
}
