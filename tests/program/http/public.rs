//! Anonymous callers behind a proxy share a gateway.

use crate::inputs::{ENDLESS, numbers};
use crate::processes::{Expect, Home, becomes};

#[test]
fn a_greedy_address_takes_nothing_from_the_others() {
    let home = Home::small();
    home.token("public --anonymous --timeout 1000");
    let member = home.token("member");
    let (open, beam) = (home.dev(), home.gateway("--tokens tokens.json --behind-proxy"));
    open.put("default", numbers(2000)).expect(204);
    let endless = |from: &str| {
        let head =
            format!("POST /sparql HTTP/1.1\r\nHost: localhost\r\nX-Forwarded-For: {from}\r\n");
        beam.send(&format!(
            "{head}Content-Type: application/sparql-query\r\nContent-Length: {}\r\n\r\n{ENDLESS}",
            ENDLESS.len()
        ))
    };
    let small = |from: &str| beam.query("ASK { ?s ?p ?o }").header("x-forwarded-for", from);
    let running = || open.metric(&["beam_api_queries_running"]);

    // The client itself has written the first address.
    let greedy = Vec::from_iter((0..80).map(|n| endless(&format!("198.51.100.{n}, 192.0.2.1"))));
    let refusals = || beam.get("/metrics").bearer_auth(&member).expect(200).text();
    becomes(true, || refusals().contains(r#"cause="too_many_requests",aborted="false"} 16"#));
    becomes(2.0, running);
    small("192.0.2.2").expect(200);
    assert_eq!(running(), 2.0);

    let crowd = Vec::from_iter((10..26).map(|n| endless(&format!("192.0.2.{n}"))));
    becomes(12.0, running);
    small("192.0.2.1").bearer_auth(&member).expect(200);
    drop((greedy, crowd));
    becomes(200, || small("192.0.2.1").reply().status);
}
