//! The world of a run: machines with their disks, the network between them, and the clients.

mod machine;
pub mod network;
pub mod records;

pub use machine::{Hold, Machine};

use crate::backups::Backups;
use crate::chance::Chance;
use crate::check::history::History;
use crate::operator::{Operator, databases};
use crate::recorder::Recorder;
use crate::scenario::{Event, Kind, Scenario};
use anyhow::{Result, bail};
use beam_certs::days;
use beam_client::Client;
use beam_tests::SimCluster;
use beam_tests::view_disks::ViewDisks;
use beam_wire::command::FORMAT;
use beam_wire::env::sim::SimWorld;
use beam_wire::env::{Env, SrvAnswer};
use beam_wire::topology::{Node, Topology, service_name};
use beam_wire::{ClientRole, Name, Role};
use network::Network;
use std::cell::{Cell, RefCell};
use std::fmt::Display;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::{Notify, RwLock};
use tokio::time::Instant;

pub const CERTIFICATE_LIFETIME: Duration = Duration::from_secs(30 * 86_400);
/// In a scenario that renews certificates, the first ones expire during the run.
const SHORT_CERTIFICATE_LIFETIME: Duration = Duration::from_secs(75);

pub struct Site {
    pub scenario: Scenario,
    pub world: SimWorld,
    /// The clock of the simulator itself, which no fault touches.
    pub env: Env,
    pub recorder: Rc<Recorder>,
    /// The topology, DNS, certificates, and the disks of the log nodes.
    pub cluster: RefCell<SimCluster>,
    pub view_disks: Arc<ViewDisks>,
    pub network: Network,
    machines: RefCell<Vec<Rc<Machine>>>,
    /// A writer in each datacenter.
    pub clients: Vec<(Name, Client)>,
    /// For a greedy load, writers that use only the api nodes of their own datacenter.
    pub local_clients: Vec<(Name, Client)>,
    /// A client that may only read, and only the database `default`.
    pub reader: Client,
    pub operator: Operator,
    pub backups: Backups,
    pub history: RefCell<History>,
    /// Faults share this. An event that Beam survives only without other faults has it alone.
    pub weather: RwLock<()>,
    pub heals_at: Cell<Instant>,
    /// After a disaster the cluster has no copy to spare, so faults destroy no more data.
    pub has_had_disaster: Cell<bool>,
    /// From then on, inserts may be refused.
    pub has_had_full_disks: Cell<bool>,
    /// Whether the cluster had the command format for databases when the operator last created one.
    pub has_created_databases: Cell<bool>,
    pub is_work_over: Cell<bool>,
    pub rush_ends_at: Cell<Instant>,
    /// Ends the pauses of the clients, for a rush or for the end of the work.
    pub woken: Notify,
}

impl Site {
    /// Starts all machines.
    pub async fn build(
        world: &SimWorld,
        scenario: Scenario,
        recorder: Rc<Recorder>,
    ) -> Result<Rc<Site>> {
        let mut topology = scenario.topology.clone();
        topology.log.clock_error = scenario.clock_error;
        let mut cluster = SimCluster::of(world.clone(), topology)?;
        let (env, topology) = (cluster.env(), cluster.topology.clone());
        cluster.lifetime = days(365);
        cluster.grant = databases::grant(&scenario);
        let mut clients = Vec::new();
        for home in &topology.datacenters {
            let mut order = topology.datacenters.clone();
            order.sort_by_key(|datacenter| datacenter != home);
            clients.push((home.clone(), cluster.client(home, &order, ClientRole::Writer).await?));
        }
        let mut local_clients = Vec::new();
        let has_api = |home: &&Name| topology.nodes_in(home).any(|node| node.has_role(Role::Api));
        for home in
            topology.datacenters.iter().filter(has_api).filter(|_| scenario.has(Kind::GreedyLoad))
        {
            local_clients.push((
                home.clone(),
                cluster.client(home, std::slice::from_ref(home), ClientRole::Writer).await?,
            ));
        }
        cluster.grant = None;
        let reader = cluster
            .client(&topology.datacenters[0], &topology.datacenters, ClientRole::Reader)
            .await?;
        let operator = Operator::connect(&mut cluster).await?;
        let live = cluster.live_topology();
        for client in clients.iter().map(|(_, client)| client).chain([&reader, &operator.client]) {
            client.follow_topology(&live);
        }
        let backups = Backups::new(&mut cluster, &scenario)?;

        let is_renewed = scenario.has(Kind::RenewCertificates);
        cluster.lifetime =
            if is_renewed { SHORT_CERTIFICATE_LIFETIME } else { CERTIFICATE_LIFETIME };
        if scenario.has_planned(Kind::RenewCertificates) {
            cluster.certs = Some("certs".into());
        }
        if scenario.has_planned(Kind::Upgrade) {
            cluster.formats =
                topology.nodes.iter().map(|node| (node.name.clone(), FORMAT - 1)).collect();
        }
        let site = Rc::new(Site {
            world: world.clone(),
            recorder,
            cluster: RefCell::new(cluster),
            view_disks: Arc::new(ViewDisks::new(world.env("view-disks")).moving_real_files()),
            network: Network::default(),
            machines: RefCell::default(),
            clients,
            local_clients,
            reader,
            operator,
            backups,
            history: RefCell::default(),
            weather: RwLock::new(()),
            heals_at: Cell::new(env.now()),
            has_had_disaster: Cell::new(false),
            has_had_full_disks: Cell::new(false),
            has_created_databases: Cell::new(false),
            is_work_over: Cell::new(false),
            rush_ends_at: Cell::new(env.now()),
            woken: Notify::new(),
            scenario,
            env,
        });
        site.set_all_links();
        for node in &topology.nodes {
            site.install(node);
        }
        Ok(site)
    }

    /// Adds a machine that is in DNS, but not in the topology that running nodes have read.
    pub fn add_machine(self: &Rc<Site>, node: Node) -> Rc<Machine> {
        self.cluster.borrow_mut().add_node(node.clone());
        self.set_all_links();
        self.install(self.topology().node(&node.name).expect("it was added"))
    }

    fn install(self: &Rc<Site>, node: &Node) -> Rc<Machine> {
        let machine = Rc::new(Machine::new(self, node));
        self.machines.borrow_mut().push(machine.clone());
        self.spawn(machine.clone().supervise(self.clone()));
        machine
    }

    /// Stops a log node for good, and removes it from the topology and from DNS.
    pub fn retire(&self, machine: &Rc<Machine>) {
        machine.is_off.set(true);
        machine.kill(self);
        self.machines.borrow_mut().retain(|other| other.name != machine.name);
        self.edit_topology(|topology| topology.nodes.retain(|node| node.name != machine.name));
        // The answer for the SRV target ".". It stays if this was the last log node of its
        // datacenter.
        let service = service_name(Role::Log, &machine.datacenter, &self.topology().zone);
        self.world
            .dns()
            .set(&service, Ok(SrvAnswer { targets: Vec::new(), ttl: Duration::from_secs(30) }));
        self.cluster.borrow().publish_dns();
    }

    /// Removes a datacenter from the topology and from DNS. Returns its machines, which go on
    /// running, but never start again.
    pub fn remove_datacenter(&self, datacenter: &Name) -> Vec<Rc<Machine>> {
        let removed = self.machines_that(|machine| machine.datacenter == *datacenter);
        removed.iter().for_each(|machine| machine.is_off.set(true));
        self.machines.borrow_mut().retain(|machine| machine.datacenter != *datacenter);
        self.cluster.borrow_mut().remove_datacenter(datacenter);
        removed
    }

    /// Runs a part of the simulator beside the others.
    pub fn spawn(&self, task: impl Future<Output = ()> + 'static) {
        let env = self.env.clone();
        tokio::task::spawn_local(async move { env.scope(task).await });
    }

    pub fn topology(&self) -> Arc<Topology> {
        self.cluster.borrow().topology.clone()
    }

    /// Changes `topology.toml`. Nodes read it when they start, or when it is handed out.
    pub fn edit_topology(&self, change: impl FnOnce(&mut Topology)) {
        change(Arc::make_mut(&mut self.cluster.borrow_mut().topology));
    }

    pub fn machines(&self) -> Vec<Rc<Machine>> {
        self.machines.borrow().clone()
    }

    pub fn machines_that(&self, is_wanted: impl Fn(&Machine) -> bool) -> Vec<Rc<Machine>> {
        self.machines().into_iter().filter(|machine| is_wanted(machine)).collect()
    }

    /// The machines of the log nodes that may vote.
    pub fn voters(&self) -> Vec<Rc<Machine>> {
        let topology = self.topology();
        self.machines_that(|machine| {
            machine.has(Role::Log) && !topology.is_in_read_region(&machine.name)
        })
    }

    pub fn machine(&self, name: &Name) -> Option<Rc<Machine>> {
        self.machines_that(|machine| machine.name == *name).pop()
    }

    /// The leader of the log, or any log node if none is found.
    pub async fn leader(&self, chance: &Chance) -> Rc<Machine> {
        let any = chance.pick(&self.voters());
        self.operator.leader(self).await.and_then(|leader| self.machine(&leader)).unwrap_or(any)
    }

    /// Any machine, but more often the leader.
    pub async fn victim(&self, chance: &Chance) -> Rc<Machine> {
        if chance.one_in(3) { self.leader(chance).await } else { chance.pick(&self.machines()) }
    }

    /// Makes the clients busy, and returns when calls are in flight. Most bugs need a call within a
    /// few milliseconds of a fault, and clients that were always that busy would take all of the
    /// simulator's time.
    pub async fn rush(&self, chance: &Chance) {
        self.rush_ends_at.set(self.env.now() + chance.ms(700..=2000));
        self.woken.notify_waiters();
        self.env.sleep(chance.ms(50..=300)).await;
    }

    /// Says in the timeline what an event does, and counts it if it is a fault. An operation counts
    /// only when it is done.
    pub fn fire(&self, event: &Event, text: impl Display) {
        if event.kind.is_fault() {
            self.recorder.count(event.kind);
        }
        self.recorder.note(
            if event.kind.is_fault() { "fault" } else { "operator" },
            format!("{event}: {text}"),
        );
    }

    /// Waits for as long as a fault lasts, but not beyond the time at which everything heals.
    pub async fn outlast(&self, duration: Duration) {
        self.env.sleep_until(self.heals_at.get().min(self.env.now() + duration)).await
    }

    /// Repeats a call until it succeeds. A call that has begun is awaited, because other checkers
    /// need its outcome.
    pub async fn succeeds_within<T, E: Display>(
        &self,
        limit: Duration,
        call: impl AsyncFn() -> Result<T, E>,
    ) -> Result<T> {
        let began = self.env.now();
        loop {
            match (call().await, self.env.now() - began) {
                (Ok(value), took) if took <= limit => return Ok(value),
                (Ok(_), took) => bail!("it has taken {took:?}"),
                (Err(error), took) if took >= limit => {
                    bail!("it still fails after {took:?}: {error}")
                }
                (Err(_), _) => self.env.sleep(Duration::from_millis(500)).await,
            }
        }
    }

    pub fn is_healed(&self) -> bool {
        self.env.now() >= self.heals_at.get()
    }
}

/// The names of machines, for the timeline.
pub fn names(machines: &[Rc<Machine>]) -> String {
    machines.iter().map(|machine| machine.name.as_str()).collect::<Vec<_>>().join(", ")
}
