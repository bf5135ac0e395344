//! The past over HTTP: reads by time, the history with the names of tokens, differences and
//! reverts.

use crate::inputs::zip;
use crate::processes::{Expect, Home, Server};
use reqwest::Method;
use serde_json::{Value, json};

#[test]
fn tokens_are_writers_and_undo_only_within_their_rights() {
    let home = Home::small();
    let (reader, writer) = (home.token("alice"), home.token("bob --role writer"));
    let confined = home.token("shop --role writer --read urn:g --read urn:h --write urn:g");
    let (all, beam) = (home.dev(), home.gateway("--tokens tokens.json --client admin"));
    let document = |text: String| serde_json::from_str::<Value>(&text).unwrap();
    let get =
        |path: &str, token: &str| document(beam.get(path).bearer_auth(token).expect(200).text());
    beam.put("graph=urn:g", "<urn:a> <urn:p> '<b>' .").bearer_auth(&confined).expect(201);
    all.update("INSERT DATA { GRAPH <urn:h> { <urn:a> <urn:p> 2 } }").expect(204);
    beam.update("DROP ALL").bearer_auth(&writer).header("idempotency-key", "a").expect(204);

    let history = get("/api/history?since=-1h", &reader);
    let [dropped, second, first] = &history["transactions"].as_array().unwrap()[..] else {
        panic!("{history}")
    };
    let summary = |listed: &Value| json!([listed["user"], listed["inserted"], listed["deleted"]]);
    assert_eq!(
        [dropped, second, first].map(summary),
        [json!(["bob", 0, 2]), json!([null, 1, 0]), json!(["shop", 1, 0])]
    );
    assert_eq!(first["client"], "admin");

    let (version, time) = (second["version"].as_str().unwrap(), second["time"].as_str().unwrap());
    let values = |at: &str| {
        all.get(&format!("/sparql?query=SELECT ?o {{ GRAPH ?g {{ ?s ?p ?o }} }}&at={at}"))
    };
    assert_eq!(values(time).rows().len(), "2 <b>".len());
    let then = values(&time.replace('Z', "+00:00")).expect(200);
    assert_eq!((then.header("beam-version"), then.header("beam-time")), (version, time));
    assert_eq!(values("-0s").rows(), "");
    values("-1h").refused(410, "the history begins at");
    values("2999-01-01T00:00Z").refused(409, "in the future");
    values("noon").refused(400, "-10m");

    let change = json!({
        "change": "deleted",
        "subject": "<urn:a>",
        "predicate": "<urn:p>",
        "object": "\"<b>\"",
        "graph": "<urn:g>",
    });
    let difference = get(&format!("/api/difference?after={version}&graph=urn:g"), &confined);
    assert_eq!((&difference["changes"], &difference["complete"]), (&json!([change]), &json!(true)));
    assert_eq!(get(&format!("/api/difference?after={time}&limit=1"), &reader)["complete"], false);
    for path in [
        "/api/history",
        "/api/history?graph=urn:secret",
        "/api/difference?after=1",
        "/api/history?subject=urn:a",
    ] {
        beam.get(path).bearer_auth(&confined).refused(403, "permission denied");
    }
    for path in [
        "/api/history?limit=0",
        "/api/history?since=latest&until=1",
        "/api/history?graph=a b",
        "/api/difference",
        "/api/difference?after=latest&until=1",
    ] {
        beam.get(path).bearer_auth(&reader).expect(400);
    }

    let until = dropped["version"].as_str().unwrap();
    let revert = |more: &str| {
        beam.request(Method::POST, &format!("/api/revert?after={version}&until={until}&{more}"))
    };
    revert("plann=true").bearer_auth(&writer).refused(400, "plann");
    revert("").body("plan=true").bearer_auth(&writer).refused(400, "no body");
    revert("graph=urn:x-arq:UnionGraph").bearer_auth(&writer).refused(400, "union");
    revert("").bearer_auth(&reader).refused(403, "role");
    revert("").bearer_auth(&confined).refused(403, "name one");
    revert("graph=urn:h").bearer_auth(&confined).refused(403, "may not write");
    assert_eq!(
        document(revert("graph=urn:g").bearer_auth(&confined).expect(200).text())["inserted"],
        1
    );
    assert_eq!(get("/api/history?limit=1", &reader)["transactions"][0]["user"], "shop");

    all.update("INSERT DATA { GRAPH <urn:h> { <urn:a> <urn:p> 3 } }").expect(204);
    let plan = document(revert("plan=true").bearer_auth(&writer).expect(200).text());
    assert_eq!(
        json!([plan["committed"], plan["conflicts"], plan["listed_conflicts"][0]["graph"]]),
        json!([null, 1, "<urn:h>"])
    );
    revert("").bearer_auth(&writer).refused(409, "conflicts=skip");
    revert("conflicts=force").bearer_auth(&writer).expect(200);
    assert_eq!(values("latest").rows().len(), "2 3 <b>".len());

    an_uploaded_archive_is_a_load(&all);
}

fn an_uploaded_archive_is_a_load(beam: &Server) {
    let zipped = |second: &str| {
        zip(&[("a.n3", "_:b <urn:z> 1 ."), ("README.md", "# Hello"), ("more/b", second)])
    };
    let form = |name: &str, content: &[u8]| {
        let head =
            format!("--b\r\nContent-Disposition: form-data; name=f; filename={name}\r\n\r\n");
        let body = [head.as_bytes(), content, b"\r\n--b--\r\n"].concat();
        beam.post("/store?graph=urn:z", "multipart/form-data; boundary=b", body)
    };
    let values = || beam.query("SELECT ?o { GRAPH <urn:z> { ?s ?p ?o } }").rows();
    form("all.zip", &zipped("_:b <urn:z> 1 .\noops")).refused(400, "all.zip/more/b:2:");
    form("a.csv", b"a,b\n1,2\n").refused(400, "this is a table");
    let archive = zipped("_:b <urn:z> 1 .");
    form("all.zip", &archive).header("idempotency-key", "z").expect(201);
    form("all.zip", &archive).header("idempotency-key", "z").expect(201);
    assert_eq!(values(), "1 1");
    beam.post("/store?graph=urn:z&file=again.zip", "application/zip", archive).expect(204);

    let newest = beam.get("/api/history?limit=1").expect(200).json();
    assert_eq!(newest["rows"][0]["load"]["files"], json!(["again.zip"]));
    let page = format!("/api/history?limit=1&page={}", newest["next_page"].as_str().unwrap());
    let row = beam.get(&page).expect(200).json()["rows"][0].clone();
    assert_eq!(json!([row["load"]["files"], row["inserted"]]), json!([["all.zip"], 2]));
    beam.get("/api/history?page=7").refused(400, "`page`");

    let load = row["load"]["id"].as_str().unwrap();
    let difference = beam.get(&format!("/api/difference?load={load}")).expect(200).json();
    assert_eq!(difference["changes"].as_array().unwrap().len(), 2);
    beam.request(Method::POST, &format!("/api/revert?load={load}&after=1"))
        .refused(400, "leave out");
    assert_eq!(
        beam.request(Method::POST, &format!("/api/revert?load={load}")).expect(200).json()["deleted"],
        2
    );
    assert_eq!(values(), "1 1");
}
