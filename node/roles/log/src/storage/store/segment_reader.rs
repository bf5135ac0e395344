//! Reads entries that span segments, and limits the open files.

use crate::storage::error::StoreError;
use crate::storage::files::segment::Segment;
use crate::storage::read_budget::ReadBudget;
use crate::types::Entry;
use std::collections::VecDeque;
use std::sync::{Arc, Mutex, PoisonError};

/// The number of sealed segments that stay open. Each takes a file handle and a cache of 1 MiB;
/// readers of the same part of the log share them.
const SEALED_OPEN_MAX: usize = 16;

/// Reads segments. Any number of reads run at the same time.
#[derive(Default)]
pub struct SegmentReader {
    /// The segments that were read, the latest last.
    recent: Mutex<VecDeque<Arc<Segment>>>,
}

impl SegmentReader {
    /// The entries within `from..=to`, as far as the budget allows. The segments must hold all of
    /// them.
    pub fn read(
        &self,
        segments: &[Arc<Segment>],
        from: u64,
        to: u64,
        budget: &mut ReadBudget,
    ) -> Result<Vec<Entry>, StoreError> {
        let corrupt =
            |segment: &Segment, why| Err(StoreError::Corrupt { file: segment.file_name(), why });
        let mut found: Vec<Entry> = Vec::new();
        for segment in segments {
            let next = from + found.len() as u64;
            let entries = segment.entries(next, to, budget)?;
            self.keep_open(segment)?;
            if let Some((entry, index)) =
                entries.iter().zip(next..).find(|(e, index)| e.log_id.index != *index)
            {
                return corrupt(
                    segment,
                    format!("entry {index} is missing before entry {}", entry.log_id.index),
                );
            }
            found.extend(entries);
            if budget.is_spent() {
                return Ok(found);
            }
        }
        let next = from + found.len() as u64;
        match segments.last() {
            Some(last) if next <= to => corrupt(last, format!("entry {next} is missing")),
            _ => Ok(found),
        }
    }

    /// Closes the least recently read segment if too many are open.
    fn keep_open(&self, segment: &Arc<Segment>) -> Result<(), StoreError> {
        let oldest = {
            let mut recent = self.recent.lock().unwrap_or_else(PoisonError::into_inner);
            recent.retain(|s| !Arc::ptr_eq(s, segment));
            recent.push_back(segment.clone());
            if recent.len() > SEALED_OPEN_MAX { recent.pop_front() } else { None }
        };
        oldest.map_or(Ok(()), |segment| segment.close_sealed())
    }
}
