//! Clears commit beside steady writers into the same graphs, and lose no setting, shape or receipt.

use super::setup::{Clients, OWNER, PATIENCE, Quad, Setup, filler, insert_data, with_receipt};
use anyhow::{Context, Result, ensure};
use beam_client::{Client, ClientError, Statement};
use beam_tests::{amount, ms, seconds};
use beam_wire::Code;
use beam_wire::command::SPARING_FORMAT;
use beam_wire::env::Sizes;
use std::cell::Cell;

const GRAPHS: [Option<&str>; 3] = [None, Some("urn:g"), Some("urn:other")];

/// Each clear, and the graphs that it empties.
const CLEARS: [(Clear, &[Option<&str>]); 5] = [
    (Clear::Update("DROP ALL"), &GRAPHS),
    (Clear::Update("DROP NAMED"), &[Some("urn:g"), Some("urn:other")]),
    (Clear::Update("CLEAR DEFAULT"), &[None]),
    (Clear::Update("CLEAR GRAPH <urn:g>"), &[Some("urn:g")]),
    (Clear::BulkOfAll, &GRAPHS),
];

#[derive(Clone, Copy, Debug)]
enum Clear {
    Update(&'static str),
    BulkOfAll,
}

/// Whether a write has an idempotency key, and with it a condition and a receipt.
#[derive(Clone, Copy, Debug, PartialEq)]
enum Key {
    Without,
    With,
}

impl Key {
    fn receipts(self) -> usize {
        match self {
            Key::Without => 0,
            Key::With => 1,
        }
    }
}

#[test]
fn clears_commit_beside_steady_writers() {
    Setup::default().run(without_and_with_shapes);
}

#[test]
fn clears_commit_beside_steady_writers_in_format_3() {
    Setup { format: SPARING_FORMAT - 1, ..Setup::default() }.run(without_and_with_shapes);
}

#[test]
fn a_clear_counts_what_it_has_deleted_beside_steady_writers() {
    Setup { sizes: Sizes::default(), ..Setup::default() }.run(async |clients| {
        let earlier = filler("urn:earlier", 2_000, Some("urn:g"));
        clients.insert(&earlier).await?;

        let (_, id) = clients.admin.new_id().await?;
        let condition = with_receipt(&clients.admin, id.random).await?;
        let statement = Statement::new("DROP ALL");
        let clearing = async {
            clients.admin.env().sleep(seconds(1)).await;
            clients.admin.update_if(id, &statement, &condition, true).await
        };
        let (cleared, writes) = beside_writers(&clients, Key::With, clearing).await?;

        let effect = cleared?.1.context("the clear has no counts")?;
        let gone = earlier.len() + writes * GRAPHS.len() - clients.data().await?.len();
        ensure!(gone > earlier.len(), "no write has come before the clear");
        ensure!(
            effect.exact && effect.deleted == gone as u64,
            "{gone} facts are gone, but it says {effect:?}"
        );
        Ok(())
    });
}

#[test]
fn repeated_conflicts_of_an_update_end_as_a_conflict() {
    Setup::default().run(async |clients| {
        let count = format!("SELECT (COUNT(*) AS ?n) {{ ?s <{OWNER}> ?o }}");
        let update = format!("INSERT {{ <urn:all> <urn:count> ?n }} WHERE {{ {count} }}");
        let client = clients.admin.within(seconds(3));

        // These writers do not wait for one another, so some write is always on its way.
        let write = async |number: u64| {
            client.env().sleep(ms(10 * number)).await;
            clients.insert(&in_each_graph(&clients)).await
        };
        let updating = async {
            client.env().sleep(ms(300)).await;
            client.update(&update).await
        };
        let (written, updated) =
            futures::join!(futures::future::try_join_all((0..350).map(write)), updating);
        written?;
        let error = updated.err().context("the update has found a gap between the writers")?;
        ensure!(error.code() == Some(Code::Conflict), "{error:?}");
        Ok(())
    });
}

async fn without_and_with_shapes(clients: Clients) -> Result<()> {
    clients.admin.set_prefix("ex", "http://example.org/").await?;
    check_all(&clients, false).await.context("without shapes")?;

    clients.store_shapes().await?;
    check_all(&clients, true).await.context("with shapes")
}

/// The quick tier checks either the pairs of equal keys or the others, and the long tier all.
async fn check_all(clients: &Clients, equal_keys: bool) -> Result<()> {
    for writers in [Key::Without, Key::With] {
        for own in [Key::Without, Key::With] {
            if amount((own == writers) != equal_keys, false) {
                continue;
            }
            for (clear, emptied) in CLEARS {
                let checked = Box::pin(check(clients, clear, emptied, own, writers)).await;
                checked.with_context(|| {
                    format!("{clear:?} {own:?} a key, beside writers {writers:?} keys")
                })?;
            }
        }
    }
    Ok(())
}

async fn check(
    clients: &Clients,
    clear: Clear,
    emptied: &[Option<&str>],
    own: Key,
    writers: Key,
) -> Result<()> {
    let earlier = in_each_graph(clients);
    clients.insert(&earlier).await?;
    let [settings, shapes] = clients.system_facts().await?;

    let (cleared, receipts) =
        beside_writers(clients, writers, send_clear(&clients.admin, clear, own)).await?;
    cleared?;

    let data = clients.data().await?;
    for (graph, quad) in GRAPHS.iter().zip(&earlier) {
        ensure!(
            data.contains(quad) != emptied.contains(graph),
            "the graph {graph:?} has the wrong facts"
        );
    }

    let expected = [settings + receipts + own.receipts(), shapes];
    let found = clients.system_facts().await?;
    ensure!(
        found == expected,
        "the settings and the shapes have {found:?} facts, not {expected:?}"
    );
    Ok(())
}

fn in_each_graph(clients: &Clients) -> [Quad; 3] {
    GRAPHS.map(|graph| Quad::new(&clients.new_iri(), OWNER, "urn:ann", graph))
}

/// Does some work while two writers take turns. Returns its result, and the number of receipts that
/// they committed.
async fn beside_writers<T>(
    clients: &Clients,
    key: Key,
    work: impl Future<Output = T>,
) -> Result<(T, usize)> {
    let env = clients.admin.env();
    let is_over = Cell::new(false);

    let first = write_until(clients, key, &is_over);
    let second = async {
        env.sleep(ms(30)).await;
        write_until(clients, key, &is_over).await
    };
    let working = async {
        env.sleep(ms(50)).await;
        let result = work.await;
        is_over.set(true);
        result
    };

    let (first, second, result) = futures::future::join3(first, second, working).await;
    Ok((result, first? + second?))
}

/// Returns the number of receipts that it has committed.
async fn write_until(clients: &Clients, key: Key, is_over: &Cell<bool>) -> Result<usize> {
    let mut receipts = 0;
    while !is_over.get() {
        let sent =
            Box::pin(send_update(&clients.writer, &insert_data(&in_each_graph(clients)), key))
                .await;
        match (sent, key) {
            (Ok(()), _) => receipts += key.receipts(),
            // Before format 4, a clear by name conflicts once with each key that is under way.
            (Err(error), Key::With)
                if clients.format < SPARING_FORMAT && error.code() == Some(Code::Conflict) => {}
            (Err(error), _) => return Err(error).context("a steady writer"),
        }
    }
    Ok(receipts)
}

async fn send_clear(client: &Client, clear: Clear, key: Key) -> Result<(), ClientError> {
    if let Clear::Update(sparql) = clear {
        return send_update(client, sparql, key).await;
    }

    let mut bulk = client.bulk().await?;
    bulk.clear_all();
    match key {
        Key::Without => bulk.commit().await.map(drop),
        Key::With => {
            let condition = with_receipt(client, client.env().random_u128()).await?;
            bulk.commit_if(&condition, PATIENCE).await.map(drop)
        }
    }
}

async fn send_update(client: &Client, sparql: &str, key: Key) -> Result<(), ClientError> {
    match key {
        Key::Without => client.update(sparql).await.map(drop),
        Key::With => {
            let (_, id) = client.new_id().await?;
            let condition = with_receipt(client, id.random).await?;
            client.update_if(id, &Statement::new(sparql), &condition, false).await.map(drop)
        }
    }
}
