//! Simulated api nodes with scripted behaviour.

use beam_certs::{Authority, Credentials, days};
use beam_client::{Client, ClientError, ClientOptions, Position, QueryResult, Term};
use beam_wire::command::{Command, Transact, Verdict};
use beam_wire::env::sim::SimWorld;
use beam_wire::env::{Env, SrvAnswer, SrvTarget};
use beam_wire::message::Kind;
use beam_wire::message::api::{
    ApiCommitted, ApiPlace, ApiTransact, CommittedReply, Outcome, QueryReply, Shape, TransactReply,
};
use beam_wire::message::hello::Hello;
use beam_wire::message::request::{ApiEvaluate, ApiModify, UpdateReply};
use beam_wire::quic::{Endpoint, EndpointOptions, Incoming, Peers, Service};
use beam_wire::{
    CallError, ClientRole, Code, Epoch, Identity, LogIndex, Name, Role, TransactionId, Version,
};
use futures::future::BoxFuture;
use std::collections::{BTreeMap, VecDeque};
use std::path::Path;
use std::sync::{Arc, Mutex};
use std::time::Duration;

/// The behaviour of an api node for one call.
#[derive(Clone, Copy, Debug)]
pub enum Behaviour {
    /// Answers with this number of rows, or of attempts for an update: 0 means that it had no
    /// effect.
    Answers(usize),
    /// Answers after this many milliseconds.
    Late(u64),
    /// Returns this error.
    Fails(Code),
    /// Sends this number of rows, then fails.
    Breaks(usize),
    /// Begins the next epoch at the same index, and refuses the call for that reason.
    Recovers,
    /// Never answers.
    Hangs,
}
pub use Behaviour::*;

/// The version of the log, unless a test sets another one.
pub const AT: Version = Version { epoch: Epoch(1), index: LogIndex(700) };

#[derive(Clone)]
struct Script {
    env: Env,
    node: Name,
    shared: Arc<Mutex<Shared>>,
}

#[derive(Default)]
pub struct Shared {
    pub steps: BTreeMap<Name, VecDeque<Behaviour>>,
    /// The nodes that received a call, in order.
    pub asked: Vec<String>,
    pub ids: Vec<TransactionId>,
    /// The received transactions.
    pub transacts: Vec<Transact>,
    /// The index at which every id was committed, if any.
    pub committed: Option<LogIndex>,
    pub now: Option<Version>,
    pub positions: Vec<Position>,
}

impl Script {
    /// The version of the log.
    fn now(&self) -> Version {
        self.shared.lock().unwrap().now.unwrap_or(AT)
    }

    fn step(&self) -> Behaviour {
        let mut shared = self.shared.lock().unwrap();
        shared.asked.push(self.node.to_string());
        let step =
            shared.steps.get_mut(&self.node).and_then(VecDeque::pop_front).unwrap_or(Answers(1));
        let Recovers = step else { return step };
        let now = shared.now.get_or_insert(AT);
        now.epoch = Epoch(now.epoch.0 + 1);
        Fails(Code::WrongEpoch)
    }

    async fn query(self, call: Incoming) -> Result<(), CallError> {
        let mut call = call.open::<ApiEvaluate>()?;
        self.shared.lock().unwrap().positions.push(call.request.position);
        let step = self.late(self.step()).await;
        let shape = Shape::Solutions { variables: vec!["x".into()] };
        let head = QueryReply::Head { version: self.now(), shape };
        match step {
            Fails(code) => Err(fault(code)),
            Hangs | Late(_) | Recovers => std::future::pending().await,
            Answers(rows) => {
                call.reply(&head).await?;
                for row in 0..rows {
                    call.reply(&QueryReply::Rows(vec![vec![Some(Term::string(row.to_string()))]]))
                        .await?;
                }
                call.reply(&QueryReply::Summary { facts_fetched: 3, requests: 2, hedges: 1 }).await
            }
            Breaks(rows) => {
                call.reply(&head).await?;
                for row in 0..rows {
                    call.reply(&QueryReply::Rows(vec![vec![Some(Term::string(row.to_string()))]]))
                        .await?;
                }
                // So that the rows arrive before the error.
                self.env.sleep(Duration::from_millis(100)).await;
                Err(fault(Code::Internal))
            }
        }
    }

    async fn update(self, call: Incoming) -> Result<(), CallError> {
        let mut call = call.open::<ApiModify>()?;
        self.shared.lock().unwrap().ids.push(call.request.id);
        match self.late(self.step()).await {
            Fails(code) => Err(fault(code)),
            Answers(changes) => {
                let outcome = Outcome { version: self.now(), attempts: changes as u32 };
                call.reply(&UpdateReply { outcome, effect: None, kept_in: None }).await
            }
            Hangs | Late(_) | Recovers | Breaks(_) => std::future::pending().await,
        }
    }

    async fn transact(self, call: Incoming) -> Result<(), CallError> {
        let mut call = call.open::<ApiTransact>()?;
        let Command::Transact(transact) = Command::decode(&call.request.command).unwrap() else {
            panic!("not a transaction")
        };
        let first = {
            let mut shared = self.shared.lock().unwrap();
            shared.ids.push(transact.id);
            shared.transacts.push(transact);
            shared.committed
        };
        match self.late(self.step()).await {
            Fails(code) => Err(fault(code)),
            Answers(_) => {
                let verdict = first.map_or(Verdict::Committed, |of| Verdict::Duplicate { of });
                let version = Version { index: first.unwrap_or(self.now().index), ..self.now() };
                let verdict = call.request.wait.then_some(verdict);
                call.reply(&TransactReply { version, verdict }).await
            }
            Hangs | Late(_) | Recovers | Breaks(_) => std::future::pending().await,
        }
    }

    async fn committed(self, call: Incoming) -> Result<(), CallError> {
        let mut call = call.open::<ApiCommitted>()?;
        let committed = self.shared.lock().unwrap().committed;
        match self.late(self.step()).await {
            Fails(code) => Err(fault(code)),
            Answers(_) => call.reply(&CommittedReply { at: self.now(), committed }).await,
            Hangs | Late(_) | Recovers | Breaks(_) => std::future::pending().await,
        }
    }

    /// Waits for the delay of a step, and returns the remaining one.
    async fn late(&self, step: Behaviour) -> Behaviour {
        let Late(ms) = step else { return step };
        self.env.sleep(Duration::from_millis(ms)).await;
        Answers(1)
    }
}

fn fault(code: Code) -> CallError {
    let message = format!("{code:?}");
    match code {
        Code::WrongEpoch
        | Code::Invalid
        | Code::Conflict
        | Code::Deadline
        | Code::Denied
        | Code::QueryTooLarge
        | Code::UnknownKind => CallError::never(code, message),
        Code::Overloaded | Code::NoQuorum => CallError::later(code, 100, message),
        _ => CallError::elsewhere(code, message),
    }
}

impl Service for Script {
    fn hello(&self) -> Hello {
        let (_, datacenter) = self.node.as_str().split_once('-').unwrap();
        Hello {
            cluster: name("beam"),
            epoch: None,
            name: self.node.clone(),
            datacenter: Some(name(datacenter)),
            roles: vec!["api".into()],
            software: String::new(),
            format: beam_wire::command::FORMAT,
            serves: Vec::new(),
            boot: 1,
        }
    }

    fn serve(&self, call: Incoming) -> BoxFuture<'static, Result<(), CallError>> {
        let script = self.clone();
        match call.kind {
            Kind::ApiEvaluate => Box::pin(script.query(call)),
            Kind::ApiModify => Box::pin(script.update(call)),
            Kind::ApiTransact => Box::pin(script.transact(call)),
            Kind::ApiCommitted => Box::pin(script.committed(call)),
            Kind::ApiPlace => Box::pin(async move {
                let mut call = call.open::<ApiPlace>()?;
                let place = call.request.place;
                call.reply(&place).await
            }),
            Kind::ApiRetry | Kind::ApiProgress => {
                Box::pin(std::future::ready(Err(fault(Code::UnknownKind))))
            }
            other => panic!("unexpected call {other:?}"),
        }
    }
}

pub fn name(text: &str) -> Name {
    Name::new(text).unwrap()
}

/// Api nodes in some datacenters, and a client that prefers them in the same order.
pub struct Stage {
    pub world: SimWorld,
    pub shared: Arc<Mutex<Shared>>,
    pub client: Client,
    pub peers: Vec<Peers>,
    authority: Authority,
    options: ClientOptions,
}

impl Stage {
    async fn new(world: SimWorld, datacenters: &[&str]) -> Stage {
        let authority =
            Authority::create(&world.env("authority"), &name("beam"), days(30)).unwrap();
        let shared = Arc::<Mutex<Shared>>::default();
        let mut peers = Vec::new();
        for (number, datacenter) in datacenters.iter().copied().enumerate() {
            let node = name(&format!("api-{datacenter}"));
            let env = world.env(node.as_str());
            let identity = Identity::Node {
                cluster: name("beam"),
                datacenter: name(datacenter),
                node: node.clone(),
                roles: vec![Role::Api],
            };
            let credentials = authority.issue(&world.env("authority"), &identity, days(1)).unwrap();
            let address = format!("10.0.{number}.1:7100").parse().unwrap();
            let options = EndpointOptions::wan([7; 64]);
            let endpoint =
                Endpoint::open(&env, address, credentials.tls(&env).unwrap(), options).unwrap();
            let script = Script { env: env.clone(), node: node.clone(), shared: shared.clone() };
            peers.push(Peers::start(env, endpoint, Arc::new(script)));
            let target = SrvTarget {
                priority: 0,
                weight: 1,
                port: 7100,
                target: format!("{node}.{datacenter}.beam.test"),
                addresses: vec![address.ip()],
                alias: None,
            };
            let answer = SrvAnswer { targets: vec![target], ttl: Duration::from_secs(60) };
            world.dns().set(&format!("_beam-api._udp.{datacenter}.beam.test"), Ok(answer));
        }
        let identity =
            Identity::Client { cluster: name("beam"), name: name("app"), role: ClientRole::Writer };
        let credentials: Credentials =
            authority.issue(&world.env("authority"), &identity, days(1)).unwrap();
        let env = world.env("app");
        // In reverse order, to test `prefer`.
        let backwards = datacenters.iter().rev().map(|datacenter| name(datacenter)).collect();
        let options = ClientOptions::new("beam.test", backwards, credentials.tls(&env).unwrap());
        let options = datacenters
            .iter()
            .rev()
            .fold(options, |options, datacenter| options.prefer(&name(datacenter)));
        let options = options.timeout(Duration::from_secs(20));
        let client = Client::connect(env, options.clone().bind("10.0.9.1:0".parse().unwrap()))
            .await
            .unwrap();
        Stage { world, shared, client, peers, authority, options }
    }

    /// A new client without cached state. Only one at a time.
    pub async fn new_client(&self) -> Client {
        let options = self.options.clone().bind("10.0.9.2:0".parse().unwrap());
        Client::connect(self.world.env("another"), options).await.unwrap()
    }

    /// Writes a new certificate of a client to a directory.
    pub fn issue(&self, directory: &Path, lifetime: Duration) {
        let identity = Identity::client(name("beam"), name("another"), ClientRole::Writer);
        let issued =
            self.authority.issue(&self.world.env("authority"), &identity, lifetime).unwrap();
        issued.save(directory).unwrap();
    }

    /// A client with the certificate in a directory, which it watches.
    pub async fn watching_client(&self, directory: &Path) -> Client {
        let env = self.world.env("another");
        let tls = Credentials::load(directory, "another").unwrap().tls(&env).unwrap();
        let options = ClientOptions::new("beam.test", vec![name("va")], tls)
            .bind("10.0.9.2:0".parse().unwrap());
        let client = Client::connect(env, options).await.unwrap();
        client.watch_certificate(directory, "another").unwrap();
        client
    }

    pub fn will(&self, node: &str, steps: &[Behaviour]) {
        self.shared.lock().unwrap().steps.insert(name(node), steps.iter().copied().collect());
    }

    /// Makes all nodes answer, and waits until failed ones are used again.
    pub async fn rest(&self) {
        self.shared.lock().unwrap().steps.clear();
        self.client.env().sleep(Duration::from_secs(60)).await;
    }

    pub fn asked(&self) -> String {
        std::mem::take(&mut self.shared.lock().unwrap().asked).join(" ")
    }

    pub fn transacts(&self) -> Vec<Transact> {
        std::mem::take(&mut self.shared.lock().unwrap().transacts)
    }

    pub fn ids(&self) -> Vec<TransactionId> {
        std::mem::take(&mut self.shared.lock().unwrap().ids)
    }

    pub async fn query(&self) -> Result<QueryResult, ClientError> {
        self.client.query_all("SELECT ?x {}", Position::Latest).await
    }
}

pub fn play<F: Future<Output = ()>>(story: impl FnOnce(Stage) -> F) {
    play_with(&["va", "or"], story);
}

pub fn play_with<F: Future<Output = ()>>(datacenters: &[&str], story: impl FnOnce(Stage) -> F) {
    SimWorld::run(1, |world| async move {
        let stage = Stage::new(world, datacenters).await;
        story(stage).await
    });
}
