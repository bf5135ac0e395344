use super::*;
use crate::consensus::search::answer;
use openraft::raft::{AppendEntriesRequest, AppendError, ConflictHint};

/// Prevents: counting on a follower for entries that it does not have.
#[test]
fn a_probe_is_answered_only_if_the_log_has_the_last_entry_of_the_voter() {
    run(async {
        let mut store =
            open(&SimDisk::new(&Env::current(), SimDiskOptions::default())).await.unwrap();
        append(&mut store, (0..10).map(|index| data(if index < 5 { 1 } else { 3 }, index)))
            .await
            .unwrap();
        let (prev, entries) = (id(3, 9), vec![data(4, 10)]);
        let probe = AppendEntriesRequest {
            vote: vote(4),
            prev_log_id: Some(prev),
            entries,
            leader_commit: None,
        };
        let ends_with = |last| {
            Err(AppendError::Conflict { log_id: prev, hint: Some(ConflictHint::new(vec![last])) })
        };

        let table = [
            (prev, Some(Ok(Some(prev)))),
            (id(3, 7), Some(ends_with(id(3, 7)))),
            (id(1, 3), Some(ends_with(id(1, 3)))),
            (id(1, 7), None),
            (id(2, 12), None),
        ];
        for (voter_last, expected) in table {
            assert_eq!(answer(voter_last, &probe, &store), expected, "{voter_last}");
        }
    });
}
