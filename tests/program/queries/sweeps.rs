//! Many keys of a pattern with a variable predicate are read page by page. The rows of a key may
//! lie in several pages.

use crate::in_process::Layout;
use beam_engine::testing::Database;
use beam_engine::testing::differential::{difference, iri};
use beam_wire::env::{Size, Sizes};
use oxrdf::{Dataset, GraphName, Quad};

const SUBJECTS: usize = 800;

#[test]
fn dense_keys_find_all_their_facts() {
    let mut facts = Dataset::new();
    for number in 0..SUBJECTS {
        let subject = iri(&format!("n{number}"));
        let class = iri(if number % 16 == 1 { "Chosen" } else { "Other" });
        facts.insert(&Quad::new(subject.clone(), iri("is"), class, GraphName::DefaultGraph));
        // Some subjects fill more than a page.
        for link in 0..if number % 320 == 1 { 600 } else { number % 7 } {
            let (predicate, object) =
                (iri(&format!("p{}", link % 5)), iri(&format!("n{}", (number + link) % SUBJECTS)));
            facts.insert(&Quad::new(subject.clone(), predicate, object, GraphName::DefaultGraph));
        }
    }

    let sizes = Sizes::default().with(Size::CachedKeys, 4).with(Size::BulkFacts, 4);
    for partitions in [1, 2] {
        let mut cluster = Layout::partitions(partitions).sizes(sizes.clone()).start();
        cluster.replace(&facts);
        for pattern in ["?s ?p ?o", "?o ?p ?s"] {
            let query = format!("SELECT ?s ?p ?o {{ ?s :is :Chosen . {pattern} }}");
            assert_eq!(difference(&query, &facts, &cluster), None, "{partitions} partitions");
        }
    }
}
