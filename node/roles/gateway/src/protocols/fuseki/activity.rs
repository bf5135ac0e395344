//! Fuseki's statistics and tasks. Like Fuseki's, they are those of one process since its start.

use super::datasets::allowed_name;
use crate::http::body::{Response, json};
use crate::http::problem::Problem;
use crate::pipeline::creation;
use crate::pipeline::exchange::Exchange;
use crate::rights::Right;
use beam_wire::{DatabaseName, Timestamp};
use serde_json::{Map, Value, json};
use std::collections::{BTreeMap, VecDeque};
use std::sync::{Mutex, MutexGuard, PoisonError};

/// The databases whose requests are counted, and the tasks that are listed.
const DATABASES_MAX: usize = 10_000;
const TASKS_MAX: usize = 20;

#[derive(Default)]
pub struct Activity(Mutex<Recorded>);

#[derive(Default)]
struct Recorded {
    /// By database and endpoint.
    requests: BTreeMap<DatabaseName, BTreeMap<&'static str, Counts>>,
    /// The newest last.
    tasks: VecDeque<Value>,
    task_count: u64,
}

#[derive(Clone, Copy, Default)]
struct Counts {
    good: u64,
    bad: u64,
}

impl Activity {
    /// Counts a request, if it has a URL of Fuseki. Only a success shows that a name is that of a
    /// database.
    pub fn count(&self, exchange: &Exchange<'_>, is_good: bool) {
        if !exchange.is_for_fuseki() {
            return;
        }
        let requests = &mut self.recorded().requests;
        if is_good && requests.len() < DATABASES_MAX && !requests.contains_key(exchange.database) {
            requests.insert(exchange.database.clone(), BTreeMap::new());
        }
        if let Some(endpoints) = requests.get_mut(exchange.database) {
            let counts =
                endpoints.entry(exchange.route.pattern().trim_start_matches('/')).or_default();
            *if is_good { &mut counts.good } else { &mut counts.bad } += 1;
        }
    }

    fn of_databases(&self, names: impl Iterator<Item = DatabaseName>) -> Response {
        let recorded = self.recorded();
        let of_database = |name: DatabaseName| {
            let endpoints = recorded.requests.get(&name).cloned().unwrap_or_default();
            let sum = |count: fn(&Counts) -> u64| endpoints.values().map(count).sum();
            let mut all =
                Counts { good: sum(|counts| counts.good), bad: sum(|counts| counts.bad) }.to_json();
            all["endpoints"] =
                endpoints.iter().map(|(endpoint, counts)| (*endpoint, counts.to_json())).collect();
            (format!("/{name}"), all)
        };
        json(&json!({ "datasets": Map::from_iter(names.map(of_database)) }))
    }

    fn recorded(&self) -> MutexGuard<'_, Recorded> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Counts {
    fn to_json(self) -> Value {
        json!({
            "Requests": self.good + self.bad,
            "RequestsGood": self.good,
            "RequestsBad": self.bad,
        })
    }
}

pub async fn all_counts(exchange: &Exchange<'_>) -> Result<Response, Problem> {
    let databases = creation::allowed(exchange).await?;
    Ok(exchange.gateway.activity.of_databases(databases.into_iter().map(|database| database.name)))
}

pub async fn counts(exchange: &Exchange<'_>) -> Result<Response, Problem> {
    let database = creation::find(exchange, &allowed_name(exchange)?).await?;
    Ok(exchange.gateway.activity.of_databases([database.name].into_iter()))
}

/// Views merge their segments by themselves. So the task has nothing to wait for, and is finished
/// at once.
pub async fn compact(exchange: &Exchange<'_>) -> Result<Response, Problem> {
    creation::find(exchange, &allowed_name(exchange)?).await?;
    exchange.caller.require(Right::ChangeSettings)?;

    let now = Timestamp::from_unix(exchange.env().unix_time()).to_string();
    let Recorded { tasks, task_count, .. } = &mut *exchange.gateway.activity.recorded();
    *task_count += 1;
    let id = task_count.to_string();
    tasks.push_back(json!({
        "task": "Compact",
        "taskId": id,
        "started": now,
        "finished": now,
        "success": true,
    }));
    tasks.drain(..tasks.len().saturating_sub(TASKS_MAX));
    Ok(json(&json!({ "taskId": id, "requestId": task_count })))
}

pub async fn tasks(exchange: &Exchange<'_>) -> Result<Response, Problem> {
    Ok(json(&json!(exchange.gateway.activity.recorded().tasks)))
}

pub async fn task(exchange: &Exchange<'_>) -> Result<Response, Problem> {
    let recorded = exchange.gateway.activity.recorded();
    let found = recorded.tasks.iter().find(|task| task["taskId"] == exchange.wildcard());
    found.map(json).ok_or_else(|| Problem::not_found("this gateway has no such task"))
}

/// Fuseki lists the dumps in its own directory. A gateway has none: `beam backup list` shows Beam's
/// backups.
pub async fn backups() -> Result<Response, Problem> {
    Ok(json(&json!({ "backups": [] })))
}
