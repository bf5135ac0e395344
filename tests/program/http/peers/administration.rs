//! Creating and watching databases as the programs for Fuseki and GraphDB do.

use super::{FORM, query};
use crate::processes::{Expect, Home, succeeds};
use reqwest::Method;
use serde_json::json;

const ASSEMBLER: &str = r#"@prefix fuseki: <http://jena.apache.org/fuseki#> . @prefix ja: <http://jena.hpl.hp.com/2005/11/Assembler#> .
@prefix tdb2: <http://jena.apache.org/2016/tdb#> .
<#service> a fuseki:Service ; fuseki:name "wines" ; fuseki:dataset <#dataset> ; fuseki:serviceQuery "sparql", "query" ;
    fuseki:endpoint [ fuseki:operation fuseki:update ; fuseki:name "update" ] .
<#dataset> a tdb2:DatasetTDB2 ; tdb2:location "/data/wines" ; tdb2:unionDefaultGraph true .
<#unused> a tdb2:GraphTDB2 ; tdb2:dataset <#dataset> ."#;

const CONFIG: &str = r#"@prefix rep: <http://www.openrdf.org/config/repository#> . @prefix graphdb: <http://www.ontotext.com/config/graphdb#> .
[] a rep:Repository ; rep:repositoryID "wines" ; <http://www.w3.org/2000/01/rdf-schema#label> "Ann's \\ \"wines\"" ;
    rep:repositoryImpl [ rep:repositoryType "graphdb:SailRepository" ; <http://www.openrdf.org/config/repository/sail#sailImpl> [
    <http://www.openrdf.org/config/sail#sailType> "graphdb:Sail" ; graphdb:read-only "false" ] ] ."#;

fn form(file: &str) -> String {
    format!(
        "--b\r\nContent-Disposition: form-data; name=config; \
         filename=\"config.ttl\"\r\n\r\n{file}\r\n--b--\r\n"
    )
}

#[test]
fn a_plain_assembler_creates_a_dataset_and_any_other_is_refused() {
    let home = Home::small();
    let beam = home.dev();
    for (plain, other, named) in [
        ("tdb2:DatasetTDB2", "<http://jena.apache.org/text#TextDataset>", "TextDataset"),
        ("tdb2:location", "ja:data", "ja:data"),
        ("fuseki:serviceQuery \"sparql\"", "fuseki:allowedUsers \"ann\"", "allowedUsers"),
        ("fuseki:update ; fuseki:name \"update\"", "fuseki:query", "only reads"),
        (
            "fuseki:serviceQuery \"sparql\", \"query\"",
            "fuseki:serviceReadGraphStore \"data\"",
            "gsp-r at /data",
        ),
        ("\"query\"", "\"search\"", "query at /search"),
        (
            "tdb2:location \"/data/wines\"",
            "ja:context [ ja:cxtName \"arq:queryTimeout\" ; ja:cxtValue \"10\" ]",
            "queryTimeout",
        ),
    ] {
        beam.post("/db/$/datasets", "text/turtle", ASSEMBLER.replace(plain, other))
            .refused(400, named);
    }
    beam.get("/db/$/stats/wines").expect(404);
    beam.post("/db/$/datasets", "multipart/form-data; boundary=b", form(ASSEMBLER)).expect(200);
    let settings = succeeds(&home.run("config list --database wines"));
    assert!(
        settings.contains("union-default-graph = true")
            && settings.contains("language-tags = usual"),
        "{settings}"
    );
    beam.post("/db/$/datasets", FORM, "dbName=plain&language-tags=lower").expect(200);
    assert!(!succeeds(&home.run("config list --database plain")).contains("language-tags"));

    query(&beam, "/db/wines/query", "ASK {}").expect(200);
    query(&beam, "/db/wines/query", "oops").expect(400);
    let counts = json!({ "Requests": 2, "RequestsGood": 1, "RequestsBad": 1 });
    assert_eq!(
        beam.get("/db/$/stats/wines").expect(200).json()["datasets"]["/wines"]["endpoints"]["query"],
        counts
    );
    assert_eq!(beam.get("/db/$/stats").expect(200).json()["datasets"]["/plain"]["Requests"], 0);

    let task =
        beam.request(Method::POST, "/db/$/compact/wines").expect(200).json()["taskId"].clone();
    assert_eq!(
        beam.get(&format!("/db/$/tasks/{}", task.as_str().unwrap())).expect(200).json()["success"],
        true
    );
    assert_eq!(beam.get("/db/$/tasks").expect(200).json()[0]["taskId"], task);
    beam.request(Method::POST, "/db/$/datasets/wines?state=offline")
        .refused(400, "cannot be taken offline");
}

#[test]
fn a_client_of_graphdb_signs_in_and_manages_repositories() {
    let home = Home::small();
    let admin = home.token("boss --role admin --all-databases");
    let beam = home.serve("--tokens tokens.json");
    let log_in = |password: &str| {
        beam.post(
            "/rest/login",
            "application/json",
            json!({ "username": "any", "password": password }).to_string(),
        )
    };
    log_in("wrong").expect(401);
    let credential = log_in(&admin).expect(200).header("authorization").to_owned();
    let by_header = beam
        .request(Method::POST, "/rest/login/any")
        .header("x-graphdb-password", &admin)
        .expect(200);
    assert_eq!(
        (by_header.header("authorization"), &by_header.json()["username"]),
        (&*credential, &json!("boss"))
    );

    let create = |config: &str| {
        beam.post("/rest/repositories", "multipart/form-data; boundary=b", form(config))
            .header("authorization", &credential)
    };
    let send = |method, path| beam.request(method, path).header("authorization", &credential);
    assert!(
        create(&CONFIG.replace("\"false\"", "\"true\""))
            .expect(400)
            .text()
            .contains("read-only true")
    );
    send(Method::GET, "/repositories/wines/health").expect(404);
    create(CONFIG).expect(201);
    assert_eq!(
        send(Method::GET, "/repositories/wines/health").expect(200).json()["status"],
        "green"
    );
    assert_eq!(succeeds(&home.run("config get inference --database wines")), "rdfs-plus\n");
    assert_eq!(
        send(Method::GET, "/rest/repositories").expect(200).json()[1]["title"],
        r#"Ann's \ "wines""#
    );

    let bean = json!({
        "id": "wines",
        "type": "graphdb",
        "params": { "ruleset": { "name": "ruleset", "value": "empty" } },
    });
    send(Method::PUT, "/rest/repositories/wines")
        .header("content-type", "application/json")
        .body(bean.to_string())
        .expect(200);
    assert_eq!(
        send(Method::GET, "/rest/repositories/wines").expect(200).json()["params"]["ruleset"]["value"],
        "empty"
    );
    send(Method::DELETE, "/rest/repositories/wines").expect(200);
    send(Method::GET, "/rest/repositories/wines").expect(404);
}

#[test]
fn a_reader_gets_prefixes_that_nobody_else_sees() {
    let home = Home::small();
    let [reader, other] = ["ann", "bob"].map(|name| home.token(&format!("{name} --role reader")));
    let beam = home.serve("--tokens tokens.json");
    let path = "/repositories/default/namespaces/own";
    assert_eq!(
        beam.request(Method::PUT, path)
            .bearer_auth(&reader)
            .body("urn:own:")
            .expect(204)
            .header("beam-notice"),
        "prefix_not_stored"
    );
    assert_eq!(beam.get(path).bearer_auth(&reader).expect(200).text(), "urn:own:");
    beam.get(path).bearer_auth(&other).expect(404);
    assert!(!succeeds(&home.run("config list")).contains("urn:own:"));
}
