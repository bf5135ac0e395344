//! Reads the calls about open transactions, and writes their replies.

use super::Transactions;
use super::step::Input;
use crate::database::{Databases, Wanted};
use crate::write::Sender;
use beam_fanout::exposure::Origin;
use beam_wire::message::Kind;
use beam_wire::message::open::{ApiBegin, ApiCommit, ApiKeepAlive, ApiRollback, ApiStep, not_open};
use beam_wire::quic::Incoming;
use beam_wire::{CallError, Position};

impl Transactions {
    /// Answers any call about open transactions but a query.
    pub(crate) async fn serve(&self, databases: &Databases, call: Incoming, origin: Origin) -> Result<(), CallError> {
        match call.kind {
            Kind::ApiBegin => Box::pin(self.serve_begin(databases, call, origin)).await,
            Kind::ApiStep => Box::pin(self.serve_step(call, origin)).await,
            Kind::ApiCommit => {
                let (wanted, mut call) = Wanted::of::<ApiCommit>(call, |_| Position::Latest)?;
                let version =
                    Box::pin(self.commit(databases, &wanted, &call.request, &call.peer.identity, origin)).await?;
                call.reply(&version).await
            }
            Kind::ApiKeepAlive => {
                let (wanted, mut call) = Wanted::of::<ApiKeepAlive>(call, |_| Position::Latest)?;
                self.find(&call.request.transaction, &wanted.name)?;
                call.reply(&()).await
            }
            Kind::ApiRollback => {
                let (wanted, mut call) = Wanted::of::<ApiRollback>(call, |_| Position::Latest)?;
                let transaction = self.find(&call.request.transaction, &wanted.name)?;
                transaction.progress.lock().await.take().ok_or_else(not_open)?;
                drop(transaction);
                call.reply(&()).await
            }
            other => unreachable!("{other:?} is not about open transactions"),
        }
    }

    async fn serve_begin(&self, databases: &Databases, call: Incoming, origin: Origin) -> Result<(), CallError> {
        let began = databases.default.writes.versions.resolve_snapshot(Position::Recent, origin.deadline).await?;
        // Views may not have applied a drop that this node has just acknowledged.
        let position = |_: &ApiBegin| Position::AtLeast(began);
        let (database, mut call) = databases.confirmed(call, origin.deadline, position).await?;
        let key = self.begin(database, began, call.peer.identity.name(), call.request.clone())?;
        call.reply(&key).await
    }

    async fn serve_step(&self, call: Incoming, origin: Origin) -> Result<(), CallError> {
        let (wanted, mut call) = Wanted::of::<ApiStep>(call, |_| Position::Latest)?;
        let ApiStep { transaction: opened, sparql, options } = call.request.clone();
        let sender = Sender::of_update(&call.peer.identity, &options);
        let transaction = self.find(&opened, &wanted.name)?;

        let input = match sparql {
            Some(sparql) => Input::Update(sparql),
            None => Input::Edits(&mut call),
        };
        let stepping = transaction.step(input, options, sender, &origin);
        let reply = stepping.await.map_err(|error| transaction.database.with_name(error))?;
        drop(transaction);
        call.reply_encoded(&reply.encode()).await
    }
}
