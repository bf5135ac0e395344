//! Runs one template on all servers: once to compare the answers as JSON, then in timed turns that
//! fetch TSV.
//!
//! The cost of a query depends on its constants. So all servers stop after the same turn, and their
//! medians are of the same draws. That also keeps their facts equal during updates.

use super::answer::Answer;
use super::population::Population;
use super::report::Comparison;
use super::template::{Draw, Template};
use crate::query::median_ms;
use crate::usage::now;
use crate::way::{Connection, Way};
use anyhow::{Context, Result};
use beam_rdf::write::RowFormat;
use beam_wire::env::Env;
use std::time::Duration;

/// No further turn begins once the timed runs of one server have taken this long together.
const ENOUGH: Duration = Duration::from_secs(1);

pub struct Endpoint {
    pub name: String,
    pub queries: Way,
    /// Updates go this way, and so do their checks, which must see all acknowledged writes.
    pub updates: Way,
}

/// The servers that have one dataset, and the rules by which they are timed.
pub struct Contest<'a> {
    pub env: &'a Env,
    /// The peers come before the clusters.
    pub endpoints: Vec<Endpoint>,
    /// The names of the peers.
    pub peers: Vec<&'static str>,
    pub population: Population,
    pub turns: u16,
    pub timeout: Duration,
}

/// What one server has done with a template, as long as it has not failed.
struct Runs {
    connection: Connection,
    answer: Answer,
    times: Vec<Duration>,
}

impl Contest<'_> {
    /// Compares each cluster with each peer, and prints the times. Only a malformed template is an
    /// error.
    pub async fn measure<'t>(&self, template: &'t Template) -> Result<Vec<Comparison<'t>>> {
        let compared = template.draw(self.population, 0)?;
        let mut servers = Vec::new();
        for endpoint in &self.endpoints {
            servers.push(self.in_time(Runs::begin(endpoint, &compared)).await);
        }
        for turn in 1..=usize::from(self.turns) {
            let draw = template.draw(self.population, turn)?;
            for server in &mut servers {
                if let Ok(runs) = server
                    && let Err(error) = self.in_time(runs.time(&draw)).await
                {
                    *server = Err(error.context(format!("turn {turn}")));
                }
            }
            if servers.iter().flatten().any(|runs| runs.times.iter().sum::<Duration>() >= ENOUGH) {
                break;
            }
        }
        self.print(template, &servers);
        let mut comparisons = Vec::new();
        for (cluster, own) in self.endpoints.iter().zip(&servers).skip(self.peers.len()) {
            for (peer, other) in self.peers.iter().zip(&servers) {
                comparisons.push(self.compare(
                    template,
                    [&cluster.name, peer],
                    own.as_ref().ok(),
                    other.as_ref().ok(),
                ));
            }
        }
        Ok(comparisons)
    }

    async fn in_time<T>(&self, request: impl Future<Output = Result<T>>) -> Result<T> {
        self.env
            .timeout(self.timeout, request)
            .await
            .ok()
            .context("there was no answer within the time limit")?
    }

    fn print(&self, template: &Template, servers: &[Result<Runs>]) {
        let describe = |(endpoint, runs): (&Endpoint, &Result<Runs>)| match runs {
            Ok(runs) => format!("{} {:8.2} ms", endpoint.name, runs.ms()),
            Err(error) => format!(
                "{} fails ({})",
                endpoint.name,
                format!("{error:#}").lines().next().unwrap_or("")
            ),
        };
        let times: Vec<_> = self.endpoints.iter().zip(servers).map(describe).collect();
        let rows = servers.iter().flatten().next().map_or(0, |runs| runs.answer.rows());
        eprintln!("{:36} {rows:6} rows, {}", template.name, times.join(", "));
    }

    fn compare<'t>(
        &self,
        template: &'t Template,
        [cluster, peer]: [&str; 2],
        own: Option<&Runs>,
        other: Option<&Runs>,
    ) -> Comparison<'t> {
        let answers = own.zip(other).map(|(own, other)| [&own.answer, &other.answer]);
        let difference =
            answers.and_then(|[own, other]| own.difference(other, template.compares_rows_only));
        if let Some(difference) = &difference {
            eprintln!("{}: {cluster} differs from {peer}: {difference}", template.name);
        }
        Comparison {
            template,
            own_ms: own.map_or(self.timeout.as_secs_f64() * 1e3, Runs::ms),
            has_failed: own.is_none(),
            peer_ms: other.map(Runs::ms),
            rows: answers.map(|answers| answers.map(Answer::rows)),
            is_equal: answers.is_some() && difference.is_none(),
        }
    }
}

impl Runs {
    /// Connects, and fetches the answer that is compared. That also warms the caches.
    async fn begin(endpoint: &Endpoint, draw: &Draw) -> Result<Runs> {
        let way = if draw.check.is_some() { &endpoint.updates } else { &endpoint.queries };
        let mut connection = way.connect().await?;
        if draw.check.is_some() {
            connection.update(&draw.text).await?;
        }
        let result = connection.ask(draw.check.as_ref().unwrap_or(&draw.text)).await?;
        Ok(Runs { connection, answer: Answer::read(&result)?, times: Vec::new() })
    }

    async fn time(&mut self, draw: &Draw) -> Result<()> {
        let sent = now();
        match draw.check {
            Some(_) => self.connection.update(&draw.text).await?,
            None => drop(self.connection.ask_as(&draw.text, RowFormat::Tsv).await?),
        }
        self.times.push(sent.elapsed());
        Ok(())
    }

    fn ms(&self) -> f64 {
        median_ms(self.times.clone())
    }
}
