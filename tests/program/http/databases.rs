//! The past of a dropped database. The scripts `databases` and `databases-tokens` have the rest.

use crate::processes::{Expect, Home};
use reqwest::Method;

#[test]
fn only_an_admin_of_all_databases_reads_a_dropped_one() {
    let home = Home::small();
    let root = home.token("root --role admin");
    let owner = home.token("owner --role admin --database shop");
    let reader = home.token("reader --all-databases");
    let beam = home.serve("--public");
    let create = || beam.request(Method::POST, "/db/$/datasets?dbName=shop").bearer_auth(&root);
    let write = |text: &str| {
        let update = beam.post("/db/shop/update", "application/sparql-update", text);
        update.bearer_auth(&owner).expect(204).header("beam-version").to_owned()
    };

    create().expect(200);
    let before = write("INSERT DATA { <urn:a> <urn:p> <urn:early> }");
    let last = write("INSERT DATA { <urn:b> <urn:p> <urn:secret> }");
    let reads = [
        format!("/db/shop?at={last}"),
        format!("/db/shop/store?default&at={last}"),
        format!("/db/shop/query?query=SELECT * {{ ?s ?p ?o }}&at={last}"),
        format!("/db/shop/api/difference?after={before}&until={last}"),
        format!("/db/shop/api/history?until={last}"),
        format!("/db/shop/api/settings?at={last}"),
    ];
    let statuses = |token: &String| {
        reads.each_ref().map(|path| beam.get(path).bearer_auth(token).reply().status)
    };
    assert_eq!(statuses(&owner), [200; 6]);

    beam.request(Method::DELETE, "/db/$/datasets/shop").bearer_auth(&root).expect(200);
    assert_eq!([&owner, &reader, &root].map(statuses), [[404; 6], [404; 6], [200; 6]]);

    // A new database with the same name opens nothing of the dropped one.
    create().expect(200);
    assert_eq!([&owner, &reader, &root].map(statuses), [[404; 6], [404; 6], [200; 6]]);
    assert!(beam.get(&reads[0]).bearer_auth(&root).expect(200).text().contains("urn:secret"));
    let revert = format!("/db/shop/api/revert?after={before}&until={last}&plan=true");
    beam.request(Method::POST, &revert).bearer_auth(&owner).refused(404, "was created at");

    write("INSERT DATA { <urn:a> <urn:p> <urn:new> }");
    for since in [before.as_str(), "-1h", "1"] {
        let history = beam.get(&format!("/db/shop/api/history?since={since}"));
        let history = history.bearer_auth(&owner).expect(200).json();
        let transactions = history["transactions"].as_array().unwrap().iter();
        let inserted = transactions.filter_map(|listed| listed["inserted"].as_u64());
        assert_eq!(inserted.sum::<u64>(), 1, "{history}");
    }
}
