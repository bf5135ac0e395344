//! Validation gives the reports of the W3C's tests, and a commit is refused exactly if its version
//! would not conform.

use super::rows::rows;
use crate::in_process::{Layout, LocalCluster, PREFIXES};
use beam_client::{
    Builder, ClientError, Inference, OnConflict, Position, Revert, SHAPES_GRAPH, Statement, Term,
    ValidationReport,
};
use beam_engine::testing::{Database, w3c};
use beam_rdf::convert::from_quad;
use beam_wire::Code;
use beam_wire::env::Sizes;
use oxrdf::Dataset;
use oxrdfio::{RdfFormat, RdfParser};

pub fn validate(
    cluster: &LocalCluster,
    shapes: &[[Term; 3]],
) -> Result<ValidationReport, ClientError> {
    cluster
        .block_on(cluster.client.validate(&Statement::validation(shapes, None)?, Position::Latest))
}

/// The facts of a `file:` URL.
fn read(url: &str) -> (Dataset, Vec<[Term; 3]>) {
    let text = std::fs::read(url::Url::parse(url).unwrap().to_file_path().unwrap()).unwrap();
    let quads = Vec::from_iter(
        RdfParser::from_format(RdfFormat::Turtle)
            .with_base_iri(url)
            .unwrap()
            .for_slice(&text)
            .map(Result::unwrap),
    );
    (
        quads.iter().cloned().collect(),
        quads.into_iter().map(|quad| from_quad(quad).unwrap().fact).collect(),
    )
}

fn is(term: &Term, end: &str) -> bool {
    matches!(term, Term::Iri(iri) if iri.ends_with(end))
}

/// The results of a report without their messages, and with copies of their paths. Blank nodes of
/// shapes and data keep their labels.
fn comparable(triples: &[[Term; 3]], node: &Term) -> Vec<String> {
    let property = |[_, predicate, object]: &[Term; 3]| {
        let is_foreign = ["#focusNode", "#value", "#sourceShape", "#sourceConstraint"]
            .iter()
            .any(|end| is(predicate, end));
        match object {
            Term::Blank(_) if !is_foreign => {
                format!("{predicate:?} [{}]", comparable(triples, object).join("; "))
            }
            _ => format!("{predicate:?} {object:?}"),
        }
    };
    let mut properties = Vec::from_iter(
        triples
            .iter()
            .filter(|[s, p, _]| s == node && !is(p, "#resultMessage") && !is(p, "#detail"))
            .map(property),
    );
    properties.sort();
    properties
}

#[test]
fn the_w3c_tests_of_shacl_pass() {
    let Some(suite) = w3c::suite("w3c-more", "shacl") else { return };
    let files = beam_load::files::find(&[suite.canonicalize().unwrap()], &Default::default())
        .unwrap()
        .found;
    for partitions in [1, 2] {
        let mut cluster = LocalCluster::start(partitions);
        if partitions == 2 {
            cluster = cluster.in_second_database();
        }
        let (mut count, mut failures) = (0, Vec::new());
        for url in files.iter().map(|file| url::Url::from_file_path(file).unwrap().to_string()) {
            let test = read(&url);
            let object = |end| {
                test.1
                    .iter()
                    .find(|[_, predicate, _]| is(predicate, end))
                    .map(|[.., object]| object)
            };
            let (Some(Term::Iri(data)), Some(Term::Iri(shapes))) =
                (object("#dataGraph"), object("#shapesGraph"))
            else {
                continue;
            };
            let [data, shapes] =
                [data, shapes].map(|own| if *own == url { test.clone() } else { read(own) });
            cluster.replace(&data.0);
            let expected = object("manifest#result")
                .filter(|result| !is(result, "#Failure"))
                .map(|result| comparable(&test.1, result));
            let found = validate(&cluster, &shapes.1)
                .map(|report| comparable(&report.triples, &report.triples[0][0]));
            if found.as_ref().ok() != expected.as_ref() {
                failures.push(format!("{url}\n{found:#?}\nexpected {expected:#?}"));
            }
            count += 1;
        }
        assert!(
            count > 90 && failures.is_empty(),
            "of {count} on {partitions}:\n{}",
            failures.join("\n")
        );
    }
}

fn iri(text: &str) -> Term {
    Term::Iri(text.into())
}

#[track_caller]
fn violates<T: std::fmt::Debug>(outcome: Result<T, ClientError>) {
    assert!(
        matches!(
            &outcome,
            Err(ClientError::Violation(own))
                if own.report.results()[0].focus == iri("x:car")
        ),
        "{outcome:?}"
    );
}

#[test]
fn shapes_hold_on_every_route() {
    let cluster = LocalCluster::start(2);
    let writer = cluster.writer();
    let owned_by = |owner: &str| ["x:car", "x:owner", owner].map(iri);
    let shape =
        ":S sh:targetClass :Car ; sh:property [ sh:path :owner ; sh:minCount 1 ; sh:maxCount 1 ]";
    let add_shape = format!("INSERT DATA {{ GRAPH <{SHAPES_GRAPH}> {{ {shape} }} }}");
    cluster.write("INSERT DATA { :car a :Car }").unwrap();
    violates(cluster.write(&add_shape));
    let after = cluster.version();
    cluster
        .write(&format!("INSERT DATA {{ GRAPH :g {{ :car :owner :ann }} }}; {add_shape}"))
        .unwrap();
    let until = cluster.version();
    violates(cluster.write("DROP GRAPH :g"));
    cluster.block_on(async {
        assert_eq!(
            writer.update(&format!("DROP GRAPH <{SHAPES_GRAPH}>")).await.unwrap_err().code(),
            Some(Code::Denied)
        );
        let mut blind = Builder::new();
        blind.insert(owned_by("x:bob"), None).unwrap();
        violates(writer.write(blind).await);
        violates(writer.transaction(|tx| async move { tx.insert(owned_by("x:bob"), None) }).await);
        violates(
            writer
                .revert(
                    &Revert {
                        after,
                        until,
                        subset: Default::default(),
                        on_conflict: OnConflict::Refuse,
                    },
                    drop,
                )
                .await,
        );
        let mut large = writer.bulk().await.unwrap();
        large.insert(owned_by("x:bob"), None).await.unwrap();
        for number in 0..40 {
            large
                .insert(
                    [iri("x:filler"), iri("x:text"), Term::string(format!("{number:50000}"))],
                    None,
                )
                .await
                .unwrap();
        }
        violates(large.commit().await);

        // A write that is sent again has been committed, although it would break the shapes by now.
        let sale = |from, to| {
            format!(
                "DELETE DATA {{ GRAPH <x:g> {{ <x:car> <x:owner> {from} }} }}; INSERT DATA {{ \
                 GRAPH <x:g> {{ <x:car> <x:owner> {to} }} }}"
            )
        };
        let (_, id) = writer.new_id().await.unwrap();
        let first = writer.update_as(id, &sale("<x:ann>", "1")).await.unwrap().version;
        let (a, b) = (sale("1", "2"), sale("1", "3"));
        let (a, b) = tokio::join!(biased; writer.update(&a), cluster.client.update(&b));
        assert_ne!(a.is_ok(), b.is_ok());
        violates(a.and(b));
        assert_eq!(writer.update_as(id, &sale("<x:ann>", "1")).await.unwrap().version, first);
    });
    assert_eq!(rows(&cluster, "GRAPH ?g { ?s ?p ?o }").len(), 1);
    cluster.write("CLEAR ALL").unwrap();
    violates(cluster.write("INSERT DATA { :car a :Car }"));
}

/// A scan of named graphs then leaves out three graphs. The writes have their facts merged into one
/// segment.
#[test]
fn neither_shapes_nor_settings_are_data() {
    let mut cluster = LocalCluster::start(1);
    cluster.block_on(cluster.client.set_inference(Inference::Rdfs)).unwrap();
    cluster.infer = Some(false);
    cluster
        .write(&format!("INSERT DATA {{ :s :p 0 GRAPH <{SHAPES_GRAPH}> {{ :s :p 1 }} }}"))
        .unwrap();
    for count in 1..40 {
        cluster.write(&format!("INSERT DATA {{ GRAPH :g {{ :s :p {count} }} }}")).unwrap();
        assert_eq!(rows(&cluster, "GRAPH ?g { ?s ?p ?o }").len(), count);
    }
}

#[test]
fn a_query_reads_a_list_of_the_shapes_graph() {
    let cluster = LocalCluster::start(1);
    let select = "PREFIX rdf: <http://www.w3.org/1999/02/22-rdf-syntax-ns#> SELECT $this { $this \
                  <x:seats> ?n FILTER NOT EXISTS { GRAPH $shapesGraph { $currentShape \
                  <x:allows>/rdf:rest*/rdf:first ?n } } }";
    let shape = format!(
        ":S sh:targetNode :car ; :allows (2 4 5) ; sh:sparql [ sh:select '{select}' ; sh:message \
         'see {{?value}}' ]"
    );
    cluster
        .write(&format!("INSERT DATA {{ :car :seats 2, 5 GRAPH <{SHAPES_GRAPH}> {{ {shape} }} }}"))
        .unwrap();
    let error = cluster.write("INSERT DATA { :car :seats 3 }").unwrap_err();
    assert!(error.to_string().contains("see <x:car>"), "{error}");
}

#[test]
fn shapes_that_cannot_be_kept_are_refused() {
    let cluster = LocalCluster::start(1);
    for (constraint, says) in [
        ("sh:not :S", "refers to itself"),
        ("sh:path :p ; sh:minCount 'one'", "whole number"),
        (
            "sh:in 1 ; sh:property [ sh:path :zip ; sh:pattern '(?=a)' ], [ sh:path :p ; \
             sh:maxCount -1 ]",
            "3 obstacles",
        ),
        ("sh:property [ sh:path :zip ; sh:pattern '(?=a)' ]", "with the path <x:zip>"),
        ("sh:in :list", "must be a list"),
        ("sh:pattern '('", "regular expression"),
        ("sh:sparql [ sh:select 'SELECT $this { FILTER(NOW()) }' ]", "cannot call NOW"),
        ("sh:sparql [ sh:select 'SELECT $this { MINUS {} }' ]", "no MINUS"),
    ] {
        let error = cluster
            .write(&format!(
                "INSERT DATA {{ GRAPH <{SHAPES_GRAPH}> {{ :S sh:targetClass :C ; {constraint} }} \
                 }}"
            ))
            .unwrap_err();
        assert!(error.to_string().contains(says), "{error}");
    }
}

pub fn stored(cluster: &LocalCluster) -> Vec<[Term; 3]> {
    let reading = async {
        cluster.client.graph(Some(&iri(SHAPES_GRAPH)), Position::Latest).await?.all().await
    };
    cluster.block_on(reading).unwrap().triples
}

fn with_shapes(shapes: &str, data: &str) -> LocalCluster {
    let cluster = Layout::partitions(1).sizes(Sizes::default()).start();
    cluster
        .write(&format!("INSERT DATA {{ {data} GRAPH <{SHAPES_GRAPH}> {{ {shapes} }} }}"))
        .unwrap();
    cluster
}

/// Whether the shapes let some facts in.
#[track_caller]
fn passes(cluster: &LocalCluster, facts: &str) -> bool {
    match cluster.write(&format!("INSERT DATA {{ {facts} }}")) {
        Err(ClientError::Violation(_)) => false,
        outcome => outcome.map(|()| true).unwrap(),
    }
}

#[test]
fn recursion_ends_on_cycles_and_long_lists() {
    let shapes = ":S sh:targetNode :n0 ; sh:property [ sh:path :next ; sh:node :S ], [ sh:path \
                  :bad ; sh:maxCount 0 ]";
    let cluster = with_shapes(
        shapes,
        &String::from_iter((0..300).map(|n| format!(":n{n} :next :n{} . ", (n + 1) % 300))),
    );
    assert!(!passes(&cluster, ":n299 :bad 1"));
    assert!(passes(&cluster, ":a :next :b . :b :next :a, :c . :c :bad 1"));
    assert!(!passes(&cluster, ":n7 :next :a"));
}

#[test]
fn shared_shapes_take_no_exponential_time() {
    let layer = |n: usize| {
        let next = n + 1;
        format!(
            ":L{n} sh:and (:L{next} :L{next}) ; sh:property [ sh:path :p ; sh:node :L{next} ], [ sh:path :q ; sh:node :L{next} ] .
             :A{n} sh:path :p ; sh:property :A{next}, :B{next} . :B{n} sh:path :q ; sh:property :A{next}, :B{next} . "
        )
    };
    let ends = ":L0 sh:targetClass :Doc ; sh:property :A0 . :L30 sh:property :A30 . :A30 sh:path \
                :bad ; sh:maxCount 0 . :B30 sh:path :p";
    let cluster = with_shapes(&(String::from_iter((0..30).map(layer)) + ends), "");
    assert!(passes(&cluster, ":a a :Doc ; :p :a ; :q :a"));
    assert!(!passes(&cluster, ":a :bad 1"));
    assert!(!passes(&cluster, ":b a :Doc ; :p :b ; :q :b ; :bad 1"));
}

#[test]
fn nested_closures_take_no_exponential_time() {
    // In each round of a closure, the one inside of it would go round the whole ring again.
    let around = |inner| format!("[ sh:zeroOrMorePath [ sh:alternativePath (:p ({inner} :q)) ] ]");
    let path = (0..10).fold(":p".to_owned(), |inner, _| around(inner));
    let ring = String::from_iter((0..20).map(|n| format!(":n{n} :p :n{} . ", (n + 1) % 20)));
    let cluster =
        with_shapes(&format!(":S sh:targetNode :n0 ; sh:path {path} ; sh:nodeKind sh:IRI"), &ring);
    assert_eq!([":n3 :p :n1", ":n2 :p 1"].map(|facts| passes(&cluster, facts)), [true, false]);
}

#[test]
fn a_refusal_says_why_a_nested_shape_has_failed() {
    let address = "[ sh:property [ sh:path :zip ; sh:minCount 1 ; sh:message 'needs a zip' ] ]";
    let cluster = with_shapes(
        &format!(":S sh:targetClass :Firm ; sh:property [ sh:path :at ; sh:node {address} ]"),
        ":old :at :secret",
    );
    let refusal = |facts| match cluster.write(&format!("INSERT DATA {{ {facts} }}")) {
        Err(ClientError::Violation(violation)) => violation,
        other => panic!("{other:?}"),
    };
    assert!(
        refusal(":new a :Firm ; :at :home")
            .to_string()
            .contains("\n    <x:home> <x:zip>: needs a zip")
    );

    let hidden = refusal(":old a :Firm . :secret :is :guessed");
    assert_eq!(hidden.report.results()[0].details[0].focus, iri("x:secret"));
    assert!(!format!("{:?}", hidden.restricted).contains("secret"));
}

#[test]
fn classes_and_named_values_of_the_shapes_graph_count() {
    let shapes = ":Element a owl:Class, sh:NodeShape ; sh:property [ sh:path :kind ; sh:minCount 1 ; sh:class :Kind ] .
        :Package rdfs:subClassOf :Element . :library a :Kind . :example a :Package";
    let cluster = with_shapes(shapes, ":Wheel rdfs:subClassOf :Package");
    let writes = [
        ":a a :Package",
        ":a a :Wheel",
        ":a a :Wheel ; :kind :other",
        ":a a :Wheel ; :kind :library",
    ];
    assert_eq!(writes.map(|facts| passes(&cluster, facts)), [false, false, false, true]);
}

/// A view validates with one partition, and an api node with two. Neither has the terms of the
/// vocabulary.
#[test]
fn the_queries_of_a_request_see_its_vocabulary() {
    let select = "SELECT $this ?value { $this a/rdfs:subClassOf* ?class . ?class <x:note> ?value }";
    let target = "SELECT DISTINCT ?this { ?this a ?class . ?class rdfs:subClassOf <x:Car> }";
    let note = "a text that is too long to lie in its id";
    let text = format!(
        "{PREFIXES} :Van rdfs:subClassOf :Car . :Car :note '{note}' . :sample a :Van .
        :S sh:target [ sh:select '{target}' ] ; sh:sparql [ sh:select '{select}' ] ."
    );
    let parsed = RdfParser::from_format(RdfFormat::Turtle).for_slice(&text);
    let shapes = Vec::from_iter(parsed.map(|quad| from_quad(quad.unwrap()).unwrap().fact));
    for partitions in [1, 2] {
        let cluster = LocalCluster::start(partitions);
        let nodes =
            String::from_iter((0..50).map(|n| format!(":van{n} a :Van . :boat{n} a :Boat . ")));
        cluster.write(&format!("INSERT DATA {{ {nodes} }}")).unwrap();
        let values = Vec::from_iter(
            validate(&cluster, &shapes).unwrap().results().into_iter().map(|own| own.value),
        );
        assert_eq!(values, vec![Some(Term::string(note)); 50]);
    }
}

#[test]
fn a_setting_skips_what_cannot_run() {
    let cluster = LocalCluster::start(2);
    let skip = |is_on| cluster.block_on(cluster.client.set_skip_unusable_shapes(is_on));
    let shapes = ":S sh:targetClass :Car ; sh:property [ sh:path :id ; sh:minCount 1 ; sh:pattern \
                  '(?<=a)b' ]";
    let load =
        || cluster.write(&format!("INSERT DATA {{ GRAPH <{SHAPES_GRAPH}> {{ {shapes} }} }}"));
    assert!(load().unwrap_err().to_string().contains("skip-unusable-shapes"));

    skip(true).unwrap();
    load().unwrap();
    assert_eq!(
        [":car a :Car", ":car a :Car ; :id 'x'"].map(|facts| passes(&cluster, facts)),
        [false, true]
    );
    assert_eq!(validate(&cluster, &stored(&cluster)).unwrap().skipped().len(), 1);
    assert_eq!(skip(false).unwrap_err().code(), Some(Code::Invalid));
}

#[test]
fn datatypes_with_a_grammar_are_checked() {
    let cases = [
        ("dateTimeStamp", "2020-01-01T00:00:00Z", "2020-01-01T00:00:00"),
        ("dateTimeStamp", "2020-02-29T00:00:00+01:00", "2021-02-29T00:00:00Z"),
        ("gMonthDay", "--02-29", "--02-30"),
        ("gMonthDay", "--02-29+01:00", "--04-31"),
        ("hexBinary", "0aFF", "abc"),
        ("base64Binary", "QUJD QQ==", "QR=="),
        ("language", "de-AT", "not a tag"),
        ("normalizedString", " a  b", "a\\n"),
        ("token", "a b", "a  b"),
        ("NMTOKEN", "1.a", "a b"),
        ("Name", "a:b", "1a"),
        ("NCName", "é-1", "a:b"),
        ("QName", "a:b", "a:b:c"),
    ];
    let xsd = |name| format!("<http://www.w3.org/2001/XMLSchema#{name}>");
    let shapes = cases.map(|(name, ..)| {
        format!(":{name} sh:targetObjectsOf :{name} ; sh:datatype {} . ", xsd(name))
    });
    let cluster = with_shapes(&shapes.concat(), "");
    for (name, valid, invalid) in cases {
        assert_eq!(
            [valid, invalid]
                .map(|text| passes(&cluster, &format!(":s :{name} '{text}'^^{}", xsd(name)))),
            [true, false],
            "{name}"
        );
    }
}

#[test]
fn a_setting_lets_warnings_pass() {
    let shapes = ":S sh:targetClass :Car ; sh:property [ sh:path :owner ; sh:minCount 1 ; \
                  sh:severity sh:Warning ], [ sh:path :id ; sh:maxCount 1 ]";
    let cluster = with_shapes(shapes, "");
    let allow = |is_on| cluster.block_on(cluster.client.set_allow_shacl_warnings(is_on));
    assert!(!passes(&cluster, ":car a :Car"));
    allow(true).unwrap();
    assert_eq!(
        [":car a :Car", ":car :id 1, 2"].map(|facts| passes(&cluster, facts)),
        [true, false]
    );

    violates(allow(false));
    violates(cluster.write("DROP GRAPH <urn:beam:config>"));
    assert!(passes(&cluster, ":car :owner :ann"));
    allow(false).unwrap();
    assert!(!passes(&cluster, ":van a :Car"));
}

#[test]
fn each_linked_graph_is_validated_by_itself() {
    let shapes = format!(
        ":S sh:targetSubjectsOf :salary ; sh:property [ sh:path :salary ; sh:maxCount 1 ] .
         :a sh:shapesGraph <{SHAPES_GRAPH}> . :b sh:shapesGraph <{SHAPES_GRAPH}>, :rules"
    );
    let cluster = with_shapes(&shapes, "GRAPH :b { :bob :salary 1 . :car a :Car }");
    let writes = [
        "GRAPH :a { :bob :salary 2 }",
        "GRAPH :b { :bob :salary 2 }",
        "GRAPH :c { :bob :salary 3, 4 }",
    ];
    assert_eq!(writes.map(|facts| passes(&cluster, facts)), [true, false, true]);

    let rule = "INSERT DATA { GRAPH :rules { :T sh:targetClass :Car ; sh:property [ sh:path \
                :owner ; sh:minCount 1 ] } }";
    let writer = cluster.writer();
    let by_writer = |update| {
        cluster.block_on(writer.update(&format!("{PREFIXES} {update}"))).unwrap_err().code()
    };
    assert_eq!(by_writer(rule), Some(Code::Denied));
    violates(cluster.write(rule));
    cluster.write(&format!("{rule} ; INSERT DATA {{ GRAPH :b {{ :car :owner :bob }} }}")).unwrap();
    assert_eq!(by_writer("DROP GRAPH :rules"), Some(Code::Denied));
    let as_a_gateway = cluster.block_on(async {
        let mut upload = cluster.client.on_behalf_of("token".parse().unwrap()).bulk().await?;
        upload.clear_graph(Some(&iri("x:rules")));
        upload.commit().await
    });
    assert_eq!(as_a_gateway.unwrap_err().code(), Some(Code::Denied));
    assert_eq!(
        ["GRAPH :a { :van a :Car }", "GRAPH :b { :van a :Car }"]
            .map(|facts| passes(&cluster, facts)),
        [true, false]
    );

    let mut shapes = stored(&cluster);
    assert!(validate(&cluster, &shapes).unwrap().conforms());
    shapes.push(["x:a", "http://www.w3.org/ns/shacl#shapesGraph", "x:rules"].map(iri));
    assert_eq!(validate(&cluster, &shapes).unwrap().results()[0].focus, iri("x:van"));
}

#[test]
fn a_link_may_name_the_default_graph_as_rdf4j_does() {
    let link = format!("<http://rdf4j.org/schema/rdf4j#nil> sh:shapesGraph <{SHAPES_GRAPH}>");
    let cluster = with_shapes(&format!("{link} . :S sh:targetClass :Car ; sh:class :Asset"), "");
    let writes =
        [":car a :Car", ":car a :Car GRAPH :g { :car a :Asset }", "GRAPH :g { :car a :Car }"];
    assert_eq!(writes.map(|facts| passes(&cluster, facts)), [false, false, true]);
}

#[test]
fn shapes_may_be_larger_than_an_entry() {
    let cluster = with_shapes("", ":car a :Car");
    let shapes = || {
        let mut builder = Builder::new();
        let sh = |name| iri(&format!("http://www.w3.org/ns/shacl#{name}"));
        let noise = |n: u64| {
            Term::string(String::from_iter(
                (0..2000).map(|i| format!("{:x}", (n << 16 | i).wrapping_pow(7))),
            ))
        };
        let comments = (1..120).map(|n| [iri("x:S"), sh("description"), noise(n)]);
        for fact in comments.chain([
            [iri("x:S"), sh("targetClass"), iri("x:Car")],
            [iri("x:S"), sh("class"), iri("x:Asset")],
        ]) {
            builder.insert(fact, Some(iri(SHAPES_GRAPH))).unwrap();
        }
        builder
    };
    let writer = cluster.writer();
    assert_eq!(cluster.block_on(writer.write(shapes())).unwrap_err().code(), Some(Code::Denied));
    violates(cluster.block_on(cluster.client.write(shapes())));
    assert!(passes(&cluster, ":car a :Asset"));
    cluster.block_on(cluster.client.write(shapes())).unwrap();
    assert!(!passes(&cluster, ":van a :Car"));
}

#[test]
fn queries_keep_their_meaning_for_single_nodes() {
    let shapes = ":A sh:target [ sh:select 'SELECT ?this { ?o a <x:O> OPTIONAL { ?o <x:b> ?this } }' ] ;
            sh:property [ sh:path :n ; sh:maxCount 1 ] .
        :B sh:target [ sh:select 'SELECT ?this { ?this <x:p>* ?y }' ] ; sh:nodeKind sh:IRI .
        :C sh:targetClass :Car ; sh:sparql [ sh:select 'SELECT $this { $this <x:owner> ?o } HAVING(COUNT(*) < 1)' ]";
    let cluster = with_shapes(shapes, ":o a :O");
    for (facts, is_valid) in [
        (":z :n :one, :two", true),
        (":o :b :z", false),
        (":a :q 1", false),
        (":van a :Car ; :owner :ann . :car a :Car", false),
        (":van a :Car ; :owner :ann", true),
    ] {
        assert_eq!(passes(&cluster, facts), is_valid, "{facts}");
    }
}

#[test]
fn a_distant_result_keeps_its_severity() {
    let shapes = ":P sh:targetClass :Head ; sh:path :next ;
        sh:property :P, [ sh:path :odd ; sh:maxCount 0 ; sh:severity sh:Warning ], [ sh:path :bad ; sh:maxCount 0 ]";
    let lists = String::from_iter(
        (0..40).map(|n| format!(":a{n} :next :a{0} . :b{n} :next :b{0} . ", n + 1)),
    );
    let cluster = with_shapes(shapes, &(lists + ":a40 :odd 1 . :b40 :bad 1"));
    cluster.block_on(cluster.client.set_allow_shacl_warnings(true)).unwrap();
    assert_eq!([":a0 a :Head", ":b0 a :Head"].map(|facts| passes(&cluster, facts)), [true, false]);
}
