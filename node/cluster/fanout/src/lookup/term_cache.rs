//! Terms that were looked up recently. The term of an id never changes, so nothing is ever
//! invalidated.
//!
//! Queries read many thousand terms at once, and a cache that tracks each use would take most of
//! their time. This one has two generations, which readers do not change. When the younger is full,
//! the older is dropped.
//!
//! All databases share the generations, but each finds only the terms that were looked up in it.
//! Otherwise a write that names a term by its id alone could bring it over from another database.

use beam_segments::numbering::Numbering;
use beam_wire::{DatabaseId, Term, TermId, codec};
use bytes::{Bytes, BytesMut};
use foldhash::fast::FixedState;
use std::hash::BuildHasher;
use std::hint::black_box;
use std::ops::Range;
use std::sync::{Arc, RwLock};

/// The size of an entry without its key and its term: a span, and four slots of the index.
const ENTRY_BYTES: usize = 40;

/// Terms for which the processor waits at the same time.
const TOGETHER: usize = 64;

/// The terms of one database, by their ids.
pub struct TermCache {
    database: DatabaseId,
    generation_bytes: usize,
    /// The younger comes first.
    generations: Arc<RwLock<[Generation; 2]>>,
}

/// The id of a term, and that of its database.
type Key = [u8; size_of::<TermId>() + size_of::<DatabaseId>()];

/// One generation of the cache. Of keys with the same hash, it has only the first.
#[derive(Default)]
struct Generation {
    numbering: Numbering,
    /// By number, where a key and its term are in `bytes`.
    spans: Vec<Range<u32>>,
    bytes: Vec<u8>,
}

impl Generation {
    /// Sets the terms of the keys that it has. Each loop is one in which the processor waits for
    /// many addresses at once.
    fn find<'a>(&'a self, keys: &[Key], terms: &mut [Option<&'a [u8]>]) {
        let mut numbers: Vec<u32> = keys.iter().map(hash).collect();
        self.numbering.find(&mut numbers, |_, _| true);
        let span = |number: &u32| {
            self.spans
                .get(*number as usize)
                .map_or(0..0, |span| span.start as usize..span.end as usize)
        };
        let entries: Vec<&[u8]> = numbers.iter().map(|number| &self.bytes[span(number)]).collect();
        black_box(
            entries.iter().fold(0, |all, entry| {
                all ^ entry.first().unwrap_or(&0) ^ entry.last().unwrap_or(&0)
            }),
        );
        for ((key, entry), term) in keys.iter().zip(entries).zip(terms) {
            *term = entry.strip_prefix(key).or(*term);
        }
    }

    /// Adds entries, each of which is a key and its encoded term.
    fn insert(&mut self, entries: &[Bytes]) {
        let hash_of =
            |entry: &Bytes| hash(entry.first_chunk().expect("an entry begins with its key"));
        let mut hashes = Vec::from_iter(entries.iter().map(hash_of));
        let add = |bytes: &mut Vec<u8>, position: usize| {
            let start = bytes.len() as u32;
            bytes.extend_from_slice(&entries[position]);
            self.spans.push(start..bytes.len() as u32);
        };
        self.numbering.insert(&mut hashes, &mut self.bytes, |_, _, _| true, add);
    }

    fn size(&self) -> usize {
        self.spans.len() * ENTRY_BYTES + self.bytes.len()
    }
}

/// Without a random seed, so that simulations are reproducible.
fn hash(key: &Key) -> u32 {
    FixedState::default().hash_one(key) as u32
}

impl TermCache {
    /// A cache for about this many bytes of terms.
    pub fn new(bytes: usize) -> TermCache {
        let generation_bytes = (bytes / 2).min(u32::MAX as usize);
        TermCache { database: DatabaseId::DEFAULT, generation_bytes, generations: Arc::default() }
    }

    /// The cache of a database, within the same memory.
    pub fn of(&self, database: DatabaseId) -> TermCache {
        TermCache {
            database,
            generation_bytes: self.generation_bytes,
            generations: self.generations.clone(),
        }
    }

    fn key(&self, id: &TermId) -> Key {
        let mut key = Key::default();
        let (term, database) = key.split_at_mut(size_of::<TermId>());
        term.copy_from_slice(&id.0);
        database.copy_from_slice(&self.database.0.to_le_bytes());
        key
    }

    /// The terms that are in the cache, and the ids that are not.
    pub fn find(&self, ids: Vec<TermId>) -> (Vec<(TermId, Term)>, Vec<TermId>) {
        let mut terms: Vec<Option<Term>> = ids.iter().map(TermId::inline).collect();
        self.encoded(&ids, |i, term| {
            terms[i] = Some(codec::decode(term).expect("it was encoded here"))
        });
        let unknown =
            ids.iter().zip(&terms).filter(|(_, term)| term.is_none()).map(|(id, _)| *id).collect();
        (ids.into_iter().zip(terms).filter_map(|(id, term)| Some((id, term?))).collect(), unknown)
    }

    /// Gives `found` the position of each id that is in the cache, and its term as it is in
    /// results.
    pub fn encoded(&self, ids: &[TermId], mut found: impl FnMut(usize, &[u8])) {
        let [younger, older] = &*self.generations.read().expect("no holder panics");
        let mut keys = Vec::with_capacity(ids.len().min(TOGETHER));
        for (first, ids) in (0..).step_by(TOGETHER).zip(ids.chunks(TOGETHER)) {
            keys.clear();
            keys.extend(ids.iter().map(|id| self.key(id)));
            let terms = &mut [None; TOGETHER][..ids.len()];
            younger.find(&keys, terms);
            if terms.contains(&None) {
                older.find(&keys, terms);
            }
            (first..)
                .zip(terms)
                .filter_map(|(i, term)| Some((i, (*term)?)))
                .for_each(|(i, term)| found(i, term));
        }
    }

    /// Adds terms that were looked up.
    pub fn keep(&self, terms: &[(TermId, Term)]) {
        let mut encoded = BytesMut::new();
        let mut entries = Vec::with_capacity(terms.len());
        for (id, term) in terms {
            encoded.extend_from_slice(&self.key(id));
            codec::append(term, &mut encoded);
            let entry = encoded.split().freeze();
            let is_small = ENTRY_BYTES + entry.len() <= self.generation_bytes / 8;
            entries.extend(is_small.then_some(entry));
        }

        let [younger, older] = &mut *self.generations.write().expect("no holder panics");
        let mut rest = &entries[..];
        while !rest.is_empty() {
            let mut size = younger.size();
            let fits = |entry: &&Bytes| {
                size += ENTRY_BYTES + entry.len();
                size <= self.generation_bytes
            };
            let fitting;
            (fitting, rest) = rest.split_at(rest.iter().take_while(fits).count());
            younger.insert(fitting);
            if !rest.is_empty() {
                *older = std::mem::take(younger);
            }
        }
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
        assert_eq!(
            cache.of(DatabaseId(7)).find(ids(&terms[..100])).0,
            vec![],
            "they are of another database"
        );
        cache.keep(&terms);
        assert!(
            cache.generations.read().unwrap().iter().map(Generation::size).sum::<usize>()
                <= 1 << 20
        );
        let (known, unknown) = cache.find(ids(&terms));
        assert!(known.len() > 1000 && !unknown.is_empty(), "{} are known", known.len());
        // A term too large for the cache is not kept, and evicts nothing.
        let large = Term::Iri("x".repeat(2 << 20));
        cache.keep(&[(TermId::of(&large), large.clone())]);
        assert_eq!(cache.find(vec![TermId::of(&large)]).0, vec![]);
        assert_eq!(cache.find(ids(&terms)).0.len(), known.len());
    }
}
