//! Transactions over several calls. The simulator checks them under faults, and the tests of RDF4J
//! through gateways.

use anyhow::{Context, Result, ensure};
use beam_client::{
    Builder, Client, ClientError, Edit, GraphSet, Graphs, OpenTransaction, Position, Row, Scope,
    Statement,
};
use beam_disk::sim::Loss;
use beam_tests::layouts::partition_into;
use beam_tests::{ClientExt, PATIENCE, SimCluster, ms, name, refused_with, seconds, simulate, urn};
use beam_wire::env::Env;
use beam_wire::{ClientRole, Code, Term};
use futures::stream;

const EVERYTHING: &str = "SELECT ?s ?p ?o ?g { { ?s ?p ?o } UNION { GRAPH ?g { ?s ?p ?o } } }";

/// Runs a story with an admin at each of two api nodes.
fn run(partitions: u32, story: impl AsyncFnOnce(SimCluster, [Client; 2]) -> Result<()>) {
    simulate(80, async |world| {
        let mut cluster = SimCluster::start_with(world, |topology| {
            partition_into(topology, partitions, &["va"]);
            topology.view.checkpoint = Some(40);
        })
        .await?;
        let [va, or, ie] = ["va", "or", "ie"].map(name);
        let here = cluster.client(&va, &[va.clone(), or.clone(), ie], ClientRole::Admin).await?;
        let there = cluster.client(&or, &[or.clone(), va], ClientRole::Admin).await?;
        here.holds("?s ?p ?o").await?;
        story(cluster, [here, there].map(|client| client.within(PATIENCE))).await
    });
}

async fn edit(
    transaction: &OpenTransaction,
    scope: &Scope,
    edits: Vec<Edit>,
) -> Result<(), ClientError> {
    transaction.edit(scope, stream::iter([Ok(edits)])).await
}

fn sorted(mut rows: Vec<Row>) -> Vec<String> {
    let mut texts = Vec::from_iter(rows.drain(..).map(|row| format!("{row:?}")));
    texts.sort();
    texts
}

/// A step, and the update that has the same effect by itself.
fn draw_step(env: &Env) -> (Option<Edit>, String) {
    let [s, p, o] = [("s", 4), ("p", 2), ("s", 4)]
        .map(|(kind, count)| format!("{kind}{}", env.random_below(count)));
    let graph = [None, Some("g0"), Some("g1")][env.random_below(3)];
    let within = |triple: &str| {
        graph.map_or(triple.to_owned(), |graph| format!("GRAPH <urn:{graph}> {{ {triple} }}"))
    };
    let (fact, data) = ([&s, &p, &o].map(urn), within(&format!("<urn:{s}> <urn:{p}> <urn:{o}>")));
    let graphs = graph.map_or(Graphs::Default, |graph| Graphs::Named(urn(graph)));
    let matching = |pattern, graphs| Some(Edit::DeleteMatching { pattern, graphs });

    match env.random_below(12) {
        0..=4 => (Some(Edit::Insert(fact, graph.map(urn))), format!("INSERT DATA {{ {data} }}")),
        5 => (Some(Edit::Delete(fact, graph.map(urn))), format!("DELETE DATA {{ {data} }}")),
        6 => {
            let sparql =
                format!("DELETE WHERE {{ {} }}", within(&format!("?s <urn:{p}> <urn:{o}>")));
            (matching([None, Some(urn(p)), Some(urn(o))], graphs), sparql)
        }
        7 => {
            let sparql = format!(
                "DELETE WHERE {{ <urn:{s}> ?p ?o }} ; DELETE WHERE {{ GRAPH ?g {{ <urn:{s}> ?p ?o \
                 }} }}"
            );
            (matching([Some(urn(s)), None, None], Graphs::All), sparql)
        }
        8 => (
            matching([None, None, None], graphs),
            format!("DELETE WHERE {{ {} }}", within("?s ?p ?o")),
        ),
        9 => (
            None,
            format!(
                "INSERT {{ {} }} WHERE {{ ?a <urn:{p}> ?b . ?b ?p ?c }}",
                within("?a <urn:p0> ?c")
            ),
        ),
        10 => (
            None,
            format!(
                "DELETE {{ ?s <urn:{p}> ?o }} INSERT {{ {} }} WHERE {{ ?s <urn:{p}> ?o }}",
                within("?o <urn:p1> ?s")
            ),
        ),
        _ => (
            None,
            ["ADD SILENT <urn:g0> TO DEFAULT", "COPY SILENT DEFAULT TO <urn:g1>"]
                [env.random_below(2)]
            .to_owned(),
        ),
    }
}

/// Each step is also committed by itself in another database, which the transaction must equal at
/// every query and after its commit.
#[test]
fn steps_have_the_effect_of_single_updates() {
    run(2, async |cluster, [client, _]| {
        let env = cluster.env();
        client.create_database("plain").await?;
        let plain = client.database("plain");
        let queries = [
            EVERYTHING,
            "SELECT ?o (COUNT(*) AS ?n) { <urn:s0> <urn:p0>+ ?o . ?o ?p ?x } GROUP BY ?o",
        ];
        let mut rows_seen = 0;

        for round in 0..8 {
            let before = sorted(client.rows(EVERYTHING).await?);
            let transaction = client.begin().await?;
            let mut edits = Vec::new();
            for step in 0..20 {
                let (as_edit, sparql) = draw_step(&env);
                plain.update(&sparql).await?;
                let is_update = as_edit.is_none();
                edits.extend(as_edit);
                let is_queried = round % 2 == 0 && env.random_below(3) == 0;
                if is_update || is_queried || step == 19 {
                    edit(&transaction, &Scope::default(), std::mem::take(&mut edits)).await?;
                }
                if is_update {
                    transaction.update(&sparql).await?;
                }
                for query in queries.iter().filter(|_| is_queried) {
                    let expected = sorted(plain.rows(query).await?);
                    ensure!(
                        sorted(transaction.query(query).await?.rows) == expected,
                        "after {sparql}: {query}"
                    );
                    rows_seen += expected.len();
                }
            }
            ensure!(sorted(client.rows(EVERYTHING).await?) == before, "a step is visible");
            transaction.commit().await?;
            let expected = sorted(plain.rows(EVERYTHING).await?);
            ensure!(sorted(client.rows(EVERYTHING).await?) == expected, "round {round}");
        }
        ensure!(rows_seen > 100, "the queries found only {rows_seen} rows");
        Ok(())
    });
}

#[test]
fn conflicts_failures_and_limits_commit_nothing() {
    run(1, async |cluster, [here, there]| {
        conflicts(&here, &there).await?;
        failed_steps(&here).await?;
        large_inserts(&here).await?;
        owners_and_idleness(&cluster.env(), &here).await
    });
}

async fn conflicts(here: &Client, there: &Client) -> Result<()> {
    const COUNT: &str = "DELETE { <urn:c> <urn:is> ?n } INSERT { <urn:c> <urn:is> ?m } WHERE { \
                         <urn:c> <urn:is> ?n BIND(?n + 1 AS ?m) }";
    here.update("INSERT DATA { <urn:c> <urn:is> 0 }").await?;

    // Write skew: each books a seat if the other one is free.
    let [first, second] = [here.begin().await?, there.begin().await?];
    for (transaction, seen, taken) in [(&first, "a", "b"), (&second, "b", "a")] {
        ensure!(
            transaction.query(&format!("ASK {{ <urn:{seen}> <urn:taken> ?by }}")).await?.boolean()
                == Some(false)
        );
        transaction.update(&format!("INSERT DATA {{ <urn:{taken}> <urn:taken> 1 }}")).await?;
    }
    first.commit().await?;
    ensure!(
        second.query("ASK { <urn:b> <urn:taken> ?by }").await?.boolean() == Some(false),
        "its version has changed"
    );
    refused_with(second.commit().await, Code::Conflict)?;
    ensure!(!here.holds("<urn:a> <urn:taken> ?by").await?);

    // A transaction that has returned nothing is planned again.
    let blind = here.begin().await?;
    blind.update(COUNT).await?;
    there.update(COUNT).await?;
    blind.commit().await?;
    ensure!(here.holds("<urn:c> <urn:is> 2").await?, "an increment is lost");

    // The rest of an unfinished result is unknown, and so are its reads. Later steps do not wait
    // for it.
    let partial = here.begin().await?;
    let digits = "{ 0 1 2 3 4 5 6 7 8 9 }";
    let many = ["a", "b", "c", "d", "e", "f", "g"]
        .map(|name| format!("VALUES ?{name} {digits}"))
        .join(" ");
    let mut answer = partial
        .query_statement(&Statement::new(format!("SELECT * {{ <urn:c> <urn:is> ?n {many} }}")))
        .await?;
    answer.next().await?.context("a row")?;
    partial.update("INSERT DATA { <urn:copy> <urn:is> 2 }").await?;
    drop(answer);
    there.update(COUNT).await?;
    refused_with(partial.commit().await, Code::Conflict).map(drop)
}

async fn failed_steps(client: &Client) -> Result<()> {
    let only_own = Some(GraphSet { default: false, named: ["urn:own".to_owned()].into() });
    let confined = Scope { read: only_own.clone(), write: only_own, ..Scope::default() };
    let fact = || [urn("failed"), urn("p"), urn("o")];
    let settings = Some(Term::Iri(beam_client::SETTINGS_GRAPH.into()));
    let cases = [
        (&confined, Edit::Insert(fact(), None), Code::Denied),
        (
            &confined,
            Edit::DeleteMatching { pattern: [None, None, None], graphs: Graphs::Default },
            Code::Denied,
        ),
        (&Scope::default(), Edit::Insert(fact(), settings), Code::Denied),
        (
            &Scope::default(),
            Edit::Insert([Term::string("s"), urn("p"), urn("o")], None),
            Code::Invalid,
        ),
    ];
    let ann = client.on_behalf_of(name("ann"));
    for (scope, bad, code) in cases {
        let transaction = ann.begin().await?;
        edit(&transaction, scope, vec![Edit::Insert(fact(), Some(urn("own")))]).await?;
        refused_with(transaction.query("SELECT oops").await, Code::Invalid)?;
        transaction.keep_alive().await.context("a failed query has ended it")?;
        refused_with(edit(&transaction, scope, vec![bad]).await, code)?;
        refused_with(
            ann.resume_transaction(transaction.key().clone()).commit().await,
            Code::NoTransaction,
        )?;
    }
    let demoted = ann.begin().await?;
    edit(&demoted, &confined, vec![Edit::Insert(fact(), Some(urn("own")))]).await?;
    refused_with(demoted.commit_as_reader().await, Code::Denied)?;
    ensure!(!client.holds("GRAPH ?g { <urn:failed> ?p ?o }").await?);

    // Deletes from all graphs, and queries, reach only the readable ones.
    let transaction = ann.begin().await?;
    edit(
        &transaction,
        &confined,
        vec![Edit::DeleteMatching { pattern: [Some(urn("c")), None, None], graphs: Graphs::All }],
    )
    .await?;
    edit(
        &transaction,
        &confined,
        vec![Edit::Insert([urn("c"), urn("p"), urn("o")], Some(urn("own")))],
    )
    .await?;
    let seen = transaction
        .query_statement(&Statement::new(EVERYTHING).scope(confined))
        .await?
        .all()
        .await?;
    ensure!(seen.rows.len() == 1, "{:?}", seen.rows);
    transaction.commit().await?;
    ensure!(client.holds("<urn:c> <urn:is> ?n").await?);

    let shapes = "PREFIX sh: <http://www.w3.org/ns/shacl#> INSERT DATA { \
        GRAPH <http://rdf4j.org/schema/rdf4j#SHACLShapeGraph> { \
        <urn:Ages> sh:targetSubjectsOf <urn:age> ; sh:property [ sh:path <urn:age> ; \
        sh:maxInclusive 150 ] } }";
    client.update(shapes).await?;
    let transaction = ann.begin().await?;
    transaction.update("INSERT DATA { <urn:old> <urn:age> 200 }").await?;
    let refused = transaction.commit().await;
    ensure!(matches!(refused, Err(ClientError::Violation(_))), "{refused:?}");
    client.update("CLEAR GRAPH <http://rdf4j.org/schema/rdf4j#SHACLShapeGraph>").await?;
    Ok(())
}

/// The inserts take several times the memory of the transaction, and one of them is longer than a
/// frame.
async fn large_inserts(client: &Client) -> Result<()> {
    const FACTS: usize = 17_000;
    let small = Scope { memory_bytes: Some(6 << 20), ..Scope::default() };
    let graph = || Some(urn("large"));
    let mut old = Builder::new();
    old.insert([urn("old"), urn("p"), urn("o")], graph())?;
    client.write(old).await?;

    let transaction = client.begin().await?;
    let long = Term::string("long ".repeat(220_000));
    let first = vec![
        Edit::DeleteMatching { pattern: [None, None, None], graphs: Graphs::Named(urn("large")) },
        Edit::Insert([urn("long"), urn("p"), long.clone()], graph()),
    ];
    edit(&transaction, &small, first).await?;
    for half in [0..FACTS / 2, FACTS / 2..FACTS] {
        let inserts = half.map(|number| {
            Edit::Insert([urn(number), urn("p"), Term::string(format!("fact {number}"))], graph())
        });
        edit(&transaction, &small, inserts.collect()).await?;
    }
    let refusal = refused_with(transaction.query("ASK {}").await, Code::TooLarge)?;
    ensure!(refusal.contains("can only insert more"), "{refusal}");
    ensure!(client.holds("GRAPH <urn:large> { <urn:old> ?p ?o }").await?);
    transaction.commit().await?;

    let count = format!(
        "{{ SELECT (COUNT(*) AS ?n) {{ GRAPH <urn:large> {{ ?s ?p ?o }} }} }} FILTER(?n = {FACTS} \
         + 1)"
    );
    ensure!(
        client.holds(&count).await?
            && !client.holds("GRAPH <urn:large> { <urn:old> ?p ?o }").await?
    );
    let rows = client.rows("SELECT ?o { GRAPH <urn:large> { <urn:long> ?p ?o } }").await?;
    ensure!(rows == [[Some(long)]], "the long term has changed");

    // The copy is too large for a query to see it, which must not end its transaction.
    let copying = client.begin().await?;
    let tiny = Scope { memory_bytes: Some(1 << 20), ..Scope::default() };
    copying.update_statement(&Statement::new("COPY <urn:large> TO <urn:copy>").scope(tiny)).await?;
    refused_with(copying.query("ASK { ?s ?p ?o }").await, Code::QueryTooLarge)?;
    copying.commit().await?;
    ensure!(client.holds(&count.replace("urn:large", "urn:copy")).await?);
    Ok(())
}

async fn owners_and_idleness(env: &Env, client: &Client) -> Result<()> {
    let [ann, bob] = ["ann", "bob"].map(|user| client.on_behalf_of(name(user)));
    client.create_database("other").await?;
    let kept = ann.begin().await?;
    kept.update("INSERT DATA { <urn:kept> <urn:p> 1 }").await?;
    for stranger in [bob.clone(), client.clone(), ann.database("other")] {
        let resumed = || stranger.resume_transaction(kept.key().clone());
        refused_with(resumed().query(EVERYTHING).await, Code::NoTransaction)?;
        refused_with(resumed().rollback().await, Code::NoTransaction)?;
        refused_with(resumed().commit().await, Code::NoTransaction)?;
    }

    let mut abandoned = Vec::new();
    let refusal = loop {
        ensure!(abandoned.len() < 1000, "open transactions have no bound");
        match ann.begin().await {
            Ok(transaction) => abandoned.push(transaction),
            refused => break refused_with(refused.map(drop), Code::Overloaded)?,
        }
    };
    ensure!(refusal.contains("`ann`"), "{refusal}");
    bob.begin().await?.rollback().await?;

    abandoned[0].update("INSERT DATA { <urn:abandoned> <urn:p> 1 }").await?;
    for _ in 0..2 {
        env.sleep(kept.keep_alive().await? / 2 + seconds(1)).await;
    }
    refused_with(abandoned.swap_remove(0).commit().await, Code::NoTransaction)?;
    ann.begin().await?.rollback().await?;
    kept.commit().await?;
    ensure!(
        client.holds("<urn:kept> ?p ?o").await? && !client.holds("<urn:abandoned> ?p ?o").await?
    );
    Ok(())
}

/// The time is simulated. Datacenter `va` is 60 ms from its nearest neighbour, and the leader is at
/// most 76 ms away.
#[test]
fn any_number_of_steps_takes_two_round_trips() {
    run(1, async |cluster, [client, _]| {
        let env = cluster.env();
        let timed = async |steps: usize, reads: bool| {
            let began = env.now();
            let transaction = client.begin().await?;
            for step in 0..steps {
                transaction.update(&format!("INSERT DATA {{ <urn:s> <urn:p> {step} }}")).await?;
                if reads {
                    transaction.query(&format!("ASK {{ <urn:s> <urn:p> {step} }}")).await?;
                }
            }
            transaction.commit().await?;
            anyhow::Ok(env.now() - began)
        };
        timed(1, true).await?;
        let began = env.now();
        client.version_of(Position::Latest).await?;
        let round_trip = env.now() - began;
        ensure!(round_trip > ms(55), "{round_trip:?}");

        let [blind, short, long] =
            [timed(10, false).await?, timed(1, true).await?, timed(11, true).await?];
        ensure!(
            blind < round_trip.mul_f64(1.6),
            "{blind:?} without reads, for a round trip of {round_trip:?}"
        );
        ensure!(
            short < round_trip.mul_f64(2.4),
            "{short:?} with reads, for a round trip of {round_trip:?}"
        );
        let each_step = (long - short) / 20;
        ensure!(
            each_step < ms(5),
            "a step takes {each_step:?}, which is more than its calls within the datacenter"
        );
        Ok(())
    });
}

/// A commit is sent, and repeated elsewhere after each of some delays. So the two meet in every
/// order.
#[test]
fn a_repeated_commit_has_the_outcome_of_the_first() {
    run(1, async |mut cluster, [here, there]| {
        let env = cluster.env();
        let mut outcomes = std::collections::BTreeSet::new();
        // This client cannot reach the node of the transaction, so it aborts what is not committed
        // yet.
        let apart = cluster.client_in("ie", ClientRole::Writer).await?;
        for delay in (0..600).step_by(60) {
            let transaction = here.begin().await?;
            let fact = format!("<urn:delay> <urn:is> {delay}");
            transaction.update(&format!("INSERT DATA {{ {fact} }}")).await?;
            let key = transaction.key().clone();
            let first = async {
                env.sleep(ms(delay)).await;
                transaction.commit().await
            };
            let (first, repeated) =
                tokio::join!(biased; first, apart.resume_transaction(key.clone()).commit());
            let last = there.resume_transaction(key).commit().await;

            let [first, repeated, last] =
                [first, repeated, last].map(|outcome| outcome.map_err(|error| error.code()));
            ensure!(
                first == repeated && first == last,
                "after {delay} ms: {first:?}, {repeated:?}, {last:?}"
            );
            ensure!(first.is_ok() || first == Err(Some(Code::NoTransaction)), "{first:?}");
            ensure!(here.holds(&fact).await? == first.is_ok(), "after {delay} ms: {first:?}");
            outcomes.insert(first.is_ok());
        }
        ensure!(outcomes.len() == 2, "all outcomes are {outcomes:?}");

        let [committed, lost] = [there.begin().await?, there.begin().await?];
        committed.update("INSERT DATA { <urn:committed> <urn:p> 1 }").await?;
        lost.update("INSERT DATA { <urn:lost> <urn:p> 1 }").await?;
        let [committed_key, lost_key] = [committed.key().clone(), lost.key().clone()];
        let version = committed.commit().await?;
        for node in std::collections::BTreeSet::from([committed_key.node(), lost_key.node()]) {
            cluster.kill_node(node, Loss::Nothing).await;
        }
        ensure!(here.resume_transaction(committed_key).commit().await? == version);
        refused_with(
            here.resume_transaction(lost_key.clone()).query("ASK {}").await,
            Code::NoTransaction,
        )?;
        refused_with(here.resume_transaction(lost_key).commit().await, Code::NoTransaction)?;
        ensure!(!here.holds("<urn:lost> ?p ?o").await?);
        Ok(())
    });
}
