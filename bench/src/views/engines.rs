//! Two storage engines with the same keys: that of views, on fjall, and redb.

use anyhow::{Context, Result};
use beam_segments::keys::{Key, Order, write_index};
use beam_view::storage::{DeletionCounter, Heat, Store, StoreOptions};
use beam_wire::message::view::Served;
use beam_wire::{Fact, LogIndex, Range, Space};
use redb::{Database, Durability, ReadableDatabase, TableDefinition};
use std::path::Path;
use std::sync::Mutex;

/// Every order of a view that holds all facts.
pub const ORDERS: [Order; 3] = [Order::Spog, Order::Posg, Order::Opsg];

/// A change of a fact in one order.
#[derive(Clone, Copy)]
pub struct Change {
    pub order: Order,
    pub fact: Fact,
    /// The entry that inserted it; none if it was deleted.
    pub live: Option<LogIndex>,
    /// The previous version: the entries that deleted and inserted it.
    pub past: Option<(LogIndex, LogIndex)>,
}

/// An index of facts.
pub trait Engine: Send + Sync {
    /// The number of live facts among these.
    fn live(&self, order: Order, facts: &[Fact]) -> Result<usize>;
    /// Applies changes atomically. They survive a kill of the process.
    fn write(&self, changes: &[Change]) -> Result<()>;
    /// Changes one fact in every order, as a view at the end of the log does.
    fn change(&self, fact: &Fact, live: Option<LogIndex>, past: Option<(LogIndex, LogIndex)>) -> Result<()>;
    /// The number of live facts with these prefixes, at one version.
    fn count(&self, order: Order, prefixes: &[Key]) -> Result<u64>;
    /// Makes all changes durable.
    fn persist(&self) -> Result<()>;
}

/// Opens an engine with this cache size, plus the same memory for unwritten data.
pub fn open(engine: super::Name, directory: &Path, cache_bytes: u64) -> Result<Box<dyn Engine>> {
    Ok(match engine {
        super::Name::Fjall => {
            // Without segments, and with all of the cache for the engine.
            let options = StoreOptions {
                cache_bytes: 8 * cache_bytes,
                sizes: beam_wire::env::Sizes::default().with(beam_wire::env::Size::DirectRows, usize::MAX),
                ..StoreOptions::default()
            };
            let serves = [Space::Subject, Space::Object].map(|space| Served { space, range: Range::ALL });
            let store = Store::open(directory, &"bench".parse()?, &serves, &options)?;
            Box::new(View { store, deletions: Mutex::new(DeletionCounter::new()) })
        }
        super::Name::Redb => {
            std::fs::create_dir_all(directory)?;
            // redb gets fjall's memtable size as additional page cache.
            let cache = cache_bytes + StoreOptions::default().write_bytes;
            let mut database = Database::builder();
            database.set_cache_size(usize::try_from(cache)?);
            Box::new(Redb(database.create(directory.join("facts.redb"))?))
        }
    })
}

struct View {
    store: Store,
    deletions: Mutex<DeletionCounter>,
}

impl Engine for View {
    fn live(&self, order: Order, facts: &[Fact]) -> Result<usize> {
        let mut live = 0;
        for fact in facts {
            live += usize::from(self.store.snapshot().find(order, fact)?.live.is_some());
        }
        Ok(live)
    }

    fn write(&self, changes: &[Change]) -> Result<()> {
        let mut batch = self.store.batch();
        for Change { order, fact, live, past } in changes {
            batch.put_live(*order, fact, *live, Heat::Cold);
            if let Some((deleted, inserted)) = past {
                batch.put_past(*order, fact, *deleted, *inserted);
            }
        }
        Ok(batch.commit()?)
    }

    fn change(&self, fact: &Fact, live: Option<LogIndex>, past: Option<(LogIndex, LogIndex)>) -> Result<()> {
        let mut deletions = self.deletions.lock().expect("not poisoned");
        let heat = match self.store.snapshot().find(Order::Spog, fact)?.hot {
            true => Heat::Hot,
            false if past.is_some() && deletions.count(1, self.store.sizes()) => Heat::Rising,
            false => Heat::Cold,
        };
        let mut batch = self.store.batch();
        for order in ORDERS {
            batch.put_live(order, fact, live, heat);
            if let Some((deleted, inserted)) = past {
                batch.put_past(order, fact, deleted, inserted);
            }
        }
        if let Some(since) = live.or(past.map(|(deleted, _)| deleted)).filter(|_| heat != Heat::Cold) {
            batch.put_hot(fact, live.is_some(), since);
        }
        Ok(batch.commit()?)
    }

    fn count(&self, order: Order, prefixes: &[Key]) -> Result<u64> {
        let snapshot = self.store.snapshot();
        let mut count = 0;
        for prefix in prefixes {
            for row in snapshot.live_prefix(order, prefix)? {
                row?;
                count += 1;
            }
        }
        Ok(count)
    }

    fn persist(&self) -> Result<()> {
        Ok(self.store.persist()?)
    }
}

struct Redb(Database);

/// Keys and values as in the store of a view.
type Table = TableDefinition<'static, &'static [u8], &'static [u8]>;

fn live(order: Order) -> Table {
    TableDefinition::new(match order {
        Order::Spog => "live-spog",
        Order::Posg => "live-posg",
        Order::Opsg => "live-opsg",
    })
}

fn past(order: Order) -> Table {
    TableDefinition::new(match order {
        Order::Spog => "past-spog",
        Order::Posg => "past-posg",
        Order::Opsg => "past-opsg",
    })
}

impl Redb {
    fn commit(&self, changes: &[Change], durability: Durability) -> Result<()> {
        let mut transaction = self.0.begin_write()?;
        transaction.set_durability(durability)?;
        for order in ORDERS {
            let (mut live, mut past) = (transaction.open_table(live(order))?, transaction.open_table(past(order))?);
            for change in changes.iter().filter(|change| change.order == order) {
                let key = Key::live(order, &change.fact);
                match change.live {
                    Some(inserted) => {
                        let (value, length) = write_index(inserted);
                        live.insert(key.as_ref(), &value[..length])?;
                    }
                    None => {
                        live.remove(key.as_ref())?;
                    }
                }
                if let Some((deleted, inserted)) = change.past {
                    past.insert(Key::past(order, &change.fact, deleted, inserted).as_ref(), &[][..])?;
                }
            }
        }
        Ok(transaction.commit()?)
    }
}

impl Engine for Redb {
    fn live(&self, order: Order, facts: &[Fact]) -> Result<usize> {
        let transaction = self.0.begin_read()?;
        let table = match transaction.open_table(live(order)) {
            Err(redb::TableError::TableDoesNotExist(_)) => return Ok(0),
            table => table?,
        };
        let mut live = 0;
        for fact in facts {
            live += usize::from(table.get(Key::live(order, fact).as_ref())?.is_some());
        }
        Ok(live)
    }

    /// `Durability::None` is the closest to fjall, whose commits survive a kill of the process without a sync: redb then loses commits since the
    /// last sync, which a view could read from the log again.
    fn write(&self, changes: &[Change]) -> Result<()> {
        self.commit(changes, Durability::None)
    }

    fn change(&self, fact: &Fact, live: Option<LogIndex>, past: Option<(LogIndex, LogIndex)>) -> Result<()> {
        self.write(&ORDERS.map(|order| Change { order, fact: *fact, live, past }))
    }

    fn count(&self, order: Order, prefixes: &[Key]) -> Result<u64> {
        let transaction = self.0.begin_read()?;
        let table = transaction.open_table(live(order))?;
        let mut count = 0;
        for prefix in prefixes {
            for row in table.range(prefix.as_ref()..)? {
                if !row?.0.value().starts_with(prefix.as_ref()) {
                    break;
                }
                count += 1;
            }
        }
        Ok(count)
    }

    fn persist(&self) -> Result<()> {
        self.commit(&[], Durability::Immediate).context("persisting")
    }
}
