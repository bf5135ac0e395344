use super::*;
use crate::consensus::first_request::begin_at;
use openraft::raft::AppendEntriesRequest;

#[test]
fn the_first_request_begins_where_the_log_of_the_voter_ends() {
    run(async {
        let mut store = open(&SimDisk::new(&Env::current(), SimDiskOptions::default())).await.unwrap();
        append(&mut store, (0..10).map(|index| data(if index < 5 { 1 } else { 3 }, index))).await.unwrap();
        // Where the log of the voter ends, and the entry after which the request begins.
        let table = [
            (id(3, 9), id(3, 9)),
            (id(3, 7), id(3, 7)),
            (id(1, 3), id(1, 3)),
            (id(1, 7), id(3, 9)),
            (id(2, 12), id(3, 9)),
        ];
        for (voter_last, prev) in table {
            let (prev_log_id, entries) = (Some(id(3, 9)), vec![data(4, 10)]);
            let mut request = AppendEntriesRequest { vote: vote(4), prev_log_id, entries, leader_commit: None };
            begin_at(voter_last, &mut request, &store).await.unwrap();
            let indexes = Vec::from_iter(request.entries.iter().map(|entry| entry.log_id.index));
            assert_eq!(
                (request.prev_log_id, indexes),
                (Some(prev), Vec::from_iter(prev.index + 1..=10)),
                "{voter_last}"
            );
        }
    });
}
