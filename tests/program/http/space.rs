//! The room that refused uploads take.

use crate::inputs::numbers;
use crate::processes::{Expect, Home, becomes};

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
