//! In some runs, writers race to own a few things, while an admin changes how many owners the
//! shapes allow. Each database has its own shapes.

use super::data::{Change, Facts, integer, iri, text};
use super::{Worker, writes};
use crate::site::Site;
use beam_client::{ClientError, SHAPES_GRAPH, Term};
use beam_wire::Code;
use beam_wire::shacl::SH;
use futures::future::join_all;

/// Only this call may break the shapes.
pub const CLAIM: &str = "a claim";
const THINGS: usize = 2;
const OWNERS: usize = 3;

pub async fn run(site: &Site) {
    let Some(pause) = site.scenario.claim_pause else { return };
    let worker = |name, client, pause| Worker { pause, ..Worker::new(site, name, client) };
    let claims = site
        .clients
        .iter()
        .map(|(datacenter, client)| claim(worker(format!("claim@{datacenter}"), client, pause)));
    tokio::join!(
        biased;
        join_all(claims),
        change_shapes(worker("shapes".into(), &site.operator.client, 3 * pause))
    );
}

/// Blind writes, which are acknowledged before their verdicts while there are no shapes.
async fn claim(mut worker: Worker<'_>) {
    while worker.goes_on().await {
        worker.enter_any();
        let thing = iri(&format!("thing:{}", worker.chance.below(THINGS)));
        let owner = || {
            vec![(
                [thing.clone(), iri("owner"), integer(worker.chance.below(OWNERS) as u64)],
                Some(iri("owned")),
            )]
        };
        let change = Change::Facts { clear: None, deletes: owner(), inserts: owner() };
        if let Err(ClientError::Violation(_)) =
            writes::write_blind(&worker, CLAIM, change, worker.any_limit()).await
        {
            worker.site.recorder.count(crate::check::Seen::RefusedByShapes);
        }
    }
}

async fn change_shapes(mut worker: Worker<'_>) {
    while worker.goes_on().await {
        worker.enter_any();
        let shape = match worker.chance.below(OWNERS) {
            0 => String::new(),
            most => format!(
                "<urn:shape> <{SH}targetSubjectsOf> <urn:owner> ; <{SH}path> <urn:owner> ; \
                 <{SH}maxCount> {most}"
            ),
        };
        let repair = if worker.chance.one_in(2) { "CLEAR GRAPH <urn:owned> ;" } else { "" };
        let update = format!(
            "{repair} CLEAR GRAPH <{SHAPES_GRAPH}> ; INSERT DATA {{ GRAPH <{SHAPES_GRAPH}> {{ \
             {shape} }} }}"
        );
        match worker.client.update(&update).await {
            Ok(_) | Err(ClientError::Violation(_)) => {}
            // The command format may have no fences yet.
            Err(error) if error.code() == Some(Code::Unsupported) => {}
            Err(error) => worker.judge("a change of the shapes", &error),
        }
    }
}

/// A thing with more owners than the shapes allow.
pub fn breach(facts: &Facts) -> Option<&Term> {
    let with = |predicate: Term| {
        facts.iter().map(|(triple, _)| triple).filter(move |triple| triple[1] == predicate)
    };
    let most: usize = text(&with(Term::Iri(format!("{SH}maxCount"))).next()?[2]).parse().ok()?;
    let things = Vec::from_iter(with(iri("owner")).map(|[thing, ..]| thing));
    things.chunk_by(|a, b| a == b).find(|owners| owners.len() > most).map(|owners| owners[0])
}
