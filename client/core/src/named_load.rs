//! Loads that are one row of the history, and are reverted as one. [`beam_wire::load`] says how
//! their transactions are marked.

use crate::client::{Client, lock};
use crate::error::ClientError;
use crate::load::LOADS_IN_FLIGHT;
use crate::proof::Proof;
use beam_wire::command::Builder;
use beam_wire::load::{LoadReceipt, SUBJECT};
use beam_wire::message::condition::Receipt;
use beam_wire::message::loads::{ApiFindLoad, LoadId, LoadSpan};
use beam_wire::{Position, Term};
use futures::{StreamExt, TryStreamExt, stream};
use std::sync::{Mutex, OnceLock};

/// The receipts that one transaction deletes: they fit into one log entry.
const DELETED_AT_ONCE: usize = 2048;

/// Transactions that belong together. Write them with [`Client::load_file`], or add
/// [`Client::load_receipt`] to each, and then call [`Client::end_load`].
#[derive(Debug, Default)]
pub struct NamedLoad {
    /// The name of the load, set by its first transaction.
    id: OnceLock<LoadId>,
    /// The receipts that may be in the database.
    receipts: Mutex<Vec<[Term; 3]>>,
    /// An interrupted load whose receipts may be there, too.
    resumed: Mutex<Option<LoadId>>,
    /// The proof of all its transactions that were reported, of all files.
    proof: Mutex<Option<Proof>>,
}

impl NamedLoad {
    /// A new load. It gets its name with its first transaction.
    pub fn new() -> NamedLoad {
        NamedLoad::default()
    }

    /// Makes it the rest of a load that was interrupted, unless it has a name already.
    pub fn resume(&self, id: LoadId) {
        self.id.get_or_init(|| id);
        *lock(&self.resumed) = Some(id);
    }

    /// Replaces the proof of its transactions. A load that is resumed begins with that of the
    /// interrupted one.
    pub fn set_proof(&self, proof: Option<Proof>) {
        *lock(&self.proof) = proof;
    }

    /// The proof of all transactions that were reported as committed; none before the first.
    pub fn proof(&self) -> Option<Proof> {
        lock(&self.proof).clone()
    }

    /// Returns the name of the load. Returns none before its first transaction.
    pub fn id(&self) -> Option<LoadId> {
        self.id.get().copied()
    }
}

impl Client {
    async fn new_load_id(&self) -> Result<LoadId, ClientError> {
        let born = self.version_of(Position::Latest).await?.version.index;
        Ok(LoadId { born, random: self.env().random_u64() as u32 })
    }

    /// The fact that a transaction must insert into [`Receipt::graph`] to belong to a load. `facts`
    /// is the number of its facts from `file`.
    ///
    /// # Errors
    /// As [`Client::version_of`].
    pub async fn load_receipt(
        &self,
        load: &NamedLoad,
        file: &str,
        facts: u64,
    ) -> Result<[Term; 3], ClientError> {
        let id = match load.id() {
            Some(id) => id,
            None => {
                let new = self.new_load_id().await?;
                *load.id.get_or_init(|| new)
            }
        };

        let receipt =
            LoadReceipt { load: id, nonce: self.env().random_u64(), facts, file: file.into() };
        let fact = receipt.to_fact(Receipt::shelf_at(self.env().unix_time()));
        lock(&load.receipts).push(fact.clone());
        Ok(fact)
    }

    /// Deletes the receipts that a load has written so far, which only the history needs. The load
    /// may go on afterwards.
    ///
    /// # Errors
    /// As [`Client::write`]. The load is intact, and a gateway deletes the receipts within two
    /// days.
    pub async fn end_load(&self, load: &NamedLoad) -> Result<(), ClientError> {
        let receipts = std::mem::take(&mut *lock(&load.receipts));
        let delete = |some: &[[Term; 3]]| {
            let mut deletes = Builder::new();
            let added = some
                .iter()
                .try_for_each(|fact| deletes.delete(fact.clone(), Some(Receipt::graph())));
            async move {
                added?;
                self.write(deletes).await.map(drop)
            }
        };
        let deletes = Vec::from_iter(receipts.chunks(DELETED_AT_ONCE).map(delete));
        stream::iter(deletes).buffer_unordered(LOADS_IN_FLIGHT).try_collect::<()>().await?;

        let Some(id) = lock(&load.resumed).take() else { return Ok(()) };
        let of_load = format!(
            "VALUES ?key {{ <{SUBJECT}> }} ?key ?shelf ?text FILTER STRSTARTS(?text, '{id} ')"
        );
        self.delete_receipts_where(&of_load).await
    }

    /// The versions between which a load has committed, for [`Client::revert_of`] and
    /// [`Client::difference_of`].
    ///
    /// # Errors
    /// [`beam_wire::Code::TooOld`] if it began before the history, and [`beam_wire::Code::Invalid`]
    /// if the history has none of its transactions; otherwise as [`Client::history`].
    pub async fn find_load(&self, id: LoadId) -> Result<LoadSpan, ClientError> {
        self.ask_any(&ApiFindLoad { id }).await
    }
}
