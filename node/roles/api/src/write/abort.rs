//! Makes sure that a transaction never commits, if it has not done so yet.
//!
//! An *abort* is an empty transaction with the same id. Views commit an id once, so whichever of
//! the two comes later in the log is a duplicate. To views, an abort is a transaction like any
//! other. Api nodes recognise it by its read set, and do not count it as a
//! [commit](super::committed).

use super::{AwaitVerdict, Plan, PlannedWrite, Replan, Route, Sender, WriteOptions, Writes};
use beam_wire::command::{AccessPath, Builder, Bulk, Transact};
use beam_wire::{CallError, Epoch, Term, TermId, TransactionId, Version};
use futures::future::BoxFuture;
use tokio::time::Instant;

/// The read that marks an abort. No fact has a literal as its subject, so no write conflicts with
/// this read, and no query makes it.
fn abort_read() -> u64 {
    let literal =
        Term::Literal { lexical: "abort".into(), datatype: "urn:beam:transaction".into() };
    AccessPath::Subject(TermId::of(&literal)).hash()
}

pub(super) fn is_abort(transact: &Transact) -> bool {
    transact.deletes.is_empty()
        && transact.inserts.is_empty()
        && transact.reads.contains(&abort_read())
}

impl Writes {
    /// Appends the abort of a transaction that was made in an epoch. Once this succeeds, the
    /// outcome of the transaction is final.
    pub(crate) async fn abort(
        &self,
        id: TransactionId,
        epoch: Epoch,
        sender: &Sender,
        deadline: Instant,
    ) -> Result<(), CallError> {
        let options = WriteOptions {
            sender,
            wait: AwaitVerdict::Always,
            replan: Replan::UntilDeadline,
            deadline,
        };
        self.commit(&mut Abort { writes: self, id, epoch, deadline }, options).await.map(drop)
    }
}

struct Abort<'a> {
    writes: &'a Writes,
    id: TransactionId,
    epoch: Epoch,
    deadline: Instant,
}

impl Route for Abort<'_> {
    fn plan(&mut self) -> BoxFuture<'_, Result<Plan, CallError>> {
        Box::pin(async move {
            // The abort reads the newest version, because any clear after its read index would
            // conflict with it.
            let Version { epoch, index } = self.writes.newest_in(self.epoch, self.deadline).await?;
            let transact = Builder::new().build(epoch, self.id, index, vec![abort_read()]);
            PlannedWrite::new(Bulk { transact, clears: Vec::new(), parts: Vec::new() })
                .map(Plan::Write)
        })
    }
}
