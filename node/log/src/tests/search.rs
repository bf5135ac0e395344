use super::*;
use crate::consensus::search::Search;
use beam_disk::sim::{SimDisk, SimDiskOptions};
use openraft::raft::AppendEntriesRequest;

/// Entries of these terms, from index 0 on.
async fn log(terms: &[(u64, u64)]) -> LogStore {
    let mut store = open(&SimDisk::new(&Env::current(), SimDiskOptions::default())).await.unwrap();
    let terms = terms.iter().flat_map(|(term, count)| (0..*count).map(|_| *term));
    for (index, term) in (0..).zip(terms) {
        append(&mut store, [data(term, index)]).await.unwrap();
    }
    store
}

/// How many of all entries are removed from a request to a voter whose log ended with `log_ends`; none if it is unknown
/// which of them the voter has.
async fn trimmed(store: &LogStore, log_ends: Option<LogId>) -> Option<u64> {
    let search = Search::begin(store, log_ends).await.unwrap()?;
    let entries = all(store).await;
    let prev_log_id = entries.first().and_then(|e| e.log_id.index.checked_sub(1)).map(|index| id(1, index));
    let count = entries.len();
    let mut request = AppendEntriesRequest { vote: vote(9), prev_log_id, entries, leader_commit: None };
    search.trim(&mut request);
    let left = request.prev_log_id.map_or(0, |id| id.index + 1);
    assert_eq!(request.entries.len() + (left - prev_log_id.map_or(0, |id| id.index + 1)) as usize, count);
    Some(left)
}

/// Prevents: counting on a follower for entries that it does not have.
#[test]
fn two_logs_share_all_entries_before_one_that_both_have() {
    run(async {
        let store = log(&[(1, 10), (3, 10), (4, 5)]).await;
        assert_eq!(trimmed(&store, None).await, Some(0), "an empty log shares nothing");
        assert_eq!(trimmed(&store, Some(id(4, 24))).await, Some(25), "all of it");
        assert_eq!(trimmed(&store, Some(id(1, 9))).await, Some(10), "a shorter log");
        assert_eq!(trimmed(&store, Some(id(1, 3))).await, Some(4), "a much shorter one");
        // It has entries of a leader that did not replicate them to us.
        assert_eq!(trimmed(&store, Some(id(1, 17))).await, Some(10), "longer, of an old leader");
        assert_eq!(trimmed(&store, Some(id(3, 99))).await, Some(20), "longer than all of ours");
        // Our log has no entry of leader 2: how much it shares before that is unknown.
        assert_eq!(trimmed(&store, Some(id(2, 12))).await, None);
        assert_eq!(trimmed(&log(&[]).await, Some(id(2, 12))).await, None);
    });
}

/// Prevents: reading purged entries.
#[test]
fn a_truncated_log_knows_its_last_purged_entry() {
    run(async {
        let mut store = log(&[(1, 10), (3, 10)]).await;
        store.purge(id(1, 7)).await.unwrap();
        assert_eq!(trimmed(&store, Some(id(1, 7))).await, Some(8));
        assert_eq!(trimmed(&store, Some(id(1, 15))).await, Some(10));
        assert_eq!(trimmed(&store, Some(id(1, 5))).await, None, "that entry is unknown");
    });
}
