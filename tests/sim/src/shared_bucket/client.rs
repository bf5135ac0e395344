//! The client of a cluster. It makes one write after the other, and meanwhile asks whether its
//! writes are archived.

use super::cluster::Cluster;
use super::ledger::{ClientId, Writes};
use super::{LOOK_EVERY, check, spawn};
use crate::check::{Checker, Seen};
use crate::work::is_fence;
use anyhow::{Context, Result, bail};
use beam_client::Client;
use beam_wire::{ClientRole, Epoch, Position, Term, Version};
use std::cell::{Cell, OnceCell, RefCell};
use std::rc::Rc;
use std::time::Duration;
use tokio::sync::Notify;
use tokio::task::JoinHandle;
use tokio::time::Instant;

const CALL_WITHIN: Duration = Duration::from_secs(3);

pub struct RunningClient {
    pub id: ClientId,
    /// The cluster stays in this epoch for as long as the client runs.
    pub epoch: Epoch,
    /// The database that the client has found at its start.
    pub found: Writes,
    /// All writes that the cluster has acknowledged to this client as archived.
    pub archived: RefCell<Writes>,
    pub newest: Cell<Option<Committed>>,
    /// Whether the last write was refused because the cluster is fenced.
    pub is_fenced: Cell<bool>,
    /// This ends a long pause of the client.
    pub wake: Notify,
    sdk: Client,
    task: OnceCell<JoinHandle<()>>,
}

#[derive(Clone, Copy)]
pub struct Committed {
    pub number: usize,
    version: Version,
    began: Instant,
}

/// Starts the client as soon as the cluster answers.
pub async fn start(cluster: &Rc<Cluster>) -> Result<Rc<RunningClient>> {
    let shared = &cluster.shared;
    let (sdk, found) = connect(cluster).await?;
    let latest =
        shared.patiently(async || Ok(sdk.version_of(newest(&sdk).await?).await?.version)).await?;
    shared
        .recorder
        .note(&cluster.name, format!("serves version {latest} with the writes {found:?}"));
    let client = Rc::new(RunningClient {
        id: shared.ledger.borrow_mut().new_client(),
        epoch: latest.epoch,
        found,
        archived: RefCell::default(),
        newest: Cell::new(None),
        is_fenced: Cell::new(false),
        wake: Notify::new(),
        sdk,
        task: OnceCell::new(),
    });

    client.task.get_or_init(|| spawn(&shared.env, client.clone().run(cluster.clone())));
    cluster.client.replace(Some(client.clone()));
    Ok(client)
}

pub fn stop(cluster: &Cluster) {
    if let Some(client) = cluster.client.take()
        && let Some(task) = client.task.get()
    {
        task.abort();
    }
}

pub fn of(cluster: &Cluster) -> Rc<RunningClient> {
    cluster.client.borrow().clone().expect("an event that stops a client starts another")
}

/// Waits until a cluster answers, and returns the connection and the database.
pub async fn connect(cluster: &Cluster) -> Result<(Client, Writes)> {
    let datacenters = cluster.running_nodes();
    let mut setup = cluster.setup.lock().await;
    let sdk =
        setup.client_within(&datacenters[0], &datacenters, ClientRole::Writer, CALL_WITHIN).await?;
    drop(setup);

    let database = cluster.shared.patiently(async || read(cluster, &sdk).await).await;
    Ok((sdk, database.with_context(|| format!("{} does not answer", cluster.name))?))
}

/// The newest position that a cluster serves: a fenced one has no latest version.
pub async fn newest(sdk: &Client) -> Result<Position> {
    match sdk.version_of(Position::Latest).await {
        Err(error) if is_fence(&error) => Ok(Position::Recent),
        latest => Ok(Position::AtLeast(latest?.version)),
    }
}

/// Reads the database, which must be one that clients have made.
async fn read(cluster: &Cluster, sdk: &Client) -> Result<Writes> {
    let mut database = Writes::new();
    for row in sdk
        .query_all("SELECT ?number { <urn:database> <urn:has> ?number }", newest(sdk).await?)
        .await?
        .rows
    {
        let [Some(Term::Literal { lexical, .. })] = &row[..] else {
            bail!("no client has written {row:?}")
        };
        database.insert(lexical.parse()?);
    }
    if !cluster.shared.ledger.borrow().has_existed(&database) {
        let text = format!(
            "{} has a database that no cluster has had before: the writes {database:?}",
            cluster.name
        );
        cluster.shared.recorder.violate(Checker::Archived, text);
    }
    Ok(database)
}

impl RunningClient {
    async fn run(self: Rc<Self>, cluster: Rc<Cluster>) {
        tokio::join!(biased; self.keep_writing(&cluster), self.keep_asking(&cluster));
    }

    async fn keep_writing(&self, cluster: &Cluster) {
        let Cluster { shared, chance, .. } = cluster;
        loop {
            // An idle owner must keep its backup, too.
            if chance.one_in(10) {
                tokio::select! { biased;
                    () = self.wake.notified() => {}
                    () = shared.env.sleep(chance.ms(5000..=30_000)) => {}
                }
            }
            if let Err(error) = self.write(cluster).await {
                shared.recorder.note(&cluster.name, format!("a write fails: {error:#}"));
            }
            shared.env.sleep(chance.ms(300..=3000)).await;
        }
    }

    async fn write(&self, cluster: &Cluster) -> Result<()> {
        let shared = &cluster.shared;
        let database = read(cluster, &self.sdk).await?;
        let began = shared.env.now();
        let number = shared.ledger.borrow_mut().begin(self.id, database);
        let outcome =
            self.sdk.update(&format!("INSERT DATA {{ <urn:database> <urn:has> {number} }}")).await;

        self.is_fenced.set(outcome.as_ref().is_err_and(is_fence));
        if self.is_fenced.get() {
            shared.recorder.count(Seen::OldSiteFenced);
            check::may_lose_backup(cluster, "is fenced");
        }
        self.newest.set(Some(Committed { number, version: outcome?.version, began }));
        shared.ledger.borrow_mut().acknowledge(number);
        Ok(())
    }

    async fn keep_asking(&self, cluster: &Cluster) {
        let shared = &cluster.shared;
        loop {
            shared.env.sleep(LOOK_EVERY).await;
            let Some(Committed { number, version, began }) = self.newest.get() else { continue };
            if self.archived.borrow().contains(&number) {
                continue;
            }
            if self.sdk.archived(version).await.is_err() {
                shared.env.sleep(cluster.chance.ms(100..=2000)).await;
                continue;
            }
            shared
                .recorder
                .note(&cluster.name, format!("write {number} is archived as version {version}"));
            self.archived.replace(shared.ledger.borrow_mut().archive(number));
            cluster.standing.set_last_archived(Some(began));
        }
    }
}
