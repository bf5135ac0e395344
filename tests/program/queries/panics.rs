//! A request that panics wherever it runs is given up, and not repeated until its time limit.

use crate::in_process::Layout;
use beam_client::{ClientError, Position};

const PANIC: &str = "<urn:beam:fault:panic>";

#[test]
fn a_request_ends_at_its_second_panic() {
    let in_a_fragment = format!("?s <x:p> ?o FILTER({PANIC}(?o))");
    let after_a_join = format!("?s <x:p> ?o . ?t <x:q> ?u FILTER({PANIC}(?o + ?u))");
    let after_rows =
        |pattern: &str| format!("{{ ?a <x:p> ?b . ?c <x:p> ?d }} UNION {{ {pattern} }}");
    let patterns =
        [after_rows(&in_a_fragment), after_rows(&after_a_join), in_a_fragment, after_a_join];

    for partitions in ["1", "3"] {
        let cluster = Layout::three_datacenters(partitions).start();
        let facts = String::from_iter((0..40).map(|n| format!(":s{n} :p {n} . ")));
        cluster.write(&format!("INSERT DATA {{ {facts} :t :q 1 }}")).unwrap();
        for pattern in &patterns {
            let query = format!("SELECT * {{ {pattern} }}");
            let error =
                cluster.block_on(cluster.client.query_all(&query, Position::Latest)).unwrap_err();
            assert!(error.is_repeated_panic() && !error.is_retryable(), "{query}: {error}");

            let error =
                cluster.write(&format!("INSERT {{ ?s :r ?o }} WHERE {{ {pattern} }}")).unwrap_err();
            assert!(
                error.is_repeated_panic() && matches!(error, ClientError::Refused { .. }),
                "{pattern}: {error}"
            );
        }
        assert_eq!(cluster.content().len(), 41);
    }
}
