//! The backup writers of a cluster. Any of their requests to the bucket may be the last before a
//! kill or a pause.

use super::cluster::Cluster;
use super::{check, client, spawn};
use crate::check::Seen;
use beam_backup::continuous::writer::{WriterOptions, follow, update};
use beam_tests::backups::bucket;
use std::cell::{Cell, RefCell};
use std::future::poll_fn;
use std::rc::Rc;
use std::task::Poll;
use std::time::Duration;
use tokio::task::JoinHandle;

#[derive(Default)]
pub struct Writers {
    tasks: RefCell<Vec<JoinHandle<()>>>,
    pub is_following: Cell<bool>,
    /// The next interruption, and the number of the cluster's request after which it happens.
    planned: Cell<Option<(Interruption, u64)>>,
}

#[derive(Clone, Copy, Debug)]
pub enum Interruption {
    /// The writer is killed. One that follows is started again after this time.
    Kill(Duration),
    /// The writer stands still for this time, and its requests take effect that much later.
    Pause(Duration),
}

impl Writers {
    pub fn kill_all(&self) {
        self.tasks.take().iter().for_each(JoinHandle::abort);
        self.is_following.set(false);
    }

    pub fn cancel_interruption(&self) {
        self.planned.set(None);
    }
}

/// Interrupts a writer once the cluster has made so many more requests.
pub fn interrupt(cluster: &Cluster, interruption: Interruption, requests: u64) {
    cluster.writers.planned.set(Some((interruption, cluster.store.requests() + requests)));
}

/// Runs `beam backup URL --follow` as a service that is restarted whenever it ends.
pub fn start(cluster: &Rc<Cluster>) {
    let task = spawn(&cluster.env("writer"), keep_following(cluster.clone()));
    cluster.writers.tasks.borrow_mut().push(task);
    cluster.writers.is_following.set(true);
}

/// Runs `beam backup URL` in the background.
pub fn start_once(cluster: &Rc<Cluster>) {
    let task = spawn(&cluster.env("once"), run_once(cluster.clone(), draw_options(cluster)));
    cluster.writers.tasks.borrow_mut().push(task);
}

async fn keep_following(cluster: Rc<Cluster>) {
    let env = cluster.env("writer");
    let bucket = bucket(&cluster.store);
    let options = draw_options(&cluster);
    loop {
        let following = follow(&env, &cluster.source, &bucket, &options);
        let Some(error) = interruptible(&cluster, following).await else { continue };
        let error = error.to_string().replace('\n', " | ");
        cluster.shared.recorder.note(env.name(), format!("ends: {error}"));
        cluster.shared.recorder.count(Seen::WriterRefused);
        check::may_lose_backup(&cluster, format!("has its writer refused: {error}"));

        let _without_writer = cluster.standing.disrupt();
        env.sleep(cluster.chance.ms(3000..=15_000)).await;
    }
}

/// Runs `beam backup URL`. Its success promises that all writes before its start are archived.
pub fn run_once(cluster: Rc<Cluster>, options: WriterOptions) -> impl Future<Output = ()> {
    let client = client::of(&cluster);
    let newest = client.newest.get();
    async move {
        let shared = &cluster.shared;
        let env = cluster.env("once");
        let bucket = bucket(&cluster.store);
        match interruptible(&cluster, update(&env, &cluster.source, &bucket, &options)).await {
            Some(Ok(updated)) => {
                shared.recorder.note(env.name(), format!("has added {} entries", updated.entries));
                let has_same_disks =
                    cluster.client.borrow().as_ref().is_some_and(|now| now.id == client.id);
                if let Some(write) = newest.filter(|_| has_same_disks) {
                    shared.ledger.borrow_mut().archive(write.number);
                }
            }
            Some(Err(error)) => shared.recorder.note(env.name(), format!("fails: {error}")),
            None => {}
        }
    }
}

pub fn draw_options(cluster: &Cluster) -> WriterOptions {
    let base_every = cluster.chance.ms(5000..=200_000);
    let combine_every = cluster.chance.ms(5000..=60_000);
    WriterOptions { base_every, combine_every, ..WriterOptions::default() }
}

/// Runs a writer until it ends. Returns none if it was killed.
async fn interruptible<T>(cluster: &Cluster, writer: impl Future<Output = T>) -> Option<T> {
    let shared = &cluster.shared;
    let mut writer = Box::pin(writer);
    loop {
        // This needs no waker: a request takes effect while the writer is polled, and this is
        // polled right after it.
        let due = poll_fn(|_| match cluster.writers.planned.get() {
            Some((interruption, request)) if cluster.store.requests() >= request => {
                Poll::Ready(interruption)
            }
            _ => Poll::Pending,
        });
        let interruption = tokio::select! { biased;
            outcome = &mut writer => return Some(outcome),
            interruption = due => interruption,
        };

        cluster.writers.cancel_interruption();
        shared.recorder.note(
            "fault",
            format!("a writer of {} is interrupted: {interruption:?}", cluster.name),
        );
        let _disruption = cluster.standing.disrupt();
        match interruption {
            Interruption::Pause(duration) => shared.env.sleep(duration).await,
            Interruption::Kill(duration) => {
                drop(writer);
                shared.env.sleep(duration).await;
                return None;
            }
        }
    }
}
