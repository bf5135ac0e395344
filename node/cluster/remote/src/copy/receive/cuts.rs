//! Copies units as files, which their sources cut. What no view can cut is left to be copied as
//! rows.
//!
//! A cut has all databases. So the units of `default` stand for all of them, until the first rows
//! are requested.

use super::{Bootstrap, UnitKey};
use crate::copy::error::BootstrapError;
use crate::copy::intervals::Intervals;
use crate::copy::progress::Unfinished;
use crate::copy::replicas::{holds, parts};
use crate::copy::target::CopyDestination;
use crate::view::{View, Views};
use beam_wire::database::DatabaseId;
use beam_wire::message::view::Served;
use beam_wire::{CallError, LogIndex, Name, Version};
use futures::StreamExt;
use futures::future::BoxFuture;
use futures::stream;
use std::collections::BTreeSet;

/// The cuts that are requested at a time. Each is made by another view.
const CUTS_MAX: usize = 8;

/// How a target gets cuts.
pub trait Cuts<T: CopyDestination>: Sync {
    /// The files of a cut, on the target's disk.
    type Files: Send;

    /// Fetches a cut of some ranges. The outer error is the target's, the inner one the source's.
    fn fetch<'a>(
        &'a self,
        source: &'a View,
        at: Version,
        wanted: Vec<Served>,
    ) -> BoxFuture<'a, Result<Fetched<Self::Files>, T::Error>>;

    /// Adds the files to the target, and saves the progress of the copy in the same step.
    fn adopt(
        &self,
        files: Self::Files,
        progress: Unfinished,
    ) -> BoxFuture<'_, Result<(), T::Error>>;
}

/// A cut, or why its source has not sent it.
pub type Fetched<F> = Result<ReceivedCut<F>, CallError>;

/// A cut that has arrived.
pub struct ReceivedCut<F> {
    /// The files of the cut.
    pub files: F,
    /// In any database, versions that were deleted at or before this index may be missing.
    pub oldest: LogIndex,
}

/// The units that one view is to cut.
struct Order {
    source: View,
    units: Vec<usize>,
}

impl<V: Views, T: CopyDestination> Bootstrap<V, T> {
    /// Copies all that views can cut. The target must have no rows yet, since a cut would repeat
    /// them.
    pub async fn copy_cuts(&self, cuts: &impl Cuts<T>) -> Result<(), BootstrapError<T::Error>> {
        let has_begun_rows =
            self.state().copy.others().is_some_and(|others| others.ranges.is_some());
        if has_begun_rows {
            return Ok(());
        }
        let mut failed = Failed::new();
        loop {
            let orders = self.orders(&failed);
            if orders.is_empty() {
                return Ok(());
            }
            self.while_readable(self.carry_out(orders, cuts, &mut failed)).await?;
        }
    }

    async fn carry_out(
        &self,
        orders: Vec<Order>,
        cuts: &impl Cuts<T>,
        failed: &mut Failed,
    ) -> Result<(), T::Error> {
        let fetch = |order: Order| async move {
            let copy = self.state().copy.clone();
            let wanted = order.units.iter().map(|unit| copy.units[*unit].served).collect();
            let fetched = cuts.fetch(&order.source, copy.at, wanted).await;
            (order, fetched)
        };

        // Adopting may take minutes, in which the other fetches would not be polled. So it waits
        // for all of them.
        let all: Vec<_> =
            stream::iter(orders).map(fetch).buffer_unordered(CUTS_MAX).collect().await;
        for (Order { source, units }, fetched) in all {
            match fetched? {
                Ok(ReceivedCut { files, oldest }) => {
                    cuts.adopt(files, self.complete(&units, oldest)).await?
                }
                Err(why) => {
                    tracing::info!("copying a cut from {} failed: {why}", source.node);
                    failed.insert((source.node.clone(), source.status.serves.clone()));
                }
            }
        }
        Ok(())
    }

    /// Chooses a source for each missing unit that can be cut. A unit that no single source holds
    /// is split first.
    fn orders(&self, failed: &Failed) -> Vec<Order> {
        let at = self.state().copy.at;
        let mut sources = self.readable(at);
        sources.retain(|view| !failed.contains(&(view.node.clone(), view.status.serves.clone())));

        let mut orders: Vec<Order> = Vec::new();
        for number in 0.. {
            let Some(unit) = self.state().copy.units.get(number).cloned() else { break };
            if unit.missing != Intervals::all() {
                continue;
            }
            let Some(source) = self.best(sources.iter().filter(|view| holds(view, unit.served)))
            else {
                let key = UnitKey { database: DatabaseId::DEFAULT, number };
                parts(unit.served, &sources).into_iter().for_each(|parts| self.split(key, parts));
                continue;
            };
            let is_same = |order: &&mut Order| {
                order.source.node == source.node
                    && order.source.status.serves == source.status.serves
            };
            match orders.iter_mut().find(is_same) {
                Some(order) => order.units.push(number),
                None => orders.push(Order { source: source.clone(), units: vec![number] }),
            }
        }
        orders
    }

    /// Notes that some units are complete, and returns the progress of the copy.
    fn complete(&self, units: &[usize], oldest: LogIndex) -> Unfinished {
        let copy = &mut self.state().copy;
        copy.oldest = copy.oldest.max(oldest);
        units.iter().for_each(|unit| copy.units[*unit].missing = Intervals::default());
        copy.clone()
    }
}

/// The views whose cuts have failed, by their nodes and ranges.
type Failed = BTreeSet<(Name, Vec<Served>)>;
