//! Each block of Rust in the docs, between what it takes for granted and a check of its result.

use beam_client::{Client, ClientError, Position, Statement, Term};

type Result = std::result::Result<(), Box<dyn std::error::Error>>;

#[tokio::main]
pub async fn main() -> Result {
    first_steps().await?;
    let client = Client::open("topology.toml").await?;
    session(&client).await?;
    statement(&client).await?;
    transaction(&client).await?;
    open_transaction(&client).await?;
    watch(&client).await?;
    trace(&client).await
}

/// From applications/sdk.md.
async fn first_steps() -> Result {
    let client = Client::open("topology.toml").await?;
    client.update("INSERT DATA { <urn:alice> <urn:knows> <urn:bob> }").await?;

    let mut rows = Vec::new();
    let mut answer =
        client.query("SELECT ?who { <urn:alice> <urn:knows> ?who }", Position::Latest).await?;
    while let Some(row) = answer.next().await? {
        println!("{row:?}");
        rows.push(row);
    }
    assert_eq!(rows, [[Some(iri("urn:bob"))]]);
    Ok(())
}

/// From applications/consistency.md.
async fn session(client: &Client) -> Result {
    let session = client.session();
    session.update("INSERT DATA { <urn:alice> <urn:knows> <urn:bob> }").await?;
    let friends = session.query_all("SELECT ?who { <urn:alice> <urn:knows> ?who }").await?;

    assert_eq!(friends.rows, [[Some(iri("urn:bob"))]]);
    Ok(())
}

/// From applications/sdk.md.
async fn statement(client: &Client) -> Result {
    let facts = "GRAPH <urn:g1> { <urn:ann> <urn:name> 'Ann' ; <urn:in> <urn:bath> }";
    client.update(&format!("INSERT DATA {{ {facts} }}")).await?;
    let input = "Ann";

    let places = Statement::new("SELECT ?place { ?who <urn:name> ?name ; <urn:in>+ ?place }")
        .bind("name", Term::string(input))
        .union_default_graph(true);
    let answer = client.query_statement(&places, Position::Latest).await?;

    assert_eq!(answer.all().await?.rows, [[Some(iri("urn:bath"))]]);
    Ok(())
}

/// From applications/transactions.md.
async fn transaction(client: &Client) -> Result {
    for is_free in [true, false] {
        let claimed = client
            .transaction(|tx| async move {
                if tx.query("ASK { ?who <urn:name> \"alice\" }").await?.boolean() == Some(true) {
                    return Ok::<_, ClientError>(false);
                }
                tx.insert([user(7), iri("urn:name"), Term::string("alice")], None)?;
                Ok(true)
            })
            .await?;
        assert_eq!(claimed.value, is_free);
    }
    Ok(())
}

/// From applications/transactions.md.
async fn open_transaction(client: &Client) -> Result {
    let transaction = client.begin().await?;
    transaction.update("INSERT DATA { <urn:seat:7> <urn:bookedBy> <urn:alice> }").await?;
    let bookings = transaction.query("SELECT ?who { <urn:seat:7> <urn:bookedBy> ?who }").await?;
    if bookings.rows.len() == 1 {
        transaction.commit().await?;
    } else {
        transaction.rollback().await?;
    }

    let booked = client.query_all("ASK { <urn:seat:7> ?by <urn:alice> }", Position::Latest).await?;
    assert_eq!(booked.boolean(), Some(true));
    Ok(())
}

/// From applications/change-feed.md, whose loop has no end.
async fn watch(client: &Client) -> Result {
    let answer = client.query_all("SELECT ?s { ?s a <urn:Order> }", Position::Latest).await?;
    let mut watch = client.watch(answer.version);
    client.update("INSERT DATA { <urn:order:1> a <urn:Order> }").await?;

    let changed = watch.next().await?;
    for change in &changed.facts {
        println!("{} {:?}", if change.inserted { "+" } else { "-" }, change.fact);
    }
    assert_eq!(changed.facts.len(), 1);
    Ok(())
}

/// From operate/monitoring.md.
async fn trace(client: &Client) -> Result {
    let context = beam_client::TraceContext {
        trace: 0x4bf92f3577b34da6a3ce929d0e0e4736,
        span: 0x00f067aa0ba902b7,
    };
    let result = context.scope(client.query_all("ASK { ?s ?p ?o }", Position::Recent)).await?;

    assert_eq!(result.boolean(), Some(true));
    Ok(())
}

fn iri(text: &str) -> Term {
    Term::Iri(text.to_owned())
}

fn user(number: u32) -> Term {
    iri(&format!("urn:user:{number}"))
}
