//! The steps of the demo, and what each of them prints.

use super::narrator::{MARGIN, Narrator};
use super::question::Question;
use super::{Data, place, sample, topology_file};
use anyhow::{Context, Result, ensure};
use beam_client::{Client, FACTS_PER_TRANSACTION, LOADS_IN_FLIGHT, LoadProgress};
use beam_load::load;
use beam_rdf::batch::batches;
use beam_rdf::prefixes::Prefixes;
use beam_server::local::Local;
use beam_server::local::checks;
use beam_server::local::template::write_example;
use beam_server::local::traffic::{self, Ledger, Traffic};
use beam_server::local::wan::{Lab, Wan};
use beam_wire::env::Env;
use beam_wire::env::dns::Resolver;
use beam_wire::topology::Topology;
use beam_wire::{Name, Position};
use futures::future::{join_all, try_join_all};
use indicatif::HumanCount;
use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

/// How long the cluster may take for each step before the demo fails.
pub const PATIENCE: Duration = Duration::from_secs(60);
/// How often the traffic is reported.
const REPORT_EVERY: Duration = Duration::from_secs(2);
/// The columns of an answer on a terminal of 80.
const ANSWER_WIDTH: usize = 80 - MARGIN - 4;

/// A cluster that is being shown.
pub struct Tour {
    pub env: Env,
    pub narrator: Narrator,
    pub cluster: Local,
    /// A client in each datacenter, which turns to the others if its own is lost.
    pub clients: BTreeMap<Name, Client>,
    /// The prefixes of the data, and the common ones.
    prefixes: Prefixes,
}

impl Tour {
    /// Starts the cluster, and waits until it serves.
    pub async fn start(home: &Path, lab: Lab, to_stderr: bool, introduction: &str) -> Result<Tour> {
        write_example(&topology_file(home))?;
        Tour::start_from_file(home, lab, to_stderr, introduction).await
    }

    /// As [`Tour::start`], with the topology that the directory has.
    pub async fn start_from_file(
        home: &Path,
        lab: Lab,
        to_stderr: bool,
        introduction: &str,
    ) -> Result<Tour> {
        let topology = Topology::load(&topology_file(home))?;
        let env = Env::real(Arc::new(Resolver::new(&[])?)).child("demo");
        let narrator = Narrator::start(&env, to_stderr);
        narrator.print(introduction);
        narrator.heading("1. Start the cluster");
        let distance =
            if lab == Lab::None { "without delays" } else { "with round trips of 60 to 130 ms" };
        narrator.say(format_args!(
            "{} nodes start in Virginia (va), Oregon (or) and Ireland (ie),\n{distance} between \
             the datacenters.",
            topology.nodes.len()
        ));
        narrator.doing("starting the nodes");
        let wan = Wan::new(lab, &topology)?;
        let cluster = Local::start(topology, &home.join("beam-data"), None, wan).await?;

        narrator.doing("waiting for the replicas");
        let mut tour =
            Tour { env, narrator, cluster, clients: BTreeMap::new(), prefixes: Prefixes::common() };
        tour.connect().await?;
        checks::until_serving(&tour.env, &tour.clients, PATIENCE).await?;
        tour.narrator.say("All three datacenters are ready.");
        Ok(tour)
    }

    /// Replaces the clients by new ones.
    pub async fn connect(&mut self) -> Result<()> {
        let datacenters = self.datacenters().to_vec();
        for datacenter in &datacenters {
            let client = self.cluster.connect(datacenter, &datacenters).await?.within(PATIENCE);
            self.clients.insert(datacenter.clone(), client);
        }
        Ok(())
    }

    /// Begins a part of the tour.
    pub fn heading(&self, text: &str) {
        self.narrator.heading(text);
    }

    /// The time since the start.
    pub fn elapsed(&self) -> Duration {
        self.narrator.elapsed()
    }

    /// Loads the data with its prefixes. Returns the number of facts, and how long that took.
    pub async fn load(&mut self, data: Data) -> Result<(u64, Duration)> {
        let source = match data.is_sample {
            true => "about countries, rivers, moons and chemical elements".to_owned(),
            false => format!("from {}", data.quads.file()),
        };
        let file = data.quads.progress();
        let began = self.env.now();
        self.narrator.doing("loading");
        let report = |loaded: &LoadProgress| {
            self.narrator.doing(format!("loading: {} facts", HumanCount(loaded.facts)))
        };
        let facts = load(
            self.client(),
            batches(data.quads, FACTS_PER_TRANSACTION),
            LOADS_IN_FLIGHT,
            report,
        )
        .await?
        .facts;
        let took = self.env.now() - began;
        let prefixes = file.prefixes();
        prefixes.iter().for_each(|(name, namespace)| self.prefixes.declare(name, namespace));
        self.client()
            .add_prefixes(prefixes)
            .await
            .context("cannot keep the prefixes of the data")?;
        let noun = if facts == 1 { "fact (RDF triple)" } else { "facts (RDF triples)" };
        self.narrator.say(format_args!(
            "Loaded {} {noun} in {:.1} s,\n{source}.",
            HumanCount(facts),
            took.as_secs_f64()
        ));
        Ok((facts, took))
    }

    /// Asks each question in every datacenter, and shows the answer. Returns the queries.
    pub async fn ask_questions(&self, is_sample: bool) -> Result<Vec<String>> {
        self.narrator.doing("waiting for an answer");
        let questions = match is_sample {
            true => sample::questions(),
            false => Question::about_any_subject(self.client(), &self.prefixes)
                .await?
                .into_iter()
                .collect(),
        };
        for question in &questions {
            self.ask(question).await?;
        }
        Ok(questions.into_iter().map(|question| question.sparql).collect())
    }

    async fn ask(&self, question: &Question) -> Result<()> {
        let mut answers = Vec::new();
        let mut times = Vec::new();
        for datacenter in self.datacenters() {
            let asked = self.env.now();
            answers.push(
                self.clients[datacenter].query_all(&question.sparql, Position::Latest).await?.rows,
            );
            times.push(format!(
                "{} {} ms",
                place(datacenter.as_str()),
                (self.env.now() - asked).as_millis()
            ));
        }
        let as_set = |at: usize| answers[at].iter().collect::<BTreeSet<_>>();
        let is_same = (1..answers.len()).all(|at| as_set(at) == as_set(0));
        ensure!(is_same, "two datacenters answer differently: {}", question.text);
        let answer = question.answer(&answers[0], &self.prefixes, ANSWER_WIDTH).join("\n  ");
        self.narrator.print("");
        self.narrator.say(format_args!("{}\n  {answer}\n  [{}]", question.text, times.join(", ")));
        Ok(())
    }

    /// Starts writers and readers in every datacenter. The readers run these queries among others.
    pub fn start_traffic(&self, queries: Vec<String>) -> Traffic {
        Traffic::start(&self.env, &self.clients, queries)
    }

    /// Lets the traffic run for this time, and reports it.
    pub async fn watch(&self, traffic: &Traffic, time: Duration) {
        let ledger = &traffic.ledger;
        let counts = || {
            let failed = ledger.writes_failed.load(Relaxed) + ledger.queries_failed.load(Relaxed);
            [ledger.writes(), ledger.queries_ok.load(Relaxed), failed]
        };
        self.narrator.doing("writing and reading");
        let mut before = counts();
        for _ in 0..time.as_secs().div_ceil(REPORT_EVERY.as_secs()) {
            self.env.sleep(REPORT_EVERY).await;
            let now = counts();
            let [writes, queries, failed] = [0, 1, 2].map(|at| now[at] - before[at]);
            let pause = ledger.take_recent_gap(self.env.now()).as_millis();
            self.narrator.say(format_args!(
                "{writes:>3} writes, {queries:>3} queries, {failed} failed; longest pause of \
                 writes {pause:>3} ms"
            ));
            if let Some(error) = ledger.take_error() {
                self.narrator.say(format_args!("The latest failure was {error}"));
            }
            before = now;
        }
    }

    /// Kills the datacenter that has the leader of the log, and returns its name.
    pub async fn lose_leader(&mut self) -> Result<Name> {
        self.narrator.doing("looking for the leader");
        let lost = checks::leader_datacenter(self.client()).await?;
        let nodes = self.cluster.topology().nodes_in(&lost).count();
        self.narrator.say(format_args!(
            "All {nodes} nodes in {} stop without warning, among them the leader.\nThe other two \
             datacenters elect a new one, and take over the clients.",
            place(lost.as_str())
        ));
        self.narrator.doing("stopping the nodes");
        self.cluster.lose_datacenter(&lost).await;
        Ok(lost)
    }

    /// Restarts a datacenter, and waits until it serves.
    pub async fn bring_back(&mut self, lost: &Name) -> Result<()> {
        let place = place(lost.as_str());
        self.narrator.say(format_args!("The nodes in {place} restart from their own disks."));
        self.narrator.doing("starting the nodes");
        self.cluster.return_datacenter(lost).await?;
        self.narrator.doing("catching up");
        checks::until_serving(&self.env, &self.clients, PATIENCE).await?;
        self.narrator.say(format_args!("{place} has caught up with the writes that it missed."));
        Ok(())
    }

    /// Stops the traffic. Returns its record, and the longest time without an acknowledged write.
    pub async fn stop_traffic(&self, traffic: Traffic) -> (Arc<Ledger>, Duration) {
        let gap = traffic.ledger.gap(self.env.now());
        self.narrator.doing("waiting for the last writes");
        (traffic.stop(&self.env).await, gap)
    }

    /// Returns the number of acknowledged writes that some datacenter does not have.
    pub async fn read_back(&self, ledger: &Ledger) -> Result<u64> {
        let acknowledged: BTreeSet<u64> = ledger.acknowledged().into_iter().collect();
        ensure!(
            !acknowledged.is_empty(),
            "no write was acknowledged: {}",
            ledger.take_error().unwrap_or_default()
        );
        self.narrator.doing("reading the writes back");
        let mut missing = BTreeSet::new();
        for datacenter in self.datacenters() {
            let place = place(datacenter.as_str());
            let client = self.confined_to(datacenter).await?;
            let found = checks::read_back(&client)
                .await
                .with_context(|| format!("cannot read back from {place}"))?;
            let present = HumanCount(acknowledged.intersection(&found).count() as u64);
            self.narrator.say(format_args!(
                "{place} has {present} of {} writes.",
                HumanCount(ledger.writes())
            ));
            missing.extend(acknowledged.difference(&found).copied());
        }
        Ok(missing.len() as u64)
    }

    /// The hedged requests of all api nodes to views, and all their requests.
    pub async fn hedges_and_requests(&self) -> Result<(u64, u64)> {
        let status =
            async |datacenter| anyhow::Ok(self.confined_to(datacenter).await?.status().await?);
        let all = try_join_all(self.datacenters().iter().map(status)).await?;
        Ok((
            all.iter().map(|status| status.hedges).sum(),
            all.iter().map(|status| status.requests).sum(),
        ))
    }

    /// Deletes what the traffic has written.
    pub async fn remove_writes(&self) -> Result<()> {
        self.narrator.doing("deleting the test writes");
        traffic::remove_writes(self.client()).await.context("cannot delete the test writes")?;
        self.narrator.say("The test writes are deleted again; the loaded data stays.");
        Ok(())
    }

    /// Returns the cluster, which still runs.
    pub async fn end(self) -> Local {
        join_all(self.clients.values().map(Client::close)).await;
        self.cluster
    }

    pub fn datacenters(&self) -> &[Name] {
        &self.cluster.topology().datacenters
    }

    /// The client in the first datacenter.
    pub fn client(&self) -> &Client {
        &self.clients[&self.datacenters()[0]]
    }

    /// A client that uses only the api node of its own datacenter.
    async fn confined_to(&self, datacenter: &Name) -> Result<Client> {
        Ok(self
            .cluster
            .connect(datacenter, std::slice::from_ref(datacenter))
            .await?
            .within(PATIENCE))
    }
}
