//! Written queries about released ids, chance and EXISTS.

use super::requests::{answer, count, insert};
use crate::in_process::{Layout, LocalCluster};
use anyhow::Result;
use beam_engine::testing::canonical::sorted_lines;
use beam_engine::testing::generate::ballast;
use beam_engine::testing::model::distinct;
use beam_wire::env::{Size, Sizes};

/// Runs a test with one partition and with three. Ids are released after every batch.
fn on_clusters(test: impl Fn(&LocalCluster) -> Result<()>) {
    for partitions in [1, 3] {
        let sizes = Sizes::tiny().with(Size::ReleasedBytes, 1);
        test(&Layout::partitions(partitions).sizes(sizes).start()).unwrap();
    }
}

#[test]
fn long_scans_have_each_row_once() {
    on_clusters(|cluster| {
        insert(cluster, &ballast(2000))?;
        let triples = |numbers: std::ops::Range<usize>| {
            String::from_iter(numbers.map(|n| format!(":s{n} :p 'v{n}' . ")))
        };
        let [first, second] = [0..60, 40..100].map(triples);
        cluster.write(&format!(
            "INSERT DATA {{ GRAPH :g1 {{ {first} }} GRAPH :g2 {{ {second} }} }}"
        ))?;

        let unused = String::from_iter((0..100).map(|n| format!("?u{n} ")));
        for (query, expected) in [
            ("SELECT * FROM :g1 FROM :g2 { ?s ?p ?o }", 100),
            ("SELECT * FROM NAMED :g1 FROM NAMED :g2 { GRAPH ?g { ?s ?p ?o } }", 120),
            (
                &format!("SELECT ?s ?o {{ SELECT ?s ?o {unused} {{ GRAPH :g1 {{ ?s :p ?o }} }} }}"),
                60,
            ),
        ] {
            let rows = answer(cluster, query)?;
            assert_eq!([rows.len(), distinct(&rows).len()], [expected; 2], "{query}");
        }
        Ok(())
    });
}

#[test]
fn volatile_functions_run_once_for_each_solution() {
    on_clusters(|cluster| {
        let of_subject = |n: usize| {
            let link = if n % 2 == 1 { format!("; :o :s{n}") } else { String::new() };
            format!(":s{n} a :T ; :v {n} ; :m 1, 2 {link} . ")
        };
        let triples = String::from_iter((0..200).map(of_subject));
        cluster.write(&format!(
            "INSERT DATA {{ {triples} GRAPH :g1 {{ :a :b 1, 2 }} GRAPH :g2 {{ :a :b 1 }} }}"
        ))?;

        for (rest, expected) in [
            ("{ ?s a :T BIND(UUID() AS ?u) OPTIONAL { ?s :m ?m } }", 200),
            ("{ ?s :v ?v BIND(BNODE(STR(?v)) AS ?u) OPTIONAL { ?s :m ?m } }", 200),
            ("{ { SELECT ?s (STRUUID() AS ?u) { ?s a :T } } OPTIONAL { ?s :m ?m } }", 200),
            ("{ { ?s a :T BIND(RAND() AS ?u) } UNION { ?s a :U } OPTIONAL { ?s :m ?m } }", 200),
            (
                "{ BIND(UUID() AS ?u) ?s :v ?v FILTER(?v * 1 < 2 || ?v * 1 > 190) } ORDER BY ?v \
                 LIMIT 5",
                1,
            ),
            (
                "{ ?s a :T OPTIONAL { ?s :o ?x } OPTIONAL { SELECT ?x (UUID() AS ?u) { VALUES ?x \
                 { :s1 } } } }",
                1,
            ),
            ("{ ?s a :T OPTIONAL { SELECT ?u { ?u a :T } ORDER BY RAND() LIMIT 1 } }", 1),
            (
                "{ ?s a ?t OPTIONAL { SELECT ?t (SAMPLE(?x) AS ?u) { ?x a ?t ; :o ?y } GROUP BY \
                 ?t } }",
                1,
            ),
            ("{ GRAPH ?g { BIND(UUID() AS ?u) ?s ?p ?o } }", 2),
        ] {
            let rows = answer(cluster, &format!("SELECT ?u {rest}"))?;
            assert_eq!(distinct(rows.iter().flatten().flatten()).len(), expected, "{rest}");
        }

        let twice = "SELECT (SAMPLE(UUID()) AS ?a) (SAMPLE(UUID()) AS ?b) {}";
        assert_eq!(distinct(&answer(cluster, twice)?[0]).len(), 2);

        // Each of 200 rows passes by chance. A count outside of these bounds has a probability
        // below 1e-12.
        for pattern in [
            "?s a ?t FILTER EXISTS { FILTER(RAND() < 0.5) }",
            "?s a ?t FILTER NOT EXISTS { BIND(RAND() AS ?r) :s1 :m ?m FILTER(?r < 0.5) }",
            "?s a ?t OPTIONAL { :s1 :v ?v FILTER(RAND() < 0.5) } FILTER(BOUND(?v))",
        ] {
            let count = count(cluster, pattern)?;
            assert!((45..=155).contains(&count), "{count} rows of {pattern}");
        }
        let halved = "SELECT ?s { { ?s a :T FILTER(RAND() < 0.5) } OPTIONAL { ?s :m ?m } } GROUP \
                      BY ?s HAVING(COUNT(*) != 2)";
        assert_eq!(count(cluster, halved)?, 0);
        Ok(())
    });
}

#[test]
fn exists_sees_the_outer_row_whatever_has_bound_it() {
    on_clusters(|cluster| {
        cluster.write("INSERT DATA { :a a :T ; :v 7 . :b a :T ; :v 1 GRAPH :a { :c :v :a } }")?;
        for pattern in [
            "BIND(:a AS ?s) FILTER EXISTS { ?s a :T { ?t :v ?w FILTER(?t != ?s) } UNION { ?t \
             :other ?w } }",
            "BIND(:a AS ?s) FILTER EXISTS { OPTIONAL { ?s :v 1 } ?s a :T }",
            "?s a :T OPTIONAL { ?s :v ?v } FILTER EXISTS { ?s :v ?v { FILTER(?v > 5) } }",
            "?s :v 7 OPTIONAL { ?s :none ?v } FILTER NOT EXISTS { ?s :v ?v { FILTER(?v > 5) } }",
            "?s :v ?v OPTIONAL { :a a ?t FILTER EXISTS { ?s :v ?v { FILTER(?v > 5) } } } \
             FILTER(BOUND(?t))",
            "VALUES (?s ?x) { (:a :new) } FILTER EXISTS { ?x :sub* ?y }",
            "VALUES (?s ?x) { (:a :new) (:b UNDEF) } FILTER EXISTS { VALUES ?x { :new } ?x :sub* \
             ?y }",
            "?s a :T FILTER EXISTS { GRAPH ?s { :c :v ?o FILTER(?o = ?s) } }",
        ] {
            assert_eq!(
                sorted_lines(&answer(cluster, &format!("SELECT ?s {{ {pattern} }}"))?),
                ["<x:a>"],
                "{pattern}"
            );
        }
        Ok(())
    });
}

#[test]
fn a_sum_of_negative_zeros_is_zero() {
    on_clusters(|cluster| {
        let triples = String::from_iter((0..60).map(|n| format!(":s{n} :v -0.0E0 . ")));
        cluster.write(&format!("INSERT DATA {{ {triples} }}"))?;
        let query = "SELECT (1 / SUM(?v) > 0 && 1 / AVG(?v) > 0 AS ?is_positive) { ?s :v ?v }";
        assert_eq!(answer(cluster, query)?, [[Some(oxrdf::Literal::from(true).into())]]);
        Ok(())
    });
}
