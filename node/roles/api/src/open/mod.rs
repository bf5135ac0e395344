//! Transactions over several calls.
//!
//! An open transaction is an update that is not finished. It lives in the memory of this node, and
//! takes no slot and no lock between its calls. [`step`] plans its changes, [`read`] lets queries
//! see them, and [`commit`] is its route into the pipeline of all writes.
//!
//! A transaction's first read asks the log for the latest version, and its commit is one append. So
//! it takes two round trips between datacenters for any number of steps, and one if it reads
//! nothing.
//!
//! What it promises:
//! - all steps read one version, and the commit has a conflict if anything that they have read has
//!   changed since. At a weaker [level](Isolation), the reads of queries, and of updates that only
//!   insert, do not count;
//! - the commit is refused unless all steps are within the rights that its user has then;
//! - a step that writes is applied whole, or ends the transaction;
//! - a commit that is repeated, on any node, has the outcome of the first one;
//! - an idle or old transaction ends by itself, all open ones are in a [`list`], and each user has
//!   a limit.
//!
//! What it never does: it does not move a transaction to another node.

mod commit;
mod list;
mod read;
pub(crate) mod serve;
mod step;

pub(crate) use read::Reading;

use crate::database::Database;
use beam_wire::env::Env;
use beam_wire::message::open::{ApiBegin, IDLE_MAX, LIFE_MAX, Opened, TransactionKey, not_open};
use beam_wire::settings::Isolation;
use beam_wire::{CallError, Code, DatabaseName, Name, TransactionId, Version};
use read::QueryReads;
use std::collections::BTreeMap;
use std::ops::Deref;
use std::sync::atomic::AtomicUsize;
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;
use step::Progress;
use tokio::time::Instant;

/// The limit on open transactions of one user, such as a token. An application has about one for
/// each of its threads.
const PER_USER_MAX: usize = 64;
/// The limit on open transactions of a client that acts for no user, such as a gateway without
/// tokens.
const PER_CLIENT_MAX: usize = 256;
/// The limit on open transactions of a node. Each takes a few KiB beside its changes, which count
/// as the memory of queries.
const PER_NODE_MAX: usize = 4096;

/// The time between two sweeps, which free the memory of expired transactions. Calls for an expired
/// transaction are refused even before the sweep.
const SWEEP_EVERY: Duration = Duration::from_secs(5);

/// The open transactions of this node.
pub(crate) struct Transactions {
    env: Env,
    node: Name,
    open: Mutex<BTreeMap<TransactionId, Arc<Transaction>>>,
}

struct Transaction {
    id: TransactionId,
    began: Version,
    opened_at: Instant,
    /// The client that has begun the transaction.
    client: Name,
    owner: Owner,
    /// The isolation level of the transaction; none for the level of its database.
    isolation: Option<Isolation>,
    /// The database in which the transaction began. A database that is created later under the same
    /// name is a different one.
    database: Arc<Database>,
    /// The state after the last step. A step takes it out, and puts it back only on success. So it
    /// is none once the transaction has ended.
    progress: tokio::sync::Mutex<Option<Progress>>,
    query_reads: Mutex<QueryReads>,
    /// The memory of the changes after the last step.
    memory_bytes: AtomicUsize,
    /// When the last call for the transaction ended.
    used: Mutex<Instant>,
}

/// The user or client against whose limit a transaction counts.
#[derive(Clone, PartialEq, Eq)]
enum Owner {
    User(Name),
    Client(Name),
}

/// A transaction during one call. It is not idle meanwhile.
struct InUse<'a> {
    all: &'a Transactions,
    transaction: Arc<Transaction>,
}

impl Transactions {
    pub fn new(env: &Env, node: Name) -> Transactions {
        Transactions { env: env.clone(), node, open: Mutex::default() }
    }

    /// Begins a transaction. `began` is a recent version that the log has reached.
    fn begin(
        &self,
        database: Arc<Database>,
        began: Version,
        client: &Name,
        ApiBegin { user, options }: ApiBegin,
    ) -> Result<TransactionKey, CallError> {
        let owner = user.clone().map_or_else(|| Owner::Client(client.clone()), Owner::User);
        let opened = Opened {
            key: TransactionKey::new(self.node.clone(), began, self.env.random_u128()),
            user,
        };
        let id = opened.id(&database.sources.database.name);

        let now = self.env.now();
        let mut open = lock(&self.open);
        open.retain(|_, transaction| !has_expired(transaction, now));
        owner.check_room(open.values().filter(|other| other.owner == owner).count())?;
        if open.len() >= PER_NODE_MAX {
            let message = format!("{PER_NODE_MAX} transactions are open on this node already");
            return Err(CallError::later(Code::Overloaded, 500, message));
        }

        let transaction = Transaction {
            id,
            began,
            opened_at: now,
            client: client.clone(),
            owner,
            isolation: options.isolation,
            database,
            progress: Some(Progress::default()).into(),
            query_reads: Mutex::default(),
            memory_bytes: AtomicUsize::default(),
            used: now.into(),
        };
        open.insert(id, Arc::new(transaction));
        Ok(opened.key)
    }

    fn find(&self, opened: &Opened, database: &DatabaseName) -> Result<InUse<'_>, CallError> {
        let open = lock(&self.open);
        let found = open
            .get(&opened.id(database))
            .filter(|transaction| !has_expired(transaction, self.env.now()));
        Ok(InUse { all: self, transaction: found.ok_or_else(not_open)?.clone() })
    }

    /// Drops expired transactions every [`SWEEP_EVERY`], and never returns.
    pub async fn sweep_regularly(self: Arc<Self>) {
        loop {
            self.env.sleep(SWEEP_EVERY).await;
            let now = self.env.now();
            lock(&self.open).retain(|_, transaction| !has_expired(transaction, now));
        }
    }
}

/// Whether a transaction is too old, or has been idle for too long. It is idle if no call runs: the
/// table holds one reference, and each running call another.
fn has_expired(transaction: &Arc<Transaction>, now: Instant) -> bool {
    let is_idle = Arc::strong_count(transaction) == 1 && now - *lock(&transaction.used) >= IDLE_MAX;
    is_idle || now - transaction.opened_at >= LIFE_MAX
}

impl Owner {
    /// Fails if the owner has reached its limit. The refusal is final, because a client that tried
    /// other nodes would only fill those, too.
    fn check_room(&self, open: usize) -> Result<(), CallError> {
        let (name, max) = match self {
            Owner::User(name) => (name, PER_USER_MAX),
            Owner::Client(name) => (name, PER_CLIENT_MAX),
        };
        if open < max {
            return Ok(());
        }
        let message = format!(
            "`{name}` has {max} open transactions on this api node already: commit or roll back \
             one of them. An idle one ends after {} s",
            IDLE_MAX.as_secs()
        );
        Err(CallError::never(Code::Overloaded, message))
    }
}

impl Deref for InUse<'_> {
    type Target = Transaction;

    fn deref(&self) -> &Transaction {
        &self.transaction
    }
}

impl Drop for InUse<'_> {
    fn drop(&mut self) {
        *lock(&self.used) = self.all.env.now();
        if self.progress.try_lock().is_ok_and(|progress| progress.is_none()) {
            lock(&self.all.open).remove(&self.id);
        }
    }
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().expect("no holder panics")
}
