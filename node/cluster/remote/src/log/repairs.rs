//! Reads and extends the record of automatic repairs, which each log node keeps.
//!
//! Each exchange waits for a majority of the voters, so it meets the news of every earlier one that
//! has reached a majority.

use super::RemoteLog;
use beam_wire::message::repairs::{Action, LogRepairs, Outcome, Record, Repairs, Withheld};
use beam_wire::{CallError, Code, Name, Timestamp};
use futures::stream::FuturesUnordered;
use futures::{FutureExt, StreamExt};
use std::collections::BTreeSet;
use std::time::Duration;

/// A connection around the world, a call and a sync fit into this time.
const ANSWER_WITHIN: Duration = Duration::from_secs(2);
/// The pause before a record is offered again that no log node has taken.
const RECORD_AGAIN_AFTER: Duration = Duration::from_secs(10);

/// The result of an exchange with the log nodes.
#[derive(Debug)]
pub struct Exchanged {
    /// The copies of those that have answered, merged.
    pub repairs: Repairs,
    /// How many have answered.
    pub answers: usize,
    /// Why these are no majority, if they are none.
    pub shortfall: Option<CallError>,
}

impl RemoteLog {
    /// Gives news to the log nodes, and returns what they know.
    pub async fn exchange_repairs(&self, news: Repairs) -> Exchanged {
        let (call, deadline, nodes) =
            (LogRepairs { news }, self.env.now() + ANSWER_WITHIN, self.nodes());
        let ask = |node| self.ask_one(node, &call, deadline).map(move |answer| (node, answer));
        let mut asked: FuturesUnordered<_> = nodes.iter().map(|node| ask(&node.node)).collect();
        let mut exchanged = Exchanged {
            repairs: Repairs::default(),
            answers: 0,
            shortfall: Some(super::no_log_node()),
        };
        let (mut answered, mut voters) = (BTreeSet::new(), BTreeSet::new());
        while let Some((node, answer)) = asked.next().await {
            match answer {
                Ok(reply) => {
                    exchanged.repairs.merge(reply.repairs);
                    exchanged.answers += 1;
                    answered.insert(node.clone());
                    voters.insert(reply.voters);
                }
                Err(error) => exchanged.shortfall = Some(error),
            }
            // The nodes may know of different voters while these change.
            if voters.iter().any(|voters| voters.intersection(&answered).count() > voters.len() / 2)
            {
                return Exchanged { shortfall: None, ..exchanged };
            }
        }
        exchanged
    }

    /// What the log nodes that respond know of repairs.
    pub async fn repairs(&self) -> Repairs {
        self.exchange_repairs(Repairs::default()).await.repairs
    }

    /// Records that an action begins now, unless it is withheld. If no log node responds, no pause
    /// is known, and the record follows later.
    pub async fn begin_repair(
        &self,
        node: &Name,
        action: Action,
        reason: &str,
    ) -> Result<(), Withheld> {
        let record = self.permit_repair(node, action, reason).await?;
        self.record_repair(record).await;
        Ok(())
    }

    /// Returns the record with which an action may begin now. If it is needed too often, records
    /// that it is given up.
    pub async fn permit_repair(
        &self,
        node: &Name,
        action: Action,
        reason: &str,
    ) -> Result<Record, Withheld> {
        let known = self.repairs().await;
        let record =
            Record::new(Timestamp::from_unix(self.env.unix_time()), node.clone(), action, reason);
        let Err(withheld) = known.permits(&record) else { return Ok(record) };
        if withheld == Withheld::TooOften {
            self.record_repair(Record { outcome: Outcome::GivenUp, ..record }).await;
        }
        Err(withheld)
    }

    /// Adds a record. One log node is enough, because they pass it on.
    pub async fn record_repair(&self, record: Record) {
        if self.offer(&record).await {
            return;
        }
        let log = self.clone();
        let offering = async move {
            while !log.offer(&record).await {
                log.env.sleep(RECORD_AGAIN_AFTER).await;
            }
        };
        self.env.tasks().serve("remote.log.record", offering).detach();
    }

    /// Returns whether the record was taken, or never will be: a standby keeps none.
    async fn offer(&self, record: &Record) -> bool {
        let Exchanged { answers, shortfall, .. } =
            self.exchange_repairs(record.clone().into()).await;
        answers > 0 || shortfall.is_some_and(|error| error.code == Code::UnknownKind)
    }
}
