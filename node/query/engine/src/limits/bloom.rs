//! Blocked Bloom filters of term ids, above all for semi-joins. `FragmentOptions::filters`
//! specifies their bytes.
//!
//! In `?o :product ?p ; :vendor ?v . ?p :kind :Book . ?v :country
//! :FR`, the books go to the views as keys. A filter of the French vendors goes with them, so the
//! views keep back nearly all offers that the last pattern would drop.

use beam_wire::TermId;
use bytes::Bytes;
use xxhash_rust::xxh3::xxh3_64;

/// With so many terms in a word, about one other term in a hundred passes.
const TERMS_PER_WORD: usize = 4;

pub fn build(terms: impl ExactSizeIterator<Item = TermId>) -> Bytes {
    let mut words = vec![0u64; terms.len().div_ceil(TERMS_PER_WORD)];
    for term in terms {
        let (word, bits) = place(hash(&term), words.len());
        words[word] |= bits;
    }
    words.into_iter().flat_map(u64::to_le_bytes).collect()
}

pub fn may_contain(filter: &[u8], hash: u64) -> bool {
    let (words, _) = filter.as_chunks();
    let (word, bits) = place(hash, words.len());
    words.get(word).is_some_and(|word| u64::from_le_bytes(*word) & bits == bits)
}

/// What a term is tested by.
pub fn hash(term: &TermId) -> u64 {
    xxh3_64(&term.0)
}

/// The word of a hash, and its three bits in that.
fn place(hash: u64, words: usize) -> (usize, u64) {
    let word = ((hash >> 32) * words as u64) >> 32;
    let bits = [0, 6, 12].iter().fold(0, |bits, shift| bits | 1 << (hash >> shift & 63));
    (word as usize, bits)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_filter_has_its_terms_and_few_others() {
        let terms = Vec::from_iter((0..11_000).filter_map(|i| TermId::of_text(&i.to_string())));
        let (own, others) = terms.split_at(1000);
        let filter = build(own.iter().copied());
        assert!(own.iter().all(|term| may_contain(&filter, hash(term))));
        assert!(others.iter().filter(|term| may_contain(&filter, hash(term))).count() < 200);
        assert!(!may_contain(&build(std::iter::empty()), hash(&own[0])));
    }
}
