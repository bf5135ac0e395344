//! Loads and exports that meet signals, races and stopped nodes. The scripts `load*` and `export`
//! have the other cases.

use crate::processes::{Home, await_exit, fails, says, succeeds};
use beam_testbed::{TopologyBuilder, eventually};
use beam_wire::Role;
use rustix::process::Signal;

#[test]
fn a_load_goes_on_where_it_was_interrupted() {
    let home = Home::small();
    let cluster = home.dev();
    let facts = (0..20_000).map(|i| format!("_:b{i} <urn:p> \"{i}\" .\n"));
    home.write("facts.nt", String::from_iter(facts));
    let count = || home.rows("SELECT (COUNT(*) AS ?n) { ?s <urn:p> ?o }").parse::<u32>().unwrap();
    // This load commits one fact at a time, so that most of the file is left when the test sees the
    // first new ones.
    let slow_load = || {
        let before = count();
        let load = home.spawn("load facts.nt --batch 1 --in-flight 1");
        let waiting = eventually("the load has committed facts");
        waiting.sees_blocking(count, |loaded| *loaded > before + 2).unwrap();
        load
    };

    let mut load = slow_load();
    load.signal(Signal::INT).unwrap();
    assert_eq!(await_exit(&mut load).code(), Some(130), "{load}");
    for words in ["interrupted after", "Run the same command again"] {
        assert!(load.output().contains(words), "{load}");
    }

    let mut load = slow_load();
    load.kill().unwrap();
    assert!(load.output().contains("going on after"), "{load}");

    drop(cluster);
    fails(&home.run("load facts.nt --timeout 1"), 4, &[]);
    let _cluster = home.dev();
    says(&home.run("load facts.nt"), &["going on after"]);
    assert_eq!(count(), 20_000);
    says(&home.run("load facts.nt"), &["loaded 20,000 facts"]);
    assert_eq!(count(), 20_000);
}

#[test]
fn stopped_replicas_of_two_partitions_export_each_fact_once() {
    let views = [("1a", 1), ("1b", 1), ("2a", 2), ("2b", 2)];
    let mut nodes = TopologyBuilder::new(&["va"]).node("log", "va", &[Role::Log, Role::Api]);
    for (name, partition) in views {
        nodes = nodes.node(&format!("view-{name}"), "va", &[Role::View]).partition(partition, 2);
    }
    let home = Home::of(nodes);
    let mut cluster = home.dev();
    let turtle = "@prefix ex: <http://example.org/> .\n\nex:a ex:near ex:b .\n";
    home.write("a.ttl", turtle);
    succeeds(&home.run("load a.ttl"));
    cluster.process.stop().unwrap();

    let options = views.map(|(name, _)| format!("--data beam-data/nodes/view-{name}")).join(" ");
    assert_eq!(succeeds(&home.run(&format!("export --format ttl {options}"))), turtle);
}

/// Later batches are in flight when one is refused, so the number differs between runs.
#[test]
fn a_load_that_is_refused_for_a_special_graph_counts_all_that_it_has_committed() {
    let home = Home::small();
    let _cluster = home.dev();
    let plain = |numbers: std::ops::Range<u32>| {
        String::from_iter(numbers.map(|n| format!("<urn:s> <urn:p> <urn:o{n}> .\n")))
    };
    let special = "<urn:s> <urn:p> <urn:o> <http://www.openrdf.org/schema/sesame#nil> .\n";
    home.write("dump.nq", plain(0..50) + special + &plain(50..100));
    let load = home.run("load --batch 10 dump.nq");

    let facts = succeeds(&home.run(&["query", "--format", "csv", "SELECT ?o { ?s ?p ?o }"]))
        .lines()
        .count()
        - 1;
    let committed = format!("dump.nq: a batch was refused; the load has committed {facts} facts");
    fails(&load, 1, &[&committed, "sesame#nil", "another graph, or none"]);
}
