//! Continues a result on a replica, without the rows that were returned already.
//!
//! Replicas have different segments, so they may find rows in different orders. While a result is
//! small, its chunks are kept, and their rows are skipped wherever they come. A larger one
//! continues only if the replica begins with the same chunks.

use beam_engine::{Held, Memory};
use beam_wire::message::api::QueryReply;
use beam_wire::{CallError, Code, codec};
use bytes::Bytes;
use foldhash::HashMap;
use std::sync::Arc;
use xxhash_rust::xxh3::{xxh3_64_with_seed, xxh3_128};

/// Returned chunks are kept for a restart up to this total size.
const KEPT_BYTES_MAX: usize = 32 << 20;

/// The number of some chunks, and their running hash.
#[derive(Clone, Copy, Default, PartialEq)]
struct Digest(u64, u64);

impl Digest {
    fn add(&mut self, chunk: &[u8]) {
        *self = Digest(self.0 + 1, xxh3_64_with_seed(chunk, self.1));
    }
}

/// The part of a result that the client has received.
pub struct Returned {
    digest: Digest,
    bytes: usize,
    kept: Option<(Vec<Bytes>, Held)>,
    memory: Arc<Memory>,
    skipping: Option<Skipping>,
}

enum Skipping {
    /// The digest of the chunks that were skipped so far.
    Chunks(Digest),
    /// `missing` counts the returned rows that the replica has yet to send, by their hashes. New
    /// rows wait until none is missing, because with a LIMIT or a SAMPLE the replica may have a
    /// different result.
    Rows { missing: HashMap<u128, u64>, waiting: Vec<Bytes>, held: Held },
}

impl Returned {
    pub fn new(memory: Arc<Memory>) -> Returned {
        let kept = Some((Vec::new(), memory.hold("its returned rows")));
        Returned { digest: Digest::default(), bytes: 0, kept, memory, skipping: None }
    }

    /// Notes that the query starts again on a replica, so the next chunks repeat the result from
    /// its beginning.
    pub fn restart(&mut self) -> Result<(), CallError> {
        let Some((chunks, _)) = &self.kept else {
            self.skipping = Some(Skipping::Chunks(Digest::default()));
            return Ok(());
        };
        let mut missing = HashMap::default();
        let held = self.memory.hold("the rows of a replica");
        for chunk in chunks {
            retain(chunk, |row| {
                *missing.entry(row).or_default() += 1;
                false
            })?;
        }
        self.skipping =
            (!missing.is_empty()).then_some(Skipping::Rows { missing, waiting: Vec::new(), held });
        Ok(())
    }

    /// Takes the next chunk from the view, and returns the chunks that are new to the client.
    pub fn pass(&mut self, chunk: Bytes) -> Result<Vec<Bytes>, CallError> {
        let new = match &mut self.skipping {
            None => vec![chunk],
            Some(Skipping::Chunks(digest)) => {
                digest.add(&chunk);
                if *digest != self.digest {
                    return if digest.0 < self.digest.0 {
                        Ok(Vec::new())
                    } else {
                        Err(other_rows())
                    };
                }
                Vec::new()
            }
            Some(Skipping::Rows { missing, waiting, held }) => {
                waiting.extend(retain(&chunk, |row| {
                    let count = missing.remove(&row);
                    missing.extend(count.filter(|count| *count > 1).map(|count| (row, count - 1)));
                    count.is_none()
                })?);
                held.resize(waiting.iter().map(Bytes::len).sum()).map_err(|_| other_rows())?;
                if !missing.is_empty() {
                    return Ok(Vec::new());
                }
                std::mem::take(waiting)
            }
        };
        self.skipping = None;
        for chunk in &new {
            self.digest.add(chunk);
            self.bytes += chunk.len();
            let fits = self.bytes <= KEPT_BYTES_MAX && self.memory.can_spare(chunk.len());
            self.kept.take_if(|(_, held)| !fits || held.resize(self.bytes).is_err());
            if let Some((chunks, _)) = &mut self.kept {
                chunks.push(chunk.clone());
            }
        }
        Ok(new)
    }

    /// Call this after the view's last chunk. Fails if the replica has not repeated all returned
    /// rows.
    pub fn end(&self) -> Result<(), CallError> {
        if self.skipping.is_none() { Ok(()) } else { Err(other_rows()) }
    }
}

/// Filters the rows of a chunk by their hashes. Returns none if no row is left.
fn retain(chunk: &[u8], mut is_kept: impl FnMut(u128) -> bool) -> Result<Option<Bytes>, CallError> {
    fn left<T: serde::Serialize>(
        rows: &mut Vec<T>,
        is_kept: &mut dyn FnMut(u128) -> bool,
    ) -> usize {
        rows.retain(|row| is_kept(xxh3_128(&codec::encode(row))));
        rows.len()
    }
    let mut reply = codec::decode(chunk)?;
    let left = match &mut reply {
        QueryReply::Rows(rows) => left(rows, &mut is_kept),
        QueryReply::Triples(triples) => left(triples, &mut is_kept),
        _ => return Err(CallError::elsewhere(Code::Internal, "a view sent a chunk without rows")),
    };
    Ok((left > 0).then(|| codec::encode(&reply).into()))
}

fn other_rows() -> CallError {
    CallError::elsewhere(
        Code::Unavailable,
        "the view that ran the query has failed, and its replica cannot continue the result. Run \
         it again",
    )
}

#[cfg(test)]
mod tests {
    use super::*;
    use beam_wire::Term;

    /// A row is a letter, and a chunk a word.
    fn chunks(text: &str) -> Vec<Bytes> {
        let rows = |word: &str| word.chars().map(|c| vec![Some(Term::Iri(c.into()))]).collect();
        text.split_whitespace()
            .map(|word| codec::encode(&QueryReply::Rows(rows(word))).into())
            .collect()
    }

    fn returned(memory: usize, attempts: &[&str]) -> Option<Vec<Bytes>> {
        let (mut returned, mut all) =
            (Returned::new(Memory::new(memory, Default::default())), Vec::new());
        for attempt in attempts {
            returned.restart().unwrap();
            for chunk in chunks(attempt) {
                all.extend(returned.pass(chunk).ok()?);
            }
        }
        returned.end().ok().map(|()| all)
    }

    #[test]
    fn each_row_is_returned_once_or_the_result_fails() {
        assert_eq!(returned(9999, &["", "aab", "c", "da ab ac"]), Some(chunks("aab d ac")));
        assert_eq!(returned(9999, &["ab", "ac d"]), None);
        assert_eq!(returned(0, &["ab c", "ab", "ab c d"]), Some(chunks("ab c d")));
        assert_eq!(returned(0, &["ab c", "ab d c"]), None);
    }
}
