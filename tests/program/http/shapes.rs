//! Shapes over HTTP and in `beam load`.

use crate::processes::{Expect, Home, error_of, succeeds};

const SHAPES: &str = "PREFIX sh: <http://www.w3.org/ns/shacl#> <urn:S> sh:targetClass <urn:Car> ; \
                      sh:path <urn:price> ; sh:maxInclusive 9 .";
const GRAPH: &str = "graph=http://rdf4j.org/schema/rdf4j%23SHACLShapeGraph";

#[test]
fn a_report_has_no_value_of_a_hidden_graph() {
    let home = Home::small();
    let open = home.dev();
    let [own, all] = ["own --role writer --read urn:own", "all --role writer"]
        .map(|arguments| home.token(arguments));
    let beam = home.gateway("--tokens tokens.json");
    open.put("graph=urn:hidden", "<urn:car> <urn:price> 'secret' .").expect(201);
    beam.put(GRAPH, SHAPES).bearer_auth(&all).refused(403, "only admins");
    open.put(GRAPH, SHAPES).expect(201);
    let car = "<urn:car> a <urn:Car> ; <urn:guess> 'wrong', 'secret' .";
    for (token, sees_all) in [(&own, false), (&all, true)] {
        let update = || beam.update(&format!("INSERT DATA {{ GRAPH <urn:own> {{ {car} }} }}"));
        let put = || beam.put("graph=urn:own", car);
        for write in [
            update(),
            update().header("idempotency-key", "a"),
            put(),
            put().header("accept", "application/problem+json"),
        ] {
            let report = write.bearer_auth(token).expect(422).text();
            assert!(
                report.contains("MaxInclusiveConstraintComponent")
                    && report.contains("secret") == sees_all,
                "{report}"
            );
        }
        let validation = beam.post(
            "/shacl",
            "text/turtle",
            SHAPES.replace("targetClass <urn:Car>", "targetNode <urn:car>"),
        );
        assert_eq!(validation.bearer_auth(token).expect(200).text().contains("secret"), sees_all);
    }
    beam.post("/shacl?graph=urn:hidden", "text/turtle", SHAPES)
        .bearer_auth(&own)
        .refused(403, "urn:hidden");
    beam.post("/shacl?graph=urn:own", "text/turtle", SHAPES)
        .bearer_auth(&own)
        .refused(404, "urn:own");
    home.write("car.ttl", car);
    assert!(error_of(&home.run("load car.ttl")).contains("must be at most 9"));
    assert_eq!(open.query("SELECT ?g { GRAPH ?g { ?s ?p ?o } }").rows(), "urn:hidden");
}

#[test]
fn a_report_says_what_was_skipped() {
    let home = Home::small();
    let beam = home.dev();
    let shapes = format!("{SHAPES} <urn:S> sh:pattern '(?<=a)b' .");
    beam.post("/shacl", "text/turtle", shapes.clone()).refused(400, "cannot be used");
    let report =
        beam.post("/shacl?skip-unusable-shapes=true", "text/turtle", shapes).expect(200).text();
    assert!(report.contains("<urn:beam:skipped>") && report.contains("cannot be used"), "{report}");

    succeeds(&home.run("config set skip-unusable-shapes true"));
    let shapes = format!("{SHAPES} <urn:S> sh:pattern '(?<=a)b' ; sh:select 'SELECT $this {{}}' .");
    let report = beam
        .put(GRAPH, shapes.clone())
        .header("prefer", "return=representation")
        .expect(201)
        .text();
    assert!(
        report.contains("is skipped, because") && report.contains("sh:select has no effect"),
        "{report}"
    );

    home.write("shapes.ttl", shapes);
    let load = format!("load shapes.ttl --graph {} --url {}", beam_client::SHAPES_GRAPH, beam.url);
    let said = String::from_utf8(home.run(&load).stderr).unwrap();
    assert!(said.contains("warning: the shapes: a constraint or target is skipped"), "{said}");
}

#[test]
fn a_load_under_shapes_is_one_transaction() {
    let home = Home::small();
    let beam = home.dev();
    let lines = |count, line: fn(usize) -> String| String::from_iter((0..count).map(line));
    // They are more than an upload sends without parts.
    let notes =
        lines(2000, |n| format!("<urn:S> sh:description 'a note that has the number {n}' .\n"));
    beam.put(GRAPH, format!("{SHAPES} <urn:S> sh:minCount 1 . {notes}")).expect(201);
    home.write("cars.ttl", lines(2500, |n| format!("<urn:car:{n}> a <urn:Car> .\n")));
    home.write("prices.ttl", lines(2500, |n| format!("<urn:car:{n}> <urn:price> 1 .\n")));
    home.write("dear.ttl", "<urn:car:7> <urn:price> 10, 2, 3 .");
    let facts = || beam.query("SELECT (COUNT(*) AS ?n) { ?s ?p ?o }").rows();

    assert!(error_of(&home.run("load prices.ttl cars.ttl dear.ttl")).contains("must be at most 9"));
    assert_eq!(facts(), "0");
    succeeds(&home.run("load cars.ttl prices.ttl"));
    assert_eq!(facts(), "5000");

    let error = error_of(&home.run("load --batch 1 dear.ttl"));
    let kept = facts().parse::<u32>().unwrap() - 5000;
    assert!(
        error.contains(&format!(
            "dear.ttl: a batch was refused; the load has committed {kept} fact"
        )),
        "{error}"
    );
    beam.post("/shacl", "text/turtle", "<urn:car> a <urn:Car> .")
        .refused(400, "there are no shapes");
}

#[test]
fn shapes_that_come_with_data_are_committed_after_it() {
    let home = Home::small();
    let beam = home.dev();
    let shapes =
        "PREFIX sh: <http://www.w3.org/ns/shacl#> <http://rdf4j.org/schema/rdf4j#SHACLShapeGraph> {
        <urn:S> sh:targetNode <urn:car> ; sh:path <urn:price> ; sh:minCount 1 }";
    home.write("shapes.trig", shapes);
    home.write("car.ttl", "a mistake");
    assert!(error_of(&home.run("load shapes.trig car.ttl")).contains("car.ttl:1"));
    home.write("car.ttl", "<urn:car> <urn:price> 1 .");
    succeeds(&home.run("load shapes.trig car.ttl"));
    beam.update("CLEAR ALL").expect(422);
}

#[test]
fn only_the_token_of_an_admin_uploads_a_linked_graph_of_shapes() {
    let home = Home::small();
    let open = home.dev();
    let [admin, writer] =
        ["admin --role admin", "writer --role writer"].map(|arguments| home.token(arguments));
    let beam = home.gateway("--tokens tokens.json");
    open.put(GRAPH, "<urn:cars> <http://www.w3.org/ns/shacl#shapesGraph> <urn:rules> .")
        .expect(201);

    beam.put("graph=urn:rules", SHAPES).bearer_auth(&writer).refused(403, "admin");
    beam.put("graph=urn:rules", SHAPES).bearer_auth(&admin).expect(201);
    beam.put("graph=urn:cars", "<urn:car> a <urn:Car> ; <urn:price> 10 .")
        .bearer_auth(&writer)
        .expect(422);
}
