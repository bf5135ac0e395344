//! Several databases in one cluster keep apart, although they have the same IRIs, and although api
//! nodes cache their names.

use anyhow::{Context, Result, ensure};
use beam_client::{
    Analyzer, Client, ClientError, CopyOptions, Inference, OnConflict, Revert, Subset,
};
use beam_tests::layouts::partition_into;
use beam_tests::{
    ClientExt, PATIENCE, SimCluster, assert_refused, before, eventually, simulate, urn,
};
use beam_wire::command::{Builder, Bulk, Command, PartBuilder};
use beam_wire::database::Grant;
use beam_wire::message::database::{ApiChangeDatabase, DatabaseChange, InDatabase};
use beam_wire::message::request::TransactRequest;
use beam_wire::{ClientRole, Code, Position, Term, Version};
use std::cell::Cell;

/// A validation holds about 2,000 facts in each MiB.
const MEMORY_MIB: u32 = 2;

const PREFIXES: &str = "PREFIX : <urn:> PREFIX sh: <http://www.w3.org/ns/shacl#> \
    PREFIX rdfs: <http://www.w3.org/2000/01/rdf-schema#> \
    PREFIX text: <http://jena.apache.org/text#>";
const SHAPES: &str = "INSERT DATA { GRAPH <http://rdf4j.org/schema/rdf4j#SHACLShapeGraph> { :Ages \
                      sh:targetSubjectsOf :age ; sh:property [ sh:path :age ; sh:maxInclusive 150 \
                      ] } }";

/// Runs a story with an admin of all databases at each of two api nodes.
fn run(partitions: u32, story: impl AsyncFnOnce(SimCluster, [Client; 2]) -> Result<()>) {
    simulate(79, async |world| {
        let mut cluster = SimCluster::start_with(world, |topology| {
            partition_into(topology, partitions, &["va"]);
            topology.view.checkpoint = Some(40);
            topology.query.memory_mib = Some(MEMORY_MIB);
        })
        .await?;
        let here = cluster.admin().await?.within(PATIENCE);
        let there = cluster.client_in("or", ClientRole::Admin).await?.within(PATIENCE);
        story(cluster, [here, there]).await
    });
}

async fn update(client: &Client, sparql: &str) -> Result<Version, ClientError> {
    Ok(client.update(&format!("{PREFIXES} {sparql}")).await?.version)
}

/// The sorted values of `?o` in a pattern.
async fn values_at(
    client: &Client,
    pattern: &str,
    position: Position,
) -> Result<String, ClientError> {
    let sparql = format!("{PREFIXES} SELECT (STR(?o) AS ?text) {{ {pattern} }} ORDER BY ?text");
    let rows = client.query_all(&sparql, position).await?.rows;
    let text = |term: &Term| {
        if let Term::Literal { lexical, .. } = term { lexical.clone() } else { String::new() }
    };
    Ok(Vec::from_iter(rows.iter().flatten().flatten().map(text)).join(" "))
}

async fn values(client: &Client, pattern: &str) -> Result<String, ClientError> {
    values_at(client, pattern, Position::Latest).await
}

fn says(text: &str) -> [Term; 3] {
    [urn("a"), urn("says"), Term::string(text)]
}

async fn write_blindly(client: &Client, text: &str) -> Result<Version, ClientError> {
    client.insert(says(text)).await
}

#[test]
fn databases_keep_apart_in_one_partition() {
    run(1, keep_apart);
}

#[test]
fn databases_keep_apart_in_two_partitions() {
    run(2, keep_apart);
}

async fn keep_apart(mut cluster: SimCluster, [admin, far]: [Client; 2]) -> Result<()> {
    let start = admin.create_database("blog").await?;
    let created = admin.create_database("shop").await?;
    assert_eq!(before(created), start, "a creation takes one entry");
    assert_eq!(values_at(&far.database("shop"), "?s ?p ?o", Position::Recent).await?, "");

    let all = ["default", "blog", "shop"].map(|name| admin.database(name));
    let [default, blog, shop] = &all;
    let mut written = Vec::new();
    for client in &all {
        let own = client.database_name();
        let facts = format!(
            ":a a :{own} ; :says 'a text that is too long for an id, from {own}' ; :knows :b . :b \
             :in '{own}'"
        );
        written.push(
            update(client, &format!("INSERT DATA {{ {facts} . GRAPH :g {{ :a :in '{own}' }} }}"))
                .await?,
        );
    }

    for (client, written) in all.iter().zip(&written) {
        let own = client.database_name();
        assert_eq!(values(client, ":a :knows+/:in ?o").await?, own);
        assert_eq!(values(client, "GRAPH ?g { ?s ?p ?o }").await?, own);
        assert!(
            values(client, "?s text:query (:says 'text') ; :says ?o")
                .await?
                .ends_with(&format!("id, from {own}"))
        );
        assert_eq!(client.graph(None, Position::Latest).await?.all().await?.triples.len(), 4);

        let history =
            client.history(None, Position::Latest, &Subset::default(), 10).await?.transactions;
        assert_eq!(
            Vec::from_iter(history.iter().map(|record| (record.version, record.inserted))),
            [(*written, 5)]
        );
        let changes = client.watch(created).next().await?;
        assert_eq!((changes.version, changes.facts.len()), (*written, 5));
    }

    // Settings, ontologies and text indexes.
    shop.set_union_default_graph(true).await?;
    shop.set_prefix("ex", "urn:").await?;
    shop.set_text_index("urn:says", Analyzer::Words).await?;
    update(shop, "INSERT DATA { :blog rdfs:subClassOf :Top . :shop rdfs:subClassOf :Top }").await?;
    for client in [shop, blog] {
        client.set_inference(Inference::Rdfs).await?;
    }
    for (client, expected) in
        [(shop, "shop urn:a"), (blog, ""), (default, ""), (shop, "shop urn:a")]
    {
        assert_eq!(values(client, "{ ?o a :Top } UNION { :a :in ?o }").await?, expected);
        let count = usize::from(client.database_name() == "shop");
        assert_eq!(client.settings(Position::Latest).await?.prefixes.len(), count);
        let indexes = client.text_indexes().await?.nodes;
        ensure!(
            indexes.iter().all(|(_, own)| own.as_ref().map(Vec::len) == Ok(count)),
            "{indexes:?}"
        );
    }

    // Shapes, whose mark does not make a write elsewhere take a second entry.
    let marked = update(shop, SHAPES).await?;
    assert_eq!(before(update(blog, "INSERT DATA { :a :age 200 }").await?), marked);
    let refused = update(&far.database("shop"), "INSERT DATA { :a :age 200 }").await;
    ensure!(matches!(refused, Err(ClientError::Violation(_))), "{refused:?}");

    // A transaction that has read everything, while another database is replaced.
    let attempts = &Cell::new(0);
    let transaction = blog.transaction(|transaction| async move {
        attempts.set(attempts.get() + 1);
        transaction.query("SELECT * { ?s ?p ?o }").await?;
        let mut load = default.bulk().await?;
        load.clear_all();
        load.insert(says("loaded"), None).await?;
        load.flush().await?;
        load.commit().await?;
        transaction.insert(says("later"), None)
    });
    let later = transaction.await?.version;
    assert_eq!(attempts.get(), 1);

    // A revert and an erase reach only their database.
    let revert = Revert {
        after: marked,
        until: later,
        subset: Subset::default(),
        on_conflict: OnConflict::Refuse,
    };
    let reverted = blog.revert(&revert, drop).await?;
    assert_eq!((reverted.inserted, reverted.deleted), (0, 2));
    assert_eq!(values(default, "?s ?p ?o").await?, "loaded");

    cluster.operator().await?.erase_database("blog").await?;
    assert_refused(
        values_at(blog, "?s ?p ?o", Position::Exact(later)).await,
        Code::TooOld,
        "no longer kept",
    );
    assert_eq!(
        blog.history(None, Position::Latest, &Subset::default(), 10).await?.transactions,
        []
    );
    assert!(blog.past().await?.oldest > later);
    assert_eq!(values_at(shop, ":b :in ?o", Position::Exact(later)).await?, "shop");

    // A copy replaces the facts, the settings and the shapes.
    admin.copy_database("shop", "blog", CopyOptions::default().replace(true)).await?;
    assert_eq!(values(blog, "{ ?o a :Top } UNION { :a :in ?o }").await?, "shop urn:a");
    ensure!(matches!(
        update(blog, "INSERT DATA { :a :age 200 }").await,
        Err(ClientError::Violation(_))
    ));
    Ok(())
}

#[test]
fn a_name_means_its_next_database_at_a_node_that_has_missed_the_drop() {
    run(2, async |mut cluster, [admin, far]| {
        let (shop, stale) = (admin.database("shop"), far.database("shop"));
        let writer = {
            cluster.grant = Some(Grant::All);
            cluster.client_in("ie", ClientRole::Writer).await?.database("shop")
        };
        // The second blind write of a node is acknowledged without a verdict.
        let fill = async || {
            admin.create_database("shop").await?;
            write_blindly(&stale, "old").await?;
            write_blindly(&stale, "old").await
        };
        let replace = async || {
            fill().await?;
            admin.drop_database("shop").await?;
            admin.create_database("shop").await
        };

        let gone = "there is no database `shop`";
        for request in 0..5 {
            let (at, id) = stale.database("default").new_id().await?;
            fill().await?;
            let dropped = Position::AtLeast(admin.drop_database("shop").await?);
            let outcome = match request {
                0 => stale
                    .transact(Builder::new().build(at.epoch, id, at.index, vec![]), false)
                    .await
                    .map(drop),
                1 => stale.query_all("ASK {}", dropped).await.map(drop),
                2 => stale.version_of(dropped).await.map(drop),
                3 => stale.update_as(id, "DELETE WHERE { ?s ?p ?o }").await.map(drop),
                _ => stale.history(None, dropped, &Subset::default(), 1).await.map(drop),
            };
            assert_refused(outcome, Code::NoDatabase, gone);
        }

        for request in 0..3 {
            replace().await?;
            let (at, id) = shop.new_id().await?;
            let mut bulk = stale.bulk_as(id, at);
            bulk.insert(says("new"), None).await?;
            match request {
                0 => assert_eq!(values(&stale, "?s ?p ?o").await?, ""),
                1 => bulk.flush().await?,
                _ => {}
            }
            let version = bulk.commit().await?;
            assert_eq!(values(&shop, "?s ?p ?o").await?, "new");
            assert_eq!(
                (stale.committed(id).await?.1, admin.committed(id).await?.1),
                (Some(version), None)
            );
            admin.drop_database("shop").await?;
        }

        // The past of a dropped database, and its feed.
        let filled = fill().await?;
        assert_eq!(values_at(&writer, "?s ?p ?o", Position::Exact(filled)).await?, "old");
        let mut feed = writer.watch(before(before(filled)));
        assert_eq!(feed.next().await?.facts.len(), 1);
        let dropped = admin.drop_database("shop").await?;
        let created = admin.create_database("shop").await?;
        write_blindly(&shop, "new").await?;
        assert_refused(
            feed.next().await,
            Code::NoDatabase,
            &format!("`shop` was dropped at version {dropped}"),
        );
        assert_refused(stale.watch(filled).next().await, Code::NoDatabase, "was dropped");
        assert_eq!(values_at(&stale, "?s ?p ?o", Position::Exact(filled)).await?, "old");

        let too_early =
            format!("did not exist at version {filled}: it was created at version {created}");
        let has_heard = |recent: &Version| *recent >= created;
        let recent =
            async || Ok(writer.database("default").version_of(Position::Recent).await?.version);
        eventually("the writer's node knows the new version").sees(recent, has_heard).await?;
        assert_refused(
            values_at(&writer, "?s ?p ?o", Position::Exact(filled)).await,
            Code::NoDatabase,
            &too_early,
        );
        assert_refused(writer.watch(filled).next().await, Code::NoDatabase, &too_early);
        assert_refused(
            shop.difference(filled, created, &Subset::default()).await.map(drop),
            Code::NoDatabase,
            &too_early,
        );
        Ok(())
    });
}

#[test]
fn a_copy_without_shapes_may_be_larger_than_a_validation() {
    run(1, async |_cluster, [admin, _]| {
        admin.create_database("shop").await?;
        let facts =
            (0..3000 * MEMORY_MIB).map(|n| Ok::<_, ClientError>((says(&n.to_string()), None)));
        admin
            .copy_facts(futures::stream::iter(facts), "shop", CopyOptions::default().replace(true))
            .await?;
        assert_eq!(
            values(&admin.database("shop"), "SELECT (COUNT(*) AS ?o) { ?s ?p ?v }").await?,
            "6000"
        );
        Ok(())
    });
}

#[test]
fn callers_reach_only_what_they_may() {
    run(1, async |mut cluster, [admin, _]| {
        let api = cluster.operator().await?.peer("api-va").await?;
        let deadline = cluster.env().now() + PATIENCE;

        // A request that is sent again gets the same answer, and appends nothing.
        for (name, change) in [("gone", DatabaseChange::Create), ("gone", DatabaseChange::Drop)] {
            let request = ApiChangeDatabase {
                id: admin.new_id().await?.1,
                name: name.parse()?,
                change,
                user: None,
            };
            let version = api.ask(&request, deadline).await?;
            assert_eq!(api.ask(&request, deadline).await?, version);
            assert_eq!(admin.version_of(Position::Latest).await?.version, version);
        }
        for name in ["shop", "blog"] {
            admin.create_database(name).await?;
        }
        assert_refused(
            admin.create_database("shop").await,
            Code::DatabaseExists,
            "`shop` exists already",
        );
        assert_refused(
            admin.create_database("default").await,
            Code::DatabaseExists,
            "`default` exists already",
        );
        assert_refused(admin.drop_database("default").await, Code::Invalid, "cannot be dropped");
        assert_refused(admin.drop_database("gone").await, Code::NoDatabase, "no database `gone`");
        assert_refused(
            write_blindly(&admin.database("typo"), "lost").await,
            Code::NoDatabase,
            "no database `typo`",
        );

        // A commit names a part of another database, which the report of the shapes would quote.
        update(&admin.database("shop"), SHAPES).await?;
        let (at, id) = admin.new_id().await?;
        let send = async |database: &str, command: Command| {
            let request = TransactRequest {
                command: command.encode(),
                wait: false,
                options: Default::default(),
            };
            anyhow::Ok(
                api.ask(
                    &InDatabase::new(database.parse::<beam_wire::DatabaseName>()?, request),
                    deadline,
                )
                .await,
            )
        };
        let mut part = PartBuilder::new();
        part.add_terms(true, &[urn("a"), urn("age"), Term::string("secret")], None)?;
        let part = send("blog", Command::Part(part.build(id))).await??.version.index;
        let transact = Builder::new().build(at.epoch, id, at.index, vec![]);
        let commit = Command::Bulk(Bulk { transact, clears: vec![], parts: vec![vec![part]] });
        let error = send("shop", commit).await?.err().context("the commit is refused")?;
        ensure!(error.message.contains("one of its parts is not in the log"), "{error}");

        let reader = cluster.client_in("va", ClientRole::Reader).await?;
        cluster.grant = Some(Grant::Only(["shop".parse()?].into()));
        let owner = cluster.client_in("va", ClientRole::Admin).await?;
        for (client, own, forbidden) in [(&reader, "default", "shop"), (&owner, "shop", "default")]
        {
            let listed = client.database_list(Position::Latest).await?.databases;
            assert_eq!(Vec::from_iter(listed.iter().map(|database| database.name.as_str())), [own]);
            let outcome = client.database(forbidden).query_all("ASK {}", Position::Recent).await;
            assert_refused(
                outcome,
                Code::NoDatabase,
                &format!("there is no database `{forbidden}`"),
            );
        }
        owner.database("shop").set_union_default_graph(true).await?;
        assert_refused(owner.drop_database("shop").await, Code::Denied, "permission denied");

        let facts = async |client: &Client| {
            anyhow::Ok(
                client
                    .status()
                    .await?
                    .views
                    .iter()
                    .flat_map(|view| &view.status)
                    .map(|view| view.facts)
                    .max(),
            )
        };
        ensure!(facts(&reader).await? > Some(0) && facts(&owner).await? == Some(0));
        ensure!(reader.api_load().await?.1.requests > 0 && owner.api_load().await?.1.requests == 0);
        Ok(())
    });
}
