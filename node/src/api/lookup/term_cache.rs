//! Terms that were looked up recently. The term of an id never changes, so nothing is ever invalidated.

use beam_wire::{Term, TermId, codec};
use bytes::BytesMut;
use foldhash::fast::FixedState;
use quick_cache::sync::{Cache, DefaultLifecycle};
use quick_cache::{OptionsBuilder, Weighter};
use std::sync::Arc;

/// The size of an entry without the text of its term: the id, the slot in the cache, and the overhead of the allocation.
const ENTRY_BYTES: usize = size_of::<(TermId, Arc<[u8]>)>() + 64;

/// What a term takes on average, to size the table.
const TERM_BYTES: usize = 256;

/// The number of shards, each with its own lock. It is fixed, so that the number of cores does not change what is evicted.
const SHARDS: usize = 16;

/// Terms by their ids.
///
/// The hasher has no random seed: the same ids get the same slots in every run, so that simulations are reproducible.
pub struct TermCache(Cache<TermId, Arc<[u8]>, Bytes, FixedState>);

impl TermCache {
    /// A cache for about this many bytes of terms.
    pub fn new(bytes: usize) -> TermCache {
        let options = OptionsBuilder::new()
            .estimated_items_capacity(bytes / TERM_BYTES)
            .shards(SHARDS)
            .weight_capacity(bytes as u64)
            .build()
            .expect("both capacities are given");
        TermCache(Cache::with_options(options, Bytes, Default::default(), DefaultLifecycle::default()))
    }

    /// The terms that are in the cache, and the ids that are not.
    pub fn find(&self, ids: Vec<TermId>) -> (Vec<(TermId, Term)>, Vec<TermId>) {
        let (mut known, mut unknown) = (Vec::new(), Vec::new());
        for id in ids {
            match id
                .inline()
                .or_else(|| self.encoded(&id).map(|term| codec::decode(&term).expect("it was encoded here")))
            {
                Some(term) => known.push((id, term)),
                None => unknown.push(id),
            }
        }
        (known, unknown)
    }

    /// A term as it is in results.
    pub fn encoded(&self, id: &TermId) -> Option<Arc<[u8]>> {
        self.0.get(id)
    }

    /// Adds terms that were looked up.
    pub fn keep(&self, terms: &[(TermId, Term)]) {
        let mut encoded = BytesMut::new();
        for (id, term) in terms {
            encoded.clear();
            codec::append(term, &mut encoded);
            self.0.insert(*id, encoded[..].into());
        }
    }
}

#[derive(Clone)]
struct Bytes;

impl Weighter<TermId, Arc<[u8]>> for Bytes {
    fn weight(&self, _: &TermId, term: &Arc<[u8]>) -> u64 {
        (ENTRY_BYTES + term.len()) as u64
    }
}

/// What a term takes on the heap.
pub fn text_bytes(term: &Term) -> usize {
    match term {
        Term::Iri(text) | Term::Blank(text) => text.len(),
        Term::Literal { lexical, datatype } => lexical.len() + datatype.len(),
        Term::LangLiteral { lexical, language, .. } => lexical.len() + language.len(),
        Term::Triple(terms) => terms.iter().map(|term| size_of::<Term>() + text_bytes(term)).sum(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn it_holds_recent_terms_within_its_size() {
        let cache = TermCache::new(1 << 20);
        let terms: Vec<(TermId, Term)> = (0..10_000)
            .map(|n| Term::Iri(format!("urn:a-name-that-is-too-long-to-be-in-its-id:{n}")))
            .map(|term| (TermId::of(&term), term))
            .collect();
        cache.keep(&terms[..100]);
        let ids = |terms: &[(TermId, Term)]| terms.iter().map(|(id, _)| *id).collect::<Vec<_>>();
        assert_eq!(cache.find(ids(&terms[..100])), (terms[..100].to_vec(), vec![]));
        cache.keep(&terms);
        assert!(cache.0.weight() <= 1 << 20);
        let (known, unknown) = cache.find(ids(&terms));
        assert!(known.len() > 1000 && !unknown.is_empty(), "{} are known", known.len());
        // A term too large for the cache is not kept, and evicts nothing.
        let large = Term::Iri("x".repeat(2 << 20));
        cache.keep(&[(TermId::of(&large), large.clone())]);
        assert_eq!(cache.find(vec![TermId::of(&large)]).0, vec![]);
        assert_eq!(cache.find(ids(&terms)).0.len(), known.len());
    }
}
