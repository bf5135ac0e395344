//! Quotas, and the room that refused uploads take.

use crate::inputs::numbers;
use crate::processes::{Expect, Home, becomes, error_of, succeeds};
use reqwest::Method;

#[test]
fn a_database_beyond_its_quota_answers_inserts_with_507() {
    let home = Home::small();
    let beam = home.dev();
    assert!(error_of(&home.run("database create shop --quota 1parsec")).contains("is no size"));
    succeeds(&home.run("database create shop --quota 64KiB"));
    assert_eq!(succeeds(&home.run("config get quota --database shop")), "64KiB\n");

    let upload = |count| beam.post("/db/shop/store?default", "text/turtle", numbers(count));
    // The first part of an upload counts, so a quota below its size may refuse its next entry.
    succeeds(&home.run("config set quota 1GiB --database shop"));
    upload(20_000).expect(204);
    succeeds(&home.run("config set quota 64KiB --database shop"));
    becomes(507, || upload(20_001).reply().status);
    let refusal = upload(1).refused(507, "beam config set quota SIZE --database shop");
    assert_eq!(refusal.json()["code"], "storage");
    home.write("more.ttl", numbers(30_000));
    assert!(error_of(&home.run("load more.ttl --database shop")).contains("its quota is 64 KiB"));
    beam.post("/store?default", "text/turtle", numbers(1)).expect(204);
    beam.get("/health/write").expect(200);

    beam.request(Method::DELETE, "/db/shop/store?default").expect(204);
    becomes(204, || upload(1).reply().status);
    succeeds(&home.run("config unset quota --database shop"));
    succeeds(&home.run("load more.ttl --database shop"));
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
