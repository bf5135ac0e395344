//! Many keys of a pattern with a variable predicate are read page by page. The rows of a key may lie in several pages.

use crate::cluster::Cluster;
use beam_engine::testing::Database;
use beam_engine::testing::differential::{difference, iri};
use beam_wire::env::Sizes;
use oxrdf::{Dataset, GraphName, Quad};

const SUBJECTS: usize = 3000;

#[test]
fn dense_keys_find_all_their_facts() {
    let mut facts = Dataset::new();
    for number in 0..SUBJECTS {
        let subject = iri(&format!("n{number}"));
        let class = iri(if number % 4 == 0 { "Other" } else { "Usual" });
        facts.insert(&Quad::new(subject.clone(), iri("is"), class, GraphName::DefaultGraph));
        // Some subjects fill more than a page.
        for link in 0..if number % 700 == 1 { 600 } else { number % 7 } {
            let (predicate, object) =
                (iri(&format!("p{}", link % 5)), iri(&format!("n{}", (number + link) % SUBJECTS)));
            facts.insert(&Quad::new(subject.clone(), predicate, object, GraphName::DefaultGraph));
        }
    }

    for partitions in [1, 2] {
        let mut cluster = Cluster::with(partitions, None, Sizes::default());
        cluster.replace(&facts);
        for pattern in ["?s ?p ?o", "?o ?p ?s"] {
            let query = format!("SELECT ?s ?p ?o {{ ?s :is :Usual . {pattern} }}");
            assert_eq!(difference(&query, &facts, &cluster), None, "{partitions} partitions");
        }
    }
}
