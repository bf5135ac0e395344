//! The calls that are measured, and the facts that they read.

use crate::operator::peers_from;
use anyhow::{Result, ensure};
use beam_client::{
    Builder, Client, ClientError, ClientOptions, FACTS_PER_TRANSACTION, LOADS_IN_FLIGHT, Position,
    Term, TransactionId, Version, batches,
};
use beam_remote::log::{Appender, RemoteLog};
use beam_wire::env::Env;
use beam_wire::quic::{Directory, DirectoryOptions, Peers, Tls};
use beam_wire::topology::Topology;
use beam_wire::{Name, Role};
use futures::stream;
use serde::{Deserialize, Serialize};
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};
use std::time::Duration;

/// Subjects that queries look up.
const SUBJECTS: usize = 10_000;
/// The timeout of one call. Overloaded nodes refuse calls, which the client then repeats until this
/// time.
const PATIENCE: Duration = Duration::from_secs(10);

/// The greatest age of [`Operation::Bounded`].
const MAX_AGE: Duration = Duration::from_millis(200);

/// A kind of call.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Operation {
    Append,
    Write,
    Transaction,
    Update,
    Open,
    Latest,
    Bounded,
    Recent,
    AtLeast,
    Exact,
    Join,
}

impl Operation {
    /// All, in the order of reports.
    pub const ALL: [Operation; 11] = [
        Operation::Append,
        Operation::Write,
        Operation::Transaction,
        Operation::Update,
        Operation::Open,
        Operation::Latest,
        Operation::Bounded,
        Operation::Recent,
        Operation::AtLeast,
        Operation::Exact,
        Operation::Join,
    ];

    /// What it does, in a few words.
    pub fn name(self) -> &'static str {
        match self {
            Operation::Append => "append to the log",
            Operation::Write => "write a fact",
            Operation::Transaction => "transaction: read, write",
            Operation::Update => "update with a WHERE",
            Operation::Open => "open transaction, 10 steps",
            Operation::Latest => "look up, Latest",
            Operation::Bounded => "look up, max-age 200 ms",
            Operation::Recent => "look up, Recent",
            Operation::AtLeast => "look up, AtLeast",
            Operation::Exact => "look up, Exact",
            Operation::Join => "SPARQL join, Recent",
        }
    }

    /// Whether it must wait for a quorum of the log.
    pub fn needs_quorum(self) -> bool {
        !matches!(
            self,
            Operation::Bounded
                | Operation::Recent
                | Operation::AtLeast
                | Operation::Exact
                | Operation::Join
        )
    }
}

/// Clients in one datacenter.
#[derive(Clone)]
pub struct Site {
    pub datacenter: Name,
    pub env: Env,
    pub client: Client,
    /// Connections to log nodes.
    pub peers: Peers,
    pub log: RemoteLog,
    appender: Appender,
    /// The graph that holds everything that the benchmark writes.
    pub graph: String,
}

impl Site {
    /// Connects to the nodes of a datacenter first.
    pub async fn connect(
        env: Env,
        tls: Tls,
        topology: &Topology,
        datacenter: &Name,
        graph: &str,
    ) -> Result<Site> {
        let options = ClientOptions::of(topology, tls.clone()).prefer(datacenter).timeout(PATIENCE);
        let client = Client::connect(env.clone(), options).await?;
        let any: IpAddr = match topology.nodes.iter().all(|node| node.bind().is_ipv6()) {
            true => Ipv6Addr::UNSPECIFIED.into(),
            false => Ipv4Addr::UNSPECIFIED.into(),
        };
        let peers = peers_from(&env, tls, (any, 0).into())?;
        let datacenters = topology.datacenters.clone();
        let directory = Directory::start(
            &env,
            &topology.zone,
            datacenters,
            &[Role::Log],
            DirectoryOptions::default(),
        );
        directory.ready(&env, PATIENCE).await?;
        let log = RemoteLog::new(&env, peers.clone(), directory, datacenter.clone());
        let (datacenter, graph, appender) = (datacenter.clone(), graph.to_owned(), log.appender());
        Ok(Site { datacenter, env, client, peers, log, appender, graph })
    }

    /// Writes the facts that queries look up: each subject has a name, and knows the next one.
    pub async fn load(&self) -> Result<()> {
        let graph = iri(&self.graph);
        let facts = (0..SUBJECTS).flat_map(|number| {
            let next = subject((number + 1) % SUBJECTS);
            let name =
                [subject(number), iri("urn:name"), Term::string(format!("subject {number}"))];
            [name, [subject(number), iri("urn:knows"), next]]
                .map(|fact| Ok::<_, ClientError>((fact, Some(graph.clone()))))
        });
        self.client
            .load(batches(stream::iter(facts), FACTS_PER_TRANSACTION), LOADS_IN_FLIGHT, |_| ())
            .await?;
        Ok(())
    }

    /// The calls of a kind, at the version that the cluster has now.
    pub async fn caller(&self, operation: Operation) -> Result<Caller> {
        let version = self.client.query_all("ASK {}", Position::Latest).await?.version;
        // Views have it after this.
        self.client.query_all(&self.look_up(), Position::AtLeast(version)).await?;
        Ok(Caller { site: self.clone(), operation, version })
    }

    fn look_up(&self) -> String {
        let number = self.env.random_below(SUBJECTS);
        format!("SELECT ?name {{ GRAPH <{}> {{ <urn:s:{number}> <urn:name> ?name }} }}", self.graph)
    }

    fn join(&self) -> String {
        let number = self.env.random_below(SUBJECTS);
        let patterns = format!("<urn:s:{number}> <urn:knows> ?other . ?other <urn:name> ?name");
        format!("SELECT ?name {{ GRAPH <{}> {{ {patterns} }} }}", self.graph)
    }

    /// Copies the name of a subject to a new one.
    fn update(&self) -> String {
        let (graph, number, new) =
            (&self.graph, self.env.random_below(SUBJECTS), self.env.random_u64());
        format!(
            "WITH <{graph}> INSERT {{ <urn:w:{new:016x}> <urn:copies> ?name }} WHERE {{ \
             <urn:s:{number}> <urn:name> ?name }}"
        )
    }

    /// One new fact.
    fn fact(&self) -> Result<Builder> {
        let mut facts = Builder::new();
        facts.insert(self.new_fact(), Some(iri(&self.graph)))?;
        Ok(facts)
    }

    fn new_fact(&self) -> [Term; 3] {
        let subject = iri(&format!("urn:w:{:016x}", self.env.random_u64()));
        [subject, iri("urn:written-in"), Term::string(self.datacenter.to_string())]
    }

    /// Writes one fact through an api node.
    pub async fn write(&self) -> Result<()> {
        self.client.write(self.fact()?).await?;
        Ok(())
    }

    /// Five queries and five updates in turn.
    async fn open_transaction(&self) -> Result<()> {
        // Each user has only a few open transactions.
        let user = Name::new(format!("bench-{:x}", self.env.random_u64()))?;
        let transaction = self.client.on_behalf_of(user).begin().await?;
        for _ in 0..5 {
            transaction.query(&self.look_up()).await?;
            transaction.update(&self.update()).await?;
        }
        transaction.commit().await?;
        Ok(())
    }
}

/// Makes calls of one kind.
#[derive(Clone)]
pub struct Caller {
    pub site: Site,
    pub operation: Operation,
    version: Version,
}

impl Caller {
    /// Makes one call, and waits for the complete answer.
    pub async fn call(&self) -> Result<()> {
        let site = &self.site;
        match self.operation {
            Operation::Append => {
                let id = TransactionId::new(self.version.index, site.env.random_u128());
                let command =
                    site.fact()?.build(self.version.epoch, id, self.version.index, Vec::new());
                site.appender.append(command.into_body()?, site.env.now() + PATIENCE).await?;
                Ok(())
            }
            Operation::Write => site.write().await,
            Operation::Transaction => {
                let attempt = |transaction: beam_client::Transaction| async move {
                    transaction.query(&site.look_up()).await?;
                    transaction.insert(site.new_fact(), Some(iri(&site.graph)))
                };
                site.client.transaction::<_, ClientError, _, _>(attempt).await?;
                Ok(())
            }
            Operation::Update => Ok(site.client.update(&site.update()).await.map(drop)?),
            Operation::Open => site.open_transaction().await,
            Operation::Latest => one_row(&site.client, &site.look_up(), Position::Latest).await,
            Operation::Bounded => {
                one_row(&site.client.with_max_age(MAX_AGE), &site.look_up(), Position::Recent).await
            }
            Operation::Recent => one_row(&site.client, &site.look_up(), Position::Recent).await,
            Operation::AtLeast => {
                one_row(&site.client, &site.look_up(), Position::AtLeast(self.version)).await
            }
            Operation::Exact => {
                one_row(&site.client, &site.look_up(), Position::Exact(self.version)).await
            }
            Operation::Join => one_row(&site.client, &site.join(), Position::Recent).await,
        }
    }
}

async fn one_row(client: &Client, sparql: &str, position: Position) -> Result<()> {
    let rows = client.query_all(sparql, position).await?.rows.len();
    ensure!(rows == 1, "{rows} rows instead of 1");
    Ok(())
}

fn iri(text: &str) -> Term {
    Term::Iri(text.to_owned())
}

fn subject(number: usize) -> Term {
    iri(&format!("urn:s:{number}"))
}
