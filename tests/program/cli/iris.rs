//! All options that take an IRI read it in the same way.

use crate::processes::{Home, fails, says, succeeds, text};

const SHAPES: &str =
    "PREFIX sh: <http://www.w3.org/ns/shacl#> [] sh:targetObjectsOf <urn:p> ; sh:maxInclusive 0 .";

#[test]
fn a_prefixed_name_is_the_same_graph_in_all_commands() {
    let home = Home::empty();
    let prints = |line: &str, part: &str| {
        let output = succeeds(&home.run(line));
        assert!(output.contains(part), "{line}: {output}");
    };
    home.write("a.ttl", "<ann> <urn:p> 1 .");
    home.write("s.ttl", SHAPES);
    fails(&home.run("token create early --read x:g"), 1, &["angle brackets"]);
    let mut server = home.serve("");
    fails(&home.run("load --graph ex:old a.ttl"), 1, &["no known prefix"]);
    succeeds(&home.run("load --graph <ex:old> a.ttl"));
    succeeds(&home.run("config set prefix.ex http://example.org/"));

    succeeds(&home.run("load --graph ex:people --base ex: a.ttl"));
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
        fails(
            &home.run(&format!("validate --shapes s.ttl --graph {name}")),
            1,
            &["does not conform"],
        );
        succeeds(&home.run(&format!("token create t --role writer --read none --write {name}")));
        assert_eq!(succeeds(&home.run("token list")).matches(iri).count(), 2);
        succeeds(&home.run("token revoke t"));
    }
    fails(
        &home.run("validate --shapes s.ttl --graph ex:staff"),
        1,
        &["<http://example.org/staff> does not exist"],
    );
    fails(&home.run("export --graph ex:a|b"), 2, &["IRI"]);
    says(&home.run("index add --no-wait --predicate ex:name"), &["<http://example.org/name>"]);
    fails(&home.run("index add --predicate exx:name"), 1, &["no known prefix"]);

    succeeds(&home.run("load --graph <ex:people> a.ttl"));
    fails(&home.run("export --graph ex:people"), 1, &["two graphs", "'<ex:people>'"]);
    prints("export --graph <ex:people>", "<ex:people> .");
    fails(&home.run("load --replace --graph ex:people a.ttl"), 1, &["two graphs"]);
    succeeds(&home.run(&["update", "DROP GRAPH <ex:people>"]));

    succeeds(&home.run("load --graph <ex:gone> a.ttl"));
    succeeds(&home.run(&["update", "DROP GRAPH <ex:gone>"]));
    prints("history --graph ex:gone --json", "\"deleted\": 1");

    an_error_does_not_control_the_terminal(&home);
    server.process.stop().unwrap();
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
