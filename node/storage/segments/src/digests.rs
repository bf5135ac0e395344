//! A *digest* is a term id that a reader derives from the text of a term, such as its language, or
//! the canonical form of its number. Digests are computed for a page of the dictionary at a time,
//! and are cached as that page is.

use crate::dictionary::PAGE_IDS;
use crate::error::Result;
use crate::segment::Segment;
use crate::texts::TextReader;
use beam_model::TermId;
use std::sync::Arc;

/// After so many bytes of texts, the further terms of a page get no digest. That bounds the work
/// for a page.
const TEXT_BYTES_MAX: usize = 256 << 10;
const PAGE_BYTES: usize = PAGE_IDS * size_of::<TermId>();

impl Segment {
    /// Appends the digests of some local ids. One is none if the term has none, or if its page is
    /// not in memory and either `pages_left` is used up or the page would not be kept. All callers
    /// must derive digests from encoded terms in the same way.
    pub fn digests(
        &self,
        locals: impl Iterator<Item = u32>,
        derive: fn(&[u8]) -> Option<TermId>,
        pages_left: &mut usize,
        out: &mut Vec<Option<TermId>>,
    ) -> Result<()> {
        let mut cached = self.digests.snapshot();
        for local in locals {
            let number = local as usize / PAGE_IDS;
            let is_missing = cached.get(number).is_none() && number < self.digests.len();
            if is_missing && *pages_left > 0 && self.account.admits(PAGE_BYTES) {
                *pages_left -= 1;
                self.digests.keep(
                    &self.account,
                    number,
                    self.derive_digests(number, derive)?,
                    PAGE_BYTES,
                );
                cached = self.digests.snapshot();
            }
            let digest = cached.get(number).map(|page| page[local as usize % PAGE_IDS]);
            out.push(digest.filter(|id| *id != TermId::DEFAULT_GRAPH));
        }
        Ok(())
    }

    fn derive_digests(
        &self,
        page: usize,
        derive: fn(&[u8]) -> Option<TermId>,
    ) -> Result<Arc<[TermId]>> {
        let mut digests = vec![TermId::DEFAULT_GRAPH; PAGE_IDS];
        let mut reader = TextReader::default();
        let mut bytes = 0;
        for (local, digest) in ((page * PAGE_IDS) as u32..self.ids()).zip(&mut digests) {
            if bytes < TEXT_BYTES_MAX && self.is_stored(local)? {
                let text = reader.term(self, local)?;
                bytes += text.len();
                *digest = derive(&text).unwrap_or(*digest);
            }
        }
        Ok(digests.into())
    }
}
