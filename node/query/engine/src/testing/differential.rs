//! Compares results with those of the [model](super::model): many queries over random data that is
//! small and dense, to cover all cases of optional, negated and correlated parts.

use super::Database;
#[cfg(test)]
use super::Memory;
use super::canonical::{self, STORED_BLANK};
use super::generate::Generator;
use super::model::{Failure, Model};
use beam_wire::message::api::Shape;
use oxrdf::{
    BlankNode, Dataset, GraphName, Literal, NamedNode, NamedOrBlankNode, Quad, Term, Triple,
};
use proptest::prelude::*;
use proptest::strategy::ValueTree;
use proptest::test_runner::TestRunner;

pub fn iri(name: &str) -> NamedNode {
    NamedNode::new_unchecked(format!("http://example.com/{name}"))
}

/// A few nodes, three properties, two named graphs.
fn quads() -> impl Strategy<Value = Vec<Quad>> {
    let node = prop_oneof![
        6 => (0..6u8).prop_map(|n| NamedOrBlankNode::from(iri(&format!("n{n}")))),
        1 => (0..2u8).prop_map(|n| {
            NamedOrBlankNode::from(BlankNode::new_unchecked(format!("{STORED_BLANK}{n}")))
        }),
    ];
    let property = || (0..3u8).prop_map(|n| iri(&format!("p{n}")));
    let object = prop_oneof![
        6 => node.clone().prop_map(Term::from),
        2 => (node.clone(), property(), node.clone())
            .prop_map(|(s, p, o)| Triple::new(s, p, o).into()),
        1 => (0..3i64).prop_map(|n| Term::from(Literal::from(n))),
        1 => (0..2u8).prop_map(|n| {
            Literal::new_typed_literal(format!("0{n}"), oxrdf::vocab::xsd::INTEGER).into()
        }),
        1 => (0..2u8).prop_map(|n| {
            Literal::new_language_tagged_literal_unchecked(
                format!("a text that fits into no id, number {n}"),
                "en",
            )
            .into()
        }),
    ];
    let graph = prop_oneof![
        4 => Just(GraphName::DefaultGraph),
        1 => Just(GraphName::from(iri("g1"))),
        1 => Just(GraphName::from(iri("g2"))),
    ];
    let quad = (node, property(), object, graph);
    prop::collection::vec(quad.prop_map(|(s, p, o, g)| Quad::new(s, p, o, g)), 0..40)
}

/// Patterns. Each is used in a `SELECT *` and an `ASK`, and inside of other queries.
const PATTERNS: &[&str] = &[
    "?s ?p ?o",
    ":n1 ?p ?o",
    "?s :p0 ?o . ?o :p1 ?z",
    "?s :p0 ?o . ?o :p1 ?z . ?z :p2 ?s",
    "?s :p0 ?s",
    "?s ?s ?o",
    "?s ?p ?p",
    ":n1 :p0 ?x . ?y :p1 ?x . ?y ?p ?z",
    "?s :p0 1",
    "?s ?p 01",
    "?s ?p ?o FILTER(?o = 1)",
    "?s ?p ?o FILTER(sameTerm(?o, 1))",
    "?s ?p ?o FILTER(?s = :n1 || ?s = :n2)",
    "?s ?p ?o FILTER(?s IN (:n1, :n3) && ?o != :n0)",
    "?s ?p ?o FILTER(?s NOT IN (:n1, :n3))",
    "?s ?p ?o FILTER(!(?s = :n1))",
    // OPTIONAL: a variable that the left may leave unbound, narrowed by what follows or surrounds
    // it.
    "?s :p0 ?o OPTIONAL { ?o :p1 ?z }",
    "?s :p0 ?o OPTIONAL { ?o :p1 ?z } ?z :p2 ?w",
    "?z :p2 ?w { ?s :p0 ?o OPTIONAL { ?o :p1 ?z } }",
    "VALUES ?z { :n1 :n2 } { ?s :p0 ?o OPTIONAL { ?o :p1 ?z } }",
    "{ ?s :p0 ?o OPTIONAL { ?o :p1 ?z } } VALUES ?z { :n1 }",
    "?s :p0 ?o OPTIONAL { ?o :p1 ?z } FILTER(?z = :n1)",
    "?s :p0 ?o OPTIONAL { ?o :p1 ?z } FILTER(!BOUND(?z))",
    "?s :p0 ?o OPTIONAL { ?o :p1 ?z OPTIONAL { ?z :p2 ?w } } FILTER(!BOUND(?w))",
    "?s :p0 ?o OPTIONAL { { ?o :p1 ?z } UNION { ?o :p2 ?w } } FILTER(!BOUND(?w))",
    "?s ?p ?o FILTER(?p = :p0 || ?s = :n1)",
    "?s :p0 ?o OPTIONAL { ?s :p1 ?z } OPTIONAL { ?o :p1 ?z } OPTIONAL { ?z :p2 ?w }",
    "?s :p0 ?o OPTIONAL { ?o :p1 ?z OPTIONAL { ?z :p2 ?w } }",
    "?s :p0 ?o OPTIONAL { ?x :p1 ?z OPTIONAL { ?z :p2 ?o } }",
    "?x :p0 ?o OPTIONAL { { ?y :p1 ?z OPTIONAL { ?z :p2 ?x } } }",
    "?s :p0 ?o OPTIONAL { ?o :p1 ?z FILTER(?z != ?s) }",
    "?s :p0 ?o OPTIONAL { ?o :p1 ?z FILTER(?z = :n1) }",
    "?s :p0 ?o OPTIONAL { ?o :p1 ?z FILTER(?s = :n1) }",
    "?s :p0 ?o OPTIONAL { ?o :p1 ?z FILTER EXISTS { ?z :p2 ?s } }",
    "OPTIONAL { ?s :p0 ?o } OPTIONAL { ?s :p1 ?z }",
    "{ OPTIONAL { :n1 :p0 ?z } } ?s :p1 ?z",
    "?s :p1 ?z { OPTIONAL { ?s :p0 ?z } }",
    // MINUS: rows without shared variables are ignored; unbound variables share nothing.
    "?s :p0 ?o MINUS { ?s :p1 ?z }",
    "?s :p0 ?o MINUS { ?a :p1 ?b }",
    "?s :p0 ?o MINUS { ?s :p1 ?o }",
    "?s :p0 ?o OPTIONAL { ?o :p1 ?z } MINUS { ?s :p2 ?z }",
    "{ ?s :p0 ?o OPTIONAL { ?o :p1 ?z } MINUS { ?o :p2 ?z } } VALUES ?z { :n1 :n2 }",
    "?s :p0 ?o MINUS { ?s :p1 ?z OPTIONAL { ?z :p2 ?o } }",
    "?s :p0 ?o MINUS { ?s :p1 ?z MINUS { ?z :p2 ?o } }",
    "?s :p0 ?o MINUS { VALUES (?s ?o) { (:n1 UNDEF) (UNDEF :n2) } }",
    // EXISTS is correlated.
    "?s :p0 ?o FILTER EXISTS { ?o :p1 ?s }",
    "?s :p0 ?o FILTER NOT EXISTS { ?o :p1 ?z }",
    "?s :p0 ?o FILTER NOT EXISTS { ?o :p1 ?z FILTER(?z = ?s) }",
    "?s :p0 ?o FILTER NOT EXISTS { ?a :p1 ?b FILTER EXISTS { ?b :p2 ?s } }",
    "?s :p0 ?o OPTIONAL { ?o :p1 ?z } FILTER EXISTS { ?s :p2 ?z }",
    "?s :p0 ?o OPTIONAL { ?o :p1 ?z } FILTER NOT EXISTS { ?z :p2 ?s }",
    "?s :p0 ?o FILTER(EXISTS { ?s :p1 ?o } || ?o = :n1)",
    "?s :p0 ?o FILTER NOT EXISTS { ?s :p1 ?z OPTIONAL { ?z :p2 ?w } FILTER(!BOUND(?w)) }",
    "?s :p0 ?o FILTER EXISTS { { ?s :p1 ?z } UNION { ?o :p2 ?z } }",
    "?s :p0 ?o FILTER NOT EXISTS { ?s :p1 ?z MINUS { ?z :p2 ?o } }",
    "?s :p0 ?o BIND(EXISTS { ?o :p1 ?z } AS ?e)",
    "?s :p0 ?o FILTER EXISTS { ?s :p1+ ?o }",
    // UNION
    "{ ?s :p0 ?o } UNION { ?s :p1 ?o }",
    "{ ?s :p0 ?o } UNION { ?z :p1 ?w } ?s :p2 ?q",
    "?s :p2 ?q { { ?s :p0 ?o } UNION { ?o :p1 ?s } UNION { :n1 :p1 ?z } }",
    "{ ?s :p0 ?o } UNION { ?s :p1 ?z } OPTIONAL { ?z :p2 ?o }",
    "{ { ?s :p0 ?o } UNION { ?s :p1 ?z } } MINUS { ?s :p2 ?o }",
    "{} UNION { ?s :p0 ?o }",
    // VALUES, BIND
    "VALUES ?s { :n1 :n2 :nowhere } ?s ?p ?o",
    "VALUES (?s ?o) { (:n1 UNDEF) (UNDEF :n2) (:n3 :n4) } ?s :p0 ?o",
    "VALUES (?s ?o) { (:n1 UNDEF) (UNDEF :n2) } ?s :p0 ?z . ?z :p1 ?o",
    "VALUES ?o { 1 01 } ?s ?p ?o",
    "BIND(:n1 AS ?s) ?s ?p ?o",
    "?s :p0 ?o BIND(?o AS ?z) OPTIONAL { ?z :p1 ?w }",
    "?s :p0 ?o BIND(1/0 AS ?z) ?q :p1 ?w",
    "?s :p0 ?o BIND(STR(?o) AS ?t) BIND(LANG(?o) AS ?l)",
    "BIND(1 + 0 AS ?o) ?s ?p ?o",
    "?s :p0 ?o BIND(IF(?o = :n1, :n2, :n3) AS ?z) ?z :p1 ?w",
    // Paths
    "?s :p0+ ?o",
    "?s :p0* ?o",
    "?s :p0? ?o",
    ":n1 :p0+ ?o",
    ":n1 :p0* ?o",
    ":nowhere :p0* ?o",
    "?s :p0* :nowhere",
    ":nowhere :p0? :nowhere",
    ":nowhere :p0* :n1",
    "1 :p0* ?o",
    "?s :p0* 1",
    "?s (:p0/:p1)+ :n1",
    "?s (:p0|:p1)* :n1",
    "?s ^:p0/:p1 ?o",
    "?s (^:p0|:p1)+ ?o . ?o :p2 :n1",
    "?s !(:p0|:p1) ?o",
    "?s !(:p0|^:p1) :n1",
    ":n1 (!:p0)+ ?o",
    "?s :p0 ?m . ?m :p1* ?o",
    "?s :p0 ?m . ?o :p1+ ?m",
    "VALUES ?s { :n1 :n2 :nowhere } ?s :p0* ?o",
    "VALUES ?o { :n1 :n2 :nowhere } ?s :p0* ?o",
    "VALUES ?s { :p0 :n5 } ?s :p1? ?o",
    "BIND(:nowhere AS ?s) ?s :p0* ?o",
    "?a ?s ?b . ?s :p0* ?o",
    ":n1 :p0*/:p1 ?o",
    ":n1 :p0*/:p1* ?o",
    "?s (:p0*/:p1)|:p2 ?o",
    ":n1 :p0? ?x . ?x :p1? ?y",
    "?x :p0* ?x",
    ":n1 (:p0/:p1?)* :n2",
    "?s :p0 ?o OPTIONAL { ?o :p1* ?z }",
    "?s :p0 ?o FILTER NOT EXISTS { ?o :p1* :n1 }",
    "?s :p0 ?o FILTER EXISTS { ?s (:p1|^:p2)* ?o }",
    "?s :p0 ?m . ?m :p1+ ?o . ?o :p2 ?s",
    "?s :p0+ ?m . ?m :p1+ ?o",
    "VALUES ?s { :n1 :n2 } VALUES ?o { :n3 :n4 :nowhere } ?s (:p0|:p1)* ?o",
    "VALUES ?s { :n1 } ?s (:p0|:p1)+ ?o",
    "BIND(:n1 AS ?x) BIND(?x AS ?s) ?s :p0+ ?o",
    "?s :p0+ ?o FILTER(?s = :n1)",
    "?s :p0 ?o . ?x :p1 ?z FILTER(?o = ?x)",
    "?s :p0 ?o . ?x :p1 ?z FILTER(?o = ?z && ?s != ?x)",
    "?s :p0 ?o . ?x :p1+ ?z FILTER(sameTerm(?x, ?o))",
    "?s :p0 ?o OPTIONAL { ?x :p1 ?z } FILTER(?o = ?x)",
    "?s :p0 ?o . ?x :p1 ?z OPTIONAL { ?x :p2 ?w } FILTER(?o = ?x || ?o = ?z)",
    "?s :p0 ?o { SELECT ?s { ?x :p1 ?s } } FILTER(?x = ?o)",
    "BIND(IRI('http://example.com/n1') AS ?s) ?s ?p ?o",
    "?s :p0* ?o FILTER(?o IN (:n1, :nowhere))",
    ":n1 :p0+ :n1",
    ":n1 (:p0|:p1)* :n2",
    ":n1 (:p0|:p1|:p2)+ ?o . ?o :p0 1",
    ":nowhere :p0*/:p1* ?o",
    "?s ((:p0/^:p1)*/:p2)? ?o",
    "?s (:p0*)+ ?o",
    "{ ?s :p0* :nowhere } UNION { :nowhere :p1? ?s }",
    "?s :p0 ?o MINUS { ?s :p1* ?o }",
    "?s :p0 ?o MINUS { ?s :p1* :n1 }",
    // GRAPH
    "GRAPH ?g { ?s ?p ?o }",
    "GRAPH :g1 { ?s ?p ?o }",
    "GRAPH :nowhere { ?s ?p ?o }",
    "GRAPH ?g {}",
    "GRAPH :g1 {}",
    "GRAPH :nowhere {}",
    "GRAPH ?g { ?s :p0 ?o OPTIONAL { ?o :p1 ?z } }",
    "GRAPH ?g { OPTIONAL { ?o :p1 ?z } }",
    "GRAPH ?g { ?s :p0 ?o MINUS { ?s :p1 ?z } }",
    "GRAPH ?g { ?s :p0 ?o } GRAPH ?h { ?o :p1 ?z }",
    "GRAPH ?g { ?s :p0 ?o } ?g ?p ?x",
    "VALUES ?g { :g1 :nowhere } GRAPH ?g { ?s ?p ?o }",
    "VALUES ?g { :g1 :nowhere } GRAPH ?g {}",
    "?s :p0 ?o GRAPH ?g { ?o ?p ?z }",
    "?s :p0 ?o OPTIONAL { GRAPH ?g { ?o ?p ?z } }",
    "?s :p0 ?o FILTER NOT EXISTS { GRAPH ?g { ?s ?p ?z } }",
    "GRAPH ?g { ?s :p0+ ?o }",
    "GRAPH ?g { :n1 :p0* ?o }",
    "GRAPH ?g { ?s :p0? :n1 }",
    "GRAPH ?g { ?s :p0* ?o }",
    "GRAPH :g1 { :n1 :p0* ?o }",
    "GRAPH :g1 { ?s :p0* ?o }",
    "VALUES ?s { :n1 :n2 } GRAPH ?g { ?s :p0* ?o }",
    "GRAPH ?g { ?s ?p ?g }",
    "GRAPH ?g { { SELECT ?s { ?s :p0 ?g } } ?s :p1 ?o }",
    "GRAPH ?g { { SELECT ?s ?g { ?s :p0 ?o } } }",
    "GRAPH ?g { { SELECT (COUNT(*) AS ?n) { ?s :p0 ?o } } }",
    "GRAPH ?g { ?s :p1 ?o { SELECT ?s { ?s :p0 ?z } } }",
    "GRAPH ?g { { SELECT ?s (COUNT(*) AS ?n) { ?s :p0 ?o } GROUP BY ?s } }",
    "GRAPH ?g { { SELECT DISTINCT ?o { ?s :p0 ?o } } }",
    "GRAPH ?g { { SELECT (COUNT(*) AS ?n) { ?s :p0 ?o } } ?s :p1 ?o }",
    "GRAPH :g1 { { SELECT (COUNT(*) AS ?n) { ?s :p0 ?o } } }",
    "GRAPH :nowhere { { SELECT (COUNT(*) AS ?n) { ?s :p0 ?o } } }",
    "GRAPH ?g { { SELECT ?p { ?s ?p ?o } ORDER BY ?p LIMIT 1 } }",
    "VALUES ?g { :g1 :nowhere } GRAPH ?g { { SELECT (COUNT(*) AS ?n) { ?s :p0 ?o } } }",
    "GRAPH ?g { ?s :p0 ?o MINUS { ?a :p1 ?b } }",
    "GRAPH ?g { ?s :p0 ?o OPTIONAL { ?o :p1 ?z } MINUS { ?a :p2 ?z } }",
    "GRAPH ?g { ?s :p0 ?o FILTER NOT EXISTS { SELECT ?s { ?s :p1 ?z } } }",
    "GRAPH ?g { VALUES ?s { :n1 :n2 } }",
    "GRAPH ?g { ?s :p0 ?o OPTIONAL { VALUES ?z { 1 2 } } }",
    "GRAPH ?g { GRAPH ?h { ?s :p0 ?o } }",
    "GRAPH ?g { GRAPH :g1 { ?s :p0 ?o } ?s :p1 ?z }",
    "GRAPH ?g { :nowhere :p0* ?o }",
    "GRAPH ?g { :nowhere :p0* ?o . ?s :p1 ?z }",
    "GRAPH ?g { ?s :p1 ?z OPTIONAL { ?s :p0* :n1 } }",
    "GRAPH :g1 { :nowhere :p0* ?o }",
    "GRAPH :nowhere { :n1 :p0* ?o }",
    "GRAPH ?g { ?s :p1 ?m . ?m :p0* ?o }",
    "GRAPH ?g { ?s :p0+ ?m . ?m :p1* ?o }",
    "GRAPH ?g { VALUES ?s { :n1 :nowhere } ?s :p0* ?o }",
    // The names of the union and of the default graph
    "GRAPH <urn:x-arq:UnionGraph> { ?s ?p ?o }",
    "GRAPH <urn:x-arq:UnionGraph> { ?s :p0 ?o ; :p1 ?z }",
    "GRAPH <urn:x-arq:UnionGraph> { ?s (:p0|:p1)+ ?o }",
    "GRAPH <urn:x-arq:UnionGraph> { SELECT (COUNT(*) AS ?n) { ?s :p0 ?o } }",
    "GRAPH <urn:x-arq:DefaultGraph> { ?s ?p ?o }",
    "?s :p0 ?o GRAPH <urn:x-arq:UnionGraph> { ?s :p0 ?z } GRAPH <urn:x-arq:DefaultGraph> { ?s :p1 \
     ?w }",
    "GRAPH ?g { ?s :p0 ?o FILTER NOT EXISTS { GRAPH <urn:x-arq:DefaultGraph> { ?s :p0 ?o } } }",
    // Sub-selects
    "?s :p0 ?o { SELECT ?o { ?o :p1 ?s } }",
    "?s :p0 ?o { SELECT ?o (COUNT(*) AS ?n) { ?o ?p ?z } GROUP BY ?o }",
    "?s :p0 ?o { SELECT (COUNT(*) AS ?n) { ?o ?p ?z } }",
    "?s :p0 ?o { SELECT ?o (COUNT(?z) AS ?n) { ?o :p1 ?x OPTIONAL { ?x :p2 ?z } } GROUP BY ?o \
     HAVING(COUNT(?z) > 0) }",
    "VALUES ?n { 1 2 } { SELECT (COUNT(*) AS ?n) { ?o ?p ?z } }",
    "VALUES ?o { :n1 } { SELECT ?o { ?o ?p ?z } ORDER BY ?o ?p ?z LIMIT 2 }",
    "{ SELECT DISTINCT ?o { ?s ?p ?o } } ?o :p0 ?z",
    "?s :p0 ?o OPTIONAL { SELECT ?o (MAX(STR(?z)) AS ?m) { ?o :p1 ?z } GROUP BY ?o }",
    "?s :p0 ?o MINUS { SELECT ?s { ?s :p1 ?z } }",
    "?s :p0 ?o FILTER EXISTS { SELECT ?o { ?o :p1 ?s } }",
    "?s :p0 ?o FILTER EXISTS { SELECT ?s { ?s :p1 ?z } LIMIT 1 }",
    "?s :p0 ?o FILTER NOT EXISTS { SELECT ?s { ?s ?p ?z } OFFSET 2 }",
    "?s :p0 ?o FILTER EXISTS { ?o :p1 ?x { SELECT ?s ?x { ?s :p2 ?x } ORDER BY ?x LIMIT 1 } }",
    "?s :p0 ?o FILTER EXISTS { SELECT DISTINCT ?s { ?x :p1 ?y FILTER(?y = ?s) } }",
    "?s :p0 ?o OPTIONAL { ?o :p1 ?y } FILTER EXISTS { SELECT ?y { ?y ?p ?x } LIMIT 1 OFFSET 3 }",
    "?s :p0 ?o OPTIONAL { ?x :p1 ?y FILTER EXISTS { SELECT ?o { ?o ?p ?w } LIMIT 1 } }",
    // LATERAL and counted paths
    "?s :p0 ?o LATERAL { SELECT ?o ?w { ?o :p1 ?w FILTER(isIRI(?w)) } ORDER BY DESC(?w) LIMIT 1 }",
    "?s :p0 ?o LATERAL { SELECT ?w { ?o :p1 ?w FILTER(isIRI(?w)) } ORDER BY ?w LIMIT 1 }",
    "?s :p0 ?o LATERAL { SELECT ?s ?w { ?s ?q ?w FILTER(isIRI(?w)) } ORDER BY ?w OFFSET 1 LIMIT 2 \
     } ?w :p1 ?x",
    "?s :p0 ?o LATERAL { SELECT ?s { ?s ?q ?w } LIMIT 2 }",
    "?s :p0 ?o OPTIONAL { ?o :p1 ?y } LATERAL { ?y :p2 ?w FILTER(?w != ?s) }",
    "?s :p0 ?o LATERAL { BIND(?o AS ?w) }",
    "GRAPH ?g { ?s :p0 ?o LATERAL { SELECT ?s (COUNT(*) AS ?n) { ?s ?q ?w } GROUP BY ?s } }",
    "?s :p0{2} ?o",
    ":n1 (:p0|:p1){0,3} ?o",
    ":nowhere :p0{0} ?o",
    "?s :p0{2,} :n1",
    ":n1 (:p0{1,2}/:p1{0})+ ?o",
    // Filters that reshape the plan
    "?s ?p ?o FILTER(?s = :n1 || ?o = :n1 || ?s = :n2)",
    "?s :p0 ?o . ?o :p1 ?y FILTER(?s = :n1 && ?y != :n2 || ?y IN (:n1, :n2) || sameTerm(?o, :n3))",
    "?s :p0 ?o OPTIONAL { ?o :p1 ?y FILTER(?y != ?s) } OPTIONAL { ?y :p2 ?w } FILTER(BOUND(?y))",
    "?s :p0 ?o OPTIONAL { ?o :p1 ?y } FILTER(?y = :n1 || ?o = :n1)",
    "?s :p0 ?o OPTIONAL { ?o :p1 ?y } FILTER(?y NOT IN ())",
    "?s :p0 ?o OPTIONAL { ?o :p1 ?y } BIND(COALESCE(?y, :n1) AS ?w) FILTER(?w = :n1)",
    "?s :p0 ?o BIND(?o AS ?w) ?w :p1 :n1",
    "?s :p0 ?o BIND(LANG(?o) AS ?l) VALUES ?l { 'en' } FILTER(?l = 'en')",
    "?s :p0 ?o BIND(STR(?o) AS ?l) OPTIONAL { VALUES ?l { 'x' } } FILTER(?l = 'x')",
    // Blank nodes in patterns
    "?s :p0 [ :p1 ?z ]",
    "[] :p0 [] ; :p1 ?z",
    "_:x :p0 ?o . ?o :p1 _:x",
    ":n1 :p0* [ :p1 ?z ]",
    // Triple terms
    "<<( ?a :p0 ?b )>> ^:p1+ ?s",
    "?s :p0* <<( ?a :p1 ?b )>>",
    "?s :p0 ?a . ?x :p1* <<( ?a ?q ?b )>>",
    "?s :p0? <<( :n1 :p0 :n2 )>>",
    "?s ?p <<( ?a ?q ?b )>>",
    "?s :p0 <<( ?a :p1 ?b )>> . ?a :p0 ?z",
    "?s ?p <<( :n1 ?q ?b )>> . :n1 ?q ?b",
    "?s ?p <<( ?s ?p ?b )>>",
    "?a ?q ?b OPTIONAL { ?s ?p <<( ?a ?q ?b )>> }",
    "?a :p0 ?b . ?s :p1 <<( ?a :p0 ?b )>>",
    "?s ?p ?o FILTER EXISTS { ?x ?y <<( ?o ?q ?b )>> }",
    "VALUES ?o { <<( :n1 :p0 :n2 )>> 1 } ?s ?p ?o",
    "?s ?p ?o FILTER(isTriple(?o)) BIND(SUBJECT(?o) AS ?a)",
    "GRAPH ?g { ?s ?p <<( ?g ?q ?b )>> }",
    "?s ?p <<( _:a ?q _:a )>>",
    "?s ?p <<( 'text' ?q ?b )>>",
    // Joins on variables that may be unbound
    "{ ?s :p0 ?o OPTIONAL { ?o :p1 ?z } } { ?a :p1 ?b OPTIONAL { ?b :p2 ?z } }",
    "{ ?a :p0 ?b } { ?c :p1 ?d }",
];

/// Complete queries. Those that return only some of the rows, or one of several equal values, avoid
/// equal values such as `1` and `01`: either would be correct.
const QUERIES: &[&str] = &[
    "SELECT ?s ?o { ?s :p0 ?o } ORDER BY ?s ?o",
    "SELECT DISTINCT ?s { ?s ?p ?o } ORDER BY DESC(?s)",
    "SELECT ?o { ?s ?p ?o FILTER(!isNumeric(?o)) } ORDER BY DESC(?o) LIMIT 3",
    "SELECT ?s { ?s :p0 ?o ; :p1 ?z } ORDER BY ?s OFFSET 1 LIMIT 2",
    "SELECT ?s ?p { ?s ?p ?o } ORDER BY DESC(?s) ?p LIMIT 3",
    "SELECT REDUCED ?s { ?s ?p ?o }",
    "SELECT (COUNT(*) AS ?n) { ?s ?p ?o }",
    "SELECT (COUNT(*) AS ?n) { :nowhere ?p ?o }",
    "SELECT ?p (COUNT(DISTINCT ?s) AS ?n) (SUM(?o) AS ?t) (MIN(STR(?o)) AS ?m) { ?s ?p ?o } GROUP \
     BY ?p",
    "SELECT ?s (GROUP_CONCAT(STR(?o)) AS ?c) { { SELECT ?s ?o { ?s :p0 ?o } ORDER BY ?s ?o } } \
     GROUP BY ?s",
    "SELECT ?s (COUNT(?o) AS ?n) { ?s :p0 ?o } GROUP BY ?s HAVING (COUNT(?o) > 1)",
    "SELECT ?s (AVG(?o) AS ?n) { ?s ?p ?o FILTER(isNumeric(?o)) } GROUP BY ?s ORDER BY ?n ?s",
    "SELECT * { ?s ?p ?o FILTER(!isNumeric(?o)) } ORDER BY ?s ?p ?o OFFSET 2 LIMIT 3",
    "SELECT (?o AS ?x) (STRLEN(STR(?o)) AS ?n) { ?s :p0 ?o }",
    "SELECT ?s { ?s :p0 ?o } ORDER BY EXISTS { ?s :p1 ?z } ?s ?o",
    "SELECT (SUM(IF(EXISTS { ?s :p1 ?z }, 1, 0)) AS ?n) { ?s :p0 ?o }",
    "CONSTRUCT { ?o :q ?s } WHERE { ?s :p0 ?o }",
    "CONSTRUCT WHERE { ?s :p0 ?o }",
    "DESCRIBE :n1",
    "DESCRIBE ?s { ?s :p0 :n1 }",
    "DESCRIBE * { ?s :p0 ?o }",
    "DESCRIBE :nowhere",
    "DESCRIBE :n1 ?s :n2 { ?s :p0 :nowhere }",
    "CONSTRUCT { ?s :q ?z } WHERE { ?s :p0 ?o OPTIONAL { ?o :p1 ?z } }",
    "SELECT (COUNT(*) AS ?n) { ?s :p1 ?o }",
    "SELECT (COUNT(*) AS ?n) { GRAPH ?g { ?s ?p ?o } }",
    "SELECT * FROM <urn:x-arq:UnionGraph> { ?s ?p ?o }",
    "SELECT * FROM <urn:x-arq:DefaultGraph> FROM :g1 { ?s :p0 ?o . ?o ?p ?z }",
    "SELECT (COUNT(*) AS ?n) FROM <urn:x-arq:DefaultGraph> FROM <urn:x-arq:UnionGraph> { ?s ?p ?o \
     }",
    "SELECT * FROM :g1 { ?s ?p ?o }",
    "SELECT * FROM :g1 FROM :g2 { ?s ?p ?o }",
    "SELECT * FROM :g1 FROM NAMED :g2 { ?s :p0 ?o GRAPH ?g { ?o ?p ?z } }",
    "SELECT * FROM NAMED :g1 { GRAPH ?g { ?s :p0 ?o } OPTIONAL { ?s ?p ?z } }",
    "SELECT * FROM NAMED :g1 FROM NAMED :nowhere { GRAPH ?g {} }",
    "SELECT * FROM :g1 { GRAPH ?g { ?s ?p ?o } }",
    "SELECT * FROM NAMED :g1 { GRAPH :g2 { ?s ?p ?o } }",
    "SELECT * FROM :g1 FROM :g2 { ?s :p0* ?o }",
    "SELECT * FROM :g1 FROM :g2 { VALUES ?s { :n1 :n2 } ?s :p0* ?o }",
    "SELECT * FROM :g1 FROM :g2 { ?s :p0 ?o MINUS { ?o :p1 ?z } }",
    "SELECT ?x { VALUES ?x { :n1 :n2 } FILTER NOT EXISTS { ?x ?p ?o } }",
];

fn queries() -> Vec<String> {
    let select = PATTERNS.iter().map(|p| format!("SELECT * {{ {p} }}"));
    let ask = PATTERNS.iter().map(|p| format!("ASK {{ {p} }}"));
    let nested = PATTERNS.iter().map(|p| format!("SELECT * {{ ?s :p2 ?z OPTIONAL {{ {p} }} }}"));
    // Inside of EXISTS, the standard does not define a BIND to an outer variable.
    let is_defined =
        |pattern: &&&str| !["AS ?s)", "AS ?z)"].iter().any(|part| pattern.contains(part));
    let negated = PATTERNS
        .iter()
        .filter(is_defined)
        .map(|p| format!("SELECT * {{ ?s :p2 ?z FILTER NOT EXISTS {{ {p} }} }}"));
    let whole = QUERIES.iter().map(|q| q.to_string());
    select.chain(ask).chain(nested).chain(negated).chain(whole).collect()
}

/// Puts some triples into further graphs.
fn with_duplicates(dataset: &Dataset) -> Dataset {
    let graphs = [iri("g1").into(), iri("g2").into(), GraphName::DefaultGraph];
    let mut triples = Vec::from_iter(dataset.iter().map(|quad| Triple::from(quad.into_owned())));
    triples.sort_by_key(Triple::to_string);
    let copies = triples
        .into_iter()
        .step_by(3)
        .zip(graphs.into_iter().cycle())
        .map(|(triple, graph)| triple.in_graph(graph));
    dataset.iter().map(|quad| quad.into_owned()).chain(copies).collect()
}

const PREFIX: &str = "PREFIX : <http://example.com/>";

fn model_of(dataset: &Dataset, database: &dyn Database) -> Model {
    let quads = dataset.iter().map(|quad| quad.into_owned()).collect();
    Model { quads, is_union: database.is_union(), is_patient: true }
}

/// Describes how the result differs from the model's.
pub fn difference(query: &str, dataset: &Dataset, database: &dyn Database) -> Option<String> {
    difference_from(&model_of(dataset, database), query, database)
        .unwrap_or_else(|why| panic!("{query}: {why:?}"))
}

fn difference_from(
    model: &Model,
    query: &str,
    database: &dyn Database,
) -> Result<Option<String>, Failure> {
    let text = format!("{PREFIX} {query}");
    let expected = model.query(&text)?;
    let found = match database.query(&text, None).unwrap_or_else(|error| panic!("{query}: {error}"))
    {
        (Shape::Boolean(true), _) => vec![Vec::new()],
        (_, rows) => rows,
    };

    let [found, expected] = [found, expected].map(|rows| {
        let mut lines = canonical::lines(&rows);
        if !query.contains("ORDER BY ?s ?p ?o") {
            lines.sort();
        }
        if query.contains("REDUCED") {
            lines.dedup();
        }
        lines
    });
    Ok(canonical::difference(&found, &expected)
        .map(|difference| format!("{query}\n  {difference}")))
}

/// For each of some datasets, compares a share of the written queries, and generated ones. Every
/// other dataset is read as the union of its graphs.
pub fn compare<D: Database>(
    database: &mut D,
    rounds: std::ops::Range<usize>,
    one_in: usize,
    load: fn(&mut D, [&Dataset; 2], usize),
) {
    let (mut runner, mut differences) = (TestRunner::deterministic(), Vec::new());
    let datasets: Vec<Dataset> = (0..=rounds.end)
        .map(|_| quads().new_tree(&mut runner).unwrap().current().into_iter().collect())
        .collect();
    for round in rounds {
        let is_union = round % 2 == 1;
        let [dataset, next] = [round, round + 1]
            .map(|i| if is_union { with_duplicates(&datasets[i]) } else { datasets[i].clone() });
        database.set_union(is_union);
        load(database, [&dataset, &next], round);
        let written = queries().into_iter().skip(round % one_in).step_by(one_in);
        differences.extend(written.filter_map(|query| difference(&query, &dataset, database)));

        let model = Model { is_patient: false, ..model_of(&dataset, database) };
        let mut generator = Generator::new(round as u64);
        // Of equal values such as `1` and `01`, these may take either.
        let is_determined =
            |query: &String| !["ORDER BY", "MIN(", "MAX("].iter().any(|word| query.contains(word));
        for query in
            std::iter::repeat_with(|| generator.query()).filter(is_determined).take(300 / one_in)
        {
            differences.extend(difference_from(&model, &query, database).unwrap_or_default());
        }
    }
    differences.sort_by_key(String::len);
    assert!(
        differences.is_empty(),
        "{} differ:\n{}",
        differences.len(),
        differences[..differences.len().min(20)].join("\n")
    );
}

// Finds Bug::TopKIgnoresOffset.
#[test]
fn look_ups_give_the_results_of_the_model() {
    let rounds = beam_wire::env::sim::amount(0..6, 0..24);
    compare(&mut Memory::default(), rounds, 3, |memory, [dataset, _], _| memory.replace(dataset));
}

#[test]
fn joins_in_parts_give_the_results_of_the_model() {
    let mut memory =
        Memory { configure: Some(|options| options.join_steps_max = 2), ..Memory::default() };
    compare(&mut memory, 48..57, 3, |memory, [dataset, _], _| memory.replace(dataset));
}

#[test]
fn plans_without_optimizations_give_the_results_of_the_model() {
    let mut memory = Memory {
        configure: Some(|options| {
            options.disabled = crate::algebra::rewrite::Optimization::ALL.into()
        }),
        ..Memory::default()
    };
    compare(&mut memory, 57..63, 3, |memory, [dataset, _], _| memory.replace(dataset));
}

#[test]
fn functions_give_the_results_of_the_model() {
    let terms = "UNDEF :a 0 1 01 -2 9223372036854775807 1.0 1e0 true '' 'a' 'A' 'ßä' '*' 'en' \
                 'en-GB' 'i' '(' '$0' 'a'@en 'A'@en-gb 'a'@ar--rtl 'x'^^xsd:integer '+1'^^xsd:int \
                 'a'^^:t '2020-01-01T00:00:00Z'^^xsd:dateTime <<( :a :b 01 )>> <<( :a :b 1 )>>";
    let unary = "STR LANG LANGDIR hasLANG hasLANGDIR DATATYPE STRLEN UCASE LCASE MD5 \
                 ENCODE_FOR_URI IRI isIRI isBlank isLiteral isNumeric isTriple OBJECT ABS ROUND \
                 YEAR TZ ! - + xsd:string xsd:integer xsd:boolean xsd:double";
    let binary = "CONTAINS STRSTARTS STRENDS STRBEFORE STRAFTER CONCAT LANGMATCHES REGEX SUBSTR \
                  STRDT STRLANG sameTerm COALESCE";
    let others = "?a=?b ?a!=?b ?a<?b ?a>=?b ?a+?b ?a-?b ?a*?b ?a/?b ?a&&?b ?a||?b ?a=:a (?a)IN() \
                  (?a)IN(?b,1) (?a)IN('a',1) IF(?a,?b,2) !sameTerm(?a,?b) STRLEN(STR(?a)) \
                  CONTAINS(STR(?a),'a') STRSTARTS(?a,'a') STRENDS(?a,'ä') REGEX(?a,'^a','i') \
                  REGEX(?a,'a',?b) REPLACE(?a,'a',?b) REPLACE(?a,'a+','$0y') TRIPLE(?a,:p,?b) \
                  STRLANGDIR(?a,?b,'ltr')";
    let unary = unary.split(' ').map(|name| format!("{name}(?a)"));
    let all = unary
        .chain(binary.split(' ').map(|name| format!("{name}(?a, ?b)")))
        .chain(others.split(' ').map(Into::into));
    let differences = all.filter_map(|call| {
        let second = if call.contains("?b") { terms } else { "1" };
        let query = format!(
            "PREFIX xsd: <http://www.w3.org/2001/XMLSchema#> SELECT * {{ VALUES ?a {{ {terms} }} \
             VALUES ?b {{ {second} }} BIND({call} AS ?x) }}"
        );
        Some(difference(&query, &Dataset::new(), &Memory::default())?.replace(&query, &call))
    });
    assert_eq!(differences.collect::<Vec<_>>().join("\n"), "");
}
