//! The list of running queries, from which the web page cancels them. The script `page` has its
//! other requests.

use crate::inputs::{ENDLESS, numbers};
use crate::processes::{Expect, Home, Server, becomes, succeeds};
use beam_testbed::Process;
use reqwest::Method;
use serde_json::{Value, json};
use std::io::Read;

#[test]
fn running_queries_are_listed_and_cancelled() {
    let home = Home::small();
    let open = home.dev();
    open.put("graph=urn:own", numbers(1000)).expect(201);
    open.post("/api/settings?union-default-graph=true", "text/plain", "").expect(200);

    a_token_sees_and_cancels_only_its_own_queries(&home);
    a_cancelled_result_does_not_end_like_a_whole_one(&open);
    an_admin_cancels_the_query_of_another_client(&home, &open);
}

fn a_token_sees_and_cancels_only_its_own_queries(home: &Home) {
    succeeds(&home.run("database create shop"));
    let own = home.token("own --role writer --read urn:own");
    let admin = home.token("admin --role admin");
    let strangers = ["reader", "shop --role admin --database shop"].map(|line| home.token(line));
    let beam = home.gateway("--tokens tokens.json");
    let list = |token: &str| {
        beam.get("/api/queries").bearer_auth(token).expect(200).json()["queries"].clone()
    };

    for canceller in [&own, &admin] {
        std::thread::scope(|scope| {
            let query = scope.spawn(|| beam.query(ENDLESS).bearer_auth(&own).reply());
            becomes(json!(ENDLESS), || list(&own)[0]["query"].clone());
            let listed = list(&admin)[0].take();
            assert_eq!([&listed["token"], &listed["database"]], ["own", "default"]);

            let path = format!("/api/queries/{}", list(&own)[0]["id"].as_str().unwrap());
            for stranger in &strangers {
                assert_eq!(list(stranger), json!([]));
                beam.request(Method::DELETE, &path).bearer_auth(stranger).refused(404, "no query");
            }
            beam.request(Method::DELETE, &path).bearer_auth(canceller).expect(204);
            assert!(query.join().unwrap().text().contains("was cancelled"));
        });
        assert_eq!(list(&own), json!([]));
    }
}

fn a_cancelled_result_does_not_end_like_a_whole_one(beam: &Server) {
    let text = "SELECT * { ?a ?b ?c . ?d ?e ?f . ?g ?h ?i }";
    let mut response = beam.query(text).header("accept", "text/csv").send().unwrap();
    assert_eq!(response.status(), 200);
    cancel(beam, text);
    assert!(response.read_to_end(&mut Vec::new()).is_err());
}

fn an_admin_cancels_the_query_of_another_client(home: &Home, beam: &Server) {
    let text = format!("{ENDLESS} # from the command line");
    let mut client = Process::spawn(home.command("query").arg(&text)).unwrap();
    assert!(cancel(beam, &text)["client"].is_string());
    becomes(true, || client.exit_status().is_some());
    assert!(client.output().contains("cancelled"), "{client}");
}

/// Cancels the query with this text once it is listed, and returns its entry.
fn cancel(beam: &Server, text: &str) -> Value {
    let find = || {
        let list = beam.get("/api/queries").expect(200).json();
        list["queries"].as_array().unwrap().iter().find(|query| query["query"] == text).cloned()
    };
    becomes(true, || find().is_some());
    let query = find().unwrap();
    beam.request(Method::DELETE, &format!("/api/queries/{}", query["id"].as_str().unwrap()))
        .expect(204);
    query
}
