//! All options that take an IRI read it in the same way.

use crate::cli::BEAM;
use crate::cli::serve::serve;
use beam_testbed::Home;
use beam_testbed::output::{fails, succeeds, text};

const SHAPES: &str =
    "PREFIX sh: <http://www.w3.org/ns/shacl#> [] sh:targetObjectsOf <urn:p> ; sh:maxInclusive 0 .";

#[test]
fn a_prefixed_name_is_the_same_graph_in_all_commands() {
    let home = Home::empty(BEAM).unwrap();
    let run = |line: &str| home.run(&Vec::from_iter(line.split(' ')));
    let prints = |line: &str, part: &str| {
        let output = succeeds(&run(line));
        assert!(output.contains(part), "{line}: {output}");
    };
    std::fs::write(home.path().join("a.ttl"), "<ann> <urn:p> 1 .").unwrap();
    std::fs::write(home.path().join("s.ttl"), SHAPES).unwrap();
    fails(&run("token create early --read x:g"), 1, &["angle brackets"]);
    let mut server = serve(&home, &[]);
    fails(&run("load --graph ex:old a.ttl"), 1, &["no known prefix"]);
    succeeds(&run("load --graph <ex:old> a.ttl"));
    succeeds(&run("config set prefix.ex http://example.org/"));

    succeeds(&run("load --graph ex:people --base ex: a.ttl"));
    assert_eq!(
        succeeds(&home.run(&["query", "ASK { GRAPH ex:people { ex:ann ?p ?o } }"])),
        "true\n"
    );
    let people = "http://example.org/people";
    let names =
        [("ex:people", people), ("<http://example.org/people>", people), ("ex:old", "ex:old")];
    for (name, iri) in names {
        prints(&format!("export --graph {name}"), &format!("<{iri}> ."));
        prints(&format!("history --graph {name} --json"), "\"inserted\": 1");
        fails(&run(&format!("validate --shapes s.ttl --graph {name}")), 1, &["does not conform"]);
        succeeds(&run(&format!("token create t --role writer --read none --write {name}")));
        assert_eq!(succeeds(&run("token list")).matches(iri).count(), 2);
        succeeds(&run("token revoke t"));
    }
    fails(
        &run("validate --shapes s.ttl --graph ex:staff"),
        1,
        &["<http://example.org/staff> does not exist"],
    );
    fails(&run("export --graph ex:a|b"), 2, &["IRI"]);
    fails(&run("index add --no-wait --predicate ex:name"), 0, &["<http://example.org/name>"]);
    fails(&run("index add --predicate exx:name"), 1, &["no known prefix"]);

    succeeds(&run("load --graph <ex:people> a.ttl"));
    fails(&run("export --graph ex:people"), 1, &["two graphs", "'<ex:people>'"]);
    prints("export --graph <ex:people>", "<ex:people> .");
    fails(&run("load --replace --graph ex:people a.ttl"), 1, &["two graphs"]);
    succeeds(&home.run(&["update", "DROP GRAPH <ex:people>"]));

    succeeds(&run("load --graph <ex:gone> a.ttl"));
    succeeds(&home.run(&["update", "DROP GRAPH <ex:gone>"]));
    prints("history --graph ex:gone --json", "\"deleted\": 1");

    an_error_does_not_control_the_terminal(&home);
    server.stop().unwrap();
    for (name, iri) in names {
        prints(
            &format!("export --data beam-data/nodes/dc1-1 --graph {name}"),
            &format!("<{iri}> ."),
        );
    }
}

fn an_error_does_not_control_the_terminal(home: &Home) {
    let search = r"ASK { VALUES ?words { 'x\u001b[31m' } ?s <http://jena.apache.org/text#query> (<urn:p> ?words) }";
    for arguments in [["query", search], ["load", "x\u{1b}[31m.ttl"]] {
        let error = text(&home.run(&arguments));
        assert!(error.contains("[31m") && !error.contains('\u{1b}'), "{error:?}");
    }
}
