//! Copies the facts of one version from views, as a stream.

use super::plan::{ALL_FACTS, no_views, plan};
use super::{Progress, Wanted};
use async_fn_stream::try_fn_stream;
use beam_engine::FactPages;
use beam_remote::copy::error::BootstrapError;
use beam_remote::copy::progress::Unfinished;
use beam_remote::copy::receive::Bootstrap;
use beam_remote::copy::target::{CopyDestination, FactVersion};
use beam_remote::view::Views;
use beam_wire::database::{Catalog, DatabaseId};
use beam_wire::env::Env;
use beam_wire::fact::GraphPattern;
use beam_wire::{CallError, Code, Fact, LogIndex, Name, Space, TermId, Version};
use bytes::Bytes;
use futures::future::BoxFuture;
use std::convert::Infallible;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use tokio::sync::{Semaphore, mpsc};

/// Batches of up to 10 MB that wait for their terms to be looked up.
const WAITING_MAX: usize = 2;

/// As [`copy`], as one stream that also drives the copy.
pub fn stream<V: Views>(env: &Env, views: V, wanted: Wanted) -> FactPages<'_> {
    Box::pin(try_fn_stream(move |out| async move {
        let (copying, mut facts) = copy(env, views, wanted, drop).await?;
        let passing = async {
            while let Some(batch) = facts.next().await {
                out.emit(batch).await;
            }
            Ok(())
        };
        futures::future::try_join(copying, passing).await.map(drop)
    }))
}

/// Begins to copy the facts of the wanted graphs. They arrive while the returned future runs.
pub async fn copy<V: Views>(
    env: &Env,
    views: V,
    wanted: Wanted,
    report: impl Fn(Progress) + Send + Sync + 'static,
) -> Result<(impl Future<Output = Result<(), CallError>>, Facts), CallError> {
    let at = wanted.at;
    let (copy, all) = plan(env, &views, wanted).await?;
    let room = Arc::new(Semaphore::new(WAITING_MAX));
    let (batches, receiver) = mpsc::unbounded_channel();
    let read = AtomicU64::new(0);
    let report = Box::new(move |read| report(Progress { read, all }));
    let graphs = wanted.graphs;
    let sink = Sink(Arc::new(Shared { copy, graphs, batches, room: room.clone(), read, report }));
    let refused = move |error: BootstrapError<Infallible>| match error {
        BootstrapError::Storage(never) => match never {},
        BootstrapError::TooOld { .. } => {
            let why = "the export took longer than the views keep it. Export a newer version; if \
                       it happens again, raise [view] history in topology.toml";
            CallError::never(Code::TooOld, format!("version {at} is no longer kept: {why}"))
        }
        BootstrapError::NoReplicas => no_views(),
    };
    // The caller is no view: any name that no view has will do.
    let me = Name::new("export").expect("a valid name");
    let bootstrap = Bootstrap::begin(env.clone(), me, views, sink, &[ALL_FACTS], LogIndex(0))
        .await
        .map_err(refused)?;
    let copying = async move { bootstrap.finish().await.map(drop).map_err(refused) };
    Ok((copying, Facts { batches: receiver, room, taken: false }))
}

/// Batches of facts.
pub struct Facts {
    batches: mpsc::UnboundedReceiver<Vec<Fact>>,
    room: Arc<Semaphore>,
    taken: bool,
}

impl Facts {
    /// One batch that is already there.
    pub(super) fn of(facts: Vec<Fact>) -> Facts {
        let (sender, batches) = mpsc::unbounded_channel();
        sender.send(facts).expect("the receiver exists");
        Facts { batches, room: Arc::new(Semaphore::new(0)), taken: false }
    }

    /// The next batch; none after the last one, or when the copy has failed. The previous batch is
    /// done with.
    pub async fn next(&mut self) -> Option<Vec<Fact>> {
        if std::mem::take(&mut self.taken) {
            self.room.add_permits(1);
        }
        let batch = self.batches.recv().await;
        self.taken = batch.is_some();
        batch
    }
}

/// Passes on what is copied.
#[derive(Clone)]
struct Sink(Arc<Shared>);

struct Shared {
    copy: Unfinished,
    graphs: GraphPattern,
    /// Bounded by `room`, which can be awaited before a batch is complete.
    batches: mpsc::UnboundedSender<Vec<Fact>>,
    /// A permit for each batch that may be sent.
    room: Arc<Semaphore>,
    read: AtomicU64,
    report: Box<dyn Fn(u64) + Send + Sync>,
}

impl CopyDestination for Sink {
    type Error = Infallible;

    /// The copy begins as if it had been interrupted before: so it needs no verdict checkpoint.
    fn unfinished_copy(&self) -> Result<Option<Unfinished>, Infallible> {
        Ok(Some(self.0.copy.clone()))
    }

    fn save_unfinished_copy(&self, _: &Unfinished) -> Result<(), Infallible> {
        Ok(())
    }

    fn remove_checkpoint(&self) -> Result<(), Infallible> {
        Ok(())
    }

    fn put_checkpoint(&self, _: &[(Bytes, Bytes)]) -> Result<(), Infallible> {
        Ok(())
    }

    fn put_catalog(&self, _: Catalog) -> Result<(), Infallible> {
        Ok(())
    }

    /// The copy has only one database.
    fn for_database(&self, _: DatabaseId) -> Sink {
        self.clone()
    }

    fn put_oldest(&self, _: LogIndex) -> Result<(), Infallible> {
        Ok(())
    }

    fn ready(&self) -> BoxFuture<'_, ()> {
        Box::pin(async { self.0.room.acquire().await.expect("it is never closed").forget() })
    }

    fn put(
        &self,
        _: Space,
        versions: &[FactVersion],
        _: Vec<(TermId, Bytes)>,
    ) -> Result<(), Infallible> {
        let Shared { graphs, batches, room, read, report, .. } = &*self.0;
        let live = versions.iter().filter(|(_, _, deleted)| deleted.is_none());
        let count = live.clone().count() as u64;
        let facts = live.map(|(fact, ..)| *fact).filter(|fact| graphs.matches(&fact.graph));
        let facts = Vec::from_iter(facts);
        // Without a receiver, the export has failed, and this copy ends soon.
        if facts.is_empty() || batches.send(facts).is_err() {
            room.add_permits(1);
        }
        report(read.fetch_add(count, Ordering::Relaxed) + count);
        Ok(())
    }

    fn finish_copy(&self, _: Version, _: LogIndex) -> Result<(), Infallible> {
        Ok(())
    }
}
