//! A hash index that numbers keys, which its user keeps. It works on many keys at a time.

use crate::Ranks;

/// The number of a key that is not in a set.
pub const ABSENT: u32 = Ranks::ABSENT;
/// Keys whose slots are loaded together, before any of them is needed.
const TOGETHER: usize = 128;

/// Linear probing. A slot has a hash and, unless it is free, a number plus one. Slots are nearly
/// sorted by hash, so growing reads and writes them in order.
#[derive(Default)]
pub struct Numbering {
    slots: Vec<[u32; 2]>,
    len: usize,
}

impl Numbering {
    /// The number of keys.
    pub fn len(&self) -> usize {
        self.len
    }

    /// Returns the size of the index in memory.
    pub fn bytes(&self) -> usize {
        size_of_val(&*self.slots)
    }

    /// Replaces each hash by the number of its key. `is` compares the key at a position with a
    /// numbered one; `add` keeps a new one.
    #[inline]
    pub fn insert<K>(
        &mut self,
        hashes: &mut [u32],
        keys: &mut K,
        is: impl Fn(&K, usize, usize) -> bool,
        mut add: impl FnMut(&mut K, usize),
    ) {
        for (first, hashes) in (0..).step_by(TOGETHER).zip(hashes.chunks_mut(TOGETHER)) {
            self.reserve(hashes.len());
            self.load(hashes);
            for (i, hash) in (first..).zip(hashes) {
                let slot = self.probe(*hash, |number| is(keys, i, number));
                if self.slots[slot][1] == 0 {
                    add(keys, i);
                    self.len += 1;
                    self.slots[slot] = [*hash, self.len as u32];
                }
                *hash = self.slots[slot][1] - 1;
            }
        }
    }

    /// As [`Numbering::insert`], but new keys are [`ABSENT`].
    #[inline]
    pub fn find(&self, hashes: &mut [u32], is: impl Fn(usize, usize) -> bool) {
        if self.len == 0 {
            return hashes.fill(ABSENT);
        }
        for (first, hashes) in (0..).step_by(TOGETHER).zip(hashes.chunks_mut(TOGETHER)) {
            self.load(hashes);
            for (i, hash) in (first..).zip(hashes) {
                *hash = self.slots[self.probe(*hash, |number| is(i, number))][1].wrapping_sub(1);
            }
        }
    }

    /// Makes room for so many further keys.
    pub fn reserve(&mut self, more: usize) {
        let slots = self.slots_for(more);
        if slots > self.slots.len() {
            let larger = vec![[0; 2]; slots];
            for used in
                std::mem::replace(&mut self.slots, larger).into_iter().filter(|slot| slot[1] != 0)
            {
                let slot = self.probe(used[0], |_| false);
                self.slots[slot] = used;
            }
        }
    }

    /// The bytes by which so many further keys would enlarge it.
    pub fn growth(&self, more: usize) -> usize {
        (self.slots_for(more) - self.slots.len()) * size_of::<[u32; 2]>()
    }

    #[inline]
    fn slots_for(&self, more: usize) -> usize {
        let needed = 2 * (self.len + more);
        if needed > self.slots.len() { needed.max(3 * self.slots.len()) } else { self.slots.len() }
    }

    #[inline]
    fn home(&self, hash: u32) -> usize {
        ((u64::from(hash) * self.slots.len() as u64) >> 32) as usize
    }

    fn load(&self, hashes: &[u32]) {
        std::hint::black_box(
            hashes.iter().fold(0, |all, hash| all ^ self.slots[self.home(*hash)][0]),
        );
    }

    /// The slot of a key, or the free one for it.
    #[inline]
    fn probe(&self, hash: u32, is: impl Fn(usize) -> bool) -> usize {
        let mut slot = self.home(hash);
        loop {
            let [found, number] = self.slots[slot];
            if number == 0 || found == hash && is(number as usize - 1) {
                return slot;
            }
            slot = if slot + 1 == self.slots.len() { 0 } else { slot + 1 };
        }
    }
}
