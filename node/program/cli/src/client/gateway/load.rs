//! Reads the files of a load, and sends their facts to a gateway as one transaction.

use super::upload::Upload;
use super::{Gateway, json, results};
use crate::client::{At, Results};
use anyhow::Result;
use beam_load::begun::{self, HAS_NODE};
use beam_load::{Interrupted, Job, Numbers, Summary, whole};
use beam_rdf::read::StoredContexts;
use beam_wire::message::api::Shape;
use reqwest::Method;
use std::sync::Arc;
use tokio::runtime::Handle;

pub async fn run(
    gateway: &Gateway,
    job: Job,
    interrupt: impl Future<Output = ()>,
) -> Result<Summary> {
    let key = gateway.new_key();
    tokio::select! { biased;
        () = interrupt => {
            let outcome = gateway.outcome_url(&key);
            let why = format!(
                "interrupted. All files are loaded or none: with your token, {outcome} says which"
            );
            Err(Interrupted(why).into())
        }
        loaded = send(gateway, job, key.clone()) => loaded,
    }
}

async fn send(gateway: &Gateway, mut job: Job, key: String) -> Result<Summary> {
    // A wrong URL or token shows here, before any file is read.
    gateway.read(gateway.request(Method::GET, gateway.outcome_url(&key))).await?;
    begun::check(&job, None, async |label| has_node(gateway, &label).await).await?;
    job.reading.options.contexts.stored = Arc::new(stored_contexts(gateway).await);

    // Reading a file or a pipe may block, and Ctrl-C must still be noticed.
    let (runtime, sender) = (Handle::current(), gateway.clone());
    let send_all = move || {
        let numbers = Numbers::new(&job, sender.env());
        let sent = runtime.block_on(async {
            whole::send(&job, &numbers, Upload::new(&sender, &key, &job)?).await
        });
        job.reading.name_lists(&*job.observer)?;
        sent
    };
    gateway.env().blocking(send_all).await
}

async fn has_node(gateway: &Gateway, label: &str) -> Result<bool> {
    let url = gateway.url("sparql", &[("at", "latest"), ("$node", &format!("_:{label}"))]);
    let response = gateway.read(gateway.query_for_result(url, HAS_NODE.into())).await?;
    Ok(*results::receive(gateway, response, At::latest()).await?.shape() == Shape::Boolean(true))
}

async fn stored_contexts(gateway: &Gateway) -> StoredContexts {
    match gateway.read(gateway.request(Method::GET, gateway.url("api/contexts", &[]))).await {
        Ok(response) => json(gateway, response).await.map_err(|error| format!("{error:#}")),
        Err(failure) => Err(failure.why),
    }
}
