//! Quotas, and the room that refused uploads take.

use crate::http::cluster::{Expect, Home, becomes, numbers};
use reqwest::Method;

#[test]
fn a_database_beyond_its_quota_answers_inserts_with_507() {
    let home = Home::small();
    let beam = home.dev();
    assert!(home.run("database create shop --quota 1parsec").unwrap_err().contains("is no size"));
    home.run("database create shop --quota 64KiB").unwrap();
    assert_eq!(home.run("config get quota --database shop").unwrap(), "64KiB");

    let upload = |count| beam.post("/db/shop/store?default", "text/turtle", numbers(count));
    // The first part of an upload counts, so a quota below its size may refuse its next entry.
    home.run("config set quota 1GiB --database shop").unwrap();
    upload(20_000).expect(204);
    home.run("config set quota 64KiB --database shop").unwrap();
    becomes(507, || upload(20_001).reply().status);
    let refusal = upload(1).refused(507, "beam config set quota SIZE --database shop");
    assert_eq!(refusal.json()["code"], "storage");
    std::fs::write(home.path("more.ttl"), numbers(30_000)).unwrap();
    assert!(home.run("load more.ttl --database shop").unwrap_err().contains("its quota is 64 KiB"));
    beam.post("/store?default", "text/turtle", numbers(1)).expect(204);
    beam.get("/health/write").expect(200);

    beam.request(Method::DELETE, "/db/shop/store?default").expect(204);
    becomes(204, || upload(1).reply().status);
    home.run("config unset quota --database shop").unwrap();
    home.run("load more.ttl --database shop").unwrap();
    upload(1).expect(204);
}

#[test]
fn a_refused_upload_leaves_no_parts() {
    let home = Home::small();
    let beam = home.dev();
    let entries = || beam.metric(&["beam_log_committed_index"]);
    let before = entries();
    let broken = numbers(300_000) + "<urn:no> <urn:object> .\n";
    beam.post(
        "/store?default",
        "application/n-triples",
        broken.replace("> <urn:p> ", "> <urn:p> _:b"),
    )
    .expect(400);
    assert!(entries() > before + 2.0, "the upload has had no parts");

    // The metric is a sample.
    std::thread::sleep(beam_control::telemetry::vitals::SAMPLE_EVERY);
    becomes(0.0, || beam.metric(&["beam_view_uncommitted_bytes"]));
}
