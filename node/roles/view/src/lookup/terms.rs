//! Looking up terms by their ids, in the term dictionary.

use super::version::{LookupError, check_version};
use beam_store::{Snapshot, StorageError, Store};
use beam_wire::{LogIndex, Term, TermId, Version, codec};
use bytes::Bytes;

/// Reads a term; none if it is not stored here.
pub fn read_term(snapshot: &Snapshot, id: &TermId) -> Result<Option<Term>, StorageError> {
    snapshot.term(id)?.map(decode).transpose()
}

fn decode(term: Bytes) -> Result<Term, StorageError> {
    codec::decode(&term)
        .map_err(|e| StorageError::Damaged(format!("a term cannot be decoded: {e}")))
}

/// A look-up of a batch of ids.
pub struct TermLookup {
    snapshot: Snapshot,
    at: Version,
    /// Each with its position in the request. The next one is last.
    ids: Vec<(u32, TermId)>,
}

/// The size of a slice, in bytes, without its last term.
const SLICE_BYTES: usize = 200 << 10;
/// Ids looked up in one slice: a few milliseconds.
const SLICE_IDS: usize = 1024;

impl TermLookup {
    /// Takes a snapshot. The caller has waited until the version is applied.
    pub fn open(store: &Store, at: Version, ids: Vec<TermId>) -> Result<TermLookup, LookupError> {
        let snapshot = store.snapshot();
        let progress = snapshot.progress();
        let epoch = progress.rules.as_ref().map(|rules| rules.epoch);
        // Most terms of a version that is too old are still here.
        check_version(at, epoch, LogIndex(0), progress.applied)?;
        let mut ids: Vec<(u32, TermId)> = (0..).zip(ids).collect();
        ids.sort_unstable_by_key(|(_, id)| std::cmp::Reverse(*id));
        Ok(TermLookup { snapshot, at, ids })
    }

    /// Finds more terms. Returns whether this was the last slice. Any slice may be empty.
    pub fn slice(&mut self) -> Result<(Vec<(u32, Term)>, bool), LookupError> {
        let (mut terms, mut bytes) = (Vec::new(), 0);
        let next: Vec<TermId> = self.ids.iter().rev().take(SLICE_IDS).map(|(_, id)| *id).collect();
        for stored in self.snapshot.terms(&next)? {
            let (number, id) = self.ids.pop().expect("the next ids are the last ones");
            if let Some(term) = stored?.map(decode).transpose()?.or_else(|| id.inline()) {
                bytes += 40 + text_bytes(&term);
                terms.push((number, term));
            } else {
                // It may have gone with its last fact.
                let progress = self.snapshot.progress();
                check_version(self.at, Some(self.at.epoch), progress.oldest, progress.applied)?;
            }
            if bytes >= SLICE_BYTES {
                break;
            }
        }
        Ok((terms, self.ids.is_empty()))
    }
}

fn text_bytes(term: &Term) -> usize {
    match term {
        Term::Iri(text) | Term::Blank(text) => text.len(),
        Term::Literal { lexical, datatype } => lexical.len() + datatype.len(),
        Term::LangLiteral { lexical, language, .. } => lexical.len() + language.len(),
        Term::Triple(parts) => parts.iter().map(text_bytes).sum(),
    }
}
