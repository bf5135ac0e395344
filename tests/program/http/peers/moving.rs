//! Follows the guide for a move from a real Fuseki that takes writes, there and back.

use super::java::start_fuseki;
use super::requests::Requests;
use super::update;
use crate::inputs::read_source;
use crate::processes::{Expect, Home, Server, becomes, succeeds};
use reqwest::Method;
use std::fs;

/// The service and the dataset that the guide's configuration adds to.
const SERVICE: &str = r#"
<#service> a fuseki:Service ; fuseki:name "ds" ; fuseki:serviceQuery "sparql" ; fuseki:serviceUpdate "update" .
<#dataset> a <http://jena.apache.org/2016/tdb#DatasetTDB2> ; <http://jena.apache.org/2016/tdb#location> "HOME/tdb2" ."#;

/// The options of the guide's load and comparison.
const OF_BACKUP: &str = "--blank-nodes jena --literals tdb2";
const PATCH: &str = "patch --literals tdb2 --name fuseki fuseki/patches";

/// Replaces the values of some documents, each of which has a blank node and one graph.
fn replace_values(server: &Server, path: &str, requests: &mut Requests, times: usize) {
    for turn in 0..times {
        let document = format!("<urn:doc:{}>", turn % 7);
        let graph = if turn % 7 < 3 { "" } else { "GRAPH <urn:g>" };
        let [first, second, third] = [(); 3].map(|()| requests.value());
        let delete = format!(
            "DELETE WHERE {{ {graph} {{ {document} <urn:has> ?node . ?node <urn:value> ?value }} \
             }}"
        );
        let delete = format!("{delete} ; DELETE WHERE {{ {graph} {{ {document} ?p ?o }} }}");
        let insert = format!(
            "INSERT DATA {{ {graph} {{ {document} <urn:p> {first} ; <urn:q> {second} ; <urn:has> \
             [ <urn:value> {third} ] }} }}"
        );
        let text = format!("{delete} ; {insert}");
        update(
            server,
            path,
            &if graph.is_empty() { text.replace("{  {", "{").replace("} }", "}") } else { text },
        )
        .expect(204);
    }
}

/// Returns the path of the file.
fn back_up(home: &Home, fuseki: &Server, name: &str) -> String {
    let task = fuseki.request(Method::POST, "/$/backup/ds").expect(200).json()["taskId"]
        .as_str()
        .unwrap()
        .to_owned();
    becomes(true, || {
        fuseki.get(&format!("/$/tasks/{task}")).expect(200).json()["finished"].is_string()
    });
    let file = fs::read_dir(home.path("fuseki/backups")).unwrap().next().unwrap().unwrap();
    fs::rename(file.path(), home.path(name)).unwrap();
    name.to_owned()
}

#[test]
#[ignore = ".ci/long clients"]
fn a_move_from_fuseki_and_back_ends_with_equal_facts() {
    let home = Home::small();
    let guide = read_source("docs/start/migrating.md");
    assert!(
        guide.contains(&format!("beam load {OF_BACKUP}"))
            && guide.contains("beam patch --literals tdb2 --name fuseki")
    );
    let (_, logged) = guide.split_once("```turtle").unwrap();
    let configuration = format!("{}{SERVICE}", logged.split_once("```").unwrap().0);
    let directory = home.path("fuseki").display().to_string();
    fs::create_dir_all(home.path("fuseki/patches")).unwrap();
    home.write(
        "fuseki/config.ttl",
        configuration.replace("/var/lib/fuseki", &directory).replace("HOME", &directory),
    );
    let (beam, fuseki, requests) =
        (home.dev(), start_fuseki(&home.path("fuseki")), &mut Requests::new(1));

    // Steps B and C.
    replace_values(&fuseki, "/ds/update", requests, 50);
    succeeds(&home.run(&format!("load {OF_BACKUP} {}", back_up(&home, &fuseki, "first.nq.gz"))));
    let follower = home.spawn(&format!("{PATCH} --follow"));
    replace_values(&fuseki, "/ds/update", requests, 400);
    update(
        &fuseki,
        "/ds/update",
        "COPY <urn:g> TO <urn:h> ; MOVE <urn:h> TO <urn:i> ; ADD DEFAULT TO <urn:j> ; DROP GRAPH \
         <urn:j>",
    )
    .expect(204);

    // Step D.
    let last = back_up(&home, &fuseki, "last.nq.gz");
    drop(follower);
    succeeds(&home.run(PATCH));
    let compare = |backup: &str| {
        let output = home.run(&format!("load --compare {OF_BACKUP} --output json {backup}"));
        let report: serde_json::Value = serde_json::from_slice(&output.stdout).unwrap();
        assert!(output.status.success() && report["facts"] == 44, "{report:#}");
        assert!(!String::from_utf8_lossy(&output.stderr).contains("warning"), "the labels differ");
        report["at"].as_str().unwrap().to_owned()
    };
    let mut place = compare(&last);

    // Step E.
    for _ in 0..3 {
        replace_values(&beam, "/db/default/update", requests, 60);
        let patch = succeeds(&home.run(&format!("changes --after {place}")));
        fuseki.post("/ds/patch", "application/rdf-patch", patch.clone()).expect(200);
        patch
            .lines()
            .filter_map(|line| line.strip_prefix("# place "))
            .next_back()
            .unwrap()
            .clone_into(&mut place);
    }
    compare(&back_up(&home, &fuseki, "back.nq.gz"));
}
