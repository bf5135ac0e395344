//! A *digest* is a term id that a reader derives from the text of a term, such as its language, or the canonical form of its number.
//! Digests are computed for a page of the dictionary at a time, and stay in memory as that page does.

use crate::dictionary::PAGE_IDS;
use crate::error::Result;
use crate::memory::PageKind;
use crate::segment::Segment;
use crate::texts::TextReader;
use beam_model::TermId;

/// After so many bytes of texts, the further terms of a page get no digest. That bounds the work for a page.
const TEXT_BYTES_MAX: usize = 256 << 10;
const PAGE_BYTES: usize = PAGE_IDS * size_of::<TermId>();

impl Segment {
    /// The digest of a local id. None if it has none, or if its page is not in memory and either `pages_left` or the memory is used up.
    /// All callers must derive digests from encoded terms in the same way.
    #[inline]
    pub fn digest(
        &self,
        local: u32,
        derive: fn(&[u8]) -> Option<TermId>,
        pages_left: &mut usize,
    ) -> Result<Option<TermId>> {
        let number = local as usize / PAGE_IDS;
        let Some(slot) = self.digests.get(number) else { return Ok(None) };
        let pick = |page: &[TermId]| Some(page[local as usize % PAGE_IDS]).filter(|id| *id != TermId::DEFAULT_GRAPH);
        if let Some(page) = slot.get() {
            return Ok(pick(page));
        }
        if *pages_left == 0 || !self.account.has_room_for(PageKind::Digests, PAGE_BYTES) {
            return Ok(None);
        }
        *pages_left -= 1;
        let derived = || self.derive_digests(number, derive);
        self.account.with_page(slot, (PageKind::Digests, number), PAGE_BYTES, derived, |page| pick(page))
    }

    fn derive_digests(&self, page: usize, derive: fn(&[u8]) -> Option<TermId>) -> Result<Box<[TermId]>> {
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
