//! The cached pages of one section of a file, by their numbers.
//!
//! They are read at random, up to four times a row, so a lock or a counter for each would take most
//! of the time of a scan. Instead, a reader takes a [`Snapshot`] for some rows. The slots stand on
//! *shelves*, and a slot never loses its page: the hand replaces a shelf by a copy with fewer
//! pages, and the last reader of the old one drops the others.

use super::{Account, Cache, Charge, Hand, lock};
use arc_swap::{ArcSwap, Guard};
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::sync::{Arc, Mutex, OnceLock};

const SHELF_SLOTS: usize = 256;

/// `P` shares its content with its clones.
pub(crate) struct Slots<P> {
    pages: usize,
    /// The table, which is made when the first page is kept.
    table: OnceLock<Arc<Table<P>>>,
}

struct Table<P> {
    shelves: ArcSwap<Shelves<P>>,
    /// Whoever changes a shelf holds this.
    state: Mutex<State>,
}

struct State {
    charge: Charge,
    /// The shelf that is swept next.
    hand: usize,
}

/// The shelves of a table; none for a shelf without pages.
type Shelves<P> = Vec<Option<Shelf<P>>>;
type Shelf<P> = Arc<[OnceLock<CachedPage<P>>]>;

struct CachedPage<P> {
    page: P,
    bytes: u32,
    is_used: AtomicBool,
}

/// The pages that were cached at some time. It keeps them in memory, so it must not live long.
pub(crate) struct Snapshot<P>(Option<Guard<Arc<Shelves<P>>>>);

impl<P: Clone + Send + Sync + 'static> Slots<P> {
    pub fn new(pages: usize) -> Slots<P> {
        Slots { pages, table: OnceLock::new() }
    }

    /// The number of pages, whether or not they are cached.
    pub fn len(&self) -> usize {
        self.pages
    }

    #[inline]
    pub fn snapshot(&self) -> Snapshot<P> {
        Snapshot(self.table.get().map(|table| table.shelves.load()))
    }

    /// Caches a page of so many bytes, unless it is too large.
    pub fn keep(&self, account: &Account, number: usize, page: P, bytes: usize) {
        let (true, Ok(bytes)) = (account.budget.can_hold(bytes), u32::try_from(bytes)) else {
            return;
        };
        let table = self.table.get_or_init(|| {
            let shelves = ArcSwap::from_pointee(vec![None; self.pages.div_ceil(SHELF_SLOTS)]);
            account.add(Table {
                shelves,
                state: Mutex::new(State { charge: account.charge(), hand: 0 }),
            })
        });

        let mut state = lock(&table.state);
        let position = number / SHELF_SLOTS;
        let shelf = table.shelves.load()[position].clone().unwrap_or_else(|| {
            let slots = (self.pages - position * SHELF_SLOTS).min(SHELF_SLOTS);
            let shelf: Shelf<P> = (0..slots).map(|_| OnceLock::new()).collect();
            state.charge.add(size_of_val(&*shelf));
            table.replace(position, Some(shelf.clone()));
            shelf
        });
        if shelf[number % SHELF_SLOTS]
            .set(CachedPage { page, bytes, is_used: AtomicBool::new(true) })
            .is_ok()
        {
            state.charge.add(bytes as usize);
        }
        drop(state);

        account.budget.evict();
    }
}

impl<P> Snapshot<P> {
    /// A page, if it is cached. That counts as a use.
    #[inline]
    pub fn get(&self, number: usize) -> Option<&P> {
        let shelf = self.0.as_ref()?.get(number / SHELF_SLOTS)?.as_ref()?;
        let kept = shelf.get(number % SHELF_SLOTS)?.get()?;
        // A write would take the line from the caches of the other cores.
        if !kept.is_used.load(Relaxed) {
            kept.is_used.store(true, Relaxed);
        }
        Some(&kept.page)
    }
}

impl<P> Table<P> {
    fn replace(&self, position: usize, shelf: Option<Shelf<P>>) {
        let mut shelves = Vec::clone(&self.shelves.load());
        shelves[position] = shelf;
        self.shelves.store(Arc::new(shelves));
    }
}

impl<P: Clone + Send + Sync> Cache for Table<P> {
    fn sweep(&self) -> Hand {
        let mut state = lock(&self.state);
        let shelves = self.shelves.load_full();
        let next = (state.hand..)
            .zip(&shelves[state.hand..])
            .find_map(|(i, shelf)| Some((i, shelf.as_ref()?)));
        let Some((position, shelf)) = next else {
            state.hand = 0;
            return Hand::AtEnd;
        };
        state.hand = position + 1;

        let mut freed = 0;
        let swept = shelf.iter().map(|slot| match slot.get() {
            Some(kept) if kept.is_used.swap(false, Relaxed) => OnceLock::from(CachedPage {
                page: kept.page.clone(),
                bytes: kept.bytes,
                is_used: AtomicBool::new(false),
            }),
            unused => {
                freed += unused.map_or(0, |kept| kept.bytes as usize);
                OnceLock::new()
            }
        });
        let swept: Shelf<P> = swept.collect();

        if swept.iter().all(|slot| slot.get().is_none()) {
            freed += size_of_val(&*swept);
            self.replace(position, None);
        } else if freed > 0 {
            self.replace(position, Some(swept));
        }
        state.charge.remove(freed);
        Hand::Within
    }
}
