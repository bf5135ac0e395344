//! A use of each item that the docs name in their text or tables, with the arguments of 0.3.0.

use beam_client::wire::Code;
use beam_client::{
    After, Analyzer, Builder, Client, ClientError, Condition, CopyOptions, Edit, ErrorKind,
    FeedOptions, GraphSet, Isolation, LoadOptions, Position, Revert, Scope, Statement, Subset,
    Term, Version,
};
use futures::stream;
use std::time::Duration;

type Result = std::result::Result<(), Box<dyn std::error::Error>>;

const TEXT: &str = "ASK {}";
const LATEST: Position = Position::Latest;
const SECOND: Duration = Duration::from_secs(1);

async fn connections() -> Result {
    let builder = Client::builder().topology("topology.toml").certs("certs").client("admin");
    let config = builder.state("state").datacenter("va").load()?;
    println!("{}", config.topology.nodes[0].address());

    let client = Client::connect(config.env, config.options).await?;
    client.set_tls(config.tls)?;
    client.watch_certificate("certs", "admin")?;
    let _: Client = client.within(SECOND).with_max_age(SECOND);
    let _: Client = client.on_behalf_of("ann".parse()?).on_behalf_of_admin("ann".parse()?);
    Ok(())
}

async fn queries(client: &Client, version: Version) -> Result {
    let statement = Statement::new(TEXT).base_iri("urn:base").scope(Scope::default()).infer(true);
    let answer = client.query_statement(&statement, Position::Exact(version)).await?;
    let _: bool = answer.notice().is_some();
    let (_result, _notice) = answer.all_with_notice().await?;
    client.graph(None, Position::AtLeast(version)).await?.next().await?;
    client.where_facts_are(&statement, version).await?;

    client.explain(TEXT, LATEST).await?;
    client.analyze(TEXT, LATEST).await?;
    client.explain_statement(&statement, LATEST, true).await?;

    let session = client.session();
    client.resume_session(session.place().ok_or("the session is new")?);
    session.forget();
    Ok(())
}

async fn writes(client: &Client, fact: [Term; 3], condition: &Condition) -> Result {
    let statement = Statement::new(TEXT).delete_from_all_graphs(true).protect_settings();
    client.update_statement(&statement, None, true).await?;
    let _: bool = client.update_with_report(&statement, None, true).await?.notice.is_some();
    let version = client.write(Builder::new()).await?;
    client.archived(version).await?;

    let (version, id) = client.new_id().await?;
    client.update_as(id, TEXT).await?;
    client.transaction_as(id, |_| async { Ok::<_, ClientError>(()) }).await?;
    client.committed(id).await?;
    client.version_of(LATEST).await?;
    client.update_if(id, &statement, condition, true).await?;

    let mut bulk = client.bulk().await?;
    bulk.insert(fact, None).await?;
    bulk.commit().await?;
    client.bulk_as(id, version).commit_if(condition, SECOND).await?;

    let batches = stream::iter([Ok::<_, ClientError>(Builder::new())]);
    client.load_with(batches, LoadOptions::default(), |_| ()).await?;
    Ok(())
}

async fn open_transactions(client: &Client, fact: [Term; 3]) -> Result {
    let transaction = client.begin_at(Isolation::ReadCommitted).await?;
    let edits = vec![Edit::Insert(fact.clone(), None), Edit::Delete(fact, None)];
    transaction.edit(&Scope::default(), stream::iter([Ok::<_, ClientError>(edits)])).await?;
    client.resume_transaction(transaction.key().to_owned()).keep_alive().await?;
    Ok(())
}

async fn feeds(client: &Client, version: Version, graphs: GraphSet) -> Result {
    client.resume_watch(client.watch(version).place()).next().await?;
    let options = FeedOptions::default().graphs(graphs).combine_old_versions();
    client.changes(After::Start, options).await?.next().await?;
    Ok(())
}

async fn settings(client: &Client) -> Result {
    client.settings(LATEST).await?;
    client.set_union_default_graph(true).await?;
    client.set_prefix("ex", "urn:example:").await?;
    client.add_prefixes([("ex", "urn:example:")]).await?;
    client.remove_prefix("ex").await?;

    client.set_text_index("urn:label", Analyzer::Stemmed).await?;
    client.set_spatial_index("urn:shape", true).await?;
    client.indexes().await?;
    client.unusable_geometries("urn:shape").await?;
    Ok(())
}

async fn shapes(client: &Client, shapes: &[[Term; 3]]) -> Result {
    let validation = Statement::validation_skipping_unusable(shapes, None)?;
    let _: Vec<String> = client.validate(&validation, LATEST).await?.skipped();
    Ok(())
}

async fn past(client: &Client, revert: &Revert) -> Result {
    let version = client.version_at(client.now()).await?;
    client.history(None, LATEST, &Subset::default(), 10).await?;
    client.difference(version, version, &Subset::default()).await?.next().await?;
    client.plan_revert(revert).await?;
    client.revert(revert, |_| ()).await?;
    Ok(())
}

async fn databases(client: &Client) -> Result {
    let version = client.create_database("shop").await?;
    client.databases().await?;
    client.database_list(LATEST).await?;
    client.copy_database("shop", "staging", CopyOptions::default()).await?;
    let facts = client.database("shop").facts(version).await?;
    client.copy_facts(facts, "staging", CopyOptions::default().replace(true)).await?;
    client.drop_database("shop").await?;
    Ok(())
}

async fn cluster(client: &Client) -> Result {
    client.status().await?;
    client.api_load().await?;
    client.metrics().await?;
    client.queries().await;
    client.cancel_query(7).await;
    client.quarantined().await?;
    Ok(())
}

fn errors(error: &ClientError) -> [bool; 5] {
    if let ClientError::BornAhead { id, .. } | ClientError::OutcomeUnknown { id, .. } = error {
        println!("{id:?}");
    }
    let is_documented = matches!(
        error,
        ClientError::Conflicts { .. }
            | ClientError::EpochChanged { .. }
            | ClientError::NodeTooOld { .. }
            | ClientError::Refused { .. }
            | ClientError::TooLarge(_)
            | ClientError::Unavailable { .. }
            | ClientError::Violation(_)
    );
    let has_kind = matches!(
        error.kind(),
        ErrorKind::Conflict
            | ErrorKind::DatabaseExists
            | ErrorKind::IdAheadOfLog
            | ErrorKind::NoDatabase
            | ErrorKind::NoTransaction
            | ErrorKind::RequestRejected
    );
    let has_code = matches!(
        error.code(),
        Some(Code::Ahead | Code::Overloaded | Code::Storage | Code::TooOld | Code::WrongEpoch)
    );
    [is_documented, has_kind, has_code, error.is_retryable(), error.is_time_limit()]
}
