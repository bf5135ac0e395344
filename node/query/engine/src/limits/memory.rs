//! What queries hold in memory: each by itself, and all of a node together.

use super::account::{Account, Owner};
use super::lock;
use crate::{QueryError, Result};
use beam_wire::{CallError, Code, DatabaseId, Name};
use std::collections::BTreeMap;
use std::sync::atomic::AtomicUsize;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::{Arc, Mutex, Weak};

/// All queries of a pool may hold this many times the default limit of one, or its own if that is
/// higher.
const POOL_QUERIES: usize = 4;
/// Queries that hold no more than this have a reserve above the pool, so that one client's large
/// queries do not stop them.
const SMALL_BYTES: usize = 32 << 20;
const RESERVE_BYTES: usize = 256 << 20;
/// What holds less than this fraction of the query's memory frees too little by spilling.
const FREED_DIVISOR: usize = 16;
/// A buffer spills at a third of its limit. With less than this, terms would be in too many runs.
const BUFFER_BYTES_MIN: usize = 64 << 20;

/// The most that a pool takes unless it is limited, if one query may take so many bytes.
pub fn pool_bytes(query_bytes: usize) -> usize {
    query_bytes
        .max(crate::limits::MEMORY_BYTES)
        .saturating_mul(POOL_QUERIES)
        .saturating_add(RESERVE_BYTES)
}

/// The memory of all queries of a node. Clones share it.
#[derive(Clone, Debug, Default)]
pub struct Pool {
    used: Arc<AtomicUsize>,
    /// What the process can spare for it, including the reserve.
    limit_bytes: Option<usize>,
    all_accounts: Arc<Mutex<BTreeMap<Owner, Weak<Account>>>>,
    /// The accounts that its memory and its temporary files are charged to.
    pub(crate) accounts: Arc<[Arc<Account>]>,
}

impl Pool {
    /// A pool that takes at most so many bytes, whatever its queries may. One query gets at most
    /// half of them.
    pub fn limited(limit_bytes: usize) -> Pool {
        Pool { limit_bytes: Some(limit_bytes), ..Pool::default() }
    }

    fn reserve_bytes(&self) -> usize {
        self.limit_bytes.map_or(RESERVE_BYTES, |limit| RESERVE_BYTES.min(limit / 8))
    }

    /// The same pool for the work of a tenant, such as a token, in a database. Each of the two
    /// leaves a reserve to others.
    pub fn charging(&self, database: DatabaseId, tenant: Option<&Name>) -> Pool {
        let owners =
            tenant.cloned().map(Owner::Tenant).into_iter().chain([Owner::Database(database)]);
        let mut all = lock(&self.all_accounts);
        let account_of = |owner: Owner| {
            all.get(&owner).and_then(Weak::upgrade).unwrap_or_else(|| {
                all.retain(|_, account| account.strong_count() > 0);
                let account = Arc::new(Account::new(owner.clone()));
                all.insert(owner, Arc::downgrade(&account));
                account
            })
        };
        Pool { accounts: owners.map(account_of).collect(), ..self.clone() }
    }

    pub(crate) fn tenant_name(&self) -> Option<Name> {
        self.accounts.iter().find_map(|account| account.tenant().cloned())
    }
}

/// The memory of one query.
#[derive(Debug)]
pub struct Memory {
    pub max: usize,
    used: AtomicUsize,
    pool: Pool,
}

impl Memory {
    pub fn new(max: usize, pool: Pool) -> Arc<Memory> {
        let max = pool.limit_bytes.map_or(max, |limit| max.min(limit / 2));
        Arc::new(Memory { max, used: AtomicUsize::new(0), pool })
    }

    /// Counts bytes against this query that the pool has counted already.
    pub fn include(&self, bytes: usize) {
        self.used.fetch_add(bytes, Relaxed);
    }

    pub fn used(&self) -> usize {
        self.used.load(Relaxed)
    }

    /// `what` is the subject of "need more than".
    pub fn hold(self: &Arc<Self>, what: &'static str) -> Held {
        Held { memory: self.clone(), what, bytes: 0 }
    }

    /// Whether that much more may be taken by an operator that can do without. Tables grow by
    /// doubling, so it leaves most free.
    pub fn can_spare(&self, bytes: usize) -> bool {
        let fits =
            |used: &AtomicUsize, max: usize| used.load(Relaxed).saturating_add(bytes) <= max / 3;
        fits(&self.used, self.max) && fits(&self.pool.used, self.pool_max())
    }

    /// Whether something that holds so many bytes should move them to the disk.
    pub fn should_free(&self, bytes: usize) -> bool {
        bytes > self.max / FREED_DIVISOR && !self.can_spare(0)
    }

    /// Whether a table that holds `bytes` may grow by `more`. Half of the query's memory stays free
    /// for other operators.
    pub fn can_grow(&self, bytes: usize, more: usize) -> bool {
        bytes + more <= self.max / FREED_DIVISOR || self.used() + more <= self.max / 2
    }

    /// Whether work that holds `bytes`, and that could start again with fewer rows, may take
    /// `more`. A quarter of the query's memory stays free for the operators that run on other cores
    /// meanwhile.
    pub fn can_attempt(&self, bytes: usize, more: usize) -> bool {
        bytes + more <= self.max / FREED_DIVISOR || self.used() + more <= self.max - self.max / 4
    }

    /// The rows that an operator takes between two looks at its memory, if it holds so many bytes
    /// for each.
    pub fn portion_rows(&self, row_bytes: usize) -> usize {
        (self.max / FREED_DIVISOR / row_bytes).max(1)
    }

    /// The memory for what only saves time: hash tables, the lists of predicate scans, and memos.
    /// These differ with the place where a query runs, so they must take no room from its
    /// operators. They stay within [a third](Memory::can_spare) of it.
    pub fn for_shortcuts(&self) -> Arc<Memory> {
        Memory::new(self.max, self.pool.clone())
    }

    /// The memory for one of the query's [buffers](crate::limits::spill). It counts against the
    /// pool, and not against this limit.
    pub fn for_buffer(&self) -> Arc<Memory> {
        Memory::new(self.max.max(BUFFER_BYTES_MIN), self.pool.clone())
    }

    /// The memory for an index of the terms that are in files. Without such indexes each term would
    /// cost several reads. A lower limit does not shrink this memory, as it does not shrink the
    /// dictionary of a view.
    pub fn for_file_index(&self) -> Arc<Memory> {
        Memory::new(self.max.max(crate::limits::MEMORY_BYTES), self.pool.clone())
    }

    pub fn exceeded(&self, what: &str) -> QueryError {
        QueryError::TooLarge {
            what: format!("{what} need more than {} MiB", self.max >> 20),
            advice: "make it shorter or more selective, add a LIMIT, or raise its own limit or \
                     [query] memory_mib",
        }
    }

    fn pool_max(&self) -> usize {
        let limit_bytes =
            self.pool.limit_bytes.map_or(usize::MAX, |limit| limit - self.pool.reserve_bytes());
        self.max.max(crate::limits::MEMORY_BYTES).saturating_mul(POOL_QUERIES).min(limit_bytes)
    }
}

/// What one operator holds, until this is dropped.
#[derive(Debug)]
pub struct Held {
    memory: Arc<Memory>,
    what: &'static str,
    bytes: usize,
}

impl Held {
    /// The memory of which it is a part.
    pub fn memory(&self) -> &Memory {
        &self.memory
    }

    pub fn resize(&mut self, bytes: usize) -> Result<()> {
        let grows = bytes > self.bytes;
        let [query, pool] = self.set(bytes);
        if grows && query > self.memory.max {
            return Err(self.memory.exceeded(self.what));
        }
        if !grows {
            return Ok(());
        }

        let pool_max = self.memory.pool_max();
        let reserve = if query <= SMALL_BYTES { self.memory.pool.reserve_bytes() } else { 0 };
        if pool > pool_max.saturating_add(reserve) {
            let message =
                format!("the queries of this node hold {} MiB already. Retry later", pool >> 20);
            return Err(CallError::later(Code::Overloaded, 500, message).into());
        }
        Ok(self
            .memory
            .pool
            .accounts
            .iter()
            .try_for_each(|account| account.check_memory(pool_max, reserve))?)
    }

    /// Holds so many bytes more.
    pub fn grow(&mut self, bytes: usize) -> Result<()> {
        self.resize(self.bytes + bytes)
    }

    /// Returns what the query and the pool hold then.
    fn set(&mut self, bytes: usize) -> [usize; 2] {
        let change = bytes.wrapping_sub(std::mem::replace(&mut self.bytes, bytes));
        for account in self.memory.pool.accounts.iter() {
            account.memory_bytes.fetch_add(change, Relaxed);
        }
        [&self.memory.used, &*self.memory.pool.used]
            .map(|used| used.fetch_add(change, Relaxed).wrapping_add(change))
    }
}

impl Drop for Held {
    fn drop(&mut self) {
        self.set(0);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::MEMORY_BYTES;

    #[test]
    fn a_query_and_all_queries_together_are_limited() {
        let pool = Pool::default();
        let take = |bytes| {
            let mut held = Memory::new(MEMORY_BYTES, pool.clone()).hold("its rows");
            held.resize(bytes).map(|()| held).map_err(|error| CallError::from(error).code)
        };
        assert_eq!(take(MEMORY_BYTES + 1).err(), Some(Code::QueryTooLarge));
        let others: Vec<Held> = (0..POOL_QUERIES).map(|_| take(MEMORY_BYTES).unwrap()).collect();
        assert_eq!(take(SMALL_BYTES + 1).err(), Some(Code::Overloaded));
        let small: Vec<Held> =
            (0..RESERVE_BYTES / SMALL_BYTES).map(|_| take(SMALL_BYTES).unwrap()).collect();
        assert_eq!(take(1).err(), Some(Code::Overloaded));
        drop((others, small));
        assert!(take(MEMORY_BYTES).is_ok());
    }
}

#[cfg(test)]
mod tenant_tests {
    use super::*;

    fn take(pool: &Pool, database: u64, tenant: &str, bytes: usize) -> Result<Held> {
        let pool = pool.charging(DatabaseId(database), Name::new(tenant).ok().as_ref());
        let mut held = Memory::new(crate::limits::MEMORY_BYTES, pool).hold("rows");
        held.resize(bytes).map(|()| held)
    }

    #[test]
    fn many_small_holders_leave_room_for_other_tenants_and_databases() {
        let pool = Pool::default();
        let take_all =
            |tenant| Vec::from_iter(std::iter::from_fn(|| take(&pool, 1, tenant, 1 << 20).ok()));
        let first = take_all("greedy");
        assert_eq!(first.len(), 1600);
        assert!(take(&pool, 1, "other", 400 << 20).is_ok());

        let second = take_all("greedy-too");
        assert_eq!(first.len() + second.len(), 2176);
        assert!(
            take(&pool, 1, "other", 1 << 20).is_err()
                && take(&pool, 2, "other", SMALL_BYTES).is_ok()
        );
    }

    #[test]
    fn the_queries_of_one_tenant_leave_room_for_another() {
        let pool = Pool::default();
        let largest = |tenant| take(&pool, 1, tenant, crate::limits::MEMORY_BYTES);
        let queries = ["greedy", "greedy", "greedy", "greedy", "other"].map(largest);
        assert_eq!(queries.each_ref().map(Result::is_ok), [true, true, true, false, true]);
    }
}
