//! Copies of databases in a cluster with two partitions, through the commands and through the SDK.
//! The script `commands/databases` has the mistakes.

use crate::processes::{Home, fails, says, succeeds};
use beam_client::{
    Builder, Client, ClientError, CopyOptions, ErrorKind, LoadError, Position, SHAPES_GRAPH, Term,
};
use beam_testbed::TopologyBuilder;
use beam_wire::Role;
use futures::stream::{self, StreamExt};
use serde_json::Value;

/// Under shapes, a transaction with this many facts does not fit into the memory of a query.
const MANY_FACTS: usize = 4500;
const QUERY_MEMORY_MIB: u32 = 2;

const DATA: &str = r#"PREFIX ex: <urn:x:>
    ex:a a ex:Item ; ex:name "Ann"@en-US--ltr ; ex:size 01 ; ex:part _:shared ; ex:says <<( _:shared ex:p 1.50 )>> .
    ex:g { _:shared ex:name "in a graph" }
    _:graph { ex:a ex:p ex:b }"#;

const SHAPES: &str = "PREFIX ex: <urn:x:> PREFIX sh: <http://www.w3.org/ns/shacl#>
    ex:S sh:targetClass ex:Item ; sh:property [ sh:path ex:name ; sh:minCount 1 ] .";

const BREAKS_SHAPES: &str = "INSERT DATA { <urn:x:nameless> a <urn:x:Item> }";

#[test]
fn commands_and_programs_keep_databases_apart_and_copy_them() {
    let nodes = TopologyBuilder::new(&["va"]).node("all", "va", &Role::ALL).partition(1, 2);
    let nodes = nodes.node("view", "va", &[Role::View]).partition(2, 2);
    let home = Home::of(nodes.with(|it| it.query.memory_mib = Some(QUERY_MEMORY_MIB)));
    let _cluster = home.dev();

    let shop = fill_shop(&home);
    a_copy_has_everything_and_can_be_undone(&home, &shop);
    a_drop_is_undone_from_the_history_or_a_backup(&home, &shop);
    a_copy_with_shapes_may_exceed_the_memory_of_a_query(&home);

    tokio::runtime::Runtime::new().unwrap().block_on(async {
        let builder = Client::builder().topology(home.path("topology.toml"));
        let client =
            builder.certs(home.path("beam-data/certs")).client("admin").open().await.unwrap();
        a_failed_copy_leaves_nothing(&client).await;
        loads_and_feeds_end_with_their_database(&client).await;
    });
}

fn names(home: &Home) -> Vec<String> {
    let listed = home.json("database list");
    listed["databases"]
        .as_array()
        .unwrap()
        .iter()
        .map(|it| it["name"].as_str().unwrap().to_owned())
        .collect()
}

/// Runs the command that another one has printed to undo itself.
fn undo(home: &Home, done: &Value) {
    succeeds(
        &home.run(&format!(
            "{} --yes",
            done["undo"].as_str().unwrap().strip_prefix("beam ").unwrap()
        )),
    );
}

/// The data, the shapes and the settings, each fact on a line. An export does not read as a copy
/// does.
fn content(home: &Home, database: &str) -> Vec<String> {
    let system = "SELECT * FROM <urn:beam:config> { ?s ?p ?o }";
    let system = succeeds(&home.run(&["query", system, "--output", "tsv", "--database", database]));
    let data = succeeds(&home.run(&["export", "--database", database]));
    let mut lines = Vec::from_iter(data.lines().chain(system.lines().skip(1)).map(str::to_owned));
    lines.sort();
    lines
}

/// Returns its content.
fn fill_shop(home: &Home) -> Vec<String> {
    succeeds(&home.run("database create shop"));
    home.write("data.trig", DATA);
    succeeds(&home.run("load data.trig --database shop"));
    home.write("shapes.ttl", SHAPES);
    for line in [
        &format!("load shapes.ttl --graph {SHAPES_GRAPH}"),
        "config set inference rdfs",
        "config set union-default-graph true",
        "config set allow-shacl-warnings true",
        "index add text --predicate ex:name --no-wait",
    ] {
        let mut command = home.command(line);
        succeeds(&command.env("BEAM_DATABASE", "shop").output().unwrap());
    }

    assert_eq!(content(home, "default"), [""; 0]);
    let shop = content(home, "shop");
    assert_eq!(shop.len(), 7 + 4 + 6, "{shop:#?}");
    shop
}

fn a_copy_has_everything_and_can_be_undone(home: &Home, shop: &[String]) {
    let receipt = "GRAPH <urn:beam:config> { <urn:beam:key:1> <urn:beam:receipt:0> 'of shop' }";
    succeeds(&home.run(&["update", &format!("INSERT DATA {{ {receipt} }}"), "--database", "shop"]));
    assert_eq!(
        home.json("database copy shop staging")["facts"],
        shop.len() + 1,
        "a retry would be applied twice"
    );
    succeeds(&home.run(&[
        "update",
        &format!("DELETE DATA {{ {receipt} }}"),
        "--database",
        "staging",
    ]));
    assert_eq!(content(home, "staging"), shop);
    fails(&home.run(&["update", BREAKS_SHAPES, "--database", "staging"]), 1, &["at least 1"]);
    succeeds(&home.run(&["update", &format!("DELETE DATA {{ {receipt} }}"), "--database", "shop"]));

    succeeds(&home.run(&["update", BREAKS_SHAPES]));
    succeeds(&home.run("config set prefix.old urn:old:"));
    let default = content(home, "default");
    succeeds(&home.run("database copy default staging --replace --plan"));
    for (source, target, after, before) in
        [("default", "staging", &*default, shop), ("shop", "default", shop, &default)]
    {
        let copied = home.json(&format!("database copy {source} {target} --replace --yes"));
        assert_eq!(content(home, target), after);
        undo(home, &copied);
        assert_eq!(content(home, target), before);
    }

    let then = home.json("database list")["at"].as_str().unwrap().to_owned();
    succeeds(&home.run(&[
        "update",
        "DROP ALL ; INSERT DATA { <urn:a> <urn:b> 1 }",
        "--database",
        "staging",
    ]));
    succeeds(&home.run(&format!("database copy staging staging --at {then} --replace --yes")));
    assert_eq!(content(home, "staging"), shop);
}

fn a_drop_is_undone_from_the_history_or_a_backup(home: &Home, shop: &[String]) {
    succeeds(&home.run("backup saved"));
    let dropped = home.json("database drop shop --yes");
    assert_eq!(names(home), ["default", "staging"]);

    let listed = home.json("database list --dropped");
    let last = listed["databases"][1]["last_version"].as_str().unwrap();
    assert_eq!(dropped["undo"], format!("beam database copy shop shop --at {last}"));
    let index = last.split_once('.').unwrap().1;
    assert_eq!(
        succeeds(&home.run(&format!("query ASK{{ex:a?p?o}} --database shop --at {index}"))),
        "true\n"
    );
    undo(home, &dropped);
    assert_eq!(content(home, "shop"), shop);

    let scratch = home.path("scratch");
    std::fs::create_dir(&scratch).unwrap();
    fails(
        &home.run("database copy other restored --from saved --scratch scratch"),
        1,
        &["other", "shop"],
    );
    assert_eq!(names(home), ["default", "shop", "staging"]);
    succeeds(&home.run("database copy shop restored --from saved --scratch scratch"));
    assert_eq!(content(home, "restored"), shop);
    assert_eq!(std::fs::read_dir(scratch).unwrap().count(), 0);
}

fn a_copy_with_shapes_may_exceed_the_memory_of_a_query(home: &Home) {
    let line = |n| {
        format!("<urn:s{n}> <urn:p> \"value {n}\" {} .\n", if n % 2 == 0 { "" } else { "<urn:g>" })
    };
    home.write("many.nq", String::from_iter((0..MANY_FACTS).map(line)));
    succeeds(&home.run("load many.nq --batch 500 --database shop"));

    let copied = home.run("database copy shop staging --replace --yes");
    says(&copied, &["and validated afterwards"]);
    let said = String::from_utf8_lossy(&copied.stderr);
    let first =
        said.split("committed at version ").nth(1).and_then(|rest| rest.split(',').next()).unwrap();
    let has_shapes = "ASK { GRAPH <http://rdf4j.org/schema/rdf4j#SHACLShapeGraph> { ?s ?p ?o } }";
    let guarded = home.run(&["query", has_shapes, "--database", "staging", "--at", first]);
    assert_eq!(succeeds(&guarded).trim(), "true", "a copy that is killed here leaves the shapes");
    assert_eq!(content(home, "staging"), content(home, "shop"));
    fails(&home.run(&["update", BREAKS_SHAPES, "--database", "staging"]), 1, &["at least 1"]);
}

fn fact(number: u32) -> [Term; 3] {
    [Term::Iri("urn:s".into()), Term::Iri("urn:p".into()), Term::string(number.to_string())]
}

fn batch(number: u32) -> Builder {
    let mut batch = Builder::new();
    batch.insert(fact(number), None).unwrap();
    batch
}

async fn a_failed_copy_leaves_nothing(client: &Client) {
    let before = client.databases().await.unwrap();
    let breaking = stream::iter([Ok((fact(1), None)), Err(ClientError::Over)]);
    let failed = client.copy_facts(breaking, "new", CopyOptions::default()).await;
    assert!(matches!(failed, Err(ClientError::Over)), "{failed:?}");

    for (source, target, kind) in [
        ("missing", "new", ErrorKind::NoDatabase),
        ("default", "shop", ErrorKind::DatabaseExists),
        ("default", "a b", ErrorKind::RequestRejected),
    ] {
        let error = client.copy_database(source, target, CopyOptions::default()).await.unwrap_err();
        assert_eq!(error.kind(), kind, "{error}");
    }
    assert_eq!(client.create_database("shop").await.unwrap_err().kind(), ErrorKind::DatabaseExists);
    assert_eq!(client.databases().await.unwrap(), before);
}

async fn loads_and_feeds_end_with_their_database(client: &Client) {
    let own = client.database("own");
    let created = own.create_database("own").await.unwrap();
    assert_eq!(
        own.query_all("ASK { ?s ?p ?o }", Position::Recent).await.unwrap().boolean(),
        Some(false)
    );

    // With one transaction in flight, the second batch is asked for when the first is committed.
    let batches = stream::iter([1, 2]).then(async |number| {
        if number == 2 {
            client.drop_database("own").await?;
            client.create_database("own").await?;
        }
        Ok::<_, ClientError>(batch(number))
    });
    let Err(LoadError::Write { error, .. }) = own.load(batches, 1, |_| {}).await else {
        panic!("it has gone on")
    };
    assert_eq!(error.kind(), ErrorKind::NoDatabase, "{error}");

    own.write(batch(3)).await.unwrap();
    let mut feed = own.watch(created);
    assert_eq!(feed.next().await.unwrap().facts[0].fact, fact(1));
    let error = loop {
        match feed.next().await {
            Ok(changes) => {
                assert!(changes.facts.iter().all(|change| !change.inserted), "{changes:?}")
            }
            Err(error) => break error,
        }
    };
    assert_eq!(error.kind(), ErrorKind::NoDatabase, "{error}");
    assert_eq!(
        feed.next().await.unwrap_err().kind(),
        ErrorKind::NoDatabase,
        "a retry stays in the old database"
    );
}
