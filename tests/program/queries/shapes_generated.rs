//! A generated write is refused exactly if its version would not conform as a whole, under
//! generated and published shapes.

use super::inference::numbered;
use super::shapes::{stored, validate};
use crate::in_process::{Layout, LocalCluster};
use crate::inputs::seed;
use beam_client::{Builder, ClientError, SHAPES_GRAPH, Term};
use beam_engine::testing::{Database, w3c};
use beam_wire::env::Sizes;
use beam_wire::env::sim::amount;
use beam_wire::settings::{SETTINGS_GRAPH, SKIP_UNUSABLE};
use beam_wire::shacl::SH;
use rand::seq::IndexedRandom;
use rand::{RngExt, SeedableRng, rngs::StdRng};

const TARGETS: [&str; 7] = [
    "sh:targetClass :C%",
    "sh:targetSubjectsOf :p%",
    "sh:targetObjectsOf :p%",
    "sh:targetClass :C0, :C1",
    "sh:target [ sh:select 'SELECT ?this { ?this <x:p%> [ a <x:C%> ] }' ]",
    "sh:target [ sh:select 'SELECT ?this { ?this a <x:C%> FILTER NOT EXISTS { ?o <x:p%> ?this } \
     }' ]",
    "sh:target [ sh:select 'SELECT ?this { ?this <x:p%> ?o } ORDER BY ?this LIMIT 1' ]",
];
const PATHS: [&str; 7] = [
    ":p%",
    ":p%",
    "[ sh:inversePath (:p% :p%) ]",
    "(:p% [ sh:zeroOrOnePath :p% ])",
    "[ sh:oneOrMorePath :p% ]",
    "[ sh:oneOrMorePath (:p% [ sh:zeroOrMorePath (:p% [ sh:oneOrMorePath :p% ]) ]) ]",
    "[ sh:alternativePath (:p% [ sh:zeroOrMorePath [ sh:inversePath :p% ] ]) ]",
];
const CONSTRAINTS: [&str; 25] = [
    "sh:minCount 1",
    "sh:maxCount 1",
    "sh:class :C%",
    "sh:not [ sh:class :C% ]",
    "sh:disjoint :p%",
    "sh:property [ sh:path :p% ; sh:maxCount 1 ]",
    "sh:xone ([ sh:class :C% ] [ sh:path :p% ; sh:hasValue :n% ])",
    "sh:closed true ; sh:ignoredProperties (:p0 :p1)",
    "sh:qualifiedValueShape [ sh:class :C% ] ; sh:qualifiedMaxCount 1",
    "sh:sparql [ sh:select 'SELECT $this { $this $PATH ?v . ?v <x:p%> $this }' ]",
    "sh:sparql [ sh:select 'SELECT $this { $this <x:p0> ?key . ?other <x:p0> ?key FILTER(?other \
     != $this) }' ]",
    "sh:sparql [ sh:select 'SELECT $this ?value { $this $PATH/<x:p%> ?value } GROUP BY ?value \
     HAVING(COUNT(*) > 1)' ]",
    "sh:sparql [ sh:select 'SELECT $this { $this <x:p%>* ?v FILTER NOT EXISTS { ?v a ?class } }' ]",
    "sh:sparql [ sh:select 'SELECT $this { OPTIONAL { $this $PATH ?v } ?v a <x:C%> }' ]",
    "sh:sparql [ sh:select 'SELECT $this { { $this $PATH ?v } UNION { ?v <x:p%> $this } ?v ?p ?v \
     }' ]",
    "sh:equals :p%",
    "sh:node :S ; sh:maxCount 1",
    "sh:or (:S [ sh:class :C% ]) ; sh:minCount 1",
    "sh:node :R",
    "sh:not :R",
    "sh:property :P",
    "sh:qualifiedValueShape :R ; sh:qualifiedMinCount 1",
    "sh:not [ sh:closed true ; sh:ignoredProperties (:p0 :p1) ]",
    "sh:not [ sh:not [ sh:property [ sh:path :p% ; sh:minCount 1 ; sh:class :C% ] ] ]",
    "sh:node [ sh:sparql [ sh:select 'SELECT $this { $this a ?class . <x:n%> <x:p%> ?any }' ] ]",
];
/// Recursive shapes without targets, and a vocabulary.
const NESTED: &str = ":R sh:not [ sh:class :C% ] ; sh:property [ sh:path :p% ; sh:node :R ] .
    :P sh:path :p% ; sh:maxCount 1 ; sh:property :P .
    :C% rdfs:subClassOf :C% . :n% :p% :n% ; a :C%";
const FACTS: [&str; 6] = [
    ":n% :p% :n% .",
    ":n% :p% :n% .",
    "GRAPH :g { :n% :p% :n% }",
    ":n% a :C% .",
    ":n% a :C% .",
    ":C% rdfs:subClassOf :C% .",
];

/// Two clusters with the same data, of which only one has the shapes. The other is validated as a
/// whole.
struct Twins {
    guarded: LocalCluster,
    free: LocalCluster,
    refusals: usize,
}

impl Twins {
    fn with(sizes: Sizes) -> Twins {
        Twins {
            guarded: Layout::partitions(2).sizes(sizes.clone()).start(),
            free: Layout::partitions(1).sizes(sizes).start(),
            refusals: 0,
        }
    }

    fn clear(&self) {
        self.guarded.write(&format!("CLEAR ALL; CLEAR GRAPH <{SHAPES_GRAPH}>")).unwrap();
        self.free.write("CLEAR ALL").unwrap();
    }

    /// Returns whether it is committed. `name` is that of the shapes.
    fn write(&mut self, [deletes, inserts]: [&str; 2], shapes: &[[Term; 3]], name: &str) -> bool {
        let update = format!("DELETE DATA {{ {deletes} }}; INSERT DATA {{ {inserts} }}");
        self.free.write(&update).unwrap();
        match (self.guarded.write(&update), validate(&self.free, shapes).unwrap().results()) {
            (Ok(()), all) if all.is_empty() => true,
            (Err(ClientError::Violation(violation)), all) if !all.is_empty() => {
                let key = |own: &beam_client::ValidationResult| {
                    (own.focus.clone(), own.shape.clone(), own.value.clone())
                };
                for result in violation.report.results() {
                    assert!(
                        all.iter().any(|own| key(own) == key(&result)),
                        "{name} after {update}: {result:?}"
                    );
                }
                self.refusals += 1;
                self.free.replace(&self.guarded.content());
                false
            }
            other => panic!("{name} after {update}: {other:?} in\n{}", self.free.content()),
        }
    }
}

#[test]
fn writes_under_generated_shapes_agree_with_whole_validation() {
    let mut twins = Twins::with(Sizes::tiny());
    let random = &mut StdRng::seed_from_u64(seed());
    let writes = amount(5, 20);
    for constraint in CONSTRAINTS {
        let [target, path] = [&TARGETS[..], &PATHS].map(|list| list.choose(random).unwrap());
        let text = numbered(
            &format!(":S {target} ; sh:property [ sh:path {path} ; {constraint} ] . {NESTED}"),
            3,
            random,
        );
        twins.clear();
        twins
            .guarded
            .write(&format!("INSERT DATA {{ GRAPH <{SHAPES_GRAPH}> {{ {text} }} }}"))
            .unwrap();
        let shapes = stored(&twins.guarded);

        // All twenty are drawn, so that a short run has the same shapes as a long one.
        for number in 0..20 {
            let [deletes, inserts] = [5, 2].map(|count| {
                let facts = Vec::from_iter((0..count).map(|_| *FACTS.choose(random).unwrap()));
                numbered(&facts.join(" "), 3, random)
            });
            if number < writes {
                twins.write([&deletes, &inserts], &shapes, &text);
            }
        }
    }
    let percent = 100 * twins.refusals / (CONSTRAINTS.len() * writes);
    assert!((5..70).contains(&percent), "{percent} % of the writes were refused");
}

#[test]
fn writes_under_published_shapes_agree_with_whole_validation() {
    let Some(directory) = w3c::suite("data", "ontologies") else { return };
    let dcat = "http://www.w3.org/ns/dcat#";
    let cases = [
        (
            &["schemaorg-shapes"][..],
            "http://schema.org/",
            "Person Organization Place",
            "knows worksFor founder location containedInPlace",
            8,
        ),
        (
            &["dcat-ap-shapes", "dcat-ap-range"],
            dcat,
            "Catalog Distribution Distribution Relationship",
            "dataset accessURL accessURL byteSize hadRole",
            amount(20, 40),
        ),
    ];
    let mut twins = Twins::with(Sizes::default());
    let random = &mut StdRng::seed_from_u64(seed());
    for (files, namespace, classes, properties, writes) in cases {
        let mut builder = Builder::new();
        for (number, name) in (1..).zip(files) {
            for quad in
                beam_rdf::read::open(&directory.join(format!("{name}.ttl.zst")), None, number)
                    .unwrap()
            {
                builder.insert(quad.unwrap().fact, Some(Term::Iri(SHAPES_GRAPH.into()))).unwrap();
            }
        }
        // DCAT-AP has the unknown term `sh:shape`.
        let [settings, skip] = [SETTINGS_GRAPH, SKIP_UNUSABLE].map(|iri| Term::Iri(iri.into()));
        let datatype = "http://www.w3.org/2001/XMLSchema#boolean".into();
        let skips = [settings, skip, Term::Literal { lexical: "true".into(), datatype }];
        builder.insert(skips, Some(Term::Iri(SHAPES_GRAPH.into()))).unwrap();
        twins.clear();
        twins.guarded.block_on(twins.guarded.client.write(builder)).unwrap();
        let shapes = stored(&twins.guarded);
        assert!(shapes.iter().any(|fact| fact[1] == Term::Iri(format!("{SH}targetClass"))));

        let mut committed = vec![String::new()];
        for _ in 0..writes {
            let [class, property] = [classes, properties]
                .map(|names| *Vec::from_iter(names.split(' ')).choose(random).unwrap());
            let value = if random.random_ratio(1, 3) { "%" } else { ":n%" };
            let node = numbered(":n%", 3, random);
            let facts = [
                format!("{node} a <{namespace}{class}> . "),
                numbered(&format!("{node} <{namespace}{property}> {value} . "), 3, random),
            ];
            if twins.write([committed.choose(random).unwrap(), &facts.concat()], &shapes, namespace)
            {
                committed.extend(facts);
            }
        }
        assert!(
            committed.len() > 1 && std::mem::take(&mut twins.refusals) > 0,
            "{namespace}: {committed:?}"
        );
    }
}
